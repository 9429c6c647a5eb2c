//! Changes of the wallet whose events were missed, and a wallet that refuses or fails.
//!
//! Before it logs a finding, the leader reads the *wallet's histories*, and books the entries that explain
//! the difference as transfers.

use std::time::Duration;

use controller::limits::WALLET_TIMEOUT;
use domain::trading::Total;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Harness, parse};
use crate::symbols::within;

impl Harness {
    /// Changes balances with an entry in the wallet's histories, and without an event.
    pub(crate) async fn change_wallet_unseen(&self, mut change: Value) {
        change["events"] = json!(false);
        self.call_simulator("POST", "/wallet", change).await;
    }

    /// Waits until the transfers of an asset have this sum. Fails at any finding.
    async fn until_transferred(&self, asset: &str, sum: &str) {
        within(90, "the transfers are booked", async || {
            assert_eq!(self.findings().await, [].into());
            self.balances().await.of(&parse(asset)).transfers == parse::<Total>(sum)
        })
        .await;
    }

    /// Makes every read of the history of deposits fail with this HTTP status.
    async fn fail_wallet(&self, status: u16) {
        let fault = json!({
            "on": "request",
            "match": {"path": "/sapi/v1/capital/deposit/hisrec"},
            "count": null,
            "do": {"answer": {"status": status, "executed": false}},
        });
        self.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    }
}

/// Returns a harness whose opening balances are older than the whole seconds in the histories.
async fn open() -> Harness {
    let harness = Harness::with_slow_heartbeat(json!({}), 1).await;
    sleep(Duration::from_secs(2)).await;
    harness
}

fn deposit(amount: &str) -> Value {
    json!({"kind": "deposit", "asset": "USDT", "amount": amount})
}

/// One deposit has its event. An equal one, a withdrawal with its fee and a conversion of dust have none. All
/// must be booked once: 100 + 100 − 30 − 1 = 169 USDT.
#[tokio::test(start_paused = true)]
async fn missed_transfers_explain_themselves() {
    let mut harness = open().await;
    harness.call_simulator("POST", "/wallet", deposit("100")).await;
    harness.until_transferred("USDT", "100").await;

    harness.kill_leader().await;
    harness.change_wallet_unseen(deposit("100")).await;
    harness
        .change_wallet_unseen(json!({"kind": "withdrawal", "asset": "USDT", "amount": "30", "fee": "1"}))
        .await;
    harness
        .change_wallet_unseen(
            json!({"kind": "dust", "asset": "BTC", "amount": "0.000004", "bnb": "0.0004", "fee": "0.00001"}),
        )
        .await;
    for (asset, sum) in [("USDT", "169"), ("BTC", "-0.000004"), ("BNB", "0.0004")] {
        harness.until_transferred(asset, sum).await;
    }
}

/// One transfer to the futures wallet has its event. An equal one, a trade by Convert and a dividend have
/// none. All must be booked once: −100 − 100 − 60 + 7 = −253 USDT.
#[tokio::test(start_paused = true)]
async fn transfers_convert_and_dividends_explain_themselves() {
    let harness = open().await;
    let transfer = json!({"kind": "transfer", "type": "MAIN_UMFUTURE", "asset": "USDT", "amount": "100"});
    harness.call_simulator("POST", "/wallet", transfer.clone()).await;
    harness.until_transferred("USDT", "-100").await;

    for change in [
        transfer,
        json!({"kind": "convert", "asset": "USDT", "amount": "60", "to_asset": "BTC", "to_amount": "0.001"}),
        json!({"kind": "dividend", "asset": "USDT", "amount": "7"}),
    ] {
        harness.change_wallet_unseen(change).await;
    }
    harness.until_transferred("USDT", "-253").await;
    harness.until_transferred("BTC", "0.001").await;
}

/// This reward is in none of the histories. The earlier deposit of the same amount must not explain it too.
#[tokio::test(start_paused = true)]
async fn booked_deposit_hides_no_equal_difference() {
    let harness = open().await;
    harness.change_wallet_unseen(deposit("100")).await;
    harness.until_transferred("USDT", "100").await;

    harness.change_wallet_unseen(json!({"kind": "reward", "asset": "USDT", "amount": "100"})).await;
    within(90, "the finding", async || harness.findings().await == [(parse("USDT"), parse("100"))].into())
        .await;
}

/// The wallet fails for a minute. The difference must wait for it, and never become a finding.
#[tokio::test(start_paused = true)]
async fn short_failure_of_wallet_delays_finding() {
    let harness = open().await;
    harness.fail_wallet(503).await;
    harness.change_wallet_unseen(deposit("100")).await;
    sleep(WALLET_TIMEOUT).await;

    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    harness.until_transferred("USDT", "100").await;
}

/// The wallet never answers, so the difference becomes a finding. Its errors must not reach the circuit
/// breaker.
#[tokio::test(start_paused = true)]
async fn refusing_wallet_stops_no_trading() {
    for status in [404, 429] {
        let mut harness = open().await;
        harness.fail_wallet(status).await;
        harness.change_wallet_unseen(deposit("100")).await;
        within(130, "the finding", async || harness.findings().await.len() == 1).await;
        assert_eq!(harness.breaker_phase().await, None, "{status}");
        harness.place_resting().await;
    }
}

#[tokio::test(start_paused = true)]
async fn late_history_ends_the_finding() {
    let mut harness = open().await;
    harness.fail_wallet(404).await;
    harness.change_wallet_unseen(deposit("100")).await;
    within(90, "the finding", async || harness.findings().await.len() == 1).await;

    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    // A new leader reads the histories without waiting for the interval.
    harness.kill_leader().await;
    within(70, "its end", async || harness.findings().await.is_empty()).await;
    harness.until_transferred("USDT", "100").await;
}
