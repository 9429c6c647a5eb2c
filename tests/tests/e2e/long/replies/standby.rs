//! HTTP requests of a recording for the state of a lease, hand-overs, protection, adoption, silences and
//! safeguards.

use serde_json::json;
use tests::replay::HttpExchange;

use super::http::{Keep, authorize, get, post};

pub(super) fn all() -> Vec<HttpExchange> {
    [state(), protection(), safeguards()].concat()
}

fn state() -> Vec<HttpExchange> {
    vec![
        post("leases/desk/state", json!({"token": "$token", "values": {"level": "3", "gone": "1"}})),
        post("leases/desk/state", json!({"token": "$token", "values": {"gone": null}})),
        post("leases/desk/state", json!({"token": 1, "values": {"level": "4"}})),
        post("leases/desk/state", json!({"token": "$token", "values": {"": "4"}})),
        get("GET /api/v1/leases/desk/state"),
        get("GET /api/v1/leases/free/state"),
        post("leases/desk/report", json!({"token": 1, "report": {"silence_ms": 200}})),
        post("leases/desk/hand-over", json!({"actor": "ann", "reason": "new version"})),
        post("leases/free/hand-over", json!({"actor": "ann", "reason": "new version"})),
    ]
}

fn protection() -> Vec<HttpExchange> {
    let why = || json!({"actor": "ann", "reason": "by hand"});
    let position = json!({"account": "hedge", "strategy": "hedge", "symbol": "BTCUSDT", "reason": "known"});
    vec![
        authorize("forced", json!({})).keep("forced", "/order_id"),
        post("orders/$forced/acknowledge", why()),
        post("orders/$forced/force-cancel", json!({})),
        post("orders/$forced/force-cancel", why()),
        post("orders/999999999/force-cancel", why()),
        post("positions/acknowledge", position),
        post("orders/adopt", json!({"account": "gateway", "strategy": "mm", "dry_run": true})),
        post("orders/adopt", json!({"account": "bots", "strategy": "mm", "dry_run": true})),
    ]
}

fn safeguards() -> Vec<HttpExchange> {
    vec![
        post("silences", json!({"code": "disk_filling", "duration_ms": 7_200_000})),
        post("silences", json!({"node": "none", "duration_ms": 7_200_000, "reason": "new disk"})),
        post("silences/undo", json!({"code": "disk_filling"})),
        get("GET /api/v1/silences"),
        post("safeguards/accept", json!({"safeguard": "restore_drill", "reason": "a test desk"})),
        post("safeguards/accept", json!({"safeguard": "none", "reason": "a test desk"})),
    ]
}
