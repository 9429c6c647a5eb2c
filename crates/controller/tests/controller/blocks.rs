//! A fault closes the smallest thing that it concerns, names its cause, and ends.

use std::time::Duration;

use domain::Action;
use domain::orders::{Side, Status};
use domain::trading::BlockCause;
use domain::trading::command::TradingAction;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::desk::{Desk, name};
use crate::symbols::{symbol, within};
use crate::world::audit;

#[tokio::test(start_paused = true)]
async fn refused_symbol_closes_alone_and_reopens() {
    for (status, cause) in [("HALT", BlockCause::Halted), ("DELISTED", BlockCause::UnknownSymbol)] {
        let mut desk = Desk::with_symbols(5).await;
        let refused = symbol(3);
        desk.operate("POST", "/halt", json!({"symbol": refused, "status": status})).await;
        within(35, status, async || desk.closed(&refused).await == Some(cause)).await;
        desk.kill_leader().await;
        desk.reconciled().await;
        assert_eq!(desk.refusal(&refused, Side::Buy, "1").await, cause);
        desk.rest_in(&symbol(4)).await;
        desk.operate("POST", "/halt", json!({"symbol": refused, "status": "TRADING"})).await;
        within(35, "it opens again", async || desk.is_all_open().await).await;
        desk.rest_in(&refused).await;
    }
}

#[tokio::test(start_paused = true)]
async fn failing_symbol_leaves_breaker_closed() {
    let mut desk = Desk::with_symbols(5).await;
    let failing = symbol(3);
    let answer = json!({"answer": {"signal": "backend_timeout", "executed": false}});
    let fault = json!({"on": "request", "match": {"path": "/api/v3/myTrades", "symbol": failing}, "count": null, "do": answer});
    desk.operate("POST", "/faults", json!({"faults": [fault]})).await;
    desk.lose_events().await;
    desk.trade_by_hand(&failing, false).await;
    desk.kill_leader().await;
    assert!(desk.reconciled().await < Duration::from_secs(3));
    sleep(Duration::from_secs(30)).await;
    let block = desk.account().await.blocks.symbols[&name(&failing)].clone();
    assert!(block.cause == BlockCause::Unread && block.detail().contains("-1007"), "{block}");
    desk.rest_in(&symbol(4)).await;
    desk.operate("DELETE", "/faults", json!(null)).await;
    within(10, "it opens", async || desk.is_all_open().await).await;
    assert_eq!(desk.position(&failing).await, name("1"));
}

#[tokio::test(start_paused = true)]
async fn forgotten_orders_are_listed_as_unresolved() {
    let mut desk = Desk::with_symbols(5).await;
    desk.configure(|draft| draft.accounts[0].close_on_unknown = true).await;
    for _ in 0..10 {
        desk.rest_in(&symbol(3)).await;
    }
    desk.operate("POST", "/wipe", json!({})).await;
    desk.kill_leader().await;
    within(15, "all are unresolved", async || desk.account().await.unresolved == 10).await;
    assert_eq!(desk.closed(&symbol(3)).await, Some(BlockCause::UnresolvedOrder));
    desk.rest_in(&symbol(4)).await;
}

#[tokio::test(start_paused = true)]
async fn amended_order_is_found_after_relisting() {
    let mut desk = Desk::with_symbols(5).await;
    let delisted = symbol(3);
    let order = desk.rest_in(&delisted).await;
    let id = desk.client_order_id(order);
    let amend = json!({"symbol": delisted, "client_order_id": id, "quantity": "0.5", "new_client_order_id": "amended"});
    desk.operate("POST", "/amend", amend).await;
    desk.lose_events().await;
    desk.operate("POST", "/halt", json!({"symbol": delisted, "status": "DELISTED"})).await;
    desk.kill_leader().await;
    within(30, "it is forgotten", async || desk.account().await.unresolved == 1).await;
    desk.operate("POST", "/halt", json!({"symbol": delisted, "status": "TRADING"})).await;
    within(65, "the symbol opens", async || desk.is_all_open().await).await;
    desk.until(order, &[Status::Expired]).await;
}

