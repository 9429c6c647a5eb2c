//! The records of an account's halts agree with what its orders meet.
//!
//! The log records each with its cause, start and end.

use std::time::Duration;

use consensus::Change;
use controller::limits::{LATE_ORDERS_MAX, LATE_ORDERS_PAUSE};
use domain::orders::{Side, Status};
use domain::trading::{BlockCause, HaltCause, Phase};
use serde_json::json;
use testing::cluster::audit;
use tokio::time::{Instant, sleep};
use venue_testing::Line;

use crate::harness::{Harness, parse};
use crate::symbols::{symbol, within};

/// Returns a harness whose records have begun. They do with the first entry of the next tenth of a second.
pub(crate) async fn harness_with_records() -> Harness {
    let harness = Harness::open().await;
    sleep(Duration::from_secs(1)).await;
    harness
}

/// Returns the cause, the symbol and the duration of each halt that has ended.
pub(crate) async fn ended_halts(harness: &Harness) -> Vec<(HaltCause, Option<String>, Duration)> {
    let records =
        harness.leading().await.local().monitor().halts().0.remove(&parse("main")).expect("it has been open");
    assert!(records.ongoing.is_empty(), "{records:?}");

    let halts = records.ended.into_iter().map(|halt| {
        let duration = Duration::from_millis(halt.end_ms.abs_diff(halt.start_ms));
        (halt.key.cause, halt.key.symbol.map(|symbol| symbol.to_string()), duration)
    });
    halts.collect()
}

/// The exchange drops all packets. The breaker opens only seconds later, but the recorded halt must begin
/// with the order that got no answer.
#[tokio::test(start_paused = true)]
async fn silence_counts_from_first_unanswered_order() {
    let mut harness = Harness::open().await;
    harness.place_resting().await;
    harness.set_lines(1..=3, Line::Silent).await;
    let began = Instant::now();
    harness.buy().await;

    harness.until_phase(Phase::Open).await;
    assert!((3..8).contains(&began.elapsed().as_secs()), "the breaker opens after {:?}", began.elapsed());
    harness.set_lines(1..=3, Line::Works).await;
    harness.until_phase(Phase::Closed).await;
    let lasted = began.elapsed();

    let halts = ended_halts(&harness).await;
    let [(HaltCause::ExchangeFailing, None, recorded)] = &halts[..] else { panic!("{halts:?}") };
    assert!(recorded.abs_diff(lasted) < Duration::from_millis(200), "{recorded:?} of {lasted:?}");
}

/// Two symbols are halted for a while. Only the one with an order may get a record.
#[tokio::test(start_paused = true)]
async fn only_symbols_in_use_have_halts() {
    let mut harness = Harness::with_symbols(5).await;
    let used = symbol(3);
    let idle = symbol(4);
    harness.place_resting_in(&used).await;

    for status in ["HALT", "TRADING"] {
        for symbol in [&used, &idle] {
            harness.call_simulator("POST", "/halt", json!({"symbol": symbol, "status": status})).await;
        }
        // A new leader reads the exchange's list of symbols.
        let leader = harness.kill_leader().await;
        harness.restart(leader).await;
        harness.until_reconciled().await;
        within(30, status, async || harness.symbol_block(&idle).await.is_some() == (status == "HALT")).await;
        sleep(Duration::from_secs(2)).await;
    }

    let halts = ended_halts(&harness).await;
    let halted = halts.iter().filter(|(cause, ..)| *cause == HaltCause::Halted).map(|(_, symbol, _)| symbol);
    assert_eq!(Vec::from_iter(halted), [&Some(used)]);
}

#[tokio::test(start_paused = true)]
async fn refused_order_reveals_a_halt() {
    // The rules are first read after 2 s. A refusal right after that read must wait for the next one, and
    // must not be forgotten.
    for (refused_after_s, closed_within_s) in [(3, 7), (8, 3)] {
        let mut harness = Harness::with_symbols(5).await;
        sleep(Duration::from_secs(refused_after_s)).await;
        harness.call_simulator("POST", "/halt", json!({"symbol": symbol(3)})).await;

        harness.submit(&symbol(3), Side::Buy, "1").await;
        within(closed_within_s, "the symbol closes", async || {
            harness.symbol_block(&symbol(3)).await.is_some()
        })
        .await;
    }
}

