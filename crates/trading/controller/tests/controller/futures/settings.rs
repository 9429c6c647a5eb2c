//! Settings of a futures account that differ from the desk.
//!
//! The desk has a leverage of 20, cross margin and one-way mode. A difference is a *restriction*: only
//! reducing orders pass.

use std::time::Duration;

use controller::NoteKind;
use domain::trading::BlockCause;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::harness::{SYMBOL, exit};
use crate::harness::{Harness, parse, refusal_reasons};
use crate::symbols::{symbol, within};

/// Waits at most `seconds` until [`SYMBOL`] is restricted for this cause, or with `None` is free.
async fn until_restriction(harness: &Harness, seconds: u64, cause: Option<BlockCause>) {
    within(seconds, "the restriction", async || harness.restriction(SYMBOL).await == cause).await;
}

#[tokio::test(start_paused = true)]
async fn changed_leverage_limits_its_symbol() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    sleep(Duration::from_secs(20)).await;
    harness.call_simulator("POST", "/futures/account", json!({"symbol": SYMBOL, "leverage": 7})).await;
    until_restriction(&harness, 1, Some(BlockCause::Settings)).await;

    let difference = harness.books().await.setting_differences[&Some(parse(SYMBOL))].to_string();
    assert!(difference.contains('7') && difference.contains("20"), "{difference}");
    assert_eq!(refusal_reasons(&harness.submit_with(|_| ()).await).len(), 1);
    harness.place_resting_with(exit).await;
    harness.place_resting_in(&symbol(4)).await;
    assert_eq!(harness.requests("POST /fapi/v1/leverage").await, 0, "only an operator changes a setting");

    // The desk can follow the exchange.
    harness.configure(|desk| desk.accounts[0].futures.as_mut().expect("futures").margin.leverage = 7).await;
    until_restriction(&harness, 4, None).await;
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn changed_margin_type_is_read_at_once() {
    let harness = Harness::one_way_futures().await;
    sleep(Duration::from_secs(20)).await;
    harness
        .call_simulator("POST", "/futures/account", json!({"symbol": SYMBOL, "margin_type": "ISOLATED"}))
        .await;
    until_restriction(&harness, 1, Some(BlockCause::Settings)).await;
}

/// The margin type changes during a failover, and the read of the settings takes 3 s. The account must wait
/// for it, and open with the restriction.
#[tokio::test(start_paused = true)]
async fn settings_are_compared_before_account_opens() {
    let mut harness = Harness::one_way_futures().await;
    harness.kill_leader().await;
    harness
        .call_simulator("POST", "/futures/account", json!({"symbol": SYMBOL, "margin_type": "ISOLATED"}))
        .await;
    harness.fault_of("GET", "/fapi/v1/symbolConfig", json!({"hang": {"ms": 3_000, "executed": true}})).await;
    harness.until_reconciled().await;
    assert_eq!(harness.restriction(SYMBOL).await, Some(BlockCause::Settings));
}

/// A change of the position mode has no event, so the read every 300 s must find it. While it differs, the
/// reads are frequent.
#[tokio::test(start_paused = true)]
async fn silent_change_of_mode_is_found() {
    let harness = Harness::one_way_futures().await;
    sleep(Duration::from_secs(20)).await;
    harness.call_simulator("POST", "/futures/account", json!({"hedge_mode": true})).await;
    until_restriction(&harness, 305, Some(BlockCause::Settings)).await;

    harness.call_simulator("POST", "/futures/account", json!({"hedge_mode": false})).await;
    until_restriction(&harness, 15, None).await;
}

/// A new leader cannot read the settings. It must still open the account, so that positions can be closed,
/// but refuse entries.
#[tokio::test(start_paused = true)]
async fn unreadable_settings_limit_to_reducing_orders() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    let refusal = json!({"answer": {"status": 400, "code": -1102, "msg": "no", "executed": false}});
    let fault =
        json!({"on": "request", "match": {"path": "/fapi/v1/symbolConfig"}, "count": null, "do": refusal});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    harness.kill_leader().await;
    harness.until_reconciled().await;

    let difference = harness.books().await.setting_differences[&None].to_string();
    assert!(difference.starts_with("the settings cannot be read"), "{difference}");
    assert!(harness.note_text(NoteKind::SettingsUnread).await.is_some());
    assert_eq!(refusal_reasons(&harness.submit_with(|_| ()).await).len(), 1);
    harness.place_resting_with(exit).await;

    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    until_restriction(&harness, 6, None).await;
}
