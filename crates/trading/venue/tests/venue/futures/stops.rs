//! Tests stops: one order with two ids.
//!
//! The flag of `fixture.trigger` makes the trigger of a stop fail. `fixture.find` queries an order until the
//! adapter has found it. `summary` gives each report as a word or two, with "stop" before those under the
//! stop's id; "Done" is the success of a cancel. [`Resolution::TriggeredOrderLost`] means that an operator
//! must decide about the stop of a strategy.

use domain::Serial;
use domain::orders::intent::OrderType;
use domain::orders::options::WorkingType;
use domain::orders::report::OrderName;
use serde_json::json;
use tokio::time::{Duration, sleep};
use venue::{OrderQuery, OrderRef, Outcome, Resolution};

use super::fixture::{Fixture, ORDER, STOP, accepted, summary};
use crate::canned::{Canned, NOW_MS};
use crate::fixture::{OPEN_GATE, order_query, order_ref, parsed, placement_at};

#[tokio::test(start_paused = true)]
async fn stop_is_listed_and_canceled() {
    let fixture = Fixture::new().await;
    let stop = fixture.stop(1);
    assert_eq!(summary(&fixture.place(&stop).await), ["stop Open"]);
    fixture.place(&fixture.limit_buy(2)).await;
    assert_eq!(summary(&fixture.account.open_orders().await.unwrap().reports), ["stop Open", "Open"]);

    let reports = accepted(fixture.account.cancel(&order_ref(&stop), Serial(3), OPEN_GATE).await);
    assert_eq!(summary(&reports), ["stop Canceled", "stop Done"]);
    assert_eq!(summary(&fixture.find(order_query(&stop)).await), ["stop Canceled"]);
}

/// A stop that closes the whole position is sent without a quantity. Only its triggered order has one: that
/// of the position.
#[tokio::test(start_paused = true)]
async fn closing_stop_has_no_quantity() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    let mut stop = fixture.stop(2);
    let intent = &mut stop.intent;
    intent.order_type = OrderType::StopLoss;
    intent.price = None;
    intent.time_in_force = None;
    intent.quantity = parsed("0");
    intent.options.close_position = true;
    intent.options.working_type = Some(WorkingType::MarkPrice);

    let terms = fixture.place(&stop).await.remove(0).terms.unwrap();
    assert_eq!((terms.order_type, terms.quantity), (Some(OrderType::StopLoss), None));
    let listed = &fixture.listed("algo_orders").await[0];
    assert_eq!((&listed["closePosition"], &listed["workingType"]), (&json!(true), &json!("MARK_PRICE")));

    fixture.trigger(&stop, false).await;
    let reports = fixture.find(order_query(&stop)).await;
    assert_eq!(reports[1].terms.as_ref().unwrap().quantity, Some(parsed("0.01")));
    assert!(reports[1].venue_ms > reports[0].venue_ms, "the terms of the triggered order must win");
}

/// After its trigger the stop itself reports only that. The status comes from the triggered order, by
/// whichever id it is queried.
#[tokio::test(start_paused = true)]
async fn only_triggered_order_closes_a_stop() {
    let fixture = Fixture::new().await;
    let stop = fixture.stop(1);
    let placed = fixture.place(&stop).await.remove(0);
    sleep(Duration::from_secs(1)).await;
    fixture.trigger(&stop, false).await;
    let query = OrderQuery { deadline_ms: None, seen_ms: placed.venue_ms, ..order_query(&stop) };

    let reports = fixture.find(query.clone()).await;
    assert_eq!(summary(&reports), ["stop Triggered", "Open"]);
    assert!(reports.iter().all(|report| report.order == OrderName::Client(stop.client_order_id)));

    fixture.fill(&stop, "0.01").await;
    assert_eq!(summary(&fixture.find(query.clone()).await), ["stop Triggered", "Filled", "Trades"]);
    let by_second_id = OrderRef { venue_order_id: reports[1].venue_order_id.clone(), ..order_ref(&stop) };
    assert_eq!(
        summary(&fixture.find(OrderQuery { order: by_second_id, ..query }).await),
        ["Filled", "Trades"]
    );

    let stop_id = placed.venue_order_id.unwrap();
    let lookup = fixture.account.orders(&parsed("BTCUSDT"), &[stop_id.clone()].into()).await.unwrap();
    assert_eq!(summary(&lookup[&stop_id]), ["stop Triggered", "Filled"]);
}

