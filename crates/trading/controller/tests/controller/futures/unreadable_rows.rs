//! A row of the exchange that cannot be read is a problem, and affects only its own symbol.

use std::time::Duration;

use controller::NoteKind;
use domain::orders::PositionSide;
use domain::trading::Subject;
use domain::{Action, Epoch, EpochShare};
use serde_json::json;
use testing::cluster::audit;
use tokio::time::sleep;

use super::harness::SYMBOL;
use crate::harness::{Harness, parse};
use crate::symbols::within;

/// Returns an account with a long position whose row has no valid entry price.
async fn with_unreadable_position() -> Harness {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;

    let rewrite = json!({"rewrite": {"set": {"entryPrice": "NaN"}}});
    let matched = json!({"path": "/fapi/v3/positionRisk"});
    let fault = json!({"on": "request", "match": matched, "count": null, "do": rewrite});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    harness
}

#[tokio::test(start_paused = true)]
async fn unreadable_position_closes_nothing() {
    let mut harness = with_unreadable_position().await;
    harness.fail_over().await;
    sleep(Duration::from_secs(60)).await;

    let note = harness.note_text(NoteKind::RowsUnreadable).await.unwrap();
    assert!(
        note.contains(&format!("a position in {SYMBOL} cannot be read")) && note.contains("NaN"),
        "{note}"
    );
    assert!(harness.is_all_open().await && harness.symbol_findings().await.is_empty());

    // The report must not agree on a position that was not compared.
    let books =
        harness.leading().await.local().trading().books().journals().values().next().cloned().unwrap();
    assert_eq!(books.compared.unwrap().pending_symbols, [parse(SYMBOL)].into());

    harness.call_simulator("DELETE", "/faults", json!(null)).await;
    within(35, "its end", async || harness.note_text(NoteKind::RowsUnreadable).await.is_none()).await;
}

#[tokio::test(start_paused = true)]
async fn flatten_closes_unreadable_position() {
    let harness = with_unreadable_position().await;
    harness.quote("futures", SYMBOL, "BUY", "10", "98").await;

    harness.flatten(Subject::All).await;
    within(3, "the close", async || harness.futures_position(SYMBOL, PositionSide::Both).await.is_zero())
        .await;
    assert_eq!(harness.until_flattened().await, [""; 0]);
}

/// The log cannot know the order, which may be one that the restore has lost.
#[tokio::test(start_paused = true)]
async fn unreadable_order_holds_restored_mass_cancel() {
    let harness = Harness::one_way_futures().await;
    let matched = json!({"path": "/fapi/v1/openOrders"});
    let rewrite = json!({"rewrite": {"set": {"origQty": "NaN"}}});
    let fault = json!({"on": "request", "match": matched, "count": null, "do": rewrite});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;

    let order = json!({"product": "futures", "symbol": SYMBOL, "side": "BUY", "type": "LIMIT",
        "timeInForce": "GTC", "quantity": "1", "price": "98"});
    harness.call_simulator("POST", "/orders", order).await;
    let audit = Box::new(audit());
    harness.propose(Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit }).await;
    within(35, "the note", async || harness.note_text(NoteKind::RowsUnreadable).await.is_some()).await;

    harness.engage_and_cancel().await;
    sleep(Duration::from_secs(60)).await;
    assert!(harness.is_all_open().await && !harness.mass_cancel().await.is_finished());

    harness.call_simulator("DELETE", "/faults", json!(null)).await;
    within(35, "its end", async || harness.mass_cancel().await.is_finished()).await;
}
