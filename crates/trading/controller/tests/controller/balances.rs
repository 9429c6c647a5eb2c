//! Tests of balances: findings, transfers, and watched direct accounts.
//!
//! The simulator reports a deposit only by an event, so one that is made while events are lost has no
//! explanation.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::orders::Side;
use domain::trading::account::{AccountMode, OnDifference};
use domain::trading::balance::Balances;
use domain::trading::command::TradingAction;
use domain::trading::{BlockCause, Total};
use domain::{Action, Asset};
use serde_json::json;
use testing::cluster::audit;
use tokio::time::sleep;

use crate::harness::{Harness, parse};
use crate::symbols::{symbol, within};

impl Harness {
    pub(crate) async fn balances(&self) -> Balances {
        self.leading()
            .await
            .local()
            .trading()
            .books()
            .balances_of(&parse("main"))
            .cloned()
            .unwrap_or_default()
    }

    /// Returns the amount of each finding.
    pub(crate) async fn findings(&self) -> BTreeMap<Asset, Total> {
        self.balances()
            .await
            .findings
            .into_iter()
            .map(|(asset, finding)| (asset, finding.difference.amount()))
            .collect()
    }

    pub(crate) async fn accept_findings(&self) {
        for finding in self.balances().await.findings.into_values() {
            let accept = TradingAction::AcceptFinding { id: finding.id, audit: Box::new(audit()) };
            self.propose(Action::Trading(Box::new(accept))).await;
        }
    }

    /// Changes a balance at the exchange; a negative amount is a withdrawal. It sends an event, and leaves no
    /// entry in the wallet's histories.
    pub(crate) async fn deposit(&self, asset: &str, amount: &str) {
        self.call_simulator("POST", "/deposit", json!({"asset": asset, "amount": amount})).await;
    }
}

/// The event of a withdrawal arrives, so the log books it as a transfer, and later comparisons agree.
#[tokio::test(start_paused = true)]
async fn reported_transfer_is_no_finding() {
    let harness = Harness::with_slow_heartbeat(json!({}), 1).await;
    harness.deposit("USDT", "-250.5").await;
    sleep(Duration::from_secs(90)).await;
    let balances = harness.balances().await;
    let usdt = balances.of(&parse("USDT"));
    assert_eq!((usdt.transfers, usdt.expected()), (parse("-250.5"), usdt.actual));
    assert_eq!((balances.transfers.len(), balances.findings.len()), (1, 0));
}

/// A new leader sees an unexplained balance at its first comparison. It must log the finding once the read
/// lag of 10 s has passed, and not wait for its next regular comparison.
#[tokio::test(start_paused = true)]
async fn finding_follows_soon_after_read_lag() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.lose_events().await;
    harness.deposit("USDT", "-9").await;
    harness.kill_leader().await;
    harness.until_reconciled().await;
    within(15, "it is found", async || !harness.findings().await.is_empty()).await;
}

/// With `on_difference = cancel-only` a finding refuses new orders, also after a failover. Once it is
/// accepted, orders pass and it does not return.
#[tokio::test(start_paused = true)]
async fn finding_stops_account_until_accepted() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.configure(|draft| draft.accounts[0].on_difference = OnDifference::CancelOnly).await;
    harness.lose_events().await;
    harness.deposit("USDT", "-900").await;
    within(90, "the finding", async || harness.findings().await == [(parse("USDT"), parse("-900"))].into())
        .await;
    harness.kill_leader().await;
    harness.until_reconciled().await;
    assert_eq!(harness.submit_blocked(&symbol(3), Side::Buy, "1").await, BlockCause::Difference);

    harness.accept_findings().await;
    harness.place_resting_in(&symbol(3)).await;
    sleep(Duration::from_secs(90)).await;
    assert_eq!(harness.findings().await, [].into());
}

#[tokio::test(start_paused = true)]
async fn finding_ends_when_balance_returns() {
    let harness = Harness::with_slow_heartbeat(json!({}), 1).await;
    harness.lose_events().await;
    harness.deposit("BTC", "0.00000001").await;
    within(90, "the finding", async || harness.findings().await.len() == 1).await;
    harness.deposit("BTC", "-0.00000001").await;
    within(90, "its end", async || harness.findings().await.is_empty()).await;
}

/// The account trades every second while queries lag by 10 s, so no balance ever equals the log's latest. One
/// withdrawal loses its event. The finding must have exactly its amount, and not that plus some fills.
#[tokio::test(start_paused = true)]
async fn finding_is_exact_amid_equal_fills() {
    let harness =
        Harness::with_slow_heartbeat(json!({"memory_lag_ms": 10_000, "database_lag_ms": 10_000}), 5).await;
    let lose = json!({"on": "event", "do": "lose"});
    for second in 0..90 {
        if second == 15 {
            harness.call_simulator("POST", "/faults", json!({ "faults": [lose] })).await;
            harness.deposit("USDT", "-123.45").await;
        }
        harness.buy_by_hand(&symbol(3)).await;
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(harness.findings().await, [(parse("USDT"), parse("-123.45"))].into());
}

/// The bots of a direct account send their own orders. A purchase by hand of 1 must reach the log only with
/// `watch`.
#[tokio::test(start_paused = true)]
async fn only_watched_direct_account_is_followed() {
    let harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    for (watch, position) in [(false, "0"), (true, "1")] {
        harness
            .configure(|draft| {
                (draft.accounts[0].mode, draft.accounts[0].watch) = (AccountMode::Direct, watch)
            })
            .await;
        sleep(Duration::from_secs(5)).await;
        harness.buy_by_hand(&symbol(3)).await;
        sleep(Duration::from_secs(90)).await;
        assert_eq!(harness.position(&symbol(3)).await, parse(position));
    }
    assert_eq!(harness.findings().await, [].into());
}
