//! Tests the event stream with its listen key.
//!
//! The listen key expires an hour after it was last posted. `fixture.account` is the adapter, and
//! `fixture.operate` and `fixture.set` control the simulated exchange behind it. `summary` gives each report
//! as a word or two.

use std::time::Duration;

use domain::orders::PositionSide;
use domain::orders::report::{OrderName, Report};
use futures_util::StreamExt;
use serde_json::json;
use tokio::time::{Instant, timeout};
use venue::limits::{
    FUTURES_EVENTS_SILENCE_MAX, LISTEN_KEY_AGE_MAX, LISTEN_KEY_INTERVAL, LISTEN_KEY_RETRY_PAUSE,
};
use venue::{BalanceEvent, Event, Events, TradesFrom};
use venue_testing::Line;

use super::fixture::{Fixture, fills, summary};
use crate::fixture::{START_MS, parsed};

const LISTEN_KEY: &str = "/fapi/v1/listenKey";

/// Returns the events that have arrived.
async fn drain(events: &mut Events) -> Vec<Event> {
    let mut arrived = Vec::new();
    while let Ok(event) = timeout(Duration::from_secs(1), events.next()).await {
        arrived.push(event.expect("the stream goes on").expect("it can be read"));
    }
    arrived
}

/// Returns the reports of the order events that have arrived, and drops all other events.
pub(super) async fn reports(events: &mut Events) -> Vec<Report> {
    let of_orders = |event| if let Event::Order(reports) = event { reports } else { Vec::new() };
    drain(events).await.into_iter().flat_map(of_orders).collect()
}

/// The list of trades may write a paid fee with either sign. The adapter must give the same fills as the
/// events do. It queries the account's rate only if no taker's fee shows the sign.
#[tokio::test(start_paused = true)]
async fn event_and_list_agree_on_fills() {
    for (negative_fees, has_taker) in [(false, false), (true, false), (true, true)] {
        let fixture = Fixture::new().await;
        fixture.set("negative_fees", negative_fees).await;
        let mut events = fixture.account.events().await.unwrap();
        fixture.buy(1).await;

        // A sale rests in the book, so that the next buy trades as a taker.
        if has_taker {
            let sale = json!({"product": "futures", "account": "main", "symbol": "BTCUSDT", "side": "SELL", "type": "LIMIT",
                "timeInForce": "GTC", "quantity": "0.01", "price": "59000"});
            fixture.operate("/orders", sale).await;
            fixture.place(&fixture.limit_buy(2)).await;
        }

        let of_events = fills(&reports(&mut events).await);
        let page =
            fixture.account.trades(&parsed("BTCUSDT"), &TradesFrom::Time(START_MS)).await.unwrap().unwrap();
        assert_eq!(of_events, Vec::from_iter(page.trades.into_iter().map(|trade| trade.fill)));
        assert_eq!(of_events.len(), 1 + usize::from(has_taker));
        // A maker pays 0.02 % of the notional of 590.
        assert_eq!(of_events[0].commission.as_ref().unwrap().amount, parsed("0.118"));
        assert_eq!(fixture.requests("GET", "/fapi/v1/commissionRate").await, u64::from(!has_taker));
    }
}

/// The events of a triggered order can come before or after that of its stop's trigger. In both cases all
/// must name the stop's client order id.
#[tokio::test(start_paused = true)]
async fn trigger_events_link_by_client_id() {
    for is_fill_first in [false, true] {
        let fixture = Fixture::new().await;
        fixture.set("fill_before_trigger_event", is_fill_first).await;
        let mut events = fixture.account.events().await.unwrap();
        let stop = fixture.stop(1);
        fixture.place(&stop).await;
        // `false`: the trigger does not fail, so the stop creates its order.
        fixture.trigger(&stop, false).await;
        fixture.fill(&stop, "0.01").await;

        let reports = reports(&mut events).await;
        assert!(reports.iter().all(|report| report.order == OrderName::Client(stop.client_order_id)));
        let mut facts = summary(&reports);
        facts.sort();
        facts.dedup();
        assert_eq!(facts, ["Filled", "Open", "Trades", "stop Open", "stop Triggered"]);
    }
}

/// The exchange closes a position by itself. Its order must show the cause, both in the events and in a later
/// lookup.
#[tokio::test(start_paused = true)]
async fn forced_orders_have_their_cause() {
    for (kind, cause) in
        [("liquidation", "Forced(Liquidation)"), ("adl", "Forced(Adl)"), ("settlement", "Forced(Settlement)")]
    {
        let fixture = Fixture::new().await;
        fixture.set("forced_trades_listed", false).await;
        fixture.buy(1).await;
        let mut events = fixture.account.events().await.unwrap();
        fixture.operate("/futures/liquidate", json!({"symbol": "BTCUSDT", "kind": kind})).await;

        let reports = reports(&mut events).await;
        assert!(
            summary(&reports).ends_with(&["Filled".into(), cause.into(), "Trades".into()]),
            "{reports:?}"
        );
        let OrderName::Venue(id) = reports[0].order.clone() else { panic!("{reports:?}") };
        assert_eq!(reports[0].terms.as_ref().unwrap().position_side, PositionSide::Both);

        let lookup = fixture.account.orders(&parsed("BTCUSDT"), &[id.clone()].into()).await.unwrap();
        assert_eq!(summary(&lookup[&id]), ["Filled", cause]);
    }
}

