use serde_json::json;

use crate::nodes::{Network, pair, single, start};
use store::FaultyDisk;

#[tokio::test(flavor = "multi_thread")]
async fn single_node_leads_and_is_active() {
    let node = single().await;
    for path in ["/leader", "/active"] {
        let answer = node.get(path).await;
        let term = node.replica.status().term;
        assert_eq!(answer.status, 200, "{path}");
        assert_eq!(answer.json(), json!({"node": 1, "term": term, "leader": 1, "active": 1}), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_confirmed_leader_answers_200() {
    let (leader, follower) = pair().await;
    let leader_id = leader.replica.node().0;
    let follower_id = follower.replica.node().0;
    for path in ["/leader", "/active"] {
        assert_eq!(leader.get(path).await.status, 200, "{path}");
        let answer = follower.get(path).await;
        assert_eq!(answer.status, 503, "{path}");
        let json = answer.json();
        assert_eq!(
            (&json["node"], &json["leader"], &json["active"]),
            (&json!(follower_id), &json!(leader_id), &json!(leader_id))
        );
    }

    // Without its follower the leader has no quorum, although it may still believe that it leads.
    follower.kill().await;
    for path in ["/leader", "/active"] {
        let answer = leader.get(path).await;
        assert_eq!(answer.status, 503, "{path}");
        assert_eq!(
            answer.json(),
            json!({"node": leader_id, "term": null, "leader": null, "active": null}),
            "{path}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn status_shows_leader_and_members() {
    let node = single().await;
    let answer = node.get("/api/v1/status").await;
    assert_eq!(answer.status, 200);
    let json = answer.json();
    assert_eq!((&json["leader"], &json["active"], &json["quorum"]), (&json!(1), &json!(1), &json!(true)));
    assert_eq!(json["cluster_id"].as_str().map(str::len), Some(32));
    assert_eq!(json["node"]["role"], "leader");
    assert_eq!(json["node"]["name"], "node1");
    assert_eq!(json["node"]["version"], "0.0.0-test");
    assert_eq!(json["members"][0]["http"], "http1");
    assert!(json["node"]["applied"].as_u64() > Some(0), "{json}");
}

#[tokio::test(flavor = "multi_thread")]
async fn status_works_without_quorum() {
    let alone = start(7, &Network::default(), &FaultyDisk::new(7)).await;
    let answer = alone.get("/api/v1/status").await;
    assert_eq!(answer.status, 200);
    let json = answer.json();
    assert_eq!(json["quorum"], false);
    assert_eq!(
        (&json["cluster_id"], &json["leader"], &json["active"]),
        (&json!(null), &json!(null), &json!(null))
    );
    assert_eq!((&json["node"]["id"], &json["node"]["voter"]), (&json!(7), &json!(false)));
}
