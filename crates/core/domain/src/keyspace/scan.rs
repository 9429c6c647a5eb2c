//! Two orders in which keys are listed: by name, and for `SCAN` by a hash of the name.
//!
//! A cursor of `SCAN` is a position in the hash order. It is therefore valid on every node, and nodes store
//! nothing for a scan. The order is computed from the keys and is part of neither the digest nor the image.
//!
//! A scan whose last key was removed continues with the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::Keyspace;
use crate::{Entry, Key};

/// Greatest position of a scan.
pub const SCAN_POSITION_MAX: u64 = 1 << 53;

/// Returns the scan position of a name: its FNV-1a hash, mixed and reduced to 1 … [`SCAN_POSITION_MAX`].
/// Clients that store numbers as floats can hold every cursor exactly, and none is 0, which begins and ends a
/// scan.
///
/// This function must never change: nodes of two builds continue each other's scans.
pub fn scan_position(name: &[u8]) -> u64 {
    // The offset basis and the prime of 64-bit FNV-1a.
    let hash = name.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });

    // Spread the low bits over the upper 53, which become the position. The factor is 2^64 divided by the
    // golden ratio.
    let mixed = (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed >> 11) + 1
}

/// Keys of each database, sorted by (position, name).
#[derive(Clone, Debug, Default)]
pub(super) struct ScanOrder(BTreeMap<u8, BTreeSet<(u64, Key)>>);

impl ScanOrder {
    pub(super) fn insert(&mut self, key: &Key) {
        self.0.entry(key.database).or_default().insert((scan_position(&key.name), key.clone()));
    }

    pub(super) fn remove(&mut self, key: &Key) {
        let keys = self.0.get_mut(&key.database);
        let was_there = keys.is_some_and(|keys| keys.remove(&(scan_position(&key.name), key.clone())));
        assert!(was_there, "{key:?} is not in the order of scans");
    }

    /// Returns the keys at `position` whose names are greater than `after`, then all keys at greater
    /// positions.
    pub(super) fn range(
        &self,
        database: u8,
        position: u64,
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = &Key> {
        let from = match after {
            None => Bound::Included((position, Key::new(database, []))),
            Some(name) => Bound::Excluded((position, Key::new(database, name))),
        };
        let keys = self.0.get(&database).into_iter();
        keys.flat_map(move |keys| keys.range((from.clone(), Bound::Unbounded))).map(|(_, key)| key)
    }
}

impl Keyspace {
    /// Returns the keys of a database from a name on, sorted by name.
    pub fn range(&self, database: u8, from: Bound<&[u8]>) -> impl Iterator<Item = (&Key, &Entry)> {
        let from = match from {
            Bound::Unbounded => Bound::Included(Key::new(database, [])),
            from => from.map(|name| Key::new(database, name)),
        };
        let is_in_database = move |(key, _): &(&Key, &Entry)| key.database == database;
        self.entries.range((from, Bound::Unbounded)).take_while(is_in_database)
    }

    /// Returns the keys of a database in the order of `SCAN`: those at `position` whose names are greater
    /// than `after`, then all at greater [positions](scan_position).
    pub fn scan(
        &self,
        database: u8,
        position: u64,
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = (&Key, &Entry)> {
        let keys = self.scan_order.range(database, position, after);
        keys.map(|key| (key, self.entries.get(key).expect("the order holds keys that are present")))
    }
}
