//! The watch of every holder, and leases that Redis clients keep in their own ways.

use std::time::Duration;

use anyhow::{Result, ensure};
use tenure_client::{Client, ConnectOptions, HolderWatch};
use tests::cluster::Cluster;
use tests::resp::{self, Connection};
use tests::suite;
use tokio::time::timeout;

const HOLDERS: usize = 20;

const SOON: Duration = Duration::from_secs(30);

/// Returns the serial and the holder of each next change.
async fn next_changes(watch: &mut HolderWatch, count: usize) -> Result<Vec<(u64, Option<String>)>> {
    let mut changes = Vec::new();
    for _ in 0..count {
        let change = timeout(SOON, watch.message()).await??;
        changes.push((change.serial, change.holder));
    }
    Ok(changes)
}

#[test]
fn watches_miss_no_holder_and_that_of_prefix_resumes() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let at = |node| Client::new([format!("127.0.0.1:{}", cluster.api(node))], ConnectOptions::default());
        let mut watch = at(2)?.watch_holders("jobs/", None).await?;
        let mut by_name = at(2)?.watch_lease("jobs/a").await?;
        ensure!(by_name.message().await?.holder.is_none());

        // The commands are sent at once, so one log entry has many holders.
        let mut redis = Connection::open(cluster.redis(1)).await?;
        let mut expected = Vec::new();
        for holder in (0..HOLDERS).map(|number| format!("bot-{number}")) {
            redis.push_words(&["SET", "jobs/a", &holder, "NX", "PX", "60000"]);
            redis.push_words(&["SET", "other", &holder]);
            redis.push_words(&["PEXPIRE", "jobs/a", "60000"]);
            redis.push_words(&["DEL", "jobs/a"]);
            expected.extend([Some(holder), None]);
        }
        redis.flush().await?;

        let changes = next_changes(&mut watch, expected.len()).await?;
        ensure!(changes.iter().map(|(_, holder)| holder).eq(&expected), "{changes:?}");
        for holder in &expected {
            ensure!(timeout(SOON, by_name.message()).await??.holder == *holder);
        }

        let mut resumed = at(3)?.watch_holders("jobs/", Some(changes[4].0)).await?;
        ensure!(next_changes(&mut resumed, changes.len() - 5).await? == changes[5..]);
        Ok(())
    });
}

#[test]
fn watch_says_what_it_has_missed() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;

        // These holders are more than a node keeps.
        for number in 0..40 {
            resp::ask(cluster.redis(1), &["SET", "large", &format!("{number}{}", "x".repeat(60_000))])
                .await?;
        }
        let missed = cluster.cli().run_json(&["lease", "watch", "--prefix", "", "--after", "1"]).await?;
        let missed = missed.expect(3, "NOT_FOUND")?;
        ensure!(missed.stderr.contains("lacks the changes of holders with the serials 2 to"), "{missed:?}");
        Ok(())
    });
}

#[test]
fn commands_show_hash_locks_and_other_databases() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let mut redis = Connection::open(cluster.redis(1)).await?;
        for request in ["HINCRBY reentrant bot:1 1", "PEXPIRE reentrant 60000", "SELECT 2", "SET astray bot"]
        {
            redis.ask(&Vec::from_iter(request.split(' '))).await?;
        }

        let cli = cluster.cli();
        ensure!(cli.json(&["lease", "get", "reentrant"]).await?["holder"] == "bot:1");
        ensure!(cli.json(&["lease", "list"]).await?[0]["holder"] == "bot:1");
        ensure!(cli.run(&["check", "lease", "reentrant"]).await?.code == 0);

        for command in [["lease", "get", "astray"], ["check", "lease", "astray"]] {
            let free = cli.run(&command).await?;
            ensure!(
                (free.stdout + &free.stderr).contains("database 2 has a key of this name"),
                "{command:?}"
            );
        }
        Ok(())
    });
}
