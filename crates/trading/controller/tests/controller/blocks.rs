//! A fault closes the smallest thing that it concerns, names its cause, and ends.

use std::time::Duration;

use domain::Action;
use domain::orders::{Side, Status};
use domain::trading::BlockCause;
use domain::trading::command::TradingAction;
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::harness::{Harness, name};
use crate::symbols::{symbol, within};

#[tokio::test(start_paused = true)]
async fn refused_symbol_closes_alone_and_reopens() {
    for (status, cause) in [("HALT", BlockCause::Halted), ("DELISTED", BlockCause::UnknownSymbol)] {
        let mut harness = Harness::with_symbols(5).await;
        let refused = symbol(3);
        harness.operate("POST", "/halt", json!({"symbol": refused, "status": status})).await;
        within(35, status, async || harness.closed(&refused).await == Some(cause)).await;
        harness.kill_leader().await;
        harness.reconciled().await;
        assert_eq!(harness.refusal(&refused, Side::Buy, "1").await, cause);
        harness.rest_in(&symbol(4)).await;
        harness.operate("POST", "/halt", json!({"symbol": refused, "status": "TRADING"})).await;
        within(35, "it opens again", async || harness.is_all_open().await).await;
        harness.rest_in(&refused).await;
    }
}

#[tokio::test(start_paused = true)]
async fn failing_symbol_leaves_breaker_closed() {
    let mut harness = Harness::with_symbols(5).await;
    let failing = symbol(3);
    let answer = json!({"answer": {"signal": "backend_timeout", "executed": false}});
    let fault = json!({"on": "request", "match": {"path": "/api/v3/myTrades", "symbol": failing}, "count": null, "do": answer});
    harness.operate("POST", "/faults", json!({"faults": [fault]})).await;
    harness.lose_events().await;
    harness.trade_by_hand(&failing, false).await;
    harness.kill_leader().await;
    assert!(harness.reconciled().await < Duration::from_secs(3));
    sleep(Duration::from_secs(30)).await;
    let block = harness.account().await.blocks.symbols[&name(&failing)].clone();
    assert!(block.cause == BlockCause::Unread && block.detail().contains("-1007"), "{block}");
    harness.rest_in(&symbol(4)).await;
    harness.operate("DELETE", "/faults", json!(null)).await;
    within(10, "it opens", async || harness.is_all_open().await).await;
    assert_eq!(harness.position(&failing).await, name("1"));
}

#[tokio::test(start_paused = true)]
async fn forgotten_orders_are_listed_as_unresolved() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.accounts[0].close_on_unknown = true).await;
    for _ in 0..10 {
        harness.rest_in(&symbol(3)).await;
    }
    harness.operate("POST", "/wipe", json!({})).await;
    harness.kill_leader().await;
    within(15, "all are unresolved", async || harness.account().await.unresolved == 10).await;
    assert_eq!(harness.closed(&symbol(3)).await, Some(BlockCause::UnresolvedOrder));
    harness.rest_in(&symbol(4)).await;
}

#[tokio::test(start_paused = true)]
async fn amended_order_is_found_after_relisting() {
    let mut harness = Harness::with_symbols(5).await;
    let delisted = symbol(3);
    let order = harness.rest_in(&delisted).await;
    let id = harness.client_order_id(order);
    let amend = json!({"symbol": delisted, "client_order_id": id, "quantity": "0.5", "new_client_order_id": "amended"});
    harness.operate("POST", "/amend", amend).await;
    harness.lose_events().await;
    harness.operate("POST", "/halt", json!({"symbol": delisted, "status": "DELISTED"})).await;
    harness.kill_leader().await;
    within(30, "it is forgotten", async || harness.account().await.unresolved == 1).await;
    harness.operate("POST", "/halt", json!({"symbol": delisted, "status": "TRADING"})).await;
    within(65, "the symbol opens", async || harness.is_all_open().await).await;
    harness.until(order, &[Status::Expired]).await;
}

#[tokio::test(start_paused = true)]
async fn reused_id_resolves_no_forgotten_order() {
    let mut harness = Harness::with_symbols(5).await;
    harness.configure(|draft| draft.accounts[0].close_on_unknown = true).await;
    let wiped = symbol(3);
    harness.rest_in(&wiped).await;
    let newest_id = async |harness: &Harness| {
        let ledger = harness.operate("GET", "/ledger", Value::Null).await;
        ledger["orders"].as_array().and_then(|orders| orders.last()?["orderId"].as_u64()).expect("an order")
    };
    let forgotten_id = newest_id(&harness).await;
    harness.operate("POST", "/wipe", json!({"restart_ids": true})).await;
    harness.kill_leader().await;
    within(15, "it is forgotten", async || harness.account().await.unresolved == 1).await;
    harness.lose_events().await;
    let order = json!({"symbol": wiped, "side": "BUY", "type": "LIMIT", "timeInForce": "IOC", "quantity": "1", "price": "90"});
    harness.operate("POST", "/orders", order).await;
    assert_eq!(newest_id(&harness).await, forgotten_id);
    sleep(Duration::from_secs(65)).await;
    assert_eq!(harness.closed(&wiped).await, Some(BlockCause::UnresolvedOrder));
}

#[tokio::test(start_paused = true)]
async fn routed_fill_is_read_from_allocations() {
    let harness = Harness::with_symbols(5).await;
    harness.trade_by_hand(&symbol(3), true).await;
    within(3, "the fill is found", async || harness.position(&symbol(3)).await == name("1")).await;
    assert_eq!(harness.account().await.unresolved, 0);
}

