//! HTTP requests of a recording for order options, OCO lists, futures and flattens. They use a desk of their
//! own accounts.

use serde_json::{Value, json};
use tests::replay::HttpExchange;

use super::http::{Keep, WINDOW_MS, authorize, desk, get, order, post};

pub(super) fn all() -> Vec<HttpExchange> {
    [vec![configure()], options(), futures(), operations()].concat()
}

/// Adds a direct futures account in hedge mode, and the order types of an OCO list.
fn configure() -> HttpExchange {
    let mut desk = desk();
    let symbol = &mut desk["venues"]["sim"]["symbols"]["BTCUSDT"];
    symbol["order_types"] = json!(["LIMIT", "LIMIT_MAKER", "MARKET", "STOP_LOSS", "STOP_LOSS_LIMIT"]);

    desk["venues"]["usdm"] = json!({"kind": "binance-usdm", "symbols": {"BTCUSDT": symbol}});
    desk["accounts"]["hedge"] = json!({
        "venue": "usdm", "mode": "direct", "window_ms": WINDOW_MS, "trust_bot_reports": true, "position_mode": "hedge",
        "leverage": 5, "margin_type": "cross", "limits": {"position_max": "5", "limit_exits": false},
    });
    desk["strategies"]["hedge"] = json!({"accounts": ["hedge"], "lease": "desk"});

    let body = json!({"configuration": desk, "reason": "futures"});
    HttpExchange { body, ..get("PUT /api/v1/config") }
}

fn options() -> Vec<HttpExchange> {
    let list = |key: &str, price: &str| {
        let stop =
            order(key, json!({"side": "SELL", "type": "STOP_LOSS", "price": null, "stop_price": "95"}));
        json!({"stop": stop, "target": {"key": format!("{key}-target"), "type": "LIMIT_MAKER", "price": price}})
    };
    vec![
        authorize(
            "trailing",
            json!({"type": "STOP_LOSS", "price": null, "stop_price": "105", "trailing_delta_bps": 50}),
        ),
        authorize("tagged", json!({"self_trade_prevention": "EXPIRE_BOTH", "venue_strategy_id": 7})),
        authorize("amount", json!({"type": "MARKET", "price": null, "quote_quantity": "50"})),
        post("orders/oco/authorize", list("list", "105")),
        post("orders/oco/authorize", list("list", "105")),
        post("orders/oco/authorize", list("crossed", "90")),
        post("orders/oco", list("sent", "105")),
        post("orders/check", order("checked", json!({}))),
        post("orders/check", order("checked", json!({"account": "limited", "price": "120"}))),
    ]
}

fn futures() -> Vec<HttpExchange> {
    let hedge = |key: &str, mut fields: Value| {
        (fields["account"], fields["strategy"]) = (json!("hedge"), json!("hedge"));
        authorize(key, fields)
    };
    let fill = json!({"trade_id": "f1", "quantity": "0.5", "price": "100", "time_ms": 1_790_000_000_000_u64});
    let amendment = json!({"price": "99", "lease": "desk", "token": "$token"});
    let stop = json!({
        "position_side": "LONG", "side": "SELL", "type": "STOP_LOSS", "price": null, "quantity": null, "stop_price": "95",
        "close_position": true, "working_type": "MARK_PRICE",
    });
    vec![
        hedge("no-side", json!({})),
        hedge("too-long", json!({"position_side": "LONG", "quantity": "6"})),
        hedge("long", json!({"position_side": "LONG"})).keep("long", "/order_id"),
        post(
            "orders/report",
            json!({"reports": [{"order_id": "$long", "venue_order_id": "f", "fills": [fill]}]}),
        ),
        post("orders/$long/amend", amendment.clone()),
        post("orders/999999999/amend", amendment),
        hedge("closing", stop),
        get("GET /api/v1/positions?account=hedge"),
        get("GET /api/v1/margins"),
    ]
}

fn operations() -> Vec<HttpExchange> {
    let why = || json!({"actor": "ann", "reason": "checked"});
    vec![
        get("GET /api/v1/kill-switches/account:hedge/flatten-plan"),
        post("kill-switches/trader:ann/engage", json!({"flatten": true})),
        post("kill-switches/account:hedge/engage", json!({"flatten": true})),
        post("kill-switches/account:hedge/release", why()),
        post("kill-switches/account:hedge/engage", json!({"cancel": true, "keep_stops": true})),
        post("kill-switches/account:hedge/release", why()),
        post("trading-day/set", json!({})),
        post("trading-day/set", why()),
        post("leases/idle/stand-by", json!({"holder": "standby"})),
        post("members/accept-fewer", why()),
        get("POST /api/v1/notifications/test"),
        get("GET /api/v1/series?range=never"),
    ]
}
