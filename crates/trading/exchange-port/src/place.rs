//! Places orders and lists. Each placement runs to its answer in a task of its own, so that a bot that
//! disconnects does not interrupt it.
//!
//! ```text
//! the symbol's lock ─▶ Submit ─┬─ authorised ─▶ the exchange's answer; without one, `NEW` within 8 s
//!                        ▲     ├─ unreconciled ─┐
//!                        └─────┼────────────────┘ until the retry deadline
//!                              ├─ refused ─▶ an error; a held order is withdrawn
//!                              └─ unknown after 8 s ─▶ no answer; canceled if it exists
//! ```
//!
//! The orders of a symbol are authorised one after the other. So they keep their order of arrival through a
//! failover, and none follows an order whose commit is unknown.
//!
//! The cluster *holds* an order that it cannot authorise yet, and checks it again when it is submitted again.
//! The port cancels a disowned order if it ever appears. The bot must never get an error for an order that
//! may be at the exchange.

use std::collections::HashMap;
use std::iter::once;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tenure_client::v1::get_order_request::Which;
use tenure_client::{Client, Error, Reason, request_id, v1};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::cluster::Deadline;
use crate::group::Group;
use crate::limits::{HOLD_MS, PLACEMENTS_MAX, RECONCILIATION_PAUSE, UNKNOWN_ORDER_WAIT};
use crate::name::{KeyTimes, Name};
use crate::order::{Order, Stage};
use crate::placement::{Kind, Placement, guarded_list};
use crate::refusal::Refusal;
use crate::terms::Terms;
use crate::{Port, now_ms};

/// The answer to a new order or list.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    /// The order is at the exchange, or may be.
    Accepted(Group),
    /// The order was not authorised.
    Refused(Refusal),
    /// The order was authorised, and then not sent, or refused by the exchange.
    Failed(Arc<Order>, Refusal),
    /// It is unknown whether the log has the order.
    Unknown,
}

#[derive(Default)]
pub(crate) struct Placements {
    /// The placements that have not ended, under each of their names.
    running: Mutex<HashMap<Name, Running>>,
    key_times: KeyTimes,
    /// The lock of each symbol. It exists only while a placement uses it.
    symbol_locks: Mutex<HashMap<String, Weak<tokio::sync::Mutex<()>>>>,
}

/// A placement that has not ended. A request that repeats it waits for the same outcome.
#[derive(Clone)]
struct Running {
    terms: Vec<Terms>,
    outcome: watch::Receiver<Option<Outcome>>,
}

/// The state that the attempts to submit an order may have left in the cluster. A refusal must clean it up.
#[derive(Default)]
struct Attempts {
    /// The id of the order, if it is held.
    held: Option<u64>,
    /// Whether a request was sent more than once. A node that hung can then still have a copy of it.
    was_resent: bool,
}

/// The cluster's reply to one attempt.
struct Submitted {
    /// The order or the stop leg, as the log has it.
    order: v1::Order,
    target: Option<v1::Order>,
    /// The reasons why it is held.
    waits_for: Vec<v1::Denial>,
}

/// The result of submitting an order that the cluster has not refused.
enum Commit {
    /// The log has the order under this id, and does not hold it.
    Known(u64),
    /// The cluster has not answered in time. The log may have the order.
    Unknown,
}

impl Submitted {
    fn new(order: Option<v1::Order>, target: Option<v1::Order>, waits_for: Vec<v1::Denial>) -> Self {
        Self { order: order.unwrap_or_default(), target, waits_for }
    }
}

impl Running {
    /// Waits for the outcome. It is unknown if the task has ended without one.
    async fn outcome(mut self) -> Outcome {
        match self.outcome.wait_for(Option::is_some).await {
            Ok(outcome) => outcome.clone().unwrap_or(Outcome::Unknown),
            Err(_) => Outcome::Unknown,
        }
    }
}

impl Placements {
    /// Waits for the answer to the order or list with this name, if it is being placed.
    pub(crate) async fn outcome(&self, name: &Name) -> Option<Outcome> {
        let running = self.running.lock().get(name).cloned()?;
        Some(running.outcome().await)
    }

    /// Returns the lock of a symbol. It is fair: placements get it in the order in which they ask.
    fn symbol_lock(&self, symbol: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.symbol_locks.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);

        let lock = locks.get(symbol).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(symbol.to_owned(), Arc::downgrade(&lock));
        lock
    }
}

