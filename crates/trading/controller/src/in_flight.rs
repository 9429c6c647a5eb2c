//! Orders whose request waits for an answer.
//!
//! An order enters before its request, and leaves when the answer is recorded. A cancel waits until its order
//! is no longer in flight, and a planned stop until none is.

use std::collections::BTreeSet;
use std::sync::Arc;

use domain::orders::id::OrderId;
use tokio::sync::watch;

#[derive(Clone, Default)]
pub(crate) struct InFlight(Arc<watch::Sender<BTreeSet<OrderId>>>);

/// Keeps the orders of a request in flight until it is dropped.
pub(crate) struct InFlightGuard {
    orders: InFlight,
    ids: Vec<OrderId>,
}

impl InFlight {
    /// Adds the orders of a request, until the returned guard is dropped.
    pub(crate) fn enter(&self, ids: Vec<OrderId>) -> InFlightGuard {
        self.0.send_modify(|orders| orders.extend(&ids));
        InFlightGuard { orders: self.clone(), ids }
    }

    pub(crate) fn orders(&self) -> BTreeSet<OrderId> {
        self.0.borrow().clone()
    }

    /// Waits until an order enters or leaves.
    pub(crate) async fn changed(&self) {
        let _ = self.0.subscribe().changed().await;
    }

    /// Removes orders whose answer is not needed any more.
    pub(crate) fn release(&self, known: &BTreeSet<OrderId>) {
        self.0.send_if_modified(|orders| {
            let before = orders.len();
            orders.retain(|id| !known.contains(id));
            orders.len() < before
        });
    }

    /// Waits until the order has its answer.
    pub(crate) async fn answered(&self, id: OrderId) {
        // The sender lives in `self`, so the wait can only end by its condition.
        let _ = self.0.subscribe().wait_for(|orders| !orders.contains(&id)).await;
    }

    /// Waits until each of these orders has its answer.
    pub(crate) async fn each_answered(&self, ids: &[OrderId]) {
        let _ = self.0.subscribe().wait_for(|orders| !ids.iter().any(|id| orders.contains(id))).await;
    }

    /// Waits until every order has its answer.
    pub(crate) async fn all_answered(&self) {
        let _ = self.0.subscribe().wait_for(BTreeSet::is_empty).await;
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.orders.0.send_modify(|orders| {
            for id in &self.ids {
                orders.remove(id);
            }
        });
    }
}
