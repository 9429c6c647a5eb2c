use consensus::SampleRange;
use domain::Action;
use domain::orders::Tag;
use domain::trading::command::TradingAction;
use serde_json::{Value, json};
use store::FaultyDisk;
use testing::desk::{audit, draft};
use testing::node::WALL_MS;
use wire::peer;

use crate::health::gate;
use crate::nodes::{Network, Node, member, start_guarded};

/// Starts a node with a desk, and with samples of the present step and of the last but one, which was on
/// another day.
async fn sampled(is_enforced: bool) -> Node {
    let node = start_guarded(1, &Network::default(), &FaultyDisk::new(1), gate(is_enforced)).await;
    node.replica.init(&[member(1)]).await.unwrap();
    node.wait_for_active().await;

    let configure =
        TradingAction::Configure { draft: draft("lead"), expected: None, tag: Tag::of(1), audit: audit() };
    node.replica.propose(vec![Action::Trading(Box::new(configure))]).await.pop().unwrap().unwrap();

    // A step has 5 s. An empty profit is one without a current price, and bucket 80 stands for 1.024 ms.
    for (day, age_ms, profit) in [(1, 10_000, ""), (2, 0, "-1.5")] {
        let asset = peer::AssetSample { asset: "USDT".into(), profit: profit.into(), exposure: "7".into() };
        let latencies = vec![peer::LatencyBucket { index: 80, orders: 3 }];
        let account = peer::AccountSample { account: "desk".into(), assets: vec![asset], latencies };
        node.replica.samples().record(&peer::Sample {
            at_unix_ms: WALL_MS - age_ms,
            day,
            accounts: vec![account],
        });
    }
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn series_has_null_for_gaps() {
    let series = sampled(false).await.get("/api/v1/series").await.json();

    let steps = SampleRange::ALL[0].steps as usize;
    let last_three = |column: &Value| Value::from(&column.as_array().unwrap()[steps - 3..]);
    assert_eq!(last_three(&series["assets"][0]["profit"]), json!([null, null, "-1.5"]));
    assert_eq!(last_three(&series["latency"]["orders"]), json!([3, null, 3]));
    assert_eq!(last_three(&series["latency"]["p99_ms"]), json!([1.024, null, 1.024]));
    assert_eq!(series["day_starts"], json!([steps - 1]));
}

#[tokio::test(flavor = "multi_thread")]
async fn viewer_without_accounts_sees_no_figures() {
    let node = sampled(true).await;
    let get = async |path: &str| {
        let head = "host: node\r\nconnection: close\r\nauthorization: Bearer secret\r\n\r\n";
        node.send(&format!("GET /api/v1/{path} HTTP/1.1\r\n{head}")).await
    };

    let overview = get("overview").await.json();
    assert_eq!((&overview["accounts"], &overview["strategies"]), (&json!([]), &json!([])));
    assert_eq!(get("series").await.json()["assets"], json!([]));
    assert_eq!(get("series?account=desk").await.status, 403);
}
