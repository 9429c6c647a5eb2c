//! A *group*: a single order, or both legs of a list. The bot places a group, learns of it, and cancels it as
//! a whole.
//!
//! The only kind of list is OCO, "one cancels the other": a *stop* leg that limits a loss, and a *target* leg
//! that takes a profit. The log has each leg as an order of its own. The id of a list is that of its stop
//! leg.

use std::sync::Arc;

use crate::order::{Leg, Order};

/// One order, or the stop leg and then the target leg.
#[derive(Clone, Debug)]
pub(crate) struct Group(Vec<Arc<Order>>);

impl Group {
    /// Returns the group of an order. `None` if `find` lacks its other leg.
    pub(crate) fn of_order(order: &Arc<Order>, find: impl FnOnce(u64) -> Option<Arc<Order>>) -> Option<Self> {
        let mut orders = vec![order.clone()];
        if let Some(leg) = &order.leg {
            orders.push(find(leg.other_id)?);

            // The stop leg has the id of the list, and `false` sorts first.
            orders.sort_by_key(|order| order.id != leg.list_id);
        }
        Some(Self(orders))
    }

    pub(crate) fn orders(&self) -> &[Arc<Order>] {
        &self.0
    }

    /// Returns the single order, or the stop leg.
    pub(crate) fn first(&self) -> &Arc<Order> {
        &self.0[0]
    }

    /// Returns the ids of the list, if the group is one.
    pub(crate) fn list(&self) -> Option<&Leg> {
        self.first().leg.as_ref()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.iter().all(|order| order.stage.is_closed())
    }

    /// Returns the ids of its orders that are not closed.
    pub(crate) fn open_ids(&self) -> Vec<u64> {
        self.0.iter().filter(|order| !order.stage.is_closed()).map(|order| order.id).collect()
    }

    /// Returns the time of the last change of any of its orders.
    pub(crate) fn updated_ms(&self) -> i64 {
        self.0.iter().map(|order| order.updated_ms).max().unwrap_or_default()
    }
}
