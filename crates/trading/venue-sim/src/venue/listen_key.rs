//! Listen keys: the names of the futures user data streams. A key expires after an hour without renewal.
//!
//! A client creates a key over REST and subscribes to it like to a market stream. Expired keys are removed
//! whenever the time advances. Their subscribers receive `listenKeyExpired` and no further events.

use std::collections::BTreeMap;

use serde_json::Value;

use super::feed::Feed;
use super::stream::Listeners;
use crate::engine::SilentStreams;
use crate::limits::LISTEN_KEY_MS_MAX;
use crate::random::Random;

/// The length of a listen key, as at Binance.
const LETTERS: usize = 64;

/// The listen key of each account that has requested one.
#[derive(Clone, Debug)]
pub(crate) struct ListenKeys {
    rng: Random,
    keys: BTreeMap<String, ListenKey>,
}

#[derive(Clone, Debug)]
struct ListenKey {
    key: String,
    until_ms: i64,
}

impl ListenKeys {
    pub(crate) fn new(rng: Random) -> ListenKeys {
        ListenKeys { rng, keys: BTreeMap::new() }
    }

    /// Renews the account's key, or creates one. Returns it.
    pub(crate) fn start(&mut self, account: &str, now_ms: i64) -> String {
        if let Some(key) = self.renew(account, now_ms) {
            return key;
        }
        let key = self.rng.letters(LETTERS);
        let until_ms = now_ms + LISTEN_KEY_MS_MAX;
        self.keys.insert(account.into(), ListenKey { key: key.clone(), until_ms });
        key
    }

    /// Renews the account's key and returns it; `None` if there is none.
    pub(crate) fn renew(&mut self, account: &str, now_ms: i64) -> Option<String> {
        let renewed = self.keys.get_mut(account)?;
        renewed.until_ms = now_ms + LISTEN_KEY_MS_MAX;
        Some(renewed.key.clone())
    }

    /// Removes the account's key and returns it.
    pub(crate) fn end(&mut self, account: &str) -> Option<String> {
        self.keys.remove(account).map(|ended| ended.key)
    }

    /// Removes the expired keys and returns them.
    pub(crate) fn take_expired(&mut self, now_ms: i64) -> Vec<String> {
        let is_expired = |key: &ListenKey| key.until_ms <= now_ms;
        let ended = self.keys.values().filter(|key| is_expired(key)).map(|key| key.key.clone()).collect();
        self.keys.retain(|_, key| !is_expired(key));
        ended
    }

    /// Returns the receiver of account events that sends each one on `feed`, to the subscribers of the
    /// account's listen key.
    pub(crate) fn listeners<'a>(&'a self, feed: &'a mut Feed, silent: SilentStreams) -> KeyHolders<'a> {
        KeyHolders { keys: &self.keys, feed, silent }
    }
}

/// Connections that have an account's listen key among their streams.
pub(crate) struct KeyHolders<'a> {
    keys: &'a BTreeMap<String, ListenKey>,
    feed: &'a mut Feed,
    silent: SilentStreams,
}

impl Listeners for KeyHolders<'_> {
    fn send(&mut self, account: &str, event: &Value) {
        if let Some(key) = self.keys.get(account) {
            self.feed.send_account_event(&key.key, event, self.silent);
        }
    }

    fn close(&mut self, account: &str) {
        if let Some(key) = self.keys.get(account) {
            self.feed.close(&key.key);
        }
    }
}
