//! State store on sled: a cache of the applied state, for a fast restart.
//!
//! It may lag behind or be lost, and has a marker until its digest is verified (`sled_cache`). It is opened
//! at every start and written about every second, but only with state that the log has synced. If the content
//! is ahead of the log nevertheless, it is rebuilt too, from snapshot and log. If it cannot be opened, the
//! node starts without it, only slower. After a failed write nothing more is written until the next start.

use crate::error::Error;
use crate::limits::STATE_KEYS_PER_TRANSACTION_MAX;
use crate::log::LogId;
use crate::sled_cache::SledCache;
use crate::sled_pages;
use crate::state_store::{Changes, META, StateStore, StoredVersion};
use std::path::Path;

const LAST_APPLIED: &[u8] = b"last_applied";
const DIGEST: &[u8] = b"digest";
const SCHEMA: &[u8] = b"schema";
/// Key that exists between the transactions of a write that needs several.
const UNFINISHED: &[u8] = b"unfinished";
/// Version of the tree layout. Another version is not read but rebuilt. Version 1 has a value for each row,
/// and version 2 has pages (`sled_pages`).
const SCHEMA_VERSION: &[u8] = &[2];

/// State store on sled, in a directory of its own.
pub struct SledState {
    sled: SledCache,
}

impl SledState {
    /// Writes the marker durably, then opens the directory. If the marker existed, an earlier start did not
    /// reach [`StateStore::confirm`], and the directory is moved aside first.
    pub fn open(path: impl AsRef<Path>) -> Result<SledState, Error> {
        Ok(SledState { sled: SledCache::open(path.as_ref(), "materialised state")? })
    }

    /// Returns the new path of the directory that this start has moved aside, if any.
    pub fn moved_aside(&self) -> Option<&Path> {
        self.sled.moved_aside()
    }
}

impl StateStore for SledState {
    fn load(&mut self) -> Result<Option<StoredVersion>, Error> {
        let meta = self.sled.tree(META)?;
        let get = |key| self.sled.mark_on_error("reading", meta.get(key));

        let schema = get(SCHEMA)?;
        if schema.as_deref().is_some_and(|schema| schema != SCHEMA_VERSION) {
            tracing::info!("the state store has the layout of another version; using snapshot and log");
            return Ok(None);
        }

        // An unfinished write has left a mixture of two states.
        if get(UNFINISHED)?.is_some() {
            return Ok(None);
        }

        match (get(LAST_APPLIED)?, get(DIGEST)?) {
            (Some(last_applied), Some(digest)) => Ok(decode_version(&last_applied, &digest)),
            _ => Ok(None),
        }
    }

    fn confirm(&mut self) -> Result<(), Error> {
        self.sled.confirm()
    }

    fn write(&mut self, changes: &Changes, stored: StoredVersion) -> Result<(), Error> {
        changes.check()?;
        let pages = sled_pages::changed_pages(&self.sled, changes)?;

        let id = stored.last_applied;
        let final_meta = [
            (SCHEMA, Some(SCHEMA_VERSION.to_vec())),
            (LAST_APPLIED, Some([id.term.to_be_bytes(), id.index.to_be_bytes()].concat())),
            (DIGEST, Some(stored.digest.to_be_bytes().to_vec())),
            (UNFINISHED, None),
        ];

        // A large write takes several transactions. All but the last mark the content as unfinished, so that
        // a start after a crash in between does not load it. The last one runs even without changes.
        let all = pages.list();
        let mut chunks = all.chunks(STATE_KEYS_PER_TRANSACTION_MAX);
        let last_chunk = chunks.next_back().unwrap_or_default();
        for chunk in chunks {
            self.sled.transact(chunk, &[(UNFINISHED, Some(Vec::new()))])?;
        }
        self.sled.transact(last_chunk, &final_meta)?;

        // sled writes its buffer when the next transaction begins, or within a second. Until then a kill
        // would leave the mark in the file.
        if all.len() > STATE_KEYS_PER_TRANSACTION_MAX {
            self.sled.flush()?;
        }
        Ok(())
    }

    fn scan(&self, tree: &str, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), Error> {
        self.sled.scan(tree, &mut |_, page| {
            for (key, value) in sled_pages::rows(page) {
                each(key, value);
            }
        })
    }

    fn rebuild(&mut self) -> Result<(), Error> {
        self.sled.rebuild()
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.sled.flush()
    }
}

