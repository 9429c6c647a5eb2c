//! Checks the key store after it has evicted keys. A used key returns its order, or is refused because of its
//! age. A new key is never too old.

use super::record::{CallOutcome, KeyProbe, Record};
use super::{OrderRule, OrderViolation};

pub(super) fn examine(record: &Record) -> Vec<OrderViolation> {
    record.key_probes.iter().filter_map(examine_probe).collect()
}

/// Returns a violation if a new key was refused as too old, or a used key was taken for a new one.
fn examine_probe(KeyProbe { key, used_by, got }: &KeyProbe) -> Option<OrderViolation> {
    let is_too_old = got.is_refused_for("KEY_TOO_OLD") || got.is_refused_for("KEY_EXPIRED");
    let Some(order) = used_by else {
        let detail = "it is newer than every other key, but was refused because of its age";
        return is_too_old
            .then(|| OrderViolation::new(OrderRule::NewKeyRefused, format!("key {key}"), detail));
    };

    let is_forgotten = match got {
        CallOutcome::Answer { value, .. } => value != order,
        // Any other reason comes from the pre-trade check, which runs only for a key that counts as new.
        CallOutcome::Refused { .. } => !is_too_old,
        CallOutcome::NotRun | CallOutcome::Unknown => false,
    };
    is_forgotten.then(|| {
        let detail = format!("order {order} has used it, but the outcome of a repetition is {got:?}");
        OrderViolation::new(OrderRule::KeyForgotten, format!("key {key}"), detail)
    })
}
