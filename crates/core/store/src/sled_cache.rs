//! Guarded sled database: a marker file makes sure that a cache on sled is never used unchecked.
//!
//! sled 0.34 does not really sync on Linux, can be damaged by a hard stop, and can panic when it opens a
//! damaged directory. So a cache may lag behind or be lost, and is verified after every start. The protocol,
//! with a marker file beside the directory:
//!
//! ```text
//! open     marker exists: move the directory aside, begin empty
//!          write the marker and sync it, then open sled
//! check    the owner verifies the content:  correct → confirm, which removes the marker
//!                                           wrong   → rebuild, begin empty
//! error    write the marker again, so that the next start begins empty
//! ```
//!
//! A panic or a stop between open and confirm thus costs one rebuild, and nothing else.

use crate::error::{Error, IoErrorContext};
use crate::state_store::{Change, META};
use sled::IVec;
use sled::transaction::{ConflictableTransactionError, TransactionError, Transactional};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Limit of sled's cache, in encoded bytes; it takes up to three times as much memory. After the start, only
/// the pages that change are read.
const CACHE_BYTES: u64 = 16 << 20;

/// Flush interval. The changes that a crash loses are rebuilt from the log.
const FLUSH_EVERY_MS: u64 = 1000;

/// An open waits for sled's file lock for at most 2 s.
const LOCK_RETRIES_MAX: u32 = 200;
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// Key of the metadata tree with its new value; `None` removes it.
pub(crate) type Meta<'a> = (&'a [u8], Option<Vec<u8>>);

/// Cache on sled, in a directory of its own.
pub(crate) struct SledCache {
    path: PathBuf,
    /// Name of the content, for messages.
    what: &'static str,
    /// `None` during a rebuild, and after one that failed.
    db: Option<sled::Db>,
    moved_aside: Option<PathBuf>,
}

impl SledCache {
    /// Writes the marker durably, then opens the directory. If the marker existed, an earlier start did not
    /// reach [`SledCache::confirm`], and the directory is moved aside first.
    pub(crate) fn open(path: &Path, what: &'static str) -> Result<SledCache, Error> {
        let mut cache = SledCache { path: path.to_path_buf(), what, db: None, moved_aside: None };
        if cache.marker().exists() {
            cache.move_aside()?;
        }

        // sled can panic on a damaged directory. The marker must be durable by then, or every start would
        // panic.
        cache.mark()?;
        cache.db = Some(open_sled(&cache.path)?);
        Ok(cache)
    }

    /// Returns the new path of the directory that this start has moved aside, if any.
    pub(crate) fn moved_aside(&self) -> Option<&Path> {
        self.moved_aside.as_deref()
    }

