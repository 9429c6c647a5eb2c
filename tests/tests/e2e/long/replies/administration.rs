//! HTTP requests of a recording that only an admin sends: upgrades, members, users, access tokens and the
//! enforcement of rights.

use serde_json::json;
use tests::replay::HttpExchange;

use super::http::{Keep, get, post};
use crate::long::fixture_users::PASSWORD_HASH;

/// Access token, with the SHA-256 under which the cluster knows it.
struct Token {
    secret: &'static str,
    hash: &'static str,
}

const ROOT: Token = Token {
    secret: "tenure_1111111111111111111111111111111111111111111111111111111111111111",
    hash: "b8fbb21a9fa4b9766a274b971518bd0a8f0e84a52d549b3dabd54e46575ec85c",
};
const BOT: Token = Token {
    secret: "tenure_2222222222222222222222222222222222222222222222222222222222222222",
    hash: "85e1f7628db15a04a478a367374ec89ec4bfdf5f510450ec50edb722a1bd36de",
};

pub(super) fn all() -> Vec<HttpExchange> {
    [upgrade(), cluster(), users(), tokens(), enforcement(), removals()].concat()
}

fn upgrade() -> Vec<HttpExchange> {
    vec![
        get("GET /api/v1/upgrade"),
        post("upgrade/finish", json!({"actor": "ann", "reason": "all is well"})),
        post("upgrade/finish", json!({})),
    ]
}

fn cluster() -> Vec<HttpExchange> {
    vec![
        get("GET /api/v1/members"),
        post("members/9/promote", json!({})),
        post("members/1/remove", json!({})),
        post("leader/transfer", json!({"to": 9})),
        post("jobs", json!({"kind": "backup", "passed": true, "duration_ms": 1200})),
        post("jobs", json!({"kind": "none", "passed": true})),
        get("GET /api/v1/audits?action=none"),
        get("POST /api/v1/certificates/reload"),
    ]
}

fn users() -> Vec<HttpExchange> {
    let bot = json!({"name": "bot", "role": "trader", "lease_prefixes": ["desk"], "accounts": ["limited"]});
    let rights = json!({"revoked": {"accounts": ["limited"]}, "granted": {"accounts": ["bots"]}});
    vec![
        get("GET /api/v1/users"),
        get("GET /api/v1/access"),
        get("GET /api/v1/access/dry-run"),
        post("users", json!({"name": "rita", "role": "admin", "reason": "first"})),
        post("users", bot.clone()),
        post("users", bot),
        post("users", json!({"name": "eve", "role": "owner"})),
        post("users", json!({"name": "", "role": "viewer"})),
        post("users/bot/rights", rights.clone()),
        post("users/bot/rights", rights.clone()),
        post("users/nobody/rights", rights),
        post("users/bot/password", json!({"password_hash": null})),
        post("users/rita/password", json!({"password_hash": PASSWORD_HASH})),
        post("users/bot/password", json!({"password_hash": "plain"})),
        get("GET /api/v1/users"),
    ]
}

fn tokens() -> Vec<HttpExchange> {
    let expiring = json!({"user": "bot", "hash": BOT.hash, "expires_ms": 4_102_444_800_000_u64});
    vec![
        post("tokens", json!({"user": "nobody", "hash": ROOT.hash})),
        post("tokens", json!({"user": "rita", "hash": "short"})),
        post("tokens", json!({"user": "rita", "hash": ROOT.hash})),
        post("tokens", expiring).keep("issued", "/id"),
        get("GET /api/v1/tokens"),
        BOT.sends(get("GET /api/v1/access")),
    ]
}

fn enforcement() -> Vec<HttpExchange> {
    let enforce = |enforced| post("access/enforce", json!({"enforced": enforced, "reason": "drill"}));
    vec![
        enforce(true),
        ROOT.sends(enforce(true)),
        get("GET /api/v1/access"),
        get("GET /api/v1/leases/desk"),
        get("GET /readyz"),
        BOT.sends(get("GET /api/v1/leases/desk")),
        BOT.sends(get("GET /api/v1/leases/free")),
        BOT.sends(get("GET /api/v1/users")),
        ROOT.sends(enforce(false)),
    ]
}

fn removals() -> Vec<HttpExchange> {
    let requests = [
        "POST /api/v1/tokens/$issued/revoke",
        "POST /api/v1/tokens/$issued/revoke",
        "POST /api/v1/users/bot/remove",
        "POST /api/v1/users/bot/remove",
        "POST /api/v1/users/rita/remove",
    ];
    requests.into_iter().map(get).collect()
}

impl Token {
    fn sends(&self, request: HttpExchange) -> HttpExchange {
        let header = format!("Content-Type: application/json\r\nAuthorization: Bearer {}", self.secret);
        HttpExchange { header: Some(header), ..request }
    }
}
