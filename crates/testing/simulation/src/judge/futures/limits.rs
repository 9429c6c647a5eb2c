//! Checks the limits at the exchange: neither side of a hedge ever exceeds `position_max`, no limit refuses a
//! reducing order, and a flatten leaves nothing, with orders that cannot reverse a position.

use std::collections::BTreeMap;

use rust_decimal::Decimal;

use super::record::{Comparison, Ledger, Record};
use crate::judge::orders::{OrderRule, OrderViolation};

/// Returns the exceeded position limits, the refused reducing orders, and whatever a flatten did wrong.
pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    let mut violations = Vec::new();

    if let Some(last) = record.comparisons.last() {
        violations.extend(record.position_max.and_then(|most| first_excess(&last.ledger, most)));
        violations.extend(unbounded_closing_orders(last));
    }
    for key in &record.trapped {
        violations.push(OrderViolation::new(
            OrderRule::ExitRefused,
            key,
            "a limit has refused a reducing order",
        ));
    }

    violations.extend(record.flattens.iter().flat_map(left_by_flatten));
    if let Some(progress) = &record.unfinished_flatten {
        violations.push(OrderViolation::new(
            OrderRule::LeftOpen,
            "flatten",
            format!("it has not closed everything: {progress}"),
        ));
    }
    violations
}

/// Returns the positions and the orders that the exchange has although a flatten has finished.
fn left_by_flatten(ledger: &Ledger) -> Vec<OrderViolation> {
    let positions =
        ledger.positions.iter().map(|((symbol, side), quantity)| format!("{quantity} of {symbol} {side}"));
    let orders = ledger.orders.iter().filter(|order| order.is_open()).map(|order| format!("{order:?}"));

    let violation = |left| {
        OrderViolation::new(OrderRule::LeftOpen, "flatten", format!("it has finished, but left {left}"))
    };
    positions.chain(orders).map(violation).collect()
}

/// Replays the exchange's trades, and returns the first position whose size exceeds `most`.
fn first_excess(ledger: &Ledger, most: Decimal) -> Option<OrderViolation> {
    let mut positions: BTreeMap<_, Decimal> = BTreeMap::new();

    for trade in &ledger.trades {
        let quantity = positions.entry(&trade.position).or_default();
        *quantity += trade.quantity;
        if quantity.abs() > most {
            let (symbol, side) = &trade.position;
            let detail = format!("the position was {quantity}, and position_max is {most}");
            return Some(OrderViolation::new(OrderRule::LimitPassed, format!("{symbol} {side}"), detail));
        }
    }
    None
}

/// Returns the orders of a flatten that the exchange would have filled beyond the position.
fn unbounded_closing_orders(Comparison { books, ledger }: &Comparison) -> Vec<OrderViolation> {
    let closing: Vec<_> = books.orders.iter().filter(|logged| logged.has("closing")).collect();
    let unbounded = ledger
        .orders
        .iter()
        .filter(|entered| !entered.is_reducing && closing.iter().any(|logged| logged.is(entered)));

    let detail = "a flatten has sent it, and it could reverse the position";
    unbounded
        .map(|entered| OrderViolation::new(OrderRule::EntryPassed, &entered.client_order_id, detail))
        .collect()
}
