//! The reads that a leader signs for bots; and public reads, which need no key.
//!
//! Each market has a table of its reads. The table is the only guard of the API key: a bot chooses path and
//! parameters. It must have no read of the orders or trades of bots, because those would show the orders of
//! other strategies.

use std::time::Duration;

use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, HeaderValue, RETRY_AFTER};
use hyper::{Method, Request, StatusCode};

use super::session::Session;
use super::transport::{Transport, USED_WEIGHT, describe, request};
use crate::breaker::Purpose;
use crate::exchange::{NotSentReason, ReadError, Signal};
use crate::pool::Body;
use crate::relay::{RawAnswer, RawRead, UnlistedRead};

const GZIP: &str = "gzip";

/// The beginning of every path of the wallet, a service with rate limits of its own.
const WALLET_PREFIX: &str = "/sapi/";

/// A row of a table: method, path, request weight and parameters.
pub(super) type ListedRead = (Method, &'static str, u32, &'static [&'static str]);

/// Returns the method and the weight of a read. Fails if the table lacks its path or one of its parameters.
pub(super) fn listed(table: &[ListedRead], read: &RawRead) -> Result<(Method, u32), UnlistedRead> {
    let Some((method, _, weight, allowed)) = table.iter().find(|(_, path, ..)| *path == read.path) else {
        return Err(UnlistedRead::Path(read.path.clone()));
    };

    for name in read.parameters.keys() {
        if !allowed.contains(&name.as_str()) {
            return Err(UnlistedRead::Parameter(name.clone()));
        }
    }
    Ok((method.clone(), *weight))
}

impl Session {
    /// See [`Relay::relay`](crate::Relay::relay).
    pub(super) async fn relay(&self, table: &[ListedRead], read: &RawRead) -> Result<RawAnswer, ReadError> {
        // The table is checked here too, so that no caller can have an unlisted read signed.
        let (method, _) = listed(table, read)
            .map_err(|unlisted| ReadError { message: unlisted.to_string(), signal: Signal::None })?;

        let parameters = read.parameters.iter().map(|(name, value)| (name.as_str(), value.clone())).collect();
        let build = || request(method, &read.path, &self.query_with_time(parameters)?, Some(&self.key));
        self.transport.read_raw(&read.path, build).await
    }
}

impl Transport {
    /// Returns false if the host is known to have no wallet: no test exchange has one.
    pub(super) fn has_wallet(&self) -> bool {
        self.api.adapter().test_network(&self.endpoint().host).is_none()
    }

    /// Sends a GET request without a key, once. Returns the answer, whatever its status.
    pub(super) async fn read_public(
        &self,
        path: &str,
        query: &str,
        accepts_gzip: bool,
    ) -> Result<RawAnswer, ReadError> {
        let build = || {
            let mut request = request(Method::GET, path, query, None)?;
            if accepts_gzip {
                request.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static(GZIP));
            }
            Ok(request)
        };
        self.read_raw(path, build).await
    }

    /// Sends a read once. Returns its status and body unchanged, with the headers that a bot needs.
    async fn read_raw(
        &self,
        path: &str,
        build: impl FnOnce() -> Result<Request<Body>, NotSentReason>,
    ) -> Result<RawAnswer, ReadError> {
        // A test exchange has no wallet, so the answer is known without a request.
        let purpose = if path.starts_with(WALLET_PREFIX) { Purpose::Wallet } else { Purpose::Query };
        if purpose == Purpose::Wallet && !self.has_wallet() {
            return Ok(RawAnswer { status: StatusCode::NOT_FOUND.as_u16(), ..RawAnswer::default() });
        }

        let reply = self.send(purpose, build).await.map_err(|failure| describe(purpose, &failure))?;

        let retry_after = reply.number(RETRY_AFTER).map(Duration::from_secs);
        let is_gzip = reply.headers.get(CONTENT_ENCODING).is_some_and(|encoding| encoding == GZIP);
        let used_weight = reply.number(USED_WEIGHT);
        Ok(RawAnswer { status: reply.status, body: reply.body, is_gzip, retry_after, used_weight })
    }
}
