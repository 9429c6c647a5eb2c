//! The [`Relay`] of USD-M futures, with the table of the reads that a leader signs for bots.

use hyper::Method;
use tokio::sync::broadcast;

use super::account::Account;
use crate::binance::relay::{ListedRead, listed};
use crate::queries::Read;
use crate::relay::{BalanceEvent, RawAnswer, RawRead, Relay, UnlistedRead};

/// Binance has removed this parameter of the income. Bots still send it, so it is accepted and not passed on.
const PAGE: &str = "page";

/// Several of these paths change a setting under POST, so the method must stay GET. A weight that depends on
/// the parameters is the greater one.
static READS: [ListedRead; 18] = [
    (Method::GET, "/fapi/v1/accountConfig", 5, &[]),
    (Method::GET, "/fapi/v1/adlQuantile", 5, &["symbol"]),
    (Method::GET, "/fapi/v1/apiTradingStatus", 10, &["symbol"]),
    (Method::GET, "/fapi/v1/commissionRate", 20, &["symbol"]),
    (Method::GET, "/fapi/v1/feeBurn", 30, &[]),
    (Method::GET, "/fapi/v1/income", 30, &["symbol", "incomeType", "startTime", "endTime", PAGE, "limit"]),
    (Method::GET, "/fapi/v1/leverageBracket", 1, &["symbol"]),
    (Method::GET, "/fapi/v1/multiAssetsMargin", 30, &[]),
    (Method::GET, "/fapi/v1/positionMargin/history", 1, &["symbol", "type", "startTime", "endTime", "limit"]),
    (Method::GET, "/fapi/v1/positionSide/dual", 30, &[]),
    (Method::GET, "/fapi/v1/rateLimit/order", 1, &[]),
    (Method::GET, "/fapi/v1/symbolConfig", 5, &["symbol"]),
    (Method::GET, "/fapi/v2/account", 5, &[]),
    (Method::GET, "/fapi/v2/balance", 5, &[]),
    (Method::GET, "/fapi/v2/positionRisk", 5, &["symbol"]),
    (Method::GET, "/fapi/v3/account", 5, &[]),
    (Method::GET, "/fapi/v3/balance", 5, &[]),
    (Method::GET, "/fapi/v3/positionRisk", 5, &["symbol"]),
];

impl Relay for Account {
    fn relay_cost(&self, read: &RawRead) -> Result<u32, UnlistedRead> {
        listed(&READS, read).map(|(_, weight)| weight)
    }

    fn shows_holdings(&self, read: &RawRead) -> bool {
        ["/account", "/balance", "/positionRisk"].iter().any(|name| read.path.ends_with(*name))
    }

    fn relay<'a>(&'a self, read: &'a RawRead) -> Read<'a, RawAnswer> {
        let mut read = read.clone();
        read.parameters.remove(PAGE);
        Box::pin(async move { self.session.relay(&READS, &read).await })
    }

    fn balance_events(&self) -> broadcast::Receiver<BalanceEvent> {
        self.session.balance_events.subscribe()
    }
}