/// Funding and a new leverage become events without values, which make the caller query them. Bots get the
/// exchange's own events, after a gap that marks the subscription.
#[tokio::test(start_paused = true)]
async fn income_and_settings_prompt_a_read() {
    let fixture = Fixture::new().await;
    let mut relayed = fixture.account.balance_events();
    let mut events = fixture.account.events().await.unwrap();
    fixture.buy(1).await;
    assert!(
        drain(&mut events).await.iter().all(|event| matches!(event, Event::Order(_))),
        "a fill is no income"
    );

    fixture.operate("/futures/funding", json!({"symbol": "BTCUSDT", "rate": "0.0001"})).await;
    fixture.operate("/futures/account", json!({"symbol": "BTCUSDT", "leverage": 3})).await;
    assert_eq!(drain(&mut events).await, [Event::IncomeBooked, Event::SettingsChanged]);

    assert_eq!(relayed.try_recv(), Ok(BalanceEvent::Gap));
    for part in ["\"ORDER\"", "FUNDING_FEE", "ACCOUNT_CONFIG_UPDATE"] {
        let event = relayed.try_recv();
        assert!(matches!(&event, Ok(BalanceEvent::Json(text)) if text.contains(part)), "{event:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn idle_stream_outlasts_its_listen_key() {
    let fixture = Fixture::new().await;
    let mut events = fixture.account.events().await.unwrap();
    fixture.inject_fault("POST", LISTEN_KEY, json!("drop_request")).await;

    // The first renewal fails. Without the second, the key would expire during the jump.
    let idle = timeout(LISTEN_KEY_INTERVAL + LISTEN_KEY_RETRY_PAUSE * 2, events.next()).await;
    assert!(idle.is_err(), "{idle:?}");
    fixture.jump_clocks(45 * 60_000).await;
    fixture.place(&fixture.limit_buy(1)).await;
    assert_eq!(summary(&reports(&mut events).await), ["Open"]);

    // The key is never deleted, because the next leader and other programs share it.
    drop(events);
    assert!((2..=3).contains(&fixture.requests("POST", LISTEN_KEY).await));
    assert_eq!(fixture.requests("DELETE", LISTEN_KEY).await, 0);
}

/// With an event of the expiry the stream ends at once, and without one at the next renewal. A new
/// subscription then works.
#[tokio::test(start_paused = true)]
async fn expired_listen_key_ends_the_stream() {
    for (has_event, within) in [(true, Duration::ZERO), (false, LISTEN_KEY_INTERVAL)] {
        let fixture = Fixture::new().await;
        let mut events = fixture.account.events().await.unwrap();
        fixture.operate("/futures/expire-listen-key", json!({"event": has_event})).await;

        let ended = timeout(within + Duration::from_secs(1), events.next()).await;
        assert!(ended.unwrap().unwrap().is_err());
        assert!(events.next().await.is_none() && fixture.account.events().await.is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn silent_connection_ends_the_stream() {
    let fixture = Fixture::new().await;
    let mut events = fixture.account.events().await.unwrap();
    fixture.lines.set("sim", Line::Silent).await;

    let begun = Instant::now();
    assert!(events.next().await.unwrap().is_err());
    assert_eq!(begun.elapsed(), FUTURES_EVENTS_SILENCE_MAX);
}

/// A node that does not lead keeps a listen key. If that is young and still valid, a subscription connects
/// while it posts the key. Otherwise it needs the answer first.
#[tokio::test(start_paused = true)]
async fn kept_key_saves_a_round_trip() {
    let age_max_ms = LISTEN_KEY_AGE_MAX.as_millis() as i64;
    for (age_ms, is_deleted, round_trips) in
        [(age_max_ms, false, 1), (age_max_ms + 1, false, 2), (0, true, 2)]
    {
        let fixture = Fixture::new().await;
        fixture.account.stand_by().await;
        fixture.account.stand_by().await;
        assert_eq!(fixture.requests("POST", LISTEN_KEY).await, 1);

        fixture.jump_clocks(age_ms).await;
        if is_deleted {
            fixture.operate("/futures/expire-listen-key", json!({})).await;
        }

        // The connection and the POST take 100 ms each, so the elapsed time counts the round trips.
        *fixture.lines.handshake.lock() = Duration::from_millis(100);
        fixture.inject_fault("POST", LISTEN_KEY, json!({"delay": {"after_ms": 100}})).await;

        let begun = Instant::now();
        let mut events = fixture.account.events().await.unwrap();
        assert_eq!(begun.elapsed().as_millis() / 100, round_trips, "{age_ms} {is_deleted}");
        fixture.place(&fixture.limit_buy(1)).await;
        assert_eq!(summary(&reports(&mut events).await), ["Open"]);
    }
}

#[tokio::test(start_paused = true)]
async fn each_form_has_its_own_stream() {
    for (silent, expected) in [("none", [1, 1]), ("path", [0, 1]), ("query", [1, 0])] {
        let fixture = Fixture::new().await;
        fixture.operate("/settings", json!({"futures": {"silent_streams": silent}})).await;
        let streams = fixture.account.events_in_each_form().await;
        fixture.place(&fixture.limit_buy(1)).await;

        let mut counts = Vec::new();
        for (_, events) in streams {
            counts.push(reports(&mut events.unwrap()).await.len());
        }
        assert_eq!(counts, expected, "{silent}");
    }
}
