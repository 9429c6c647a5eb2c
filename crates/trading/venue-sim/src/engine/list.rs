//! Order lists: two orders of which one cancels the other (OCO).
//!
//! A list is accepted whole or not at all. As soon as one leg trades, triggers or closes, the other one
//! closes too, so at most one leg ever trades. The order of the two is that of Binance's change log of
//! 2019-08-15: a limit leg trades before the stop expires, and a stop triggers after the limit leg has
//! expired.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::event::Event;
use super::filter;
use super::market::Market;
use super::market_executor::MarketExecutor;
use super::order::{ExpiryReason, NewOrder, Order, Side};
use super::plan::Plan;
use super::rejection::Rejection;

/// A new order list. Both legs have the same account, symbol, side and quantity.
#[derive(Clone, Debug)]
pub struct NewList {
    pub client_id: String,
    /// The leg of type `STOP_LOSS` or `STOP_LOSS_LIMIT`.
    pub stop_loss: NewOrder,
    /// The leg of type `LIMIT_MAKER`, `TAKE_PROFIT` or `TAKE_PROFIT_LIMIT`.
    pub take_profit: NewOrder,
}

/// An order list in the engine.
///
/// Invariant: while both legs are open, the take-profit leg holds the locked balance of the list. It is the
/// only leg that can trade before the other one has closed.
///
/// Stored in journals: a new field needs `#[serde(default)]`, and no field may be renamed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OrderList {
    /// Unique over all symbols, and increasing.
    pub id: u64,
    pub account: String,
    pub symbol: String,
    pub client_id: String,
    /// The stop-loss leg, then the take-profit leg.
    pub legs: [Leg; 2],
    /// Whether both legs are closed.
    pub is_done: bool,
    pub created_ms: i64,
    pub updated_ms: i64,
}

/// The ids of one order of a list. Stored in journals, as [`OrderList`] is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Leg {
    pub order_id: u64,
    pub client_order_id: String,
}

/// A reference to a list of an account. If both ids are set, they must belong to the same list.
#[derive(Clone, Debug, Default)]
pub struct ListSelector {
    pub list_id: Option<u64>,
    pub client_id: Option<String>,
}

impl ListSelector {
    /// Returns whether the list belongs to the account and has the selected ids.
    pub(crate) fn selects(&self, account: &str, list: &OrderList) -> bool {
        list.account == account
            && self.list_id.is_none_or(|id| id == list.id)
            && self.client_id.as_ref().is_none_or(|id| *id == list.client_id)
    }
}

impl MarketExecutor<'_> {
    /// Accepts a new list under this id, and returns the order ids of its legs.
    pub(crate) fn place_list(&mut self, list_id: u64, new: NewList) -> Result<Vec<u64>, Rejection> {
        self.check_list(&new)?;

        let [stop_loss, mut take_profit] = [new.stop_loss, new.take_profit].map(|leg| Order {
            list_id: Some(list_id),
            ..Order::new(self.market.next_order_id(), leg, self.at_ms)
        });
        let rests = take_profit.only_makes();
        if rests && !Plan::of(&take_profit, self.market).steps.is_empty() {
            return Err(Rejection::WouldMatchImmediately);
        }

        // At most one leg trades, so the list locks only what the greater one needs. A buy without a limit
        // price counts at its stop price.
        let needs = |leg: &Order| Market::needs(leg, Market::cost_max(leg.stop_price, leg.quantity));
        let greater = needs(&stop_loss).max(needs(&take_profit));
        if !self.lock(&mut take_profit, greater) {
            return Err(Rejection::InsufficientBalance);
        }

        let list = OrderList {
            id: list_id,
            account: stop_loss.account.clone(),
            symbol: stop_loss.symbol.clone(),
            client_id: new.client_id,
            legs: [&stop_loss, &take_profit]
                .map(|leg| Leg { order_id: leg.id, client_order_id: leg.client_order_id.clone() }),
            is_done: false,
            created_ms: self.at_ms,
            updated_ms: self.at_ms,
        };
        self.events.push(Event::List(Box::new(list.clone())));
        self.market.lists.insert(list_id, list);

        let ids = vec![stop_loss.id, take_profit.id];
        for leg in [stop_loss, take_profit] {
            let is_stop = leg.order_type.has_stop();
            if is_stop {
                self.market.stops.insert(leg.id);
            } else {
                self.market.book.insert(&leg);
            }
            // The flag is whether the leg is active at once.
            self.admit(leg, !is_stop);
        }
        Ok(ids)
    }

    /// Checks a new list before anything changes: both legs, their prices relative to the last price, the
    /// limits on open orders, and the client ids.
    fn check_list(&self, new: &NewList) -> Result<(), Rejection> {
        // Binance reports wrong prices as such, and not as a stop that would trigger at once.
        let checked = self.check(&new.stop_loss).and_then(|()| self.check(&new.take_profit));
        let are_prices_checked = matches!(checked, Ok(()) | Err(Rejection::WouldTriggerImmediately));
        if are_prices_checked && !straddles(new, self.market.last_price) {
            return Err(Rejection::BadListPrices);
        }
        checked?;
        filter::check_list(new, self.market)?;

        // The client id of a list must be unique among the account's open lists on all symbols.
        let namesake = ListSelector { list_id: None, client_id: Some(new.client_id.clone()) };
        let markets = self.others.values().chain([&*self.market]);
        let mut open_lists = markets.flat_map(|market| market.lists.values());
        let is_taken = open_lists.any(|list| namesake.selects(&new.stop_loss.account, list));
        if is_taken || new.stop_loss.client_order_id == new.take_profit.client_order_id {
            return Err(Rejection::DuplicateOrder);
        }
        Ok(())
    }

    /// Expires the other leg of an order that has traded, triggered or closed. Does nothing for an order
    /// without a list.
    pub(super) fn expire_other_leg(&mut self, order: &Order) {
        let Some(list_id) = order.list_id else { return };
        for leg in self.market.open_legs(list_id) {
            if leg != order.id {
                self.expire(leg, ExpiryReason::OcoTrigger);
            }
        }
    }

    /// Ends the list of an order if both its legs are closed.
    pub(super) fn end_list(&mut self, order: &Order) {
        let Some(list_id) = order.list_id else { return };
        if !self.market.open_legs(list_id).is_empty() {
            return;
        }
        let Some(list) = self.market.lists.remove(&list_id) else { return };

        // The status of a list precedes the reports of its legs from the same command, as it does at
        // placement.
        let is_of_list =
            |event: &Event| matches!(event, Event::Report(report) if report.order.list_id == Some(list_id));
        let first_report = self.events[self.first_event..].iter().position(is_of_list);
        let index = self.first_event + first_report.expect("a leg has just closed");
        let done = OrderList { is_done: true, updated_ms: self.at_ms, ..list };
        self.events.insert(index, Event::List(Box::new(done)));
    }
}

/// Returns whether the last price lies strictly between the two legs. A trailing stop without a stop price
/// has no bound.
fn straddles(new: &NewList, last_price: Decimal) -> bool {
    let NewList { stop_loss, take_profit, .. } = new;
    let profit_price =
        if take_profit.order_type.has_price() { take_profit.price } else { take_profit.stop_price };
    let (below, above) = match stop_loss.side {
        Side::Sell => (stop_loss.stop_price, profit_price),
        Side::Buy => (profit_price, stop_loss.stop_price),
    };
    below < last_price && (above.is_zero() || last_price < above)
}
