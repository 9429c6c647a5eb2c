//! Lua scripts of Redis clients through every node: each runs atomically or not at all, and endless ones
//! disturb no other client.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::resp::{self, Connection, Value};
use tests::{figures, goal, suite, wait};
use tokio::task::JoinSet;

/// Reads and writes in two commands. Without atomicity two scripts at the same time would count only one.
const COUNT: &str =
    "local n = tonumber(redis.call('get', KEYS[1]) or '0') redis.call('set', KEYS[1], n + 1) return n + 1";

/// Increments `KEYS[2]` if the lock `KEYS[1]` has the value `ARGV[1]`.
const COMPARE_AND_COUNT: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('incr', KEYS[2]) end \
                                 return redis.error_reply('NOTMINE')";

/// Scripts that never end: a loop, one that catches the error of its limit, one that allocates, and one that
/// has written.
const ENDLESS: [&str; 4] = [
    "while true do end",
    "while true do pcall(function() while true do end end) end",
    "local t = {} while true do t[#t + 1] = string.rep('x', 100000) .. #t end",
    "redis.call('set', 'never', 1) while true do redis.call('get', 'never') end",
];

/// Number of clients that increment one key, and the increments of each in a whole run.
const COUNTERS: usize = 6;
const COUNTS: usize = 50;

/// Number of clients that send only endless scripts.
const FLOODERS: usize = 20;

/// Number of locks that another client takes during the flood, in a whole run.
const LOCKS: usize = 200;

/// Longest median time of a lock and its release, both durable at a majority, while the endless scripts use a
/// processor.
const LOCK_MEDIAN_MAX: Duration = Duration::from_millis(200);

/// Clients at all nodes increment one key with a script that reads and then writes. Each number must be
/// returned exactly once.
#[test]
fn scripts_run_atomically() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let counts = suite::rounds(COUNTS);
        let mut counters = JoinSet::new();
        for counter in 0..COUNTERS {
            let mut connection = Connection::open(cluster.redis(counter as u64 % 3 + 1)).await?;
            counters.spawn(async move {
                let mut values = Vec::new();
                while values.len() < counts {
                    let reply = connection.call(&["EVAL", COUNT, "1", "n"]).await?;
                    match reply.error() {
                        // Certainly not executed: other scripts have changed the key each time.
                        Some(error) if error.starts_with("TRYAGAIN") => {}
                        _ => values.push(reply.integer()?),
                    }
                }
                anyhow::Ok(values)
            });
        }

        let mut values = Vec::new();
        while let Some(result) = counters.join_next().await {
            values.extend(result??);
        }
        values.sort_unstable();
        let expected: Vec<i64> = (1..=(COUNTERS * counts) as i64).collect();
        ensure!(values == expected, "a count is missing or was given twice: {values:?}");
        figures::record("scripts_count", &serde_json::json!({ "counts": values.len() }))
    });
}

/// Time from a kill to the first answer of the restarted node.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);

/// A script that was loaded at one node runs at all, also after a kill of the leader and of all nodes.
/// `SCRIPT FLUSH` removes it everywhere.
#[test]
fn loaded_scripts_survive_until_flush() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let leader = cluster.wait_ready().await?.leader.context("a ready cluster has a leader")?;
        let loaded = resp::ask(cluster.redis(1), &["SCRIPT", "LOAD", COUNT]).await?;
        let sha = loaded.text()?;
        let mut last = 0;
        for node in [2, 3, 1] {
            last = count_on(cluster.redis(node), sha, last).await?;
        }

        let pid = cluster.pid(leader).await?;
        cluster.signal_pid(leader, pid, Signal::KILL)?;
        // The killed node comes last. It knows only what it has read from its disk.
        for node in [1, 2, 3].into_iter().filter(|node| *node != leader).chain([leader]) {
            last = count_on(cluster.redis(node), sha, last).await?;
        }

        cluster.wait_ready().await?;
        for (node, pid) in cluster.pids().await? {
            cluster.signal_pid(node, pid, Signal::KILL)?;
        }
        for node in [1, 2, 3] {
            last = count_on(cluster.redis(node), sha, last).await?;
        }

        cluster.wait_ready().await?;
        resp::ask(cluster.redis(2), &["SCRIPT", "FLUSH"]).await?;
        for node in [1, 2, 3] {
            let mut connection = Connection::open(cluster.redis(node)).await?;
            let exists = connection.ask(&["SCRIPT", "EXISTS", sha]).await?;
            ensure!(exists == Value::Array(vec![Value::Integer(0)]), "node {node}: {exists:?}");
            let reply = connection.call(&["EVALSHA", sha, "1", "n"]).await?;
            ensure!(
                reply.error().is_some_and(|error| error.starts_with("NOSCRIPT")),
                "node {node}: {reply:?}"
            );
        }
        figures::record("scripts_loaded", &serde_json::json!({ "counts": last }))
    });
}

