//! Keeps the last part of an account's order count at the exchange for exits and stops, so that one busy bot
//! cannot leave the positions of the others unprotected.
//!
//! Suppose that the exchange takes 100 orders, of which 10 are the reserve. Entries then stop at 90. A
//! strategy's exits can take as much of the reserve as they leave free, so a market maker gets 5 of it. Stops
//! and the cluster's own orders can take all.

use std::collections::{BTreeMap, BTreeSet};

use domain::StrategyId;
use domain::desk::status;
use domain::orders::{Order, OrderId};
use venue::{NotSentReason, OrderRoom};

use crate::account::AccountHandle;
use crate::controller::Controller;

/// The use of one account's reserve.
#[derive(Debug, Default)]
pub(crate) struct OrderReserve {
    /// First fills since the last answer to an order. Each has lowered the count that this answer has shown.
    pub(crate) fills: u32,
    /// The exits of each strategy since the reserve was reached.
    exits: BTreeMap<StrategyId, BTreeSet<OrderId>>,
}

impl Controller {
    /// Rejects an order or its amendment if the rest of the account's order count is kept for others.
    pub(crate) fn check_order_room(
        &self,
        order: &Order,
        handle: &AccountHandle,
    ) -> Result<(), NotSentReason> {
        let OrderRoom::Limited { left, reserve } = handle.adapter.order_room() else { return Ok(()) };
        let Some(intent) = order.intent() else { return Ok(()) };
        let placing = self.0.placing.orders();
        let state = self.0.replica.local();
        let mut used = handle.order_reserve.lock();

        // The count lacks the earlier orders that have no answer yet.
        let earlier = placing.range(..order.id).filter_map(|id| state.orders().get(*id));
        let in_flight = earlier.filter(|other| other.account() == order.account()).count();
        let left = (left as usize + used.fills as usize).saturating_sub(in_flight);

        // A limit that is too small for a reserve has only the pause at its end.
        if left > reserve as usize || reserve == 0 {
            used.exits.clear();
            return Ok(());
        }

        let is_against_position = status::is_against_position(state.desk(), intent);
        if order.is_closing || (is_against_position && intent.order_type.is_stop_loss()) {
            return Ok(());
        }
        if !is_against_position {
            return Err(NotSentReason(format!(
                "the account is near its order count at the exchange, and the last {reserve} orders are kept for exits and stops"
            )));
        }

        // The gate of one order can run twice.
        let exits = used.exits.entry(intent.strategy.clone()).or_default();
        if exits.len() < left.max(1) || exits.contains(&order.id) {
            exits.insert(order.id);
            return Ok(());
        }
        Err(NotSentReason(format!(
            "the account is near its order count at the exchange, and the last {left} orders are kept for stops and for other strategies"
        )))
    }
}
