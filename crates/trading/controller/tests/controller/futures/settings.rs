//! Settings of a futures account that differ from the desk.

use std::time::Duration;

use controller::NoteKind;
use domain::trading::BlockCause;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::harness::{SYMBOL, exit};
use crate::harness::{Harness, name, refused};
use crate::symbols::{symbol, within};

async fn until_restriction(harness: &Harness, seconds: u64, cause: Option<BlockCause>) {
    within(seconds, "the restriction", async || harness.restriction(SYMBOL).await == cause).await;
}

#[tokio::test(start_paused = true)]
async fn changed_leverage_limits_its_symbol() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    sleep(Duration::from_secs(20)).await;
    harness.operate("POST", "/futures/account", json!({"symbol": SYMBOL, "leverage": 7})).await;
    until_restriction(&harness, 1, Some(BlockCause::Settings)).await;

    let difference = harness.books().await.setting_differences[&Some(name(SYMBOL))].to_string();
    assert!(difference.contains('7') && difference.contains("20"), "{difference}");
    assert_eq!(refused(&harness.submit_futures(|_| ()).await).len(), 1);
    harness.rest_futures(exit).await;
    harness.rest_in(&symbol(4)).await;
    assert_eq!(harness.requests("POST /fapi/v1/leverage").await, 0, "only an operator changes a setting");

    // The desk can follow the exchange.
    harness.configure(|desk| desk.accounts[0].futures.as_mut().expect("futures").margin.leverage = 7).await;
    until_restriction(&harness, 4, None).await;
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn settings_are_compared_before_account_opens() {
    let mut harness = Harness::one_way().await;
    harness.kill_leader().await;
    harness.operate("POST", "/futures/account", json!({"symbol": SYMBOL, "margin_type": "ISOLATED"})).await;
    harness.fault_of("GET", "/fapi/v1/symbolConfig", json!({"hang": {"ms": 3_000, "executed": true}})).await;
    harness.reconciled().await;
    assert_eq!(harness.restriction(SYMBOL).await, Some(BlockCause::Settings));
}

#[tokio::test(start_paused = true)]
async fn silent_change_of_mode_is_found() {
    let harness = Harness::one_way().await;
    sleep(Duration::from_secs(20)).await;
    harness.operate("POST", "/futures/account", json!({"hedge_mode": true})).await;
    until_restriction(&harness, 305, Some(BlockCause::Settings)).await;

    harness.operate("POST", "/futures/account", json!({"hedge_mode": false})).await;
    until_restriction(&harness, 15, None).await;
}

#[tokio::test(start_paused = true)]
async fn unreadable_settings_limit_to_reducing_orders() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    let refusal = json!({"answer": {"status": 400, "code": -1102, "msg": "no", "executed": false}});
    let fault =
        json!({"on": "request", "match": {"path": "/fapi/v1/symbolConfig"}, "count": null, "do": refusal});
    harness.operate("POST", "/faults", json!({"faults": [fault]})).await;
    harness.kill_leader().await;
    harness.reconciled().await;

    let difference = harness.books().await.setting_differences[&None].to_string();
    assert!(difference.starts_with("the settings cannot be read"), "{difference}");
    assert!(harness.note_text(NoteKind::SettingsUnread).await.is_some());
    assert_eq!(refused(&harness.submit_futures(|_| ()).await).len(), 1);
    harness.rest_futures(exit).await;

    harness.operate("DELETE", "/faults", Value::Null).await;
    until_restriction(&harness, 6, None).await;
}
