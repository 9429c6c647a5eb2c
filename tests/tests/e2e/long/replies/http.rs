//! HTTP requests of a recording: every route, with good and bad requests.
//!
//! `$NAME` in a request stands for the value that an earlier request has kept under that name, with
//! [`Keep::keep`].

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tests::replay::HttpExchange;

/// Requests to a node whose cluster is not initialized.
pub(super) fn before_init() -> Vec<HttpExchange> {
    let requests = [
        "GET /livez",
        "GET /readyz/member",
        "GET /readyz",
        "GET /leader",
        "GET /api/v1/status",
        "GET /api/v1/leases/desk",
    ];
    requests.into_iter().map(get).collect()
}

/// Requests to the leader of a group of one node.
pub(super) fn all() -> Vec<HttpExchange> {
    [
        health(),
        leases(),
        config(),
        orders(),
        reports(),
        limits(),
        switches(),
        lists(),
        books(),
        bad_requests(),
    ]
    .concat()
}

fn health() -> Vec<HttpExchange> {
    let requests = [
        "GET /livez",
        "GET /livez?verbose",
        "GET /livez/none",
        "GET /readyz",
        "GET /readyz?verbose",
        "GET /readyz?verbose&exclude=quorum&exclude=none",
        "GET /readyz?all",
        "OPTIONS /readyz",
        "HEAD /readyz",
        "POST /readyz",
        "GET /leader",
        "GET /active",
        "OPTIONS /active",
        "GET /api/v1/status",
        "GET /readyz/disk",
        "GET /unknown",
        "GET /api/v1/nothing",
        "GET /api/v1/leases/a/b",
    ];
    requests.into_iter().map(get).collect()
}

fn leases() -> Vec<HttpExchange> {
    let id = "01990000000070008000000000000001";
    vec![
        get("GET /api/v1/leases"),
        get("GET /api/v1/leases/free"),
        post("leases/desk/acquire", json!({"holder": "bot", "ttl_ms": 3_600_000, "request_id": id}))
            .keep("token", "/token"),
        post("leases/desk/acquire", json!({"holder": "bot", "ttl_ms": 3_600_000, "request_id": id})),
        post("leases/desk/acquire", json!({"holder": "other", "ttl_ms": 1000})),
        post("leases/desk/renew", json!({"holder": "bot", "token": "$token"})),
        post("leases/desk/renew", json!({"holder": "bot", "token": "$token", "ttl_ms": 3_600_000})),
        post("leases/desk/renew", json!({"holder": "bot", "token": 999_999_999})),
        post("leases/desk/renew", json!({"holder": "other", "token": "$token"})),
        post("leases/free/renew", json!({"holder": "bot", "token": 1})),
        post("leases/desk/release", json!({"holder": "other", "token": "$token"})),
        post("leases/a%2Fb%20c/acquire", json!({"holder": "bot", "ttl_ms": 3_600_000})).keep("odd", "/token"),
        post("leases/a%2Fb%20c/acquire", json!({"holder": "next", "ttl_ms": 3_600_000, "take_over": true})),
        post("leases/a%2Fb%20c/renew", json!({"holder": "bot", "token": "$odd"})),
        get("GET /api/v1/leases/desk"),
        get("GET /api/v1/leases?limit=1"),
        get("GET /api/v1/leases?prefix=d&after=a"),
        get("GET /api/v1/leases?limit=x"),
        post("leases/free/release", json!({"holder": "bot", "token": 1})),
        post("leases/desk/acquire", json!({"holder": "bot"})),
        post("leases/desk/acquire", json!({"holder": "", "ttl_ms": 1000})),
        post("leases/desk/acquire", json!({"holder": "bot", "ttl_ms": 0})),
        post("leases/desk/acquire", json!({"holder": "bot", "ttl_ms": 1000, "request_id": "x"})),
        post("leases/desk/acquire", json!({"holder": "bot", "ttl_ms": 1000, "owner": "x"})),
        post("leases/tenure:leader/acquire", json!({"holder": "bot", "ttl_ms": 1000})),
    ]
}

/// Longer than a test, so that an order without a report stays SUBMITTING.
pub(super) const WINDOW_MS: u64 = 60_000;

