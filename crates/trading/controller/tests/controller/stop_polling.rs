//! The leader polls the stops of positions, so that their loss needs no event.

use std::time::Duration;

use controller::NoteKind;
use controller::limits::STOP_POLL_INTERVAL;
use domain::desk::status::{self, RiskProblem};
use domain::orders::{OrderId, OrderType, Status};
use serde_json::json;
use tokio::time::sleep;
use venue::Adapter;

use crate::futures::harness::{ALGO_ORDER, SYMBOL, stop_loss};
use crate::harness::{Harness, parse};
use crate::silent_stream::set_silent;
use crate::symbols::within;

/// Time after which the comparisons of a take-over have ended. The next one follows 28 s later.
const TAKE_OVER: Duration = Duration::from_secs(12);

const STOP_QUERY: &str = "GET /fapi/v1/algoOrder";
const STOP_LIST: &str = "GET /fapi/v1/openAlgoOrders";

/// Returns an idle Spot account with a position and its stop.
async fn on_spot() -> (Harness, OrderId) {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness
        .configure(|desk| {
            for instrument in desk.venues[0].symbols.values_mut() {
                instrument.order_types.insert(OrderType::StopLoss);
            }
        })
        .await;
    harness.buy_spot(SYMBOL, "2").await;
    let stop = harness
        .place_resting_with(|intent| {
            stop_loss(intent);
            // The purchase of 2 has paid a fee of 0.1 % in the coins.
            intent.quantity = parse("1.998");
        })
        .await;

    sleep(TAKE_OVER).await;
    (harness, stop)
}

/// Returns an idle futures account with a position and this many stops for it, and the last of them.
async fn on_futures(stops: usize) -> (Harness, OrderId) {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    for _ in 1..stops {
        harness.place_resting_with(stop_loss).await;
    }
    let stop = harness.place_resting_with(stop_loss).await;

    sleep(TAKE_OVER).await;
    (harness, stop)
}

/// Makes the exchange end a stop unfilled, behind a silent stream.
async fn lose_unseen(harness: &Harness, stop: OrderId) {
    set_silent(harness, true).await;
    match harness.adapter {
        Adapter::BinanceSpot => harness.end_at_exchange("/expire", SYMBOL, stop).await,
        Adapter::BinanceUsdm => {
            let trigger =
                json!({"symbol": SYMBOL, "client_algo_id": harness.client_order_id(stop), "fail": true});
            harness.call_simulator("POST", "/futures/trigger", trigger).await;
        }
    }
}

async fn has_lost_stop(harness: &Harness) -> bool {
    let problems = status::risk_problems(harness.leading().await.local().desk(), 0);
    problems.iter().any(|problem| matches!(problem, RiskProblem::StopLost { .. }))
}

/// Returns the numbers of queries of a single stop, and of lists of all stops, within this time.
async fn requests_within(harness: &Harness, time: Duration) -> (u64, u64) {
    let queries = harness.requests(STOP_QUERY).await;
    let lists = harness.requests(STOP_LIST).await;
    sleep(time).await;
    (harness.requests(STOP_QUERY).await - queries, harness.requests(STOP_LIST).await - lists)
}

#[tokio::test(start_paused = true)]
async fn lost_stop_reveals_silent_stream() {
    for adapter in [Adapter::BinanceSpot, Adapter::BinanceUsdm] {
        let (harness, stop) = match adapter {
            Adapter::BinanceSpot => on_spot().await,
            Adapter::BinanceUsdm => on_futures(1).await,
        };
        lose_unseen(&harness, stop).await;
        within(10, "the lost stop", async || has_lost_stop(&harness).await).await;

        let names_stop = |text: String| text.ends_with("the end of a stop");
        within(15, "the silence", async || {
            harness.note_text(NoteKind::NoEvents).await.is_some_and(names_stop)
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn stop_without_position_is_not_polled() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_resting_with(stop_loss).await;
    sleep(TAKE_OVER).await;
    assert_eq!(requests_within(&harness, 3 * STOP_POLL_INTERVAL).await, (0, 0));
}

/// The polls of 25 stops are estimated at a quarter of the rate limit.
#[tokio::test(start_paused = true)]
async fn few_stops_are_queried_singly() {
    let (harness, _) = on_futures(25).await;
    assert_eq!(requests_within(&harness, 3 * STOP_POLL_INTERVAL).await, (3 * 25, 0));
}

/// The list weighs 80, which a quarter of the rate limit allows every 8 s.
#[tokio::test(start_paused = true)]
async fn many_stops_share_one_list() {
    let (harness, stop) = on_futures(41).await;
    assert_eq!(requests_within(&harness, Duration::from_secs(16)).await, (0, 2));

    lose_unseen(&harness, stop).await;
    within(9, "its end", async || harness.status(stop).await == Status::Expired).await;
}

/// The exchange lists the stop as open, but never finds it by its id. That costs one comparison, and the one
/// after the read lag. The stop keeps its cover.
#[tokio::test(start_paused = true)]
async fn missing_stop_starts_one_comparison() {
    let (harness, stop) = on_futures(1).await;
    let not_found =
        json!({"answer": {"status": 400, "code": -2013, "msg": "Order does not exist.", "executed": false}});
    let fault = json!({"on": "request", "match": {"method": "GET", "path": ALGO_ORDER}, "count": null, "do": not_found});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;

    let (_, lists) = requests_within(&harness, 5 * STOP_POLL_INTERVAL).await;
    assert_eq!(lists, 2);
    assert!(!harness.order(stop).await.flags().forgotten);
}
