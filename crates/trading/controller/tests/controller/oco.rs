//! OCO lists: one request for both legs, unknown outcomes, cancels, and lists that were placed by hand.
//!
//! The tests trade `symbol(3)`, whose price opens at 100.

use std::time::Duration;

use domain::orders::command::{OrderAction, Replace, SubmitOco};
use domain::orders::oco::{Oco, Target};
use domain::orders::{OrderId, OrderType, Side, Status};
use domain::{Action, Answer};
use serde_json::{Value, json};
use tokio::time::sleep;
use venue_testing::Line;

use crate::harness::{Harness, authorized_order, parse};
use crate::symbols::{symbol, within};

pub(crate) const OCO: &str = "/api/v3/orderList/oco";

impl Harness {
    /// Submits a list of 1 whose legs are 3 away from the price of 100.
    pub(crate) async fn submit_oco(&mut self, symbol: &str, side: Side) -> Answer {
        let [stop_price, price, target_price] =
            if side == Side::Sell { ["97", "96", "103"] } else { ["103", "104", "97"] };
        let stop = self.changed_submission(|intent| {
            intent.symbol = parse(symbol);
            intent.side = side;
            intent.order_type = OrderType::StopLossLimit;
            intent.quantity = parse("1");
            intent.stop_price = Some(parse(stop_price));
            intent.price = Some(parse(price));
        });
        let target = Target {
            key: parse(&format!("{}-target", stop.intent.key)),
            order_type: OrderType::LimitMaker,
            time_in_force: None,
            price: Some(parse(target_price)),
            stop_price: None,
            trailing_delta_bps: None,
            venue_strategy_id: None,
            venue_strategy_type: None,
        };
        let name = stop.intent.key.clone();
        self.propose(Action::Order(Box::new(OrderAction::SubmitOco(SubmitOco { stop, target, name })))).await
    }

    /// Places a list that sells 1 by hand. Returns the exchange's id of its target leg.
    pub(crate) async fn oco_by_hand(&self, symbol: &str) -> Value {
        let list = json!({"symbol": symbol, "side": "SELL", "quantity": "1", "aboveType": "LIMIT_MAKER", "abovePrice": "103",
            "belowType": "STOP_LOSS", "belowStopPrice": "97"});
        self.call_simulator("POST", "/orders", list).await["orders"][1]["orderId"].take()
    }

    /// Injects a fault into the next request for this path.
    pub(crate) async fn fault_at(&self, path: &str, act: Value) {
        let fault = json!({"on": "request", "match": {"path": path}, "do": act});
        self.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    }

    /// Returns the stop leg and the target leg of a new list that sells.
    async fn sell_oco(&mut self) -> [OrderId; 2] {
        Oco { stop: authorized_order(&self.submit_oco(&symbol(3), Side::Sell).await) }.legs()
    }

    /// Places a list that sells, waits until it is open, and returns its stop and its target.
    async fn resting_oco(&mut self) -> [OrderId; 2] {
        let legs = self.sell_oco().await;
        self.until_both(legs, Status::Open).await;
        legs
    }

    async fn until_both(&self, legs: [OrderId; 2], status: Status) {
        for leg in legs {
            self.until_status(leg, &[status]).await;
        }
    }

    /// Returns the number of cancels that the exchange has received.
    async fn cancel_requests(&self) -> Value {
        self.call_simulator("GET", "/usage", Value::Null).await["requests"]["DELETE /api/v3/order"].take()
    }

    /// Returns the number of orders that rest according to the log.
    pub(crate) async fn resting_count(&self) -> usize {
        let state = self.leading().await.local();
        state.orders().symbols_in_use(&parse("main")).map(|(_, orders)| orders.resting.len()).sum()
    }
}

/// Returns a harness that allows all types of orders, and whose account has coins to sell.
async fn open() -> Harness {
    let harness = Harness::with_all_orders(json!({})).await;
    harness.deposit("A0003", "100").await;
    harness
}

