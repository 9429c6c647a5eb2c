//! Read access to the keys and their counts.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::reserved::ReservedKeys;
use super::{Entry, KeyCounts, Keyspace};
use crate::limits::KEYS_MAX;
use crate::{Guard, Interest, Key, LogTime, Traces};

impl Keyspace {
    pub fn get(&self, key: &Key) -> Option<&Entry> {
        self.entries.get(key)
    }

    /// Returns every key, in the order of (database, name).
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &Entry)> {
        self.entries.iter()
    }

    /// Returns the key counts of each database that ever had a key.
    pub fn counts(&self) -> &BTreeMap<u8, KeyCounts> {
        &self.counts
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns whether new keys are refused, except the reserved ones.
    pub fn is_full(&self) -> bool {
        self.places_taken() >= KEYS_MAX
    }

    /// Returns the number of keys with an expiry.
    pub fn expiring_count(&self) -> usize {
        self.due.len()
    }

    /// Returns the number of keys that expired since this state was made.
    pub fn expired_count(&self) -> u64 {
        self.expired_count
    }

    /// Returns whether it is known when absent keys were removed.
    pub fn is_traced(&self) -> bool {
        self.traces.is_some()
    }

    /// Returns which events are recorded.
    pub fn interest(&self) -> Interest {
        self.events.interest
    }

    /// Returns the number of keys that count towards [`KEYS_MAX`].
    pub(crate) fn places_taken(&self) -> usize {
        self.len() - self.reserved_count
    }

    /// Returns whether there is room for these keys, none of which exists yet.
    pub(crate) fn has_room_for<'a>(&self, new: impl IntoIterator<Item = &'a Key>) -> bool {
        let places = new.into_iter().filter(|key| !self.reserved.contains(key)).count();
        self.is_room_reserved || places <= KEYS_MAX.saturating_sub(self.places_taken())
    }

    pub(crate) fn next_end(&self) -> Option<LogTime> {
        self.due.first().map(|(end, _)| *end)
    }

    /// Returns the next key that is due at `now`, in the order of (expiry, database, name).
    pub(crate) fn due(&self, now: LogTime) -> Option<Key> {
        let (end, key) = self.due.first()?;
        (*end <= now).then(|| key.clone())
    }

    /// Whether the guarded key or database has certainly not changed.
    pub(crate) fn holds(&self, guard: &Guard) -> bool {
        // An absent key has no revision, so only the traces of removals can show that it is unchanged.
        let traced = |holds: &dyn Fn(&Traces) -> bool| self.traces.as_ref().is_some_and(holds);
        match guard {
            Guard::Key { key, as_of } => match self.entries.get(key) {
                Some(entry) => entry.revision <= *as_of,
                None => traced(&|traces| traces.absent_since(key, *as_of)),
            },
            Guard::Database { database, as_of } => traced(&|traces| traces.database_since(*database, *as_of)),
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    pub fn reserved(&self) -> &Arc<ReservedKeys> {
        &self.reserved
    }
}
