//! A take-over costs what has changed, and misses nothing that has.
//!
//! A new leader compares open orders and balances with the log, and reads the trades (`myTrades`) only of the
//! symbols that differ. `symbol(n)` is a generated symbol of the exchange.

use std::time::Duration;

use consensus::Change;
use domain::orders::{Side, Status};
use domain::trading::BlockCause;
use futures_util::future::join_all;
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::harness::{Harness, authorized_order, parse, refusal_reasons};
use crate::symbols::{symbol, within};

/// The desk has the greatest number of symbols, and nothing changes during the failover. All must open
/// without one read of trades.
#[tokio::test(start_paused = true)]
async fn unchanged_symbols_open_without_queries() {
    let mut harness = Harness::with_symbols(domain::limits::INSTRUMENTS_MAX).await;
    for number in 3..23 {
        harness.place_resting_in(&symbol(number)).await;
    }
    harness.call_simulator("POST", "/settings", json!({"round_trip_ms": 80})).await;
    harness.kill_leader().await;
    let before = harness.queries("myTrades").await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.queries("myTrades").await, before);
    harness.place_resting_in(&symbol(2048)).await;
}

/// Without events, 20 orders end in one symbol and 1,010 trades happen in another. The new leader must learn
/// all that from a few lists, and query no single order.
#[tokio::test(start_paused = true)]
async fn changed_symbols_are_read_by_pages() {
    let mut harness = Harness::with_symbols(50).await;
    let busy = symbol(3);
    let idle = symbol(40);
    let mut orders = Vec::new();
    for _ in 0..20 {
        orders.push(harness.place_resting_in(&busy).await);
    }

    harness.lose_events().await;
    for (index, order) in orders.iter().enumerate() {
        harness.end_at_exchange(if index < 8 { "/fill" } else { "/expire" }, &busy, *order).await;
    }
    // More than a page, in a symbol that has no cursor yet.
    for _ in 0..1_010 {
        harness.buy_by_hand(&idle).await;
    }

    harness.kill_leader().await;
    within(5, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!((harness.position(&busy).await, harness.position(&idle).await), (parse("8"), parse("1010")));
    assert_eq!(harness.status(orders[19]).await, Status::Expired);
    assert_eq!((harness.queries("order").await, harness.queries("allOrders").await), (0, 3));
}

/// A fill comes just before the failover, and queries show it only 8 s later. The first comparison misses it,
/// so the one after the read lag must find it.
#[tokio::test(start_paused = true)]
async fn lagging_trade_is_read_after_lag() {
    let mut harness = Harness::with_symbols(50).await;
    let order = harness.place_resting_in(&symbol(3)).await;
    harness
        .call_simulator("POST", "/settings", json!({"memory_lag_ms": 8_000, "database_lag_ms": 8_000}))
        .await;
    sleep(Duration::from_secs(12)).await;
    harness.lose_events().await;
    harness.end_at_exchange("/fill", &symbol(3), order).await;
    harness.kill_leader().await;
    within(15, "the fill is found", async || harness.position(&symbol(3)).await == parse("1")).await;
}

/// A trade by hand without an event changes a balance, which must lead the regular comparison to its symbol.
/// Once it is booked, the next take-over has nothing to read.
#[tokio::test(start_paused = true)]
async fn changed_balance_has_its_symbol_read() {
    let mut harness = Harness::with_symbols(100).await;
    harness.lose_events().await;
    harness.buy_by_hand(&symbol(50)).await;
    within(31, "the trade is found", async || harness.position(&symbol(50)).await == parse("1")).await;

    sleep(Duration::from_secs(95)).await;
    harness.kill_leader().await;
    let before = harness.queries("myTrades").await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.queries("myTrades").await, before);
}

/// The exchange lists no balance of the symbol's base asset, so no comparison can show a trade in it. The
/// take-over must read the symbol before it opens.
#[tokio::test(start_paused = true)]
async fn symbol_without_balance_is_read_first() {
    let mut harness = Harness::with_symbols(5).await;
    let misnamed = symbol(4);
    harness
        .configure(|draft| {
            draft.venues[0].symbols.get_mut(&parse(&misnamed)).expect("a symbol").base = parse("UNLISTED")
        })
        .await;
    harness.lose_events().await;
    harness.buy_by_hand(&misnamed).await;
    harness.kill_leader().await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.position(&misnamed).await, parse("1"));

    harness.buy_by_hand(&misnamed).await;
    within(15, "the read after the lag", async || harness.position(&misnamed).await == parse("2")).await;
    // From now on only the sweep reads it.
    sleep(Duration::from_secs(35)).await;
    harness.buy_by_hand(&misnamed).await;
    within(60, "the sweep", async || harness.position(&misnamed).await == parse("3")).await;
}

/// The desk gives the symbol another existing asset as its base. That balance is unchanged and proves
/// nothing, so the take-over must read the symbol.
#[tokio::test(start_paused = true)]
async fn mistyped_base_hides_no_trade() {
    let mut harness = Harness::with_symbols(5).await;
    let misnamed = symbol(3);
    harness.call_simulator("POST", "/deposit", json!({"asset": "A0004", "amount": "1"})).await;
    harness
        .configure(|draft| {
            draft.venues[0].symbols.get_mut(&parse(&misnamed)).expect("a symbol").base = parse("A0004")
        })
        .await;
    sleep(Duration::from_secs(30)).await;
    harness.lose_events().await;
    harness.buy_by_hand(&misnamed).await;
    harness.kill_leader().await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.position(&misnamed).await, parse("1"));
}

