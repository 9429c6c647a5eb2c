//! The archive: finds the closed orders in the history.
//!
//! At any moment an order is in one of four places, and moves from one to the next: in memory, in the open
//! tail of the history, in a file that is sealed and not yet indexed, in the index over the files. So a
//! caller takes a [`HistoryExtent`] under the same lock of the state under which it searches the memory. It
//! gets exactly what was history at that moment: files that were sealed later are left out. Orders that the
//! index does not have yet come from the last sealed files, whose orders stay in memory until it has them. If
//! these do not reach back far enough, the archive returns an error instead of an incomplete answer.
//!
//! Modules in reading order: this one (queries); `terms` (what an order can be found by); `writer` (writes
//! sealed files); `indexer` (keeps the index up to date); `audits` (operators' actions, which have no index);
//! `journal` (its entries by time) and `journal_cache`.
//!
//! An order's id is a serial (`id.0.0` is its number), and its `revision` is the serial of its last change.
//! `ANY_TIME` stands in for the present, on which the status of a closed order does not depend.
//!
//! Invariant: an answer holds everything that was history in its extent, or is an error.

mod audits;
mod chain_check;
mod indexer;
mod journal;
mod journal_cache;
mod terms;
mod writer;

pub use audits::{AuditPage, AuditQuery, AuditRecord};
pub use chain_check::ChainCheck;
pub use journal::{JournalExtent, JournalReader, Place};

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::orders::OrderId;
use domain::orders::filter::Filter;
use domain::orders::status::Status;
use domain::orders::table::Row;
use domain::orders::tombstone::StrategyKey;
use domain::{HistoryEvent, HistoryRecord, SealedHistory, Serial, State};
use parking_lot::Mutex;
use store::{History, HistoryIndex, IndexHit, IndexQuery, SealedFile};
use tokio::sync::Notify;

use crate::limits::{ARCHIVE_FILES_AFTER_MAX, ARCHIVE_KEY_ORDERS_MAX, ARCHIVE_PAGE_BYTES_MAX};
use crate::shared::Shared;
use indexer::{Progress, SearchSources};
use journal_cache::JournalCache;
use terms::{ANY_TIME, order_of};
use writer::Unwritten;

/// The records of a file that was sealed here. The writer, the indexer and queries share them.
type Records = Arc<Vec<HistoryRecord>>;

/// The reason why this node cannot answer a query of its history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    #[error(
        "this node is still indexing its history ({indexed} of {sealed} files done): ask another node, or retry later; if the count stays, the next file is missing or damaged"
    )]
    Indexing { indexed: u64, sealed: u64 },
    #[error("cannot read the history of this node, ask another node: {0}")]
    Unreadable(String),
    #[error("this node has no index over its history: ask another node")]
    Unindexed,
    #[error(
        "serial {after} is too old: too many records were archived since; list the orders, then continue from serial {newest}"
    )]
    TooLongAgo { after: Serial, newest: Serial },
}

/// The extent of the history at one moment of the state.
#[derive(Clone, Debug)]
pub struct HistoryExtent {
    /// Number of sealed files.
    sealed: u64,
    /// Serial of the last record in them.
    sealed_to: Serial,
    /// Orders in the open tail, which are in none of the files.
    tail: Vec<Row>,
    /// Serial of the state at that moment.
    serial: Serial,
}

/// A query of the closed orders in the history.
#[derive(Clone, Debug)]
pub struct Query {
    pub filter: Filter,
    /// Only ids from `from` on and below `before`.
    pub before: OrderId,
    pub from: OrderId,
    /// Maximum number of orders.
    pub limit: usize,
}

/// One page of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// Sorted by id, the greatest first.
    pub orders: Vec<Row>,
    /// Lowest id up to which the page is complete: no order with this id or a greater one is missing.
    pub decided_from: OrderId,
}

pub struct Archive {
    shared: Arc<Shared>,
    files: History,
    unwritten: Unwritten,
    /// Without an index, a node answers no queries of its sealed history.
    index: Option<Arc<dyn HistoryIndex>>,
    progress: Mutex<Progress>,
    journal_cache: Mutex<JournalCache>,
    /// Signals that there may be a file to index.
    wake_indexer: Notify,
    /// Signals that a file is damaged and must be fetched again.
    damage: Arc<Notify>,
}

impl HistoryExtent {
    pub fn of(state: &State) -> Self {
        let sealed = state.history().sealed_count();
        let tail = orders(state.history().tail()).collect();
        Self { sealed, sealed_to: sealed_to(state), tail, serial: state.serial() }
    }

    /// Returns whether an order of the history may have changed after a serial. An order goes to the history
    /// at a later serial than that of its last change.
    pub fn may_have_changed(state: &State, after: Serial) -> bool {
        let newer_in_tail = state.history().tail().iter().rev().take_while(|record| record.serial > after);
        sealed_to(state) > after || newer_in_tail.into_iter().any(|record| changed_after(record, after))
    }

