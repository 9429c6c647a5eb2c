//! [`SharedLists`]: the lists of a symbol that the proofs of absence have in common.
//!
//! A leader that dies can leave hundreds of unknown orders. The lists weigh ten times as much as the query of
//! one order, so each proof takes those that another has just read, if they are late enough for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::Symbol;
use parking_lot::Mutex;

use super::row::Row;
use crate::exchange::ReadError;

/// Age up to which a list is used again. It is below the pause after an inconclusive search, which must get
/// new lists.
const LIST_AGE_MS_MAX: i64 = 5_000;

/// Time after its last search for which a symbol keeps its lists.
const KEPT_MS: i64 = 20_000;

#[derive(Default)]
pub(super) struct SharedLists(Mutex<BTreeMap<Symbol, OfSymbol>>);

struct OfSymbol {
    searched_ms: i64,
    /// The lists by their paths. The lock is held during a read, so that the other searches wait for its
    /// result.
    lists: Arc<tokio::sync::Mutex<BTreeMap<String, List>>>,
}

struct List {
    since_ms: i64,
    asked_ms: i64,
    rows: Vec<Row>,
}

/// The demands of a search on a list. All times are the exchange's.
pub(super) struct Need<'a> {
    pub(super) symbol: &'a Symbol,
    pub(super) path: &'a str,
    /// The list must begin here or earlier, and be requested at `asked_from_ms` or later.
    pub(super) since_ms: i64,
    pub(super) asked_from_ms: i64,
    pub(super) now_ms: i64,
}

impl SharedLists {
    /// Returns a list that meets a need, and reads one unless another search has.
    pub(super) async fn get(
        &self,
        need: Need<'_>,
        read: impl Future<Output = Result<Vec<Row>, ReadError>>,
    ) -> Result<Vec<Row>, ReadError> {
        let Need { symbol, path, since_ms, asked_from_ms, now_ms } = need;
        let lists = {
            let mut by_symbol = self.0.lock();
            by_symbol.retain(|_, it| now_ms - it.searched_ms < KEPT_MS);
            let of_symbol = by_symbol
                .entry(symbol.clone())
                .or_insert(OfSymbol { searched_ms: now_ms, lists: Arc::default() });
            of_symbol.searched_ms = now_ms;
            of_symbol.lists.clone()
        };

        let mut lists = lists.lock().await;
        let asked_from_ms = asked_from_ms.max(now_ms - LIST_AGE_MS_MAX);
        if let Some(list) =
            lists.get(path).filter(|it| it.since_ms <= since_ms && it.asked_ms >= asked_from_ms)
        {
            return Ok(list.rows.clone());
        }

        let rows = read.await?;
        lists.insert(path.to_owned(), List { since_ms, asked_ms: now_ms, rows: rows.clone() });
        Ok(rows)
    }

    /// Returns whether the next search in a symbol will probably find its lists here.
    pub(super) fn has(&self, symbol: &Symbol, now_ms: i64) -> bool {
        self.0.lock().get(symbol).is_some_and(|it| now_ms - it.searched_ms < LIST_AGE_MS_MAX)
    }
}
