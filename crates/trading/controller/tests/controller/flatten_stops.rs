//! A flatten on Spot either sells a position, or leaves it with a stop. The exchange's ledger decides.
//!
//! A Spot stop locks its coins, so the flatten lifts it just before the sale. If the sale does not happen,
//! the cluster reinstates the stop. Stops are written as "quantity at stop price".

use std::time::Duration;

use controller::NoteKind;
use domain::orders::{OrderType, Side, Status};
use domain::trading::command::TradingAction;
use domain::trading::{BreakerTransition, Draft, Phase, Subject};
use domain::{Action, Serial};
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::futures::harness::{SYMBOL, exit, own_rows, stop_loss, total};
use crate::harness::{Harness, authorized_order, parse};
use crate::silent_stream::set_silent;
use crate::symbols::within;

const ORDER: &str = "/api/v3/order";

/// Quantity that a purchase of 2 leaves after its fee.
const HELD: &str = "1.998";

/// Allows stops, and adds a second strategy.
fn extend(desk: &mut Draft) {
    for instrument in desk.venues[0].symbols.values_mut() {
        instrument.order_types.insert(OrderType::StopLoss);
    }
    desk.strategies.push(desk.strategies[0].clone());
    desk.strategies[1].id = parse("grid");
}

/// Returns a desk with a position, a stop for each of these quantities, and a buyer.
async fn protected(quantities: &[&str]) -> Harness {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.configure(extend).await;
    harness.buy_spot(SYMBOL, "2").await;
    for quantity in quantities {
        harness
            .place_resting_with(|intent| {
                stop_loss(intent);
                intent.quantity = parse(quantity);
            })
            .await;
    }
    harness.quote("spot", SYMBOL, "BUY", "20", "98").await;
    harness
}

/// Returns a desk whose flatten has placed the stop again after a refused sale, and whose kill switch is
/// released.
async fn reinstated() -> Harness {
    let harness = protected(&[HELD]).await;
    refuse(&harness, "POST", Some(1)).await;
    harness.flatten(Subject::All).await;

    assert_eq!(
        harness.until_flattened().await,
        ["A0003USDT 1.998: it was not sold, and has its stop again: no (-2010)"]
    );
    assert_eq!(stops(&harness).await, ["1.998 at 90"]);
    assert!(harness.note_text(NoteKind::FlattenIncomplete).await.is_some());
    release(&harness).await;
    harness
}

/// Returns the open stops in the exchange's ledger.
async fn stops(harness: &Harness) -> Vec<String> {
    let orders = own_rows(&harness.call_simulator("GET", "/ledger", Value::Null).await["orders"]);
    let open = orders.iter().filter(|order| order["type"] == "STOP_LOSS" && order["status"] == "NEW");
    open.map(|stop| format!("{} at {}", total(&stop["origQty"]), total(&stop["stopPrice"]))).collect()
}

/// Waits until this is the only open stop at the exchange.
async fn until_stop(harness: &Harness, stop: &str) {
    within(30, stop, async || stops(harness).await == [stop]).await;
}

/// Makes the exchange refuse the next `count` new orders (`POST`) or cancels (`DELETE`); with `None`, all of
/// them.
async fn refuse(harness: &Harness, method: &str, count: Option<u32>) {
    let refusal = json!({"answer": {"status": 400, "code": -2010, "msg": "no", "executed": false}});
    let fault =
        json!({"on": "request", "match": {"method": method, "path": ORDER}, "count": count, "do": refusal});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
}

/// Releases the kill switch.
async fn release(harness: &Harness) {
    let release =
        TradingAction::SetKillSwitch { subject: Subject::All, engaged: false, audit: Box::new(audit()) };
    harness.propose(Action::Trading(Box::new(release))).await;
}

async fn set_breaker(harness: &Harness, forced_open: bool) {
    let set = TradingAction::SetBreaker { venue: parse("sim"), forced_open, audit: Box::new(audit()) };
    harness.propose(Action::Trading(Box::new(set))).await;
}

