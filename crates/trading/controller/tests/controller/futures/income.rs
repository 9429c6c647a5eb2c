//! Income of a futures account: each row is booked once, and the wallet is exact.

use std::time::Duration;

use controller::NoteKind;
use domain::trading::Total;
use serde_json::json;
use tokio::time::sleep;

use super::harness::SYMBOL;
use crate::harness::{Harness, name};
use crate::symbols::within;

async fn pay_funding(harness: &Harness) {
    harness.operate("POST", "/futures/funding", json!({"symbol": SYMBOL, "rate": "0.00012345"})).await;
}

async fn income(harness: &Harness) -> Total {
    harness.balances().await.of(&name("USDT")).transfers
}

#[tokio::test(start_paused = true)]
async fn event_prompts_read_of_funding() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    sleep(Duration::from_secs(20)).await;

    pay_funding(&harness).await;
    within(1, "the funding", async || income(&harness).await < Total::ZERO).await;
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn lagging_income_is_read_again() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    harness.operate("POST", "/settings", json!({"database_lag_ms": 9_000})).await;
    sleep(Duration::from_secs(35)).await;

    pay_funding(&harness).await;
    within(11, "the funding", async || income(&harness).await < Total::ZERO).await;
}

#[tokio::test(start_paused = true)]
async fn funding_across_failovers_counts_once() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    for pause_s in [0, 5, 90] {
        pay_funding(&harness).await;
        sleep(Duration::from_secs(pause_s)).await;
        let killed = harness.kill_leader().await;
        pay_funding(&harness).await;
        harness.restart(killed).await;
        harness.reconciled().await;
    }
    harness.assert_log_equals_ledger().await;
    sleep(Duration::from_secs(60)).await;
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn equal_rows_of_one_millisecond_count() {
    let harness = Harness::one_way().await;
    sleep(Duration::from_secs(20)).await;
    let reads = harness.requests("GET /fapi/v1/income").await;

    // The second burst fills a page together with the first.
    for (rows, sum) in [(200, "-2"), (900, "-11")] {
        for _ in 0..rows {
            let row = json!({"type": "FUNDING_FEE", "amount": "-0.01", "symbol": SYMBOL});
            harness.operate("POST", "/futures/income", row).await;
        }
        harness.assert_log_equals_ledger().await;
        assert_eq!(income(&harness).await, name(sum));
    }
    assert!(harness.requests("GET /fapi/v1/income").await - reads <= 6, "events share their reads");
}

#[tokio::test(start_paused = true)]
async fn income_without_event_is_no_finding() {
    let harness = Harness::one_way().await;
    sleep(Duration::from_secs(20)).await;
    harness
        .operate("POST", "/futures/income", json!({"type": "TRANSFER", "amount": "-250.5", "events": false}))
        .await;
    within(60, "the transfer", async || {
        assert_eq!(harness.findings().await, [].into());
        income(&harness).await == name("-250.5")
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn unexplained_last_digit_is_a_finding() {
    let harness = Harness::one_way().await;
    // No trade has this commission.
    harness.operate("POST", "/futures/income", json!({"type": "COMMISSION", "amount": "-0.00000001"})).await;
    within(90, "the finding", async || {
        harness.findings().await == [(name("USDT"), name("-0.00000001"))].into()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn unreadable_income_is_noted() {
    let harness = Harness::one_way().await;
    let refusal = json!({"answer": {"status": 400, "code": -1102, "msg": "no", "executed": false}});
    let fault = json!({"on": "request", "match": {"path": "/fapi/v1/income"}, "count": null, "do": refusal});
    harness.operate("POST", "/faults", json!({"faults": [fault]})).await;

    within(15, "the note", async || harness.note_text(NoteKind::IncomeUnread).await.is_some()).await;
    assert!(harness.is_all_open().await);
}
