//! The countdown: the exchange cancels the orders only if the cluster has failed.
//!
//! The leader renews the countdown four times in its span, with one request for each of the desk's five
//! symbols.

use std::time::Duration;

use controller::NoteKind;
use domain::orders::Status;
use serde_json::json;
use tokio::time::sleep;

use crate::harness::Harness;
use crate::symbols::within;

const COUNTDOWN: &str = "POST /fapi/v1/countdownCancelAll";

/// Returns a harness with a resting order, and a countdown of a minute in its five symbols.
async fn with_countdown() -> Harness {
    let mut harness = Harness::one_way_futures().await;
    harness.place_resting_with(|_| ()).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(harness.requests(COUNTDOWN).await, 0, "it is off by default");

    harness
        .configure(|desk| desk.accounts[0].futures.as_mut().expect("futures").countdown_ms = Some(60_000))
        .await;
    within(1, "the countdown", async || harness.requests(COUNTDOWN).await == 5).await;
    harness
}

async fn is_resting(harness: &Harness) -> bool {
    harness.ledger_rows("orders").await[0]["status"] == "NEW"
}

#[tokio::test(start_paused = true)]
async fn failovers_cancel_nothing() {
    let mut harness = with_countdown().await;
    sleep(Duration::from_secs(62)).await;
    assert_eq!(harness.requests(COUNTDOWN).await, 5 * 5, "four renewals in a span");

    for _ in 0..6 {
        harness.fail_over().await;
        sleep(Duration::from_secs(12)).await;
    }
    assert!(is_resting(&harness).await);
}

/// Both followers are killed. The leader must send nothing after the first five requests, so that the
/// exchange cancels the order.
#[tokio::test(start_paused = true)]
async fn leader_without_quorum_renews_nothing() {
    let mut harness = with_countdown().await;
    let leader = harness.cluster.leader().await;
    let followers = (1..=3).filter(|node| *node != leader);
    for node in followers.clone() {
        harness.cluster.kill(node).await;
    }

    sleep(Duration::from_secs(62)).await;
    assert_eq!((harness.requests(COUNTDOWN).await, is_resting(&harness).await), (5, false));

    for node in followers {
        harness.restart(node).await;
    }
    harness.assert_log_equals_ledger().await;
}

/// The countdown leaves the desk file. Five more requests must end it, or it would run out and cancel the
/// order.
#[tokio::test(start_paused = true)]
async fn removed_countdown_is_ended() {
    let mut harness = with_countdown().await;
    harness.configure(|_| ()).await;
    let order = harness.place_resting_with(|_| ()).await;
    sleep(Duration::from_secs(90)).await;
    assert_eq!((harness.requests(COUNTDOWN).await, harness.status(order).await), (10, Status::Open));
}

/// The leader dies before the exchange has got its end of the countdown. The next leader has never renewed
/// one, and must end it all the same.
#[tokio::test(start_paused = true)]
async fn new_leader_ends_removed_countdown() {
    let mut harness = with_countdown().await;
    sleep(Duration::from_secs(2)).await;
    let lost = json!({"on": "request", "match": {"path": "/fapi/v1/countdownCancelAll"}, "count": null, "do": "drop_request"});
    harness.call_simulator("POST", "/faults", json!({"faults": [lost]})).await;
    harness.configure(|_| ()).await;

    harness.kill_leader().await;
    harness.call_simulator("DELETE", "/faults", json!(null)).await;
    sleep(Duration::from_secs(65)).await;
    assert!(is_resting(&harness).await);
}

#[tokio::test(start_paused = true)]
async fn failed_renewal_is_noted_and_repeated() {
    let harness = with_countdown().await;
    sleep(Duration::from_secs(1)).await;
    harness.fault_of("POST", "/fapi/v1/countdownCancelAll", json!("drop_request")).await;
    within(20, "the note", async || harness.note_text(NoteKind::CountdownFailed).await.is_some()).await;
    within(6, "its end", async || harness.note_text(NoteKind::CountdownFailed).await.is_none()).await;
}
