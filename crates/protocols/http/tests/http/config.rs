use serde_json::{Value, json};

use crate::nodes::{Node, pair, single};

const PATH: &str = "/api/v1/config";

fn desk() -> Value {
    json!({
        "day_offset_minutes": -300,
        "venues": {"sim": {"kind": "binance-spot", "symbols": {"BTCUSDT": {
            "base": "BTC", "quote": "USDT", "tick": "0.01", "step": "0.001", "quantity_min": "0.001",
            "quantity_max": "100", "notional_min": "0", "order_types": ["LIMIT", "MARKET"], "contract_size": "1",
        }}}},
        "accounts": {"bots": {
            "venue": "sim", "mode": "direct", "window_ms": 3000, "trust_bot_reports": true, "reconciliation": false,
            "limits": {"message_rate": {"count": 10, "per_ms": 1000}, "long_only": false},
            "symbol_limits": {"BTCUSDT": {"quantity_max": "5", "limit_exits": true}},
        }},
        "strategies": {"mm": {"accounts": ["bots"], "lease": "desk", "symbols": ["BTCUSDT"]}},
    })
}

async fn set(node: &Node, body: Value) -> Value {
    let answer = node.put(PATH, &body.to_string()).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.json()
}

#[tokio::test(flavor = "multi_thread")]
async fn desk_is_applied_and_shown() {
    let node = single().await;
    let nothing = node.get(PATH).await;
    assert_eq!(nothing.status, 200);
    let empty = json!({"day_offset_minutes": 0, "venues": {}, "accounts": {}, "strategies": {}});
    assert_eq!(nothing.json()["configuration"], empty);

    let tried = set(&node, json!({"configuration": desk(), "dry_run": true})).await;
    assert_eq!((&tried["dry_run"], tried["changes"].as_array().unwrap().len()), (&json!(true), 7), "{tried}");
    assert_eq!(node.get(PATH).await.json(), nothing.json());

    let body = json!({"configuration": desk(), "actor": "ann", "reason": "open"});
    let done = set(&node, body.clone()).await;
    assert_eq!((&done["dry_run"], &done["changes"]), (&json!(false), &tried["changes"]));
    assert_eq!(done["revision"], tried["revision"]);
    let shown = node.get(PATH).await;
    assert_eq!(shown.json(), json!({"revision": done["revision"], "configuration": desk()}));
    assert!(shown.header("tenure-log-index").is_some());

    let again = set(&node, body).await;
    assert_eq!((&again["changes"], &again["repeated"]), (&json!([]), &json!(false)));
}

