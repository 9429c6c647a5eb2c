//! Checks the requests that the elected node sends for the gateway account, by the exchange's own list of
//! requests.
//!
//! Each order is sent once, by the leader of the term in which it was authorised, with the authorised
//! timestamp and window, and arrives within that window. At the end every order has a known outcome.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{Ledger, Listing, OrderView, Record, VenueRequest};
use super::{DeskConfiguration, Gateway, OrderRule, OrderViolation, cancels, ledger};

/// Statuses with a pending outcome of the order or of its cancel.
const UNRESOLVED: [&str; 3] = ["SUBMITTING", "SUBMIT_UNKNOWN", "PENDING_CANCEL"];

/// Returns the requests that break these rules, and the orders that a node still shows as unresolved.
pub(super) fn examine(record: &Record, gateway: &Gateway) -> Vec<OrderViolation> {
    let kept: BTreeMap<&str, &OrderView> =
        record.kept.values().map(|shown| (shown.client_order_id.as_str(), shown)).collect();
    let mut violations = Vec::new();

    let mut sent = BTreeSet::new();
    for arrived in record.ledger.arrived.iter().filter(|arrived| arrived.account == gateway.account) {
        let name = arrived.client_order_id.as_str();
        if !sent.insert(name) {
            let detail =
                format!("another request came from {} at {} ms", arrived.address, arrived.arrived_ms);
            violations.push(OrderViolation::new(OrderRule::SentTwice, name, detail));
        }

        let Some(shown) = kept.get(name).filter(|shown| shown.authorized_serial.is_some()) else {
            let detail = format!("it was never authorised: {arrived:?}");
            violations.push(OrderViolation::new(OrderRule::Unauthorized, name, detail));
            continue;
        };
        violations.extend(wrong_timing(arrived, shown, gateway));
        violations.extend(sent_by_another(arrived, shown, record));
    }

    for (node, listing) in &record.ends {
        for shown in unresolved(listing, gateway) {
            let detail = format!("node {node} shows it as {} {:?}", shown.status, shown.flags);
            violations.push(OrderViolation::new(OrderRule::Unresolved, &shown.client_order_id, detail));
        }
    }
    violations
}

/// Returns a violation if the request was signed for another time than authorised, or arrived too late.
fn wrong_timing(arrived: &VenueRequest, shown: &OrderView, gateway: &Gateway) -> Option<OrderViolation> {
    let VenueRequest { client_order_id, arrived_ms, timestamp_ms, window_ms, .. } = arrived;
    if (*timestamp_ms, *window_ms) != (shown.timestamp_ms, shown.window_ms) {
        let detail = format!(
            "signed for {timestamp_ms} and {window_ms} ms, but authorised for {} and {} ms",
            shown.timestamp_ms, shown.window_ms
        );
        return Some(OrderViolation::new(OrderRule::SentOtherwise, client_order_id, detail));
    }

    let last_ms = timestamp_ms + window_ms.cast_signed();
    (*arrived_ms > last_ms && !gateway.may_arrive_late).then(|| {
        let detail = format!("it arrived at {arrived_ms}, but its window ended at {last_ms}");
        OrderViolation::new(OrderRule::SentLate, client_order_id, detail)
    })
}

/// Returns a violation if another node than the leader of its term sent the order. A leader that led only
/// briefly may not have been observed; then nothing is checked.
fn sent_by_another(arrived: &VenueRequest, shown: &OrderView, record: &Record) -> Option<OrderViolation> {
    let term = record.terms.get(&shown.id)?;
    let leader = record.leaders.get(term)?;
    (*leader != arrived.address).then(|| {
        let detail = format!("{} sent it, but {leader} led in its term {term}", arrived.address);
        OrderViolation::new(OrderRule::SentByAnother, &shown.client_order_id, detail)
    })
}

/// Returns the orders of the gateway account whose outcome or fills are still pending.
fn unresolved<'a>(listing: &'a Listing, gateway: &Gateway) -> impl Iterator<Item = &'a OrderView> {
    let of_account = listing.values().filter(|shown| shown.account == gateway.account);
    of_account.filter(|shown| UNRESOLVED.contains(&shown.status.as_str()) || shown.has("fills_pending"))
}

/// Whether the log shows every order of the gateway account as the exchange has it, and no lost lease leaves
/// one to cancel.
pub(crate) fn is_settled(ledger: &Ledger, listing: &Listing, desk: &DeskConfiguration) -> bool {
    let Some(gateway) = &desk.gateway else { return true };

    let mut ledger = ledger.clone();
    ledger.orders.retain(|entered| entered.account == gateway.account);
    let mut listing = listing.clone();
    listing.retain(|_, shown| shown.account == gateway.account);

    // The node id 0 appears only in the text of the violations, which is discarded.
    unresolved(&listing, gateway).next().is_none()
        && cancels::abandoned(&ledger, &listing, gateway).is_empty()
        && ledger::at_the_end(&ledger, 0, &listing).is_empty()
}
