//! The leader is frozen (SIGSTOP) or isolated: the other nodes serve on within the same time limits, and it
//! serves nothing stale.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::resp::{Connection, Value};
use tests::{figures, goal, http, suite, wait};
use tokio::task::JoinSet;

/// Goals for the time from the freeze to the next acknowledged write.
const MEDIAN_MAX: Duration = Duration::from_millis(400);
const WORST_MAX: Duration = Duration::from_secs(1);

/// A pause of the leader that is no reason for an election.
const SHORT_PAUSE: Duration = Duration::from_millis(150);

#[test]
fn followers_serve_while_leader_is_frozen() {
    suite::exclusive(async {
        let mut cluster = Cluster::start().await?;
        let mut outages = Vec::new();
        for round in 0..suite::rounds(10) {
            outages.push(freeze_leader(&mut cluster, round).await.with_context(|| format!("round {round}"))?);
        }
        let (median, worst) = figures::median_and_worst(&outages);
        let figure = serde_json::json!({
            "freezes": outages.len(), "median_ms": figures::millis(median), "worst_ms": figures::millis(worst),
            "all_ms": outages.iter().map(|outage| figures::millis(*outage)).collect::<Vec<_>>(),
        });
        figures::record("leader_frozen", &figure)?;
        goal!(median < MEDIAN_MAX, "median {median:?}");
        goal!(worst < WORST_MAX, "worst {worst:?}");
        Ok(())
    });
}

/// Freezes the leader, overwrites a key through both followers, and continues the old leader. It must not
/// serve the old value. Returns the longest time that a follower took for its write.
async fn freeze_leader(cluster: &mut Cluster, round: usize) -> Result<Duration> {
    let leader = cluster.wait_ready().await?.leader.context("a ready cluster has a leader")?;
    let pid = cluster.pid(leader).await?;
    let mut at_leader = Connection::open(cluster.redis(leader)).await?;
    let key = format!("frozen:{round}");
    at_leader.ask(&["SET", &key, "old"]).await?;
    let mut clients = Vec::new();
    for node in cluster.followers().await? {
        clients.push(Connection::open(cluster.redis(node)).await?);
    }

    let frozen = Instant::now();
    cluster.signal_pid(leader, pid, Signal::STOP)?;
    let mut writes = JoinSet::new();
    for mut client in clients {
        let key = key.clone();
        writes.spawn(async move {
            // One write without a deadline and without a retry.
            let reply = client.call(&["SET", &key, "new"]).await?;
            ensure!(reply.is_ok(), "{reply:?}");
            anyhow::Ok(frozen.elapsed())
        });
    }
    let mut longest = Duration::ZERO;
    while let Some(write) = writes.join_next().await {
        longest = longest.max(write??);
    }

    // These requests are sent while the leader is frozen, so that it sees them first when it continues.
    at_leader.push(&[b"GET", key.as_bytes()]);
    at_leader.flush().await?;
    let mut health_checks = Vec::new();
    for path in ["/leader", "/active"] {
        health_checks.push((path, http::send(cluster.http(leader), path).await?));
    }

    cluster.thaw(leader)?;
    let read = at_leader.next().await?;
    let refused = read.error().is_some_and(|error| error.starts_with("LOADING "));
    ensure!(
        refused || read == Value::Bulk(b"new".to_vec()),
        "the node served {read:?} after it was continued"
    );

    for (path, sent) in health_checks {
        let answer = sent.response().await?;
        // It may lead again only after an election since it was continued.
        let leads = cluster.status().await?.leader == Some(leader);
        ensure!(
            answer.code == 503 || (leads && answer.code == 200),
            "{path} of the node that was frozen: {}",
            answer.code
        );
    }

    // After it has caught up, the node must serve the new value.
    let read = wait::until(Duration::from_secs(10), "an answer of the node that was frozen", || async {
        Ok(Some(tests::resp::ask(cluster.redis(leader), &["GET", &key]).await?))
    })
    .await?;
    ensure!(read == Value::Bulk(b"new".to_vec()), "the node served {read:?} after it was continued");
    Ok(longest)
}

#[test]
fn leader_serves_on_after_short_pauses() {
    suite::exclusive(async {
        let mut cluster = Cluster::start().await?;
        let before = cluster.wait_ready().await?;
        let leader = before.leader.context("a ready cluster has a leader")?;
        let mut client = Connection::open(cluster.redis(1 + leader % 3)).await?;
        let pauses = suite::rounds(20);
        for count in 1..=pauses {
            cluster.pause(leader, SHORT_PAUSE).await?;
            let reply = client.ask(&["INCR", "pauses"]).await?;
            ensure!(reply == Value::Integer(count as i64), "{reply:?} after pause {count}");
        }

        let elections = cluster.status().await?.term - before.term;
        figures::record("leader_paused", &serde_json::json!({ "pauses": pauses, "elections": elections }))?;
        goal!(elections == 0, "{elections} elections in {pauses} pauses");
        Ok(())
    });
}

#[test]
fn isolated_leader_serves_nothing() {
    suite::exclusive(async {
        let mut cluster = Cluster::start().await?;
        let leader = cluster.wait_ready().await?.leader.context("a ready cluster has a leader")?;
        let port = cluster.redis(leader);
        tests::resp::ask(port, &["SET", "key", "old"]).await?;
        for path in ["/leader", "/active"] {
            ensure!(http::code(cluster.http(leader), path).await? == 200, "{path} of the leader");
        }

        // With both followers frozen, the leader reaches no other node.
        for node in cluster.followers().await? {
            cluster.signal(node, Signal::STOP).await?;
        }
        let cut = Instant::now();
        for path in ["/leader", "/active"] {
            let code = http::code(cluster.http(leader), path).await?;
            ensure!(code == 503, "{path} of a leader that is cut off: {code}");
        }
        let noticed_after = cut.elapsed();
        ensure!(
            http::code(cluster.http(leader), "/livez").await? == 200,
            "/livez must be 200 while the process runs"
        );
        ensure!(
            http::code(cluster.http(leader), "/readyz").await? == 503,
            "/readyz must be 503 without a quorum"
        );

        // A read needs a quorum, because another leader could have changed the key.
        let read = Connection::open(port).await?.call(&["GET", "key"]).await?;
        ensure!(read.error().is_some_and(|error| error.starts_with("LOADING ")), "served {read:?}");
        let leader_of = Connection::open(port).await?.call(&["LEASE.LEADER"]).await?;
        ensure!(leader_of == Value::Null, "the isolated node names a leader: {leader_of:?}");

        for node in 1..=3 {
            if node != leader {
                cluster.thaw(node)?;
            }
        }
        cluster.wait_ready().await?;
        figures::record(
            "leader_cut_off",
            &serde_json::json!({ "both_503_after_ms": figures::millis(noticed_after) }),
        )
    });
}
