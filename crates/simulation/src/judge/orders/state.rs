//! Checks the state of leases: each order carries a value under its key, which must exist if and only if the order was authorised.
//! [`authorization`](super::authorization) checks the tokens of the other writes.

use std::collections::BTreeSet;

use super::record::{OrderView, Record};
use super::{OrderRule, OrderViolation};

pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    let Some(state) = &record.state else { return Vec::new() };
    let has_value = |order: &OrderView| state.get(&order.lease).is_some_and(|keys| keys.contains(&order.key));
    let violation =
        |order: &OrderView, detail| OrderViolation::new(OrderRule::StateApart, &order.key, detail);

    // The cluster's own orders carry no state, and neither does the target of a list.
    let mut carrying = BTreeSet::from_iter(record.asked.iter().map(|asked| &asked.wanted.key));
    record.lists.iter().for_each(|[_, target]| _ = carrying.remove(target));

    let mut wrong = Vec::new();
    for order in record.kept.values().filter(|order| order.authorized_serial.is_some()) {
        if carrying.contains(&order.key) && !has_value(order) {
            wrong.push(violation(order, "it is authorised, and the state lacks its value"));
        }
    }

    // These orders were listed after the state. A key can have a denied order before the authorised one.
    let Some((_, last)) = record.ends.first() else { return wrong };
    let (authorized, others): (Vec<_>, Vec<_>) =
        last.values().partition(|order| order.authorized_serial.is_some());
    let authorized_keys = BTreeSet::from_iter(authorized.iter().map(|order| &order.key));
    for order in others.into_iter().filter(|order| has_value(order) && !authorized_keys.contains(&order.key))
    {
        wrong.push(violation(order, "the state has its value, and it was never authorised"));
    }
    wrong
}
