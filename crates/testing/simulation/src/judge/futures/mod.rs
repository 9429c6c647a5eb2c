//! Checkers of a futures account: they compare the log with the exchange's ledger, and the exchange's
//! requests with the bots'.
//!
//! Nothing here knows `domain`. In reading order: [`record`] (the recorded facts), `ledger` (orders,
//! positions and wallet), `sending` (each request is sent once), `limits` (position limits, reducing orders
//! and flatten).

mod ledger;
mod limits;
pub mod record;
mod sending;

use std::collections::BTreeMap;

use super::orders::OrderViolation;
pub use ledger::differences;
pub use record::Record;

/// Minimum number of orders that must be authorised for a conclusive run. One of them must enter the
/// exchange.
const AUTHORIZED_MIN: usize = 10;

/// Runs all checkers.
pub fn examine(record: &Record) -> Vec<OrderViolation> {
    let mut violations: Vec<_> = record.comparisons.iter().flat_map(differences).collect();
    if let Some(last) = record.comparisons.last() {
        violations.extend(sending::examine(record, last));
    }
    violations.extend(limits::examine(record));
    violations
}

/// Counts the trading of a run, by name.
pub fn figures(record: &Record) -> BTreeMap<&'static str, usize> {
    let Some(record::Comparison { ledger, books }) = record.comparisons.last() else {
        return BTreeMap::new();
    };
    let in_log = |is_wanted: fn(&record::LoggedOrder) -> bool| {
        books.orders.iter().filter(|order| is_wanted(order)).count()
    };

    BTreeMap::from([
        ("futures_authorized", in_log(|order| order.is_authorized)),
        ("futures_entered", ledger.orders.len()),
        ("futures_fills", ledger.trades.len()),
        ("futures_triggered", in_log(|order| order.has_triggered)),
        (
            "futures_failed_triggers",
            ledger.orders.iter().filter(|order| order.is_stop && order.status == "REJECTED").count(),
        ),
        ("futures_amendments", ledger.requests.iter().filter(|request| request.amends_to.is_some()).count()),
        ("futures_forced", in_log(|order| order.is_forced)),
        ("futures_income", ledger.funding_payments),
        ("futures_flattens", record.flattens.len()),
        ("futures_closing", in_log(|order| order.has("closing"))),
    ])
}

/// Returns whether a run has traded enough for a verdict.
pub fn is_conclusive(figures: &BTreeMap<&'static str, usize>) -> bool {
    figures.get("futures_authorized") >= Some(&AUTHORIZED_MIN) && figures.get("futures_entered") > Some(&0)
}
