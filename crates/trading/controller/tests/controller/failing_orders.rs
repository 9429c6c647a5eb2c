//! Valid orders that keep failing are a halt with their reason, unless their bot is at fault.
//!
//! A streak of failures becomes a halt once it has three orders and has lasted `ORDERS_FAILING_MS`.

use std::time::Duration;

use domain::limits::{FAILURES_KEPT_MS, ORDERS_FAILING_MS};
use domain::orders::{OrderType, Side};
use domain::trading::{HaltCause, Phase};
use serde_json::{Value, json};
use tokio::time::sleep;
use venue_testing::Line;

use crate::halts::{ended_halts, harness_with_records};
use crate::harness::{Harness, parse};
use crate::symbols::{symbol, within};

/// Three orders at this pace span just over the time from which failures are a stop.
const PACE: Duration = Duration::from_millis(ORDERS_FAILING_MS / 2 + 50);

/// Code and message of an error that no adapter knows.
const UNHEARD_OF: (i64, &str) = (-9_876, "Closed for the eclipse.");

/// Returns the fault by which the exchange rejects a request with this code and message.
fn rejection((code, message): (i64, &str)) -> Value {
    json!({"answer": {"status": 400, "code": code, "msg": message, "executed": false}})
}

/// Submits orders at the [`PACE`], and has the exchange reject each with `error`.
async fn reject(harness: &mut Harness, orders: usize, error: (i64, &str)) {
    for _ in 0..orders {
        harness.fault_next("POST", &rejection(error)).await;
        harness.buy().await;
        sleep(PACE).await;
    }
}

/// Returns the symbol and the reason of each streak that is a stop.
async fn failing(harness: &Harness) -> Vec<String> {
    let state = harness.leading().await.local();
    let stops = state.trading().controls().failure_halts(&parse("main")).into_iter();
    stops
        .map(|(kind, streak)| {
            format!("{}: {}", kind.map_or("all", |(symbol, _)| symbol.as_str()), streak.reason)
        })
        .collect()
}

/// Fails unless the account has had exactly one stop, for failing orders in all symbols, of about this
/// duration.
async fn assert_one_stop(harness: &Harness, lasted: Duration) {
    let stops = ended_halts(harness).await;
    let [(HaltCause::OrdersFailing, None, recorded)] = &stops[..] else { panic!("{stops:?}") };
    assert!(recorded.abs_diff(lasted) < Duration::from_millis(200), "{recorded:?} of {lasted:?}");
}

#[tokio::test(start_paused = true)]
async fn stop_lasts_until_order_is_placed() {
    for (code, message) in [UNHEARD_OF, (-2010, "Market is closed.")] {
        let mut harness = harness_with_records().await;
        let resting = harness.place_resting().await;
        reject(&mut harness, 2, (code, message)).await;
        assert!(failing(&harness).await.is_empty());

        // The fill of an older order is no success.
        harness.fill(resting).await;
        reject(&mut harness, 1, (code, message)).await;
        assert_eq!(failing(&harness).await, [format!("all: the exchange answered {code} {message}")]);

        harness.place_resting().await;
        assert_one_stop(&harness, 3 * PACE).await;
    }
}

/// The bot gives up after three failures. The stop is kept for `FAILURES_KEPT_MS`, but its record must end at
/// the last failure.
#[tokio::test(start_paused = true)]
async fn silence_ends_stop_at_last_failure() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 1).await;
    reject(&mut harness, 3, UNHEARD_OF).await;
    sleep(Duration::from_millis(FAILURES_KEPT_MS - 100) - PACE).await;
    assert_eq!(failing(&harness).await.len(), 1);

    within(3, "the stop ends", async || failing(&harness).await.is_empty()).await;
    assert_one_stop(&harness, 2 * PACE).await;
}

/// Rejections that the order itself has caused start no streak, and neither does an order above the desk's
/// greatest quantity.
#[tokio::test(start_paused = true)]
async fn faults_of_bots_do_not_count() {
    let mut harness = Harness::open().await;
    for error in [
        (-2010, "Account has insufficient balance for requested action."),
        (-2010, "Order would immediately match and take."),
        (-1013, "Filter failure: NOTIONAL"),
    ] {
        reject(&mut harness, 1, error).await;
    }
    harness.submit("BTCUSDT", Side::Buy, "1000").await;
    assert!(harness.leading().await.local().trading().to_records().failures.is_empty());
}

/// On futures a lack of margin is the bot's fault and no stop, while an unknown error is one.
#[tokio::test(start_paused = true)]
async fn futures_have_their_own_codes() {
    let mut harness = Harness::one_way_futures().await;
    for (error, stops) in [((-2019, "Margin is insufficient."), 0), (UNHEARD_OF, 1)] {
        for _ in 0..3 {
            harness.fault_of("POST", "/fapi/v1/order", rejection(error)).await;
            harness.submit_with(|_| ()).await;
            sleep(PACE).await;
        }
        assert_eq!(failing(&harness).await.len(), stops, "{error:?}");
    }
}

/// Market orders keep expiring while limit orders between them rest. Those successes must not end the streak
/// of the market orders.
#[tokio::test(start_paused = true)]
async fn limit_orders_hide_no_expired_market_orders() {
    let mut harness = Harness::one_way_futures().await;
    for _ in 0..3 {
        // Nobody sells at this exchange.
        harness
            .submit_with(|intent| {
                (intent.order_type, intent.price, intent.time_in_force) = (OrderType::Market, None, None)
            })
            .await;
        sleep(PACE).await;
        harness.place_resting_with(|_| ()).await;
    }

    let stops = failing(&harness).await;
    assert!(matches!(&stops[..], [stop] if stop.contains("USDT: the market order expired")), "{stops:?}");
}

/// Orders in BTCUSDT keep failing while those in another symbol rest. The stop must be that of BTCUSDT alone.
#[tokio::test(start_paused = true)]
async fn other_symbol_hides_no_failures() {
    let mut harness = Harness::with_symbols(5).await;
    for _ in 0..3 {
        reject(&mut harness, 1, UNHEARD_OF).await;
        harness.place_resting_in(&symbol(3)).await;
    }
    assert_eq!(failing(&harness).await, ["BTCUSDT: the exchange answered -9876 Closed for the eclipse."]);
}

/// Two failures under each of two leaders make one streak. It ends when an open circuit breaker gives the
/// cause instead.
#[tokio::test(start_paused = true)]
async fn streak_survives_failover_until_explained() {
    let mut harness = harness_with_records().await;
    reject(&mut harness, 2, UNHEARD_OF).await;
    harness.kill_leader().await;
    harness.until_reconciled().await;
    reject(&mut harness, 2, UNHEARD_OF).await;
    assert_eq!(failing(&harness).await.len(), 1);

    harness.set_lines(1..=3, Line::Refuses).await;
    harness.until_phase(Phase::Open).await;
    within(3, "the breaker takes over", async || failing(&harness).await.is_empty()).await;
}

/// The exchange gives no prices, so the cluster's own collar refuses every order. That is no fault of the
/// bot, and must be a stop.
#[tokio::test(start_paused = true)]
async fn refusals_without_a_price_count() {
    let mut harness = harness_with_records().await;
    crate::prices::answer_prices(&harness, &rejection(UNHEARD_OF)).await;
    harness.configure(|draft| draft.accounts[0].limits.price_collar_bps = Some(500)).await;
    for _ in 0..3 {
        harness.submit("BTCUSDT", Side::Buy, "0.01").await;
        sleep(PACE).await;
    }
    assert_eq!(failing(&harness).await, ["all: a limit needs a market price, and the cluster has none"]);
}