#[tokio::test(start_paused = true)]
async fn reused_id_resolves_no_forgotten_order() {
    let mut desk = Desk::with_symbols(5).await;
    desk.configure(|draft| draft.accounts[0].close_on_unknown = true).await;
    let wiped = symbol(3);
    desk.rest_in(&wiped).await;
    let newest_id = async |desk: &Desk| {
        let ledger = desk.operate("GET", "/ledger", Value::Null).await;
        ledger["orders"].as_array().and_then(|orders| orders.last()?["orderId"].as_u64()).expect("an order")
    };
    let forgotten_id = newest_id(&desk).await;
    desk.operate("POST", "/wipe", json!({"restart_ids": true})).await;
    desk.kill_leader().await;
    within(15, "it is forgotten", async || desk.account().await.unresolved == 1).await;
    desk.lose_events().await;
    let order = json!({"symbol": wiped, "side": "BUY", "type": "LIMIT", "timeInForce": "IOC", "quantity": "1", "price": "90"});
    desk.operate("POST", "/orders", order).await;
    assert_eq!(newest_id(&desk).await, forgotten_id);
    sleep(Duration::from_secs(65)).await;
    assert_eq!(desk.closed(&wiped).await, Some(BlockCause::UnresolvedOrder));
}

#[tokio::test(start_paused = true)]
async fn routed_fill_is_read_from_allocations() {
    let desk = Desk::with_symbols(5).await;
    desk.trade_by_hand(&symbol(3), true).await;
    within(3, "the fill is found", async || desk.position(&symbol(3)).await == name("1")).await;
    assert_eq!(desk.account().await.unresolved, 0);
}

