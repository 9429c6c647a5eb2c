//! `/api/v1/upgrade`.

use serde_json::json;

use crate::nodes::single;

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_shows_builds_and_finishes_once() {
    let node = single().await;
    let answer = node.get("/api/v1/upgrade").await;
    assert_eq!(answer.status, 200);
    let member = json!({"id": 1, "name": "node1", "version": "0.0.0-test", "newest_level": 9});
    let expected = json!({"level": 9, "newest_level": 9, "blocked": null, "next": null, "members": [member]});
    assert_eq!(answer.json(), expected, "a new cluster starts at the newest level");

    let refused = node.post("/api/v1/upgrade/finish", r#"{"reason":" "}"#).await;
    refused.assert_refused(400, "INVALID", "reason");
    let finished = node.post("/api/v1/upgrade/finish", r#"{"reason":"all run 0.7.0"}"#).await;
    assert_eq!((finished.status, finished.json()), (200, json!({"level": 9})));
    assert_eq!(node.get("/api/v1/status").await.json()["level"], 9);
}