    /// Removes the marker, after the owner has verified the content.
    pub(crate) fn confirm(&self) -> Result<(), Error> {
        let marker = self.marker();
        match fs::remove_file(&marker) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => {
                removed.context(|| format!("removing {}", marker.display()))?;
                sync_parent(&self.path)
            }
        }
    }

    /// Deletes everything and frees its space. The new content must be confirmed again.
    pub(crate) fn rebuild(&mut self) -> Result<(), Error> {
        self.mark()?;
        // Closed before its files are removed. sled frees space only with a new directory.
        drop(self.db.take());
        remove_all(&self.path).context(|| format!("removing {}", self.path.display()))?;
        self.db = Some(open_sled(&self.path)?);
        Ok(())
    }

    /// Makes everything written durable.
    pub(crate) fn flush(&self) -> Result<(), Error> {
        self.mark_on_error("flushing", self.db()?.flush().map(drop))?;
        // sled's flush does not sync on Linux, but a sync through any handle of the file does.
        let file = self.path.join("db");
        File::open(&file).and_then(|file| file.sync_all()).context(|| format!("syncing {}", file.display()))
    }

    pub(crate) fn tree(&self, name: &str) -> Result<sled::Tree, Error> {
        self.mark_on_error("opening a tree", self.db()?.open_tree(name))
    }

    /// Calls `each` with every key and value of a tree in the order of keys.
    pub(crate) fn scan(&self, tree: &str, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), Error> {
        let tree = self.tree(tree)?;
        for pair in tree.iter() {
            let (key, value) = self.mark_on_error("reading", pair)?;
            each(&key, &value);

            // Each of the 256 shards of sled's cache evicts only after 64 accesses, and the iterator accesses
            // a leaf once. Without this lookup, up to 16,384 leaves would stay in memory.
            self.mark_on_error("reading", tree.contains_key(&key))?;
        }
        Ok(())
    }

    /// Returns the first key of a tree that is not less than `key`, with its value.
    pub(crate) fn first_from(&self, tree: &str, key: &[u8]) -> Result<Option<(IVec, IVec)>, Error> {
        let first = self.tree(tree)?.range(key..).next();
        self.mark_on_error("reading", first.transpose())
    }

    /// Writes the marker again if sled has returned an error, so that the next start begins empty.
    pub(crate) fn mark_on_error<T>(
        &self,
        what: &'static str,
        result: Result<T, sled::Error>,
    ) -> Result<T, Error> {
        result.map_err(|source| match self.mark() {
            Ok(()) => Error::Sled { what, source },
            Err(error) => error,
        })
    }

    /// Applies changes and metadata in one transaction. The changes must be sorted by tree.
    pub(crate) fn transact(&self, chunk: &[Change<'_>], meta: &[Meta<'_>]) -> Result<(), Error> {
        // sled needs all trees of a transaction in advance: those of the changes, then that of the metadata.
        let mut names: Vec<&str> = chunk.iter().map(|change| change.tree).collect();
        names.dedup();
        let mut trees = names.iter().map(|name| self.tree(name)).collect::<Result<Vec<_>, _>>()?;
        trees.push(self.tree(META)?);

        let result = trees.transaction(|trees| {
            // sled can run this more than once. It is idempotent, because it only sets values.
            let (meta_tree, data_trees) = trees.split_last().expect("the crate's own tree is always there");
            for change in chunk {
                let at = names.binary_search(&change.tree).expect("every name of the chunk is in the list");
                match change.value {
                    Some(value) => data_trees[at].insert(change.key, value)?,
                    None => data_trees[at].remove(change.key)?,
                };
            }
            for (key, value) in meta {
                match value {
                    Some(value) => meta_tree.insert(*key, value.as_slice())?,
                    None => meta_tree.remove(*key)?,
                };
            }
            Ok::<(), ConflictableTransactionError<()>>(())
        });

        let result = result.map_err(|error| match error {
            TransactionError::Storage(error) => error,
            TransactionError::Abort(()) => sled::Error::Unsupported("the transaction never aborts".into()),
        });
        self.mark_on_error("a transaction", result)
    }

    fn db(&self) -> Result<&sled::Db, Error> {
        let closed = || sled::Error::Unsupported("closed after a failed rebuild".into());
        self.db.as_ref().ok_or_else(|| Error::Sled { what: "opening", source: closed() })
    }

    fn marker(&self) -> PathBuf {
        sibling(&self.path, "opening")
    }

    /// Writes the marker durably.
    fn mark(&self) -> Result<(), Error> {
        let marker = self.marker();
        let what = || format!("writing {}", marker.display());
        File::create(&marker).and_then(|file| file.sync_all()).context(what)?;
        sync_parent(&self.path)
    }

    /// Moves the directory aside for inspection, in place of an earlier one: only one is kept, because the
    /// log needs the disk space. If the earlier one cannot be removed, it stays, and this directory is
    /// removed instead.
    fn move_aside(&mut self) -> Result<(), Error> {
        if !self.path.exists() {
            return Ok(());
        }

        let aside = sibling(&self.path, "bad");
        if let Err(error) = remove_all(&aside) {
            tracing::error!(%error, "cannot remove {}; removing this copy of {} instead, which the last start did not confirm", aside.display(), self.what);
            remove_all(&self.path).context(|| format!("removing {}", self.path.display()))?;
            return sync_parent(&self.path);
        }

        fs::rename(&self.path, &aside).context(|| format!("moving {} aside", self.path.display()))?;
        sync_parent(&self.path)?;
        tracing::error!(moved_to = %aside.display(), "{} was not confirmed by the last start; rebuilding it", self.what);
        self.moved_aside = Some(aside);
        Ok(())
    }
}

/// Opens sled, and retries while its file is locked: its threads keep the lock for a moment after a close.
fn open_sled(path: &Path) -> Result<sled::Db, Error> {
    let config = sled::Config::new()
        .path(path)
        .mode(sled::Mode::HighThroughput)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(Some(FLUSH_EVERY_MS))
        .use_compression(false);

    for _ in 0..LOCK_RETRIES_MAX {
        match config.open() {
            Err(error) if error.to_string().contains("could not acquire lock") => {
                std::thread::sleep(LOCK_PAUSE)
            }
            opened => return opened.map_err(|source| Error::Sled { what: "opening", source }),
        }
    }
    config.open().map_err(|source| Error::Sled { what: "opening", source })
}

/// Returns the path with a suffix: `sled` → `sled.<suffix>`.
fn sibling(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".");
    name.push(suffix);
    path.with_file_name(name)
}

/// Returns the directory that contains the path: `.` for a bare name, whose parent is the empty path.
fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Removes a directory if it exists.
fn remove_all(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn sync_parent(path: &Path) -> Result<(), Error> {
    let parent = parent(path);
    File::open(parent).and_then(|file| file.sync_all()).context(|| format!("syncing {}", parent.display()))
}
