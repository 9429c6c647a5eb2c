//! Checks a watch of all orders that has resumed at many nodes: it never shows an older state after a newer one, and in the end it
//! has shown the last change of every order.

use super::record::Record;
use super::{OrderRule, OrderViolation};

pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    let (Some(watched), Some((_, listing))) = (&record.watched, record.ends.first()) else {
        return Vec::new();
    };

    let unordered =
        watched.serials.iter().filter(|(_, serials)| !serials.is_sorted()).map(|(id, serials)| {
            OrderViolation::new(
                OrderRule::WatchWentBack,
                format!("order {id}"),
                format!("its serials were {serials:?}"),
            )
        });
    let missed = listing.values().filter(|order| !watched.has_seen(order)).map(|order| {
        let detail = format!(
            "it changed at serial {}, but the watch showed {:?}",
            order.serial,
            watched.serials.get(&order.id)
        );
        OrderViolation::new(OrderRule::WatchMissed, format!("order {}", order.id), detail)
    });
    unordered.chain(missed).collect()
}
