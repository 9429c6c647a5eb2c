//! Checks each symbol that opens after a take-over: the log has the outcome of every earlier order that the
//! symbol must wait for, and every fill of it that the exchange made before the new term began.

use rust_decimal::Decimal;

use super::record::{Opening, Record};
use super::{OrderRule, OrderViolation};

/// Returns the orders of earlier terms that the log had not caught up with when their symbol opened.
pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    for Opening { term, symbol, before_term_ms, traded } in &record.openings {
        for (id, logged) in traded {
            // Another rule reports orders that the log has lost.
            let Some(name) = record.kept.get(id).map(|shown| &shown.client_order_id) else { continue };

            // Only the fills before the term are required: a later one may have come after the leader's read.
            let trades = record.ledger.trades.iter().filter(|trade| trade.client_order_id == *name);
            let filled: Decimal =
                trades.filter(|trade| trade.at_ms < *before_term_ms).map(|trade| trade.quantity).sum();

            let lack = match logged {
                None => "its outcome was unknown".to_owned(),
                Some(logged) if *logged < filled => {
                    format!("the log had fills of {logged}, the exchange of {filled}")
                }
                Some(_) => continue,
            };
            violations.push(OrderViolation::new(
                OrderRule::OpenedEarly,
                name,
                format!("{symbol} opened in term {term}, but {lack}"),
            ));
        }
    }
    violations
}