#[tokio::test(flavor = "multi_thread")]
async fn outdated_revision_is_rejected() {
    let node = single().await;
    let before = node.get(PATH).await.json()["revision"].clone();
    let mut body = json!({
        "configuration": desk(), "expected": before, "reason": "open",
        "request_id": "01900000-0000-7000-8000-0000000000ff",
    });
    let first = set(&node, body.clone()).await;
    // The repeated request succeeds, although the revision has changed since.
    let repeated = node.put(PATH, &body.to_string()).await;
    assert_eq!(repeated.header("tenure-repeated"), Some("true"));
    let repeated = repeated.json();
    assert_eq!((&repeated["repeated"], &repeated["changes"]), (&json!(true), &json!([])));
    assert_eq!(repeated["revision"], first["revision"]);

    body["request_id"] = Value::Null;
    for dry_run in [true, false] {
        body["dry_run"] = dry_run.into();
        node.put(PATH, &body.to_string()).await.assert_refused(409, "STALE_REVISION", "revision conflict");
    }
    body["expected"] = first["revision"].clone();
    assert_eq!(set(&node, body.clone()).await["changes"], json!([]));
    body["expected"] = "7".into();
    node.put(PATH, &body.to_string()).await.assert_refused(400, "INVALID", "expected: not a revision");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_desk_names_the_field() {
    let node = single().await;
    // Returns a valid body in which one value, at a JSON pointer, is replaced.
    let but = |pointer: &str, value: Value| {
        let mut body = json!({"configuration": desk(), "reason": "open"});
        let (parent, key) = pointer.rsplit_once('/').unwrap();
        body.pointer_mut(parent).unwrap()[key] = value;
        body.to_string()
    };
    let symbol = "/configuration/venues/sim/symbols/BTCUSDT";
    let cases = [
        (but(&format!("{symbol}/tick"), json!(0.01)), "expected a decimal in quotes, such as \"0.015\""),
        (but(&format!("{symbol}/tik"), json!("0.01")), "unknown field `tik`"),
        (but(&format!("{symbol}/tick"), json!("0,01")), "venues.sim.symbols.BTCUSDT.tick: invalid decimal"),
        (but(&format!("{symbol}/tick"), json!("-1")), "venues.sim.symbols.BTCUSDT.tick: must be above zero"),
        (but(&format!("{symbol}/order_types"), json!(["ICEBERG"])), "unknown variant `ICEBERG`"),
        (but("/configuration/accounts/bots/mode", json!("both")), "unknown variant `both`"),
        (but("/configuration/accounts/bots/mode", Value::Null), "accounts.bots.mode: must be gateway or direct"),
        (but("/configuration/accounts/bots/venue", json!("other")), "accounts.bots.venue: there is no venue other"),
        (but("/configuration/strategies/mm/limits", json!({"quantity_max": "0"})), "strategies.mm.limits.quantity_max: must be above"),
        (but("/configuration/strategies", json!([])), "expected a map of names to records"),
        (but("/reason", json!(" ")), "reason: missing"),
        (json!({"configuration": {}, "reason": "open"}).to_string(), "missing field `day_offset_minutes`"),
        (json!({"reason": "open"}).to_string(), "missing field `configuration`"),
        (
            r#"{"configuration": {"day_offset_minutes": 0, "venues": {"a": {"kind": "x"}, "a": {"kind": "y"}}, "accounts": {}, "strategies": {}}}"#.into(),
            "the name \"a\" is used twice",
        ),
    ];
    for (body, about) in cases {
        node.put(PATH, &body).await.assert_refused(400, "INVALID", about);
    }
    let all = but("/configuration/accounts/bots/venue", json!("other"));
    let answer = node.put(PATH, &all).await.json();
    assert_eq!(answer["reasons"][0]["message"], "accounts.bots.venue: there is no venue other");
    assert_eq!(node.get(PATH).await.json()["configuration"]["venues"], json!({}));
    node.post(PATH, "{}").await.assert_refused(405, "INVALID", "method POST is not supported");
}

#[tokio::test(flavor = "multi_thread")]
async fn config_requests_need_quorum() {
    let (leader, follower) = pair().await;
    follower.kill().await;
    leader.get(PATH).await.assert_refused(503, "NO_QUORUM", "");
    let body = json!({"configuration": desk(), "reason": "open"}).to_string();
    leader.put(PATH, &body).await.assert_refused(503, "NO_QUORUM", "");
}

#[tokio::test(flavor = "multi_thread")]
async fn switches_are_set_and_reset() {
    let node = single().await;
    set(&node, json!({"configuration": desk(), "reason": "open"})).await;
    for path in ["/api/v1/kill-switches", "/api/v1/modes"] {
        assert_eq!(node.get(path).await.json(), json!([]), "{path}");
    }
    let closed = json!([{"venue": "sim", "state": "closed", "retry_after_ms": null, "actor": null, "reason": null, "serial": null, "at": null}]);
    assert_eq!(node.get("/api/v1/breakers").await.json(), closed);

    let why = r#"{"actor": "ann", "reason": "drill"}"#;
    // Each case: the list, the request that stops trading, its body, the one that resumes, the listed fields.
    let cases = [
        (
            "/api/v1/kill-switches",
            "account:bots/engage",
            why,
            "account:bots/release",
            json!({"scope": "account:bots", "engaged": true}),
        ),
        (
            "/api/v1/kill-switches",
            "all/engage",
            "{}",
            "all/release",
            json!({"scope": "all", "engaged": true}),
        ),
        (
            "/api/v1/modes",
            "symbol:BTCUSDT/set",
            r#"{"mode": "reduce-only", "actor": "ann", "reason": "drill"}"#,
            "symbol:BTCUSDT/set",
            json!({"scope": "symbol:BTCUSDT", "mode": "reduce-only"}),
        ),
        ("/api/v1/breakers", "sim/trip", why, "sim/reset", json!({"venue": "sim", "state": "forced_open"})),
    ];
    for (path, stop, body, resume, expected) in cases {
        let is_expected = |switch: &Value| {
            let expected = expected.as_object().unwrap();
            expected.iter().all(|(key, value)| switch[key] == *value)
        };

        // The second request finds the switch set already.
        for changed in [true, false] {
            let answer = node.post(&format!("{path}/{stop}"), body).await;
            assert_eq!(answer.status, 200, "{answer:?}");
            let switched = answer.json();
            assert!(is_expected(&switched) && switched["changed"] == changed, "{switched}");
        }
        let listed = node.get(path).await.json();
        assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
        assert!(is_expected(&listed[0]) && listed[0]["at"] == "2026-09-21T14:13:20.000Z", "{listed}");
        assert!(listed[0]["serial"].as_u64().unwrap() > 0);
        if body != "{}" {
            assert_eq!((&listed[0]["actor"], &listed[0]["reason"]), (&json!("ann"), &json!("drill")));
        }

        // Resuming needs a reason.
        let is_mode = path.ends_with("modes");
        let without_reason = if is_mode { r#"{"mode": "normal"}"# } else { "{}" };
        node.post(&format!("{path}/{resume}"), without_reason).await.assert_refused(
            400,
            "INVALID",
            "reason: missing",
        );
        let with_reason =
            if is_mode { r#"{"mode": "normal", "reason": "over"}"# } else { r#"{"reason": "over"}"# };
        let answer = node.post(&format!("{path}/{resume}"), with_reason).await;
        assert_eq!((answer.status, &answer.json()["changed"]), (200, &json!(true)));
    }
    assert_eq!(node.get("/api/v1/breakers").await.json(), closed);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_switch_is_refused() {
    let node = single().await;
    set(&node, json!({"configuration": desk(), "reason": "open"})).await;
    let cases = [
        ("kill-switches/desk:x/engage", "{}", 400, "INVALID", "scope: \"desk:x\" is not a scope"),
        ("kill-switches/all:x/engage", "{}", 400, "INVALID", "symbol:NAME"),
        ("kill-switches/venue:nowhere/engage", "{}", 404, "UNKNOWN_NAME", "nothing with this name"),
        ("kill-switches/venue:a%20b/engage", "{}", 400, "INVALID", "invalid name"),
        ("kill-switches/all/engage", r#"{"why": "x"}"#, 400, "INVALID", "unknown field `why`"),
        ("kill-switches/all/engage", r#"{"request_id": "x"}"#, 400, "INVALID", "request_id"),
        ("modes/all/set", "{}", 400, "INVALID", "missing field `mode`"),
        ("modes/all/set", r#"{"mode": "halt"}"#, 400, "INVALID", "reduce-only"),
        ("breakers/nowhere/trip", "{}", 404, "UNKNOWN_NAME", "nothing with this name"),
        ("breakers/sim/break", "{}", 404, "NOT_FOUND", "unknown path"),
    ];
    for (path, body, status, reason, about) in cases {
        node.post(&format!("/api/v1/{path}"), body).await.assert_refused(status, reason, about);
    }
    assert_eq!(node.get("/api/v1/kill-switches").await.json(), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_trading_needs_no_body() {
    let node = single().await;
    set(&node, json!({"configuration": desk(), "reason": "open"})).await;
    for path in ["/api/v1/kill-switches/all", "/api/v1/breakers/sim"] {
        let [stop, resume] = if path.contains("kill") { ["engage", "release"] } else { ["trip", "reset"] };
        let stop = format!("{path}/{stop}");
        // Any web page could make a browser send these.
        let from_browser = "origin: http://evil.example\r\n";
        node.post_as(from_browser, &stop, "").await.assert_refused(415, "INVALID", "content type");
        let plain = "content-type: text/plain\r\n";
        node.post_as(plain, &stop, "{}").await.assert_refused(415, "INVALID", "content type");

        // Both are accepted, and only the first changes the switch.
        for headers in ["", "content-type: application/json\r\n"] {
            let answer = node.post_as(headers, &stop, "").await;
            assert_eq!((answer.status, &answer.json()["changed"]), (200, &json!(headers.is_empty())));
        }
        node.post(&stop, "[]").await.assert_refused(400, "INVALID", "must be a JSON object");
        let resume = format!("{path}/{resume}");
        node.post_as("", &resume, "").await.assert_refused(415, "INVALID", "content type");
    }
}

fn futures_desk(keys: &Value) -> Value {
    let mut desk = desk();
    desk["venues"]["sim"]["kind"] = "binance-usdm".into();
    let account = desk["accounts"]["bots"].as_object_mut().unwrap();
    account.extend(keys.as_object().unwrap().clone());
    desk
}

#[tokio::test(flavor = "multi_thread")]
async fn futures_keys_are_applied_and_shown() {
    let node = single().await;
    let desk = futures_desk(&json!({
        "position_mode": "one-way", "leverage": 5, "margin_type": "cross", "liquidation_distance_min_bps": 900,
        "symbols": {"BTCUSDT": {"leverage": 3, "margin_type": "isolated"}},
    }));
    set(&node, json!({"configuration": desk, "reason": "open"})).await;
    assert_eq!(node.get(PATH).await.json()["configuration"], desk);

    assert_eq!(node.get("/api/v1/margins").await.json(), json!([]));
    assert_eq!(
        node.get("/api/v1/kill-switches/all/flatten-plan").await.json(),
        json!({"orders": [], "left": [], "warnings": []})
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn incomplete_futures_keys_are_named() {
    let node = single().await;
    for (keys, message) in [
        (json!({"leverage": 5}), "accounts.bots.position_mode: missing"),
        (json!({"position_mode": "hedge", "margin_type": "cross"}), "accounts.bots.leverage: missing"),
        (json!({"position_mode": "hedge", "leverage": 5}), "accounts.bots.margin_type: missing"),
    ] {
        let body = json!({"configuration": futures_desk(&keys), "dry_run": true});
        node.put(PATH, &body.to_string()).await.assert_refused(400, "INVALID", message);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn flatten_shows_its_progress() {
    let node = single().await;
    set(&node, json!({"configuration": desk(), "reason": "open"})).await;
    let path = "/api/v1/kill-switches/all/engage";

    node.post(path, r#"{"flatten": true, "keep_stops": true}"#).await.assert_refused(
        400,
        "INVALID",
        "flatten: cannot keep stops",
    );
    let engaged = node.post(path, r#"{"flatten": true}"#).await.json();
    assert_eq!(engaged["flatten"], json!({"pending_accounts": [], "orders": 0, "rests": [], "direct": []}));
}
