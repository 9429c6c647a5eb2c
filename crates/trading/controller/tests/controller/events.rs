//! Events of the exchange reach the log at once, and the comparison finds those that were lost.

use std::time::Duration;

use controller::NoteKind;
use controller::limits::EVENT_WAIT_MAX;
use domain::orders::Status;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::harness::{Harness, authorized_order};
use crate::symbols::within;

/// Waits until fills reach the log as events. Only an event is as fast as 20 ms; a query comes later.
async fn until_events_arrive(harness: &mut Harness) {
    let begun = Instant::now();
    loop {
        let order = harness.place_resting().await;
        harness.fill(order).await;
        if harness.until_status(order, &[Status::Filled]).await < Duration::from_millis(20) {
            return;
        }
        assert!(begun.elapsed() < Duration::from_secs(20), "no event has come");
    }
}

/// Injects a fault into the next event of a trade.
async fn fault(harness: &Harness, act: &str) {
    let fault = json!({"on": "event", "match": {"execution": "TRADE"}, "do": act});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
}

#[tokio::test(start_paused = true)]
async fn fills_are_logged_within_milliseconds() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    for _ in 0..20 {
        let order = harness.place_resting().await;
        harness.fill(order).await;
        let took = harness.until_status(order, &[Status::Filled]).await;
        assert!(took < Duration::from_millis(20), "{took:?}");
    }
    harness.kill_leader().await;
    harness.until_reconciled().await;
    until_events_arrive(&mut harness).await;
}

/// The answer and the event of an order that is filled at once have most facts in common. Only the event
/// shows the maker.
#[tokio::test(start_paused = true)]
async fn immediate_fill_keeps_details_of_event() {
    let mut harness = Harness::with_all_orders(json!({})).await;
    until_events_arrive(&mut harness).await;

    let order = authorized_order(&harness.take_rounded("0.0123").await);
    within(1, "the log has the status and the maker", async || {
        let logged = harness.order(order).await;
        logged.venue.ends.filled && logged.venue.fills.iter().any(|(_, fill)| fill.maker == Some(false))
    })
    .await;
}

/// The event `NEW` would tell a bot that an order is open which the answer shows as filled.
#[tokio::test(start_paused = true)]
async fn events_wait_briefly_for_the_answer() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;

    for answer_after in [EVENT_WAIT_MAX / 2, EVENT_WAIT_MAX * 4] {
        harness.fault_next("POST", &json!({"delay": {"after_ms": answer_after.as_millis()}})).await;
        let order = harness.buy().await;

        let took = harness.until_status(order, &[Status::Open]).await;
        let expected = answer_after.min(EVENT_WAIT_MAX);
        assert!(took.abs_diff(expected) < Duration::from_millis(30), "{took:?} instead of {expected:?}");
    }
}

/// The stream stays connected, so nothing shows that an event is lost. The regular comparison, every 30 s,
/// must find the fill.
#[tokio::test(start_paused = true)]
async fn comparison_finds_lost_event() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    fault(&harness, "lose").await;
    let order = harness.place_resting().await;
    harness.fill(order).await;
    let took = harness.until_status(order, &[Status::Filled]).await;
    assert!(took < Duration::from_secs(32), "{took:?}");
}

/// The stream closes instead of delivering a fill. Its end must start a comparison at once, and the leader
/// must subscribe again.
#[tokio::test(start_paused = true)]
async fn dropped_stream_is_replaced() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    for _ in 0..3 {
        fault(&harness, "close_stream").await;
        let order = harness.place_resting().await;
        harness.fill(order).await;
        let took = harness.until_status(order, &[Status::Filled]).await;
        assert!(took < Duration::from_secs(1), "compared at once: {took:?}");
        until_events_arrive(&mut harness).await;
    }
}

/// The exchange places the order but answers with a timeout. Its event must open the order without a second
/// request.
#[tokio::test(start_paused = true)]
async fn event_resolves_lost_answer() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    harness.fault_next("POST", &json!({"answer": {"signal": "backend_timeout", "executed": true}})).await;
    let order = harness.buy().await;
    let took = harness.until_status(order, &[Status::Open]).await;
    assert!(took < Duration::from_secs(1), "{took:?}");
    assert_eq!(harness.times_sent(order).await, 1, "no second try");
}

/// Events of trades are duplicated or lost at random. Each order must still end with exactly one fill.
#[tokio::test(start_paused = true)]
async fn repeated_trade_events_count_once() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    let random_faults = [json!("duplicate"), json!("lose")].map(|act| json!({"on": "event", "match": {"execution": "TRADE"}, "count": null, "chance": "0.5", "do": act}));
    harness.call_simulator("POST", "/faults", json!({"faults": random_faults})).await;

    let mut orders = Vec::new();
    for _ in 0..18 {
        let order = harness.place_resting().await;
        harness.fill(order).await;
        orders.push(order);
    }
    // The next leader reads the same trades again.
    harness.kill_leader().await;
    harness.until_reconciled().await;
    for order in orders {
        harness.until_status(order, &[Status::Filled]).await;
        assert_eq!(harness.fills(order).await, 1, "of order {order}");
    }
}

/// The exchange closes the stream, and refuses new ones for 3 s. Only the end of a stream counts as a drop:
/// neither a refused subscription, nor the stream that a new leader opens.
#[tokio::test(start_paused = true)]
async fn each_lost_stream_counts_once() {
    let mut harness = Harness::open().await;
    harness.kill_leader().await;
    harness.until_reconciled().await;

    for expected in 0..3 {
        until_events_arrive(&mut harness).await;
        let accounts = harness.gateways[&harness.cluster.leader().await].controller.stream_drops();
        assert_eq!(accounts.iter().map(|(_, times_ms)| times_ms.len()).max(), Some(expected));

        harness.call_simulator("POST", "/firewall", json!({"block": "websockets"})).await;
        sleep(Duration::from_secs(3)).await;
        harness.call_simulator("POST", "/firewall", json!({"block": "nothing"})).await;
        sleep(Duration::from_secs(10)).await;
    }
}

/// Each stream ends soon after its start, so the pauses grow. A long one must be a problem.
#[tokio::test(start_paused = true)]
async fn long_pause_between_streams_is_reported() {
    let harness = Harness::open().await;
    let end_stream = async || {
        for block in ["websockets", "nothing"] {
            harness.call_simulator("POST", "/firewall", json!({"block": block})).await;
        }
    };

    within(60, "the problem", async || {
        end_stream().await;
        harness.note_text(NoteKind::NoEvents).await.is_some_and(|it| it.contains("soon after its start"))
    })
    .await;
    within(60, "its end", async || harness.note_text(NoteKind::NoEvents).await.is_none()).await;
}
