//! Orders of a futures account: fills, lost answers, replacements, refusals, and orders that the exchange drops.

use std::time::Duration;

use controller::limits::OVERLOAD_ENDS_AFTER;
use controller::{Keys, NoteKind};
use domain::orders::command::{OrderAction, OrderAnswer, Replace};
use domain::orders::{PositionSide, Side, Status};
use domain::trading::futures::settings::PositionMode;
use domain::trading::{BlockCause, Phase};
use domain::{Action, Answer, NodeId};
use futures_util::StreamExt;
use serde_json::json;
use tokio::time::sleep;
use venue::{Adapter, BalanceEvent, RawRead};

use super::harness::{ORDER, SYMBOL, exit, futures_desk, futures_options};
use crate::harness::{Harness, authorized, cluster_with_slow_heartbeat, name};
use crate::symbols::within;

#[tokio::test(start_paused = true)]
async fn sides_are_booked_apart_across_failover() {
    let mut harness = Harness::futures(PositionMode::Hedge, json!({}), 5).await;
    harness.trade(|intent| intent.options.position_side = PositionSide::Long).await;
    let short = harness
        .rest_futures(|intent| {
            (intent.side, intent.price) = (Side::Sell, Some(name("101")));
            intent.options.position_side = PositionSide::Short;
        })
        .await;

    // The net position is zero after this fill, and would hide it.
    harness.kill_leader().await;
    harness.fill_futures(short).await;
    harness.reconciled().await;
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Long).await, name("1"));
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Short).await, name("-1"));
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn realised_profit_reaches_the_wallet() {
    for negative_fees in [false, true] {
        let settings = json!({"futures": {"negative_fees": negative_fees}});
        let mut harness = Harness::futures(PositionMode::OneWay, settings, 5).await;
        harness.trade(|_| ()).await;
        let sale = harness.rest_futures(exit).await;
        harness.lose_events().await;
        harness.fill_futures(sale).await;

        harness.assert_log_equals_ledger().await;
        assert_eq!(harness.balances().await.of(&name("USDT")).fills, name("2"));
    }
}

#[tokio::test(start_paused = true)]
async fn lost_answer_is_resolved() {
    for (fault, status) in [("drop_response", Status::Open), ("drop_request", Status::NeverPlaced)] {
        let mut harness = Harness::one_way().await;
        harness.lose_events().await;
        harness.fault_of("POST", ORDER, json!(fault)).await;
        let order = authorized(&harness.submit_futures(|_| ()).await);
        harness.fail_over().await;
        harness.until(order, &[status]).await;
        harness.assert_log_equals_ledger().await;
    }
}

#[tokio::test(start_paused = true)]
async fn replacement_follows_confirmed_cancel() {
    for (is_filled, status) in [(false, Status::Open), (true, Status::Denied)] {
        let mut harness = Harness::one_way().await;
        let old = harness.rest_futures(|_| ()).await;
        if is_filled {
            harness.lose_events().await;
            harness.fill_futures(old).await;
        }

        let submit = harness.changed_submission(|intent| {
            (intent.symbol, intent.quantity, intent.price) = (name(SYMBOL), name("1"), Some(name("98")));
        });
        let replace = Action::Order(Box::new(OrderAction::Replace(Replace { cancel: old, submit })));
        let Answer::Order(answer) = harness.propose(replace).await else { panic!("no order") };
        let OrderAnswer::Replacing { order, .. } = *answer else { panic!("{answer:?}") };
        harness.until(order, &[status]).await;
        harness.assert_log_equals_ledger().await;
    }
}

#[tokio::test(start_paused = true)]
async fn overload_holds_back_no_reducing_order() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    let resting = harness.rest_futures(|_| ()).await;
    harness.operate("POST", "/settings", json!({"futures": {"throttled": true}})).await;
    for _ in 0..30 {
        let entry = authorized(&harness.submit_futures(|_| ()).await);
        harness.until(entry, &[Status::Rejected]).await;
    }

    assert!(matches!(harness.phase().await, None | Some(Phase::Closed)));
    harness.rest_futures(exit).await;
    harness.cancel(resting).await;
    harness.until(resting, &[Status::Canceled]).await;

    assert!(harness.note_text(NoteKind::Overloaded).await.is_some_and(|text| text.contains("30 requests")));
    sleep(OVERLOAD_ENDS_AFTER).await;
    assert_eq!(harness.note_text(NoteKind::Overloaded).await, None);
}

#[tokio::test(start_paused = true)]
async fn dated_contract_takes_only_reducing_orders() {
    let mut options = futures_options(PositionMode::OneWay, 5);
    for symbol in &mut options.futures.symbols {
        symbol.delivery_ms = venue_sim::engine::Symbol::dated().delivery_ms;
    }
    let (cluster, desk) = (cluster_with_slow_heartbeat().await, futures_desk(PositionMode::OneWay, 5));
    let mut harness = Harness::start(cluster, options, json!({}), Adapter::BinanceUsdm, desk).await;
    harness.reconciled().await;
    harness.buy_futures_by_hand(SYMBOL).await;
    within(10, "the rules are read", async || harness.note_text(NoteKind::RulesDiffer).await.is_some()).await;

    let entry = authorized(&harness.submit_futures(|_| ()).await);
    harness.until(entry, &[Status::Denied]).await;
    assert_eq!(harness.requests("POST /fapi/v1/order").await, 0);
    harness.rest_futures(exit).await;
}