/// The cluster refuses the position's exits during the halt, so no answer of the exchange shows its end.
#[tokio::test(start_paused = true)]
async fn halted_position_opens_promptly() {
    let mut harness = Harness::open().await;
    let entry = harness.place_resting().await;
    harness.fill(entry).await;

    for (status, within_s) in [("HALT", 35), ("TRADING", 8)] {
        harness.call_simulator("POST", "/halt", json!({"symbol": "BTCUSDT", "status": status})).await;
        let is_halted = async || harness.symbol_block("BTCUSDT").await.is_some();
        within(within_s, status, async || is_halted().await == (status == "HALT")).await;
    }
}

/// The exchange rejects one order after the other for its timestamp. The account must pause with that cause,
/// and then trade again.
#[tokio::test(start_paused = true)]
async fn late_orders_pause_the_account() {
    let mut harness = Harness::open().await;
    let late = json!({"answer": {"signal": "bad_timestamp", "executed": false}});
    for number in 1..=LATE_ORDERS_MAX {
        assert!(harness.is_all_open().await, "before order {number}");
        harness.fault_next("POST", &late).await;
        let order = harness.buy().await;
        harness.until_status(order, &[Status::Rejected]).await;
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(harness.submit_blocked("BTCUSDT", Side::Buy, "1").await, BlockCause::TooLate);

    sleep(LATE_ORDERS_PAUSE).await;
    harness.place_resting().await;
    assert_eq!(ended_halts(&harness).await[0].0, HaltCause::TooLate);
}

/// An order is rejected for its own fault 3 s before an outage. The recorded halt must not reach back to it.
#[tokio::test(start_paused = true)]
async fn earlier_rejection_does_not_start_outage() {
    let mut harness = Harness::open().await;
    harness
        .fault_next("POST", &json!({"answer": {"signal": "insufficient_balance", "executed": false}}))
        .await;
    harness.buy().await;
    sleep(Duration::from_secs(3)).await;

    let began = Instant::now();
    harness.set_lines(1..=3, Line::Refuses).await;
    harness.until_phase(Phase::Open).await;
    harness.set_lines(1..=3, Line::Works).await;
    harness.until_phase(Phase::Closed).await;

    let halts = ended_halts(&harness).await;
    assert!(halts.iter().all(|(.., duration)| *duration <= began.elapsed()), "{halts:?}");
}

/// After a planned hand-over the new leader's first query hangs for 4 s. Only the beginning of that time may
/// count as planned.
#[tokio::test(start_paused = true)]
async fn long_hand_over_becomes_unplanned() {
    let harness = harness_with_records().await;
    let fault = json!({"on": "request", "match": {"path": "/api/v3/account"}, "do": {"hang": {"ms": 4000, "executed": true}}});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    harness.leading().await.change(Change::Transfer(None), audit()).await.expect("a follower takes over");
    sleep(Duration::from_secs(15)).await;

    let causes = Vec::from_iter(ended_halts(&harness).await.into_iter().map(|(cause, ..)| cause));
    assert_eq!(causes, [HaltCause::HandOver, HaltCause::TakeOver]);
}

/// The account leaves the desk file for 3 s and returns. That time must be recorded as a halt.
#[tokio::test(start_paused = true)]
async fn removed_account_keeps_its_records() {
    let harness = harness_with_records().await;
    harness.configure(|draft| (draft.accounts, draft.strategies) = Default::default()).await;
    sleep(Duration::from_secs(3)).await;
    harness.configure(|_| ()).await;
    harness.until_reconciled().await;

    assert_eq!(ended_halts(&harness).await[0].0, HaltCause::Removed);
}
