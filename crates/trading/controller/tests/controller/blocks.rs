//! A fault closes the smallest thing that it concerns, names its cause, and ends.
//!
//! Many tests kill the leader, because its successor compares the account with the exchange at once, and must
//! keep each block that still has a cause. `symbol(n)` is a generated symbol of the exchange.

use std::time::Duration;

use domain::Action;
use domain::orders::{Side, Status};
use domain::trading::BlockCause;
use domain::trading::command::TradingAction;
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::harness::{Harness, parse};
use crate::symbols::{symbol, within};

/// The exchange halts or delists one symbol. Only that symbol is blocked, also under the next leader, until
/// it trades again.
#[tokio::test(start_paused = true)]
async fn refused_symbol_closes_alone_and_reopens() {
    for (status, cause) in [("HALT", BlockCause::Halted), ("DELISTED", BlockCause::UnknownSymbol)] {
        let mut harness = Harness::with_symbols(5).await;
        let refused = symbol(3);
        harness.call_simulator("POST", "/halt", json!({"symbol": refused, "status": status})).await;
        within(35, status, async || harness.symbol_block(&refused).await == Some(cause)).await;
        harness.kill_leader().await;
        harness.until_reconciled().await;
        assert_eq!(harness.submit_blocked(&refused, Side::Buy, "1").await, cause);
        harness.place_resting_in(&symbol(4)).await;
        harness.call_simulator("POST", "/halt", json!({"symbol": refused, "status": "TRADING"})).await;
        within(35, "it opens again", async || harness.is_all_open().await).await;
        harness.place_resting_in(&refused).await;
    }
}

/// One symbol has an unseen trade, and every read of its trades times out. A new leader must open the other
/// symbols, and block that one with the exchange's error until the read works.
#[tokio::test(start_paused = true)]
async fn failing_symbol_leaves_breaker_closed() {
    let mut harness = Harness::with_symbols(5).await;
    let failing = symbol(3);
    let answer = json!({"answer": {"signal": "backend_timeout", "executed": false}});
    let fault = json!({"on": "request", "match": {"path": "/api/v3/myTrades", "symbol": failing}, "count": null, "do": answer});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    harness.lose_events().await;
    harness.buy_by_hand(&failing).await;

    harness.kill_leader().await;
    assert!(harness.until_reconciled().await < Duration::from_secs(3));
    sleep(Duration::from_secs(30)).await;
    let block = harness.account().await.blocks.symbols[&parse(&failing)].clone();
    assert!(block.cause == BlockCause::Unread && block.detail().contains("-1007"), "{block}");
    harness.place_resting_in(&symbol(4)).await;

    harness.call_simulator("DELETE", "/faults", json!(null)).await;
    within(10, "it opens", async || harness.is_all_open().await).await;
    assert_eq!(harness.position(&failing).await, parse("1"));
}

/// The exchange loses all its orders, as a test network does at a reset. They must count as unresolved, and
/// with `close_on_unknown` block only their own symbol.
#[tokio::test(start_paused = true)]
async fn forgotten_orders_are_listed_as_unresolved() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.accounts[0].close_on_unknown = true).await;
    for _ in 0..10 {
        harness.place_resting_in(&symbol(3)).await;
    }
    harness.call_simulator("POST", "/wipe", json!({})).await;
    harness.kill_leader().await;
    within(15, "all are unresolved", async || harness.account().await.unresolved == 10).await;
    assert_eq!(harness.symbol_block(&symbol(3)).await, Some(BlockCause::UnresolvedOrder));
    harness.place_resting_in(&symbol(4)).await;
}

/// An amendment by hand changes the client order id, and a delisting then hides the order. When the symbol is
/// back, only the exchange's own id can find it, so the leader must still query by that id.
#[tokio::test(start_paused = true)]
async fn amended_order_is_found_after_relisting() {
    let mut harness = Harness::with_symbols(5).await;
    let delisted = symbol(3);
    let order = harness.place_resting_in(&delisted).await;
    let id = harness.client_order_id(order);
    let amend = json!({"symbol": delisted, "client_order_id": id, "quantity": "0.5", "new_client_order_id": "amended"});
    harness.call_simulator("POST", "/amend", amend).await;

    harness.lose_events().await;
    harness.call_simulator("POST", "/halt", json!({"symbol": delisted, "status": "DELISTED"})).await;
    harness.kill_leader().await;
    within(30, "it is forgotten", async || harness.account().await.unresolved == 1).await;

    harness.call_simulator("POST", "/halt", json!({"symbol": delisted, "status": "TRADING"})).await;
    within(65, "the symbol opens", async || harness.is_all_open().await).await;
    harness.until_status(order, &[Status::Expired]).await;
}

