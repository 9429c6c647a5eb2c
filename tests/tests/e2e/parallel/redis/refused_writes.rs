//! A node reports the writes that it refuses in its metrics, its log and the status, whether it leads or not.

use std::time::Duration;

use anyhow::{Result, ensure};
use tests::cluster::Cluster;
use tests::resp::Connection;
use tests::{http, suite, wait};

/// Limit of a value, as in the manual.
const VALUE_BYTES_MAX: usize = 64 * 1024;

const WITHIN: Duration = Duration::from_secs(30);

#[test]
fn refused_writes_reach_the_operator() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let node = cluster.followers().await?[0];

        // Both are refused without the log, so no election can change their outcome.
        let mut client = Connection::open(cluster.redis(node)).await?;
        let too_long = "x".repeat(VALUE_BYTES_MAX + 1);
        for request in [&["SET", "cache", &too_long][..], &["XADD", "events", "*", "fill", "1"]] {
            let reply = client.call(request).await?;
            ensure!(reply.error().is_some(), "{reply:?}");
        }

        let metrics = http::get(cluster.http(node), "/metrics").await?.body;
        for labels in [r#"command="set",reason="limit""#, r#"command="xadd",reason="unknown_command""#] {
            ensure!(http::metric(&metrics, &format!("tenure_resp_writes_refused_total{{{labels}}}"))? == 1);
        }

        wait::until(WITHIN, "the note and the log line", || is_reported(&cluster, node)).await
    });
}

async fn is_reported(cluster: &Cluster, node: u64) -> Result<Option<()>> {
    let status = cluster.cli().run(&["status"]).await?.stdout;
    let note = format!(
        "node{node}: writes of Redis clients were refused in the last hour: SET (beyond a limit, 1 in all), XADD"
    );
    ensure!(status.contains(&note), "{status}");

    let log = std::fs::read_to_string(cluster.data().join(format!("node{node}.log")))?;
    Ok(log.contains("unknown command XADD").then_some(()))
}
