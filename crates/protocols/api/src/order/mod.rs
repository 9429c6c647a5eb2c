//! `tenure.v1.OrderService`: submits, authorises, cancels, replaces, amends, reports, lists and watches
//! orders.
//!
//! `service` has the calls. `request` and `report` parse requests; `view`, `get` and `page` build answers;
//! `watch` streams changes. Only the state decides whether an order may be sent.
//!
//! An authorised order may be sent once: by the cluster for a gateway account, by the bot for a direct one.

use consensus::{Reading, Replica};
use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::id::OrderId;
use domain::orders::intent::Intent;
use domain::orders::order::{Sender, TermAndTime};
use domain::orders::table::Row;
use domain::orders::tombstone::StrategyKey;
use domain::trading::account::AccountMode;
use domain::{AccountId, Action, Answer, Outcome, State, WallClockOffset};
use tonic::Status;
use wire::v1;

use crate::call::{has_applied, read_state, reused_request_id};
use crate::cluster::WallClock;
use crate::limits::BATCH_ORDERS_MAX;
use crate::order::refused::unknown_order;
use crate::order::request::OrderRef;
use crate::order::view::{View, archived, denials};
use crate::refusal::{Reason, from_read};

mod acknowledge;
mod adopt;
mod amend;
mod cancel;
mod check;
pub(crate) mod enums;
mod get;
mod oco;
mod page;
mod refused;
mod replace;
mod report;
pub(crate) mod request;
mod resolve;
mod service;
mod view;
mod watch;

pub use view::fill as fill_to_wire;

#[derive(Clone)]
pub struct Orders {
    replica: Replica,
    wall_ms: WallClock,
}

/// An order, and the process that sends its requests to the venue.
struct Found {
    row: Row,
    sender: Sender,
}

impl Orders {
    /// Creates the service. `wall_ms` is the clock for the times that people see.
    pub fn new(replica: Replica, wall_ms: WallClock) -> Self {
        Self { replica, wall_ms }
    }

    /// Returns the id of a submitted order that is authorised, held or known already, or else its refusal.
    async fn accepted(
        &self,
        outcome: &Outcome,
        answer: &OrderAnswer,
        intent: &Intent,
    ) -> Result<OrderId, Status> {
        let (reasons, denied) = match answer {
            OrderAnswer::Authorized { order, .. }
            | OrderAnswer::Held { order, .. }
            | OrderAnswer::Existing { order } => {
                return Ok(*order);
            }
            OrderAnswer::Denied { order, reasons } => (reasons, Some(*order)),
            OrderAnswer::Refused { reasons } => (reasons, None),
            _ => return Err(reused_request_id()),
        };
        Err(self.refused(outcome, (intent, None), reasons, denied).await)
    }

