//! Stops of a futures account: one order in the log, and two ids at the exchange.

use std::time::Duration;

use domain::orders::report::Text;
use domain::orders::{OrderId, OrderType, PositionSide, Status, TimeInForce};
use domain::state::{LostStop, RiskProblem};
use domain::trading::futures::settings::PositionMode;
use domain::trading::protection::StopEnd;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::harness::{ALGO_ORDER, ORDER, SYMBOL, stop_loss};
use crate::harness::{Harness, authorized, name};
use crate::symbols::within;

/// Returns a harness with a long position, a stop for it, and a bid that the stop can hit.
async fn protected(settings: Value) -> (Harness, OrderId) {
    let mut harness = Harness::futures(PositionMode::OneWay, settings, 5).await;
    harness.trade(|_| ()).await;
    harness.quote("futures", SYMBOL, "BUY", "5", "89").await;
    let stop = harness.rest_futures(stop_loss).await;
    (harness, stop)
}

async fn trigger(harness: &Harness, stop: OrderId, fails: bool) {
    let trigger = json!({"symbol": SYMBOL, "client_algo_id": harness.client_order_id(stop), "fail": fails});
    harness.operate("POST", "/futures/trigger", trigger).await;
}

async fn assert_filled_once(harness: &Harness, stop: OrderId) {
    harness.until(stop, &[Status::Filled]).await;
    harness.assert_log_equals_ledger().await;

    let order = harness.order(stop).await;
    assert!(order.venue_stop_id().is_some() && order.venue_order_id().is_some());
    assert!(harness.leading().await.local().orders().iter().all(|order| !order.is_external()));
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Both).await, name("0"));
}

#[tokio::test(start_paused = true)]
async fn triggered_stop_is_one_order() {
    for fill_first in [false, true] {
        let (harness, stop) = protected(json!({"futures": {"fill_before_trigger_event": fill_first}})).await;
        trigger(&harness, stop, false).await;
        assert!(harness.until(stop, &[Status::Filled]).await < Duration::from_millis(100));
        assert_filled_once(&harness, stop).await;
    }
}

#[tokio::test(start_paused = true)]
async fn trigger_during_failover_precedes_opening() {
    let (mut harness, stop) = protected(json!({"round_trip_ms": 80})).await;
    harness.kill_leader().await;
    trigger(&harness, stop, false).await;
    within(10, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!((harness.status(stop).await, harness.fills(stop).await), (Status::Filled, 1));
    assert_filled_once(&harness, stop).await;
}

#[tokio::test(start_paused = true)]
async fn unseen_trigger_is_found_despite_lag() {
    let (harness, stop) = protected(json!({"memory_lag_ms": 8_000, "database_lag_ms": 2_000})).await;
    harness.lose_events().await;
    trigger(&harness, stop, false).await;
    assert_filled_once(&harness, stop).await;
}

#[tokio::test(start_paused = true)]
async fn cancel_follows_stop_to_triggered_order() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    let stop = harness
        .rest_futures(|intent| {
            stop_loss(intent);
            intent.order_type = OrderType::StopLossLimit;
            (intent.price, intent.time_in_force) = (Some(name("101")), Some(TimeInForce::Gtc));
        })
        .await;
    harness.lose_events().await;
    trigger(&harness, stop, false).await;

    harness.cancel(stop).await;
    assert!(harness.until(stop, &[Status::Canceled]).await < Duration::from_secs(5));
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn failed_trigger_expires_the_stop() {
    for loses_events in [false, true] {
        let (harness, stop) = protected(json!({})).await;
        if loses_events {
            harness.lose_events().await;
        }
        trigger(&harness, stop, true).await;
        harness.until(stop, &[Status::Expired]).await;
        harness.assert_log_equals_ledger().await;
    }
}

#[tokio::test(start_paused = true)]
async fn expired_trigger_is_a_lost_stop() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    let stop = harness.rest_futures(stop_loss).await;

    // The book has no bid.
    trigger(&harness, stop, false).await;
    harness.until(stop, &[Status::Expired]).await;
    assert_eq!(harness.order(stop).await.venue.ends.expired, Some(Text::new("INSUFFICIENT_LIQUIDITY")));

    let position = harness.order(stop).await.position_key();
    let lost = RiskProblem::StopLost { position, cause: LostStop::Ended(stop, StopEnd::AtExchange) };
    assert!(harness.leading().await.local().risk_problems(0).contains(&lost));
}

#[tokio::test(start_paused = true)]
async fn vanished_stop_holds_back_no_trade() {
    let (mut harness, stop) = protected(json!({})).await;
    sleep(Duration::from_secs(15)).await;
    harness.skip(Duration::from_secs(73 * 3_600));
    harness.lose_events().await;

    // The liquidation ends the stop, and the exchange lists its trade without finding its order.
    let not_found =
        json!({"answer": {"status": 400, "code": -2013, "msg": "Order does not exist.", "executed": false}});
    let fault =
        json!({"on": "request", "match": {"method": "GET", "path": ORDER}, "count": null, "do": not_found});
    harness.operate("POST", "/faults", json!({"faults": [fault]})).await;
    harness.operate("POST", "/futures/liquidate", json!({"symbol": SYMBOL})).await;
    harness.fail_over().await;

    harness.until(stop, &[Status::Canceled]).await;
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Both).await, name("0"));
}

#[tokio::test(start_paused = true)]
async fn lost_answer_to_stop_is_resolved() {
    for (fault, status) in [("drop_response", Status::Open), ("drop_request", Status::NeverPlaced)] {
        let mut harness = Harness::one_way().await;
        harness.trade(|_| ()).await;
        harness.lose_events().await;
        harness.fault_of("POST", ALGO_ORDER, json!(fault)).await;
        let stop = authorized(&harness.submit_futures(stop_loss).await);
        harness.until(stop, &[status]).await;
        harness.assert_log_equals_ledger().await;
    }
}

#[tokio::test(start_paused = true)]
async fn reducing_stop_outlasts_lease_and_cancel() {
    let (mut harness, stop) = protected(json!({})).await;
    harness.configure(|draft| draft.strategies[0].cancel_after_lease_loss_ms = Some(1_000)).await;
    let entry = harness.rest_futures(|_| ()).await;

    harness.release_lease().await;
    harness.until(entry, &[Status::Canceled]).await;
    harness.engage_and_cancel().await;
    sleep(Duration::from_secs(5)).await;

    assert_eq!(harness.status(stop).await, Status::Open);
    assert_eq!(harness.mass_cancel().await.kept_stops, [stop].into());
    harness.assert_log_equals_ledger().await;
}
