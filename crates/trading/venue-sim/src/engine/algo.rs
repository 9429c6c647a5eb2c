//! Algo orders: the stops of futures, which wait outside the order book and place an order when they trigger.
//!
//! An algo order locks no margin, so its trigger can fail. It goes from `NEW` over `TRIGGERING` to
//! `TRIGGERED`, and is `FINISHED` when the triggered order has closed, filled or not. That order has an id of
//! the ordinary series, and the same client id. A trailing stop is reported as `NEW` a second time when the
//! price reaches its activation price.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::event::Event;
use super::market::Market;
use super::market_executor::MarketExecutor;
use super::order::{NewOrder, Order, OrderType, TimeInForce};
use super::plan::Plan;
use super::rejection::{Breach, Rejection};
use super::stop::is_reached;
use super::symbol::SymbolStatus;
use super::{OrderSelector, filter};
use crate::amount::{mul, sub};
use crate::limits::OPEN_ALGO_ORDERS_MAX;
use crate::wire_enum::words;

/// The number above which algo ids begin, so that none is also an order id.
pub(super) const ALGO_IDS_BASE: u64 = 1_000_000_000_000;

words! {
    /// The status of an algo order.
    AlgoStatus {
        New = "NEW",
        Canceled = "CANCELED",
        Triggering = "TRIGGERING",
        Triggered = "TRIGGERED",
        Finished = "FINISHED",
        Rejected = "REJECTED",
        Expired = "EXPIRED",
    }
}

impl AlgoStatus {
    /// Returns whether the status can no longer change.
    pub fn is_final(self) -> bool {
        !matches!(self, AlgoStatus::New | AlgoStatus::Triggering | AlgoStatus::Triggered)
    }
}

/// An algo order. Stored in journals: a new field needs `#[serde(default)]`, and no field may be renamed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlgoOrder {
    /// The terms and times. Its id is the algo id, which is unique over all symbols.
    pub stop: Order,
    pub status: AlgoStatus,
    pub triggered_ms: Option<i64>,
    /// The triggered order, as it was at the last change of `status`.
    pub triggered: Option<Order>,
    /// The reason why the trigger failed.
    pub reject_reason: Option<String>,
}

impl AlgoOrder {
    /// Returns whether it waits for its trigger.
    pub fn is_pending(&self) -> bool {
        self.status == AlgoStatus::New
    }

    /// Returns whether it is a trailing stop that has begun to follow the price.
    pub fn is_activated(&self) -> bool {
        self.stop.trailing_ms.is_some()
    }

    /// Moves all its times into the past.
    pub(crate) fn age(&mut self, ms: i64) {
        self.stop.age(ms);
        self.triggered_ms = self.triggered_ms.map(|at_ms| at_ms - ms);
    }

    /// Returns whether it belongs to the account and has the selected ids.
    pub(crate) fn is_selected(&self, account: &str, which: &OrderSelector) -> bool {
        self.stop.account == account
            && which.order_id.is_none_or(|id| id == self.stop.id)
            && which.client_order_id.as_ref().is_none_or(|id| *id == self.stop.client_order_id)
    }
}

impl Market {
    /// Returns the algo orders of an account that wait for their trigger, oldest first.
    pub(crate) fn pending_algos(&self, account: &str) -> impl Iterator<Item = &AlgoOrder> {
        self.algos.values().filter(move |algo| algo.is_pending() && algo.stop.account == account)
    }

    /// Returns the id of the oldest algo order that triggers at the current prices. Nothing triggers while
    /// the symbol does not trade.
    pub(crate) fn reached_algo(&self) -> Option<u64> {
        if self.algos.is_empty() || self.status != SymbolStatus::Trading {
            return None;
        }

        let mark = self.mark_price();
        let prices_diverge = sub(self.last_price, mark).abs() > mul(mark, self.symbol.trigger_protect);
        for algo in self.algos.values().filter(|algo| algo.is_pending()) {
            let stop = &algo.stop;
            let is_held_back = stop.terms.price_protect && prices_diverge;
            if !is_held_back && stop.triggers_at(self.working_price(&stop.terms)) {
                return Some(stop.id);
            }
        }
        None
    }
}