#[tokio::test(start_paused = true)]
async fn fill_does_not_end_order_pause() {
    let mut harness = Harness::one_way().await;
    let resting = harness.rest_futures(|_| ()).await;
    let refusal = json!({"answer": {"status": 429, "code": -1015, "msg": "Too many new orders; current limit is 1200 orders per MINUTE.", "executed": false}});
    harness.fault_of("POST", ORDER, refusal).await;
    harness.submit_futures(|_| ()).await;
    within(1, "the account pauses", async || !harness.is_all_open().await).await;

    harness.fill_futures(resting).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(harness.refusal(SYMBOL, Side::Buy, "1").await, BlockCause::OrderCount);
    within(61, "the pause ends", async || harness.is_all_open().await).await;
}

#[tokio::test(start_paused = true)]
async fn expired_listen_key_is_a_gap() {
    let mut harness = Harness::one_way().await;
    let (missed, later) = (harness.rest_futures(|_| ()).await, harness.rest_futures(|_| ()).await);
    harness.operate("POST", "/futures/expire-listen-key", json!({})).await;
    harness.fill_futures(missed).await;
    assert!(harness.until(missed, &[Status::Filled]).await < Duration::from_secs(2));

    sleep(Duration::from_secs(3)).await;
    harness.fill_futures(later).await;
    assert!(
        harness.until(later, &[Status::Filled]).await < Duration::from_millis(100),
        "events arrive again"
    );
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn vanished_order_ends_without_operator() {
    let mut harness = Harness::one_way().await;
    let order = harness.rest_futures(|_| ()).await;
    harness.skip(Duration::from_secs(73 * 3_600));
    harness.lose_events().await;
    let expire =
        json!({"product": "futures", "symbol": SYMBOL, "client_order_id": harness.client_order_id(order)});
    harness.operate("POST", "/expire", expire).await;
    harness.fail_over().await;

    let took = harness.until(order, &[Status::Canceled]).await;
    assert!(took > Duration::from_secs(9), "two lists are a read lag apart: {took:?}");
    let ended = harness.order(order).await;
    assert!(ended.is_settled() && !ended.flags().forgotten);
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn adapter_of_other_market_blocks_account() {
    let (options, desk) = (futures_options(PositionMode::OneWay, 5), futures_desk(PositionMode::OneWay, 5));
    let harness =
        Harness::start(cluster_with_slow_heartbeat().await, options, json!({}), Adapter::BinanceSpot, desk)
            .await;
    sleep(Duration::from_secs(10)).await;

    let block = harness.account().await.blocks.account.expect("a block");
    assert_eq!(block.cause, BlockCause::Futures);
    assert_eq!(
        block.detail(),
        "the desk file has a futures account, and the node's config file a spot venue"
    );
    assert_eq!((harness.queries("account").await, harness.queries("exchangeInfo").await), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn node_with_other_market_is_named_and_hands_over() {
    let mut harness = Harness::one_way().await;
    let wrong = 1 + harness.cluster.leader().await % 3;
    harness.adapter = Adapter::BinanceSpot;
    harness.cluster.kill(wrong).await;
    harness.restart(wrong).await;
    let keys = Keys::watch(harness.gateways[&wrong].controller.clone());
    within(10, "the follower is named", async || keys.faults().values().any(|it| it.contains("spot venue")))
        .await;

    let leader = harness.cluster.leader().await;
    harness.cluster.replica(leader).resign(NodeId(wrong), "a test").await;
    assert_eq!(harness.cluster.leader().await, wrong);

    within(5, "it hands over", async || harness.cluster.leader().await != wrong).await;
    harness.reconciled().await;
    harness.trade(|_| ()).await;
}

#[tokio::test(start_paused = true)]
async fn leader_relays_reads_and_account_updates() {
    let mut harness = Harness::one_way().await;
    let controller = harness.gateways[&harness.cluster.leader().await].controller.clone();
    let mut events = controller.balance_events(&name("main")).expect("it leads");
    assert_eq!(events.next().await, Some(BalanceEvent::Gap));
    harness.trade(|_| ()).await;

    let update = events.next().await;
    assert!(
        matches!(&update, Some(BalanceEvent::Json(json)) if json.contains("ACCOUNT_UPDATE")),
        "{update:?}"
    );
    let read = RawRead { path: "/fapi/v3/positionRisk".into(), parameters: [].into() };
    let answer = controller.relay(&name("main"), &name("maker"), &read).await.expect("an answer");
    assert_eq!(answer.status, 200);
}
