//! Search terms of the orders in the history: account, strategy, symbol, status and key.
//!
//! Orders that enter the index and queries both get their terms here. A record that cannot be decoded is an
//! error: the indexer tries the file again after 5 s, and a query fails.
//!
//! An index that was built with other terms does not find what it should. When you change the terms, change
//! the version of the index's segments, too, so that the index is built again.

use bytes::Bytes;
use domain::orders::filter::Filter;
use domain::orders::order::{Order, TermAndTime};
use domain::orders::status::Status;
use domain::orders::table::Row;
use domain::orders::tombstone::StrategyKey;
use domain::{HistoryEvent, HistoryRecord, LogTime};
use store::{NO_TIME, RecordKeys, Term};

const ACCOUNT: u8 = 1;
const STRATEGY: u8 = 2;
const SYMBOL: u8 = 3;
const STATUS: u8 = 4;
const KEY: u8 = 5;

/// The status of an order in the history depends on neither term nor time, because the order is closed.
pub(super) const ANY_TIME: TermAndTime = TermAndTime { term: 0, now: LogTime::ZERO };

/// Returns the order of each record in a history file; `None` for any other record.
pub(super) fn orders(number: u64, records: &[Bytes]) -> Result<Vec<Option<Row>>, store::Error> {
    let records = wire::decode_history_file(records).map_err(|error| store::Error::Foreign {
        file: format!("history file {number}"),
        why: error.to_string(),
    })?;
    Ok(records.iter().map(order_of).collect())
}

pub(super) fn order_of(record: &HistoryRecord) -> Option<Row> {
    match &record.event {
        HistoryEvent::Order(order) => Some(order.clone()),
        HistoryEvent::Audit(_) | HistoryEvent::Journal(_) => None,
    }
}

/// Returns the id, the time and the terms under which the index finds an order.
pub(super) fn describe(order: &Order) -> RecordKeys {
    let mut terms = vec![
        term(ACCOUNT, order.account().as_str()),
        term(SYMBOL, order.symbol().as_str()),
        status(order.status(ANY_TIME)),
    ];
    terms.extend(order.strategy().map(|strategy| term(STRATEGY, strategy.as_str())));
    terms.extend(order.strategy_key().as_ref().map(key));
    RecordKeys { id: order.id.0.0, time_ms: order.submitted_ms().unwrap_or(NO_TIME), terms }
}

/// Returns lists of terms. An order that matches the filter has all terms of at least one list.
pub(super) fn filter_terms(filter: &Filter) -> Vec<Vec<Term>> {
    let Filter { account, strategy, symbol, statuses, .. } = filter;
    let account = account.as_ref().map(|account| term(ACCOUNT, account.as_str()));
    let strategy = strategy.as_ref().map(|strategy| term(STRATEGY, strategy.as_str()));
    let symbol = symbol.as_ref().map(|symbol| term(SYMBOL, symbol.as_str()));
    let terms: Vec<Term> = [account, strategy, symbol].into_iter().flatten().collect();

    // All orders in the history are closed, so a filter that accepts every terminal status needs no term for
    // it.
    let accepts_all_closed =
        Status::ALL.iter().all(|status| !status.is_terminal() || statuses.contains(status));
    if statuses.is_empty() || accepts_all_closed {
        return vec![terms];
    }

    // The index can only require all terms of a list, so each accepted status gets a list of its own.
    let closed = statuses.iter().filter(|status| status.is_terminal());
    closed.map(|closed| [terms.as_slice(), &[status(*closed)]].concat()).collect()
}

/// Returns the time range of a filter, without its end.
pub(super) fn times(filter: &Filter) -> std::ops::Range<i64> {
    if filter.from_ms.is_none() && filter.to_ms.is_none() {
        return i64::MIN..i64::MAX;
    }

    // An order without a time is indexed at `NO_TIME`, and must match no filter that has a bound.
    let from_ms = filter.from_ms.unwrap_or(NO_TIME).max(NO_TIME + 1);
    from_ms..filter.to_ms.unwrap_or(i64::MAX)
}

pub(super) fn key((strategy, key): &StrategyKey) -> Term {
    // No name of a strategy contains a zero byte.
    term(KEY, &format!("{strategy}\0{key}"))
}

fn status(status: Status) -> Term {
    term(STATUS, status.as_str())
}

fn term(dimension: u8, value: &str) -> Term {
    Term { dimension, value: value.as_bytes().to_vec() }
}