impl Port {
    /// Places an order or a list, unless one of its names is in use. A request with the same terms is then a
    /// retry, and gets the earlier answer. One with other terms is refused.
    pub(crate) async fn place(self: &Arc<Self>, placement: Placement) -> Outcome {
        let outcome = self.outcome_of(placement).await;

        // The answer counts as delivered here: if the bot had disconnected, this future would have been
        // dropped.
        self.note_delivered(std::slice::from_ref(&outcome)).await;
        outcome
    }

    /// Notes that the bot gets these answers, all or none. The names of an order are then free as soon as
    /// that is closed.
    pub(crate) async fn note_delivered(&self, outcomes: &[Outcome]) {
        let accepted = outcomes.iter().filter_map(|outcome| match outcome {
            Outcome::Accepted(group) => Some(group),
            _ => None,
        });
        let groups = Vec::from_iter(accepted);

        // From now on a change of the bot's state files can contain these orders.
        let orders = Vec::from_iter(groups.iter().flat_map(|group| group.orders()).map(|order| order.id));
        if let Some(files) = self.files.as_ref().filter(|_| !groups.is_empty()) {
            files.note_answer(orders.clone()).await;
        }

        // A retry can get an order that was disowned.
        self.claim(orders, Deadline::from_now()).await;
        groups.into_iter().for_each(|group| self.view.note_delivered(group));
    }

    /// Places an order as [`Self::place`] does, for a caller that does not know yet whether the bot gets the
    /// answer.
    pub(crate) async fn outcome_of(self: &Arc<Self>, placement: Placement) -> Outcome {
        // The port has one thread, and nothing is awaited before `start_placement`. So two requests cannot
        // both find a name free.
        let names = placement.names();
        let terms = placement.terms();
        let running = names.iter().find_map(|name| self.placements.running.lock().get(name).cloned());

        // `earlier` is a group that still uses one of the names, with the terms of its request. A replacement
        // may take over the name of the order that it replaces.
        let is_replaced =
            |group: &Group| group.orders().iter().any(|order| Some(order.id) == placement.replaced());
        let earlier =
            names.iter().filter_map(|name| self.view.user_of(name)).find(|(group, _)| !is_replaced(group));

        // A name that is in use makes the request a retry if the terms are equal, and else a duplicate.
        match (running, earlier) {
            (Some(running), _) if running.terms == terms => running.outcome().await,
            (None, Some((group, requested))) if requested == terms => Outcome::Accepted(group),
            (None, None) => match self.start_placement(placement) {
                Ok(running) => running.outcome().await,
                Err(refusal) => Outcome::Refused(refusal),
            },
            _ => Outcome::Refused((self.dialect.duplicate_order)()),
        }
    }

    /// Registers a placement, and starts its task.
    fn start_placement(self: &Arc<Self>, placement: Placement) -> Result<Running, Refusal> {
        let mut all_running = self.placements.running.lock();
        if all_running.len() >= PLACEMENTS_MAX {
            return Err(Refusal::temporary(
                "LIMIT",
                format_args!("{PLACEMENTS_MAX} orders wait for their answers"),
            ));
        }

        let (answer, outcome) = watch::channel(None);
        let running = Running { terms: placement.terms(), outcome };
        all_running.extend(placement.names().into_iter().map(|name| (name, running.clone())));

        let port = self.clone();
        tokio::spawn(async move {
            // This saves the bot's state files, if it has any, and then calls `run_placement`.
            let outcome = port.place_after_save(&placement, &answer).await;
            for name in placement.names() {
                port.placements.running.lock().remove(&name);
            }
            answer.send_replace(Some(outcome));
        });
        Ok(running)
    }

