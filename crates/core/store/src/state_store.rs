//! State store: keeps the applied state for a fast restart. Defines the interface, and an in-memory
//! implementation for simulations.
//!
//! The store is read at every start, and written in the background about every second. It is a cache: its
//! digest is verified after a start, and it is rebuilt from snapshot and log if it is missing or wrong. After
//! a failed write nothing more is written until the next start.

use crate::error::{Error, check_size};
use crate::limits::{STATE_KEY_BYTES_MAX, STATE_VALUE_BYTES_MAX};
use crate::log::LogId;
use std::collections::BTreeMap;

/// Name of the metadata tree. Callers must not use it.
pub(crate) const META: &str = "meta";

/// Store for the applied state. [`crate::SledState`] keeps it on sled, [`MemoryState`] in memory for
/// simulations.
pub trait StateStore: Send {
    /// Returns the log position and the digest of its content; `None` if it is empty or unusable, and the
    /// caller must begin empty.
    fn load(&mut self) -> Result<Option<StoredVersion>, Error>;
    /// Marks the content as valid, after the caller has loaded its state from it and the digest matched.
    fn confirm(&mut self) -> Result<(), Error>;
    /// Applies changes that result in `stored`. The log must have synced `stored.last_applied` before.
    fn write(&mut self, changes: &Changes, stored: StoredVersion) -> Result<(), Error>;
    /// Calls `each` with every key and value of a tree, in key order.
    fn scan(&self, tree: &str, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), Error>;
    /// Deletes everything and frees its space. The caller then writes its whole state and confirms it.
    fn rebuild(&mut self) -> Result<(), Error>;
    /// Makes everything written durable, for a clean shutdown.
    fn flush(&mut self) -> Result<(), Error>;
}

/// Log position and digest of the stored state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredVersion {
    pub last_applied: LogId,
    pub digest: u128,
}

/// Batch of puts and deletes, by tree.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    pub(crate) trees: BTreeMap<String, BTreeMap<Vec<u8>, Option<Vec<u8>>>>,
}

impl Changes {
    /// Sets a key.
    pub fn put(&mut self, tree: &str, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.set(tree, key.into(), Some(value.into()));
    }

    /// Removes a key.
    pub fn delete(&mut self, tree: &str, key: impl Into<Vec<u8>>) {
        self.set(tree, key.into(), None);
    }

    /// Returns the number of changed keys.
    pub fn len(&self) -> usize {
        self.trees.values().map(BTreeMap::len).sum()
    }

    /// Returns whether there are no changes.
    pub fn is_empty(&self) -> bool {
        self.trees.is_empty()
    }

    fn set(&mut self, tree: &str, key: Vec<u8>, value: Option<Vec<u8>>) {
        // Not `entry`, which would allocate the name of the tree for every key.
        match self.trees.get_mut(tree) {
            Some(changes) => drop(changes.insert(key, value)),
            None => drop(self.trees.insert(tree.to_owned(), BTreeMap::from([(key, value)]))),
        }
    }

    /// Returns all changes, sorted by tree and key.
    pub(crate) fn list(&self) -> Vec<Change<'_>> {
        let mut all = Vec::with_capacity(self.len());
        for (tree, changes) in &self.trees {
            all.extend(changes.iter().map(|(key, value)| Change { tree, key, value: value.as_deref() }));
        }
        all
    }

    /// Rejects keys and values beyond the limits, the same for every store.
    pub(crate) fn check(&self) -> Result<(), Error> {
        assert!(!self.trees.contains_key(META), "the name {META} is taken by the store itself");
        for (key, value) in self.trees.values().flatten() {
            let value_bytes = value.as_ref().map_or(0, Vec::len);
            check_size("a key of the state", key.len() as u64, STATE_KEY_BYTES_MAX as u64)?;
            check_size("a value of the state", value_bytes as u64, STATE_VALUE_BYTES_MAX as u64)?;
        }
        Ok(())
    }
}

/// Changed key with its new value; `None` removes it.
pub(crate) struct Change<'a> {
    pub(crate) tree: &'a str,
    pub(crate) key: &'a [u8],
    pub(crate) value: Option<&'a [u8]>,
}

/// In-memory trees of keys and values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trees(BTreeMap<String, BTreeMap<Vec<u8>, Vec<u8>>>);

impl Trees {
    pub(crate) fn tree(&self, name: &str) -> Option<&BTreeMap<Vec<u8>, Vec<u8>>> {
        self.0.get(name)
    }

    pub(crate) fn apply(&mut self, changes: &Changes) {
        for (name, changes) in &changes.trees {
            let tree = self.0.entry(name.clone()).or_default();
            for (key, value) in changes {
                match value {
                    Some(value) => drop(tree.insert(key.clone(), value.clone())),
                    None => drop(tree.remove(key)),
                }
            }
        }
    }

    /// Calls `each` with every key and value of a tree in the order of keys.
    pub(crate) fn scan(&self, tree: &str, each: &mut dyn FnMut(&[u8], &[u8])) {
        let Some(rows) = self.tree(tree) else { return };
        for (key, value) in rows {
            each(key, value);
        }
    }
}

/// In-memory state store for simulations. Their seed decides whether it survives a crash.
#[derive(Clone, Debug, Default)]
pub struct MemoryState {
    stored: Option<StoredVersion>,
    trees: Trees,
}

impl MemoryState {
    /// Returns tree, key and present value of each row that these changes would replace or remove.
    pub fn replaced_by(&self, changes: &Changes) -> Vec<(String, Vec<u8>, Vec<u8>)> {
        let row = |change: Change<'_>| {
            let value = self.trees.tree(change.tree)?.get(change.key)?;
            Some((change.tree.to_owned(), change.key.to_owned(), value.clone()))
        };
        changes.list().into_iter().filter_map(row).collect()
    }
}

impl StateStore for MemoryState {
    fn load(&mut self) -> Result<Option<StoredVersion>, Error> {
        Ok(self.stored)
    }

    fn confirm(&mut self) -> Result<(), Error> {
        Ok(())
    }

    fn write(&mut self, changes: &Changes, stored: StoredVersion) -> Result<(), Error> {
        changes.check()?;
        self.trees.apply(changes);
        self.stored = Some(stored);
        Ok(())
    }

    fn scan(&self, tree: &str, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), Error> {
        self.trees.scan(tree, each);
        Ok(())
    }

    fn rebuild(&mut self) -> Result<(), Error> {
        *self = MemoryState::default();
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        Ok(())
    }
}
