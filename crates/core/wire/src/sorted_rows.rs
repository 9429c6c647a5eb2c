//! Check that rows are strictly ascending, so that no item has two rows and no state has two encodings.
//!
//! Other rows are a [`DecodeError`].

use std::collections::{BTreeMap, BTreeSet};

use crate::DecodeError;

/// Checks that the key `next` is greater than that of the row `before` it, if there is one. `what` names the
/// field for the error.
pub(crate) fn ascending<T: Ord>(what: &'static str, before: Option<&T>, next: &T) -> Result<(), DecodeError> {
    match before {
        Some(before) if before >= next => Err(DecodeError::new(what, "repeated or out of order")),
        _ => Ok(()),
    }
}

/// Collects decoded members into a set. Fails at the first one that is invalid, repeated or out of order.
pub(crate) fn ascending_set<T: Ord>(
    what: &'static str,
    members: impl Iterator<Item = Result<T, DecodeError>>,
) -> Result<BTreeSet<T>, DecodeError> {
    let rows = ascending_map(what, members.map(|member| Ok((member?, ()))))?;
    Ok(rows.into_keys().collect())
}

/// Collects decoded rows into a map. Fails at the first one that is invalid, or whose key is repeated or out
/// of order.
pub(crate) fn ascending_map<K: Ord, V>(
    what: &'static str,
    rows: impl Iterator<Item = Result<(K, V), DecodeError>>,
) -> Result<BTreeMap<K, V>, DecodeError> {
    let mut map = BTreeMap::new();
    for row in rows {
        let (key, value) = row?;
        ascending(what, map.last_key_value().map(|(last, _)| last), &key)?;
        map.insert(key, value);
    }
    Ok(map)
}
