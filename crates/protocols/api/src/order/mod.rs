//! `tenure.v1.OrderService`: submits, authorises, cancels, replaces, amends, reports, lists and watches
//! orders.
//!
//! `request` and `report` parse requests; `view`, `get` and `page` build answers; `watch` streams changes.
//! Only the state decides whether an order may be sent.
//!
//! An authorised order may be sent once: by the cluster for a gateway account, by the bot for a direct one.

use consensus::{Reading, Replica};
use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::id::OrderId;
use domain::orders::intent::Intent;
use domain::orders::order::{Sender, TermAndTime};
use domain::orders::reason::{Field, Reason as OrderReason};
use domain::orders::table::Row;
use domain::orders::tombstone::StrategyKey;
use domain::trading::account::AccountMode;
use domain::{AccountId, Action, Answer, Outcome, State, WallClockOffset};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use wire::Method;
use wire::v1::{self, order_service_server::OrderService};

use crate::call::{has_applied, header, propose, read_state, reused_request_id};
use crate::cluster::WallClock;
use crate::faults::RequestErrors;
use crate::limits::BATCH_ORDERS_MAX;
use crate::order::page::Listing;
use crate::order::refused::unknown_order;
use crate::order::report::parse_form_of_reports;
use crate::order::request::OrderRef;
use crate::order::view::{Grant, View, archived, denials, granted};
use crate::refusal::{Reason, from_read};
use crate::write_id::WriteId;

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
mod view;
mod watch;

pub use view::fill as fill_to_wire;

#[derive(Clone)]
pub struct Orders {
    replica: Replica,
    wall_ms: WallClock,
}

/// The reply to a submitted order.
struct Submitted {
    header: v1::ReplyHeader,
    result: v1::OrderResult,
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

    /// Records one new order. `sender` is the process that will send it to the venue: the cluster or the bot.
    async fn submit_as(
        &self,
        sender: Sender,
        order: Option<&v1::NewOrder>,
        write_id: &WriteId,
    ) -> Result<Submitted, Status> {
        let mut faults = RequestErrors::default();
        let submit = request::submit(order, sender, &mut faults);
        faults.into_result(Reason::InvalidOrder)?;
        let submit = submit.expect("the request has no errors");

        let intent = submit.intent.clone();
        let outcome = propose(&self.replica, write_id, action(OrderAction::Submit(submit))).await?;

        // Under a used `request_id` the log can repeat the answer to another kind of request.
        let Answer::Order(answer) = &outcome.answer else { return Err(reused_request_id()) };
        self.accepted(&outcome, answer, &intent).await?;

        let result = match self.granted(&outcome, answer, sender, &intent) {
            Some(order) => v1::OrderResult { order: Some(order), ..v1::OrderResult::default() },
            None => {
                let key = intent.strategy_key();
                self.read_after_write(&outcome, |view| result(view, answer, Some(&key))).await?
            }
        };
        Ok(Submitted { header: header(&self.replica, &outcome), result })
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

    /// Builds the reply to an authorised order from the outcome alone, so that the sender need not wait until
    /// this node has applied it. Returns `None` if the order was not authorised, is by amount of the quote
    /// asset, has a repeated outcome, or has an account that this node does not know yet.
    fn granted(
        &self,
        outcome: &Outcome,
        answer: &OrderAnswer,
        sender: Sender,
        intent: &Intent,
    ) -> Option<v1::Order> {
        let OrderAnswer::Authorized { order, signing } = answer else { return None };
        let grant = Grant { order: *order, made: outcome.made, sender, signing: *signing };
        let state = self.replica.local();
        let knows_account = state.trading().configuration.account(&intent.account).is_some();

        // The order of a repeated outcome may have changed since. Only the state has the quantity of an order
        // by amount.
        if !knows_account || outcome.repeated || intent.is_by_amount() {
            return None;
        }
        Some(granted(&state, grant, intent.clone()))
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

    /// Converts reports of bots to the actions of one transaction. Returns with them the number of actions
    /// for each report, or `None` for an unknown order.
    async fn parse_reports(
        &self,
        reports: &[v1::OrderReport],
    ) -> Result<(Vec<Action>, Vec<Option<usize>>), Status> {
        let parsed = parse_form_of_reports(reports)?;

        // The remaining checks need the order that each report is about.
        let mut actions = Vec::new();
        let mut counts = Vec::new();
        let mut faults = RequestErrors::default();
        for (index, report) in parsed.into_iter().enumerate() {
            faults.set_prefix(format_args!("reports[{index}]"));
            let Some(found) = self.find(&report.name).await? else {
                counts.push(None);
                continue;
            };

            let facts = report.reports(&found.row, &mut faults);
            for fault in facts.iter().flat_map(|fact| fact.faults()) {
                faults.add(fault);
            }
            counts.push(Some(facts.len()));
            actions.extend(facts.into_iter().map(|fact| action(OrderAction::Report(fact))));
        }
        faults.into_result(Reason::Invalid)?;
        Ok((actions, counts))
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

#[tonic::async_trait]
impl OrderService for Orders {
    type WatchStream = ReceiverStream<Result<v1::WatchOrdersResponse, Status>>;

    async fn submit(
        &self,
        request: Request<v1::SubmitRequest>,
    ) -> Result<Response<v1::SubmitResponse>, Status> {
        let write_id = WriteId::of(Method::OrderSubmit, &request);
        let v1::SubmitRequest { order, request_id: _ } = request.into_inner();
        let Submitted { header, result } = self.submit_as(Sender::Cluster, order.as_ref(), &write_id).await?;
        let v1::OrderResult { order, existing, denials } = result;
        Ok(Response::new(v1::SubmitResponse { header: Some(header), order, existing, waits_for: denials }))
    }

    async fn authorize(
        &self,
        request: Request<v1::AuthorizeRequest>,
    ) -> Result<Response<v1::AuthorizeResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAuthorize, &request);
        let v1::AuthorizeRequest { order, request_id: _ } = request.into_inner();
        let Submitted { header, result } = self.submit_as(Sender::Bot, order.as_ref(), &write_id).await?;
        let v1::OrderResult { order, existing, denials } = result;
        let header = Some(header);
        Ok(Response::new(v1::AuthorizeResponse { header, order, existing, waits_for: denials }))
    }

    async fn submit_oco(
        &self,
        request: Request<v1::OcoRequest>,
    ) -> Result<Response<v1::OcoResponse>, Status> {
        let write_id = WriteId::of(Method::OrderSubmitOco, &request);
        self.submit_oco_as(Sender::Cluster, &write_id, request.into_inner()).await.map(Response::new)
    }

    async fn authorize_oco(
        &self,
        request: Request<v1::OcoRequest>,
    ) -> Result<Response<v1::OcoResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAuthorizeOco, &request);
        self.submit_oco_as(Sender::Bot, &write_id, request.into_inner()).await.map(Response::new)
    }