    /// Reads the state after a write. Makes a quorum round only if this node lags behind or the write was
    /// repeated.
    async fn read_after_write<T>(
        &self,
        outcome: &Outcome,
        show: impl FnOnce(View<'_>) -> T,
    ) -> Result<T, Status> {
        if !outcome.repeated && has_applied(&self.replica, outcome.made.serial).await {
            let state = self.replica.local();
            // Only a quorum round reads the leader's clock, so this node's own converts the log times.
            let wall_ns = (self.wall_ms)().saturating_mul(1_000_000);
            let wall_zero = WallClockOffset::new(wall_ns, state.now());
            let present = TermAndTime { term: outcome.made.term, now: state.now() };
            return Ok(show(View { state: &state, present, wall_zero }));
        }

        // The write has run. The usual error of a read, such as `NO_QUORUM`, would claim that it has not.
        let reading = self.replica.read().await.map_err(|error| {
            let message = format!("the request was executed, but its result cannot be read: {error}");
            Reason::OutcomeUnknown.status(message)
        })?;
        let (_header, shown) = self.read_at(&reading, show);
        Ok(shown)
    }

    /// Reads the state after a quorum round.
    async fn read<T>(&self, show: impl FnOnce(View<'_>) -> T) -> Result<(v1::ReplyHeader, T), Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        Ok(self.read_at(&reading, show))
    }

    /// Reads the state under a quorum round that the caller has already made. The state is locked during
    /// `show`.
    fn read_at<T>(&self, reading: &Reading, show: impl FnOnce(View<'_>) -> T) -> (v1::ReplyHeader, T) {
        let Reading { term, wall_zero, .. } = *reading;
        read_state(&self.replica, reading, |state, now| {
            show(View { state, present: TermAndTime { term, now }, wall_zero })
        })
    }

    /// Finds an order in the local state, or after a quorum round, because another node may just have
    /// recorded it.
    async fn find(&self, name: &OrderRef) -> Result<Option<Found>, Status> {
        let local = find(&self.replica.local(), name);
        if local.is_some() {
            return Ok(local);
        }

        let (_header, found) = self.read(|view| find(view.state, name)).await?;
        Ok(found)
    }

    async fn find_or_refuse(&self, name: &OrderRef) -> Result<Found, Status> {
        self.find(name).await?.ok_or_else(unknown_order)
    }
}

fn action(action: OrderAction) -> Action {
    Action::Order(Box::new(action))
}

/// Finds an order in memory. It does not search the history.
fn find(state: &State, name: &OrderRef) -> Option<Found> {
    let row = match name {
        OrderRef::Id(id) => state.orders().get(*id),
        OrderRef::Client(client) => state.desk().by_client_order_id(*client),
        OrderRef::Key(key) => state.orders().by_key(key),
    }?;
    Some(Found { row: row.clone(), sender: sender_of(state, row.account()) })
}

/// Returns the process that sends the requests of an account.
fn sender_of(state: &State, account: &AccountId) -> Sender {
    match state.trading().configuration.account(account).map(|account| account.mode) {
        Some(AccountMode::Direct) => Sender::Bot,
        Some(AccountMode::Gateway) | None => Sender::Cluster,
    }
}

/// Returns an order from memory, or what its tombstone has if it is in the history.
fn order(view: View<'_>, id: OrderId, key: Option<&StrategyKey>) -> v1::Order {
    if let Some(order) = view.state.orders().get(id) {
        return view.reply(order);
    }

    // Tombstones are stored by key. Without the tombstone of this very order, only its id is known.
    let tombstone = key.and_then(|key| Some((key, view.state.orders().tombstone(key)?)));
    match tombstone.filter(|(_, tombstone)| tombstone.order == id) {
        Some((key, tombstone)) => archived(key, &tombstone),
        None => v1::Order { order_id: id.0.0, flags: vec!["archived".into()], ..v1::Order::default() },
    }
}

/// Converts an answer to a result: the order unless it was refused, and the reasons for a refusal or a hold.
fn result(view: View<'_>, answer: &OrderAnswer, key: Option<&StrategyKey>) -> v1::OrderResult {
    let (id, reasons) = match answer {
        OrderAnswer::Authorized { order, .. }
        | OrderAnswer::Existing { order }
        | OrderAnswer::Canceling { order, .. }
        | OrderAnswer::Amending { order, .. }
        | OrderAnswer::Withdrawn { order }
        | OrderAnswer::Replacing { order, .. }
        | OrderAnswer::Reported { order } => (Some(*order), &[][..]),
        OrderAnswer::Held { order, reasons } => (Some(*order), &reasons[..]),
        OrderAnswer::Denied { reasons, .. } | OrderAnswer::Refused { reasons } => (None, &reasons[..]),
    };
    let order = id.map(|id| order(view, id, key));

    // A repeated answer may list reasons for a hold that has ended since. A held order has the status
    // `Intent`.
    let is_refused_or_held = order.as_ref().is_none_or(|order| order.status() == v1::OrderStatus::Intent);
    v1::OrderResult {
        order,
        existing: matches!(answer, OrderAnswer::Existing { .. }),
        denials: if is_refused_or_held { denials(reasons) } else { Vec::new() },
    }
}

/// Returns the `count` order answers of a transaction. Any other outcome shows a reused `request_id`.
fn answers(outcome: &Outcome, count: usize) -> Result<Vec<&OrderAnswer>, Status> {
    let Answer::All(answers) = &outcome.answer else { return Err(reused_request_id()) };
    if answers.len() != count {
        return Err(reused_request_id());
    }

    let mut order_answers = Vec::new();
    for answer in answers.iter() {
        let Answer::Order(answer) = answer else { return Err(reused_request_id()) };
        order_answers.push(&**answer);
    }
    Ok(order_answers)
}

fn check_count(what: &str, count: usize) -> Result<(), Status> {
    match count {
        1..=BATCH_ORDERS_MAX => Ok(()),
        _ => Err(Reason::Invalid
            .status(format!("{what}: must be 1 to {BATCH_ORDERS_MAX} per request, not {count}"))),
    }
}