/// Comparisons, probes and the sweep together must use less than a sixth of the 6,000 that the exchange
/// allows in a minute.
#[tokio::test(start_paused = true)]
async fn idle_desk_uses_little_weight() {
    let harness = Harness::with_symbols(100).await;
    let weight = async || {
        harness.call_simulator("GET", "/usage", Value::Null).await["weight"].as_u64().expect("a number")
    };
    let before = weight().await;
    sleep(Duration::from_secs(60)).await;
    let used = weight().await - before;
    assert!((500..1_000).contains(&used), "{used}");
}

/// Another program has used most of the address's rate limit. The take-over must use the remainder, and not
/// wait for the next minute.
#[tokio::test(start_paused = true)]
async fn take_over_uses_last_request_weight() {
    let mut harness = Harness::with_symbols(5).await;
    let order = harness.place_resting_in(&symbol(3)).await;
    harness.lose_events().await;
    harness.end_at_exchange("/fill", &symbol(3), order).await;
    // Each weighs 80. With the first take-over, that is nine tenths of the limit.
    for _ in 0..67 {
        harness.request_from_same_address("/api/v3/ticker/24hr").await;
    }
    harness.kill_leader().await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.fills(order).await, 1);
}

/// A buy of 2 has an unknown outcome under a `position_max` of 3. The symbol opens at once, but with room for
/// only 1 until the order is proven absent.
#[tokio::test(start_paused = true)]
async fn unknown_order_counts_at_its_worst() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.accounts[0].limits.position_max = Some(parse("3"))).await;
    harness.fault_next("POST", &json!("drop_request")).await;
    let lost = authorized_order(&harness.submit(&symbol(3), Side::Buy, "2").await);
    harness.until_status(lost, &[Status::SubmitUnknown]).await;

    harness.kill_leader().await;
    within(1, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.status(lost).await, Status::SubmitUnknown);
    assert_eq!(refusal_reasons(&harness.submit(&symbol(3), Side::Buy, "1.01").await).len(), 1);
    harness.place_resting_in(&symbol(3)).await;

    harness.until_status(lost, &[Status::NeverPlaced]).await;
    authorized_order(&harness.submit(&symbol(3), Side::Buy, "2").await);
}

/// The proofs share the lists of their symbol. With lists of their own they would need minutes of request
/// weight. The leader dies at the start of the exchange's minute, so the next weight comes as late as it can.
#[tokio::test(start_paused = true)]
async fn unknown_orders_are_proven_absent_together() {
    let mut harness = Harness::with_symbols(5).await;
    let matched = json!({"method": "POST", "path": "/api/v3/order"});
    let fault = json!({"on": "request", "match": matched, "count": null, "do": {"hang": {"ms": 5000, "executed": false}}});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    for _ in 0..400 {
        authorized_order(&harness.submit(&symbol(3), Side::Buy, "0.2").await);
    }

    harness.kill_leader().await;
    harness.call_simulator("DELETE", "/faults", json!(null)).await;
    within(2, "the orders are unknown", async || harness.unresolved().await > 300).await;

    sleep(Duration::from_secs(60)).await;
    assert_eq!(harness.unresolved().await, 0);
}

/// An order arrives every 20 ms, at each node in turn, and the leader hands over in the middle. Each must be
/// authorised, and be open without a wait for its resolution.
#[tokio::test(start_paused = true)]
async fn hand_over_refuses_no_order() {
    let mut harness = Harness::open_at(json!({"round_trip_ms": 80})).await;
    let submissions: Vec<_> = (0..50).map(|_| harness.submission()).collect();
    let leader = harness.cluster.leader().await;

    let orders = join_all((0..).zip(submissions).map(async |(number, action)| {
        sleep(Duration::from_millis(20 * number)).await;
        authorized_order(&harness.cluster.propose(1 + number % 3, action).await.answer)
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
            harness.until_status(order, &[Status::Open]).await < Duration::from_millis(200),
            "order {order} was unknown"
        );
    }
}

/// A position of 1 has a sale of 0.5 with an unknown outcome. After a failover its symbol must take only
/// exits, which is at most 0.5 more, and the other symbols everything.
#[tokio::test(start_paused = true)]
async fn close_on_unknown_closes_one_symbol() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.accounts[0].close_on_unknown = true).await;
    let doubted = symbol(3);
    let other = symbol(4);
    let bought = harness.place_resting_in(&doubted).await;
    harness.end_at_exchange("/fill", &doubted, bought).await;
    harness.until_status(bought, &[Status::Filled]).await;
    harness.fault_next("POST", &json!("drop_request")).await;
    let lost = authorized_order(&harness.submit(&doubted, Side::Sell, "0.5").await);
    harness.until_status(lost, &[Status::SubmitUnknown]).await;
    harness.place_resting_in(&doubted).await;

    harness.kill_leader().await;
    assert!(harness.until_reconciled().await < Duration::from_secs(3));
    harness.place_resting_in(&other).await;
    assert_eq!(harness.submit_blocked(&doubted, Side::Buy, "1").await, BlockCause::UnresolvedOrder);
    assert_eq!(harness.submit_blocked(&doubted, Side::Sell, "0.6").await, BlockCause::UnresolvedOrder);
    let exit = authorized_order(&harness.submit(&doubted, Side::Sell, "0.5").await);
    harness.until_status(exit, &[Status::Open]).await;
    within(30, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.status(lost).await, Status::NeverPlaced);
}
