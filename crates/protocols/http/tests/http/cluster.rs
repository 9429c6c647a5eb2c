//! Members, leaders, the view of a node, audit history, venues and backups.

use serde_json::json;
use store::FaultyDisk;

use crate::client::EventStream;
use crate::nodes::{Network, pair, single, start};

const MEMBERS: &str = "/api/v1/members";

#[tokio::test(flavor = "multi_thread")]
async fn cluster_is_initialised_once() {
    let node = start(1, &Network::default(), &FaultyDisk::new(1)).await;
    assert_eq!(node.get("/api/v1/node").await.json()["proven"], json!(null));
    assert_eq!(node.get("/api/v1/backup").await.json()["point"], json!(null));
    let founders = r#"{"members": [{"id": 1, "name": "node1", "peer": "peer1", "api": "api1"}]}"#;
    let founded = node.post("/api/v1/cluster/init", founders).await;
    assert_eq!(founded.status, 200, "{founded:?}");
    node.wait_for_active().await;
    assert_eq!(founded.json()["cluster_id"], node.get("/api/v1/status").await.json()["cluster_id"]);
    node.post("/api/v1/cluster/init", founders).await.assert_refused(409, "REFUSED", "");
    assert_eq!(node.get("/api/v1/node").await.json()["proven"]["active"], 1);
    assert_eq!(node.get("/api/v1/backup").await.json()["point"]["digest"].as_str().map(str::len), Some(32));
}

#[tokio::test(flavor = "multi_thread")]
async fn learner_is_added_updated_and_removed() {
    let node = single().await;
    let added = node.post(MEMBERS, r#"{"peer": "peer2", "api": "api2", "reason": "spare"}"#).await;
    let id = added.json()["node"].as_u64().unwrap();
    let path = |verb| format!("{MEMBERS}/{id}/{verb}");
    let updated = node.post(&path("update"), r#"{"http": "http2"}"#).await;
    assert_eq!(updated.json(), json!({"node": id, "done": "updated"}));
    let learner = json!({"id": id, "name": format!("node{id}"), "voter": false, "api": "api2", "peer": "peer2", "redis": "",
        "sentinel": "", "http": "http2"});
    assert_eq!(node.get(MEMBERS).await.json()[1], learner);
    node.post(&path("promote"), "{}").await.assert_refused(409, "REFUSED", "caught up");
    let removed = node.post(&path("remove"), "{}").await;
    assert_eq!(removed.json(), json!({"node": id, "done": "removed"}));
    assert_eq!(node.get(MEMBERS).await.json().as_array().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn transfer_appears_in_events_and_history() {
    let (leader, follower) = pair().await;
    let to = follower.replica.node().0;
    let mut events = EventStream::open(follower.open(), "/api/v1/events").await;
    events.read_until("event: node").await;
    let moved = leader.post("/api/v1/leader/transfer", &json!({"to": to}).to_string()).await;
    assert_eq!(moved.json(), json!({"node": to, "done": "leader"}));
    events.read_until(r#""role":"leader""#).await;
    follower.wait_for_active().await;
    let history = follower.get("/api/v1/history").await.json();
    assert_eq!(history[0]["cause"], "start");
    assert_eq!(history.as_array().unwrap().last().unwrap()["to"], to);
    assert_eq!(follower.get(&format!("/api/v1/history?from_ms={}", i64::MAX)).await.json(), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn drained_node_is_not_ready() {
    let (leader, follower) = pair().await;
    let id = follower.replica.node().0;
    for (verb, done, status) in [("drain", "draining", 503), ("undrain", "no longer draining", 200)] {
        let answer = leader.post(&format!("{MEMBERS}/{id}/{verb}"), "{}").await;
        assert_eq!(answer.json(), json!({"node": id, "done": done}));
        assert_eq!(follower.get("/readyz/not_draining").await.status, status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_history_is_paged() {
    let node = single().await;
    for name in ["ann", "bob"] {
        let user = json!({"name": name, "role": "admin", "reason": format!("{name} has joined")});
        node.post("/api/v1/users", &user.to_string()).await;
    }
    let first = node.get("/api/v1/audits?action=user&limit=1").await;
    assert_eq!(first.json()[0]["reason"], "bob has joined");

    // The header has the form `<URL>; rel="next"`.
    let (next, _) = first.header("link").unwrap()[1..].split_once('>').unwrap();
    assert!(next.contains("action=user") && next.contains("limit=1"), "{next}");
    assert_eq!(node.get(next).await.json()[0]["reason"], "ann has joined");
    let verified = node.post_as("", "/api/v1/audits/verify", "").await;
    assert_eq!(verified.json(), json!({"files": 0, "records": 0, "broken_file": null}));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_cluster_requests_are_refused() {
    let node = single().await;
    let cases = [
        ("members", r#"{"peer": "peer2"}"#, 400, "INVALID", "peer and api are required"),
        ("members", r#"{"peer": "peer1", "api": "api2"}"#, 409, "REFUSED", "already has the peer address"),
        ("members/one/remove", "{}", 400, "INVALID", "not the id of a node"),
        ("members/1/remove", "{}", 409, "REFUSED", "last voter"),
        ("members/1/update", r#"{"voter": false}"#, 400, "INVALID", "unknown field `voter`"),
        ("members/1/drain", r#"{"request_id": "1"}"#, 400, "INVALID", "unknown field `request_id`"),
        ("cluster/init", r#"{"members": []}"#, 400, "INVALID", "members: missing"),
        ("certificates/reload", "{}", 409, "REFUSED", "uses no TLS"),
        ("venues/check", "{}", 404, "UNKNOWN_NAME", "no venues"),
        ("venues/sim/symbols", r#"{"symbols": ["a b"]}"#, 400, "INVALID", "symbols"),
    ];
    for (path, body, status, reason, about) in cases {
        node.post(&format!("/api/v1/{path}"), body).await.assert_refused(status, reason, about);
    }
    let unknown = node.post("/api/v1/members/9/promote", "{}").await;
    assert_eq!((unknown.status, &unknown.json()["next"]), (404, &json!("GET /api/v1/members")));
    // Any web page could make a browser send these.
    for path in ["leader/transfer", "members/1/drain", "venues/check", "audits/verify", "certificates/reload"]
    {
        let answer =
            node.post_as("origin: https://elsewhere.example\r\n", &format!("/api/v1/{path}"), "").await;
        answer.assert_refused(415, "INVALID", "content type");
    }
}
