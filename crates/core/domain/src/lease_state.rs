//! Stores the state of leases, so that a standby continues where its predecessor has ended.
//!
//! This table only holds the values. [`State`](crate::State) decides who may write.
//!
//! Invariants of [`LeaseStates`]:
//! * A change happens whole or not at all.
//! * No change takes a lease's state or all state beyond its limit, except by the reserve of exits. No value
//!   is ever evicted.
//! * It is empty below feature level 7.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::limits::{
    ALL_STATE_BYTES_MAX, LEASE_STATE_BYTES_MAX, STATE_CHANGE_BYTES_MAX, STATE_CHANGE_KEYS_MAX,
    STATE_KEY_BYTES_MAX, STATE_VALUE_BYTES_MAX, STATE_VALUE_BYTES_MIN,
};
use crate::{LeaseName, LogTime, Refusal, Serial};

/// Beginning of the holder's name while an operator replaces the state of a lease.
pub const IMPORT_HOLDER: &str = "tenure lease state";

/// Name of a value: its lease, and its key there.
pub type StateKey = (LeaseName, Arc<str>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateValue {
    pub bytes: Arc<[u8]>,
    /// Serial of the command that wrote it.
    pub revision: Serial,
    pub written_at: LogTime,
}

/// New values of one lease, by key. `None` deletes the value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateChange(pub BTreeMap<Arc<str>, Option<Arc<[u8]>>>);

/// The state of all leases. The *state of a lease* is a set of named values that each holder leaves to the
/// next, such as the files of a bot.
#[derive(Clone, Debug, Default)]
pub struct LeaseStates {
    rows: BTreeMap<StateKey, StateValue>,
    /// Size of the state of each lease that has any.
    sizes: BTreeMap<LeaseName, usize>,
    /// Time of the last write to each of them. It is derived from the rows, and only shown.
    written_at: BTreeMap<LeaseName, LogTime>,
    size: usize,
    sum: Sum,
    pub(crate) touched: ChangeTracker<StateKey>,
}

impl StateChange {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the change only deletes.
    pub fn only_deletes(&self) -> bool {
        self.0.values().all(Option::is_none)
    }

    /// Returns the size of its keys and values.
    pub fn bytes(&self) -> usize {
        self.0.iter().map(|(key, value)| key.len() + value.as_deref().map_or(0, <[u8]>::len)).sum()
    }

    /// Returns the size of its values, as the limits of all state count it.
    pub(crate) fn size(&self) -> usize {
        self.0.iter().filter_map(|(key, value)| Some(size_of(key, value.as_ref()?))).sum()
    }

    /// Returns an upper bound of its encoded size.
    pub fn encoded_bytes_max(&self) -> usize {
        const FRAMING_BYTES: usize = 16;
        self.bytes() + FRAMING_BYTES * self.0.len()
    }

    /// Refuses a change with an empty key, or that exceeds a limit on keys, values or its total size.
    pub(crate) fn check_limits(&self) -> Result<(), Refusal> {
        let are_keys_valid = self.0.keys().all(|key| (1..=STATE_KEY_BYTES_MAX).contains(&key.len()));
        let are_values_valid = self.0.values().flatten().all(|value| value.len() <= STATE_VALUE_BYTES_MAX);
        let is_small = self.0.len() <= STATE_CHANGE_KEYS_MAX && self.bytes() <= STATE_CHANGE_BYTES_MAX;

        if are_keys_valid && are_values_valid && is_small { Ok(()) } else { Err(Refusal::TooLarge) }
    }
}

// Reads.
impl LeaseStates {
    pub fn get(&self, key: &StateKey) -> Option<&StateValue> {
        self.rows.get(key)
    }

    /// Returns the values of a lease from a key on, sorted by key.
    pub fn of<'a>(
        &'a self,
        lease: &'a LeaseName,
        from: &str,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a StateValue)> + use<'a> {
        let rows = self.rows.range((Bound::Included((lease.clone(), from.into())), Bound::Unbounded));
        rows.take_while(move |((owner, _), _)| owner == lease).map(|((_, key), value)| (key, value))
    }

    /// Returns the time at which the newest value of a lease was written.
    pub fn written_at(&self, lease: &LeaseName) -> Option<LogTime> {
        self.written_at.get(lease).copied()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&StateKey, &StateValue)> {
        self.rows.iter()
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the size of all state, as its limit counts it.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the same for each lease that has state.
    pub fn sizes(&self) -> &BTreeMap<LeaseName, usize> {
        &self.sizes
    }

    /// Returns the size of one lease's state, or 0 if it has none.
    pub fn lease_size(&self, lease: &LeaseName) -> usize {
        self.sizes.get(lease).copied().unwrap_or_default()
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        // Earlier feature levels keep their digest.
        if !self.is_empty() {
            hasher.bytes(b"lease states").u64(self.len() as u64).u128(self.sum.get());
        }
    }
}