    /// Takes a placement to its outcome. An unknown outcome is also sent to `answer`, long before this
    /// function may return. `files` tells the cluster whether the bot's state files are saved.
    pub(crate) async fn run_placement(
        self: &Arc<Self>,
        placement: &Placement,
        files: v1::StateFiles,
        answer: &watch::Sender<Option<Outcome>>,
    ) -> Outcome {
        let Placement { order, deadline, .. } = placement;
        let symbol_lock = self.placements.symbol_lock(&order.terms.symbol);
        let Ok(symbol_guard) = timeout_at(deadline.retry_deadline, symbol_lock.lock()).await else {
            let text = "an earlier order in this symbol still waits for the cluster";
            return Outcome::Refused(Refusal::temporary("NOT_SENT", text));
        };

        let client_ids: Vec<&str> = placement.orders().map(|order| order.client_id.as_str()).collect();
        let key_ms = self.placements.key_times.next(&client_ids, now_ms());
        let key = order.key(key_ms);

        // The events of a replacement must follow the cancel of the old order. Those of an order by amount
        // need its final quantity. So the view holds both back until the answer is decided.
        if placement.replaced().is_some() || order.terms.quote_quantity.is_some() {
            self.view.defer(&key);
        }

        let mut attempts = Attempts::default();
        let outcome = match self.authorize(placement, (key_ms, files), &mut attempts).await {
            Ok(Commit::Known(id)) => {
                // The order has its place in the log, so the next one need not wait for the exchange.
                drop(symbol_guard);
                self.await_exchange(id, placement).await
            }
            Ok(Commit::Unknown) => {
                tracing::error!(key, "unknown whether the cluster has the order; the bot gets no answer");

                // The bot's request ends now. The symbol stays locked until the cluster answers.
                answer.send_replace(Some(Outcome::Unknown));
                self.resolve_unknown_commit(placement, key_ms).await;
                Outcome::Unknown
            }
            Err(refusal) => {
                self.withdraw(placement, key_ms, &attempts).await;
                Outcome::Refused(refusal)
            }
        };

        self.view.end_deferral(&order.name(), &key);
        outcome
    }

    /// Withdraws what the attempts have left of a refused order: an error promises the bot that the order is
    /// never placed.
    async fn withdraw(&self, placement: &Placement, key_ms: i64, attempts: &Attempts) {
        if let Some(id) = attempts.held {
            // A hold also expires by itself, so the cancel does not wait for a leader, and may fail.
            let without_retry = Deadline { retry_deadline: Instant::now(), ..placement.deadline };
            let _ = self.send_cancel(id, without_retry).await;
        } else if attempts.was_resent {
            // A node that hung can still propose its copy, so the order is canceled if it appears.
            self.disowned.insert(placement, key_ms);
        }
    }

    /// Has the cluster authorise a placement. A refused buy that names an amount to spend is tried again with
    /// a quantity.
    async fn authorize(
        self: &Arc<Self>,
        placement: &Placement,
        (key_ms, files): (i64, v1::StateFiles),
        attempts: &mut Attempts,
    ) -> Result<Commit, Refusal> {
        self.check_replaced(placement)?;
        let mut order = self.new_order(placement, placement.order.key(key_ms)).await?;
        order.set_state_files(files);

        let refusal = match self.submit_until_reconciled(&order, placement, key_ms, attempts).await {
            Ok(commit) => return Ok(commit),
            Err(refusal) => refusal,
        };

        // Only a buy by amount can get a second try, converted to a quantity. The key stays the same, so that
        // the cluster takes at most one of the two.
        let converted = self.converted_if_passing(order, placement, refusal).await?;
        self.submit_until_reconciled(&converted, placement, key_ms, attempts).await
    }

    /// Submits an order to the cluster, and repeats that until the retry deadline while its account is being
    /// reconciled.
    async fn submit_until_reconciled(
        self: &Arc<Self>,
        order: &v1::NewOrder,
        placement: &Placement,
        key_ms: i64,
        attempts: &mut Attempts,
    ) -> Result<Commit, Refusal> {
        loop {
            let denials = match self.submit(order, placement, key_ms, attempts).await {
                // The cluster holds the order, and names the reasons.
                Ok(reply) if reply.order.status() == v1::OrderStatus::Intent => {
                    attempts.held = Some(reply.order.order_id);
                    reply.waits_for
                }
                Ok(Submitted { order, target, .. }) => {
                    let id = order.order_id;
                    once(order).chain(target).for_each(|order| self.update_view(order));
                    return Ok(Commit::Known(id));
                }
                Err(Error::Unknown { .. }) => return Ok(self.commit_in_view(placement, &order.key)),
                Err(error)
                    if error.denials().iter().any(|denial| denial.reason == Reason::OrderState.name()) =>
                {
                    return Err(self.refusal_of_replacement(placement, error).await);
                }
                // A replacement cannot be held, so it is refused where a new order would wait.
                Err(error) if error.reason() == Some(Reason::Unreconciled) => error.denials(),
                Err(error) => return Err(self.refusal_of_order(error)),
            };

            if !is_worth_waiting(&denials, placement.deadline) {
                return Err(Refusal::of_order(&denials, self.dialect));
            }
            sleep(RECONCILIATION_PAUSE).await;
        }
    }

