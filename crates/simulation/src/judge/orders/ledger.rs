//! Compares the log with the exchange's ledger. Every order at the exchange was authorised, with the same terms and in
//! its time. After all reports, every node shows every order as the exchange has it, each position is the sum of its
//! trades and adjustments, and the balance in which the exchange rounds is as expected.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::record::{
    ADJUSTED_BY, ADJUSTED_SYMBOL, Adjustments, BookedBalance, Ledger, Listing, OrderView, Record, VenueOrder,
};
use super::{DeskConfiguration, OrderRule, OrderViolation};

/// Maximum time by which the timestamp of a request may be ahead of the exchange's clock.
const AHEAD_MS_MAX: i64 = 1_000;

/// Maximum delay between the exchange's checks and the execution of an order of the gateway account. Orders of traders
/// are never delayed here.
const ENGINE_DELAY_MS_MAX: i64 = 10_000;

/// The last decimal place of a balance: 0.00000001.
const BALANCE_UNIT: Decimal = Decimal::from_parts(1, 0, 0, false, 8);

pub(super) fn examine(record: &Record, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let mut wrong = Vec::new();
    let kept: BTreeMap<&str, &OrderView> =
        record.kept.values().map(|shown| (shown.client_order_id.as_str(), shown)).collect();
    for entered in &record.ledger.orders {
        let detail = match kept.get(entered.client_order_id.as_str()) {
            Some(shown) => unlike(entered, shown, desk),
            None => Some("the log has no such order".to_owned()),
        };
        wrong.extend(detail.map(|detail| {
            OrderViolation::new(
                OrderRule::Unauthorized,
                &entered.client_order_id,
                format!("{detail}: {entered:?}"),
            )
        }));
    }
    for (node, listing) in &record.ends {
        wrong.extend(at_the_end(&record.ledger, *node, listing));
    }
    for (key @ (account, symbol), shown) in &record.positions {
        let traded = record.ledger.positions.get(key).copied().unwrap_or_default();
        let adjustments = if symbol == ADJUSTED_SYMBOL { record.adjustments } else { Adjustments::default() };

        let Adjustments { acknowledged, unknown } = adjustments;
        if !(acknowledged..=acknowledged + unknown)
            .any(|count| *shown == traded + ADJUSTED_BY * Decimal::from(count))
        {
            let detail = format!(
                "the position is {shown}, but the trades at the exchange sum to {traded}, with {adjustments:?}"
            );
            wrong.push(OrderViolation::new(OrderRule::NotTheTruth, format!("{symbol} on {account}"), detail));
        }
    }
    wrong.extend(rounded_otherwise(record));
    for pair in record.ends.windows(2) {
        wrong.extend(parted(&pair[0], &pair[1]));
    }
    wrong
}

/// Returns a violation if the balance differs by more than the exchange can have rounded the fills whose amounts the log lacks.
fn rounded_otherwise(record: &Record) -> Option<OrderViolation> {
    let BookedBalance { expected, fills_without_amount } = record.rounded_balance?;
    let held = record.ledger.rounded_balance;
    ((expected - held).abs() > BALANCE_UNIT * Decimal::from(fills_without_amount)).then(|| {
        let detail = format!("the log expects {expected}, but the exchange has {held}; {fills_without_amount} fills lack their amounts");
        OrderViolation::new(OrderRule::NotTheTruth, "the rounded balance", detail)
    })
}

