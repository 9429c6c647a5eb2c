//! Closes the positions of an account for a kill switch with `--flatten`.
//!
//! Each *pass* reads the account at the exchange, and proposes the market orders of its [plan](closing). The
//! flatten ends when a pass finds nothing to close and nothing to wait for, and then logs the residuals: the
//! positions that it had to leave. Until then `tenure status` shows why it waits. On futures the passes go on
//! afterwards, for as long as a residual can still be closed.
//!
//! The log has the orders and the rounds, so the next leader continues. Only timers begin anew.
//!
//! A *retry* is a further order for a futures position that has used up its rounds. A Spot stop locks its
//! coins, so it is lifted before their sale.

mod closing;
mod selling;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use domain::orders::command::{Close, OrderAction, StopStep};
use domain::orders::id::OrderId;
use domain::trading::command::TradingAction;
use domain::trading::flatten::Residual;
use domain::trading::{Market, PositionKey, Subject, Total};
use domain::{Action, Symbol};
use tokio::time::Instant;
use venue::{Holdings, Purpose, ReadKind};

use self::closing::{Pass, Plan, awaited_orders, delays_round};
use crate::account::AccountHandle;
use crate::budget::Priority;
use crate::controller::Controller;
use crate::limits::{FLATTEN_ROUND_PAUSE, FLATTEN_RULES_WAIT, RETRY_PAUSE, RETRY_PAUSE_MAX};
use crate::reconciler::{Reconciler, backoff};
use crate::rules::read_rules;

/// This leader's timers for the flatten of one kill switch.
#[derive(Default)]
struct Timers {
    /// Start of the last pass.
    passed_at: Option<Instant>,
    /// Pause after it, which grows while nothing happens.
    pause: Duration,
    /// The symbols that had open orders or missing fills then, and whether that delayed their next round.
    awaited: BTreeMap<Symbol, bool>,
    /// The lifted and reinstated stops that were resting then.
    resting_stops: BTreeSet<OrderId>,
    /// Whether only retries are left.
    has_ended: bool,
    /// Earliest time of each position's next round.
    next_rounds: BTreeMap<PositionKey, Instant>,
    doubts: BTreeMap<PositionKey, Doubt>,
}

/// A position on which the exchange and the log disagree. The cause can be a query that lags.
struct Doubt {
    /// Its quantity in the log. Another one begins another doubt.
    logged: Total,
    /// Time from which every query shows the account as it was when the doubt began.
    visible_at: Instant,
}

/// The loop that advances the flattens of one account in one term. It reads the exchange through the
/// reconciler.
pub(crate) struct Flattener<'a> {
    pub(crate) controller: &'a Controller,
    pub(crate) handle: &'a AccountHandle,
    pub(crate) term: u64,
    pub(crate) reconciler: &'a Reconciler<'a>,
}

