//! Inverted index over sealed history files: finds records by id, terms and time.
//!
//! It is a cache of the files, and `consensus` keeps it up to date in the background. Each file gets a
//! segment, and segments are merged at fixed sizes, so that a query reads few of them. A query returns
//! positions, and the bytes there are verified when they are read.
//!
//! In reading order: `table`, sorted rows in pages; `segment`, the files; `query`.
//!
//! Invariants:
//! * The segments cover the history files from 1 on, without a gap or an overlap, even after a crash.
//! * A start reads only the head of each segment. Every other page is verified when it is read.
//! * Terms are stored as hashes of 64 bits. Two different terms with one hash would find each other's
//!   records.

mod query;
mod segment;
mod table;
#[cfg(test)]
mod tests;

use crate::disk::Disk;
use crate::error::{Error, IoErrorContext};
use crate::faulty_disk::FaultyDisk;
use crate::history::{History, RecordPosition, SealedFile};
use crate::limits::INDEX_SEGMENT_FILES;
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use segment::Segment;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

const DIRECTORY: &str = "history-index";

/// Time of a record without one. Only a range that begins with it finds such a record, and such a query
/// cannot skip records by their time.
pub const NO_TIME: i64 = i64::MIN;

/// Index keys of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordKeys {
    /// Unique id, below `u64::MAX`.
    pub id: u64,
    /// Time by the caller's clock. Queries by time are cheapest if times grow with the ids.
    pub time_ms: i64,
    pub terms: Vec<Term>,
}

/// Value in a dimension, such as an account. The caller defines the dimensions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term {
    pub dimension: u8,
    pub value: Vec<u8>,
}

/// Index keys of a record, with its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexedRecord {
    pub indexed: RecordKeys,
    pub place: RecordPosition,
}

/// Query for records that have all terms and a time in the range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexQuery {
    pub terms: Vec<Term>,
    /// Range of times in milliseconds, the end excluded.
    pub times: Range<i64>,
    /// Only ids below this one: [`IndexPage::next`] of the page before.
    pub before: Option<u64>,
    /// Only ids at or above this one.
    pub from: u64,
    /// Maximum number of hits.
    pub limit: usize,
}

impl Default for IndexQuery {
    /// Returns a query for all records.
    fn default() -> IndexQuery {
        IndexQuery { terms: Vec::new(), times: i64::MIN..i64::MAX, before: None, from: 0, limit: usize::MAX }
    }
}

/// Page of a query result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexPage {
    /// Hits by descending id.
    pub hits: Vec<IndexHit>,
    /// The `before` of the next page, even if this one is empty; `None` on the last page.
    pub next: Option<u64>,
    /// Index entries that were read. The page ends at [`crate::limits::INDEX_ENTRIES_PER_QUERY_MAX`].
    pub entries: usize,
}

/// Record found by a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexHit {
    pub id: u64,
    pub time_ms: i64,
    pub place: RecordPosition,
}

/// Index over sealed history files, implemented by [`FileIndex`].
///
/// Calls can come from several threads: changes are serialised, and a query does not wait for them. Reads and
/// changes fail with [`Error::Unfit`] until [`HistoryIndex::verify_after_start`] was called, and when they
/// meet damage.
pub trait HistoryIndex: Send + Sync {
    /// Compares the index with the latest sealed files of the replicated state, and removes what is beyond
    /// them or contradicts them. Returns the number of files that it holds, from the first on.
    fn verify_after_start(&self, latest: &[SealedFile]) -> Result<u64, Error>;
    /// Adds the next file, with the records that queries must find.
    fn add(&self, file: &SealedFile, records: &[IndexedRecord]) -> Result<(), Error>;
    /// Returns the records that match a query, page by page.
    fn query(&self, query: &IndexQuery) -> Result<IndexPage, Error>;
    /// Deletes everything and frees its space. The index then lacks all files.
    fn rebuild(&self) -> Result<(), Error> {
        self.verify_after_start(&[]).map(drop)
    }
    /// Returns the record with an id.
    fn find(&self, id: u64) -> Result<Option<IndexHit>, Error> {
        let query = IndexQuery { from: id, before: Some(id.saturating_add(1)), ..IndexQuery::default() };
        Ok(self.query(&query)?.hits.pop())
    }
}

/// Index in the directory `history-index` of a disk.
pub struct FileIndex {
    disk: Arc<dyn Disk>,
    /// Held during a whole change, so that changes are serialised.
    changing: Mutex<()>,
    /// Segments in the order of their files; `None` while they are not verified.
    segments: RwLock<Option<Vec<Segment>>>,
}

/// Index for simulations: its default is on a disk in memory.
pub type MemoryIndex = FileIndex;

impl IndexedRecord {
    /// Returns the records of a file for which `describe` returns index keys, with their positions.
    pub fn of(
        number: u64,
        records: &[Bytes],
        describe: impl Fn(&Bytes) -> Option<RecordKeys>,
    ) -> Vec<IndexedRecord> {
        let places = History::places(number, records);
        let index_record = |(record, place)| Some(IndexedRecord { indexed: describe(record)?, place });
        records.iter().zip(places).filter_map(index_record).collect()
    }
}