/// The stop has triggered before its cancel arrives. The adapter must then cancel the triggered order.
#[tokio::test(start_paused = true)]
async fn missed_cancel_goes_to_triggered_order() {
    let fixture = Fixture::new().await;
    let stop = fixture.stop(1);
    fixture.place(&stop).await;
    fixture.trigger(&stop, false).await;

    let reports = accepted(fixture.account.cancel(&order_ref(&stop), Serial(2), OPEN_GATE).await);
    assert_eq!(summary(&reports), ["Canceled", "Done"]);
    assert_eq!(summary(&fixture.find(order_query(&stop)).await), ["stop Triggered", "Canceled"]);
}

/// The answer to the cancel of a stop is lost. Only a certain "no such stop" allows a second cancel among the
/// orders.
#[tokio::test(start_paused = true)]
async fn unknown_cancel_goes_no_further() {
    let fixture = Fixture::new().await;
    let stop = fixture.stop(1);
    fixture.place(&stop).await;
    fixture.inject_fault("DELETE", STOP, json!("drop_response")).await;

    let answer = fixture.account.cancel(&order_ref(&stop), Serial(2), OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{answer:?}");
    assert_eq!(fixture.requests("DELETE", ORDER).await, 0);
}

/// The exchange has accepted the stop, so a rejection would contradict the log.
#[tokio::test(start_paused = true)]
async fn failed_trigger_is_no_rejection() {
    let fixture = Fixture::new().await;
    let stop = fixture.stop(1);
    fixture.place(&stop).await;
    fixture.trigger(&stop, true).await;
    assert_eq!(summary(&fixture.find(order_query(&stop)).await), ["stop TriggerFailed"]);
}

/// A person has placed the stop, so it has no client order id of Tenure. Its report in the open orders must
/// suffice to cancel it.
#[tokio::test(start_paused = true)]
async fn external_stop_is_canceled_by_report() {
    let fixture = Fixture::new().await;
    let by_hand = json!({"product": "futures", "algoType": "CONDITIONAL", "symbol": "BTCUSDT", "side": "SELL",
        "type": "STOP_MARKET", "quantity": "0.01", "triggerPrice": "55000"});
    fixture.operate("/orders", by_hand).await;

    let listed = fixture.account.open_orders().await.unwrap().reports.remove(0);
    let reports = accepted(fixture.account.cancel(&OrderRef::of_report(&listed), Serial(1), OPEN_GATE).await);
    assert!(matches!(listed.order, OrderName::Venue(_)) && reports[0].order == listed.order, "{reports:?}");
    assert_eq!(fixture.account.open_orders().await.unwrap().reports, []);
}

/// Has another program place a stop with the client id `old-stop`, and triggers it. Its order rests. Returns
/// the reference to the stop.
async fn triggered_external_stop(fixture: &Fixture) -> OrderRef {
    let by_hand = json!({"product": "futures", "algoType": "CONDITIONAL", "symbol": "BTCUSDT", "side": "SELL",
        "type": "STOP", "quantity": "0.01", "triggerPrice": "55000", "price": "61000", "clientAlgoId": "old-stop"});
    fixture.operate("/orders", by_hand).await;
    let listed = fixture.account.open_orders().await.expect("the exchange answers").reports.remove(0);

    fixture.operate("/futures/trigger", json!({"symbol": "BTCUSDT", "client_algo_id": "old-stop"})).await;
    OrderRef::of_report(&listed)
}

/// The log joins an adopted stop and its order by that id.
#[tokio::test(start_paused = true)]
async fn external_stop_shares_its_client_id() {
    let fixture = Fixture::new().await;
    let order = triggered_external_stop(&fixture).await;

    let reports =
        fixture.find(OrderQuery { order, deadline_ms: None, ..order_query(&fixture.stop(1)) }).await;
    assert_eq!(summary(&reports), ["stop Triggered", "Open"]);
    assert!(reports.iter().all(|report| report.client_id == Some(parsed("old-stop"))), "{reports:?}");
}

#[tokio::test(start_paused = true)]
async fn missed_cancel_follows_external_stop() {
    let fixture = Fixture::new().await;
    let stop = triggered_external_stop(&fixture).await;

    let reports = accepted(fixture.account.cancel(&stop, Serial(1), OPEN_GATE).await);
    assert_eq!(summary(&reports), ["stop Triggered", "Canceled", "Done"]);
}

/// The stop takes 15 s to reach an engine that does not check its window. The proof of absence must wait long
/// enough to find it.
#[tokio::test(start_paused = true)]
async fn late_stop_is_found_before_proof() {
    let fixture = Fixture::new().await;
    fixture.set("window_checked_for_stops", false).await;
    fixture.inject_fault("POST", STOP, json!({"delay": {"before_ms": 15_000}})).await;
    let stop = fixture.stop(1);

    let answer = fixture.account.place(&stop, OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{answer:?}");
    let is_found = matches!(fixture.resolve(order_query(&stop)).await, Resolution::Found(_));
    assert_eq!((is_found, fixture.listed("algo_orders").await.len()), (true, 1));
}

/// The triggered order has another client order id than its stop. To report it under both would count its
/// fills twice.
#[tokio::test(start_paused = true)]
async fn renamed_triggered_order_needs_an_operator() {
    let (exchange, account) = Canned::start_with(venue::Adapter::BinanceUsdm, "http://primary").await;
    let mut stop = placement_at(1, 0);
    stop.intent.order_type = OrderType::StopLoss;
    let listed = json!({"symbol": "BTCUSDT", "algoId": 7, "clientAlgoId": stop.client_order_id.to_string(), "side": "BUY",
        "positionSide": "BOTH", "orderType": "STOP_MARKET", "quantity": "1", "algoStatus": "FINISHED", "actualOrderId": "9"});
    exchange.answer(STOP, 200, &listed);
    let order = json!({"symbol": "BTCUSDT", "orderId": 9, "clientOrderId": "other", "side": "BUY", "positionSide": "BOTH",
        "type": "MARKET", "origQty": "1", "executedQty": "1", "status": "FILLED"});
    exchange.answer(ORDER, 200, &order);

    let resolution = account.resolve(&order_query(&stop)).await;
    let Ok(Resolution::TriggeredOrderLost(reports)) = resolution else { panic!("{resolution:?}") };
    assert_eq!(summary(&reports), ["stop Triggered"]);
}

/// The stop has triggered, and its order is not found. That is harmless only for as long as queries can lag.
#[tokio::test(start_paused = true)]
async fn triggered_order_that_stays_missing_needs_an_operator() {
    let (exchange, account) = Canned::start_with(venue::Adapter::BinanceUsdm, "http://primary").await;
    let mut stop = placement_at(1, 0);
    stop.intent.order_type = OrderType::StopLoss;
    exchange.answer(ORDER, 400, &json!({"code": -2013, "msg": "Order does not exist."}));

    let lag_ms = account.read_lag().as_millis() as i64;
    for (age_ms, needs_operator) in [(lag_ms, false), (lag_ms + 1, true)] {
        let listed = json!({"symbol": "BTCUSDT", "algoId": 7, "clientAlgoId": stop.client_order_id.to_string(), "side": "BUY",
            "positionSide": "BOTH", "orderType": "STOP_MARKET", "quantity": "1", "algoStatus": "FINISHED", "updateTime": NOW_MS - age_ms});
        exchange.answer(STOP, 200, &listed);

        let resolution = account.resolve(&order_query(&stop)).await.unwrap();
        let is_lost = matches!(resolution, Resolution::TriggeredOrderLost(_));
        assert_eq!(is_lost, needs_operator, "{age_ms} ms after the trigger");
    }
}

/// The exchange's countdown may or may not cancel stops. The adapter must assume neither, and report what it
/// finds.
#[tokio::test(start_paused = true)]
async fn query_shows_what_countdown_canceled() {
    for (cancels_stops, status) in [(false, "stop Open"), (true, "stop Canceled")] {
        let fixture = Fixture::new().await;
        fixture.set("countdown_cancels_stops", cancels_stops).await;
        let stop = fixture.stop(1);
        fixture.place(&stop).await;

        accepted(fixture.account.set_countdown(&parsed("BTCUSDT"), Duration::from_secs(60), OPEN_GATE).await);
        sleep(Duration::from_secs(61)).await;
        assert_eq!(summary(&fixture.find(order_query(&stop)).await), [status]);
    }
}

/// The position has a stop at every moment: the old one stays unless the exchange has confirmed the new one.
#[tokio::test(start_paused = true)]
async fn reducing_stop_is_placed_before_cancel() {
    for is_answered in [true, false] {
        let fixture = Fixture::new().await;
        fixture.buy(1).await;
        let [old, new] = [2, 3].map(|serial| {
            let mut stop = fixture.stop(serial);
            stop.intent.reduce_only = true;
            stop
        });
        fixture.place(&old).await;
        if !is_answered {
            fixture.inject_fault("POST", STOP, json!("drop_response")).await;
        }

        let replaced = fixture.account.replace(&order_ref(&old), Serial(3), &new, OPEN_GATE).await;
        assert_eq!(matches!(replaced.order, Outcome::Accepted(_)), is_answered, "{replaced:?}");
        assert_eq!(fixture.requests("DELETE", STOP).await, u64::from(is_answered));
    }
}