#[tokio::test(start_paused = true)]
async fn filled_target_expires_the_stop() {
    let mut harness = open().await;
    for side in Side::ALL {
        harness.call_simulator("POST", "/price", json!({"symbol": symbol(3), "price": "100"})).await;
        let [stop, target] =
            Oco { stop: authorized_order(&harness.submit_oco(&symbol(3), side).await) }.legs();
        harness.until_both([stop, target], Status::Open).await;

        harness.end_at_exchange("/fill", &symbol(3), target).await;
        harness.until_status(target, &[Status::Filled]).await;
        harness.until_status(stop, &[Status::Expired]).await;
        assert_eq!(harness.times_sent_and_status(stop).await, (1, Some("EXPIRED".into())));
    }
}

/// One request places both legs. So after a lost answer, a lost request or a rejection both must get the same
/// status.
#[tokio::test(start_paused = true)]
async fn both_legs_share_the_outcome() {
    let mut harness = open().await;
    harness.lose_events().await;
    for (act, status) in [
        (json!("drop_response"), Status::Open),
        (json!("drop_request"), Status::NeverPlaced),
        (json!({"answer": {"signal": "insufficient_balance", "executed": false}}), Status::Rejected),
    ] {
        harness.fault_at(OCO, act.clone()).await;
        let legs = harness.sell_oco().await;
        harness.until_both(legs, status).await;
        for leg in legs {
            let (requests, at_exchange) = harness.times_sent_and_status(leg).await;
            assert!(requests <= 1, "{act}");
            assert_eq!(at_exchange.is_some(), status == Status::Open, "{act}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn unsent_list_denies_both_legs() {
    let mut harness = open().await;
    harness.set_lines(1..=3, Line::Refuses).await;
    let legs = harness.sell_oco().await;
    harness.until_both(legs, Status::Denied).await;
}

/// The leader dies before the answer to a list, and the stop triggers and is filled while no node leads.
/// Without any event, the next leader must find the outcome of both legs.
#[tokio::test(start_paused = true)]
async fn trigger_during_failover_is_found() {
    let mut harness = open().await;
    harness.lose_events().await;
    harness.fault_at(OCO, json!({"hang": {"ms": 60_000, "executed": true}})).await;
    let [stop, target] = harness.sell_oco().await;
    sleep(Duration::from_millis(100)).await;

    harness.kill_leader().await;
    // 97 triggers the stop, which then sells at a limit of 96.
    harness.call_simulator("POST", "/price", json!({"symbol": symbol(3), "price": "97"})).await;
    harness.call_simulator("POST", "/price", json!({"symbol": symbol(3), "price": "98"})).await;
    harness.until_status(target, &[Status::Expired]).await;
    harness.until_status(stop, &[Status::Filled]).await;
    assert_eq!((harness.times_sent(stop).await, harness.position(&symbol(3)).await), (1, parse("-1")));
}

/// The answer to the cancel of one leg has both. So the log needs neither a second cancel nor a query, even
/// without events.
#[tokio::test(start_paused = true)]
async fn one_request_cancels_both_legs() {
    let mut harness = open().await;
    harness.lose_events().await;
    let legs = harness.resting_oco().await;
    harness.cancel(legs[1]).await;
    harness.until_both(legs, Status::Canceled).await;
    assert_eq!((harness.cancel_requests().await, harness.queries("order").await), (json!(1), 0));
}

#[tokio::test(start_paused = true)]
async fn replacement_of_leg_cancels_the_list() {
    let mut harness = open().await;
    harness.lose_events().await;
    let legs = harness.resting_oco().await;

    let submit = harness.changed_submission(|intent| {
        intent.symbol = parse(&symbol(3));
        intent.side = Side::Sell;
        intent.quantity = parse("1");
        intent.price = Some(parse("105"));
    });
    harness.propose(Action::Order(Box::new(OrderAction::Replace(Replace { cancel: legs[0], submit })))).await;
    harness.until_both(legs, Status::Canceled).await;
    within(1, "the new order rests", async || harness.resting_count().await == 1).await;
    assert_eq!(harness.queries("order").await, 0);
}

#[tokio::test(start_paused = true)]
async fn lost_cancel_is_repeated_once() {
    let mut harness = open().await;
    let legs = harness.resting_oco().await;
    harness.fault_next("DELETE", &json!({"answer": {"status": 503, "executed": false}})).await;
    harness.cancel(legs[1]).await;
    harness.until_both(legs, Status::Canceled).await;
    assert_eq!(harness.cancel_requests().await, 2);
}

#[tokio::test(start_paused = true)]
async fn mass_cancel_sends_one_request() {
    let mut harness = open().await;
    let legs = harness.resting_oco().await;
    harness.engage_and_cancel().await;
    harness.until_both(legs, Status::Canceled).await;
    assert_eq!(harness.cancel_requests().await, 1);
}

/// A position of 1 has two lists that sell 1 each, and the bot loses its lease with `keep_stops`. The older
/// list must keep both legs, and one request must cancel the other list.
#[tokio::test(start_paused = true)]
async fn lost_lease_keeps_protective_list_whole() {
    let mut harness = open().await;
    let bought = harness.place_resting_in(&symbol(3)).await;
    harness.end_at_exchange("/fill", &symbol(3), bought).await;
    harness.until_status(bought, &[Status::Filled]).await;

    // The position has room for only one of them.
    let kept = harness.resting_oco().await;
    let surplus = harness.resting_oco().await;
    harness
        .configure(|draft| {
            crate::options::widen_desk(draft);
            draft.strategies[0].cancel_after_lease_loss_ms = Some(1_000);
            draft.strategies[0].keep_stops = true;
        })
        .await;
    harness.release_lease().await;

    harness.until_both(surplus, Status::Canceled).await;
    sleep(Duration::from_secs(3)).await;
    harness.until_both(kept, Status::Open).await;
    assert_eq!(harness.cancel_requests().await, 1);
}

/// Only the stop of a position is polled. Its end must reveal that of its target too.
#[tokio::test(start_paused = true)]
async fn polled_stop_reveals_end_of_target() {
    let mut harness = open().await;
    harness.buy_spot(&symbol(3), "2").await;
    let [stop, target] = harness.resting_oco().await;

    // The comparison that follows the take-over must be over, and the next one comes 28 s later.
    sleep(Duration::from_secs(12)).await;

    crate::silent_stream::set_silent(&harness, true).await;

    // The first price triggers the stop, and the second fills it.
    for price in ["97", "98"] {
        harness.call_simulator("POST", "/price", json!({"symbol": symbol(3), "price": price})).await;
    }
    harness.until_status(stop, &[Status::Filled]).await;
    assert!(harness.until_status(target, &[Status::Expired]).await < Duration::from_secs(1));
}

/// The events of both legs are lost, and only the one that closes the list arrives. It must make the leader
/// query the legs at once.
#[tokio::test(start_paused = true)]
async fn list_event_reveals_lost_order_events() {
    let mut harness = open().await;
    let [stop, target] = harness.resting_oco().await;

    // The comparison that follows the take-over by the read lag must be over, or it could find the fill.
    sleep(Duration::from_secs(12)).await;

    let lose = json!({"on": "event", "match": {"event": "executionReport"}, "count": null, "do": "lose"});
    harness.call_simulator("POST", "/faults", json!({"faults": [lose]})).await;
    harness.end_at_exchange("/fill", &symbol(3), target).await;
    assert!(harness.until_status(target, &[Status::Filled]).await < Duration::from_secs(1));
    assert!(harness.until_status(stop, &[Status::Expired]).await < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn list_by_hand_is_followed() {
    let harness = open().await;
    harness.lose_events().await;
    let target = harness.oco_by_hand(&symbol(3)).await;
    within(40, "both legs rest", async || harness.resting_count().await == 2).await;

    harness.call_simulator("POST", "/fill", json!({"symbol": symbol(3), "order_id": target})).await;
    within(40, "both legs are closed", async || harness.resting_count().await == 0).await;
    assert_eq!(harness.position(&symbol(3)).await, parse("-1"));
}
