//! The archive: finds the closed orders in the history.
//!
//! At any moment an order is in one of four places, and moves from one to the next: in memory, in the open tail of the
//! history, in a file that is sealed and not yet indexed, in the index over the files. So a caller takes a [`HistoryExtent`]
//! under the same lock of the state under which it searches the memory. It gets exactly what was history at that
//! moment: files that were sealed later are left out. Orders that the index does not have yet come from the last sealed
//! files, whose orders stay in memory until it has them. If these do not reach back far enough, the archive returns an
//! error instead of an incomplete answer.
//!
//! Modules in reading order: this one (queries); `terms` (what an order can be found by); `indexer` (keeps the index up
//! to date); `audits` (operators' acts, which have no index).
//!
//! Invariant: an answer holds everything that was history in its cut, or is an error.

mod audits;
mod chain_check;
mod indexer;
mod terms;

pub use audits::{AuditPage, AuditQuery, AuditRecord};
pub use chain_check::ChainCheck;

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
use terms::ENDED;

/// The reason why this node cannot answer a query of its history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    #[error(
        "this node is still indexing its history ({indexed} of {sealed} files done): ask another node, or retry later"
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
    /// Without an index, a node answers no queries of its sealed history.
    index: Option<Arc<dyn HistoryIndex>>,
    progress: Mutex<Progress>,
    /// Signals that there may be a file to index.
    look: Notify,
    /// Signals that a file is damaged and must be fetched again.
    damage: Arc<Notify>,
}

impl HistoryExtent {
    pub fn of(state: &State) -> Self {
        let sealed = state.sealed_count();
        let tail = orders(state.history_tail()).collect();
        Self { sealed, sealed_to: sealed_to(state), tail, serial: state.serial() }
    }

    /// Returns whether an order of the history may have changed after a serial. An order goes to the history at a later
    /// serial than that of its last change.
    pub fn may_have_changed(state: &State, after: Serial) -> bool {
        let lately = state.history_tail().iter().rev().take_while(|record| record.serial > after);
        sealed_to(state) > after || lately.into_iter().any(|record| changed_after(record, after))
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
        let (index, progress, look) = (index.map(Arc::from), Mutex::default(), Notify::new());
        Arc::new(Self { shared, files, index, progress, look, damage })
    }

    /// Has a damaged file fetched again from another node.
    fn report_damage(&self, error: &store::Error) {
        if let store::Error::Corrupt { .. } = error {
            tracing::error!(%error, "a history file is damaged; fetching it again");
            self.damage.notify_one();
        }
    }

    /// Returns one page of the orders in the history that match a query.
    pub async fn list(self: &Arc<Self>, cut: &HistoryExtent, query: Query) -> Result<Page, ArchiveError> {
        if !query.filter.may_be_history() || query.limit == 0 {
            let decided_from = if query.limit == 0 { query.before } else { query.from };
            return Ok(Page { orders: Vec::new(), decided_from });
        }
        let sealed = cut.sealed;
        let tail = cut.tail.clone();
        self.search_index(cut, move |archive, index, at_hand| {
            let asked =
                |row: &Row| (query.from..query.before).contains(&row.id) && query.filter.meets(row, ENDED);
            let mut found = QueryMatches { by_id: BTreeMap::new(), decided_from: query.from.0.0 };
            if let Some(index) = index {
                found.search(index, &query, sealed)?;
            }
            let here = at_hand.into_iter().chain(tail).filter(asked);
            // These replace the index's entries for the same orders, and need not be read from a file.
            found.by_id.extend(here.map(|row| (row.id.0.0, OrderSource::Here(row))));
            found.read(archive, query.limit)
        })
        .await
    }

    /// Returns an order of the history by its id.
    pub async fn find(
        self: &Arc<Self>,
        cut: &HistoryExtent,
        id: OrderId,
    ) -> Result<Option<Row>, ArchiveError> {
        if let Some(row) = cut.find(id) {
            return Ok(Some(row.clone()));
        }
        let sealed = cut.sealed;
        self.search_index(cut, move |archive, index, at_hand| {
            if let Some(row) = at_hand.into_iter().find(|row| row.id == id) {
                return Ok(Some(row));
            }
            let hit = index.map(|index| index.find(id.0.0)).transpose()?.flatten();
            hit.filter(|hit| hit.place.file <= sealed).map(|hit| archive.read(&hit)).transpose()
        })
        .await
    }