// Writes.
impl LeaseStates {
    /// Returns whether a change exceeds no limit by more than `reserve`.
    pub(crate) fn has_room(&self, lease: &LeaseName, change: &StateChange, reserve: usize) -> bool {
        self.can_grow(lease, self.growth(lease, change), reserve)
    }

    /// Returns whether `growth` exceeds no limit by more than `reserve`. Without growth, a write passes even
    /// a full table.
    pub(crate) fn can_grow(&self, lease: &LeaseName, growth: usize, reserve: usize) -> bool {
        let own_size = self.lease_size(lease);
        let fits = |size: usize, limit: usize| size + growth <= limit + reserve;
        growth == 0 || (fits(own_size, LEASE_STATE_BYTES_MAX) && fits(self.size, ALL_STATE_BYTES_MAX))
    }

    /// Returns the size that a change adds, less that of the values which it replaces or deletes.
    pub(crate) fn growth(&self, lease: &LeaseName, change: &StateChange) -> usize {
        let replaced =
            change.0.keys().filter_map(|key| Some((key, self.get(&(lease.clone(), key.clone()))?)));
        change.size().saturating_sub(replaced.map(|(key, old)| size_of(key, &old.bytes)).sum())
    }

    /// Makes a change that is within its limits, and has room.
    pub(crate) fn change(&mut self, lease: &LeaseName, change: StateChange, serial: Serial, now: LogTime) {
        for (key, bytes) in change.0 {
            let key = (lease.clone(), key);
            match bytes {
                Some(bytes) => self.insert(key, StateValue { bytes, revision: serial, written_at: now }),
                None => self.remove(&key),
            }
        }
    }

    /// Deletes all values of a lease.
    pub(crate) fn clear(&mut self, lease: &LeaseName) {
        let keys = Vec::from_iter(self.of(lease, "").map(|(key, _)| (lease.clone(), key.clone())));
        for key in &keys {
            self.remove(key);
        }
    }

    /// Adds or replaces a value, and updates the sizes and the digest. It checks no limit.
    pub(crate) fn insert(&mut self, key: StateKey, value: StateValue) {
        self.remove(&key);

        let size = size_of(&key.1, &value.bytes);
        self.size += size;
        *self.sizes.entry(key.0.clone()).or_default() += size;

        let newest = self.written_at.entry(key.0.clone()).or_default();
        *newest = value.written_at.max(*newest);

        self.sum.add(hash(&key, &value));
        self.touched.note(&key);
        self.rows.insert(key, value);
    }

    fn remove(&mut self, key: &StateKey) {
        let Some(value) = self.rows.remove(key) else { return };
        self.sum.remove(hash(key, &value));
        self.touched.note(key);

        let size = size_of(&key.1, &value.bytes);
        self.size -= size;
        let own_size = self.sizes.get_mut(&key.0).expect("a lease with a value has a size");
        *own_size -= size;
        if *own_size == 0 {
            self.sizes.remove(&key.0);
            self.written_at.remove(&key.0);
        }
    }
}

/// Returns the size that a value counts for, in the limits and in memory.
pub fn size_of(key: &str, value: &[u8]) -> usize {
    (key.len() + value.len()).max(STATE_VALUE_BYTES_MIN)
}

/// Returns the hash of a value with its name, which the table sums for the digest of the state.
fn hash((lease, key): &StateKey, StateValue { bytes, revision, written_at }: &StateValue) -> u128 {
    let mut hasher = Hasher::new("lease state");
    hasher.bytes(lease.as_str().as_bytes()).bytes(key.as_bytes());
    hasher.bytes(bytes).u64(revision.0).u64(written_at.as_ns());
    hasher.finish()
}
