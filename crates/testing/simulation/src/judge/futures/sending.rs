//! Checks the requests of the elected node by the exchange's own list: each order, stop and amendment was
//! authorised, and arrives at most once.

use std::collections::BTreeSet;

use super::record::{Comparison, Record, VenueRequest};
use crate::judge::orders::{OrderRule, OrderViolation};

/// Returns the requests at the exchange that arrived twice, or were never authorised.
pub(super) fn examine(record: &Record, Comparison { books, ledger }: &Comparison) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    let mut sent = BTreeSet::new();

    for request @ VenueRequest { client_order_id, amends_to, .. } in &ledger.requests {
        // No two amendments of an order have the same quantity, so this pair identifies a request.
        if !sent.insert((client_order_id, amends_to)) {
            violations.push(OrderViolation::new(
                OrderRule::SentTwice,
                client_order_id,
                format!("it came again: {request:?}"),
            ));
        }

        let is_authorized = match amends_to {
            Some(quantity) => record.amendments.contains(&(client_order_id.clone(), *quantity)),
            None => books
                .orders
                .iter()
                .any(|order| order.is_authorized && order.client_order_id == *client_order_id),
        };
        if !is_authorized {
            let detail = format!("it was never authorised: {request:?}");
            violations.push(OrderViolation::new(OrderRule::Unauthorized, client_order_id, detail));
        }
    }
    violations
}
