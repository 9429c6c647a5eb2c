//! Tests the conditions of orders: trailing stops, price protection and expiries, as they are sent and read.

use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::orders::report::Conditions;
use serde_json::json;
use venue::{Outcome, Placement};

use super::events::reports;
use super::fixture::{Fixture, HOUR_MS, summary};
use crate::fixture::{OPEN_GATE, order_query, parsed};

/// Returns a stop that sells 0.01 at the market when the price falls to 55,000, with these edits.
fn market_stop(fixture: &Fixture, serial: u64, edit: impl FnOnce(&mut Intent)) -> Placement {
    fixture.order(serial, |intent| {
        intent.side = Side::Sell;
        intent.order_type = OrderType::StopLoss;
        intent.price = None;
        intent.time_in_force = None;
        intent.stop_price = Some(parsed("55000"));
        edit(intent);
    })
}

fn closing_stop(fixture: &Fixture, serial: u64) -> Placement {
    market_stop(fixture, serial, |intent| {
        intent.quantity = parsed("0");
        intent.options.close_position = true;
    })
}

/// Returns the code with which the exchange refuses an order by the bot's fault.
async fn fault_of_bot(fixture: &Fixture, placement: &Placement) -> String {
    let answer = fixture.account.place(placement, OPEN_GATE).await;
    let Outcome::Refused(rejection) = &answer.outcome else { panic!("{answer:?}") };
    assert!(fixture.account.is_fault_of_bot(rejection), "{rejection:?}");
    rejection.code.as_str().to_owned()
}

#[tokio::test(start_paused = true)]
async fn answer_event_and_list_show_conditions() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    let mut events = fixture.account.events().await.unwrap();

    let expires_at_ms = Some((fixture.now_ms() + HOUR_MS) / 1_000 * 1_000);
    let of_stop = Conditions { stop_price: Some(parsed("55000")), ..Conditions::default() };
    for (placement, expected) in [
        (
            fixture.order(2, |intent| intent.options.expires_at_ms = expires_at_ms),
            Conditions { expires_at_ms, ..Conditions::default() },
        ),
        (
            market_stop(&fixture, 3, |intent| intent.options.expires_at_ms = expires_at_ms),
            Conditions { expires_at_ms, ..of_stop },
        ),
        (
            market_stop(&fixture, 4, |intent| intent.options.price_protect = true),
            Conditions { price_protect: true, ..of_stop },
        ),
        (
            market_stop(&fixture, 5, |intent| intent.options.expires_with_position = true),
            Conditions { expires_with_position: true, ..of_stop },
        ),
    ] {
        let placement = Placement { timestamp_ms: fixture.now_ms(), ..placement };
        let answered = fixture.place(&placement).await.remove(0);
        let announced = reports(&mut events).await.remove(0);
        let mut open = fixture.account.open_orders().await.unwrap().reports.into_iter();
        let listed = open.find(|report| report.order == answered.order).unwrap();

        for report in [answered, announced, listed] {
            let terms = report.terms.unwrap();
            assert_eq!((terms.conditions, terms.time_in_force), (expected, Some(TimeInForce::Gtc)));
        }
    }
}

/// The exchange gives a stop without an activation price the present one.
#[tokio::test(start_paused = true)]
async fn trailing_stop_shows_delta_and_activation() {
    for (order_type, activation_price, delta_bps) in [
        (OrderType::TakeProfit, Some("61000"), 250),
        (OrderType::StopLoss, None, 10),
        (OrderType::StopLoss, None, 29),
    ] {
        let fixture = Fixture::new().await;
        let stop = market_stop(&fixture, 1, |intent| {
            intent.order_type = order_type;
            intent.stop_price = activation_price.map(parsed);
            intent.options.trailing_delta_bps = Some(delta_bps);
        });

        let terms = fixture.place(&stop).await.remove(0).terms.unwrap();
        assert_eq!(terms.order_type, Some(OrderType::TakeProfit));
        assert_eq!(terms.conditions.trailing_delta_bps, Some(delta_bps));
        assert_eq!(terms.conditions.stop_price, Some(parsed(activation_price.unwrap_or("60000"))));
    }
}

/// The log keeps the terms with the greatest time, and the event of the activation is newer than the stop.
#[tokio::test(start_paused = true)]
async fn event_keeps_terms_of_trailing_stop() {
    let fixture = Fixture::new().await;
    let by_hand = json!({"product": "futures", "algoType": "CONDITIONAL", "symbol": "BTCUSDT", "side": "SELL",
        "type": "TRAILING_STOP_MARKET", "quantity": "0.01", "callbackRate": "1.5", "activatePrice": "61000"});
    fixture.operate("/orders", by_hand).await;
    let listed = fixture.account.open_orders().await.unwrap().reports.remove(0);
    assert_eq!(listed.terms.unwrap().conditions.trailing_delta_bps, Some(150));

    let mut events = fixture.account.events().await.unwrap();
    fixture.jump_clocks(1_000).await;
    fixture.operate("/price", json!({"product": "futures", "symbol": "BTCUSDT", "price": "61500"})).await;
    let activated = reports(&mut events).await.remove(0);
    assert!(activated.venue_ms < listed.venue_ms, "{activated:?}");
}

#[tokio::test(start_paused = true)]
async fn closing_stop_needs_a_position() {
    let fixture = Fixture::new().await;
    assert_eq!(fault_of_bot(&fixture, &closing_stop(&fixture, 1)).await, "-4509");
}

#[tokio::test(start_paused = true)]
async fn second_closing_stop_is_refused() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    fixture.place(&closing_stop(&fixture, 2)).await;
    assert_eq!(fault_of_bot(&fixture, &closing_stop(&fixture, 3)).await, "-4130");
}

#[tokio::test(start_paused = true)]
async fn closing_stop_expires_with_its_position() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    let stop = closing_stop(&fixture, 2);
    fixture.place(&stop).await;

    let sale = fixture.order(3, |intent| {
        intent.side = Side::Sell;
        intent.price = Some(parsed("61000"));
    });
    fixture.place(&sale).await;
    fixture.fill(&sale, "0.01").await;
    assert_eq!(summary(&fixture.find(order_query(&stop)).await), ["stop Expired"]);
}

#[tokio::test(start_paused = true)]
async fn conditions_without_parameter_are_not_sent() {
    let fixture = Fixture::new().await;
    let expires_at_ms = Some(fixture.now_ms() + HOUR_MS);
    for placement in [
        fixture.order(1, |intent| intent.options.price_protect = true),
        fixture.order(2, |intent| {
            intent.time_in_force = Some(TimeInForce::Ioc);
            intent.options.expires_at_ms = expires_at_ms;
        }),
        // Binance would take this stop price for an activation price.
        market_stop(&fixture, 3, |intent| intent.options.trailing_delta_bps = Some(100)),
    ] {
        let answer = fixture.account.place(&placement, OPEN_GATE).await;
        assert!(matches!(answer.outcome, Outcome::NotSent(_)), "{answer:?}");
    }
}
