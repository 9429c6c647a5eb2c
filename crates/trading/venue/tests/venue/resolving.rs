//! Tests how the adapter resolves orders whose answer was lost.

use std::time::Duration;

use domain::orders::report::{Fact, VenueStatus};
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue::{Outcome, Placement, Resolution};

use crate::fixture::{FOREIGN_SYMBOL, Fixture, OPEN, client, named, question};

/// Asks at the intervals that the adapter returns. Returns the resolution and the time it took.
async fn resolve(fixture: &Fixture, placement: &Placement) -> (Resolution, Duration) {
    let (begun, mut question) = (Instant::now(), question(placement));
    while begun.elapsed() < Duration::from_secs(60) {
        match fixture.account.resolve(&question).await.expect("the exchange answers") {
            Resolution::NotYet { ask_after, not_found_ms } => {
                question.not_found_ms = not_found_ms;
                sleep(ask_after).await;
            }
            resolution => return (resolution, begun.elapsed()),
        }
    }
    panic!("not resolved within a minute");
}

async fn lose(fixture: &Fixture, act: serde_json::Value) -> Placement {
    fixture.fault("POST", act).await;
    let placement = fixture.limit_buy(1);
    let answer = fixture.account.place(&placement, OPEN).await;
    assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{answer:?}");
    placement
}

#[tokio::test(start_paused = true)]
async fn lost_answer_resolves_to_found() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"memory_lag_ms": 3_000, "database_lag_ms": 8_000})).await;
    let placement = lose(&fixture, json!("drop_response")).await;
    let (resolution, took) = resolve(&fixture, &placement).await;
    let Resolution::Found(reports) = resolution else { panic!("{resolution:?}") };
    assert!(matches!(reports[0].fact, Fact::Status { status: VenueStatus::Open, .. }), "{reports:?}");
    assert!(took < Duration::from_secs(6), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn lost_request_is_absent_after_24_seconds() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"memory_lag_ms": 3_000, "database_lag_ms": 8_000})).await;
    let placement = lose(&fixture, json!("drop_request")).await;
    let (resolution, took) = resolve(&fixture, &placement).await;
    assert!(matches!(resolution, Resolution::Absent(_)), "{resolution:?}");
    assert!((24..26).contains(&took.as_secs()), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn resolved_order_reports_its_trades() {
    let fixture = Fixture::new().await;
    let placement = lose(&fixture, json!({"cut_body": {"after_bytes": 5}})).await;
    let name = client(1).to_string();
    fixture.operate("POST", "/fill", json!({"symbol": "BTCUSDT", "client_order_id": name})).await;
    let (resolution, _) = resolve(&fixture, &placement).await;
    let Resolution::Found(reports) = resolution else { panic!("{resolution:?}") };
    assert!(matches!(reports[0].fact, Fact::Status { status: VenueStatus::Filled, .. }), "{reports:?}");
    let Fact::Trades(trades) = &reports[1].fact else { panic!("{reports:?}") };
    assert_eq!(trades[0].1.quantity, placement.intent.quantity);
}

#[tokio::test(start_paused = true)]
async fn order_with_1001_trades_is_complete() {
    let fixture = Fixture::new().await;
    let mut placement = fixture.limit_buy(1);
    placement.intent.quantity = "0.02".parse().expect("a number");
    fixture.account.place(&placement, OPEN).await;
    let fill = json!({"symbol": "BTCUSDT", "client_order_id": client(1).to_string(), "quantity": "0.00001"});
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

#[tokio::test(start_paused = true)]
async fn unreadable_open_order_is_skipped() {
    let fixture = Fixture::new().await;
    let by_hand = json!({"symbol": FOREIGN_SYMBOL, "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.5", "price": "58000"});
    fixture.operate("POST", "/orders", by_hand).await;
    fixture.account.place(&fixture.limit_buy(1), OPEN).await;
    let listed = fixture.account.open_orders().await.expect("one order can be read");
    assert_eq!(listed.iter().map(|report| report.symbol.as_str()).collect::<Vec<_>>(), ["BTCUSDT"]);
}

#[tokio::test(start_paused = true)]
async fn order_is_found_after_refused_cancel() {
    let fixture = Fixture::new().await;
    let placement = fixture.limit_buy(1);
    fixture.account.place(&placement, OPEN).await;
    let name = client(1).to_string();
    fixture.operate("POST", "/fill", json!({"symbol": "BTCUSDT", "client_order_id": name})).await;
    let answer = fixture.account.cancel(&named(&placement), domain::Serial(1), OPEN).await;
    let Outcome::Refused(why) = answer.outcome else { panic!("{answer:?}") };
    assert_eq!(why.code.as_str(), "-2011");
    let (resolution, _) = resolve(&fixture, &placement).await;
    assert!(matches!(resolution, Resolution::Found(_)), "{resolution:?}");
}
