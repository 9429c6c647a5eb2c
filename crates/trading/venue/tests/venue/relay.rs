//! Tests the reads that a leader signs for bots.
//!
//! The Spot adapter signs only the paths and parameters in its table.

use serde_json::json;
use venue::{RawRead, UnlistedRead};

use crate::fixture::Fixture;

fn read(path: &str, parameters: &[(&str, &str)]) -> RawRead {
    let parameters = parameters.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    RawRead { path: path.into(), parameters }
}

#[tokio::test(start_paused = true)]
async fn listed_read_returns_any_answer() {
    let fixture = Fixture::new().await;
    let status = async |read| fixture.account.relay(&read).await.unwrap().status;
    assert_eq!(status(read("/api/v3/account", &[("omitZeroBalances", "true")])).await, 200);
    // A value cannot add a parameter.
    assert_eq!(status(read("/api/v3/account/commission", &[("symbol", "BTCUSDT&recvWindow=1")])).await, 400);
}

/// Neither an unlisted path, nor one that only begins like a listed one, nor an unlisted parameter may reach
/// the simulated exchange: its count of requests stays the same.
#[tokio::test(start_paused = true)]
async fn unlisted_read_is_never_sent() {
    let fixture = Fixture::new().await;
    let usage = async || fixture.operate("GET", "/usage", json!(null)).await;
    let before = usage().await;
    for path in ["/api/v3/openOrders", "/api/v3/account/../myTrades", "/api/v3/account?a=b"] {
        assert_eq!(fixture.account.relay_cost(&read(path, &[])), Err(UnlistedRead::Path(path.into())));
        fixture.account.relay(&read(path, &[])).await.unwrap_err();
    }
    fixture.account.relay(&read("/api/v3/account", &[("timestamp", "1")])).await.unwrap_err();
    assert_eq!(usage().await, before);
}
