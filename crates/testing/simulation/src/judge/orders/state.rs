//! Checks the state of leases: each order carries a value under its key, which must exist if and only if the
//! order was authorised. [`authorization`](super::authorization) checks the tokens of the other writes.
//!
//! `record.kept` and `record.ends` are two listings of all orders. The state was read between them.

use std::collections::BTreeSet;

use super::record::{OrderView, Record};
use super::{OrderRule, OrderViolation};

/// Returns the authorised orders whose value is missing from the state, and the others that have one.
pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    let Some(state) = &record.state else { return Vec::new() };
    let has_value = |order: &OrderView| state.get(&order.lease).is_some_and(|keys| keys.contains(&order.key));
    let violation =
        |order: &OrderView, detail| OrderViolation::new(OrderRule::StateApart, &order.key, detail);

    // The cluster's own orders carry no state, and neither does the target of a list.
    let mut carrying = BTreeSet::from_iter(record.asked.iter().map(|asked| &asked.wanted.key));
    for [_, target] in &record.lists {
        carrying.remove(target);
    }

    // These orders were listed before the state was read, so it must have their values.
    let mut violations = Vec::new();
    for order in record.kept.values().filter(|order| order.authorized_serial.is_some()) {
        if carrying.contains(&order.key) && !has_value(order) {
            violations.push(violation(order, "it is authorised, and the state lacks its value"));
        }
    }

    // These orders were listed after the state was read, so each value has its authorised order among them.
    // A key can have a denied order before the authorised one.
    let Some((_, last)) = record.ends.first() else { return violations };
    let (authorized, others): (Vec<_>, Vec<_>) =
        last.values().partition(|order| order.authorized_serial.is_some());
    let authorized_keys = BTreeSet::from_iter(authorized.iter().map(|order| &order.key));
    for order in others {
        if has_value(order) && !authorized_keys.contains(&order.key) {
            violations.push(violation(order, "the state has its value, and it was never authorised"));
        }
    }
    violations
}