    /// Translates the error of an order, an amendment or added margin that was certainly not executed.
    pub(crate) fn refusal_of_order(&self, error: Error) -> Refusal {
        match error.denials().as_slice() {
            [] => error.into(),
            denials => Refusal::of_order(denials, self.dialect),
        }
    }

    /// Looks for an order whose submission got no answer. The watch of the strategy's orders may have
    /// delivered it all the same.
    fn commit_in_view(&self, placement: &Placement, key: &str) -> Commit {
        let order = self.view.by_key(&placement.order.name(), key);
        match order.filter(|order| self.view.group(order.id).is_some()) {
            // A denied order leaves its key free, so it says nothing about the attempt that got no answer.
            Some(order) if !matches!(order.stage, Stage::Held | Stage::Denied) => Commit::Known(order.id),
            _ => Commit::Unknown,
        }
    }

    /// Translates the refusal of a replacement for the state of the old order.
    ///
    /// The cluster has one reason for an order that is closed, unconfirmed or being canceled. The bot may
    /// take only the first as gone, so the order is read again.
    async fn refusal_of_replacement(self: &Arc<Self>, placement: &Placement, error: Error) -> Refusal {
        let old = Which::OrderId(placement.replaced().unwrap_or_default());
        let _ = self.read_group(old, placement.deadline).await;

        match self.check_replaced(placement) {
            Err(gone) => gone,
            Ok(()) => self.refusal_of_order(error),
        }
    }

    /// Refuses the replacement of an order that is closed, or no longer in the view.
    fn check_replaced(&self, placement: &Placement) -> Result<(), Refusal> {
        let Some(id) = placement.replaced() else { return Ok(()) };
        match self.view.get(id) {
            Some(order) if !order.stage.is_closed() => Ok(()),
            _ => Err(Refusal::not_open()),
        }
    }

    /// Makes one attempt to submit an order, a replacement or a list.
    async fn submit(
        &self,
        order: &v1::NewOrder,
        placement: &Placement,
        key_ms: i64,
        attempts: &mut Attempts,
    ) -> Result<Submitted, Error> {
        let Placement { kind, deadline, .. } = placement;

        // All nodes get the attempt under one request id. The key alone is not enough, because a denied order
        // leaves it free.
        let request_id = request_id();
        let times_sent = AtomicUsize::new(0);

        let send = |node| {
            times_sent.fetch_add(1, Ordering::Relaxed);
            let order = order.clone();
            let request_id = request_id.clone();
            let mut orders = Client::orders(node);

            async move {
                Ok(match kind {
                    Kind::Order | Kind::Stop => {
                        let reply =
                            orders.submit(v1::SubmitRequest { order: Some(order), request_id }).await?;
                        reply.map(|reply| Submitted::new(reply.order, None, reply.waits_for))
                    }
                    Kind::Replacement(id) => {
                        let which = Some(v1::replace_request::Which::OrderId(*id));
                        let reply = orders
                            .replace(v1::ReplaceRequest { which, order: Some(order), request_id })
                            .await?;
                        reply.map(|reply| Submitted::new(reply.order, None, Vec::new()))
                    }
                    Kind::GuardedExit { stop_client_id, stop_price } => {
                        let list = guarded_list(order, key_ms, stop_client_id, stop_price);
                        let reply = orders.submit_oco(v1::OcoRequest { request_id, ..list }).await?;
                        reply.map(|reply| Submitted::new(reply.target, reply.stop, reply.waits_for))
                    }
                    Kind::List { client_id, target } => {
                        let list = target.in_list_with(order, key_ms, client_id);
                        let reply = orders.submit_oco(v1::OcoRequest { request_id, ..list }).await?;
                        reply.map(|reply| Submitted::new(reply.stop, reply.target, reply.waits_for))
                    }
                })
            }
        };

        let answer = self.client.call_until(deadline.retry_deadline, deadline.limit, send).await;
        attempts.was_resent |= times_sent.into_inner() > 1;
        answer
    }

