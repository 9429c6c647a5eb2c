//! The events that lead from the versions of a group that the bot has seen to the newest ones.
//!
//! A watch of the cluster can merge changes, so they are taken apart here as Binance would send them: `NEW`,
//! the trigger of a stop, each fill, then the final status. A list has an event before those of its legs, and
//! one after both have closed.

use std::sync::Arc;

use serde_json::Value;

use super::json::{Execution, list_status, report};
use crate::group::Group;
use crate::key::random_order_id;
use crate::order::{Executed, Order, Stage};

/// Returns the events of a group. `shown` has the version that the bot has seen of each order, if any.
pub(super) fn events(group: &Group, shown: &[Option<Arc<Order>>], cancel_id: Option<&str>) -> Vec<Value> {
    let mut events = Vec::new();
    let versions = || group.orders().iter().zip(shown);

    // First comes all that is new to the bot: the start of a list, then `NEW` for each order. The flag of
    // `list_status` is whether the list is done, and a single order has no such event.
    if shown.iter().all(Option::is_none) {
        events.extend(list_status(group, false));
    }
    for (order, _) in versions().filter(|(_, shown)| shown.is_none()) {
        events.push(report(order, &Execution::New, Executed::default()));
    }

    // At Binance the target leg trades before the stop expires, and expires before the stop trades. A cancel
    // begins with the stop. A group has the stop first, so all other cases go in reverse.
    let mut changed = Vec::from_iter(versions());
    if group.first().stage != Stage::Canceled {
        changed.reverse();
    }
    for (order, shown) in changed {
        push_changes(&mut events, order, shown.as_deref(), cancel_id);
    }

    let was_closed = shown.iter().all(|shown| shown.as_ref().is_some_and(|order| order.stage.is_closed()));
    if group.is_closed() && !was_closed {
        events.extend(list_status(group, true));
    }
    events
}

/// Adds the events of one order after its `NEW`.
fn push_changes(events: &mut Vec<Value>, order: &Order, shown: Option<&Order>, cancel_id: Option<&str>) {
    let was_closed = shown.is_some_and(|shown| shown.stage.is_closed());
    let mut executed = shown.map(Order::executed).unwrap_or_default();

    // The log has no record of a trigger. The first fill proves it.
    let is_first_fill = shown.is_none_or(|shown| shown.fills.is_empty()) && !order.fills.is_empty();
    if order.terms.has_trigger() && is_first_fill && !was_closed {
        events.push(report(order, &Execution::Trigger, executed));
    }

    for (fill, status) in order.fills_since(shown) {
        executed = executed.plus(fill);
        events.push(report(order, &Execution::Trade(fill, status), executed));
    }

    // A filled order ends with its last fill. Any other end is an event of its own.
    if order.stage.is_closed() && order.stage != Stage::Filled && !was_closed {
        let cancel_id = match order.stage {
            Stage::Canceled => Some(cancel_id.map_or_else(random_order_id, str::to_owned)),
            _ => None,
        };
        events.push(report(order, &Execution::End { cancel_id: cancel_id.as_deref() }, executed));
    }
}
