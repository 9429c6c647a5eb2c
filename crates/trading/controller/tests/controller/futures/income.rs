//! Income of a futures account: each row is booked once, and the wallet is exact.
//!
//! *Income* is whatever changes the wallet without a trade, such as funding. The leader reads it when an
//! event announces some, and again after the read lag. Some tests first sleep until the reads of the
//! take-over are over.

use std::time::Duration;

use controller::NoteKind;
use domain::trading::Total;
use serde_json::json;
use tokio::time::sleep;

use super::harness::SYMBOL;
use crate::harness::{Harness, parse};
use crate::symbols::within;

async fn pay_funding(harness: &Harness) {
    harness.call_simulator("POST", "/futures/funding", json!({"symbol": SYMBOL, "rate": "0.00012345"})).await;
}

/// Returns the sum of the income in the log.
async fn income(harness: &Harness) -> Total {
    harness.balances().await.of(&parse("USDT")).transfers
}

#[tokio::test(start_paused = true)]
async fn event_prompts_read_of_funding() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    sleep(Duration::from_secs(20)).await;

    pay_funding(&harness).await;
    within(1, "the funding", async || income(&harness).await < Total::ZERO).await;
    harness.assert_log_equals_ledger().await;
}

/// The funding of both legs of a hedge has one id.
#[tokio::test(start_paused = true)]
async fn rows_with_one_id_count_once_each() {
    let harness = Harness::one_way_futures().await;
    sleep(Duration::from_secs(2)).await;
    let one_id = json!({"rewrite": {"set": {"tranId": 7}}});
    let fault = json!({"on": "request", "match": {"path": "/fapi/v1/income"}, "count": null, "do": one_id});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    for amount in ["-100", "30"] {
        let leg = json!({"type": "FUNDING_FEE", "amount": amount, "symbol": SYMBOL});
        harness.call_simulator("POST", "/futures/income", leg).await;
    }

    within(15, "both rows", async || income(&harness).await == parse("-70")).await;
    sleep(Duration::from_secs(70)).await;
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn special_funding_counts_in_the_profit() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    sleep(Duration::from_secs(2)).await;
    let dividend = json!({"type": "SPECIAL_FUNDING_FEE", "amount": "-100", "symbol": SYMBOL});
    harness.call_simulator("POST", "/futures/income", dividend).await;

    within(15, "the dividend", async || income(&harness).await == parse("-100")).await;
    let state = harness.leading().await.local();
    assert_eq!(
        state.trading().figures().position_sums().values().map(|sums| sums.income).sum::<Total>(),
        parse("-100")
    );
}

/// The list of income lags by 9 s, so the read that the event prompts misses the row. The read after the lag
/// must find it.
#[tokio::test(start_paused = true)]
async fn lagging_income_is_read_again() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    harness.call_simulator("POST", "/settings", json!({"database_lag_ms": 9_000})).await;
    sleep(Duration::from_secs(35)).await;

    pay_funding(&harness).await;
    within(11, "the funding", async || income(&harness).await < Total::ZERO).await;
}

/// Funding is paid at various times before each failover, and during it. A row that two leaders read must be
/// booked once.
#[tokio::test(start_paused = true)]
async fn funding_across_failovers_counts_once() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    for pause_s in [0, 5, 90] {
        pay_funding(&harness).await;
        sleep(Duration::from_secs(pause_s)).await;
        let killed = harness.kill_leader().await;
        pay_funding(&harness).await;
        harness.restart(killed).await;
        harness.until_reconciled().await;
    }
    harness.assert_log_equals_ledger().await;
    sleep(Duration::from_secs(60)).await;
    harness.assert_log_equals_ledger().await;
}

/// Hundreds of rows have the same time and amount, and differ only in their ids. None may be lost, also at
/// the end of a page.
#[tokio::test(start_paused = true)]
async fn equal_rows_of_one_millisecond_count() {
    let harness = Harness::one_way_futures().await;
    sleep(Duration::from_secs(20)).await;
    let reads = harness.requests("GET /fapi/v1/income").await;

    // The second burst fills a page together with the first.
    for (rows, sum) in [(200, "-2"), (900, "-11")] {
        for _ in 0..rows {
            let row = json!({"type": "FUNDING_FEE", "amount": "-0.01", "symbol": SYMBOL});
            harness.call_simulator("POST", "/futures/income", row).await;
        }
        harness.assert_log_equals_ledger().await;
        assert_eq!(income(&harness).await, parse(sum));
    }
    assert!(harness.requests("GET /fapi/v1/income").await - reads <= 6, "events share their reads");
}

/// Only the balance shows the transfer. The leader must read the income before it logs a finding.
#[tokio::test(start_paused = true)]
async fn income_without_event_is_no_finding() {
    let harness = Harness::one_way_futures().await;
    sleep(Duration::from_secs(20)).await;
    harness
        .call_simulator(
            "POST",
            "/futures/income",
            json!({"type": "TRANSFER", "amount": "-250.5", "events": false}),
        )
        .await;
    within(60, "the transfer", async || {
        assert_eq!(harness.findings().await, [].into());
        income(&harness).await == parse("-250.5")
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn unexplained_last_digit_is_a_finding() {
    let harness = Harness::one_way_futures().await;
    // No trade has this commission.
    harness
        .call_simulator("POST", "/futures/income", json!({"type": "COMMISSION", "amount": "-0.00000001"}))
        .await;
    within(90, "the finding", async || {
        harness.findings().await == [(parse("USDT"), parse("-0.00000001"))].into()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn unreadable_income_is_noted() {
    let harness = Harness::one_way_futures().await;
    let refusal = json!({"answer": {"status": 400, "code": -1102, "msg": "no", "executed": false}});
    let fault = json!({"on": "request", "match": {"path": "/fapi/v1/income"}, "count": null, "do": refusal});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;

    within(15, "the note", async || harness.note_text(NoteKind::IncomeUnread).await.is_some()).await;
    assert!(harness.is_all_open().await);
}
