//! Market and faults of the exchange, through its control API.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use rand::RngExt;
use rand::rngs::StdRng;
use rust_decimal::Decimal;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::bot::ADDED_LOTS;
use super::{ProtectionLoad, now_ms, pause, reads};
use crate::clients::orders::exchange::{control, ledger};
use crate::exchange::protected_symbols;
use crate::gateway::IDENTITY;
use crate::judge::protection::record::NEVER;
use crate::plan::protection::{Disturbance, Protection};

/// Coins of each symbol that the account has outside any position.
const HOLDINGS: &str = "100";

/// Pause between two ordinary moves of the market, and their greatest size in basis points. Two or three
/// reach a stop.
const MOVE_PAUSE_MS: Range<u64> = 4_000..12_000;
const MOVE_BPS: i64 = 120;

/// Pause between two partial fills of the bots' additions.
const FILL_PAUSE: Duration = Duration::from_secs(7);

/// Size of a gap in basis points: beyond the limit of every stop.
const GAP_BPS: i64 = 700;

/// Lowest price of a run.
const PRICE_MIN: i64 = 80;

pub(super) async fn deposit_holdings(load: &ProtectionLoad) {
    for symbol in protected_symbols(load.plan.market) {
        let deposit = json!({"account": IDENTITY.account, "asset": symbol.base, "amount": HOLDINGS});
        while load.is_spot() && post("/deposit", &deposit).await.is_none() {}
    }
}

pub(super) async fn work(load: &ProtectionLoad, mut random: StdRng) {
    let disturbances = load.plan.disturbances.iter().map(async |(kind, time)| {
        sleep_until(time.start).await;
        disturb(load, *kind, time.end).await;
    });
    let moves = async {
        loop {
            pause(&mut random, MOVE_PAUSE_MS).await;
            move_price(load, random.random_range(-MOVE_BPS..=MOVE_BPS)).await;
        }
    };
    tokio::join!(join_all(disturbances), moves, fill_additions(load));
}

/// Fills half of each resting addition now and then, whatever the cluster allows at that time.
async fn fill_additions(load: &ProtectionLoad) {
    while load.plan.bots.iter().any(|bot| bot.adds) {
        sleep(FILL_PAUSE).await;

        let orders = reads::orders(load, &ledger().await);
        let resting = orders.iter().filter(|(_, order)| !order.is_stop && order.closed_ms == NEVER);
        let is_halted =
            |symbol| symbol == Protection::SYMBOLS[0] && load.has(Disturbance::SymbolHalted, now_ms());
        for (symbol, order) in
            resting.filter(|(symbol, _)| symbol != Protection::SYMBOLS[2] && !is_halted(symbol.as_str()))
        {
            let quantity = Decimal::new(ADDED_LOTS / 2, 3).to_string();
            let fill = json!({"product": product(load), "account": IDENTITY.account, "symbol": symbol,
                              "client_order_id": order.id, "quantity": quantity});
            post("/fill", &fill).await;

            // The fill has made its limit the last price, which can be far from the market.
            let price = load.price.lock().to_string();
            post("/price", &json!({"product": product(load), "symbol": symbol, "price": price})).await;
        }
    }
}

/// Runs a disturbance to its end, if it is one of the exchange.
async fn disturb(load: &ProtectionLoad, disturbance: Disturbance, end_ms: u64) {
    let firewall = |block| json!({"block": block});
    let status =
        |status| json!({"product": product(load), "symbol": Protection::SYMBOLS[0], "status": status});
    let streams = |is_silent: bool| {
        let silent_streams = if is_silent { "both" } else { "none" };
        json!({"silent_subscriptions": is_silent, "futures": {"silent_streams": silent_streams}})
    };

    let (path, begin, end) = match disturbance {
        Disturbance::ExchangeDown => ("/firewall", firewall("connections"), firewall("nothing")),
        Disturbance::EventsBlocked => ("/firewall", firewall("websockets"), firewall("nothing")),
        Disturbance::StreamSilent => ("/settings", streams(true), streams(false)),
        Disturbance::SymbolHalted => ("/halt", status("HALT"), status("TRADING")),
        Disturbance::StopsExpire => return expire_stops(load).await,
        Disturbance::Gap => return jump_past_stops(load).await,
        _ => return fail_requests(disturbance, end_ms).await,
    };

    post(path, &begin).await.expect("the request is valid");
    sleep_until(end_ms).await;
    post(path, &end).await.expect("the request is valid");
}