    fn find(&self, id: OrderId) -> Option<&Row> {
        self.tail.iter().find(|row| row.id == id)
    }
}

impl Archive {
    pub(crate) fn new(
        shared: Arc<Shared>,
        files: History,
        index: Option<Box<dyn HistoryIndex>>,
        damage: Arc<Notify>,
    ) -> Arc<Self> {
        let index = index.map(Arc::from);
        Arc::new(Self {
            shared,
            files,
            unwritten: Unwritten::default(),
            index,
            progress: Mutex::default(),
            journal_cache: Mutex::default(),
            wake_indexer: Notify::new(),
            damage,
        })
    }

    /// Starts to fetch a file again from another node, if the error shows that it is damaged.
    fn report_damage(&self, error: &store::Error) {
        if let store::Error::Corrupt { .. } = error {
            tracing::error!(%error, "a history file is damaged; fetching it again");
            self.damage.notify_one();
        }
    }

    /// Returns one page of the orders in the history that match a query.
    pub async fn list(self: &Arc<Self>, extent: &HistoryExtent, query: Query) -> Result<Page, ArchiveError> {
        // A page without room decides no id. A filter that accepts only open orders decides the whole range.
        if query.limit == 0 {
            return Ok(Page { orders: Vec::new(), decided_from: query.before });
        }
        if !query.filter.may_be_history() {
            return Ok(Page { orders: Vec::new(), decided_from: query.from });
        }

        let last_file = extent.sealed;
        let tail = extent.tail.clone();
        self.search_index(extent, move |archive, index, in_memory| {
            let mut found = QueryMatches { by_id: BTreeMap::new(), decided_from: query.from.0.0 };
            if let Some(index) = index {
                found.search(index, &query, last_file)?;
            }

            // These replace the index's entries for the same orders, and need not be read from a file.
            let is_match =
                |row: &Row| (query.from..query.before).contains(&row.id) && query.filter.meets(row, ANY_TIME);
            let matches = in_memory.into_iter().chain(tail).filter(is_match);
            found.by_id.extend(matches.map(|row| (row.id.0.0, OrderSource::Memory(row))));

            found.read_page(archive, query.limit)
        })
        .await
    }

    /// Returns an order of the history by its id.
    pub async fn find(
        self: &Arc<Self>,
        extent: &HistoryExtent,
        id: OrderId,
    ) -> Result<Option<Row>, ArchiveError> {
        if let Some(row) = extent.find(id) {
            return Ok(Some(row.clone()));
        }

        let last_file = extent.sealed;
        self.search_index(extent, move |archive, index, in_memory| {
            if let Some(row) = in_memory.into_iter().find(|row| row.id == id) {
                return Ok(Some(row));
            }

            // The index can have files that were sealed after the extent was taken.
            let Some(index) = index else { return Ok(None) };
            match index.find(id.0.0)? {
                Some(hit) if hit.place.file <= last_file => archive.read_order(&hit).map(Some),
                _ => Ok(None),
            }
        })
        .await
    }

    /// Returns the order of the history for an idempotency key: the one that was accepted under it, or else
    /// the last that was denied.
    pub async fn by_key(
        self: &Arc<Self>,
        extent: &HistoryExtent,
        key: &StrategyKey,
    ) -> Result<Option<Row>, ArchiveError> {
        let last_file = extent.sealed;
        let tail = extent.tail.clone();
        let key = key.clone();
        self.search_index(extent, move |archive, index, in_memory| {
            let mut rows: Vec<Row> = Vec::new();
            if let Some(index) = index {
                for hit in key_hits(index, &key)? {
                    // The index can have files that were sealed after the extent was taken.
                    if hit.place.file <= last_file {
                        rows.push(archive.read_order(&hit)?);
                    }
                }
            }
            rows.extend(in_memory.into_iter().chain(tail));
            rows.retain(|row| row.strategy_key().as_ref() == Some(&key));

            // A denied order does not take the key, so several orders can have the same one. An accepted
            // order sorts above all denied ones.
            Ok(rows.into_iter().max_by_key(|row| (row.status(ANY_TIME) != Status::Denied, row.id)))
        })
        .await
    }

    /// Returns the orders of the history that changed after a serial, in the order of their last changes.
    /// Fails with [`ArchiveError::TooLongAgo`] if the serial is so old that too many files would have to be
    /// read.
    pub async fn changed_after(
        self: &Arc<Self>,
        extent: &HistoryExtent,
        after: Serial,
    ) -> Result<Vec<Row>, ArchiveError> {
        let files = if extent.sealed_to > after { self.sealed_after(extent, after)? } else { Vec::new() };
        let from_files = if files.is_empty() { Vec::new() } else { self.read_files(files, after).await? };

        let mut rows: Vec<Row> = from_files
            .into_iter()
            .chain(extent.tail.iter().cloned())
            .filter(|row| row.revision > after)
            .collect();
        rows.sort_unstable_by_key(|row| (row.revision, row.id));
        Ok(rows)
    }

