//! Tests of balances: findings, transfers, and watched direct accounts.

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

use crate::harness::{Harness, name};
use crate::symbols::{symbol, within};

impl Harness {
    pub(crate) async fn balances(&self) -> Balances {
        self.leading().await.local().trading().balances.get(&name("main")).cloned().unwrap_or_default()
    }

    /// Returns the amount of each finding.
    pub(crate) async fn findings(&self) -> BTreeMap<Asset, Total> {
        self.balances()
            .await
            .findings
            .into_iter()
            .map(|(asset, it)| (asset, it.difference.amount()))
            .collect()
    }

    pub(crate) async fn accept_findings(&self) {
        for finding in self.balances().await.findings.into_values() {
            let accept = TradingAction::AcceptFinding { id: finding.id, audit: Box::new(audit()) };
            self.propose(Action::Trading(Box::new(accept))).await;
        }
    }

    pub(crate) async fn deposit(&self, asset: &str, amount: &str) {
        self.operate("POST", "/deposit", json!({"asset": asset, "amount": amount})).await;
    }
}

#[tokio::test(start_paused = true)]
async fn reported_transfer_is_no_finding() {
    let harness = Harness::with_slow_heartbeat(json!({}), 1).await;
    harness.deposit("USDT", "-250.5").await;
    sleep(Duration::from_secs(90)).await;
    let balances = harness.balances().await;
    let usdt = balances.of(&name("USDT"));
    assert_eq!((usdt.transfers, usdt.expected()), (name("-250.5"), usdt.actual));
    assert_eq!((balances.transfers.len(), balances.findings.len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn finding_follows_soon_after_read_lag() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.lose_events().await;
    harness.deposit("USDT", "-9").await;
    harness.kill_leader().await;
    harness.reconciled().await;
    within(15, "it is found", async || !harness.findings().await.is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn finding_stops_account_until_accepted() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.configure(|draft| draft.accounts[0].on_difference = OnDifference::CancelOnly).await;
    harness.lose_events().await;
    harness.deposit("USDT", "-900").await;
    within(90, "the finding", async || harness.findings().await == [(name("USDT"), name("-900"))].into())
        .await;
    harness.kill_leader().await;
    harness.reconciled().await;
    assert_eq!(harness.refusal(&symbol(3), Side::Buy, "1").await, BlockCause::Difference);

    harness.accept_findings().await;
    harness.rest_in(&symbol(3)).await;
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

#[tokio::test(start_paused = true)]
async fn finding_is_exact_amid_equal_fills() {
    let harness =
        Harness::with_slow_heartbeat(json!({"memory_lag_ms": 10_000, "database_lag_ms": 10_000}), 5).await;
    let lose = json!({"on": "event", "do": "lose"});
    for second in 0..90 {
        if second == 15 {
            harness.operate("POST", "/faults", json!({ "faults": [lose] })).await;
            harness.deposit("USDT", "-123.45").await;
        }
        harness.trade_by_hand(&symbol(3), false).await;
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(harness.findings().await, [(name("USDT"), name("-123.45"))].into());
}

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
        harness.trade_by_hand(&symbol(3), false).await;
        sleep(Duration::from_secs(90)).await;
        assert_eq!(harness.position(&symbol(3)).await, name(position));
    }
    assert_eq!(harness.findings().await, [].into());
}
