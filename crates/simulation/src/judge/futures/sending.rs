//! Checks the requests of the elected node by the exchange's own list: each order, stop and amendment was authorised, and arrives at
//! most once.

use std::collections::BTreeSet;

use super::record::{Comparison, Record, VenueRequest};
use crate::judge::orders::{OrderRule, OrderViolation};

pub(super) fn examine(record: &Record, Comparison { books, ledger }: &Comparison) -> Vec<OrderViolation> {
    let mut wrong = Vec::new();
    let mut sent = BTreeSet::new();

    for request @ VenueRequest { client_order_id, amends_to, .. } in &ledger.requests {
        if !sent.insert((client_order_id, amends_to)) {
            wrong.push(OrderViolation::new(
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
            wrong.push(OrderViolation::new(OrderRule::Unauthorized, client_order_id, detail));
        }
    }
    wrong
}
