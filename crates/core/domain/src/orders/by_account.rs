//! Index of one account's orders, so that reconciliation and metrics never scan all orders.
//!
//! The index goes by the venue's evidence alone, never by the hints of untrusted bots.
//!
//! It is derived from the orders, and no part of a snapshot or of the digest.

use std::collections::{BTreeMap, BTreeSet};

use crate::orders::id::OrderId;
use crate::orders::order::{Order, TermAndTime};
use crate::orders::status::{self, is_unresolved};
use crate::{Serial, Symbol};

/// Orders of an account in memory that were authorised, or that the venue has shown.
#[derive(Clone, Debug, Default)]
pub struct AccountOrders {
    /// Orders that are unresolved, that can become so without a report, or that are being canceled or
    /// amended.
    pub(super) pending: BTreeSet<OrderId>,
    pub(super) symbols: BTreeMap<Symbol, SymbolOrders>,
}

/// Orders of an account in one symbol.
#[derive(Clone, Debug, Default)]
pub struct SymbolOrders {
    /// Orders that the venue has shown and not closed.
    pub resting: BTreeSet<OrderId>,
    /// Serial of the last change of any order.
    pub changed: Serial,
    /// Serial of the last change of an order with fills.
    pub traded: Serial,
    /// Number of indexed orders, resting or not. The symbol leaves the index with the last one.
    count: usize,
}

impl AccountOrders {
    /// Adds an order to the index. An earlier version of it must have been removed.
    pub(super) fn add(&mut self, order: &Order) {
        if !is_indexed(order) {
            return;
        }

        let is_open = status::end(order, &order.venue).is_none();
        let is_resting = is_open && order.venue.is_alive();

        // An open order awaits an answer until the venue shows it, and again once a cancel or an amendment
        // was authorised.
        let has_request = !order.cancels.is_empty() || order.pending_amendment().is_some();
        let awaits_answer = is_open && (!is_resting || has_request);
        // Term and time matter only for orders that the venue has neither shown nor closed, and those await
        // an answer.
        let any_time = TermAndTime { term: 0, now: order.updated_at };
        if awaits_answer || is_unresolved(order, &order.venue, any_time) {
            self.pending.insert(order.id);
        }

        let symbol = self.symbols.entry(order.symbol().clone()).or_default();
        symbol.count += 1;
        if is_resting {
            symbol.resting.insert(order.id);
        }

        symbol.changed = symbol.changed.max(order.revision);
        if order.venue.filled().is_positive() {
            symbol.traded = symbol.traded.max(order.revision);
        }
    }

    /// Removes an order, given as it was added. The serials of its symbol stay as they are.
    pub(super) fn remove(&mut self, order: &Order) {
        if !is_indexed(order) {
            return;
        }
        let Some(symbol) = self.symbols.get_mut(order.symbol()) else { return };

        self.pending.remove(&order.id);
        symbol.resting.remove(&order.id);

        symbol.count -= 1;
        if symbol.count == 0 {
            self.symbols.remove(order.symbol());
        }
    }
}

/// Returns whether the venue can know the order: it was authorised, or the venue has shown it.
fn is_indexed(order: &Order) -> bool {
    order.authorization.is_some() || order.venue.is_alive()
}