    /// Returns the files with records after a serial. Fails if the state no longer lists them all, or if too
    /// many would have to be read from disk.
    fn sealed_after(&self, extent: &HistoryExtent, after: Serial) -> Result<Vec<SealedFile>, ArchiveError> {
        let state = self.shared.state.read();
        let sealed = state.history().sealed().iter().take_while(|sealed| sealed.number <= extent.sealed);
        let files: Vec<_> = sealed.filter(|sealed| sealed.last > after).map(file).collect();

        let progress = self.progress.lock();
        let files_to_read = files.iter().filter(|file| progress.in_memory(file.number).is_none()).count();

        // The state lists only the latest files. An older one could also have records after the serial.
        let oldest = state.history().sealed().first();
        let are_all_listed = oldest.is_none_or(|oldest| oldest.number == 1 || oldest.first <= after);

        if !are_all_listed || files_to_read > ARCHIVE_FILES_AFTER_MAX {
            return Err(ArchiveError::TooLongAgo { after, newest: extent.serial });
        }
        Ok(files)
    }

    /// Returns the orders in these files that changed after a serial.
    async fn read_files(
        self: &Arc<Self>,
        files: Vec<SealedFile>,
        after: Serial,
    ) -> Result<Vec<Row>, ArchiveError> {
        let archive = self.clone();
        let read = move || {
            let mut rows = Vec::new();
            for file in &files {
                // In a statement of its own, so that the lock is not held: apply needs it to seal a file.
                let in_memory = archive.progress.lock().in_memory(file.number);
                let in_file: Vec<Row> = match in_memory {
                    Some(records) => orders(&records).collect(),
                    None => {
                        archive.write_sealed()?;
                        let records = archive.files.read(file)?;
                        terms::orders(file.number, &records)?.into_iter().flatten().collect()
                    }
                };
                rows.extend(in_file.into_iter().filter(|row| row.revision > after));
            }
            Ok(rows)
        };

        let read = self.shared.environment.blocking("read history", read).await;
        let read = read.unwrap_or(Err(store::Error::Stopped));
        read.map_err(|error: store::Error| {
            self.report_damage(&error);
            ArchiveError::Unreadable(error.to_string())
        })
    }

    /// Runs `search` with the index, and with the orders of sealed files that the index may not have yet.
    ///
    /// If the index holds no file, `search` gets none, and all sealed orders are in memory. Otherwise it
    /// reads the disk, and runs in the background.
    async fn search_index<T: Send + 'static>(
        self: &Arc<Self>,
        extent: &HistoryExtent,
        search: impl FnOnce(&Self, Option<&dyn HistoryIndex>, Vec<Row>) -> Result<T, store::Error>
        + Send
        + 'static,
    ) -> Result<T, ArchiveError> {
        // A node without an index never catches up, so its error must not suggest a retry.
        let sources = self.progress.lock().sources_up_to(extent.sealed);
        let SearchSources { generation, is_indexed, in_memory } =
            sources.map_err(|error| if self.index.is_some() { error } else { ArchiveError::Unindexed })?;

        let found = match self.index.clone().filter(|_| is_indexed) {
            None => Some(search(self, None, in_memory)),
            Some(index) => {
                let archive = self.clone();
                let work = move || search(&archive, Some(&*index), in_memory);
                self.shared.environment.blocking("search history", work).await
            }
        };
        let found = found.ok_or_else(|| ArchiveError::Unreadable("the process is stopping".into()))?;

        match found {
            Ok(found) if self.progress.lock().generation == generation => Ok(found),
            // The index was emptied during the search, and may have returned too little.
            Ok(_) => Err(ArchiveError::Indexing { indexed: 0, sealed: extent.sealed }),
            // The index is damaged, or contradicts the files.
            Err(error @ store::Error::Unfit { .. }) => {
                self.request_rebuild(generation, &error);
                Err(ArchiveError::Indexing { indexed: 0, sealed: extent.sealed })
            }
            Err(error) => {
                tracing::error!(%error, "cannot read the history");
                self.report_damage(&error);
                Err(ArchiveError::Unreadable(error.to_string()))
            }
        }
    }

    /// Reads the order to which the index points. Any other record there is [`store::Error::Unfit`]: the
    /// index is wrong.
    fn read_order(&self, hit: &IndexHit) -> Result<Row, store::Error> {
        let unfit = |why: String| store::Error::Unfit { why };
        let record = self.files.read_record(&self.describe_file(hit.place.file)?, &hit.place)?;
        let record = wire::decode_history_record(&record).map_err(|error| unfit(error.to_string()))?;
        let order = order_of(&record).filter(|order| order.id.0.0 == hit.id);
        order.ok_or_else(|| unfit(format!("order {} is not at {:?}", hit.id, hit.place)))
    }

    /// Returns the description of a history file: from the state, or for an older file from its head on disk.
    fn describe_file(&self, number: u64) -> Result<SealedFile, store::Error> {
        let listed = self.shared.state.read().history().sealed_file(number).map(file);
        listed.map_or_else(|| self.files.describe(number), Ok)
    }

    /// Reads and decodes a whole history file.
    fn read_records(&self, sealed: &SealedFile) -> Result<Vec<HistoryRecord>, store::Error> {
        let records = wire::decode_history_file(&self.files.read(sealed)?);
        records.map_err(|error| store::Error::Unfit { why: error.to_string() })
    }
}

