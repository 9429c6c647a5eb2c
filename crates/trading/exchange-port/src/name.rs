//! The bot's own ids of its orders and lists, and the idempotency keys that the port makes of them.
//!
//! A key is a timestamp, a hyphen, and the client order id. The timestamp lets the bot use an id again, as at
//! Binance: after its order has closed, and at once in another symbol.

use std::collections::HashMap;

use parking_lot::Mutex;
use tenure_client::v1::ForcedCause;

/// Digits of the timestamp with which an order key begins.
const KEY_TIME_DIGITS: usize = 13;

/// A *name* is an id by which the bot finds an order, beside that of the log: one that the bot has chosen, or
/// a former id. At most one open order or list has an id that the bot has chosen.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Name {
    Order {
        symbol: String,
        client_id: String,
    },
    /// Queries of lists have no symbol, so this id counts for all symbols.
    List(String),
    /// Queries of stops on futures have no symbol either.
    Stop(String),
    /// The former id of an adopted or restored order, or that of its list. The exchange counts by symbol, so
    /// several orders can have it.
    Former(u64),
}

/// The newest timestamp of each client order id that has one of this millisecond or a later one.
#[derive(Default)]
pub(crate) struct KeyTimes(Mutex<HashMap<String, i64>>);

impl Name {
    pub(crate) fn order(symbol: &str, client_id: &str) -> Self {
        Self::Order { symbol: symbol.to_owned(), client_id: client_id.to_owned() }
    }
}

impl KeyTimes {
    /// Returns the earliest timestamp from `now_ms` on that makes a new key of each of these ids.
    pub(crate) fn next(&self, client_ids: &[&str], now_ms: i64) -> i64 {
        let mut times = self.0.lock();

        // An earlier timestamp cannot collide with a new key any more.
        times.retain(|_, time_ms| *time_ms >= now_ms);

        // An id that is used twice within a millisecond would repeat its key, which the cluster would take
        // for a retry.
        let newest_ms = client_ids.iter().filter_map(|client_id| times.get(*client_id)).max();
        let time_ms = newest_ms.map_or(now_ms, |newest_ms| newest_ms + 1);
        times.extend(client_ids.iter().map(|client_id| ((*client_id).to_owned(), time_ms)));
        time_ms
    }
}

/// Returns the idempotency key of an order, such as `1800000000000-mine`.
pub(crate) fn key(time_ms: i64, client_id: &str) -> String {
    format!("{time_ms:0KEY_TIME_DIGITS$}-{client_id}")
}

/// Returns a made-up client id for an external order or list.
///
/// A forced order does not get Binance's `autoclose-`: NautilusTrader 1 books such an order as a new
/// position, and keeps the one that it has closed.
pub(crate) fn of_external(id: u64, forced: ForcedCause) -> String {
    let origin = match forced {
        ForcedCause::Liquidation => "liquidation",
        ForcedCause::Adl => "adl",
        ForcedCause::Settlement => "settlement",
        ForcedCause::Unspecified => "external",
    };
    format!("{origin}-{id}")
}

/// Returns the client order id in a key: all but the timestamp, or the whole key if it has none.
pub(crate) fn client_id(key: &str) -> &str {
    match key.split_once('-') {
        Some((prefix, client_id)) if is_timestamp(prefix) => client_id,
        _ => key,
    }
}

fn is_timestamp(text: &str) -> bool {
    text.len() == KEY_TIME_DIGITS && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The id "a" is used twice at 5 ms, and once more at 6 ms, together with "c". Each use needs a later
    /// timestamp. By 8 ms the old entries are removed.
    #[test]
    fn repeated_id_gets_later_time() {
        let times = KeyTimes::default();
        assert_eq!([["a"], ["b"], ["a"]].map(|ids| times.next(&ids, 5)), [5, 5, 6]);
        assert_eq!(times.next(&["c", "a"], 6), 7);
        assert_eq!(times.next(&["c"], 8), 8);
        assert_eq!(times.0.lock().len(), 1);
    }
}
