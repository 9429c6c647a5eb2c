//! Orders of a futures account: fills, lost answers, replacements, refusals, and orders that the exchange
//! drops.
//!
//! The usual order is a buy of 1 at 99.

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
use crate::harness::{Harness, authorized_order, cluster_with_slow_heartbeat, parse};
use crate::symbols::within;

#[tokio::test(start_paused = true)]
async fn sides_are_booked_apart_across_failover() {
    let mut harness = Harness::futures(PositionMode::Hedge, json!({}), 5).await;
    harness.place_and_fill_with(|intent| intent.options.position_side = PositionSide::Long).await;
    let short = harness
        .place_resting_with(|intent| {
            (intent.side, intent.price) = (Side::Sell, Some(parse("101")));
            intent.options.position_side = PositionSide::Short;
        })
        .await;

    // The net position is zero after this fill, and would hide it.
    harness.kill_leader().await;
    harness.fill_futures(short).await;
    harness.until_reconciled().await;
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Long).await, parse("1"));
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Short).await, parse("-1"));
    harness.assert_log_equals_ledger().await;
}

/// A buy at 99 and a sale at 101 realise 2 USDT. The wallet must be exact whichever sign the exchange gives a
/// paid fee in its list of trades.
#[tokio::test(start_paused = true)]
async fn realised_profit_reaches_the_wallet() {
    for negative_fees in [false, true] {
        let settings = json!({"futures": {"negative_fees": negative_fees}});
        let mut harness = Harness::futures(PositionMode::OneWay, settings, 5).await;
        harness.place_and_fill_with(|_| ()).await;
        let sale = harness.place_resting_with(exit).await;
        harness.lose_events().await;
        harness.fill_futures(sale).await;

        harness.assert_log_equals_ledger().await;
        assert_eq!(harness.balances().await.of(&parse("USDT")).fills, parse("2"));
    }
}

#[tokio::test(start_paused = true)]
async fn lost_answer_is_resolved() {
    for (fault, status) in [("drop_response", Status::Open), ("drop_request", Status::NeverPlaced)] {
        let mut harness = Harness::one_way_futures().await;
        harness.lose_events().await;
        harness.fault_of("POST", ORDER, json!(fault)).await;
        let order = authorized_order(&harness.submit_with(|_| ()).await);
        harness.fail_over().await;
        harness.until_status(order, &[status]).await;
        harness.assert_log_equals_ledger().await;
    }
}

/// On futures a replacement is a cancel and then a new order. If the old order turns out to be filled, the
/// new one must not be sent.
#[tokio::test(start_paused = true)]
async fn replacement_follows_confirmed_cancel() {
    for (is_filled, status) in [(false, Status::Open), (true, Status::Denied)] {
        let mut harness = Harness::one_way_futures().await;
        let old = harness.place_resting_with(|_| ()).await;
        if is_filled {
            harness.lose_events().await;
            harness.fill_futures(old).await;
        }

        let submit = harness.changed_submission(|intent| {
            (intent.symbol, intent.quantity, intent.price) = (parse(SYMBOL), parse("1"), Some(parse("98")));
        });
        let replace = Action::Order(Box::new(OrderAction::Replace(Replace { cancel: old, submit })));
        let Answer::Order(answer) = harness.propose(replace).await else { panic!("no order") };
        let OrderAnswer::Replacing { order, .. } = *answer else { panic!("{answer:?}") };
        harness.until_status(order, &[status]).await;
        harness.assert_log_equals_ledger().await;
    }
}

/// An overloaded exchange refuses entries, but takes exits and cancels. So its refusals must not open the
/// circuit breaker, and only give a note until they end.
#[tokio::test(start_paused = true)]
async fn overload_holds_back_no_reducing_order() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    let resting = harness.place_resting_with(|_| ()).await;
    harness.call_simulator("POST", "/settings", json!({"futures": {"throttled": true}})).await;
    for _ in 0..30 {
        let entry = authorized_order(&harness.submit_with(|_| ()).await);
        harness.until_status(entry, &[Status::Rejected]).await;
    }

    assert!(matches!(harness.breaker_phase().await, None | Some(Phase::Closed)));
    harness.place_resting_with(exit).await;
    harness.cancel(resting).await;
    harness.until_status(resting, &[Status::Canceled]).await;

    assert!(harness.note_text(NoteKind::Overloaded).await.is_some_and(|text| text.contains("30 requests")));
    sleep(OVERLOAD_ENDS_AFTER).await;
    assert_eq!(harness.note_text(NoteKind::Overloaded).await, None);
}

/// The adapter does not support contracts with a delivery date. An entry must not be sent, but a position
/// from a trade by hand can be closed.
#[tokio::test(start_paused = true)]
async fn dated_contract_takes_only_reducing_orders() {
    let mut options = futures_options(PositionMode::OneWay, 5);
    for symbol in &mut options.futures.symbols {
        symbol.delivery_ms = venue_sim::engine::Symbol::dated().delivery_ms;
    }
    let cluster = cluster_with_slow_heartbeat().await;
    let desk = futures_desk(PositionMode::OneWay, 5);
    let mut harness = Harness::start(cluster, options, json!({}), Adapter::BinanceUsdm, desk).await;
    harness.until_reconciled().await;
    harness.buy_futures_by_hand(SYMBOL).await;
    within(10, "the rules are read", async || harness.note_text(NoteKind::RulesDiffer).await.is_some()).await;

    let entry = authorized_order(&harness.submit_with(|_| ()).await);
    harness.until_status(entry, &[Status::Denied]).await;
    assert_eq!(harness.requests("POST /fapi/v1/order").await, 0);
    harness.place_resting_with(exit).await;
}