/// Matches of a query by id, complete from `decided_from` on.
struct QueryMatches {
    by_id: BTreeMap<u64, OrderSource>,
    decided_from: u64,
}

enum OrderSource {
    Memory(Row),
    File(IndexHit),
}

impl QueryMatches {
    /// Adds the matches that the index has in the files up to `last_file`.
    fn search(
        &mut self,
        index: &dyn HistoryIndex,
        query: &Query,
        last_file: u64,
    ) -> Result<(), store::Error> {
        let Query { filter, before, from, limit } = query;
        for terms in terms::filter_terms(filter) {
            let page = index.query(&IndexQuery {
                terms,
                times: terms::times(filter),
                before: Some(before.0.0),
                from: from.0.0,
                limit: *limit,
            })?;

            // Each list of search terms has a page of its own, complete down to the id `next`. Their union is
            // complete only as far as all of them are.
            self.decided_from = self.decided_from.max(page.next.unwrap_or(0));
            let hits = page.hits.into_iter().filter(|hit| hit.place.file <= last_file);
            self.by_id.extend(hits.map(|hit| (hit.id, OrderSource::File(hit))));
        }
        Ok(())
    }

    /// Reads the matches, the greatest id first, until the page is full.
    fn read_page(self, archive: &Archive, limit: usize) -> Result<Page, store::Error> {
        let Self { by_id, decided_from } = self;
        let mut orders = Vec::new();
        let mut bytes = 0;

        // Below `decided_from` some matches may be missing, so none is shown.
        let mut found = by_id.into_iter().rev().take_while(|(id, _)| *id >= decided_from).peekable();
        while let Some((id, source)) = found.next() {
            let row = match source {
                OrderSource::Memory(row) => {
                    bytes += row.bytes();
                    row
                }
                OrderSource::File(hit) => {
                    bytes += hit.place.bytes as usize;
                    archive.read_order(&hit)?
                }
            };
            orders.push(row);

            // A page that leaves matches out is complete only down to its own last order.
            let is_full = orders.len() >= limit || bytes >= ARCHIVE_PAGE_BYTES_MAX;
            if is_full && found.peek().is_some() {
                return Ok(Page { orders, decided_from: OrderId(Serial(id)) });
            }
        }
        Ok(Page { orders, decided_from: OrderId(Serial(decided_from)) })
    }
}

/// Returns the latest records with a key, at most [`ARCHIVE_KEY_ORDERS_MAX`].
fn key_hits(index: &dyn HistoryIndex, key: &StrategyKey) -> Result<Vec<IndexHit>, store::Error> {
    let mut query = IndexQuery { terms: vec![terms::key(key)], ..IndexQuery::default() };
    let mut hits = Vec::new();

    // A page of the index can be short or empty, and still have a next one.
    loop {
        query.limit = ARCHIVE_KEY_ORDERS_MAX - hits.len();
        let page = index.query(&query)?;
        hits.extend(page.hits);
        query.before = page.next;
        if page.next.is_none() || hits.len() == ARCHIVE_KEY_ORDERS_MAX {
            return Ok(hits);
        }
    }
}

/// Converts a sealed file of the state into its description for the store.
pub(crate) fn file(sealed: &SealedHistory) -> SealedFile {
    SealedFile { number: sealed.number, records: sealed.records, chain: sealed.chain }
}

/// Returns the serial of the last record in the sealed files; 0 if there is no file.
fn sealed_to(state: &State) -> Serial {
    state.history().sealed().last().map_or(Serial(0), |sealed| sealed.last)
}

fn changed_after(record: &HistoryRecord, after: Serial) -> bool {
    matches!(&record.event, HistoryEvent::Order(order) if order.revision > after)
}

fn orders(records: &[HistoryRecord]) -> impl Iterator<Item = Row> {
    records.iter().filter_map(order_of)
}
