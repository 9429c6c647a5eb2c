//! A take-over costs what has changed, and misses nothing that has.

use std::time::Duration;

use consensus::Change;
use domain::orders::{Side, Status};
use domain::trading::BlockCause;
use futures_util::future::join_all;
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::harness::{Harness, authorized, name, refused};
use crate::symbols::{symbol, within};

#[tokio::test(start_paused = true)]
async fn unchanged_symbols_open_without_queries() {
    let mut harness = Harness::with_symbols(domain::limits::INSTRUMENTS_MAX).await;
    for number in 3..23 {
        harness.rest_in(&symbol(number)).await;
    }
    harness.operate("POST", "/settings", json!({"round_trip_ms": 80})).await;
    harness.kill_leader().await;
    let before = harness.queries("myTrades").await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.queries("myTrades").await, before);
    harness.rest_in(&symbol(2048)).await;
}

#[tokio::test(start_paused = true)]
async fn changed_symbols_are_read_by_pages() {
    let mut harness = Harness::with_symbols(50).await;
    let (busy, idle) = (symbol(3), symbol(40));
    let mut orders = Vec::new();
    for _ in 0..20 {
        orders.push(harness.rest_in(&busy).await);
    }
    harness.lose_events().await;
    for (at, order) in orders.iter().enumerate() {
        harness.end(if at < 8 { "/fill" } else { "/expire" }, &busy, *order).await;
    }
    // More than a page, in a symbol that has no cursor yet.
    for _ in 0..1_010 {
        harness.trade_by_hand(&idle, false).await;
    }
    harness.kill_leader().await;
    within(5, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!((harness.position(&busy).await, harness.position(&idle).await), (name("8"), name("1010")));
    assert_eq!(harness.status(orders[19]).await, Status::Expired);
    assert_eq!((harness.queries("order").await, harness.queries("allOrders").await), (0, 3));
}

#[tokio::test(start_paused = true)]
async fn lagging_trade_is_read_after_lag() {
    let mut harness = Harness::with_symbols(50).await;
    let order = harness.rest_in(&symbol(3)).await;
    harness.operate("POST", "/settings", json!({"memory_lag_ms": 8_000, "database_lag_ms": 8_000})).await;
    sleep(Duration::from_secs(12)).await;
    harness.lose_events().await;
    harness.end("/fill", &symbol(3), order).await;
    harness.kill_leader().await;
    within(15, "the fill is found", async || harness.position(&symbol(3)).await == name("1")).await;
}

#[tokio::test(start_paused = true)]
async fn changed_balance_has_its_symbol_read() {
    let mut harness = Harness::with_symbols(100).await;
    harness.lose_events().await;
    harness.trade_by_hand(&symbol(50), false).await;
    within(31, "the trade is found", async || harness.position(&symbol(50)).await == name("1")).await;

    sleep(Duration::from_secs(95)).await;
    harness.kill_leader().await;
    let before = harness.queries("myTrades").await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.queries("myTrades").await, before);
}

#[tokio::test(start_paused = true)]
async fn symbol_without_balance_is_read_first() {
    let mut harness = Harness::with_symbols(5).await;
    let odd = symbol(4);
    harness
        .configure(|draft| {
            draft.venues[0].symbols.get_mut(&name(&odd)).expect("a symbol").base = name("UNLISTED")
        })
        .await;
    harness.lose_events().await;
    harness.trade_by_hand(&odd, false).await;
    harness.kill_leader().await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.position(&odd).await, name("1"));

    harness.trade_by_hand(&odd, false).await;
    within(15, "the read after the lag", async || harness.position(&odd).await == name("2")).await;
    // From now on only the sweep reads it.
    sleep(Duration::from_secs(35)).await;
    harness.trade_by_hand(&odd, false).await;
    within(60, "the sweep", async || harness.position(&odd).await == name("3")).await;
}

#[tokio::test(start_paused = true)]
async fn mistyped_base_hides_no_trade() {
    let mut harness = Harness::with_symbols(5).await;
    let odd = symbol(3);
    harness.operate("POST", "/deposit", json!({"asset": "A0004", "amount": "1"})).await;
    harness
        .configure(|draft| {
            draft.venues[0].symbols.get_mut(&name(&odd)).expect("a symbol").base = name("A0004")
        })
        .await;
    sleep(Duration::from_secs(30)).await;
    harness.lose_events().await;
    harness.trade_by_hand(&odd, false).await;
    harness.kill_leader().await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.position(&odd).await, name("1"));
}