#[tokio::test(start_paused = true)]
async fn refused_key_closes_account_until_accepted() {
    for permission in ["read_only", "revoked"] {
        let mut harness = Harness::with_symbols(5).await;
        harness.operate("POST", "/keys", json!({"permission": permission})).await;
        harness.kill_leader().await;
        within(3, permission, async || harness.account().await.blocks.account.is_some()).await;
        assert_eq!(harness.refusal(&symbol(3), Side::Buy, "1").await, BlockCause::Key);
        assert_eq!(harness.phase().await, None);
        harness.lose_events().await;
        harness.trade_by_hand(&symbol(3), false).await;
        harness.operate("POST", "/keys", json!({"permission": "trade"})).await;
        within(7, "it opens", async || harness.is_all_open().await).await;
        assert_eq!(harness.position(&symbol(3)).await, name("1"));
        harness.rest_in(&symbol(3)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn order_count_outlasts_failover_until_reset() {
    let mut harness = Harness::with_symbols(5).await;
    let resting = harness.rest_in(&symbol(3)).await;
    harness.operate("POST", "/order-count", json!({"per_day": 200_000})).await;
    let order = harness.buy().await;
    harness.until(order, &[Status::Rejected]).await;
    within(1, "it closes", async || !harness.account().await.is_reconciled).await;
    harness.kill_leader().await;
    harness.reconciled().await;
    assert_eq!(harness.refusal(&symbol(3), Side::Buy, "1").await, BlockCause::OrderCount);
    harness.cancel(resting).await;
    harness.until(resting, &[Status::Canceled]).await;

    harness.operate("POST", "/order-count", json!({"per_day": 0})).await;
    let reset =
        TradingAction::SetBreaker { venue: name("sim"), forced_open: false, audit: Box::new(audit()) };
    harness.propose(Action::Trading(Box::new(reset))).await;
    harness.rest_in(&symbol(3)).await;
}

#[tokio::test(start_paused = true)]
async fn short_order_count_ends_by_itself() {
    let mut harness = Harness::with_symbols(5).await;
    harness.operate("POST", "/order-count", json!({"per_10_seconds": 1_000})).await;
    harness.buy().await;
    within(1, "it closes", async || !harness.account().await.is_reconciled).await;
    within(11, "it opens", async || harness.is_all_open().await).await;
    harness.rest_in(&symbol(3)).await;
}

#[tokio::test(start_paused = true)]
async fn futures_venue_takes_only_cancels() {
    let mut harness = Harness::with_symbols(5).await;
    let resting = harness.rest_in(&symbol(3)).await;
    harness.configure(|draft| draft.venues[0].kind = name("binance-usdm")).await;
    assert_eq!(harness.refusal(&symbol(3), Side::Buy, "1").await, BlockCause::Futures);
    harness.cancel(resting).await;
    harness.until(resting, &[Status::Canceled]).await;
}

#[tokio::test(start_paused = true)]
async fn account_without_key_names_the_cause() {
    let harness = Harness::open().await;
    harness
        .configure(|draft| {
            draft.accounts.push(draft.accounts[0].clone());
            draft.accounts[1].id = name("first");
        })
        .await;
    let cause = async || harness.account().await.blocks.account.map(|it| it.cause);
    within(1, "it is closed", async || cause().await == Some(BlockCause::Key)).await;
}

#[tokio::test(start_paused = true)]
async fn harmless_faults_only_leave_notes() {
    let mut harness = Harness::with_symbols(5).await;
    harness.operate("POST", "/firewall", json!({"block": "websockets"})).await;
    harness
        .configure(|draft| {
            draft.venues[0].kind = name("binance-sopt");
            draft.venues[0].symbols.get_mut(&name("BTCUSDT")).expect("a symbol").tick = name("0.001");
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
    let order = harness.rest_in(&symbol(3)).await;
    harness.end("/fill", &symbol(3), order).await;
    assert!(harness.until(order, &[Status::Filled]).await < Duration::from_secs(11), "by polling");
}

#[tokio::test(start_paused = true)]
async fn cancel_spares_order_with_reused_id() {
    let mut harness = Harness::open().await;
    let old = harness.rest().await;
    harness.operate("POST", "/wipe", json!({"restart_ids": true})).await;
    let new = harness.rest().await;
    harness.cancel(old).await;
    harness.until(old, &[Status::Open]).await;
    assert_eq!(harness.truth(new).await.1.as_deref(), Some("NEW"));
    harness.cancel(new).await;
    harness.until(new, &[Status::Canceled]).await;
}

#[tokio::test(start_paused = true)]
async fn cancel_leaves_when_halt_ends() {
    let mut harness = Harness::open().await;
    let order = harness.rest().await;
    harness.operate("POST", "/halt", json!({"symbol": "BTCUSDT", "status": "HALT"})).await;
    harness.cancel(order).await;
    sleep(Duration::from_secs(17)).await;
    let attempts = harness.leading().await.local().orders().get(order).expect("it is open").cancels.len();
    assert!((2..=3).contains(&attempts), "{attempts}");
    harness.operate("POST", "/halt", json!({"symbol": "BTCUSDT", "status": "TRADING"})).await;
    assert!(harness.until(order, &[Status::Canceled]).await < Duration::from_secs(7));
}

#[tokio::test(start_paused = true)]
async fn removed_account_with_orders_warns() {
    let mut harness = Harness::open().await;
    harness.rest().await;
    harness.configure(|draft| (draft.accounts, draft.strategies) = Default::default()).await;
    let notes = harness.gateways[&harness.cluster.leader().await].controller.notes();
    assert!(
        notes.iter().any(|it| it.kind.is_warning() && it.what.contains("removed with 1 open")),
        "{notes:?}"
    );
}
