//! The listen key: the secret in the URL of an account's event stream. It must never appear in a log.
//!
//! An account has one key, which all its programs share. It is valid for 60 minutes, and each POST returns and extends it. It must
//! never be deleted: that would end the streams of the next leader and of other programs.

use std::sync::Arc;

use hyper::Method;
use serde::Deserialize;
use tokio::time::sleep;

use crate::binance::signature::KeySlot;
use crate::binance::socket::stream_error;
use crate::binance::transport::{Transport, invalid_answer, unsigned_request};
use crate::breaker::Purpose;
use crate::exchange::ReadError;
use crate::limits::{LISTEN_KEY_ATTEMPTS, LISTEN_KEY_INTERVAL, LISTEN_KEY_RETRY_PAUSE};

const LISTEN_KEY: &str = "/fapi/v1/listenKey";

#[derive(PartialEq, Eq, Deserialize)]
pub(super) struct ListenKey {
    #[serde(rename = "listenKey")]
    text: String,
}

impl ListenKey {
    /// Returns the account's key, and extends it. The request has no signature.
    pub(super) async fn post(transport: &Transport, api_key: &KeySlot) -> Result<Self, ReadError> {
        let build = || unsigned_request(Method::POST, LISTEN_KEY, "", Some(api_key.get()?.id()));
        let key: Self = transport.parse(&transport.read_once(Purpose::Query, build).await?)?;

        let is_plain = |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_');
        if key.text.is_empty() || !key.text.chars().all(is_plain) {
            return Err(invalid_answer("invalid listen key"));
        }
        Ok(key)
    }

    /// Returns the path of the stream.
    pub(super) fn path(&self) -> String {
        format!("/private/ws/{}", self.text)
    }

    /// Renews the key for as long as that works, and then returns the cause. The socket of an expired key is only silent.
    pub(super) async fn keep_valid(self, transport: Arc<Transport>, api_key: KeySlot) -> ReadError {
        let mut failures = 0;
        loop {
            sleep(if failures == 0 { LISTEN_KEY_INTERVAL } else { LISTEN_KEY_RETRY_PAUSE }).await;

            match Self::post(&transport, &api_key).await {
                Ok(current) if current == self => failures = 0,
                Ok(_) => return stream_error(&"its listen key has expired"),
                Err(_) if failures + 1 < LISTEN_KEY_ATTEMPTS => failures += 1,
                Err(error) => return stream_error(&format!("cannot renew its listen key: {error}")),
            }
        }
    }
}