/// Returns the desk of all orders: a direct account whose bots are trusted, and one with limits.
pub(super) fn desk() -> Value {
    let symbol = json!({
        "base": "BTC", "quote": "USDT", "tick": "0.01", "step": "0.001", "quantity_min": "0.001", "quantity_max": "1000",
        "notional_min": "5", "order_types": ["LIMIT", "MARKET", "STOP_LOSS_LIMIT"], "reference_price": "100",
    });
    let limits = json!({
        "price_collar_bps": 500, "quantity_max": "10", "notional_max": "900", "position_max": "50", "open_orders_max": 3,
        "message_rate": {"count": 100, "per_ms": 1000}, "daily_notional_max": "100000", "duplicate_window_ms": 60_000,
    });
    json!({
        "day_offset_minutes": 60,
        "venues": {"sim": {"kind": "simulated", "symbols": {"BTCUSDT": symbol, "ETHUSDT": symbol}}},
        "accounts": {
            "bots": {"venue": "sim", "mode": "direct", "window_ms": WINDOW_MS, "trust_bot_reports": true},
            "limited": {"venue": "sim", "mode": "direct", "window_ms": WINDOW_MS, "limits": limits, "symbol_limits": {"ETHUSDT": {"quantity_max": "1"}}},
            "gateway": {"venue": "sim", "mode": "gateway", "lease": "desk"},
        },
        "strategies": {
            "mm": {"accounts": ["bots", "limited", "gateway"], "lease": "desk"},
            "btc": {"accounts": ["bots"], "lease": "desk", "symbols": ["BTCUSDT"], "limits": {"quantity_max": "2"}},
        },
    })
}

fn config() -> Vec<HttpExchange> {
    let put = |body| HttpExchange { request: "PUT /api/v1/config".into(), body, ..HttpExchange::default() };
    let id = "01990000-0000-7000-8000-000000000002";
    let mut wrong = desk();
    wrong["accounts"]["bots"]["venue"] = json!("other");
    wrong["strategies"]["mm"]["limits"] = json!({"quantity_max": "0"});
    let mut misspelt = desk();
    misspelt["accounts"]["bots"]["venues"] = json!("sim");
    vec![
        get("GET /api/v1/config").keep("empty", "/revision"),
        put(json!({"configuration": desk(), "dry_run": true})),
        put(json!({"configuration": desk(), "actor": "ann", "reason": "first", "request_id": id, "expected": "$empty"}))
            .keep("revision", "/revision"),
        put(json!({"configuration": desk(), "actor": "ann", "reason": "first", "request_id": id, "expected": "$empty"})),
        put(json!({"configuration": desk(), "reason": "again"})),
        put(json!({"configuration": desk(), "reason": "again", "expected": "$empty"})),
        put(json!({"configuration": desk(), "reason": "again", "expected": "7"})),
        put(json!({"configuration": desk()})),
        put(json!({"configuration": wrong, "reason": "wrong"})),
        put(json!({"configuration": misspelt, "reason": "wrong"})),
        put(json!({"configuration": {}, "reason": "wrong"})),
        put(json!({"reason": "wrong"})),
        get("GET /api/v1/config"),
        get("DELETE /api/v1/config"),
    ]
}

/// Returns an order of one BTCUSDT at 100, with other fields added or replaced. Null removes one.
pub(super) fn order(key: &str, other: Value) -> Value {
    let mut order = json!({
        "key": key, "account": "bots", "strategy": "mm", "algorithm": "maker", "trader": "ann", "symbol": "BTCUSDT",
        "side": "BUY", "type": "LIMIT", "quantity": "1", "price": "100", "lease": "desk", "token": "$token",
    });
    let fields = order.as_object_mut().expect("it is an object");
    if let Value::Object(other) = other {
        fields.extend(other);
    }
    fields.retain(|_, value| !value.is_null());
    order
}

pub(super) fn authorize(key: &str, other: Value) -> HttpExchange {
    post("orders/authorize", order(key, other))
}

