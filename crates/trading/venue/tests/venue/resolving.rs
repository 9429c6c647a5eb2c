//! Tests how the adapter resolves orders whose answer was lost.
//!
//! `fixture.account` is the Spot adapter, and `fixture.operate` calls the control API of the simulated
//! exchange behind it. Its settings `memory_lag_ms` and `database_lag_ms` delay what queries of one order and
//! lists show.

use std::time::Duration;

use domain::orders::report::{Fact, VenueStatus};
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue::{Outcome, Placement, Resolution};

use crate::fixture::{FOREIGN_SYMBOL, Fixture, OPEN_GATE, client_id, order_query, order_ref};

/// Asks at the intervals that the adapter returns. Returns the resolution and the time it took.
async fn resolve(fixture: &Fixture, placement: &Placement) -> (Resolution, Duration) {
    let begun = Instant::now();
    let mut query = order_query(placement);
    while begun.elapsed() < Duration::from_secs(60) {
        match fixture.account.resolve(&query).await.expect("the exchange answers") {
            Resolution::NotYet { ask_after, not_found_ms } => {
                query.not_found_ms = not_found_ms;
                sleep(ask_after).await;
            }
            resolution => return (resolution, begun.elapsed()),
        }
    }
    panic!("not resolved within a minute");
}

/// Sends an order that meets this fault, and checks that its outcome is unknown.
async fn place_with_unknown_outcome(fixture: &Fixture, fault: serde_json::Value) -> Placement {
    fixture.inject_fault("POST", fault).await;
    let placement = fixture.limit_buy(1);
    let answer = fixture.account.place(&placement, OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{answer:?}");
    placement
}

/// The exchange has the order, and shows it after 3 s. The adapter must find it soon after that.
#[tokio::test(start_paused = true)]
async fn lost_answer_resolves_to_found() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"memory_lag_ms": 3_000, "database_lag_ms": 8_000})).await;
    let placement = place_with_unknown_outcome(&fixture, json!("drop_response")).await;
    let (resolution, took) = resolve(&fixture, &placement).await;
    let Resolution::Found(reports) = resolution else { panic!("{resolution:?}") };
    assert!(matches!(reports[0].fact, Fact::Status { status: VenueStatus::Open, .. }), "{reports:?}");
    assert!(took < Duration::from_secs(6), "{took:?}");
}

/// The proof waits for the window (2 s), the engine (10 s), the lag of queries (10 s) and a second "not
/// found" (2 s).
#[tokio::test(start_paused = true)]
async fn lost_request_is_absent_after_24_seconds() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"memory_lag_ms": 3_000, "database_lag_ms": 8_000})).await;
    let placement = place_with_unknown_outcome(&fixture, json!("drop_request")).await;
    let (resolution, took) = resolve(&fixture, &placement).await;
    assert!(matches!(resolution, Resolution::Absent(_)), "{resolution:?}");
    assert!((24..26).contains(&took.as_secs()), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn resolved_order_reports_its_trades() {
    let fixture = Fixture::new().await;
    let placement = place_with_unknown_outcome(&fixture, json!({"cut_body": {"after_bytes": 5}})).await;
    let name = client_id(1).to_string();
    fixture.operate("POST", "/fill", json!({"symbol": "BTCUSDT", "client_order_id": name})).await;
    let (resolution, _) = resolve(&fixture, &placement).await;
    let Resolution::Found(reports) = resolution else { panic!("{resolution:?}") };
    assert!(matches!(reports[0].fact, Fact::Status { status: VenueStatus::Filled, .. }), "{reports:?}");
    let Fact::Trades(trades) = &reports[1].fact else { panic!("{reports:?}") };
    assert_eq!(trades[0].1.quantity, placement.intent.quantity);
}

/// A page has 1,000 trades, so the adapter must read a second one.
#[tokio::test(start_paused = true)]
async fn order_with_1001_trades_is_complete() {
    let fixture = Fixture::new().await;
    let mut placement = fixture.limit_buy(1);
    placement.intent.quantity = "0.02".parse().expect("a number");
    fixture.account.place(&placement, OPEN_GATE).await;

    let fill =
        json!({"symbol": "BTCUSDT", "client_order_id": client_id(1).to_string(), "quantity": "0.00001"});
    for _ in 0..1001 {
        fixture.operate("POST", "/fill", fill.clone()).await;
    }

    let (resolution, _) = resolve(&fixture, &placement).await;
    let Resolution::Found(reports) = resolution else { panic!("{resolution:?}") };
    let trades = reports.iter().map(|report| match &report.fact {
        Fact::Trades(trades) => trades.len(),
        _ => 0,
    });
    assert_eq!(trades.sum::<usize>(), 1001);
}

/// A person has placed an order in a symbol whose name Tenure cannot parse. The list must still have the
/// other order.
#[tokio::test(start_paused = true)]
async fn unreadable_open_order_is_skipped() {
    let fixture = Fixture::new().await;
    let by_hand = json!({"symbol": FOREIGN_SYMBOL, "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.5", "price": "58000"});
    fixture.operate("POST", "/orders", by_hand).await;
    fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await;
    let listed = fixture.account.open_orders().await.expect("one order can be read").reports;
    assert_eq!(listed.iter().map(|report| report.symbol.as_str()).collect::<Vec<_>>(), ["BTCUSDT"]);
}

/// The order is filled before its cancel, which Binance refuses as "unknown order" (-2011). A query must
/// still find it.
#[tokio::test(start_paused = true)]
async fn order_is_found_after_refused_cancel() {
    let fixture = Fixture::new().await;
    let placement = fixture.limit_buy(1);
    fixture.account.place(&placement, OPEN_GATE).await;
    let name = client_id(1).to_string();
    fixture.operate("POST", "/fill", json!({"symbol": "BTCUSDT", "client_order_id": name})).await;

    let answer = fixture.account.cancel(&order_ref(&placement), domain::Serial(1), OPEN_GATE).await;
    let Outcome::Refused(why) = answer.outcome else { panic!("{answer:?}") };
    assert_eq!(why.code.as_str(), "-2011");

    let (resolution, _) = resolve(&fixture, &placement).await;
    assert!(matches!(resolution, Resolution::Found(_)), "{resolution:?}");
}