/// After a reset the exchange gives the id of a forgotten order to a new one, which closes at once. Its
/// status must not be taken for that of the old order, so the symbol stays blocked.
#[tokio::test(start_paused = true)]
async fn reused_id_resolves_no_forgotten_order() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.accounts[0].close_on_unknown = true).await;
    let wiped = symbol(3);
    harness.place_resting_in(&wiped).await;
    let newest_id = async |harness: &Harness| {
        let ledger = harness.call_simulator("GET", "/ledger", Value::Null).await;
        ledger["orders"].as_array().and_then(|orders| orders.last()?["orderId"].as_u64()).expect("an order")
    };
    let forgotten_id = newest_id(&harness).await;

    harness.call_simulator("POST", "/wipe", json!({"restart_ids": true})).await;
    harness.kill_leader().await;
    within(15, "it is forgotten", async || harness.account().await.unresolved == 1).await;

    harness.lose_events().await;
    let order = json!({"symbol": wiped, "side": "BUY", "type": "LIMIT", "timeInForce": "IOC", "quantity": "1", "price": "90"});
    harness.call_simulator("POST", "/orders", order).await;
    assert_eq!(newest_id(&harness).await, forgotten_id);
    sleep(Duration::from_secs(65)).await;
    assert_eq!(harness.symbol_block(&wiped).await, Some(BlockCause::UnresolvedOrder));
}

/// A fill by the exchange's smart order routing is listed as an allocation, and not among the trades.
#[tokio::test(start_paused = true)]
async fn routed_fill_is_read_from_allocations() {
    let harness = Harness::with_symbols(5).await;
    // `true` makes the purchase of 1 a routed one.
    harness.trade_by_hand(&symbol(3), true).await;
    within(3, "the fill is found", async || harness.position(&symbol(3)).await == parse("1")).await;
    assert_eq!(harness.account().await.unresolved, 0);
}

/// A key that may not trade blocks its account, and leaves the circuit breaker alone. When the key works
/// again, the account must open with the trade that was made in between.
#[tokio::test(start_paused = true)]
async fn refused_key_closes_account_until_accepted() {
    for permission in ["read_only", "revoked"] {
        let mut harness = Harness::with_symbols(5).await;
        harness.call_simulator("POST", "/keys", json!({"permission": permission})).await;
        harness.kill_leader().await;
        within(3, permission, async || harness.account().await.blocks.account.is_some()).await;
        assert_eq!(harness.submit_blocked(&symbol(3), Side::Buy, "1").await, BlockCause::Key);
        assert_eq!(harness.breaker_phase().await, None);

        harness.lose_events().await;
        harness.buy_by_hand(&symbol(3)).await;
        harness.call_simulator("POST", "/keys", json!({"permission": "trade"})).await;
        within(7, "it opens", async || harness.is_all_open().await).await;
        assert_eq!(harness.position(&symbol(3)).await, parse("1"));
        harness.place_resting_in(&symbol(3)).await;
    }
}

/// The account has reached the exchange's daily limit of orders. The block must survive a failover, let
/// cancels pass, and end when an operator resets the breaker.
#[tokio::test(start_paused = true)]
async fn order_count_outlasts_failover_until_reset() {
    let mut harness = Harness::with_symbols(5).await;
    let resting = harness.place_resting_in(&symbol(3)).await;
    harness.call_simulator("POST", "/order-count", json!({"per_day": 200_000})).await;
    let order = harness.buy().await;
    harness.until_status(order, &[Status::Rejected]).await;
    within(1, "it closes", async || !harness.account().await.is_reconciled).await;

    harness.kill_leader().await;
    harness.until_reconciled().await;
    assert_eq!(harness.submit_blocked(&symbol(3), Side::Buy, "1").await, BlockCause::OrderCount);
    harness.cancel(resting).await;
    harness.until_status(resting, &[Status::Canceled]).await;

    harness.call_simulator("POST", "/order-count", json!({"per_day": 0})).await;
    let reset =
        TradingAction::SetBreaker { venue: parse("sim"), forced_open: false, audit: Box::new(audit()) };
    harness.propose(Action::Trading(Box::new(reset))).await;
    harness.place_resting_in(&symbol(3)).await;
}

#[tokio::test(start_paused = true)]
async fn short_order_count_ends_by_itself() {
    let mut harness = Harness::with_symbols(5).await;
    harness.call_simulator("POST", "/order-count", json!({"per_10_seconds": 1_000})).await;
    harness.buy().await;
    within(1, "it closes", async || !harness.account().await.is_reconciled).await;
    within(11, "it opens", async || harness.is_all_open().await).await;
    harness.place_resting_in(&symbol(3)).await;
}

