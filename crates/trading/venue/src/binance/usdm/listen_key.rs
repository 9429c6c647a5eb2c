//! The listen key: the secret in the URL of an account's event stream. It must never appear in a log.
//!
//! An account has one key, which all its programs share. It is valid for 60 minutes, and each POST returns
//! and extends it. It must never be deleted: that would end the streams of the next leader and of other
//! programs.

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use crate::binance::session::Session;
use crate::binance::socket::stream_error;
use crate::binance::transport::{Transport, invalid_answer, unsigned_request};
use crate::breaker::Purpose;
use crate::credentials::KeySlot;
use crate::exchange::ReadError;
use crate::limits::{
    LISTEN_KEY_AGE_MAX, LISTEN_KEY_ATTEMPTS, LISTEN_KEY_INTERVAL, LISTEN_KEY_RETRY_PAUSE,
    STANDBY_CONNECT_INTERVAL,
};

const LISTEN_KEY: &str = "/fapi/v1/listenKey";

/// A *listen key* is the secret that names an account's event stream. The exchange returns it to a POST
/// request, and it expires unless it is posted again.
#[derive(Clone, PartialEq, Eq, Deserialize)]
pub(super) struct ListenKey {
    #[serde(rename = "listenKey")]
    text: String,
}

/// The source of an account's listen key. It keeps the last one, which saves a take-over a round trip.
pub(super) struct ListenKeys {
    transport: Arc<Transport>,
    api_key: KeySlot,
    /// The last key, with the steady time of its request.
    kept: Mutex<Option<(ListenKey, u64)>>,
    /// The earliest time for the next request of a node that does not lead.
    next_attempt: Mutex<Option<Instant>>,
}

impl ListenKey {
    pub(super) fn as_str(&self) -> &str {
        &self.text
    }
}

impl ListenKeys {
    pub(super) fn new(session: &Session) -> Self {
        let transport = session.transport.clone();
        let api_key = session.key.clone();
        Self { transport, api_key, kept: Mutex::default(), next_attempt: Mutex::default() }
    }

    /// Returns the account's key, and extends it. The request has no signature.
    pub(super) async fn post(&self) -> Result<ListenKey, ReadError> {
        let Self { transport, api_key, .. } = self;
        let posted_ms = transport.clock.steady_ms();
        let build = || unsigned_request(Method::POST, LISTEN_KEY, "", Some(api_key.get()?.id()));
        let key: ListenKey = transport.parse(&transport.read_once(Purpose::Query, build).await?)?;

        // The key becomes a part of a URL.
        let is_plain = |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_');
        if key.text.is_empty() || !key.text.chars().all(is_plain) {
            return Err(invalid_answer("invalid listen key"));
        }

        *self.kept.lock() = Some((key.clone(), posted_ms));
        Ok(key)
    }

    /// Returns the last key, unless it may have expired. Another program can still have deleted it.
    pub(super) fn kept(&self) -> Option<ListenKey> {
        let (key, posted_ms) = self.kept.lock().clone()?;
        let age = Duration::from_millis(self.transport.clock.steady_ms().saturating_sub(posted_ms));
        (age <= LISTEN_KEY_AGE_MAX).then_some(key)
    }

    /// Posts the key for a later take-over, if the last attempt was long enough ago.
    pub(super) async fn stand_by(&self) {
        // The lock is released before the request.
        {
            let mut next_attempt = self.next_attempt.lock();
            if next_attempt.is_some_and(|at| Instant::now() < at) {
                return;
            }
            *next_attempt = Some(Instant::now() + STANDBY_CONNECT_INTERVAL);
        }

        if let Err(error) = self.post().await {
            tracing::debug!(%error, "a take-over will have to ask for the listen key first");
        }
    }

    /// Renews the key of a stream at intervals. Returns only when the key is lost, with the error that must
    /// end the stream: the socket of an expired key would just fall silent.
    pub(super) async fn keep_valid(self: Arc<Self>, key: ListenKey) -> ReadError {
        let mut failures = 0;
        loop {
            sleep(if failures == 0 { LISTEN_KEY_INTERVAL } else { LISTEN_KEY_RETRY_PAUSE }).await;

            match self.post().await {
                Ok(current) if current == key => failures = 0,
                // The exchange returns a new key only if the old one is gone.
                Ok(_) => return stream_error(&"its listen key has expired"),
                Err(_) if failures + 1 < LISTEN_KEY_ATTEMPTS => failures += 1,
                Err(error) => return stream_error(&format!("cannot renew its listen key: {error}")),
            }
        }
    }
}
