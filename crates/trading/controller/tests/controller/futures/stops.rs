//! Stops of a futures account: one order in the log, and two ids at the exchange.
//!
//! A stop rests under an id of its own. When it triggers, the exchange places an ordinary order under a
//! second id.

use std::time::Duration;

use domain::desk::protection::LostStop;
use domain::desk::status::{self, RiskProblem};
use domain::orders::report::Text;
use domain::orders::{OrderId, OrderType, PositionSide, Status, StopKind, TimeInForce};
use domain::trading::futures::settings::PositionMode;
use domain::trading::protection::StopEnd;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::harness::{ALGO_ORDER, ORDER, SYMBOL, exit, stop_loss};
use crate::harness::{Harness, authorized_order, parse};
use crate::symbols::within;

/// Returns a harness with a long position, a stop for it, and a bid that the stop can hit.
async fn protected(settings: Value) -> (Harness, OrderId) {
    let mut harness = Harness::futures(PositionMode::OneWay, settings, 5).await;
    harness.place_and_fill_with(|_| ()).await;
    harness.quote("futures", SYMBOL, "BUY", "5", "89").await;
    let stop = harness.place_resting_with(stop_loss).await;
    (harness, stop)
}

/// Makes the exchange trigger a stop. With `fails`, it refuses the order that the stop would place.
async fn trigger(harness: &Harness, stop: OrderId, fails: bool) {
    let trigger = json!({"symbol": SYMBOL, "client_algo_id": harness.client_order_id(stop), "fail": fails});
    harness.call_simulator("POST", "/futures/trigger", trigger).await;
}

/// Waits until the stop is filled and has closed the position. Fails if its triggered order was booked as an
/// external one.
async fn assert_filled_once(harness: &Harness, stop: OrderId) {
    harness.until_status(stop, &[Status::Filled]).await;
    harness.assert_log_equals_ledger().await;

    let order = harness.order(stop).await;
    assert!(order.venue_stop_id().is_some() && order.venue_order_id().is_some());
    assert!(harness.leading().await.local().orders().iter().all(|order| !order.is_external()));
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Both).await, parse("0"));
}

/// The fill of the triggered order can arrive before the event that links it to its stop.
#[tokio::test(start_paused = true)]
async fn triggered_stop_is_one_order() {
    for fill_first in [false, true] {
        let (harness, stop) = protected(json!({"futures": {"fill_before_trigger_event": fill_first}})).await;
        trigger(&harness, stop, false).await;
        assert!(harness.until_status(stop, &[Status::Filled]).await < Duration::from_millis(100));
        assert_filled_once(&harness, stop).await;
    }
}

/// The stop triggers while no node leads. The log must have its fill by the time that the symbol takes orders
/// again.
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

/// A stop-limit triggers unseen, and its order rests. The cancel finds no stop, and must then cancel that
/// order.
#[tokio::test(start_paused = true)]
async fn cancel_follows_stop_to_triggered_order() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    let stop = harness
        .place_resting_with(|intent| {
            stop_loss(intent);
            intent.order_type = OrderType::StopLossLimit;
            (intent.price, intent.time_in_force) = (Some(parse("101")), Some(TimeInForce::Gtc));
        })
        .await;
    harness.lose_events().await;
    trigger(&harness, stop, false).await;

    harness.cancel(stop).await;
    assert!(harness.until_status(stop, &[Status::Canceled]).await < Duration::from_secs(5));
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn failed_trigger_expires_the_stop() {
    for loses_events in [false, true] {
        let (harness, stop) = protected(json!({})).await;
        if loses_events {
            harness.lose_events().await;
        }
        // `true` makes the exchange refuse the order of the stop.
        trigger(&harness, stop, true).await;
        harness.until_status(stop, &[Status::Expired]).await;
        harness.assert_log_equals_ledger().await;
    }
}

/// The stop triggers, but its market order expires unfilled. The position is unprotected, which
/// `tenure status` must show.
#[tokio::test(start_paused = true)]
async fn expired_trigger_is_a_lost_stop() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    let stop = harness.place_resting_with(stop_loss).await;

    // The book has no bid.
    trigger(&harness, stop, false).await;
    harness.until_status(stop, &[Status::Expired]).await;
    assert_eq!(harness.order(stop).await.venue.ends.expired, Some(Text::new("INSUFFICIENT_LIQUIDITY")));

    let position = harness.order(stop).await.position_key();
    let lost = RiskProblem::StopLost { position, cause: LostStop::Ended(stop, StopEnd::AtExchange) };
    assert!(status::risk_problems(harness.leading().await.local().desk(), 0).contains(&lost));
}