impl FileIndex {
    pub fn new(disk: Arc<dyn Disk>) -> FileIndex {
        FileIndex { disk, changing: Mutex::default(), segments: RwLock::default() }
    }

    /// Returns the segments that begin with this history file or a later one.
    fn segments_from(&self, number: u64) -> Vec<Segment> {
        self.segments.read().iter().flatten().filter(|segment| segment.first >= number).cloned().collect()
    }

    /// Merges the last segments if the number of `file` is a multiple of a size in [`INDEX_SEGMENT_FILES`].
    /// The new segment has the largest such size: file 64 merges files 1 to 64, and file 72 files 65 to 72.
    fn merge(&self, file: &SealedFile) -> Result<(), Error> {
        let size = INDEX_SEGMENT_FILES.into_iter().rfind(|size| file.number.is_multiple_of(*size));
        let Some(size) = size else { return Ok(()) };

        // Queries go on with the parts while the new segment is written.
        let parts = self.segments_from(file.number - size + 1);
        let merged = Segment::merge(&*self.disk, &parts, file)?;

        // A query holds the read lock until it ends. So after this change none reads the parts any more.
        if let Some(segments) = &mut *self.segments.write() {
            segments.retain(|segment| segment.first < merged.first);
            segments.push(merged);
        }
        parts.iter().try_for_each(|part| self.remove(&part.path))
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        self.disk.remove(path).context(|| format!("removing {}", self.disk.locate(path)))
    }
}

impl Default for MemoryIndex {
    fn default() -> MemoryIndex {
        FileIndex::new(FaultyDisk::new(0).mount())
    }
}

impl HistoryIndex for FileIndex {
    fn verify_after_start(&self, latest: &[SealedFile]) -> Result<u64, Error> {
        let _changing = self.changing.lock();

        // Queries fail while files are removed, and after an error here.
        *self.segments.write() = None;

        let what = || format!("opening {}", self.disk.locate(DIRECTORY));
        let names = self.disk.open_dir(DIRECTORY).and_then(|()| self.disk.list(DIRECTORY)).context(what)?;
        let found = names.iter().filter_map(|name| Segment::open(&*self.disk, name)).collect();
        let segments = usable(found, latest);

        // Every other file is removed, also the parts of an interrupted merge and an index of another format.
        let kept: BTreeSet<&String> = segments.iter().map(|segment| &segment.path).collect();
        for name in &names {
            let path = format!("{DIRECTORY}/{name}");
            if !kept.contains(&path) {
                self.remove(&path)?;
            }
        }
        self.disk.sync_dir(DIRECTORY).context(what)?;

        let held = file_count(&segments);
        *self.segments.write() = Some(segments);
        Ok(held)
    }

    fn add(&self, file: &SealedFile, records: &[IndexedRecord]) -> Result<(), Error> {
        let _changing = self.changing.lock();
        let held = file_count(self.segments.read().as_deref().ok_or_else(unverified)?);
        if file.number != held + 1 {
            return Err(Error::Unfit { why: format!("file {} does not follow file {held}", file.number) });
        }

        let segment = Segment::create(&*self.disk, file, records)?;
        self.segments.write().get_or_insert_default().push(segment);

        match self.merge(file) {
            // A part cannot be read, so the caller must rebuild the index.
            Err(error @ Error::Unfit { .. }) => return Err(error),
            // After any other error, such as a full disk, the index still answers every query.
            Err(error) => tracing::warn!(%error, "cannot merge segments of the history index"),
            Ok(()) => {}
        }
        Ok(())
    }

    fn query(&self, query: &IndexQuery) -> Result<IndexPage, Error> {
        // The lock is held for the whole query, so that a merge cannot remove a file that it reads.
        let guard = self.segments.read();
        let segments = guard.as_deref().ok_or_else(unverified)?;
        query::run(&*self.disk, segments, query)
    }
}

/// Returns the widest segments that cover the files from 1 on, at most up to the last of `latest`. Returns
/// none if a segment is of another history.
fn usable(mut found: Vec<Segment>, latest: &[SealedFile]) -> Vec<Segment> {
    // The hash chain of a file covers all files before it, so a segment is compared by its last file.
    let is_foreign = |segment: &Segment| {
        latest.iter().any(|file| file.number == segment.last && file.chain != segment.chain)
    };
    if found.iter().any(is_foreign) {
        return Vec::new();
    }

    // After an interrupted merge, a segment and its parts both exist. The widest sorts first, and is taken.
    found.sort_by_key(|segment| (segment.first, Reverse(segment.last)));
    let last_sealed = latest.last().map_or(0, |file| file.number);
    let mut segments = Vec::new();
    for segment in found {
        if segment.first == file_count(&segments) + 1 && segment.last <= last_sealed {
            segments.push(segment);
        }
    }
    segments
}

/// Returns the number of history files that these segments cover, from file 1 on.
fn file_count(segments: &[Segment]) -> u64 {
    segments.last().map_or(0, |segment| segment.last)
}

fn unverified() -> Error {
    Error::Unfit { why: "it was not verified since it was opened".into() }
}