    /// Returns the order of the history for an idempotency key: the one that was accepted under it, or else the last
    /// that was denied.
    pub async fn by_key(
        self: &Arc<Self>,
        cut: &HistoryExtent,
        key: &StrategyKey,
    ) -> Result<Option<Row>, ArchiveError> {
        let (sealed, tail, key) = (cut.sealed, cut.tail.clone(), key.clone());
        self.search_index(cut, move |archive, index, at_hand| {
            let hits = index.map(|index| key_hits(index, &key)).transpose()?.unwrap_or_default();
            let hits = hits.into_iter().filter(|hit| hit.place.file <= sealed);
            let mut rows = hits.map(|hit| archive.read(&hit)).collect::<Result<Vec<_>, _>>()?;
            rows.extend(at_hand.into_iter().chain(tail));
            rows.retain(|row| row.strategy_key().as_ref() == Some(&key));
            // A denied order does not take the key, which may stand for another order afterwards.
            Ok(rows.into_iter().max_by_key(|row| (row.status(ENDED) != Status::Denied, row.id)))
        })
        .await
    }

    /// Returns the orders of the history that changed after a serial, in the order of their last changes. They are few,
    /// unless the serial is old.
    pub async fn changed_after(
        self: &Arc<Self>,
        cut: &HistoryExtent,
        after: Serial,
    ) -> Result<Vec<Row>, ArchiveError> {
        let files = if cut.sealed_to > after { self.sealed_after(cut, after)? } else { Vec::new() };
        let read = if files.is_empty() { Vec::new() } else { self.read_files(files, after).await? };
        let mut rows: Vec<Row> =
            read.into_iter().chain(cut.tail.iter().cloned()).filter(|row| row.revision > after).collect();
        rows.sort_unstable_by_key(|row| (row.revision, row.id));
        Ok(rows)
    }

    /// Returns the files with records after a serial.
    fn sealed_after(&self, cut: &HistoryExtent, after: Serial) -> Result<Vec<SealedFile>, ArchiveError> {
        let state = self.shared.state.read();
        let sealed = state.sealed_history().iter().take_while(|sealed| sealed.number <= cut.sealed);
        let files: Vec<_> = sealed.filter(|sealed| sealed.last > after).map(file).collect();
        let progress = self.progress.lock();
        let read = files.iter().filter(|file| progress.at_hand(file.number).is_none()).count();
        let oldest = state.sealed_history().first();
        let are_listed = oldest.is_none_or(|oldest| oldest.number == 1 || oldest.first <= after);
        let is_few = are_listed && read <= ARCHIVE_FILES_AFTER_MAX;
        if is_few { Ok(files) } else { Err(ArchiveError::TooLongAgo { after, newest: cut.serial }) }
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
                let at_hand = archive.progress.lock().at_hand(file.number).map(<[Row]>::to_vec);
                let orders = match at_hand {
                    Some(orders) => orders,
                    None => terms::orders(file.number, &archive.files.read(file)?)?
                        .into_iter()
                        .flatten()
                        .collect(),
                };
                rows.extend(orders.into_iter().filter(|row| row.revision > after));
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

    /// Runs a search of the index in the background, with the orders of sealed files that the index may not have yet.
    /// Without an index, these are all.
    async fn search_index<T: Send + 'static>(
        self: &Arc<Self>,
        cut: &HistoryExtent,
        look: impl FnOnce(&Self, Option<&dyn HistoryIndex>, Vec<Row>) -> Result<T, store::Error> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let reached = self.progress.lock().reaching(cut.sealed);
        let SearchSources { generation, is_indexed, at_hand } =
            reached.map_err(|error| if self.index.is_some() { error } else { ArchiveError::Unindexed })?;
        let found = match self.index.clone().filter(|_| is_indexed) {
            None => Some(look(self, None, at_hand)),
            Some(index) => {
                let archive = self.clone();
                let work = move || look(&archive, Some(&*index), at_hand);
                self.shared.environment.blocking("search history", work).await
            }
        };
        let found = found.ok_or_else(|| ArchiveError::Unreadable("the process is stopping".into()))?;
        match found {
            // An index that was emptied meanwhile may have returned too little.
            Ok(found) if self.progress.lock().generation == generation => Ok(found),
            Ok(_) => Err(ArchiveError::Indexing { indexed: 0, sealed: cut.sealed }),
            Err(error @ store::Error::Unfit { .. }) => {
                self.doubt(generation, &error);
                Err(ArchiveError::Indexing { indexed: 0, sealed: cut.sealed })
            }
            Err(error) => {
                tracing::error!(%error, "cannot read the history");
                self.report_damage(&error);
                Err(ArchiveError::Unreadable(error.to_string()))
            }
        }
    }

