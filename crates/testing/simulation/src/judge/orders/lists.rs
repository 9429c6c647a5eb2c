//! Checks that an OCO list stays one: the log has both legs or neither, authorises both or neither, and the
//! exchange gets both or neither.
//!
//! The other checkers judge each leg like an order of its own.

use std::collections::BTreeSet;

use super::record::{OrderView, Record};
use super::{OrderRule, OrderViolation};

/// Returns the lists of which one leg got further than the other.
pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    let entered: BTreeSet<&str> =
        record.ledger.orders.iter().map(|order| order.client_order_id.as_str()).collect();
    let progress = |leg: &OrderView| {
        let is_authorized = leg.authorized_serial.is_some();
        let is_at_exchange = entered.contains(leg.client_order_id.as_str());
        (is_authorized, is_at_exchange)
    };

    let mut violations = Vec::new();
    for keys in &record.lists {
        // A leg that the log does not have is `None`.
        let [stop, target] = keys.each_ref().map(|key| record.kept.values().find(|order| order.key == *key));
        if stop.map(progress) != target.map(progress) {
            let detail = format!("only one leg was recorded, authorised or placed: {stop:?} and {target:?}");
            violations.push(OrderViolation::new(OrderRule::ListSplit, format!("list {}", keys[0]), detail));
        }
    }
    violations
}
