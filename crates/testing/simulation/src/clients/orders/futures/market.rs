//! Market and operator of the futures exchange, through its control API: fills orders, triggers stops, pays
//! funding, liquidates, and loses requests, answers and events.
//!
//! The `bool` of `any_order` chooses a stop instead of a limit order. That of `fill` makes the fill partial,
//! and that of `trigger` makes the stop fail.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::configuration::CONTRACTS;
use super::{FuturesLoad, Placed};
use crate::clients::orders::exchange::control;
use crate::gateway::IDENTITY;

/// Pause between two actions in milliseconds.
const PAUSE_MS: Range<u64> = 100..900;

/// Loses some requests and answers of each kind, and executes some orders after their answers.
pub(super) async fn arm_faults(load: &FuturesLoad) {
    let fault = |(method, path): (&str, &str), probability: &str, act: Value| json!({"on": "request", "match": {"method": method, "path": path}, "count": null, "chance": probability, "do": act});
    let [orders, stops] = ["/fapi/v1/order", "/fapi/v1/algoOrder"];

    let mut faults = Vec::new();
    for request in [("POST", orders), ("POST", stops), ("PUT", orders)] {
        faults.extend([
            fault(request, "0.02", json!("drop_request")),
            fault(request, "0.05", json!("drop_response")),
            fault(request, "0.02", json!({"answer": {"executed": true, "signal": "unknown_error"}})),
            fault(request, "0.02", json!({"answer": {"executed": false, "signal": "throttled"}})),
            fault(request, "0.02", json!({"delay": {"before_ms": 3_000}})),
            fault(request, "0.02", json!({"delay": {"after_ms": 3_000}})),
        ]);
    }
    for path in [orders, stops] {
        faults.extend([
            fault(
                ("POST", path),
                "0.02",
                json!({"engine_delay": {"ms": 5_000, "answer": {"signal": "unknown_error"}}}),
            ),
            fault(("DELETE", path), "0.05", json!("drop_request")),
            fault(("DELETE", path), "0.05", json!("drop_response")),
            fault(("GET", path), "0.05", json!("drop_response")),
        ]);
    }
    while post("/faults", json!({"faults": faults})).await.is_none() {}

    let rules = json!({"fill_before_trigger_event": load.plan.fills_before_trigger_event});
    while post("/settings", json!({"futures": rules})).await.is_none() {}
}

/// Acts until the cluster is healed, and again while all nodes are without power. Then it ends the faults.
pub(super) async fn work(load: &FuturesLoad, healed: Instant, mut random: StdRng) {
    while Instant::now() < healed {
        sleep(Duration::from_millis(random.random_range(PAUSE_MS))).await;
        act(load, &mut random).await;
    }
    while control("DELETE", "/faults", "").await.is_none() {}

    // Act while all nodes are down, so that nearly every run has a take-over with a trigger, a fill and
    // funding to find.
    load.power_cut.notified().await;
    let [stop, order] = [true, false].map(|is_stop| any_order(load, is_stop, &mut random));
    tokio::join!(trigger(stop, false), fill(order, false), pay_funding(&mut random));
}

async fn act(load: &FuturesLoad, random: &mut StdRng) {
    match random.random_range(0..100) {
        0..30 => fill(any_order(load, false, random), random.random()).await,
        30..36 => fill(any_order(load, true, random), random.random()).await,
        36..66 => trigger(any_order(load, true, random), random.random_ratio(1, 6)).await,
        66..78 => pay_funding(random).await,
        78..82 if load.plan.has_liquidations => liquidate(load, random).await,
        82..85 => {
            let lose = json!({"on": "event", "count": random.random_range(1..10), "do": "lose"});
            post("/faults", json!({"faults": [lose]})).await;
        }
        85 => _ = post("/futures/expire-listen-key", json!({"account": IDENTITY.account})).await,
        _ => {}
    }
}

/// Fills an order, or the triggered order of a stop. It may be closed by now.
async fn fill(order: Option<Placed>, is_partial: bool) {
    let Some(Placed { symbol, client_order_id, .. }) = order else { return };
    let quantity = is_partial.then_some("0.006");
    let body = json!({
        "product": "futures", "account": IDENTITY.account, "symbol": symbol, "client_order_id": client_order_id,
        "quantity": quantity,
    });
    post("/fill", body).await;
}

async fn trigger(stop: Option<Placed>, fails: bool) {
    let Some(Placed { symbol, client_order_id, .. }) = stop else { return };
    let body = json!({"account": IDENTITY.account, "symbol": symbol, "client_algo_id": client_order_id, "fail": fails});
    post("/futures/trigger", body).await;
}

async fn pay_funding(random: &mut StdRng) {
    let symbol = CONTRACTS.choose(random).expect("it is not empty").symbol;
    let rate = ["0.0001", "-0.0003", "0.00123"].choose(random);
    post("/futures/funding", json!({"symbol": symbol, "rate": rate})).await;
}

/// Closes a position by force, if the account has it.
async fn liquidate(load: &FuturesLoad, random: &mut StdRng) {
    let symbol = CONTRACTS.choose(random).expect("it is not empty").symbol;
    let sides: &[&str] = if load.plan.is_hedge { &["LONG", "SHORT"] } else { &["BOTH"] };
    let side = sides.choose(random);
    let kind = ["liquidation", "liquidation", "adl"].choose(random);
    let body = json!({"account": IDENTITY.account, "symbol": symbol, "position_side": side, "kind": kind});
    post("/futures/liquidate", body).await;
}

fn any_order(load: &FuturesLoad, is_stop: bool, random: &mut StdRng) -> Option<Placed> {
    load.placed(is_stop).lock().iter().choose(random).cloned()
}

/// Sends a request to the control API. Returns `None` if it is refused.
async fn post(path: &str, body: Value) -> Option<Value> {
    control("POST", path, &body.to_string()).await
}