    /// Builds the order or the stop leg for the cluster: the bot's terms, under the port's names and fencing
    /// token.
    pub(crate) async fn new_order(
        &self,
        placement: &Placement,
        key: String,
    ) -> Result<v1::NewOrder, Refusal> {
        self.check_version(placement.deadline).await?;

        let terms = &placement.order.terms;
        let settings = &self.settings;
        // An order by quote quantity gets its amount, and a quantity, in `by_amount` below. A replacement
        // cannot be held.
        let order = v1::NewOrder {
            key,
            account: settings.account.clone(),
            strategy: settings.strategy.clone(),
            algorithm: settings.algorithm.clone(),
            trader: settings.trader.clone(),
            symbol: terms.symbol.clone(),
            side: terms.side.into(),
            r#type: terms.kind.into(),
            time_in_force: terms.time_in_force.into(),
            quantity: if terms.close_position { String::new() } else { terms.quantity.to_string() },
            quote_quantity: None,
            price: terms.price.map(|price| price.to_string()),
            stop_price: terms.stop_price.map(|price| price.to_string()),
            trailing_delta_bps: terms.trailing_delta_bps,
            self_trade_prevention: terms.self_trade_prevention.into(),
            venue_strategy_id: terms.strategy_id,
            venue_strategy_type: terms.strategy_type,
            position_side: terms.position_side.into(),
            reduce_only: terms.reduce_only,
            working_type: terms.working_type.into(),
            close_position: terms.close_position,
            price_protect: terms.price_protect,
            expires_with_position: terms.expires_with_position,
            expires_at_ms: terms.expires_at_ms,
            lease: settings.lease.clone(),
            token: self.token,
            hold_ms: if placement.replaced().is_some() { 0 } else { HOLD_MS },
            state: Vec::new(),
            state_files: v1::StateFiles::Unspecified.into(),
        };

        match terms.quote_quantity {
            Some(amount) => self.by_amount(order, amount, placement.deadline).await,
            None => Ok(order),
        }
    }

    /// Waits for the exchange's answer to an authorised order or list, until the deadline of the request.
    async fn await_exchange(self: &Arc<Self>, id: u64, placement: &Placement) -> Outcome {
        // Binance answers a market, IOC or FOK order with its final status, so such an order must close
        // first. Any other answer has the fills that the order got on its arrival.
        let is_answered = |order: &Arc<Order>| {
            let rests = order.stage == Stage::Open && !order.terms.is_immediate() && !order.awaits_fills;
            order.stage.is_closed() || rests
        };
        let has_answer = |group: &Group| group.orders().iter().all(is_answered);
        let limit = placement.deadline.limit;
        self.wait_for(id, limit, |group| has_answer(group) || group.first().has_unknown_outcome).await;

        // Without an answer, an event can still show the order.
        let group = self.wait_for(id, limit.min(Instant::now() + UNKNOWN_ORDER_WAIT), has_answer).await;

        // A replacement also waits until the old order is closed. A bot that keeps its orders by client order
        // id would take a later `CANCELED` for that of the new order.
        if let Some(old) = placement.replaced()
            && group.is_some_and(|group| group.first().stage.is_placed())
        {
            self.wait_for(old, limit, Group::is_closed).await;
        }
        self.decide_outcome(id, placement)
    }

    /// Decides the answer to an authorised order or list, and makes it visible to the bot unless that answer
    /// is an error.
    fn decide_outcome(&self, id: u64, placement: &Placement) -> Outcome {
        // `reveal` returns the group if it is at the exchange, or may be, or if the bot has seen it as `NEW`.
        // Such an order cannot fail any more: it expires.
        if let Some(group) = self.view.reveal(id, placement.terms()) {
            // Bots have no status *unknown*, and open is the safe side.
            if group.first().stage == Stage::Sent {
                tracing::warn!(
                    order = id,
                    "unknown whether the exchange has the order; the bot sees it as NEW"
                );
            }
            return Outcome::Accepted(group);
        }

        let Some(order) = self.view.get(id) else { return Outcome::Unknown };
        let refusal = match order.stage {
            Stage::Rejected => Refusal::of_exchange(&order.reason),
            Stage::Denied | Stage::NeverPlaced => Refusal::temporary("NOT_SENT", &order.reason),
            _ => return Outcome::Unknown,
        };
        Outcome::Failed(order, refusal)
    }
}

/// Whether a refused order should be tried again before the bot gets an answer. Only reconciliation is worth
/// waiting for: it follows each failover, and ends by itself.
pub(crate) fn is_worth_waiting(denials: &[v1::Denial], deadline: Deadline) -> bool {
    let is_only_unreconciled = denials.iter().all(|denial| denial.reason == Reason::Unreconciled.name());
    !denials.is_empty()
        && is_only_unreconciled
        && Instant::now() + RECONCILIATION_PAUSE < deadline.retry_deadline
}
