//! The verification of a Spot wallet's histories.

use std::time::Duration;

use controller::limits::WALLET_ENTRY_DELAY_MS_MAX;
use domain::limits::TRANSFERS_KEPT;
use domain::trading::Total;
use domain::trading::journal::List;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Harness, parse};
use crate::symbols::within;

/// Returns a desk whose opening is clearly over. The histories of the exchange have whole seconds.
async fn opened() -> Harness {
    let harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    sleep(Duration::from_secs(2)).await;
    harness
}

impl Harness {
    async fn miss(&self, mut change: Value) {
        change["events"] = json!(false);
        self.call_simulator("POST", "/wallet", change).await;
    }

    async fn miss_canceling_transfers(&self) {
        for kind in ["deposit", "withdrawal"] {
            self.miss(json!({"kind": kind, "asset": "USDT", "amount": "5000"})).await;
        }
    }

    async fn deposit_more_than_is_kept(&self) {
        for amount in 1..=TRANSFERS_KEPT + 1 {
            let deposit = json!({"kind": "deposit", "asset": "USDT", "amount": amount.to_string()});
            self.call_simulator("POST", "/wallet", deposit).await;
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn transferred_amounts(&self) -> Vec<Total> {
        let mut amounts = Vec::from_iter(self.balances().await.transfers.iter().map(|it| it.amount));
        amounts.sort();
        amounts
    }
}

#[tokio::test(start_paused = true)]
async fn canceling_transfers_are_booked_once() {
    let harness = opened().await;
    harness.miss(json!({"kind": "deposit", "asset": "USDT", "amount": "101"})).await;
    harness.miss(json!({"kind": "withdrawal", "asset": "USDT", "amount": "100", "fee": "1"})).await;

    for _ in 0..2 {
        harness.run_verification().await;
        assert_eq!(harness.transferred_amounts().await, [parse("-101"), parse("101")]);
    }
    harness.judge_books("").await;
}

/// The state keeps only the newest transfers. The first deposit has left it, and must not be booked again.
#[tokio::test(start_paused = true)]
async fn transfers_beyond_the_kept_ones_are_verified() {
    let harness = opened().await;
    harness.deposit_more_than_is_kept().await;
    harness.miss_canceling_transfers().await;

    for _ in 0..2 {
        harness.run_verification().await;
        let movements = harness.movements().await;
        let transfers = movements.iter().filter(|movement| movement.list() == Some(List::Wallet));
        assert_eq!(transfers.count(), TRANSFERS_KEPT + 3);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_file_leaves_later_transfers_verified() {
    let mut harness = opened().await;
    harness.deposit_more_than_is_kept().await;
    harness.lose_history().await;

    harness.skip_time(Duration::from_millis(WALLET_ENTRY_DELAY_MS_MAX as u64));
    sleep(Duration::from_secs(60)).await;
    harness.miss_canceling_transfers().await;
    harness.run_verification().await;

    let amounts = harness.transferred_amounts().await;
    assert_eq!((amounts.first(), amounts.last()), (Some(&parse("-5000")), Some(&parse("5000"))));
    assert!(!amounts.contains(&parse("1")), "the deposit in the lost file is not booked again");
    assert!(harness.journal_books().await.lists[&List::Wallet].doubt.is_some_and(|doubt| doubt.has_lost));
}

/// Convert can concern another wallet, so it is booked only to explain a difference.
#[tokio::test(start_paused = true)]
async fn convert_needs_a_difference() {
    let harness = opened().await;
    let convert = |from: (&str, &str), to: (&str, &str)| json!({"kind": "convert", "asset": from.0, "amount": from.1, "to_asset": to.0, "to_amount": to.1});
    harness.miss(convert(("USDT", "300"), ("ETH", "0.1"))).await;
    harness.miss(convert(("ETH", "0.1"), ("USDT", "300"))).await;

    harness.run_verification().await;
    assert_eq!(harness.transferred_amounts().await, []);
}

#[tokio::test(start_paused = true)]
async fn transfer_without_entry_is_marked() {
    let harness = opened().await;
    for (kind, amount) in [("deposit", "5"), ("reward", "7")] {
        let change = json!({"kind": kind, "asset": "USDT", "amount": amount, "events": true});
        harness.call_simulator("POST", "/wallet", change).await;
    }
    harness.run_verification().await;

    let marked = Vec::from_iter(harness.journal_books().await.event_only.iter().map(|it| it.amount));
    assert_eq!(marked, [parse("7")]);
    assert_eq!(harness.transferred_amounts().await, [parse("5"), parse("7")]);
}

#[tokio::test(start_paused = true)]
async fn late_entries_replace_accepted_findings() {
    for kind in ["deposit", "dividend"] {
        let harness = opened().await;
        let path = if kind == "deposit" {
            "/sapi/v1/capital/deposit/hisrec"
        } else {
            "/sapi/v1/asset/assetDividend"
        };
        let hidden = json!({"on": "request", "match": {"path": path}, "count": null, "do": {"rewrite": {"remove": ["amount"]}}});
        harness.call_simulator("POST", "/faults", json!({"faults": [hidden]})).await;
        harness.miss(json!({"kind": kind, "asset": "USDT", "amount": "5"})).await;

        within(120, "the finding", async || !harness.findings().await.is_empty()).await;
        harness.accept_findings().await;
        harness.clear_faults().await;
        harness.run_verification().await;

        assert_eq!(harness.transferred_amounts().await, [parse("5")], "{kind}");
        harness.judge_books(kind).await;
    }
}
