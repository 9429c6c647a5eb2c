//! The state store of a node in a test cluster, which a test can read, copy and damage.

use std::sync::Arc;

use parking_lot::Mutex;
use store::{Changes, MemoryState, StateStore, StoredVersion};

/// A state store that outlives its node, as a directory does.
#[derive(Clone, Default)]
pub struct Kept(Arc<Mutex<MemoryState>>);

impl Kept {
    /// Returns the index of the last entry in the stored state; 0 if the store is empty.
    pub fn index(&self) -> u64 {
        self.stored().map_or(0, |stored| stored.last_applied.index)
    }

    pub fn stored(&self) -> Option<StoredVersion> {
        self.0.lock().load().expect("memory does not fail")
    }

    /// Copies the present contents to a new store.
    pub fn copy(&self) -> Self {
        Self(Arc::new(Mutex::new(self.0.lock().clone())))
    }

    /// Returns the values of a tree.
    pub fn values(&self, tree: &str) -> Vec<Vec<u8>> {
        let mut values = Vec::new();
        self.0.lock().scan(tree, &mut |_, value| values.push(value.to_vec())).expect("memory does not fail");
        values
    }

    /// Writes to the store without the node's knowledge.
    pub fn tamper(&self, changes: &Changes, stored: StoredVersion) {
        self.0.lock().write(changes, stored).expect("memory does not fail");
    }
}

impl StateStore for Kept {
    fn load(&mut self) -> Result<Option<StoredVersion>, store::Error> {
        self.0.lock().load()
    }

    fn confirm(&mut self) -> Result<(), store::Error> {
        self.0.lock().confirm()
    }

    fn write(&mut self, changes: &Changes, stored: StoredVersion) -> Result<(), store::Error> {
        self.0.lock().write(changes, stored)
    }

    fn scan(&self, tree: &str, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), store::Error> {
        self.0.lock().scan(tree, each)
    }

    fn rebuild(&mut self) -> Result<(), store::Error> {
        self.0.lock().rebuild()
    }

    fn flush(&mut self) -> Result<(), store::Error> {
        self.0.lock().flush()
    }
}