/// The cancels of both stops fail, and an operator then opens the breaker. No sale could follow now, so the
/// stops must stay until it closes.
#[tokio::test(start_paused = true)]
async fn stops_stay_while_breaker_is_open() {
    let harness = protected(&["1", "0.5"]).await;
    refuse(&harness, "DELETE", None).await;
    harness.flatten(Subject::All).await;
    within(10, "the cancels", async || {
        !harness.leading().await.local().trading().controls().lifted_stops().is_empty()
    })
    .await;

    // Not even a cancel that has failed is repeated.
    set_breaker(&harness, true).await;
    sleep(Duration::from_secs(1)).await;
    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(stops(&harness).await.len(), 2);

    set_breaker(&harness, false).await;
    assert_eq!(harness.until_flattened().await, [""; 0]);
    assert_eq!(harness.spot_balance(SYMBOL, "0").await, parse("0"));
    assert_eq!(harness.mass_cancel().await.canceled_stops, 2);
    assert!(harness.leading().await.local().trading().controls().lifted_stops().is_empty());
}

/// The market falls below the stop while the flatten has lifted it, and the sale is refused.
#[tokio::test(start_paused = true)]
async fn stop_returns_below_a_fallen_market() {
    let harness = protected(&[HELD]).await;
    refuse(&harness, "POST", Some(1)).await;
    harness.flatten(Subject::All).await;
    while !stops(&harness).await.is_empty() {
        sleep(Duration::from_millis(10)).await;
    }
    harness.call_simulator("POST", "/price", json!({"symbol": SYMBOL, "price": "80"})).await;

    harness.until_flattened().await;
    assert_eq!(stops(&harness).await, ["1.998 at 79.6"]);
    let state = harness.leading().await.local();
    let own_stops = state.orders().iter().filter(|order| order.is_closing && order.is_stop());
    assert_eq!(own_stops.count(), 1, "the first attempt has a fresh price");
}

/// The owner sells coins while the stop is lifted, and no event shows that.
#[tokio::test(start_paused = true)]
async fn unseen_sale_delays_flatten_only_briefly() {
    let harness = protected(&[HELD]).await;
    set_silent(&harness, true).await;
    harness.flatten(Subject::All).await;
    while !stops(&harness).await.is_empty() {
        sleep(Duration::from_millis(10)).await;
    }

    let sale = json!({"symbol": SYMBOL, "side": "SELL", "type": "MARKET", "quantity": "0.5"});
    harness.call_simulator("POST", "/orders", sale).await;
    within(5, "the sale of the rest", async || harness.spot_balance(SYMBOL, "0").await.is_zero()).await;
}

/// The kill switch is released between the cancel of the stop and the sale, and the leader dies. The stop
/// must come back.
#[tokio::test(start_paused = true)]
async fn release_before_sale_returns_the_stop() {
    let mut harness = protected(&[HELD]).await;
    harness.flatten(Subject::All).await;
    within(10, "the cancel", async || stops(&harness).await.is_empty()).await;

    release(&harness).await;
    harness.fail_over().await;
    until_stop(&harness, "1.998 at 90").await;
}

/// The exchange refuses the sale and the new stop too. The leader must keep trying the stop after the flatten
/// has ended.
#[tokio::test(start_paused = true)]
async fn refused_stop_is_placed_later() {
    let harness = protected(&[HELD]).await;
    refuse(&harness, "POST", None).await;
    harness.flatten(Subject::All).await;
    assert_eq!(harness.until_flattened().await.len(), 1);

    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    until_stop(&harness, "1.998 at 90").await;
}