/// Returns the difference between an order at the exchange and the authorised one.
fn unlike(entered: &VenueOrder, shown: &OrderView, desk: &DeskConfiguration) -> Option<String> {
    if shown.authorized_serial.is_none() {
        return Some("it was never authorised".to_owned());
    }
    if shown.account != entered.account {
        return Some(format!("it was authorised for account {}", shown.account));
    }
    let asked = (&shown.symbol, shown.is_buy, &shown.order_type, shown.quantity, shown.price);
    if asked != (&entered.symbol, entered.is_buy, &entered.order_type, entered.quantity, entered.price) {
        return Some(format!("it was authorised as {shown:?}"));
    }
    let is_delayed = desk.gateway.as_ref().is_some_and(|gateway| gateway.account == shown.account);
    let delay_ms = if is_delayed { ENGINE_DELAY_MS_MAX } else { 0 };
    let (first, last) =
        (shown.timestamp_ms - AHEAD_MS_MAX, shown.timestamp_ms + shown.window_ms.cast_signed() + delay_ms);
    (!(first..=last).contains(&entered.created_ms))
        .then(|| format!("it was authorised for {first} to {last}, but entered at {}", entered.created_ms))
}

/// Returns the orders that a node shows differently than the exchange.
pub(super) fn at_the_end(ledger: &Ledger, node: u64, listing: &Listing) -> Vec<OrderViolation> {
    let shown: BTreeMap<&str, &OrderView> =
        listing.values().map(|shown| (shown.client_order_id.as_str(), shown)).collect();
    let mut wrong = Vec::new();
    for entered in &ledger.orders {
        // Another rule reports orders that the log does not have.
        let Some(shown) = shown.get(entered.client_order_id.as_str()) else { continue };
        let fills = ledger.fills.get(&entered.client_order_id).cloned().unwrap_or_default();
        let is_right = is(&entered.status, &shown.status)
            && (shown.filled, &shown.fills) == (entered.executed, &fills)
            && !["quarantined", "overfilled", "fills_pending"].iter().any(|flag| shown.has(flag));
        if !is_right {
            let detail =
                format!("node {node} shows {shown:?}, but the exchange has {entered:?} with {fills:?}");
            wrong.push(OrderViolation::new(OrderRule::NotTheTruth, &entered.client_order_id, detail));
        }
    }
    let entered: BTreeSet<&str> =
        ledger.orders.iter().map(|entered| entered.client_order_id.as_str()).collect();
    for shown in listing.values().filter(|shown| !entered.contains(shown.client_order_id.as_str())) {
        let is_right = shown.filled.is_zero()
            && !matches!(
                shown.status.as_str(),
                "OPEN" | "PARTIALLY_FILLED" | "FILLED" | "CANCELED" | "EXPIRED"
            );
        if !is_right {
            let detail = format!("node {node} shows {shown:?}, but the exchange never had it");
            wrong.push(OrderViolation::new(OrderRule::NotTheTruth, &shown.client_order_id, detail));
        }
    }
    wrong
}

/// Whether an order that the exchange has in one status may be shown in another.
fn is(entered: &str, shown: &str) -> bool {
    match entered {
        // A cancel may have been authorised and never sent.
        "NEW" => matches!(shown, "OPEN" | "PENDING_CANCEL"),
        "PARTIALLY_FILLED" => matches!(shown, "PARTIALLY_FILLED" | "PENDING_CANCEL"),
        "EXPIRED" | "EXPIRED_IN_MATCH" => shown == "EXPIRED",
        _ => shown == entered,
    }
}

/// Returns the first order that two nodes show differently. Whether an order without a report is overdue depends on
/// when a node was asked.
fn parted((one, ones): &(u64, Listing), (other, others): &(u64, Listing)) -> Option<OrderViolation> {
    let timeless = |shown: &OrderView| {
        let mut shown = shown.clone();
        if shown.status == "SUBMIT_UNKNOWN" {
            shown.status = "SUBMITTING".to_owned();
        }
        shown
    };
    let ids = ones.keys().chain(others.keys());
    let mut differ = ids.filter(|id| ones.get(id).map(timeless) != others.get(id).map(timeless));
    let id = differ.next()?;
    let detail = format!("node {one} shows {:?}, node {other} shows {:?}", ones.get(id), others.get(id));
    Some(OrderViolation::new(OrderRule::NodesDiffer, format!("order {id}"), detail))
}
