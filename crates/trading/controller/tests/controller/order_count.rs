//! The count of an account's unfilled orders: the pause at its limit, and the probe after a fill.
//!
//! The exchange limits the orders of an account per 10 s and per day, and answers 429 beyond that. A fill
//! lowers the count.

use std::time::Duration;

use domain::Action;
use domain::orders::command::{OrderAction, Submit};
use domain::orders::{OrderType, Side, Status};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Harness, authorized_order, parse};
use crate::prices::hold;
use crate::symbols::within;

/// Returns how many orders the exchange has refused for their count.
async fn refusals(harness: &Harness) -> usize {
    let ledger = harness.call_simulator("GET", "/ledger", Value::Null).await;
    ledger["requests"].as_array().expect("a list").iter().filter(|request| request["status"] == 429).count()
}

/// Sets the account's count of the day at the exchange, has one order refused for it, and waits until the
/// account pauses.
async fn reach_daily_limit(harness: &mut Harness, count: u32) {
    harness.call_simulator("POST", "/order-count", json!({"per_day": count})).await;
    let refused = harness.buy().await;
    harness.until_status(refused, &[Status::Rejected]).await;
    within(1, "the account closes", async || !harness.is_all_open().await).await;
}

/// The exchange allows two orders in 10 s. After one refusal the leader queries that limit once, and from
/// then on must pause before it is exceeded.
#[tokio::test(start_paused = true)]
async fn account_pauses_at_its_queried_limit() {
    let mut harness = Harness::with_slow_heartbeat(json!({"orders_per_10_seconds": 2}), 1).await;
    for _ in 0..9 {
        within(11, "the account opens", async || harness.is_all_open().await).await;
        let order = harness.buy().await;
        harness.until_status(order, &[Status::Open, Status::Rejected]).await;
        sleep(Duration::from_millis(300)).await;
    }
    assert_eq!((refusals(&harness).await, harness.queries("rateLimit/order").await), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn fill_ends_the_daily_pause() {
    let mut harness = Harness::open_at(json!({"orders_per_day": 100})).await;
    let resting = harness.place_resting().await;
    reach_daily_limit(&mut harness, 100).await;

    harness.fill(resting).await;
    within(1, "the account opens", async || harness.is_all_open().await).await;
    harness.place_resting().await;
}

/// The count is so far above the limit that a fill does not make room. Of three orders that follow the fill,
/// only one may reach the exchange: its refusal is the second, after the one that began the pause.
#[tokio::test(start_paused = true)]
async fn only_one_order_probes_after_fill() {
    let mut harness = Harness::open_at(json!({"orders_per_day": 100, "round_trip_ms": 400})).await;
    let resting = harness.place_resting().await;
    reach_daily_limit(&mut harness, 500).await;

    harness.fill(resting).await;
    within(2, "the account opens", async || harness.is_all_open().await).await;
    let orders = [harness.buy().await, harness.buy().await, harness.buy().await];
    for order in orders {
        harness.until_status(order, &[Status::Rejected, Status::Denied]).await;
    }
    assert_eq!(refusals(&harness).await, 2);
    within(1, "the account closes again", async || !harness.is_all_open().await).await;
}

/// The exchange allows 60 orders a day, of which 6 are the reserve.
#[tokio::test(start_paused = true)]
async fn last_orders_are_kept_for_exits() {
    let mut harness = Harness::open_at(json!({"orders_per_day": 60})).await;
    let allow_stops = |desk: &mut domain::trading::Draft| {
        for instrument in desk.venues[0].symbols.values_mut() {
            instrument.order_types.insert(OrderType::StopLossLimit);
        }
    };
    harness.configure(allow_stops).await;
    hold(&harness, "BTCUSDT", "1").await;

    let mut count_placed = async |side, price: &str, stop_price: Option<&str>| {
        let mut placed = 0;
        loop {
            let Action::Order(mut action) = harness.submission() else { panic!("it submits") };
            let OrderAction::Submit(Submit { intent, .. }) = &mut *action else { panic!("it submits") };
            (intent.side, intent.price, intent.quantity) = (side, Some(parse(price)), parse("0.001"));
            if let Some(stop_price) = stop_price {
                (intent.order_type, intent.stop_price) = (OrderType::StopLossLimit, Some(parse(stop_price)));
            }

            let order = authorized_order(&harness.propose(Action::Order(action)).await);
            harness.until_status(order, &[Status::Open, Status::Rejected, Status::Denied]).await;
            if harness.status(order).await != Status::Open {
                return placed;
            }
            placed += 1;

            // The account pauses after its last order.
            if stop_price.is_some() && placed == 3 {
                return placed;
            }
        }
    };

    assert_eq!(count_placed(Side::Buy, "59000", None).await, 54);
    assert_eq!(count_placed(Side::Sell, "61000", None).await, 3, "exits take as much as they leave");
    assert_eq!(count_placed(Side::Sell, "57900", Some("58000")).await, 3);
    assert_eq!(refusals(&harness).await, 0);
}