/// Runs the loaded script as soon as the node answers, and returns its count. That must exceed `last`. It can
/// do so by more than one, because a call without an answer may have counted too.
async fn count_on(port: u16, sha: &str, last: i64) -> Result<i64> {
    let reply = wait::until(ANSWERS_WITHIN, "an answer", || async {
        let reply = Connection::open(port).await?.call(&["EVALSHA", sha, "1", "n"]).await?;
        let is_unanswered = |error: &str| error.starts_with("LOADING") || error.starts_with("TIMEOUT");
        Ok((!reply.error().is_some_and(is_unanswered)).then_some(reply))
    })
    .await?;
    let count = reply.integer()?;
    ensure!(count > last, "{count} after {last}");
    Ok(count)
}

#[test]
fn endless_scripts_disturb_no_client() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let term = cluster.wait_ready().await?.term;
        let stop = Arc::new(AtomicBool::new(false));
        let mut flood = JoinSet::new();
        for flooder in 0..FLOODERS {
            let mut connection = Connection::open(cluster.redis(flooder as u64 % 3 + 1)).await?;
            let stop = stop.clone();
            flood.spawn(async move {
                let mut ended = 0;
                while !stop.load(Ordering::Relaxed) {
                    let reply = connection.call(&["EVAL", ENDLESS[flooder % ENDLESS.len()], "0"]).await?;
                    ensure!(reply.error().is_some(), "an endless script succeeded: {reply:?}");
                    ended += 1;
                }
                Ok(ended)
            });
        }

        let mut connection = Connection::open(cluster.redis(1)).await?;
        let mut times = Vec::new();
        for lock in 0..suite::rounds(LOCKS) {
            let (begun, mine) = (Instant::now(), lock.to_string());
            let reply = connection.call(&["SET", "lock", &mine, "NX", "PX", "60000"]).await?;
            ensure!(reply.is_ok(), "{reply:?}");
            let reply = connection.call(&["EVAL", COMPARE_AND_COUNT, "2", "lock", "n", &mine]).await?;
            ensure!(reply == Value::Integer(lock as i64 + 1), "{reply:?}");
            let reply = connection.call(&["EVAL", COMPARE_AND_COUNT, "2", "lock", "n", "another"]).await?;
            ensure!(reply.error().is_some_and(|error| error.contains("NOTMINE")), "{reply:?}");
            ensure!(connection.call(&["DEL", "lock"]).await? == Value::Integer(1), "the lock was lost");
            times.push(begun.elapsed());
        }

        stop.store(true, Ordering::Relaxed);
        let mut ended = 0;
        while let Some(result) = flood.join_next().await {
            ended += result??;
        }
        ensure!(
            connection.call(&["EXISTS", "never"]).await? == Value::Integer(0),
            "a script that was stopped has written"
        );

        let after = cluster.wait_ready().await?.term;
        let (median, worst) = figures::median_and_worst(&times);
        let figure = serde_json::json!({
            "ended": ended, "locks": times.len(), "median_ms": figures::millis(median),
            "worst_ms": figures::millis(worst), "elections": after - term,
        });
        figures::record("scripts_flood", &figure)?;
        ensure!(ended > 0, "inconclusive: no script was ended");
        goal!(median < LOCK_MEDIAN_MAX, "median {median:?}");
        Ok(())
    });
}