/// Unlike on Spot, a fill does not lower the account's count of orders. So the pause must last until the
/// minute ends.
#[tokio::test(start_paused = true)]
async fn fill_does_not_end_order_pause() {
    let mut harness = Harness::one_way_futures().await;
    let resting = harness.place_resting_with(|_| ()).await;
    let refusal = json!({"answer": {"status": 429, "code": -1015, "msg": "Too many new orders; current limit is 1200 orders per MINUTE.", "executed": false}});
    harness.fault_of("POST", ORDER, refusal).await;
    harness.submit_with(|_| ()).await;
    within(1, "the account pauses", async || !harness.is_all_open().await).await;

    harness.fill_futures(resting).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(harness.submit_blocked(SYMBOL, Side::Buy, "1").await, BlockCause::OrderCount);
    within(61, "the pause ends", async || harness.is_all_open().await).await;
}

/// The key of the event stream expires, so a fill has no event. The leader must compare at once, and
/// subscribe again.
#[tokio::test(start_paused = true)]
async fn expired_listen_key_is_a_gap() {
    let mut harness = Harness::one_way_futures().await;
    let missed = harness.place_resting_with(|_| ()).await;
    let later = harness.place_resting_with(|_| ()).await;
    harness.call_simulator("POST", "/futures/expire-listen-key", json!({})).await;
    harness.fill_futures(missed).await;
    assert!(harness.until_status(missed, &[Status::Filled]).await < Duration::from_secs(2));

    sleep(Duration::from_secs(3)).await;
    harness.fill_futures(later).await;
    assert!(
        harness.until_status(later, &[Status::Filled]).await < Duration::from_millis(100),
        "events arrive again"
    );
    harness.assert_log_equals_ledger().await;
}

/// The exchange drops an unfilled order that is over three days old as soon as it closes, so no query finds
/// it. The leader must end it once two lists of open orders have lacked it.
#[tokio::test(start_paused = true)]
async fn vanished_order_ends_without_operator() {
    let mut harness = Harness::one_way_futures().await;
    let order = harness.place_resting_with(|_| ()).await;
    harness.skip_time(Duration::from_secs(73 * 3_600));
    harness.lose_events().await;
    let expire =
        json!({"product": "futures", "symbol": SYMBOL, "client_order_id": harness.client_order_id(order)});
    harness.call_simulator("POST", "/expire", expire).await;
    harness.fail_over().await;

    let took = harness.until_status(order, &[Status::Canceled]).await;
    assert!(took > Duration::from_secs(9), "two lists are a read lag apart: {took:?}");
    let ended = harness.order(order).await;
    assert!(ended.is_settled() && !ended.flags().forgotten);
    harness.assert_log_equals_ledger().await;
}

/// The desk has a futures account, and all nodes have a Spot adapter. The account must be blocked with that
/// cause, and its Spot balances and rules must not be read.
#[tokio::test(start_paused = true)]
async fn adapter_of_other_market_blocks_account() {
    let options = futures_options(PositionMode::OneWay, 5);
    let desk = futures_desk(PositionMode::OneWay, 5);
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

/// One follower restarts with a Spot adapter for the futures account. It must report that, and hand over if
/// it is made the leader.
#[tokio::test(start_paused = true)]
async fn node_with_other_market_is_named_and_hands_over() {
    let mut harness = Harness::one_way_futures().await;
    // The nodes are 1, 2 and 3, so this is a follower.
    let wrong = 1 + harness.cluster.leader().await % 3;
    harness.adapter = Adapter::BinanceSpot;
    harness.cluster.kill(wrong).await;
    harness.restart(wrong).await;
    let keys = Keys::watch(harness.gateways[&wrong].controller.clone());
    within(10, "the follower is named", async || {
        keys.faults().values().any(|fault| fault.contains("spot venue"))
    })
    .await;

    let leader = harness.cluster.leader().await;
    harness.cluster.replica(leader).resign(NodeId(wrong), "a test").await;
    assert_eq!(harness.cluster.leader().await, wrong);

    within(5, "it hands over", async || harness.cluster.leader().await != wrong).await;
    harness.until_reconciled().await;
    harness.place_and_fill_with(|_| ()).await;
}

/// A bot behind an exchange port has no API key, so the leader passes it the account's events and signs its
/// reads. The stream begins with a gap, because earlier events are missing.
#[tokio::test(start_paused = true)]
async fn leader_relays_reads_and_account_updates() {
    let mut harness = Harness::one_way_futures().await;
    let controller = harness.gateways[&harness.cluster.leader().await].controller.clone();
    let mut events = controller.balance_events(&parse("main")).expect("it leads");
    assert_eq!(events.next().await, Some(BalanceEvent::Gap));
    harness.place_and_fill_with(|_| ()).await;

    let update = events.next().await;
    assert!(
        matches!(&update, Some(BalanceEvent::Json(json)) if json.contains("ACCOUNT_UPDATE")),
        "{update:?}"
    );
    let read = RawRead { path: "/fapi/v3/positionRisk".into(), parameters: [].into() };
    let answer = controller.relay(&parse("main"), &parse("maker"), &read).await.expect("an answer");
    assert_eq!(answer.status, 200);
}