fn orders() -> Vec<HttpExchange> {
    let by = json!({"lease": "desk", "token": "$token"});
    vec![
        authorize("first", json!({})).keep("first", "/order_id").keep("name", "/client_order_id"),
        authorize("first", json!({})),
        authorize("first", json!({"quantity": "2"})),
        authorize("stop", json!({"type": "stop_loss_limit", "stop_price": "101", "time_in_force": "IOC"})),
        authorize("market", json!({"type": "MARKET", "price": null, "reduce_only": false, "side": "sell"})),
        get("GET /api/v1/orders/$first"),
        get("GET /api/v1/orders/$name"),
        get("GET /api/v1/orders/999999999"),
        get("GET /api/v1/orders/nonsense"),
        post("orders/$first/cancel", by.clone()),
        post("orders/$first/cancel", by.clone()),
        post("orders/$first/cancel", json!({"lease": "desk", "token": 1})),
        post("orders/$first/cancel", json!({"lease": "other", "token": "$token"})),
        post("orders/999999999/cancel", by.clone()),
        post("orders/$first/cancel", json!({"lease": "desk"})),
        authorize("old", json!({})).keep("old", "/order_id"),
        post("orders/$old/replace", order("early", json!({}))),
        post(
            "orders/report",
            json!({"reports": [{"order_id": "$old", "acknowledged": true, "venue_order_id": "v0"}]}),
        ),
        post("orders/$old/replace", order("new", json!({"quantity": "0.5"}))).keep("new", "/order/order_id"),
        post("orders/$old/replace", order("newer", json!({"quantity": "0.5"}))),
        post("orders/999999999/replace", order("newest", json!({}))),
        post("orders", order("direct", json!({}))),
        post("orders", order("gateway", json!({"account": "gateway"}))),
        authorize("gateway", json!({"account": "gateway"})),
        post(
            "orders/batch",
            json!({"orders": [order("batch", json!({})), order("empty", json!({"quantity": ""}))]}),
        ),
        post(
            "orders/batch",
            json!({"orders": [order("one", json!({})), order("two", json!({"account": "gateway"}))]}),
        ),
        post("orders", order("held", json!({"account": "gateway", "hold_ms": 600_000}))),
        post("orders/batch", json!({"orders": []})),
        post("orders/batch", json!({"orders": [order("named", json!({"request_id": "x"}))]})),
        HttpExchange { events: Some(2), ..get("GET /api/v1/orders/watch?after=$first&account=bots") },
        get("GET /api/v1/orders/watch?since=1"),
    ]
}

/// Reports of bots, each on an order of its own, and what they make of it.
fn reports() -> Vec<HttpExchange> {
    let fill = |id: Value, quantity: &str| {
        json!({
            "trade_id": id, "quantity": quantity, "price": "99.5", "commission": "0.001", "commission_asset": "BNB",
            "maker": true, "time_ms": 1_790_000_000_000_u64,
        })
    };
    let cases = [
        ("open", json!({"acknowledged": true, "venue_order_id": 4711})),
        (
            "part",
            json!({"venue_order_id": "v1", "cumulative_quantity": "0.25", "fills": [fill(json!("t1"), "0.25")]}),
        ),
        (
            "filled",
            json!({"ended": "FILLED", "venue_order_id": "v2", "fills": [fill(json!(17), "0.4"), fill(json!(18), "0.6")]}),
        ),
        ("canceled", json!({"ended": "canceled", "cumulative_quantity": "0"})),
        ("expired", json!({"ended": "EXPIRED", "reason": "over", "cumulative_quantity": "0"})),
        ("rejected", json!({"ended": "REJECTED", "code": -2010, "reason": "insufficient balance"})),
        ("unknown", json!({"unknown": "TIMEOUT"})),
        ("not-sent", json!({"not_sent": true})),
        ("overfilled", json!({"ended": "CANCELED", "cumulative_quantity": "2"})),
        ("wrong", json!({"ended": "GONE"})),
        ("empty", json!({})),
    ];
    let mut requests = Vec::new();
    for (key, mut report) in cases {
        report["order_id"] = json!(format!("$o-{key}"));
        requests.push(authorize(key, json!({})).keep(&format!("o-{key}"), "/order_id"));
        requests.push(post("orders/report", json!({"reports": [report]})));
    }
    let also = json!({"order_id": "$o-open", "ended": "REJECTED", "code": "-1"});
    let other = json!({"client_order_id": "nonsense", "acknowledged": true});
    let unknown = json!({"order_id": 999_999_999, "acknowledged": true});
    requests.push(post("orders/report", json!({"reports": [also, unknown]})));
    requests.push(post("orders/report", json!({"reports": [other]})));
    requests.push(post("orders/$o-filled/cancel", json!({"lease": "desk", "token": "$token"})));
    requests
}