    fn read(&self, hit: &IndexHit) -> Result<Row, store::Error> {
        let unfit = |why: String| store::Error::Unfit { why };
        let record = self.files.read_record(&self.sealed(hit.place.file)?, &hit.place)?;
        let order = terms::order(&record).map_err(|error| unfit(error.to_string()))?;
        let order = order.filter(|order| order.id.0.0 == hit.id);
        order.ok_or_else(|| unfit(format!("order {} is not at {:?}", hit.id, hit.place)))
    }

    /// Returns the description of a history file: from the state, or for an older file from its head on disk.
    fn sealed(&self, number: u64) -> Result<SealedFile, store::Error> {
        let listed = self.shared.state.read().sealed_file(number).map(file);
        listed.map_or_else(|| self.files.describe(number), Ok)
    }

    /// Reads and decodes a whole history file.
    fn records(&self, sealed: &SealedFile) -> Result<Vec<HistoryRecord>, store::Error> {
        let records = self.files.read(sealed)?;
        let records = records.iter().map(|bytes| wire::decode_history_record(bytes));
        records.collect::<Result<_, _>>().map_err(|error| store::Error::Unfit { why: error.to_string() })
    }
}

/// Matches of a query by id, complete from `decided_from` on.
struct QueryMatches {
    by_id: BTreeMap<u64, OrderSource>,
    decided_from: u64,
}

enum OrderSource {
    Here(Row),
    In(IndexHit),
}

impl QueryMatches {
    fn search(&mut self, index: &dyn HistoryIndex, query: &Query, sealed: u64) -> Result<(), store::Error> {
        let Query { filter, before, from, limit } = query;
        for terms in terms::filter_terms(filter) {
            let page = index.query(&IndexQuery {
                terms,
                times: terms::times(filter),
                before: Some(before.0.0),
                from: from.0.0,
                limit: *limit,
            })?;
            self.decided_from = self.decided_from.max(page.next.unwrap_or(0));
            let hits = page.hits.into_iter().filter(|hit| hit.place.file <= sealed);
            self.by_id.extend(hits.map(|hit| (hit.id, OrderSource::In(hit))));
        }
        Ok(())
    }

    /// Reads as many matches as a page holds.
    fn read(self, archive: &Archive, limit: usize) -> Result<Page, store::Error> {
        let Self { by_id, decided_from } = self;
        let (mut orders, mut bytes) = (Vec::new(), 0);
        let mut found = by_id.into_iter().rev().take_while(|(id, _)| *id >= decided_from).peekable();
        while let Some((id, place)) = found.next() {
            let row = match place {
                OrderSource::Here(row) => {
                    bytes += row.bytes();
                    row
                }
                OrderSource::In(hit) => {
                    bytes += hit.place.bytes as usize;
                    archive.read(&hit)?
                }
            };
            orders.push(row);
            let is_full = orders.len() >= limit || bytes >= ARCHIVE_PAGE_BYTES_MAX;
            if is_full && found.peek().is_some() {
                return Ok(Page { orders, decided_from: OrderId(Serial(id)) });
            }
        }
        Ok(Page { orders, decided_from: OrderId(Serial(decided_from)) })
    }
}

/// Returns the latest records with a key.
fn key_hits(index: &dyn HistoryIndex, key: &StrategyKey) -> Result<Vec<IndexHit>, store::Error> {
    let mut query = IndexQuery { terms: vec![terms::key(key)], ..IndexQuery::default() };
    let mut hits = Vec::new();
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

fn sealed_to(state: &State) -> Serial {
    state.sealed_history().last().map_or(Serial(0), |sealed| sealed.last)
}

fn changed_after(record: &HistoryRecord, after: Serial) -> bool {
    matches!(&record.event, HistoryEvent::Order(order) if order.revision > after)
}

fn orders(records: &[HistoryRecord]) -> impl Iterator<Item = Row> {
    records.iter().filter_map(|record| match &record.event {
        HistoryEvent::Order(order) => Some(order.clone()),
        HistoryEvent::Audit(_) => None,
    })
}
