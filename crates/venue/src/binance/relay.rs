//! The [`Relay`] of Binance Spot, with the table of the reads that a leader signs for bots; and public reads, which need no key.
//!
//! The table is the only guard of the API key: a bot chooses path and parameters. It has no read of orders or trades, because those
//! would show the orders of other strategies.

use std::time::Duration;

use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, HeaderValue, RETRY_AFTER};
use hyper::{Method, Request, StatusCode};
use tokio::sync::broadcast;

use super::account::Account;
use super::transport::{Transport, USED_WEIGHT, describe, request};
use super::wallet;
use crate::breaker::Purpose;
use crate::exchange::{NotSentReason, ReadError, Signal};
use crate::pool::Body;
use crate::queries::Read;
use crate::relay::{BalanceEvent, RawAnswer, RawRead, Relay, UnlistedRead};

const GZIP: &str = "gzip";

/// Each read with its method, its request weight and its parameters. The wallet has rate limits of its own, so its weights only
/// bound the share of a strategy.
static READS: [(Method, &str, u32, &[&str]); 12] = [
    (Method::GET, "/api/v3/account", 20, &["omitZeroBalances"]),
    (Method::GET, "/api/v3/account/commission", 20, &["symbol"]),
    (Method::GET, "/api/v3/rateLimit/order", 40, &[]),
    (Method::GET, "/sapi/v1/account/apiRestrictions", 1, &[]),
    (Method::GET, "/sapi/v1/account/apiTradingStatus", 1, &[]),
    (Method::GET, "/sapi/v1/account/status", 1, &[]),
    (Method::GET, "/sapi/v1/asset/tradeFee", 1, &["symbol"]),
    (Method::GET, "/sapi/v1/capital/config/getall", 10, &[]),
    (Method::GET, "/sapi/v1/margin/allPairs", 1, &["symbol"]),
    (Method::GET, "/sapi/v1/margin/isolated/allPairs", 10, &["symbol"]),
    (Method::GET, "/sapi/v1/spot/delist-schedule", 100, &[]),
    (Method::POST, "/sapi/v3/asset/getUserAsset", 5, &["asset", "needBtcValuation"]),
];

/// Returns the method and the weight of a read. Fails if the table lacks its path or one of its parameters.
fn listed(read: &RawRead) -> Result<(Method, u32), UnlistedRead> {
    let Some((method, _, weight, allowed)) = READS.iter().find(|(_, path, ..)| *path == read.path) else {
        return Err(UnlistedRead::Path(read.path.clone()));
    };

    for name in read.parameters.keys() {
        if !allowed.contains(&name.as_str()) {
            return Err(UnlistedRead::Parameter(name.clone()));
        }
    }
    Ok((method.clone(), *weight))
}

impl Relay for Account {
    fn relay_cost(&self, read: &RawRead) -> Result<u32, UnlistedRead> {
        listed(read).map(|(_, weight)| weight)
    }

    fn relay<'a>(&'a self, read: &'a RawRead) -> Read<'a, RawAnswer> {
        Box::pin(async move {
            // The table is checked here too, so that no caller can have an unlisted read signed.
            let (method, _) = listed(read)
                .map_err(|unlisted| ReadError { message: unlisted.to_string(), signal: Signal::None })?;

            let parameters =
                read.parameters.iter().map(|(name, value)| (name.as_str(), value.clone())).collect();
            let build = || request(method, &read.path, &self.query_with_time(parameters)?, Some(&self.key));
            self.transport.read_raw(&read.path, build).await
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
        let purpose = if path.starts_with(wallet::PREFIX) { Purpose::Wallet } else { Purpose::Query };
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
