//! Compares the log with the exchange's ledger: each order once and with the same outcome, each side of each
//! position, and the wallet to the last digit.

use super::record::{Books, Comparison, Ledger, LoggedOrder, VenueOrder};
use crate::judge::orders::{OrderRule, OrderViolation};

/// Statuses of an order that the exchange never had.
const NOT_PLACED: [&str; 3] = ["DENIED", "REJECTED", "NEVER_PLACED"];

/// Flags of an order whose reports are incomplete, or contradict each other.
const DOUBTS: [&str; 4] = ["quarantined", "overfilled", "fills_pending", "forgotten"];

/// Returns every difference. Some are left while reports are on their way, so a run compares until there is
/// none.
pub fn differences(Comparison { books, ledger }: &Comparison) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    let mut differs =
        |of: &str, detail| violations.push(OrderViolation::new(OrderRule::NotTheTruth, of, detail));

    // Each order of the log must agree with the exchange's, or never have been placed.
    for logged in &books.orders {
        let entered = ledger.orders.iter().find(|entered| logged.is(entered));
        let is_right = match entered {
            Some(entered) => agrees(logged, entered, awaits_its_bot(logged, entered, books, ledger)),
            None => NOT_PLACED.contains(&logged.status.as_str()) && logged.fills.is_empty(),
        };
        if !is_right {
            differs(
                &format!("order {}", logged.id),
                format!("the log has {logged:?}, the exchange {entered:?}"),
            );
        }
    }

    // Each order of the exchange must be in the log exactly once.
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
    violations
}

/// Whether a failed cancel rightly waits for a bot that has ended. That holds only for a stop-loss of a
/// position that no later stop has replaced.
fn awaits_its_bot(logged: &LoggedOrder, entered: &VenueOrder, books: &Books, ledger: &Ledger) -> bool {
    let is_pending = logged.status == "PENDING_CANCEL" && entered.is_open();
    let is_successor = |later: &LoggedOrder| {
        let has_same_position = |stop: &VenueOrder| later.is(stop) && stop.protects == entered.protects;
        later.id > logged.id && later.status == "OPEN" && ledger.orders.iter().any(has_same_position)
    };

    is_pending && entered.protects.is_some() && !books.orders.iter().any(is_successor)
}

/// Whether the log shows an order with the exchange's status, size and fills, and with nothing pending.
fn agrees(logged: &LoggedOrder, entered: &VenueOrder, is_cancel_deferred: bool) -> bool {
    let status = match entered.status.as_str() {
        "NEW" => "OPEN",
        "EXPIRED_IN_MATCH" => "EXPIRED",
        // The stop has failed at its trigger.
        "REJECTED" if entered.is_stop => "EXPIRED",
        status => status,
    };

    let is_triggered_order = entered.is_stop && entered.venue_order_id.is_some();
    let has_pending_amendment = logged.is_being_amended && entered.is_open();
    let is_in_doubt = has_pending_amendment || DOUBTS.iter().any(|flag| logged.has(flag));

    (logged.status == status || is_cancel_deferred)
        && !is_in_doubt
        && (logged.has_triggered || !is_triggered_order)
        && has_same_size(logged, entered)
        && logged.fills == entered.fills
}

/// Whether the log and the exchange agree on the quantity and the price of an order. Those of an order that
/// the exchange has placed by itself are not compared.
fn has_same_size(logged: &LoggedOrder, entered: &VenueOrder) -> bool {
    if entered.is_forced {
        return true;
    }
    match logged.size.zip(entered.size) {
        // The exchange cuts a reducing order down to the position.
        Some(((logged_quantity, logged_price), (quantity, price))) if entered.is_reducing => {
            quantity <= logged_quantity && price == logged_price
        }
        _ => logged.size == entered.size,
    }
}
