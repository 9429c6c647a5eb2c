//! Tests the event stream of an account.
//!
//! `fixture.account` is the Spot adapter, and `fixture.operate` calls the control API of the simulated
//! exchange behind it. A node that does not lead keeps a connection open, so that it can subscribe at once
//! when it becomes the leader.

use std::time::Duration;

use domain::orders::report::{Fact, Report, VenueStatus};
use futures_util::StreamExt;
use serde_json::{Value, json};
use tokio::time::sleep;
use venue::limits::{EVENTS_SILENCE_MAX, STANDBY_CONNECT_INTERVAL};
use venue::{Event, Events, Signal};
use venue_testing::Line;

use crate::fixture::{FOREIGN_SYMBOL, Fixture, OPEN_GATE, client_id, order_ref};

/// Returns the reports of the next event, which must be that of an order.
async fn next_order_event(events: &mut Events) -> Vec<Report> {
    let event = events.next().await.expect("the stream goes on").expect("it can be read");
    let Event::Order(reports) = event else { panic!("{event:?}") };
    reports
}

/// Returns the status in the first report of an event.
fn status(reports: &[Report]) -> &VenueStatus {
    let Fact::Status { status, .. } = &reports[0].fact else { panic!("{reports:?}") };
    status
}

#[tokio::test(start_paused = true)]
async fn stream_reports_order_until_cancel() {
    let fixture = Fixture::new().await;
    let mut events = fixture.account.events().await.expect("the exchange takes a subscription");

    let order = fixture.limit_buy(1);
    fixture.account.place(&order, OPEN_GATE).await;
    assert_eq!(status(&next_order_event(&mut events).await), &VenueStatus::Open);

    let fill = json!({"symbol": "BTCUSDT", "client_order_id": client_id(1).to_string(), "quantity": "0.004"});
    fixture.operate("POST", "/fill", fill).await;
    let filled = next_order_event(&mut events).await;
    let Fact::Trades(trades) = &filled[1].fact else { panic!("{filled:?}") };
    assert_eq!((trades[0].1.quantity.to_string().as_str(), trades[0].1.maker), ("0.00400000", Some(true)));

    fixture.account.cancel(&order_ref(&order), domain::Serial(1), OPEN_GATE).await;
    let canceled = next_order_event(&mut events).await;
    assert_eq!(status(&canceled), &VenueStatus::Canceled);
    assert_eq!(canceled[0].order, filled[0].order, "the event names the cancel too");
}

/// A person places an order in a symbol whose name Tenure cannot parse. The stream must skip its event, and
/// deliver the next.
#[tokio::test(start_paused = true)]
async fn unreadable_event_is_skipped() {
    let fixture = Fixture::new().await;
    let mut events = fixture.account.events().await.expect("the exchange takes a subscription");
    let by_hand = json!({"symbol": FOREIGN_SYMBOL, "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.5", "price": "58000"});
    fixture.operate("POST", "/orders", by_hand).await;
    fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await;
    assert_eq!(next_order_event(&mut events).await[0].symbol.as_str(), "BTCUSDT");
}

/// Pings keep a stream without events alive for ten minutes. Maintenance ends it with one error.
#[tokio::test(start_paused = true)]
async fn idle_stream_survives_until_exchange_shutdown() {
    let fixture = Fixture::new().await;
    let mut events = fixture.account.events().await.expect("the exchange takes a subscription");
    let idle = tokio::time::timeout(Duration::from_secs(600), events.next()).await;
    assert!(idle.is_err(), "{idle:?}");

    fixture.operate("POST", "/maintenance", json!({"on": true})).await;
    assert!(events.next().await.expect("the reason is told").is_err());
    assert!(events.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn banned_subscription_reports_the_ban() {
    let fixture = Fixture::new().await;
    let banned = json!({"signal": "banned", "executed": false, "retry_after_s": 120});
    let fault = json!({"on": "request", "match": {"ws_method": "userDataStream.subscribe.signature"}, "do": {"answer": banned}});
    fixture.operate("POST", "/faults", json!({"faults": [fault]})).await;
    let error = fixture.account.events().await.err().expect("the exchange refuses");
    assert_eq!(error.signal, Signal::Banned(Duration::from_secs(120)));
}

/// The adapter assumes Binance's default rate limit until the answer to a subscription names the real one.
#[tokio::test(start_paused = true)]
async fn subscription_reports_weight_limit() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"weight_per_minute": 1_200})).await;
    assert_eq!(
        fixture.account.venue().weight_budget().weight_per_minute,
        6_000,
        "unless the exchange says otherwise"
    );

    drop(fixture.account.events().await.expect("the exchange takes a subscription"));
    assert_eq!(fixture.account.venue().weight_budget().weight_per_minute, 1_200);
}

/// Calls `stand_by` as a standby does, for this many seconds. Returns the number of connections that it
/// opened.
async fn stand_by(fixture: &Fixture, seconds: u64) -> usize {
    let before = fixture.lines.dialed.lock().len();
    for _ in 0..seconds / 5 {
        fixture.account.stand_by().await;
        sleep(Duration::from_secs(5)).await;
    }
    fixture.lines.dialed.lock().len() - before
}

#[tokio::test(start_paused = true)]
async fn subscription_takes_the_standby_connection() {
    let fixture = Fixture::new().await;

    // One connection lasts for the whole time, and the only request is the fixture's query of the time.
    assert_eq!(stand_by(&fixture, 250).await, 1, "the pings are answered");
    let usage = fixture.operate("GET", "/usage", Value::Null).await;
    assert_eq!(usage["requests"], json!({"GET /api/v3/time": 1}));

    // The subscription opens no further connection, and delivers events.
    fixture.lines.dialed.lock().clear();
    let mut events = fixture.account.events().await.expect("the exchange takes a subscription");
    assert_eq!(fixture.lines.dialed.lock().len(), 0);
    fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await;
    assert_eq!(status(&next_order_event(&mut events).await), &VenueStatus::Open);
}

/// The standby's connection dies: it is closed (setting the line to `Works` does that), or silently drops all
/// packets. The subscription must open a new one.
#[tokio::test(start_paused = true)]
async fn dead_standby_connection_is_not_used() {
    for (line, seconds) in [(Line::Works, 0), (Line::Forgets, EVENTS_SILENCE_MAX.as_secs() + 5)] {
        let fixture = Fixture::new().await;
        fixture.account.stand_by().await;
        fixture.lines.set("sim", line).await;
        stand_by(&fixture, seconds).await;
        assert!(fixture.account.events().await.is_ok(), "{line:?}");
    }
}

/// A firewall refuses every WebSocket. The standby must try only once in each interval, because Binance
/// limits new connections.
#[tokio::test(start_paused = true)]
async fn refused_standby_waits_before_connecting_again() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/firewall", json!({"block": "websockets"})).await;
    assert_eq!(stand_by(&fixture, STANDBY_CONNECT_INTERVAL.as_secs()).await, 1);
    assert_eq!(stand_by(&fixture, 5).await, 1);
}
