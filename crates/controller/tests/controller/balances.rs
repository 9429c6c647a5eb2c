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
use tokio::time::sleep;

use crate::desk::{Desk, name};
use crate::symbols::{symbol, within};
use crate::world::audit;

impl Desk {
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
    let desk = Desk::with_slow_heartbeat(json!({}), 1).await;
    desk.deposit("USDT", "-250.5").await;
    sleep(Duration::from_secs(90)).await;
    let balances = desk.balances().await;
    let usdt = balances.of(&name("USDT"));
    assert_eq!((usdt.transfers, usdt.expected()), (name("-250.5"), usdt.actual));
    assert_eq!((balances.transfers.len(), balances.findings.len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn finding_follows_soon_after_read_lag() {
    let mut desk = Desk::with_slow_heartbeat(json!({}), 5).await;
    desk.lose_events().await;
    desk.deposit("USDT", "-9").await;
    desk.kill_leader().await;
    desk.reconciled().await;
    within(15, "it is found", async || !desk.findings().await.is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn finding_stops_account_until_accepted() {
    let mut desk = Desk::with_slow_heartbeat(json!({}), 5).await;
    desk.configure(|draft| draft.accounts[0].on_difference = OnDifference::CancelOnly).await;
    desk.lose_events().await;
    desk.deposit("USDT", "-900").await;
    within(90, "the finding", async || desk.findings().await == [(name("USDT"), name("-900"))].into()).await;
    desk.kill_leader().await;
    desk.reconciled().await;
    assert_eq!(desk.refusal(&symbol(3), Side::Buy, "1").await, BlockCause::Difference);

    desk.accept_findings().await;
    desk.rest_in(&symbol(3)).await;
    sleep(Duration::from_secs(90)).await;
    assert_eq!(desk.findings().await, [].into());
}

#[tokio::test(start_paused = true)]
async fn finding_ends_when_balance_returns() {
    let desk = Desk::with_slow_heartbeat(json!({}), 1).await;
    desk.lose_events().await;
    desk.deposit("BTC", "0.00000001").await;
    within(90, "the finding", async || desk.findings().await.len() == 1).await;
    desk.deposit("BTC", "-0.00000001").await;
    within(90, "its end", async || desk.findings().await.is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn finding_is_exact_amid_equal_fills() {
    let desk =
        Desk::with_slow_heartbeat(json!({"memory_lag_ms": 10_000, "database_lag_ms": 10_000}), 5).await;
    let lose = json!({"on": "event", "do": "lose"});
    for second in 0..90 {
        if second == 15 {
            desk.operate("POST", "/faults", json!({ "faults": [lose] })).await;
            desk.deposit("USDT", "-123.45").await;
        }
        desk.trade_by_hand(&symbol(3), false).await;
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(desk.findings().await, [(name("USDT"), name("-123.45"))].into());
}

#[tokio::test(start_paused = true)]
async fn only_watched_direct_account_is_followed() {
    let desk = Desk::with_slow_heartbeat(json!({}), 5).await;
    for (watch, position) in [(false, "0"), (true, "1")] {
        desk.configure(|draft| {
            (draft.accounts[0].mode, draft.accounts[0].watch) = (AccountMode::Direct, watch)
        })
        .await;
        sleep(Duration::from_secs(5)).await;
        desk.trade_by_hand(&symbol(3), false).await;
        sleep(Duration::from_secs(90)).await;
        assert_eq!(desk.position(&symbol(3)).await, name(position));
    }
    assert_eq!(desk.findings().await, [].into());
}