/// The exchange drops a stop that is over three days old when it closes. The trade of an unknown order could
/// be that stop's, and the stop can end only after its symbol's trades are read. Neither may wait for the
/// other for ever.
#[tokio::test(start_paused = true)]
async fn vanished_stop_holds_back_no_trade() {
    let (mut harness, stop) = protected(json!({})).await;
    sleep(Duration::from_secs(15)).await;
    harness.skip_time(Duration::from_secs(73 * 3_600));
    harness.lose_events().await;

    // The liquidation ends the stop, and the exchange lists its trade without finding its order.
    let not_found =
        json!({"answer": {"status": 400, "code": -2013, "msg": "Order does not exist.", "executed": false}});
    let fault =
        json!({"on": "request", "match": {"method": "GET", "path": ORDER}, "count": null, "do": not_found});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    harness.call_simulator("POST", "/futures/liquidate", json!({"symbol": SYMBOL})).await;
    harness.fail_over().await;

    harness.until_status(stop, &[Status::Canceled]).await;
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Both).await, parse("0"));
}

#[tokio::test(start_paused = true)]
async fn lost_answer_to_stop_is_resolved() {
    for (fault, status) in [("drop_response", Status::Open), ("drop_request", Status::NeverPlaced)] {
        let mut harness = Harness::one_way_futures().await;
        harness.place_and_fill_with(|_| ()).await;
        harness.lose_events().await;
        harness.fault_of("POST", ALGO_ORDER, json!(fault)).await;
        let stop = authorized_order(&harness.submit_with(stop_loss).await);
        harness.until_status(stop, &[status]).await;
        harness.assert_log_equals_ledger().await;
    }
}

/// The event of a trailing stop has neither its delta nor its activation price. The next comparison is 28 s
/// away, and without a position no poll asks for the stop.
#[tokio::test(start_paused = true)]
async fn unknown_stop_is_queried_at_once() {
    let harness = Harness::one_way_futures().await;
    sleep(Duration::from_secs(12)).await;

    let stop = json!({"product": "futures", "algoType": "CONDITIONAL", "symbol": SYMBOL, "side": "SELL",
        "type": "TRAILING_STOP_MARKET", "quantity": "1", "callbackRate": "1.00", "activatePrice": "110",
        "clientAlgoId": "trailing"});
    harness.call_simulator("POST", "/orders", stop).await;

    let has_terms = async || {
        let state = harness.leading().await.local();
        state.orders().iter().any(|order| order.stop_kind() == Some(StopKind::Unactivated))
    };
    within(2, "its terms", has_terms).await;
    assert_eq!(harness.requests(&format!("GET {ALGO_ORDER}")).await, 1);
}

/// No logged price shows the peak, because the price returns at once.
#[tokio::test(start_paused = true)]
async fn short_peak_activates_trailing_stop() {
    let harness = Harness::one_way_futures().await;
    let stop = json!({"product": "futures", "algoType": "CONDITIONAL", "symbol": SYMBOL, "side": "SELL",
        "type": "TRAILING_STOP_MARKET", "quantity": "1", "callbackRate": "5.00", "activatePrice": "102",
        "workingType": "MARK_PRICE"});
    harness.call_simulator("POST", "/orders", stop).await;

    let has_kind = async |kind| {
        let state = harness.leading().await.local();
        state.orders().iter().any(|order| order.stop_kind() == Some(kind))
    };
    within(2, "its terms", async || has_kind(StopKind::Unactivated).await).await;

    for price in ["103", "100"] {
        harness.call_simulator("POST", "/futures/mark", json!({"symbol": SYMBOL, "price": price})).await;
    }
    within(1, "the activation", async || has_kind(StopKind::StopLoss).await).await;
}

/// A leveraged position needs its stop. So a lost lease and a mass cancel must both keep it, even without
/// `keep_stops`.
#[tokio::test(start_paused = true)]
async fn reducing_stop_outlasts_lease_and_cancel() {
    let (mut harness, stop) = protected(json!({})).await;
    harness.configure(|draft| draft.strategies[0].cancel_after_lease_loss_ms = Some(1_000)).await;
    let entry = harness.place_resting_with(|_| ()).await;

    harness.release_lease().await;
    harness.until_status(entry, &[Status::Canceled]).await;
    harness.engage_and_cancel().await;
    sleep(Duration::from_secs(5)).await;

    assert_eq!(harness.status(stop).await, Status::Open);
    assert_eq!(harness.mass_cancel().await.kept_stops, [stop].into());
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn closing_stop_ends_with_its_position() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    let closing = harness.place_resting_with(|intent| {
        stop_loss(intent);
        intent.quantity = parse("0");
        intent.reduce_only = false;
        intent.options.close_position = true;
    });
    let stop = closing.await;

    harness.place_and_fill_with(exit).await;
    harness.until_status(stop, &[Status::Expired]).await;
    harness.assert_log_equals_ledger().await;
    let problems = status::risk_problems(harness.leading().await.local().desk(), 0);
    assert!(!problems.iter().any(|problem| matches!(problem, RiskProblem::StopLost { .. })));
}
