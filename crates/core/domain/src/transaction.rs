//! Guards of transactions: optimistic locking, like `WATCH` in Redis. They make a transaction a
//! compare-and-set.
//!
//! A client reads the state, decides, and then writes; the state can have changed in between. A guard names a
//! key that was read and the serial at which it was read. `apply` runs a transaction only if no guarded key
//! has changed since, and answers with a conflict otherwise. Example: a guard on key `k` as of serial 7 fails
//! if serial 8 changed `k`. The Redis endpoint makes the guards, and runs a transaction again after a
//! conflict. If a watched key has changed, `EXEC` returns null instead.
//!
//! Invariants of [`Traces`]:
//! * For every key removed since the traces began, its bucket has the serial of that removal or of a later
//!   one.
//! * For every database changed since the traces began, the serial of its last change is known.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::TRACE_BUCKETS;
use crate::{Key, Serial};

/// A *guard* is a condition of a transaction: a part of the state must not have changed since the client read
/// it, like `WATCH` in Redis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Guard {
    /// The key has not changed since that serial. An absent key that existed for a moment counts as changed.
    Key { key: Key, as_of: Serial },
    /// No key of this database has changed since that serial.
    Database { database: u8, as_of: Serial },
}

impl Guard {
    pub fn as_of(&self) -> Serial {
        match self {
            Self::Key { as_of, .. } | Self::Database { as_of, .. } => *as_of,
        }
    }

    /// Returns the approximate size of the guard.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Key { key, .. } => 16 + key.name.len(),
            Self::Database { .. } => 16,
        }
    }
}

/// Serials of the last removals and changes, because an absent key has no row that would show when it was
/// removed.
///
/// Traces have a fixed maximum size, because keys share buckets. A guard can therefore fail although its key
/// has not changed, but it never holds although the key has changed. Traces begin with the first transaction
/// that has a guard, or when the group reaches the feature level
/// [`TRACED_FROM_START`](crate::level::TRACED_FROM_START).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traces {
    /// Serial at which the traces began. Earlier changes are unknown.
    pub since: Serial,
    /// Last removal of a key in each bucket.
    pub removals: BTreeMap<u16, Serial>,
    /// Last change of a key in each database.
    pub databases: BTreeMap<u8, Serial>,
}

impl Traces {
    pub(crate) fn new(since: Serial) -> Self {
        Self { since, ..Self::default() }
    }

    /// Records that a key of this database was written or removed under `serial`.
    pub(crate) fn note_change(&mut self, key: &Key, serial: Serial) {
        self.databases.insert(key.database, serial);
    }

    pub(crate) fn note_removal(&mut self, key: &Key, serial: Serial) {
        self.note_change(key, serial);
        self.removals.insert(bucket(key), serial);
    }

    /// Whether an absent key has certainly been absent since `as_of`.
    pub(crate) fn absent_since(&self, key: &Key, as_of: Serial) -> bool {
        as_of >= self.since && self.removals.get(&bucket(key)).is_none_or(|removal| *removal <= as_of)
    }

    /// Returns whether no key of a database can have changed since `as_of`.
    pub(crate) fn database_since(&self, database: u8, as_of: Serial) -> bool {
        as_of >= self.since && self.databases.get(&database).is_none_or(|change| *change <= as_of)
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { since, removals, databases } = self;
        hasher.u64(since.0).u64(removals.len() as u64);
        for (bucket, serial) in removals {
            hasher.u64((*bucket).into()).u64(serial.0);
        }
        hasher.u64(databases.len() as u64);
        for (database, serial) in databases {
            hasher.u64((*database).into()).u64(serial.0);
        }
    }
}

/// Returns the bucket in which the removals of a key are recorded, by a hash that is the same on every node.
fn bucket(key: &Key) -> u16 {
    let mut hasher = Hasher::new("trace");
    hasher.u64(key.database.into()).bytes(&key.name);
    u16::try_from(hasher.finish() % u128::from(TRACE_BUCKETS))
        .expect("the number of buckets fits into 16 bits")
}