/// Orders that the desk's limits or names refuse.
fn limits() -> Vec<HttpExchange> {
    let cases = [
        ("collar", json!({"price": "120"})),
        ("quantity", json!({"quantity": "11", "price": "95.5"})),
        ("notional", json!({"quantity": "9.5"})),
        ("small", json!({"quantity": "0.01"})),
        ("tick", json!({"price": "100.001"})),
        ("step", json!({"quantity": "0.0001"})),
        ("symbol-limit", json!({"symbol": "ETHUSDT", "quantity": "2"})),
        ("a", json!({"quantity": "0.1"})),
        ("a-again", json!({"quantity": "0.1"})),
        ("b", json!({"quantity": "0.2"})),
        ("c", json!({"quantity": "0.3"})),
        ("d", json!({"quantity": "0.4"})),
    ];
    let mut requests: Vec<HttpExchange> = cases
        .into_iter()
        .map(|(key, mut other)| {
            other["account"] = json!("limited");
            authorize(key, other)
        })
        .collect();
    requests.extend([
        authorize("venue", json!({"account": "none"})),
        authorize("strategy", json!({"strategy": "none"})),
        authorize("symbol", json!({"symbol": "XRPUSDT"})),
        authorize("not-permitted", json!({"strategy": "btc", "symbol": "ETHUSDT"})),
        authorize("type", json!({"type": "TAKE_PROFIT"})),
        authorize("lease", json!({"lease": "free", "token": 1})),
        authorize("token", json!({"token": 1})),
        authorize("no-price", json!({"price": null})),
        authorize("side", json!({"side": "both"})),
        authorize("time", json!({"time_in_force": "DAY"})),
        authorize("number", json!({"quantity": 1})),
        authorize("field", json!({"size": "1"})),
        authorize("", json!({})),
        post("orders/authorize", json!({})),
    ]);
    requests
}

fn switches() -> Vec<HttpExchange> {
    let why = || json!({"actor": "ann", "reason": "drill"});
    vec![
        get("GET /api/v1/kill-switches"),
        get("GET /api/v1/modes"),
        get("GET /api/v1/breakers"),
        post("kill-switches/account:bots/engage", why()),
        post("kill-switches/account:bots/engage", why()),
        get("POST /api/v1/kill-switches/all/engage"),
        get("GET /api/v1/kill-switches"),
        authorize("killed", json!({})),
        authorize("waiting", json!({"hold_ms": 600_000})).keep("held", "/order_id"),
        post("orders/$held/cancel", json!({"lease": "desk", "token": "$token"})),
        post("kill-switches/all/release", json!({})),
        post("kill-switches/all/release", why()),
        post("kill-switches/account:bots/release", why()),
        post("kill-switches/venue:none/engage", why()),
        post("kill-switches/desk:x/engage", why()),
        post("modes/symbol:BTCUSDT/set", json!({"mode": "reduce-only", "actor": "ann", "reason": "drill"})),
        post("modes/all/set", json!({"mode": "cancel-only"})),
        get("GET /api/v1/modes"),
        authorize("mode", json!({})),
        post("modes/all/set", json!({"mode": "halted"})),
        post("orders/$new/cancel", json!({"lease": "desk", "token": "$token"})),
        post("modes/all/set", json!({"mode": "normal"})),
        post("modes/all/set", json!({"mode": "normal", "reason": "over"})),
        post("modes/symbol:BTCUSDT/set", json!({"mode": "normal", "reason": "over"})),
        post("modes/all/set", json!({"mode": "halt"})),
        post("modes/all/set", json!({})),
        post("breakers/sim/trip", why()),
        post("breakers/sim/trip", why()),
        get("GET /api/v1/breakers"),
        authorize("breaker", json!({})),
        post("breakers/sim/reset", json!({})),
        post("breakers/sim/reset", why()),
        post("breakers/none/trip", why()),
        post("breakers/sim/break", why()),
        get("GET /api/v1/breakers"),
    ]
}