/// Decodes the values of [`LAST_APPLIED`] and [`DIGEST`]. Returns `None` if one has the wrong length.
fn decode_version(last_applied: &[u8], digest: &[u8]) -> Option<StoredVersion> {
    let (term, index) = last_applied.split_first_chunk::<8>()?;
    let term = u64::from_be_bytes(*term);
    let index = u64::from_be_bytes(index.try_into().ok()?);
    let digest = u128::from_be_bytes(digest.try_into().ok()?);
    Some(StoredVersion { last_applied: LogId { term, index }, digest })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{STATE_PAGE_ROWS_MAX, STATE_VALUE_BYTES_MAX};
    use crate::state_store::MemoryState;
    use std::fs;

    const AT_9: StoredVersion = StoredVersion { last_applied: LogId { term: 2, index: 9 }, digest: 0xfeed };

    fn some_changes() -> Changes {
        let mut changes = Changes::default();
        changes.put("leases", b"a".as_slice(), b"1".as_slice());
        changes.put("leases", b"b".as_slice(), b"2".as_slice());
        changes.put("orders", b"c".as_slice(), b"3".as_slice());
        changes.delete("leases", b"a".as_slice());
        changes
    }

    /// Returns changes that need three transactions.
    fn many_changes() -> Changes {
        let mut changes = Changes::default();
        for key in 0..=2 * STATE_KEYS_PER_TRANSACTION_MAX * STATE_PAGE_ROWS_MAX {
            changes.put("keys", key.to_be_bytes(), b"v".as_slice());
        }
        changes
    }

    fn scan(store: &dyn StateStore, tree: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut pairs = Vec::new();
        store.scan(tree, &mut |key, value| pairs.push((key.to_vec(), value.to_vec()))).unwrap();
        pairs
    }

    fn check_contract(store: &mut dyn StateStore) {
        assert_eq!(store.load().unwrap(), None);
        store.write(&some_changes(), AT_9).unwrap();
        assert_eq!(store.load().unwrap(), Some(AT_9));
        assert_eq!(scan(store, "leases"), [(b"b".to_vec(), b"2".to_vec())]);
        assert_eq!(scan(store, "orders"), [(b"c".to_vec(), b"3".to_vec())]);

        // A write without changes still moves the position.
        let at_10 = StoredVersion { last_applied: LogId { term: 2, index: 10 }, ..AT_9 };
        store.write(&Changes::default(), at_10).unwrap();
        assert_eq!(store.load().unwrap(), Some(at_10));

        let mut large = Changes::default();
        large.put("orders", b"k".as_slice(), vec![0; STATE_VALUE_BYTES_MAX + 1]);
        assert!(matches!(store.write(&large, AT_9), Err(Error::TooLarge { .. })));

        store.rebuild().unwrap();
        assert_eq!(store.load().unwrap(), None);
        assert_eq!(scan(store, "orders"), []);
    }

    #[test]
    fn both_stores_keep_the_contract() {
        let directory = tempfile::tempdir().unwrap();
        check_contract(&mut SledState::open(directory.path().join("sled")).unwrap());
        check_contract(&mut MemoryState::default());
    }

    #[test]
    fn confirmed_state_is_loaded_after_restart() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sled");
        let mut store = SledState::open(&path).unwrap();
        assert!(directory.path().join("sled.opening").exists(), "the marker is there before sled is");
        store.write(&some_changes(), AT_9).unwrap();
        store.confirm().unwrap();
        assert!(!directory.path().join("sled.opening").exists());
        store.flush().unwrap();
        drop(store);

        let mut store = SledState::open(&path).unwrap();
        assert_eq!(store.moved_aside(), None);
        assert_eq!(store.load().unwrap(), Some(AT_9));
    }

    #[test]
    fn unconfirmed_state_is_moved_aside() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sled");
        for start in 0..4 {
            let mut store = SledState::open(&path).unwrap();
            assert_eq!(store.load().unwrap(), None);
            let aside = (start > 0).then(|| directory.path().join("sled.bad"));
            assert_eq!(store.moved_aside(), aside.as_deref());
            store.write(&some_changes(), AT_9).unwrap();
            // No confirm: the process died, or the digest was wrong.
        }
        let mut left: Vec<_> =
            fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["sled", "sled.bad", "sled.opening"], "only the newest copy is kept");
    }

    #[test]
    fn start_succeeds_despite_undeletable_copy() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sled");
        drop(SledState::open(&path).unwrap());

        // The first start did not confirm. A file where the old copy would be cannot be removed as a
        // directory.
        fs::write(directory.path().join("sled.bad"), "no directory").unwrap();
        let mut store = SledState::open(&path).unwrap();
        assert_eq!(store.moved_aside(), None);
        store.write(&some_changes(), AT_9).unwrap();
        store.confirm().unwrap();
        drop(store);
        assert_eq!(SledState::open(&path).unwrap().load().unwrap(), Some(AT_9));
    }

    #[test]
    fn earlier_layout_is_not_loaded() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = SledState::open(directory.path().join("sled")).unwrap();
        store.write(&some_changes(), AT_9).unwrap();
        store.sled.transact(&[], &[(SCHEMA, Some(vec![1]))]).unwrap();
        assert_eq!(store.load().unwrap(), None);
    }

    #[test]
    fn large_write_survives_a_kill() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sled");
        let mut store = SledState::open(&path).unwrap();

        // Two transactions, which are too small for sled to reuse a segment while its file is copied.
        let mut changes = Changes::default();
        for key in 0..=STATE_KEYS_PER_TRANSACTION_MAX * STATE_PAGE_ROWS_MAX {
            changes.put("keys", u16::try_from(key).unwrap().to_be_bytes(), b"".as_slice());
        }
        store.write(&changes, AT_9).unwrap();

        // The files of the open store are all that a kill would leave.
        let copy = directory.path().join("copy");
        fs::create_dir(&copy).unwrap();
        for name in ["conf", "db"] {
            fs::copy(path.join(name), copy.join(name)).unwrap();
        }
        assert_eq!(SledState::open(&copy).unwrap().load().unwrap(), Some(AT_9));
    }

    #[test]
    fn partial_write_is_not_loaded() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = SledState::open(directory.path().join("sled")).unwrap();
        let changes = many_changes();
        store.write(&changes, AT_9).unwrap();
        assert_eq!(store.load().unwrap(), Some(AT_9));
        assert_eq!(scan(&store, "keys").len(), changes.len());

        // The same state as after a stop between two transactions.
        store.sled.transact(&[], &[(UNFINISHED, Some(Vec::new()))]).unwrap();
        assert_eq!(store.load().unwrap(), None);
    }
}
