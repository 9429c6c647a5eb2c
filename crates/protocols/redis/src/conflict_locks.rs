//! Locks for writers that conflicted, local to one node.
//!
//! Transactions, scripts and edits run without a lock at first. After a conflict they queue here for the keys
//! that they read, instead of running in vain again and again. After [`TURN_WAIT_MAX`] they go on without the
//! locks. This only saves work: correctness depends on the guards in the log alone. A [`Guard`] is a
//! proposal's condition that a key or a database has not changed since it was read.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::pin::pin;

use domain::Guard;
use futures_util::future::{self, Either};
use tokio::sync::{Mutex, MutexGuard};

use crate::limits::{TURN_PLACES, TURN_WAIT_MAX};
use crate::server::Sleep;

/// Fixed number of locks. A key uses the lock that its hash selects, so keys can share one.
pub(crate) struct ConflictLocks([Mutex<()>; TURN_PLACES]);

impl Default for ConflictLocks {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Mutex::new(())))
    }
}

/// Locks that one writer holds.
pub(crate) struct ConflictGuard<'t> {
    locks: &'t ConflictLocks,
    /// Indices of the locks in `held`.
    indices: BTreeSet<usize>,
    held: Vec<MutexGuard<'t, ()>>,
}

impl<'t> ConflictGuard<'t> {
    pub(crate) fn new(locks: &'t ConflictLocks) -> Self {
        Self { locks, indices: BTreeSet::new(), held: Vec::new() }
    }

    /// Locks the keys of `guards`, first come, first served, until this is dropped. After [`TURN_WAIT_MAX`]
    /// the writer goes on without the locks: a holder may itself be waiting for a leader.
    pub(crate) async fn wait(&mut self, guards: &[Guard], sleep: &Sleep) {
        let indices: BTreeSet<usize> = guards.iter().map(lock_index).collect();
        // A writer that conflicts again keeps its locks, and so its place in the queue.
        if indices == self.indices {
            return;
        }

        // The old locks are released first: keeping them would break the ascending order that prevents
        // deadlocks.
        self.held.clear();
        self.indices.clear();
        if let Some(held) = lock_all(self.locks, &indices, sleep).await {
            self.held = held;
            self.indices = indices;
        }
    }
}

/// Takes the locks in ascending order, which prevents deadlocks. Returns `None` after the timeout.
async fn lock_all<'t>(
    locks: &'t ConflictLocks,
    indices: &BTreeSet<usize>,
    sleep: &Sleep,
) -> Option<Vec<MutexGuard<'t, ()>>> {
    let acquire = async {
        let mut held = Vec::new();
        for index in indices {
            held.push(locks.0[*index].lock().await);
        }
        held
    };
    match future::select(pin!(acquire), sleep(TURN_WAIT_MAX)).await {
        Either::Left((held, _)) => Some(held),
        Either::Right(_) => None,
    }
}

/// Returns the index of the lock for a guard's key or database.
fn lock_index(guard: &Guard) -> usize {
    let mut hasher = DefaultHasher::new();
    match guard {
        Guard::Key { key, .. } => (key.database, &key.name).hash(&mut hasher),
        Guard::Database { database, .. } => database.hash(&mut hasher),
    }
    usize::try_from(hasher.finish() % TURN_PLACES as u64).expect("the number of locks fits a usize")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use domain::{Key, Serial};
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn writers_of_same_key_wait() {
        let locks = ConflictLocks::default();
        let no_timeout: Sleep = Arc::new(|_| future::pending().boxed());
        let guard = |name: &[u8]| Guard::Key { key: Key::new(0, name), as_of: Serial(1) };
        let (a, b) = ([guard(b"a")], [guard(b"a"), guard(b"b")]);
        let (mut first, mut second) = (ConflictGuard::new(&locks), ConflictGuard::new(&locks));
        assert!(first.wait(&a, &no_timeout).now_or_never().is_some());
        assert!(first.wait(&a, &no_timeout).now_or_never().is_some(), "it holds the lock already");
        assert!(second.wait(&b, &no_timeout).now_or_never().is_none());
        drop(first);
        assert!(second.wait(&b, &no_timeout).now_or_never().is_some());
        let mut third = ConflictGuard::new(&locks);
        assert!(third.wait(&[guard(b"b")], &no_timeout).now_or_never().is_none());
    }

    #[test]
    fn writer_continues_after_timeout() {
        let locks = ConflictLocks::default();
        let instant_timeout: Sleep = Arc::new(|_| future::ready(()).boxed());
        let guards = [Guard::Key { key: Key::new(0, *b"a"), as_of: Serial(1) }];
        let (mut first, mut second) = (ConflictGuard::new(&locks), ConflictGuard::new(&locks));
        assert!(first.wait(&guards, &instant_timeout).now_or_never().is_some());
        assert!(second.wait(&guards, &instant_timeout).now_or_never().is_some());
        assert_eq!((first.held.len(), second.held.len()), (1, 0));
    }
}