fn lists() -> Vec<HttpExchange> {
    let requests = [
        "GET /api/v1/orders?limit=2",
        "GET /api/v1/orders?account=bots&strategy=mm&symbol=BTCUSDT&status=FILLED,rejected",
        "GET /api/v1/orders?status=FILLED&limit=1",
        "GET /api/v1/orders?unresolved=true",
        "GET /api/v1/orders?from_ms=0&to_ms=1",
        "GET /api/v1/orders?before=1",
        "GET /api/v1/orders?status=GONE",
        "GET /api/v1/orders?acount=bots",
        "GET /api/v1/orders?limit=x",
    ];
    requests.into_iter().map(get).collect()
}

/// Positions, balances and the commands that correct them. No account of this desk has balances.
fn books() -> Vec<HttpExchange> {
    let adjust = |other: Value| {
        let mut body = json!({
            "account": "bots", "strategy": "btc", "symbol": "BTCUSDT", "by": "0.5", "price": "90", "actor": "ann", "reason": "stock",
        });
        body.as_object_mut().expect("it is an object").extend(other.as_object().cloned().unwrap_or_default());
        post("positions/adjust", body)
    };
    let why = || json!({"actor": "ann", "reason": "checked"});
    vec![
        get("GET /api/v1/positions?account=bots&strategy=mm&symbol=BTCUSDT"),
        get("GET /api/v1/positions?account=none"),
        adjust(json!({})),
        adjust(json!({"by": "0"})),
        adjust(json!({"strategy": "none"})),
        adjust(json!({"reason": ""})),
        get("GET /api/v1/positions?account=bots&strategy=btc"),
        get("GET /api/v1/balances"),
        get("GET /api/v1/transfers"),
        get("GET /api/v1/findings"),
        post("findings/7/accept", why()),
        get("GET /api/v1/reconciliation?account=bots"),
        post("orders/$o-filled/resolve", why()),
        post("orders/999999999/resolve", why()),
        post("kill-switches/account:gateway/engage", json!({"cancel": true})),
        post("kill-switches/account:gateway/release", why()),
    ]
}

fn bad_requests() -> Vec<HttpExchange> {
    let text = |request: &str, header: Option<&str>, body: &str| HttpExchange {
        request: request.into(),
        header: header.map(str::to_owned),
        body: body.into(),
        ..HttpExchange::default()
    };
    let (acquire, engage) =
        ("POST /api/v1/leases/bad/acquire", "POST /api/v1/kill-switches/symbol:BTCUSDT/engage");
    vec![
        text(acquire, None, "{"),
        text(acquire, None, "[]"),
        text(acquire, None, ""),
        text(acquire, Some("Content-Type: text/plain"), "{}"),
        text(acquire, Some("Content-Type: application/json; charset=utf-8"), "{}"),
        text(engage, Some("Origin: http://page.example"), ""),
        text(acquire, None, &format!("{{\"holder\": \"{}\", \"ttl_ms\": 1000}}", "x".repeat(300))),
        text("GET /api/v1/orders/watch", Some("Last-Event-ID: x"), ""),
        post("leases/%ff/acquire", json!({"holder": "bot", "ttl_ms": 1000})),
        get("GET /api/v1/leases/desk/acquire"),
        get("GET /metrics"),
    ]
}

/// Returns a request without a body. `request` is its method, which need not be `GET`, and its path.
pub(super) fn get(request: &str) -> HttpExchange {
    HttpExchange { request: request.into(), ..HttpExchange::default() }
}

/// Returns a `POST` request to a path below `/api/v1`.
pub(super) fn post(path: &str, body: Value) -> HttpExchange {
    HttpExchange { request: format!("POST /api/v1/{path}"), body, ..HttpExchange::default() }
}

/// Keeps a value of a response under a name, for later requests.
pub(super) trait Keep {
    fn keep(self, name: &str, pointer: &str) -> Self;
}

impl Keep for HttpExchange {
    fn keep(self, name: &str, pointer: &str) -> Self {
        let mut keep: BTreeMap<String, String> = self.keep;
        keep.insert(name.into(), pointer.into());
        Self { keep, ..self }
    }
}
