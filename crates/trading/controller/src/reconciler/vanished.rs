//! Decides about a resting order that the exchange does not find.
//!
//! Normally that is a fault, and the order is forgotten until an operator resolves it. But some exchanges
//! drop an old order at the moment in which it closes. Such an order has *ended* once two lists of open
//! orders have lacked it, a read lag apart, and the trades of its symbol were read after both. It must never
//! end before that: it could have fills that the log lacks.

use std::collections::BTreeSet;

use domain::orders::StopKind;
use domain::orders::id::OrderId;
use domain::orders::order::Order;
use domain::orders::report::{Fact, Report};
use tokio::time::Instant;

use super::Reconciler;
use crate::sending::cluster_report;

/// An old order that was in no list of open orders since the first that lacked it.
#[derive(Clone, Copy)]
pub(super) struct MissingOrder {
    /// Time of the answer with the first list.
    first_list_at: Instant,
    /// Time of the answer with a list that was requested a read lag later.
    second_list_at: Option<Instant>,
}

impl Reconciler<'_> {
    /// Takes the resting orders that a list of open orders has lacked. The list was requested at `asked_at`.
    pub(super) fn note_missing_orders(&self, unlisted: &BTreeSet<OrderId>, asked_at: Instant) {
        let mut old = unlisted.clone();
        old.retain(|id| self.controller.order(*id).is_some_and(|order| self.may_vanish(&order)));

        let now = Instant::now();
        let mut progress = self.progress.lock();
        progress.missing.retain(|id, _| old.contains(id));
        for id in old {
            let missing = progress
                .missing
                .entry(id)
                .or_insert(MissingOrder { first_list_at: now, second_list_at: None });
            if asked_at >= missing.first_list_at + self.handle.adapter.read_lag() {
                missing.second_list_at.get_or_insert(now);
            }
        }
    }

    /// Returns whether an order waits for its second list.
    pub(super) fn awaits_second_list(&self) -> bool {
        self.progress.lock().missing.values().any(|missing| missing.second_list_at.is_none())
    }

    /// Returns the report for an order that the exchange does not find; `None` unless it rests, while the
    /// query may have lagged, and while an old order has not ended.
    pub(super) fn not_found_report(&self, order: &Order) -> Option<Report> {
        let is_resting = self.state().orders().is_resting(order);
        // The event of a stop with unknown terms has no time, and its query follows at once.
        let is_unknown_stop = order.stop_kind() == Some(StopKind::Unknown);
        let shown_ms = order.venue.venue_ms.or(order.updated_ms.filter(|_| is_unknown_stop));
        if !is_resting || !self.is_past_read_lag(shown_ms) {
            return None;
        }

        if self.may_vanish(order) {
            return self.has_ended(order).then(|| cluster_report(order, Fact::Ended));
        }
        Some(cluster_report(order, Fact::Forgotten))
    }

    /// Returns whether an order is so old that the exchange drops it when it closes.
    fn may_vanish(&self, order: &Order) -> bool {
        let adapter = &self.handle.adapter;
        // The exchange keeps an order longer if it has fills. `None` means that no order vanishes there.
        let Some(memory) = adapter.order_memory(order.venue.filled().is_positive()) else { return false };
        let Some((created_ms, now_ms)) = order.submitted_ms().zip(adapter.venue().now_ms()) else {
            return false;
        };
        now_ms.saturating_sub(created_ms) >= memory.as_millis() as i64
    }

    /// Returns whether two lists have lacked an old order, and the trades of its symbol were read after the
    /// second.
    fn has_ended(&self, order: &Order) -> bool {
        let symbol = [order.symbol()];
        self.second_list_at(order)
            .is_some_and(|at| self.symbols_not_read_since(symbol.into_iter(), at).is_empty())
    }

    /// Returns the time of the second list that has lacked an old order.
    pub(super) fn second_list_at(&self, order: &Order) -> Option<Instant> {
        self.progress.lock().missing.get(&order.id)?.second_list_at
    }
}
