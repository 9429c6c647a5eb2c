//! Compares the log with the exchange's ledger. Every order at the exchange was authorised, with the same
//! terms and in its time. After all reports, every node shows every order as the exchange has it, each
//! position is the sum of its trades and adjustments, and the balance in which the exchange rounds is as
//! expected.
//!
//! `record.kept` has the orders that were listed before the last reports, and `record.ends` those of each
//! node after them. A variable `entered` is an order as the exchange has it, and `shown` as a node has it.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::record::{
    ADJUSTED_BY, ADJUSTED_SYMBOL, Adjustments, BookedBalance, Ledger, Listing, OrderView, Record, VenueOrder,
};
use super::{DeskConfiguration, OrderRule, OrderViolation};

/// Maximum time by which the timestamp of a request may be ahead of the exchange's clock.
const AHEAD_MS_MAX: i64 = 1_000;

/// Maximum delay between the exchange's checks and the execution of an order of the gateway account. Orders
/// of traders are never delayed here.
const ENGINE_DELAY_MS_MAX: i64 = 10_000;

/// The last decimal place of a balance: 0.00000001.
const BALANCE_UNIT: Decimal = Decimal::from_parts(1, 0, 0, false, 8);

/// Returns the differences between the log and the exchange, and between the nodes.
pub(super) fn examine(record: &Record, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let mut violations = unauthorized_orders(record, desk);
    for (node, listing) in &record.ends {
        violations.extend(at_the_end(&record.ledger, *node, listing));
    }
    violations.extend(wrong_positions(record));
    violations.extend(wrong_rounded_balance(record));
    for pair in record.ends.windows(2) {
        violations.extend(difference_between_nodes(&pair[0], &pair[1]));
    }
    violations
}

/// Returns the orders at the exchange that the log has not authorised with these terms and for this time.
fn unauthorized_orders(record: &Record, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let kept: BTreeMap<&str, &OrderView> =
        record.kept.values().map(|shown| (shown.client_order_id.as_str(), shown)).collect();

    let mut violations = Vec::new();
    for entered in &record.ledger.orders {
        let difference = match kept.get(entered.client_order_id.as_str()) {
            Some(shown) => difference_from_authorized(entered, shown, desk),
            None => Some("the log has no such order".to_owned()),
        };
        if let Some(detail) = difference {
            let detail = format!("{detail}: {entered:?}");
            violations.push(OrderViolation::new(OrderRule::Unauthorized, &entered.client_order_id, detail));
        }
    }
    violations
}

/// Returns the positions that are not the sum of the exchange's trades and the operator's adjustments.
fn wrong_positions(record: &Record) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    for (key @ (account, symbol), shown) in &record.positions {
        let traded = record.ledger.positions.get(key).copied().unwrap_or_default();
        let adjustments = if symbol == ADJUSTED_SYMBOL { record.adjustments } else { Adjustments::default() };

        // Each adjustment with an unknown outcome may have run or not.
        let Adjustments { acknowledged, unknown } = adjustments;
        let mut possible_counts = acknowledged..=acknowledged + unknown;
        let is_explained = possible_counts.any(|count| *shown == traded + ADJUSTED_BY * Decimal::from(count));
        if !is_explained {
            let detail = format!(
                "the position is {shown}, but the trades at the exchange sum to {traded}, with {adjustments:?}"
            );
            violations.push(OrderViolation::new(
                OrderRule::NotTheTruth,
                format!("{symbol} on {account}"),
                detail,
            ));
        }
    }
    violations
}

/// Returns a violation if the balance differs from the exchange's by more than its rounding explains.
fn wrong_rounded_balance(record: &Record) -> Option<OrderViolation> {
    let BookedBalance { expected, fills_without_amount } = record.rounded_balance?;
    let held = record.ledger.rounded_balance;

    // Until the log has the exchange's amount of a fill, that fill can be off by one unit of the last place.
    let tolerance = BALANCE_UNIT * Decimal::from(fills_without_amount);
    if (expected - held).abs() <= tolerance {
        return None;
    }

    let detail = format!(
        "the log expects {expected}, but the exchange has {held}; {fills_without_amount} fills lack their amounts"
    );
    Some(OrderViolation::new(OrderRule::NotTheTruth, "the rounded balance", detail))
}

