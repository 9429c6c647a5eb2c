//! The [`Relay`] of Binance Spot, with the table of the reads that a leader signs for bots.

use hyper::Method;
use tokio::sync::broadcast;

use super::account::Account;
use crate::binance::relay::{ListedRead, listed};
use crate::queries::Read;
use crate::relay::{BalanceEvent, RawAnswer, RawRead, Relay, UnlistedRead};

/// The wallet has rate limits of its own, so its weights only bound the share of a strategy.
static READS: [ListedRead; 12] = [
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

impl Relay for Account {
    fn relay_cost(&self, read: &RawRead) -> Result<u32, UnlistedRead> {
        listed(&READS, read).map(|(_, weight)| weight)
    }

    fn shows_holdings(&self, read: &RawRead) -> bool {
        matches!(read.path.as_str(), "/api/v3/account" | "/sapi/v3/asset/getUserAsset")
    }

    fn relay<'a>(&'a self, read: &'a RawRead) -> Read<'a, RawAnswer> {
        Box::pin(self.session.relay(&READS, read))
    }

    fn balance_events(&self) -> broadcast::Receiver<BalanceEvent> {
        self.session.balance_events.subscribe()
    }
}