#[tokio::test(start_paused = true)]
async fn refused_key_closes_account_until_accepted() {
    for permission in ["read_only", "revoked"] {
        let mut desk = Desk::with_symbols(5).await;
        desk.operate("POST", "/keys", json!({"permission": permission})).await;
        desk.kill_leader().await;
        within(3, permission, async || desk.account().await.blocks.account.is_some()).await;
        assert_eq!(desk.refusal(&symbol(3), Side::Buy, "1").await, BlockCause::Key);
        assert_eq!(desk.phase().await, None);
        desk.lose_events().await;
        desk.trade_by_hand(&symbol(3), false).await;
        desk.operate("POST", "/keys", json!({"permission": "trade"})).await;
        within(7, "it opens", async || desk.is_all_open().await).await;
        assert_eq!(desk.position(&symbol(3)).await, name("1"));
        desk.rest_in(&symbol(3)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn order_count_outlasts_failover_until_reset() {
    let mut desk = Desk::with_symbols(5).await;
    let resting = desk.rest_in(&symbol(3)).await;
    desk.operate("POST", "/order-count", json!({"per_day": 200_000})).await;
    let order = desk.buy().await;
    desk.until(order, &[Status::Rejected]).await;
    within(1, "it closes", async || !desk.account().await.is_reconciled).await;
    desk.kill_leader().await;
    desk.reconciled().await;
    assert_eq!(desk.refusal(&symbol(3), Side::Buy, "1").await, BlockCause::OrderCount);
    desk.cancel(resting).await;
    desk.until(resting, &[Status::Canceled]).await;

    desk.operate("POST", "/order-count", json!({"per_day": 0})).await;
    let reset =
        TradingAction::SetBreaker { venue: name("sim"), forced_open: false, audit: Box::new(audit()) };
    desk.propose(Action::Trading(Box::new(reset))).await;
    desk.rest_in(&symbol(3)).await;
}

#[tokio::test(start_paused = true)]
async fn short_order_count_ends_by_itself() {
    let mut desk = Desk::with_symbols(5).await;
    desk.operate("POST", "/order-count", json!({"per_10_seconds": 1_000})).await;
    desk.buy().await;
    within(1, "it closes", async || !desk.account().await.is_reconciled).await;
    within(11, "it opens", async || desk.is_all_open().await).await;
    desk.rest_in(&symbol(3)).await;
}

#[tokio::test(start_paused = true)]
async fn futures_venue_takes_only_cancels() {
    let mut desk = Desk::with_symbols(5).await;
    let resting = desk.rest_in(&symbol(3)).await;
    desk.configure(|draft| draft.venues[0].kind = name("binance-usdm")).await;
    assert_eq!(desk.refusal(&symbol(3), Side::Buy, "1").await, BlockCause::Futures);
    desk.cancel(resting).await;
    desk.until(resting, &[Status::Canceled]).await;
}

#[tokio::test(start_paused = true)]
async fn account_without_key_names_the_cause() {
    let desk = Desk::open().await;
    desk.configure(|draft| {
        draft.accounts.push(draft.accounts[0].clone());
        draft.accounts[1].id = name("first");
    })
    .await;
    let cause = async || desk.account().await.blocks.account.map(|it| it.cause);
    within(1, "it is closed", async || cause().await == Some(BlockCause::Key)).await;
}

#[tokio::test(start_paused = true)]
async fn harmless_faults_only_leave_notes() {
    let mut desk = Desk::with_symbols(5).await;
    desk.operate("POST", "/firewall", json!({"block": "websockets"})).await;
    desk.configure(|draft| {
        draft.venues[0].kind = name("binance-sopt");
        draft.venues[0].symbols.get_mut(&name("BTCUSDT")).expect("a symbol").tick = name("0.001");
    })
    .await;
    desk.kill_leader().await;
    for (is_warning, part) in
        [(true, "gets no events"), (true, "unknown kind binance-sopt"), (false, "tick is 0.001 and 0.01")]
    {
        let has_note = async || {
            let notes = desk.gateways[&desk.world.leader().await].controller.notes();
            notes.iter().any(|note| note.kind.is_warning() == is_warning && note.what.contains(part))
        };
        within(6, part, has_note).await;
    }
    let order = desk.rest_in(&symbol(3)).await;
    desk.end("/fill", &symbol(3), order).await;
    assert!(desk.until(order, &[Status::Filled]).await < Duration::from_secs(11), "by polling");
}

#[tokio::test(start_paused = true)]
async fn cancel_spares_order_with_reused_id() {
    let mut desk = Desk::open().await;
    let old = desk.rest().await;
    desk.operate("POST", "/wipe", json!({"restart_ids": true})).await;
    let new = desk.rest().await;
    desk.cancel(old).await;
    desk.until(old, &[Status::Open]).await;
    assert_eq!(desk.truth(new).await.1.as_deref(), Some("NEW"));
    desk.cancel(new).await;
    desk.until(new, &[Status::Canceled]).await;
}

#[tokio::test(start_paused = true)]
async fn cancel_leaves_when_halt_ends() {
    let mut desk = Desk::open().await;
    let order = desk.rest().await;
    desk.operate("POST", "/halt", json!({"symbol": "BTCUSDT", "status": "HALT"})).await;
    desk.cancel(order).await;
    sleep(Duration::from_secs(17)).await;
    let attempts = desk.leading().await.local().orders().get(order).expect("it is open").cancels.len();
    assert!((2..=3).contains(&attempts), "{attempts}");
    desk.operate("POST", "/halt", json!({"symbol": "BTCUSDT", "status": "TRADING"})).await;
    assert!(desk.until(order, &[Status::Canceled]).await < Duration::from_secs(7));
}

#[tokio::test(start_paused = true)]
async fn removed_account_with_orders_warns() {
    let mut desk = Desk::open().await;
    desk.rest().await;
    desk.configure(|draft| (draft.accounts, draft.strategies) = Default::default()).await;
    let notes = desk.gateways[&desk.world.leader().await].controller.notes();
    assert!(
        notes.iter().any(|it| it.kind.is_warning() && it.what.contains("removed with 1 open")),
        "{notes:?}"
    );
}