    async fn check(
        &self,
        request: Request<v1::CheckOrderRequest>,
    ) -> Result<Response<v1::CheckOrderResponse>, Status> {
        self.check_order(request.into_inner()).await.map(Response::new)
    }

    async fn submit_batch(
        &self,
        request: Request<v1::SubmitBatchRequest>,
    ) -> Result<Response<v1::SubmitBatchResponse>, Status> {
        let write_id = WriteId::of(Method::OrderSubmitBatch, &request);
        let v1::SubmitBatchRequest { orders, request_id: _ } = request.into_inner();
        check_count("orders", orders.len())?;

        // One malformed order refuses the whole batch, before anything is proposed.
        let mut faults = RequestErrors::default();
        let mut submits = Vec::new();
        for (index, order) in orders.iter().enumerate() {
            faults.set_prefix(format_args!("orders[{index}]"));
            submits.extend(request::submit(Some(order), Sender::Cluster, &mut faults));
        }
        faults.into_result(Reason::InvalidOrder)?;

        let keys: Vec<_> = submits.iter().map(|submit| submit.intent.strategy_key()).collect();
        let actions = submits.into_iter().map(|submit| action(OrderAction::Submit(submit))).collect();
        let batch = Action::Transaction { guards: Vec::new(), actions };
        let outcome = propose(&self.replica, &write_id, batch).await?;

        // Each order has its own answer. The refusal of one is a result, not an error of the call.
        let answers = answers(&outcome, keys.len())?;
        let results = |view: View<'_>| {
            answers.iter().zip(&keys).map(|(answer, key)| result(view, answer, Some(key))).collect()
        };
        let results = self.read_after_write(&outcome, results).await?;
        let header = Some(header(&self.replica, &outcome));
        Ok(Response::new(v1::SubmitBatchResponse { header, results }))
    }

    async fn cancel(
        &self,
        request: Request<v1::CancelRequest>,
    ) -> Result<Response<v1::CancelResponse>, Status> {
        let write_id = WriteId::of(Method::OrderCancel, &request);
        self.cancel_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn force_cancel(
        &self,
        request: Request<v1::ForceCancelRequest>,
    ) -> Result<Response<v1::CancelResponse>, Status> {
        let write_id = WriteId::of(Method::OrderForceCancel, &request);
        self.cancel_by_force(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn acknowledge(
        &self,
        request: Request<v1::AcknowledgeOrderRequest>,
    ) -> Result<Response<v1::AcknowledgeOrderResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAcknowledge, &request);
        self.acknowledge_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn adopt(&self, request: Request<v1::AdoptRequest>) -> Result<Response<v1::AdoptResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAdopt, &request);
        self.adopt_orders(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn replace(
        &self,
        request: Request<v1::ReplaceRequest>,
    ) -> Result<Response<v1::ReplaceResponse>, Status> {
        let write_id = WriteId::of(Method::OrderReplace, &request);
        self.replace_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn amend(&self, request: Request<v1::AmendRequest>) -> Result<Response<v1::AmendResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAmend, &request);
        self.amend_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn resolve(
        &self,
        request: Request<v1::ResolveRequest>,
    ) -> Result<Response<v1::ResolveResponse>, Status> {
        let write_id = WriteId::of(Method::OrderResolve, &request);
        self.resolve_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn get(
        &self,
        request: Request<v1::GetOrderRequest>,
    ) -> Result<Response<v1::GetOrderResponse>, Status> {
        let mut faults = RequestErrors::default();
        let name = match request.into_inner().which {
            Some(v1::get_order_request::Which::OrderId(id)) => Some(OrderRef::id(id)),
            Some(v1::get_order_request::Which::ClientOrderId(text)) => OrderRef::client(&text, &mut faults),
            Some(v1::get_order_request::Which::Key(v1::StrategyKey { strategy, key })) => {
                OrderRef::key(&strategy, &key, &mut faults)
            }
            None => OrderRef::missing(&mut faults),
        };
        faults.into_result(Reason::Invalid)?;
        let name = name.expect("the request has no errors");

        let (header, order) = self.get_any(&name).await?;
        let order = Some(order.ok_or_else(unknown_order)?);
        Ok(Response::new(v1::GetOrderResponse { header: Some(header), order }))
    }

    async fn list(
        &self,
        request: Request<v1::ListOrdersRequest>,
    ) -> Result<Response<v1::ListOrdersResponse>, Status> {
        let listing = Listing::try_from(request.get_ref())?;
        let (header, orders, next_before) = self.list_page(listing).await?;
        Ok(Response::new(v1::ListOrdersResponse { header: Some(header), orders, next_before }))
    }

    async fn watch(
        &self,
        request: Request<v1::WatchOrdersRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        Ok(Response::new(self.watch_from(request.get_ref()).await?))
    }

    async fn report(
        &self,
        request: Request<v1::ReportRequest>,
    ) -> Result<Response<v1::ReportResponse>, Status> {
        let write_id = WriteId::of(Method::OrderReport, &request);
        let v1::ReportRequest { reports, request_id: _ } = request.into_inner();
        check_count("reports", reports.len())?;

        // Each valid report has a fact, so there is no action only if all orders are unknown.
        let (actions, fact_counts) = self.parse_reports(&reports).await?;
        if actions.is_empty() {
            return Err(unknown_order());
        }

        let action_count = actions.len();
        let transaction = Action::Transaction { guards: Vec::new(), actions };
        let outcome = propose(&self.replica, &write_id, transaction).await?;
        let answers = answers(&outcome, action_count)?;

        // The log answers each fact, and the client gets one result for each report: a refusal if there is
        // any. A report on an unknown order was not proposed, so it has no answer.
        let unknown = OrderAnswer::Refused { reasons: vec![OrderReason::Unknown(Field::Order)] };
        let results = |view: View<'_>| {
            let mut answers = answers.iter();
            let mut results = Vec::new();
            for fact_count in fact_counts {
                let of_report = answers.by_ref().take(fact_count.unwrap_or(0));
                let answer = of_report.max_by_key(|answer| matches!(answer, OrderAnswer::Refused { .. }));
                results.push(result(view, answer.map_or(&unknown, |answer| *answer), None));
            }
            results
        };
        let results = self.read_after_write(&outcome, results).await?;
        let header = Some(header(&self.replica, &outcome));
        Ok(Response::new(v1::ReportResponse { header, results }))
    }
}
