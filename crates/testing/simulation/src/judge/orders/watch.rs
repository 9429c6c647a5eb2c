//! Checks a watch of all orders that has resumed at many nodes: it never shows an older state after a newer
//! one, and in the end it has shown the last change of every order.

use super::record::Record;
use super::{OrderRule, OrderViolation};

/// Returns the orders whose changes the watch showed out of order, or whose last change it missed.
pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    let (Some(watched), Some((_, listing))) = (&record.watched, record.ends.first()) else {
        return Vec::new();
    };
    let mut violations = Vec::new();

    for (id, serials) in &watched.serials {
        if !serials.is_sorted() {
            let detail = format!("its serials were {serials:?}");
            violations.push(OrderViolation::new(OrderRule::WatchWentBack, format!("order {id}"), detail));
        }
    }

    for order in listing.values() {
        if !watched.has_seen(order) {
            let serials = watched.serials.get(&order.id);
            let detail = format!("it changed at serial {}, but the watch showed {:?}", order.serial, serials);
            violations.push(OrderViolation::new(
                OrderRule::WatchMissed,
                format!("order {}", order.id),
                detail,
            ));
        }
    }
    violations
}
