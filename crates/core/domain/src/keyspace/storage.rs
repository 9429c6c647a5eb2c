//! Copies of the keyspace: its share of the digest, of a snapshot, and of the changes for the state store.

use std::sync::Arc;

use super::reserved::Reservation;
use super::{Entry, Keyspace};
use crate::digest::Hasher;
use crate::{Extent, Key, Traces};

impl Keyspace {
    /// Rebuilds the keyspace from the parts in a snapshot.
    pub(crate) fn restored(keys: Vec<(Key, Entry)>, traces: Option<Traces>) -> Self {
        let mut keyspace = Self::default();
        for (key, entry) in keys {
            keyspace.insert(key, entry);
        }

        // The traces come after the keys, or each insertion would count as a change.
        Self { traces, ..keyspace }
    }

    /// Copies a key from another keyspace, if it exists there.
    pub(crate) fn copy_from(&mut self, source: &Self, key: &Key) {
        if source.reserved.is_counter(key) && self.get(key).is_none() {
            Arc::make_mut(&mut self.reserved).keys.insert(key.clone(), Reservation::Counter);
        }
        let Some(mut entry) = source.get(key).cloned() else { return };

        // The copy knows no named leases, and must block them all the same.
        entry.is_acquired |= source.reserved.is_named_lease(key);
        self.insert(key.clone(), entry);
    }

    pub(crate) fn traces(&self) -> Option<&Traces> {
        self.traces.as_ref()
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.len() as u64).u128(self.sum.get());

        // A state without traces keeps the digest that it had before they existed.
        if let Some(traces) = &self.traces {
            traces.feed(hasher);
        }
    }

    pub(crate) fn track_changes(&mut self, everything: bool) {
        self.touched.track(everything);
    }

    pub(crate) fn add_to(&self, extent: &mut Extent) {
        self.touched.add_to(extent);
    }

    /// Returns the keys that changed since the last call.
    pub(crate) fn take_changes(&mut self) -> Vec<(Key, Option<Entry>)> {
        self.touched.take().with_rows(|key| self.get(key).cloned())
    }
}