/// The desk file changes the venue to futures, while the nodes have a Spot adapter for it. New orders must be
/// refused, and the resting one can still be canceled.
#[tokio::test(start_paused = true)]
async fn futures_venue_takes_only_cancels() {
    let mut harness = Harness::with_symbols(5).await;
    let resting = harness.place_resting_in(&symbol(3)).await;
    harness.configure(|draft| draft.venues[0].kind = parse("binance-usdm")).await;
    assert_eq!(harness.submit_blocked(&symbol(3), Side::Buy, "1").await, BlockCause::Futures);
    harness.cancel(resting).await;
    harness.until_status(resting, &[Status::Canceled]).await;
}

#[tokio::test(start_paused = true)]
async fn account_without_key_names_the_cause() {
    let harness = Harness::open().await;
    harness
        .configure(|draft| {
            draft.accounts.push(draft.accounts[0].clone());
            draft.accounts[1].id = parse("first");
        })
        .await;

    // No node has a key for the new account. Its name sorts before `main`, so it is the one that `account`
    // returns.
    let cause = async || harness.account().await.blocks.account.map(|block| block.cause);
    within(1, "it is closed", async || cause().await == Some(BlockCause::Key)).await;
}

/// A blocked event stream, a mistyped kind of venue and a wrong tick each give a note in `tenure status`.
/// Orders must still pass, and a fill is found by the comparison every 10 s.
#[tokio::test(start_paused = true)]
async fn harmless_faults_only_leave_notes() {
    let mut harness = Harness::with_symbols(5).await;
    harness.call_simulator("POST", "/firewall", json!({"block": "websockets"})).await;
    harness
        .configure(|draft| {
            draft.venues[0].kind = parse("binance-sopt");
            draft.venues[0].symbols.get_mut(&parse("BTCUSDT")).expect("a symbol").tick = parse("0.001");
        })
        .await;
    harness.kill_leader().await;

    for (is_warning, part) in
        [(true, "gets no events"), (true, "unknown kind binance-sopt"), (false, "tick is 0.001 and 0.01")]
    {
        let has_note = async || {
            let notes = harness.gateways[&harness.cluster.leader().await].controller.notes();
            notes.iter().any(|note| note.kind.is_warning() == is_warning && note.what.contains(part))
        };
        within(6, part, has_note).await;
    }

    let order = harness.place_resting_in(&symbol(3)).await;
    harness.end_at_exchange("/fill", &symbol(3), order).await;
    assert!(harness.until_status(order, &[Status::Filled]).await < Duration::from_secs(11), "by polling");
}

/// After a reset the exchange gives the id of the old order to the new one. The cancel of the old order must
/// not hit the new.
#[tokio::test(start_paused = true)]
async fn cancel_spares_order_with_reused_id() {
    let mut harness = Harness::open().await;
    let old = harness.place_resting().await;
    harness.call_simulator("POST", "/wipe", json!({"restart_ids": true})).await;
    let new = harness.place_resting().await;
    harness.cancel(old).await;
    harness.until_status(old, &[Status::Open]).await;
    assert_eq!(harness.status_at_exchange(new).await.as_deref(), Some("NEW"));
    harness.cancel(new).await;
    harness.until_status(new, &[Status::Canceled]).await;
}

/// The exchange refuses cancels in a halted symbol. The leader must soon stop repeating the cancel, and send
/// it again once the halt has ended.
#[tokio::test(start_paused = true)]
async fn cancel_leaves_when_halt_ends() {
    let mut harness = Harness::open().await;
    let order = harness.place_resting().await;
    harness.call_simulator("POST", "/halt", json!({"symbol": "BTCUSDT", "status": "HALT"})).await;
    harness.cancel(order).await;
    sleep(Duration::from_secs(17)).await;
    let attempts = harness.leading().await.local().orders().get(order).expect("it is open").cancels.len();
    assert!((2..=3).contains(&attempts), "{attempts}");

    harness.call_simulator("POST", "/halt", json!({"symbol": "BTCUSDT", "status": "TRADING"})).await;
    assert!(harness.until_status(order, &[Status::Canceled]).await < Duration::from_secs(7));
}

#[tokio::test(start_paused = true)]
async fn removed_account_with_orders_warns() {
    let mut harness = Harness::open().await;
    harness.place_resting().await;
    harness.configure(|draft| (draft.accounts, draft.strategies) = Default::default()).await;
    let notes = harness.gateways[&harness.cluster.leader().await].controller.notes();
    assert!(
        notes.iter().any(|note| note.kind.is_warning() && note.what.contains("removed with 1 open")),
        "{notes:?}"
    );
}