/// Returns the difference between an order at the exchange and the authorised one.
fn difference_from_authorized(
    entered: &VenueOrder,
    shown: &OrderView,
    desk: &DeskConfiguration,
) -> Option<String> {
    if shown.authorized_serial.is_none() {
        return Some("it was never authorised".to_owned());
    }
    if shown.account != entered.account {
        return Some(format!("it was authorised for account {}", shown.account));
    }

    let terms = (&shown.symbol, shown.is_buy, &shown.order_type, shown.quantity, shown.price);
    if terms != (&entered.symbol, entered.is_buy, &entered.order_type, entered.quantity, entered.price) {
        return Some(format!("it was authorised as {shown:?}"));
    }

    // The exchange accepts a request from shortly before its signed timestamp until its window closes.
    let is_delayed = desk.gateway.as_ref().is_some_and(|gateway| gateway.account == shown.account);
    let delay_ms = if is_delayed { ENGINE_DELAY_MS_MAX } else { 0 };
    let first = shown.timestamp_ms - AHEAD_MS_MAX;
    let last = shown.timestamp_ms + shown.window_ms.cast_signed() + delay_ms;
    if (first..=last).contains(&entered.created_ms) {
        return None;
    }
    Some(format!("it was authorised for {first} to {last}, but entered at {}", entered.created_ms))
}

/// Returns the orders that a node shows differently than the exchange.
pub(super) fn at_the_end(ledger: &Ledger, node: u64, listing: &Listing) -> Vec<OrderViolation> {
    let shown: BTreeMap<&str, &OrderView> =
        listing.values().map(|shown| (shown.client_order_id.as_str(), shown)).collect();
    let mut violations = Vec::new();

    // An order at the exchange must be shown with its status and all its fills, and without any doubt.
    for entered in &ledger.orders {
        // Another rule reports orders that the log does not have.
        let Some(shown) = shown.get(entered.client_order_id.as_str()) else { continue };
        let fills = ledger.fills.get(&entered.client_order_id).cloned().unwrap_or_default();
        let has_same_fills = shown.filled == entered.executed && shown.fills == fills;
        let is_in_doubt = ["quarantined", "overfilled", "fills_pending"].iter().any(|flag| shown.has(flag));
        if !status_matches(&entered.status, &shown.status) || !has_same_fills || is_in_doubt {
            let detail =
                format!("node {node} shows {shown:?}, but the exchange has {entered:?} with {fills:?}");
            violations.push(OrderViolation::new(OrderRule::NotTheTruth, &entered.client_order_id, detail));
        }
    }

    // Any other order must have no fill, and no status that implies that the exchange accepted it.
    let entered: BTreeSet<&str> =
        ledger.orders.iter().map(|entered| entered.client_order_id.as_str()).collect();
    for shown in listing.values().filter(|shown| !entered.contains(shown.client_order_id.as_str())) {
        let looks_placed =
            matches!(shown.status.as_str(), "OPEN" | "PARTIALLY_FILLED" | "FILLED" | "CANCELED" | "EXPIRED");
        if looks_placed || !shown.filled.is_zero() {
            let detail = format!("node {node} shows {shown:?}, but the exchange never had it");
            violations.push(OrderViolation::new(OrderRule::NotTheTruth, &shown.client_order_id, detail));
        }
    }
    violations
}

/// Whether an order that the exchange has in one status may be shown in another.
fn status_matches(entered: &str, shown: &str) -> bool {
    match entered {
        // A cancel may have been authorised and never sent.
        "NEW" => matches!(shown, "OPEN" | "PENDING_CANCEL"),
        "PARTIALLY_FILLED" => matches!(shown, "PARTIALLY_FILLED" | "PENDING_CANCEL"),
        "EXPIRED" | "EXPIRED_IN_MATCH" => shown == "EXPIRED",
        _ => shown == entered,
    }
}

/// Returns the first order that two nodes show differently.
fn difference_between_nodes(
    (one, one_listing): &(u64, Listing),
    (other, other_listing): &(u64, Listing),
) -> Option<OrderViolation> {
    // An order without a report turns SUBMIT_UNKNOWN by time alone, and the nodes were not asked at once.
    let normalized = |shown: &OrderView| {
        let mut shown = shown.clone();
        if shown.status == "SUBMIT_UNKNOWN" {
            shown.status = "SUBMITTING".to_owned();
        }
        shown
    };

    let mut ids = one_listing.keys().chain(other_listing.keys());
    let id = ids.find(|id| one_listing.get(id).map(normalized) != other_listing.get(id).map(normalized))?;

    let detail =
        format!("node {one} shows {:?}, node {other} shows {:?}", one_listing.get(id), other_listing.get(id));
    Some(OrderViolation::new(OrderRule::NodesDiffer, format!("order {id}"), detail))
}
