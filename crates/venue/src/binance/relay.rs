//! The [`Relay`] of Binance Spot, with the table of the reads that a leader signs for bots; and public reads, which need no key.
//!
//! The table is the only guard of the API key: a bot chooses path and parameters. It has no read of orders or trades, because those
//! would show the orders of other strategies.

use std::time::Duration;

use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, HeaderValue, RETRY_AFTER};
use hyper::{Method, Request};
use tokio::sync::broadcast;

use super::account::Account;
use super::transport::{Transport, USED_WEIGHT, describe, request};
use crate::breaker::Purpose;
use crate::exchange::{NotSentReason, ReadError, Signal};
use crate::pool::Body;
use crate::queries::Read;
use crate::relay::{BalanceEvent, RawAnswer, RawRead, Relay, UnlistedRead};

const GZIP: &str = "gzip";

/// Each read with its request weight and its parameters.
const READS: [(&str, u32, &[&str]); 7] = [
    ("/api/v3/account", 20, &["omitZeroBalances"]),
    ("/api/v3/account/commission", 20, &["symbol"]),
    ("/api/v3/rateLimit/order", 40, &[]),
    ("/sapi/v1/asset/tradeFee", 1, &["symbol"]),
    ("/sapi/v1/capital/config/getall", 10, &[]),
    ("/sapi/v1/margin/allPairs", 1, &["symbol"]),
    ("/sapi/v1/margin/isolated/allPairs", 10, &["symbol"]),
];

impl Relay for Account {
    fn relay_cost(&self, read: &RawRead) -> Result<u32, UnlistedRead> {
        let listed = READS.iter().find(|(path, ..)| *path == read.path);
        let (_, weight, parameters) = listed.ok_or_else(|| UnlistedRead::Path(read.path.clone()))?;
        match read.parameters.keys().find(|name| !parameters.contains(&name.as_str())) {
            Some(name) => Err(UnlistedRead::Parameter(name.clone())),
            None => Ok(*weight),
        }
    }

    fn relay<'a>(&'a self, read: &'a RawRead) -> Read<'a, RawAnswer> {
        Box::pin(async move {
            self.relay_cost(read)
                .map_err(|it| ReadError { message: it.to_string(), signal: Signal::None })?;
            let parameters =
                read.parameters.iter().map(|(name, value)| (name.as_str(), value.clone())).collect();
            self.transport
                .read_raw(|| request(Method::GET, &read.path, &self.timed(parameters)?, Some(&self.key)))
                .await
        })
    }

    fn balance_events(&self) -> broadcast::Receiver<BalanceEvent> {
        self.balance_events.subscribe()
    }
}

impl Transport {
    /// Sends a GET request without a key, once. Returns the answer, whatever its status.
    pub async fn read_public(
        &self,
        path: &str,
        query: &str,
        accepts_gzip: bool,
    ) -> Result<RawAnswer, ReadError> {
        self.read_raw(|| {
            let mut request = request(Method::GET, path, query, None)?;
            request
                .headers_mut()
                .extend(accepts_gzip.then_some((ACCEPT_ENCODING, HeaderValue::from_static(GZIP))));
            Ok(request)
        })
        .await
    }

    async fn read_raw(
        &self,
        make: impl FnOnce() -> Result<Request<Body>, NotSentReason>,
    ) -> Result<RawAnswer, ReadError> {
        let reply = self
            .send(Purpose::Question, make)
            .await
            .map_err(|failure| describe(Purpose::Question, &failure))?;
        let retry_after = reply.number(RETRY_AFTER).map(Duration::from_secs);
        let is_gzip = reply.headers.get(CONTENT_ENCODING).is_some_and(|encoding| encoding == GZIP);
        let used_weight = reply.number(USED_WEIGHT);
        Ok(RawAnswer { status: reply.status, body: reply.body, is_gzip, retry_after, used_weight })
    }
}