#[tokio::test(start_paused = true)]
async fn idle_desk_uses_little_weight() {
    let harness = Harness::with_symbols(100).await;
    let weight =
        async || harness.operate("GET", "/usage", Value::Null).await["weight"].as_u64().expect("a number");
    let before = weight().await;
    sleep(Duration::from_secs(60)).await;
    let used = weight().await - before;
    assert!((500..1_000).contains(&used), "{used}");
}

#[tokio::test(start_paused = true)]
async fn take_over_uses_last_request_weight() {
    let mut harness = Harness::with_symbols(5).await;
    let order = harness.rest_in(&symbol(3)).await;
    harness.lose_events().await;
    harness.end("/fill", &symbol(3), order).await;
    // Each weighs 80. With the first take-over, that is nine tenths of the limit.
    for _ in 0..67 {
        harness.request_from_same_address("/api/v3/ticker/24hr").await;
    }
    harness.kill_leader().await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.fills(order).await, 1);
}

#[tokio::test(start_paused = true)]
async fn unknown_order_counts_at_its_worst() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.accounts[0].limits.position_max = Some(name("3"))).await;
    harness.fault("POST", &json!("drop_request")).await;
    let lost = authorized(&harness.submit(&symbol(3), Side::Buy, "2").await);
    harness.until(lost, &[Status::SubmitUnknown]).await;

    harness.kill_leader().await;
    within(1, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.status(lost).await, Status::SubmitUnknown);
    assert_eq!(refused(&harness.submit(&symbol(3), Side::Buy, "1.01").await).len(), 1);
    harness.rest_in(&symbol(3)).await;

    harness.until(lost, &[Status::NeverPlaced]).await;
    authorized(&harness.submit(&symbol(3), Side::Buy, "2").await);
}

#[tokio::test(start_paused = true)]
async fn hand_over_refuses_no_order() {
    let mut harness = Harness::open_at(json!({"round_trip_ms": 80})).await;
    let submissions: Vec<_> = (0..50).map(|_| harness.submission()).collect();
    let leader = harness.cluster.leader().await;

    let orders = join_all((0..).zip(submissions).map(async |(number, action)| {
        sleep(Duration::from_millis(20 * number)).await;
        authorized(&harness.cluster.propose(1 + number % 3, action).await.answer)
    }));
    let hand_over = async {
        sleep(Duration::from_millis(210)).await;
        harness
            .cluster
            .replica(leader)
            .change(Change::Transfer(None), audit())
            .await
            .expect("a follower takes over");
    };
    let (orders, ()) = tokio::join!(orders, hand_over);

    assert_ne!(harness.cluster.leader().await, leader);
    for order in orders {
        assert!(
            harness.until(order, &[Status::Open]).await < Duration::from_millis(200),
            "order {order} was unknown"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn close_on_unknown_closes_one_symbol() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.accounts[0].close_on_unknown = true).await;
    let (doubted, other) = (symbol(3), symbol(4));
    let bought = harness.rest_in(&doubted).await;
    harness.end("/fill", &doubted, bought).await;
    harness.until(bought, &[Status::Filled]).await;
    harness.fault("POST", &json!("drop_request")).await;
    let lost = authorized(&harness.submit(&doubted, Side::Sell, "0.5").await);
    harness.until(lost, &[Status::SubmitUnknown]).await;
    harness.rest_in(&doubted).await;

    harness.kill_leader().await;
    assert!(harness.reconciled().await < Duration::from_secs(3));
    harness.rest_in(&other).await;
    assert_eq!(harness.refusal(&doubted, Side::Buy, "1").await, BlockCause::UnresolvedOrder);
    assert_eq!(harness.refusal(&doubted, Side::Sell, "0.6").await, BlockCause::UnresolvedOrder);
    let exit = authorized(&harness.submit(&doubted, Side::Sell, "0.5").await);
    harness.until(exit, &[Status::Open]).await;
    within(30, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.status(lost).await, Status::NeverPlaced);
}

#[tokio::test(start_paused = true)]
async fn below_level_5_account_opens_whole() {
    let mut harness = Harness::open_at_level(4).await;
    assert_eq!(harness.queries("myTrades").await, 1);
    harness.fault("POST", &json!("drop_request")).await;
    let lost = harness.buy().await;
    harness.until(lost, &[Status::SubmitUnknown]).await;
    harness.kill_leader().await;
    harness.reconciled().await;
    assert_eq!(harness.status(lost).await, Status::NeverPlaced);
}