async fn jump_past_stops(load: &ProtectionLoad) {
    let start_ms = now_ms();
    move_price(load, if load.plan.bots[0].is_short { GAP_BPS } else { -GAP_BPS }).await;
    load.record.lock().gaps.push(start_ms..now_ms());
}

/// Makes the exchange fail the requests that a disturbance concerns, until `end_ms`. Returns at once for a
/// disturbance of the nodes or of a bot.
async fn fail_requests(disturbance: Disturbance, end_ms: u64) {
    let signal = |signal| json!({"answer": {"executed": false, "signal": signal}});
    let refusal = json!({"answer": {"executed": false, "status": 400, "code": -2010, "msg": "This action is disabled on this account."}});

    let paths = ["/api/v3/order", "/api/v3/order/cancelReplace", "/fapi/v1/order", "/fapi/v1/algoOrder"];
    let of_method = |method| Vec::from(paths.map(|path| json!({"method": method, "path": path})));

    let (requests, chance, act) = match disturbance {
        Disturbance::OrdersFail => (of_method("POST"), "1", signal("unavailable")),
        Disturbance::Throttled => (of_method("POST"), "1", signal("too_many_orders")),
        Disturbance::AnswersLost => {
            ([of_method("POST"), of_method("DELETE")].concat(), "0.5", json!("drop_response"))
        }
        Disturbance::StopsRefused => {
            let of_stops =
                ["stopPrice", "triggerPrice", "callbackRate"].map(|name| json!({"parameter": name}));
            (Vec::from(of_stops), "1", refusal)
        }
        Disturbance::MarketOrdersRefused => (vec![json!({"parameter": "type=MARKET"})], "1", refusal),
        _ => return,
    };

    let name = format!("{disturbance:?}");
    let fault = |request| json!({"name": name, "on": "request", "match": request, "count": null, "chance": chance, "do": act});
    let faults = Value::from_iter(requests.into_iter().map(fault));

    post("/faults", &json!({"faults": faults})).await.expect("the faults are valid");
    sleep_until(end_ms).await;
    control("DELETE", &format!("/faults?name={name}"), "").await.expect("the request is valid");
}

async fn expire_stops(load: &ProtectionLoad) {
    let orders = reads::orders(load, &ledger().await);
    for (symbol, stop) in orders.iter().filter(|(_, order)| order.is_stop && order.closed_ms == NEVER) {
        let account = IDENTITY.account;
        if load.is_spot() {
            post("/expire", &json!({"account": account, "symbol": symbol, "client_order_id": stop.id})).await;
        } else {
            post("/futures/trigger", &json!({"account": account, "client_algo_id": stop.id, "fail": true}))
                .await;
        }
    }
}

/// Moves the symbols with positions. They move together, so both stand still while one is halted.
async fn move_price(load: &ProtectionLoad, bps: i64) {
    let price = (*load.price.lock() * Decimal::new(10_000 + bps, 4)).round_dp(2).max(PRICE_MIN.into());
    for symbol in &Protection::SYMBOLS[..2] {
        let body = json!({"product": product(load), "symbol": symbol, "price": price.to_string()});
        if post("/price", &body).await.is_none() {
            return;
        }
        *load.price.lock() = price;
    }
    load.moves.lock().push((now_ms(), price));
    tracing::info!("{} price {price}", now_ms());
}

fn product(load: &ProtectionLoad) -> &'static str {
    if load.is_spot() { "spot" } else { "futures" }
}

async fn sleep_until(at_ms: u64) {
    sleep(Duration::from_millis(at_ms.saturating_sub(now_ms()))).await;
}

async fn post(path: &str, body: &Value) -> Option<Value> {
    control("POST", path, &body.to_string()).await
}