impl Flattener<'_> {
    /// Advances each flatten that has not ended on this account. Never returns.
    pub(crate) async fn run(self) {
        let began = Instant::now();
        let mut rounds = self.handle.rounds();
        let mut flattens: BTreeMap<Subject, Timers> = BTreeMap::new();
        loop {
            rounds.next().await;

            // A flatten that had ended and is pending again comes from a repeated command, and begins with
            // new timers.
            let subjects = self.active_flattens();
            flattens.retain(|subject, timers| {
                subjects.get(subject).is_some_and(|has_ended| *has_ended || !timers.has_ended)
            });
            self.handle.faults.lock().flattens.retain(|subject, _| subjects.contains_key(subject));

            for (subject, has_ended) in subjects {
                let timers = flattens.entry(subject.clone()).or_default();
                timers.has_ended = has_ended;
                let reason = match self.check_may_close(began) {
                    Ok(()) if !self.is_pass_due(&subject, timers) => continue,
                    Ok(()) => self.make_pass(&subject, timers).await,
                    Err(reason) => reason,
                };
                self.handle.faults.lock().flattens.insert(subject, reason);
            }
        }
    }

    /// Returns the flattens that have work on this account, and whether only their retries are left.
    fn active_flattens(&self) -> BTreeMap<Subject, bool> {
        let account = &self.handle.account;
        let mut active = BTreeMap::new();
        for (subject, mass_cancel) in self.controller.0.replica.local().trading().controls().mass_cancels() {
            let Some(flatten) = &mass_cancel.flatten else { continue };
            let has_ended = !flatten.pending.contains(account);
            if !has_ended || flatten.retries(account) {
                active.insert(subject.clone(), has_ended);
            }
        }
        active
    }

    /// Returns the reason why no closing order could leave now. One that is not sent would use up a round.
    fn check_may_close(&self, leading_since: Instant) -> Result<(), String> {
        let exchange = self.handle.exchange();
        self.controller.check_sender(self.term, self.handle).map_err(|reason| reason.0)?;
        // An exit may pass a breaker that failures have opened. Only closing orders on futures count as
        // exits.
        exchange
            .admit(if self.handle.adapter.market() != Market::Spot { Purpose::Exit } else { Purpose::Order })
            .map_err(|reason| reason.0)?;

        // The rules have the largest market order. The flatten waits for them only briefly, and then goes by
        // the desk.
        if exchange.rules.borrow().is_empty() && leading_since.elapsed() < FLATTEN_RULES_WAIT {
            return Err("the rules of the symbols are not read yet".into());
        }
        Ok(())
    }

    /// Returns whether to make a pass now: soon after a symbol has become ready, and otherwise with a growing
    /// pause. If so, it records the pass in `timers`.
    fn is_pass_due(&self, subject: &Subject, timers: &mut Timers) -> bool {
        let state = self.controller.0.replica.local();
        let orders = state.orders();
        let awaited = awaited_orders(&state, subject, &self.handle.account);
        let delays = |id: &OrderId| orders.get(*id).is_some_and(|order| delays_round(&state, order));
        let symbols: BTreeMap<_, _> =
            awaited.iter().map(|(symbol, id)| (symbol.clone(), delays(id))).collect();

        let lifted = state.trading().controls().lifted_stops().keys().filter_map(|id| orders.get(*id));
        let resting_stops: BTreeSet<_> =
            lifted.filter(|stop| orders.is_resting(stop)).map(|stop| stop.id).collect();
        drop(state);

        if symbols != timers.awaited || resting_stops != timers.resting_stops {
            timers.pause = Duration::ZERO;
        }
        if timers.passed_at.is_some_and(|at| at.elapsed() < timers.pause.max(RETRY_PAUSE)) {
            return false;
        }

        self.query_closing_orders(awaited.values().copied());
        timers.passed_at = Some(Instant::now());
        timers.pause = backoff(timers.pause, RETRY_PAUSE_MAX);
        timers.awaited = symbols;
        timers.resting_stops = resting_stops;
        true
    }

    /// Has those closing orders queried that rest in the log. A market order does not rest, so their events
    /// are lost.
    fn query_closing_orders(&self, orders: impl Iterator<Item = OrderId>) {
        for order in orders.filter_map(|id| self.controller.order(id)) {
            if order.is_closing && self.controller.0.replica.local().orders().is_resting(&order) {
                self.handle.request_query(order.id);
            }
        }
    }

    /// Reads the account, and sends closing orders or ends the flatten. Returns the text for `tenure status`
    /// that says why it waits.
    async fn make_pass(&self, subject: &Subject, timers: &mut Timers) -> String {
        let settled = self.settled_doubts(timers);
        let holdings = match self.reconciler.read_holdings().await {
            Ok(holdings) => holdings,
            Err(error) => return format!("the account cannot be read: {error}"),
        };

        let Plan { mut orders, retries, stop_steps, residuals, halted, waits_for, doubted } =
            self.plan(subject, &holdings, settled, timers);
        self.note_doubts(timers, doubted);
        self.propose_stop_steps(stop_steps, timers).await;

        // Retries must not keep the flatten from ending, so they are sent only after its end, or while it
        // waits anyway.
        if timers.has_ended || waits_for.is_some() {
            orders.extend(retries);
        }
        if !orders.is_empty() {
            self.propose_closing(orders, timers).await;
            return "closing orders are being sent".into();
        }
        match waits_for {
            Some(reason) => reason,
            None if timers.has_ended => "its residual positions are retried".into(),
            None => match self.confirm_halts(&halted).await {
                Ok(()) => self.end_flatten(subject, residuals).await,
                Err(reason) => reason,
            },
        }
    }

    /// Fails unless the exchange still halts these symbols. The log learns of the end of a halt some seconds
    /// late, and no position may be given up for one that is over.
    async fn confirm_halts(&self, halted: &BTreeSet<Symbol>) -> Result<(), String> {
        if halted.is_empty() {
            return Ok(());
        }

        let exchange = self.handle.exchange();
        let configuration = self.controller.0.replica.local().trading().configuration.clone();
        let venue = configuration.venue(&exchange.venue).ok_or("the desk does not have the venue")?;
        let _reservation = exchange
            .reserve(&[ReadKind::SymbolRules], Priority::Urgent)
            .ok_or("the rate limit has no room to read the rules of the symbols")?;
        read_rules(exchange, venue)
            .await
            .map_err(|error| format!("the rules of the symbols cannot be read: {error}"))?;

        let rules = exchange.rules.borrow();
        let trades =
            |symbol: &&Symbol| rules.get(*symbol).into_iter().flatten().any(|it| it.halted.is_none());
        match halted.iter().find(trades) {
            Some(symbol) => Err(format!("the halt of {symbol} has just ended")),
            None => Ok(()),
        }
    }

    /// Plans one pass from the log and the exchange's answer. `settled` has the positions whose difference no
    /// lag can explain any more.
    fn plan(
        &self,
        subject: &Subject,
        holdings: &Holdings,
        settled: BTreeMap<PositionKey, Total>,
        timers: &Timers,
    ) -> Plan {
        let now = Instant::now();
        let pausing =
            timers.next_rounds.iter().filter(|(_, at)| now < **at).map(|(key, _)| key.clone()).collect();
        let present = self.controller.term_and_time(self.term);
        let rules = self.handle.exchange().rules.borrow().clone();

        let state = self.controller.0.replica.local();
        let account = &self.handle.account;
        let awaited = awaited_orders(&state, subject, account);
        let pass = Pass {
            state: &state,
            present,
            subject,
            account,
            holdings,
            rules: &rules,
            read_lag_ms: self.handle.adapter.read_lag().as_millis() as u64,
            has_ended: timers.has_ended,
            awaited,
            settled,
            pausing,
        };
        pass.plan(self.handle.adapter.market())
    }

    /// Returns the doubts that no lag can explain any more, each with its logged quantity, and has the
    /// symbols of the others read.
    fn settled_doubts(&self, timers: &Timers) -> BTreeMap<PositionKey, Total> {
        let mut settled = BTreeMap::new();
        for (key, doubt) in timers.doubts.iter().filter(|(_, doubt)| doubt.visible_at <= Instant::now()) {
            // The lag has passed. A read of the symbol's trades since then has brought every fill that the
            // log lacked.
            let is_read = self
                .reconciler
                .symbols_not_read_since([&key.symbol].into_iter(), doubt.visible_at)
                .is_empty();
            if !is_read {
                self.reconciler.request_trades(&key.symbol);
            }

            // A futures exchange lets a closing order only reduce. On Spot an unseen sale would make it sell
            // the holdings.
            if is_read || self.handle.adapter.market() != Market::Spot {
                settled.insert(key.clone(), doubt.logged);
            }
        }
        settled
    }

    /// Keeps the doubts about these positions, and begins those that are new. A trade that the log lacks is
    /// usually listed at once, and the position may have no stop while it waits.
    fn note_doubts(&self, timers: &mut Timers, doubted: BTreeMap<PositionKey, Total>) {
        timers.doubts.retain(|key, doubt| doubted.get(key) == Some(&doubt.logged));

        let visible_at = Instant::now() + self.handle.adapter.read_lag();
        for (key, logged) in doubted {
            timers.doubts.entry(key).or_insert_with_key(|key| {
                self.reconciler.request_trades(&key.symbol);
                Doubt { logged, visible_at }
            });
        }
    }

    /// Proposes to lift or to reinstate stops, except those whose cancel is in flight.
    async fn propose_stop_steps(&self, mut steps: BTreeMap<OrderId, StopStep>, timers: &mut Timers) {
        let in_flight = self.controller.0.canceling.orders();
        steps.retain(|stop, _| !in_flight.contains(stop));
        if steps.is_empty() {
            return;
        }

        // The sale must follow the cancel at once. The stops are noted as resting, so that their end is a
        // change, which resets the pause before the next pass. A cancel that has failed changes nothing, and
        // is repeated with the backoff.
        if steps.values().any(|step| step.lift_for.is_some()) {
            timers.resting_stops.extend(steps.keys());
        }

        if steps.values().any(|step| step.lift_for.is_none()) {
            self.controller.refresh_prices_for_stop(self.handle.exchange(), self.term).await;
        }

        let actions = steps.into_values().map(|step| Action::Order(Box::new(OrderAction::StopStep(step))));
        self.controller.0.replica.propose(actions.collect()).await;
    }

    /// Proposes closing orders once. The next pass sees in the log which of them were authorised.
    async fn propose_closing(&self, orders: Vec<Close>, timers: &mut Timers) {
        timers.pause = Duration::ZERO;
        for Close { position, round, .. } in &orders {
            let pause = FLATTEN_ROUND_PAUSE * 2_u32.pow(round - 1);
            timers.next_rounds.insert(position.clone(), Instant::now() + pause);
        }

        let actions = orders.into_iter().map(|close| Action::Order(Box::new(OrderAction::Close(close))));
        self.controller.0.replica.propose(actions.collect()).await;
    }

    /// Logs the end of the flatten on this account. Returns what it waits for if the log does not take that.
    async fn end_flatten(&self, subject: &Subject, residuals: Vec<Residual>) -> String {
        let account = self.handle.account.clone();
        for Residual { symbol, position_side, quantity, cause, .. } in &residuals {
            tracing::warn!(%account, %symbol, %position_side, %quantity, %cause, "the flatten leaves a position");
        }

        let reason = match residuals.len() {
            0 => format!("account {account} has no position left"),
            count => format!("account {account} has {count} positions left"),
        };
        let audit = Box::new(self.controller.audit("kill-switch flattened", subject.to_string(), &reason));
        self.controller
            .propose_trading(vec![TradingAction::EndFlatten {
                subject: subject.clone(),
                account,
                residuals,
                audit,
            }])
            .await;
        "its end is not logged yet".into()
    }
}
