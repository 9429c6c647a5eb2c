//! Compares the log with the exchange's ledger: each order once and with the same outcome, each side of each position, and the
//! wallet to the last digit.

use super::record::{Comparison, LoggedOrder, VenueOrder};
use crate::judge::orders::{OrderRule, OrderViolation};

/// Statuses of an order that the exchange never had.
const NOT_PLACED: [&str; 3] = ["DENIED", "REJECTED", "NEVER_PLACED"];

/// Flags of an order whose reports are incomplete, or contradict each other.
const DOUBTS: [&str; 4] = ["quarantined", "overfilled", "fills_pending", "forgotten"];

/// Returns every difference. Some are left while reports are on their way, so a run compares until there is none.
pub fn differences(Comparison { books, ledger }: &Comparison) -> Vec<OrderViolation> {
    let mut wrong = Vec::new();
    let mut differs = |of: &str, detail| wrong.push(OrderViolation::new(OrderRule::NotTheTruth, of, detail));

    for logged in &books.orders {
        let entered = ledger.orders.iter().find(|entered| logged.is(entered));
        let is_right = match entered {
            Some(entered) => agrees(logged, entered),
            None => NOT_PLACED.contains(&logged.status.as_str()) && logged.fills.is_empty(),
        };
        if !is_right {
            differs(
                &format!("order {}", logged.id),
                format!("the log has {logged:?}, the exchange {entered:?}"),
            );
        }
    }

    for entered in &ledger.orders {
        let count = books.orders.iter().filter(|logged| logged.is(entered)).count();
        if count != 1 {
            differs(&entered.client_order_id, format!("the log has {count} orders for {entered:?}"));
        }
    }

    if books.positions != ledger.positions {
        differs(
            "positions",
            format!("the log has {:?}, the exchange {:?}", books.positions, ledger.positions),
        );
    }
    if books.wallet != ledger.wallet {
        differs("wallet", format!("the log expects {}, the exchange has {}", books.wallet, ledger.wallet));
    }
    for finding in &books.findings {
        differs("finding", format!("the exchange lists everything, but the log has the finding: {finding}"));
    }
    wrong
}

fn agrees(logged: &LoggedOrder, entered: &VenueOrder) -> bool {
    let status = match entered.status.as_str() {
        "NEW" => "OPEN",
        "EXPIRED_IN_MATCH" => "EXPIRED",
        // The stop has failed at its trigger.
        "REJECTED" if entered.is_stop => "EXPIRED",
        status => status,
    };
    let is_triggered_order = entered.is_stop && entered.venue_order_id.is_some();
    let is_in_doubt =
        logged.is_being_amended && entered.is_open() || DOUBTS.iter().any(|flag| logged.has(flag));

    logged.status == status
        && !is_in_doubt
        && (logged.has_triggered || !is_triggered_order)
        && has_same_size(logged, entered)
        && logged.fills == entered.fills
}

fn has_same_size(logged: &LoggedOrder, entered: &VenueOrder) -> bool {
    match logged.size.zip(entered.size) {
        _ if entered.is_forced => true,
        // The exchange cuts a reducing order down to the position.
        Some(((ordered, asked), (quantity, price))) if entered.is_reducing => {
            quantity <= ordered && price == asked
        }
        _ => logged.size == entered.size,
    }
}