impl MarketExecutor<'_> {
    /// Accepts a new algo order.
    pub(super) fn place_algo(&mut self, id: u64, mut new: NewOrder) -> Result<(), Rejection> {
        self.check_market_and_mode(&new)?;
        filter::check_amounts(&new, self.market, self.at_ms)?;

        // Queries name no symbol, so both the client id and the limit apply to the whole account.
        let markets = self.others.values().chain([&*self.market]);
        let pending: Vec<&AlgoOrder> =
            markets.flat_map(|market| market.pending_algos(&new.account)).collect();
        if pending.iter().any(|algo| algo.stop.client_order_id == new.client_order_id) {
            return Err(Rejection::DuplicateOrder);
        }
        if pending.len() >= OPEN_ALGO_ORDERS_MAX {
            return Err(Rejection::Filter("MAX_NUM_ALGO_ORDERS", Breach::Above(OPEN_ALGO_ORDERS_MAX.into())));
        }

        // A trailing stop without an activation price gets the current one. Any other price must lie ahead.
        let price = self.market.working_price(&new.terms);
        if !new.has_stop_price() {
            new.stop_price = price;
        } else if is_reached(new.order_type, new.side, new.stop_price, price) {
            return Err(Rejection::WouldTriggerImmediately);
        }

        if new.terms.close_position && !self.rules.lenient_closing_stops {
            new.time_in_force = TimeInForce::GteGtc;
        }
        let stop = Order::new(id, new, self.at_ms);
        self.market.check_position_of(&stop)?;

        let algo = AlgoOrder {
            stop,
            status: AlgoStatus::New,
            triggered_ms: None,
            triggered: None,
            reject_reason: None,
        };
        self.market.algos.insert(id, algo);
        // The status is `New` already. This call reports it.
        self.set_algo_status(id, AlgoStatus::New);
        self.trail_algos();
        Ok(())
    }

    /// Lets each pending trailing stop follow the price of its working type.
    pub(super) fn trail_algos(&mut self) {
        let pending = self.market.algos.values().filter(|algo| algo.is_pending());
        let trailing = pending.map(|algo| &algo.stop).filter(|stop| stop.terms.trailing_delta.is_some());
        let prices: Vec<(u64, Decimal)> =
            trailing.map(|stop| (stop.id, self.market.working_price(&stop.terms))).collect();

        let at_ms = self.at_ms;
        for (id, price) in prices {
            let algo = self.algo_mut(id);
            let was_activated = algo.is_activated();
            if !algo.stop.trail(price, at_ms) {
                continue;
            }

            if was_activated {
                let event = Event::AlgoTrailed(Box::new(algo.clone()));
                self.events.push(event);
            } else {
                self.set_algo_status(id, AlgoStatus::New);
            }
        }
    }

    /// Cancels or expires all pending algo orders of an account.
    pub(super) fn close_algos(&mut self, account: &str, status: AlgoStatus) {
        let ids: Vec<u64> = self.market.pending_algos(account).map(|algo| algo.stop.id).collect();
        for id in ids {
            self.set_algo_status(id, status);
        }
    }

    /// Places the order of an algo order. With `fails`, the trigger is rejected as for a lack of margin.
    pub(super) fn trigger_algo(&mut self, id: u64, fails: bool) {
        let first_event = self.events.len();
        self.algo_mut(id).triggered_ms = Some(self.at_ms);
        self.set_algo_status(id, AlgoStatus::Triggering);

        let prepared = if fails { Err(Rejection::InsufficientMargin) } else { self.prepare_triggered(id) };
        match prepared {
            Ok((order, plan)) => {
                let order_id = order.id;
                self.algo_mut(id).triggered = Some(order.clone());
                self.set_algo_status(id, AlgoStatus::Triggered);
                // `true`: the order is active at once, unlike a pending stop.
                self.admit(order, true);
                self.execute_plan(order_id, plan);
            }
            Err(rejection) => {
                self.algo_mut(id).reject_reason = Some(rejection.to_string());
                self.set_algo_status(id, AlgoStatus::Rejected);
            }
        }

        // The stable sort moves the events of the algo order behind all others, and keeps the order within
        // each group.
        if self.rules.fill_before_trigger_event {
            self.events[first_event..].sort_by_key(|event| matches!(event, Event::Algo(_)));
        }
    }

    /// Creates the limit or market order that a triggered algo order places, and checks it as a new one.
    /// Returns it with the plan of its immediate trades.
    fn prepare_triggered(&mut self, algo_id: u64) -> Result<(Order, Plan), Rejection> {
        let stop = self.market.algos[&algo_id].stop.as_new();
        if self.market.find(&stop.account, &stop.client_order_id).is_some() {
            return Err(Rejection::DuplicateOrder);
        }

        let order_type = if stop.order_type.has_price() { OrderType::Limit } else { OrderType::Market };
        let mut new = NewOrder { order_type, stop_price: Decimal::ZERO, ..stop };
        new.terms.reduce_only |= new.terms.close_position;
        new.terms.trailing_delta = None;
        // Only an algo order depends on a position, and only an order that can rest has a time in force.
        if new.time_in_force == TimeInForce::GteGtc || order_type == OrderType::Market {
            new.time_in_force = TimeInForce::Gtc;
            new.terms.good_till_ms = None;
        }

        let mut order = Order::new(self.market.next_order_id(), new, self.at_ms);
        order.algo_id = Some(algo_id);
        // A reduce-only order shrinks to the position, and one with `closePosition` gets its quantity here.
        if !self.cut_to_position(&mut order) {
            return Err(Rejection::NothingToReduce);
        }

        let plan = Plan::of(&order, self.market);
        if order.only_makes() && !plan.steps.is_empty() {
            return Err(Rejection::WouldMatchImmediately);
        }
        if !self.affords(&order, plan.quote) {
            return Err(Rejection::InsufficientMargin);
        }
        Ok((order, plan))
    }

    /// Finishes the algo order of a triggered order that has closed.
    pub(super) fn finish_algo(&mut self, order: &Order) {
        let Some(id) = order.algo_id else { return };
        self.algo_mut(id).triggered = Some(order.clone());
        self.set_algo_status(id, AlgoStatus::Finished);
    }

    /// Changes the status and reports it. An algo order with a final status leaves the market.
    pub(super) fn set_algo_status(&mut self, id: u64, status: AlgoStatus) {
        let at_ms = self.at_ms;
        let algo = self.algo_mut(id);
        algo.status = status;
        algo.stop.updated_ms = at_ms;
        let event = Event::Algo(Box::new(algo.clone()));
        self.events.push(event);
        if status.is_final() {
            self.market.algos.remove(&id);
        }
    }

    fn algo_mut(&mut self, id: u64) -> &mut AlgoOrder {
        self.market.algos.get_mut(&id).expect("an algo order stays until its status is final")
    }
}
