//! HTTP requests of a recording for what feature level 8 has added: `stop` and `resume`, declared elections,
//! and the refusals of the journal's routes. The journal's rows have the exchange's times, so
//! `released_backup` compares those.

use serde_json::{Value, json};
use tests::replay::HttpExchange;

use super::http::{authorize, get, post};

pub(super) fn all() -> Vec<HttpExchange> {
    [halts(), elections(), journal()].concat()
}

fn halts() -> Vec<HttpExchange> {
    vec![
        post("trading/strategy:mm/stop", why()),
        post("trading/strategy:mm/stop", why()),
        authorize("halted", json!({})),
        post("trading/strategy:mm/resume", json!({})),
        post("trading/strategy:mm/resume", why()),
        post("trading/strategy:mm/resume", why()),
        post("trading/all/stop", json!({"freeze": true, "flatten": true})),
        post("trading/none/stop", why()),
    ]
}

fn elections() -> Vec<HttpExchange> {
    vec![
        post("elections/elected/add", json!({"counter": "elected:fence", "reason": "first election"})),
        post("elections/elected/add", json!({})),
        get("GET /api/v1/elections"),
        post("elections/elected/remove", why()),
        post("elections/elected/remove", why()),
    ]
}

fn journal() -> Vec<HttpExchange> {
    let assignment =
        json!({"account": "bots", "strategy": "mm", "symbol": "BTCUSDT", "from": "by-hand", "dry_run": true});
    vec![
        get("GET /api/v1/journal?account=bots"),
        get("GET /api/v1/statement?account=none"),
        post("journal/assign", assignment),
    ]
}

fn why() -> Value {
    json!({"actor": "ann", "reason": "by hand"})
}
