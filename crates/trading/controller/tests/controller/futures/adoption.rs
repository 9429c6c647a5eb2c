//! Orders that another program has placed on a futures account, and that the strategy has adopted.

use std::time::Duration;

use domain::Action;
use domain::orders::command::{Adoption, OrderAction};
use domain::orders::{OrderId, PositionSide, Status};
use domain::trading::futures::settings::PositionMode::OneWay;
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use super::harness::{ORDER, SYMBOL};
use crate::harness::{Harness, parse};
use crate::symbols::within;

/// The client id that the other program has given its stop.
const STOP_NAME: &str = "old-stop";

async fn external_orders(harness: &Harness) -> Vec<OrderId> {
    let state = harness.leading().await.local();
    state.orders().iter().filter(|order| order.is_external()).map(|order| order.id).collect()
}

/// Places an order without the cluster, and returns its id in the log.
async fn place_by_hand(harness: &Harness, order: Value) -> OrderId {
    let known = external_orders(harness).await.len();
    harness.call_simulator("POST", "/orders", order).await;
    within(5, "the order is logged", async || external_orders(harness).await.len() > known).await;
    external_orders(harness).await[known]
}

async fn adopt(harness: &Harness, order: OrderId) {
    let adoption = Adoption { account: parse("main"), strategy: parse("maker"), orders: [order].into() };
    let action = OrderAction::Adopt { adoption, audit: Box::new(audit()) };
    let answer = harness.propose(Action::Order(Box::new(action))).await;
    assert!(harness.order(order).await.is_adopted(), "{answer:?}");
}

/// Returns a harness with a long position, and an external stop for it.
async fn with_external_stop(settings: Value) -> (Harness, OrderId) {
    let mut harness = Harness::futures(OneWay, settings, 5).await;
    harness.place_and_fill_with(|_| ()).await;

    let order = json!({"product": "futures", "algoType": "CONDITIONAL", "symbol": SYMBOL, "side": "SELL",
        "type": "STOP_MARKET", "quantity": "1", "triggerPrice": "90", "reduceOnly": "true", "clientAlgoId": STOP_NAME});
    let stop = place_by_hand(&harness, order).await;
    (harness, stop)
}

async fn trigger(harness: &Harness) {
    let stop = json!({"symbol": SYMBOL, "client_algo_id": STOP_NAME});
    harness.call_simulator("POST", "/futures/trigger", stop).await;
}

#[tokio::test(start_paused = true)]
async fn bot_cancels_adopted_stop() {
    let (harness, stop) = with_external_stop(json!({})).await;
    adopt(&harness, stop).await;

    harness.cancel(stop).await;
    harness.until_status(stop, &[Status::Canceled]).await;
    harness.assert_log_equals_ledger().await;
}

/// The log learns of the trigger by its event, by the event of the fill, or by a comparison.
#[tokio::test(start_paused = true)]
async fn triggered_adopted_stop_is_one_order() {
    for (fill_first, loses_events) in [(false, false), (true, false), (false, true)] {
        let settings = json!({"futures": {"fill_before_trigger_event": fill_first}});
        let (harness, stop) = with_external_stop(settings).await;
        adopt(&harness, stop).await;
        harness.quote("futures", SYMBOL, "BUY", "5", "89").await;
        if loses_events {
            harness.lose_events().await;
        }

        trigger(&harness).await;
        harness.until_status(stop, &[Status::Filled]).await;
        harness.assert_log_equals_ledger().await;
        assert_eq!(external_orders(&harness).await, [stop]);
        assert_eq!(harness.futures_position(SYMBOL, PositionSide::Both).await, parse("0"));
    }
}

/// The stop triggers unseen into an empty book, and the exchange does not find its order. It protects nothing
/// any more, so it must not stay open without a flag.
#[tokio::test(start_paused = true)]
async fn lost_order_flags_its_adopted_stop() {
    let (harness, stop) = with_external_stop(json!({})).await;
    adopt(&harness, stop).await;

    let not_found =
        json!({"answer": {"status": 400, "code": -2013, "msg": "Order does not exist.", "executed": false}});
    let hidden =
        json!({"on": "request", "match": {"method": "GET", "path": ORDER}, "count": null, "do": not_found});
    let unseen = json!({"on": "event", "count": null, "do": "lose"});
    harness.call_simulator("POST", "/faults", json!({"faults": [hidden, unseen]})).await;

    trigger(&harness).await;
    within(90, "the flag", async || harness.order(stop).await.flags().forgotten).await;
}

#[tokio::test(start_paused = true)]
async fn lost_lease_takes_only_adopted_entries() {
    let (harness, stop) = with_external_stop(json!({})).await;
    harness.configure(|draft| draft.strategies[0].cancel_after_lease_loss_ms = Some(1_000)).await;
    let buy = json!({"product": "futures", "symbol": SYMBOL, "side": "BUY", "type": "LIMIT",
        "timeInForce": "GTC", "quantity": "1", "price": "98"});
    let entry = place_by_hand(&harness, buy.clone()).await;
    let unadopted = place_by_hand(&harness, buy).await;
    adopt(&harness, stop).await;
    adopt(&harness, entry).await;

    harness.release_lease().await;
    harness.until_status(entry, &[Status::Canceled]).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!((harness.status(stop).await, harness.status(unadopted).await), (Status::Open, Status::Open));
    harness.assert_log_equals_ledger().await;
}
