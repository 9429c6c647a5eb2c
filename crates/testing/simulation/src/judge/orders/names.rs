//! Checks that an idempotency key identifies one order, at every node and across all faults: the order has
//! one id and one client order id, matches the request, and is authorised for one request.

use std::collections::BTreeMap;

use super::record::{CallOutcome, OrderRequest, OrderTerms, OrderView, Record};
use super::{OrderRule, OrderViolation};

/// Returns the keys and orders that are ambiguous, differ from their request, or were authorised twice.
pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    let mut violations = Vec::new();
    let mut names = Names::default();
    let mut authorizations_by_id: BTreeMap<u64, u64> = BTreeMap::new();

    for OrderRequest { wanted, node, got, .. } in &record.asked {
        let Some(order) = got.answer() else { continue };
        let shown = &order.shown;
        violations.extend(names.learn(shown));

        if !wanted.is(shown) {
            let detail = format!("node {node} answered {wanted:?} with {shown:?}");
            violations.push(OrderViolation::new(OrderRule::OtherOrder, &shown.client_order_id, detail));
        }

        // Only one answer may show an order as newly authorised. Each order is reported once.
        if !order.existing && shown.authorized_serial.is_some() {
            let count = authorizations_by_id.entry(shown.id).or_default();
            *count += 1;
            if *count == 2 {
                let detail = "two requests were answered as the first authorisation";
                violations.push(OrderViolation::new(
                    OrderRule::AuthorizedTwice,
                    &shown.client_order_id,
                    detail,
                ));
            }
        }
    }

    // The listings also have the orders whose answers were lost.
    let listings = record.ends.iter().map(|(_, listing)| listing);
    for listing in listings.chain([&record.kept]) {
        violations.extend(listing.values().filter_map(|shown| names.learn(shown)));
    }

    violations.extend(false_duplicates(record));
    violations
}

/// Strategy and idempotency key.
type Key = (String, String);

/// The names under which each order was first seen.
#[derive(Default)]
struct Names {
    /// Order id and client order id of each key.
    by_key: BTreeMap<Key, (u64, String)>,
    by_id: BTreeMap<u64, Key>,
    by_client_order_id: BTreeMap<String, Key>,
}

impl Names {
    /// Records the names of an order. Returns a violation if they contradict those of an earlier one.
    fn learn(&mut self, shown: &OrderView) -> Option<OrderViolation> {
        let OrderView { id, client_order_id, .. } = shown;
        // The key of a denied order is free again: another order may use it.
        if shown.status == "DENIED" && shown.authorized_serial.is_none() {
            return None;
        }

        // One key must not have two orders.
        let key = (shown.strategy.clone(), shown.key.clone());
        let name = (*id, client_order_id.clone());
        let known = self.by_key.entry(key.clone()).or_insert_with(|| name.clone());
        if *known != name {
            let detail = format!("it stands for order {} {} and {} {}", known.0, known.1, name.0, name.1);
            return Some(OrderViolation::new(
                OrderRule::KeyTwice,
                format!("key {} {}", key.0, key.1),
                detail,
            ));
        }

        // One order must not have two keys, under either of its ids.
        let key_of_id = self.by_id.entry(*id).or_insert_with(|| key.clone()).clone();
        let key_of_client_id =
            self.by_client_order_id.entry(client_order_id.clone()).or_insert_with(|| key.clone()).clone();
        let other = [key_of_id, key_of_client_id].into_iter().find(|other| *other != key)?;
        let detail = format!("it has key {} {} and {} {}", other.0, other.1, key.0, key.1);
        Some(OrderViolation::new(OrderRule::KeyTwice, client_order_id, detail))
    }
}

/// Returns the refusals as a duplicate key although every request with that key was for the same order.
fn false_duplicates(record: &Record) -> Vec<OrderViolation> {
    let mut terms_by_key: BTreeMap<(&str, &str), Vec<&OrderTerms>> = BTreeMap::new();
    for OrderRequest { wanted, .. } in &record.asked {
        terms_by_key.entry((&wanted.strategy, &wanted.key)).or_default().push(wanted);
    }

    let mut violations = Vec::new();
    for OrderRequest { wanted, node, got, .. } in &record.asked {
        let CallOutcome::Refused { at_ns, .. } = got else { continue };
        if !got.is_refused_for("DUPLICATE_KEY") {
            continue;
        }

        // A retry with the same terms must return the existing order. Only other terms justify the refusal.
        let same_key = &terms_by_key[&(wanted.strategy.as_str(), wanted.key.as_str())];
        if same_key.iter().all(|other| other.is_like(wanted)) {
            let at_ms = at_ns / 1_000_000;
            let detail =
                format!("node {node} refused it as a duplicate at {at_ms} ms, but no other order used it");
            let label = format!("key {} {}", wanted.strategy, wanted.key);
            violations.push(OrderViolation::new(OrderRule::NotDuplicate, label, detail));
        }
    }
    violations
}