/// The bot does not know the reinstated stop, which locks its coins. So the cluster must cancel it for the
/// bot's own orders.
#[tokio::test(start_paused = true)]
async fn reinstated_stop_gives_way() {
    let mut harness = reinstated().await;

    // The exit is not sent beside the stop, and the stop returns after a refused exit.
    for method in ["DELETE", "POST"] {
        refuse(&harness, method, Some(1)).await;
        let failed = authorized_order(&harness.submit_with(exit).await);
        within(5, "the failure", async || harness.status(failed).await.is_terminal()).await;
        until_stop(&harness, "1.998 at 90").await;
    }

    // A resting exit of 1 leaves a stop for the remainder.
    harness.place_resting_with(exit).await;
    until_stop(&harness, "0.998 at 90").await;

    // The bot's own stop replaces it.
    harness
        .place_resting_with(|intent| {
            stop_loss(intent);
            (intent.quantity, intent.stop_price) = (parse("0.8"), Some(parse("95")));
        })
        .await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(stops(&harness).await, ["0.8 at 95"]);
}

#[tokio::test(start_paused = true)]
async fn next_flatten_lifts_reinstated_stop() {
    let harness = reinstated().await;
    harness.flatten(Subject::All).await;
    assert_eq!(harness.until_flattened().await, [""; 0]);
    assert_eq!(harness.spot_balance(SYMBOL, "0").await, parse("0"));
}

/// Another strategy is short 1, so a sale of the whole long position would take 1 from the account's other
/// coins. That part must stay, with a stop.
#[tokio::test(start_paused = true)]
async fn offset_part_keeps_a_stop() {
    let mut harness = protected(&[HELD]).await;
    harness.deposit("A0003", "7").await;
    let short = harness
        .place_resting_with(|intent| (intent.strategy, intent.side) = (parse("grid"), Side::Sell))
        .await;
    harness.end_at_exchange("/fill", SYMBOL, short).await;
    harness.until_status(short, &[Status::Filled]).await;

    harness.flatten(Subject::All).await;
    // Two rests: the short position, and the 1 that it offsets.
    assert_eq!(harness.until_flattened().await.len(), 2);
    assert_eq!(harness.spot_balance(SYMBOL, "7").await, parse("7"));
    assert_eq!(stops(&harness).await, ["1 at 90"]);
}

/// A position whose symbol has left the desk cannot be sold, and must keep its stop. One whose strategy has
/// left is sold.
#[tokio::test(start_paused = true)]
async fn position_outlasts_the_desk_file() {
    let harness = protected(&[HELD]).await;
    harness.configure(|desk| _ = desk.venues[0].symbols.remove(&parse(SYMBOL))).await;
    harness.flatten(Subject::Symbol(parse(SYMBOL))).await;
    assert_eq!(
        harness.until_flattened().await,
        ["A0003USDT 1.998: the desk does not have the symbol; add it again"]
    );
    assert_eq!(stops(&harness).await, ["1.998 at 90"]);

    harness.configure(|desk| desk.strategies[0].id = parse("other")).await;
    harness.flatten(Subject::Symbol(parse(SYMBOL))).await;
    assert_eq!(harness.until_flattened().await, [""; 0]);
    assert_eq!(harness.spot_balance(SYMBOL, "0").await, parse("0"));
}

/// Failures open the breaker between the cancel of the stop and the sale. The stop must be placed again
/// without waiting for the end of the pause, however short that is.
#[tokio::test(start_paused = true)]
async fn stop_returns_past_failed_breaker() {
    for pause_ms in [12_000, 300_000] {
        let harness = protected(&[HELD]).await;
        harness.flatten(Subject::All).await;
        within(10, "the cancel", async || stops(&harness).await.is_empty()).await;

        let turn = BreakerTransition { phase: Phase::Open, pause_ms, openings: 5 };
        let open = TradingAction::TurnBreaker {
            venue: parse("sim"),
            expected: Serial(0),
            turn,
            audit: Box::new(audit()),
        };
        harness.propose(Action::Trading(Box::new(open))).await;
        within(3, "the stop", async || stops(&harness).await == ["1.998 at 90"]).await;
    }
}
