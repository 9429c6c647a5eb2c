//! `tenure lease exec` while leaders are killed.

use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::exclusive_bots::{BotDirectory, Kind};
use tests::suite;
use tokio::time::sleep;

/// Lease time with room for an election on a busy machine, so that no lease may be lost.
const LEASE: Duration = Duration::from_secs(10);
const OPTIONS: [&str; 2] = ["--ttl", "10s"];

/// Time for a successor to start: the lease, an election and a late tick.
const SUCCEEDED_WITHIN: Duration = Duration::from_secs(30);

/// One bot runs under the lease, and a second waits. The first must run on through each failover, and the
/// second must start only after it.
#[test]
fn program_survives_leader_kill() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let bots = BotDirectory::open()?;
        let mut first = bots.wrap(&cluster.endpoints(), &OPTIONS, &bots.bot(Kind::Plain))?;
        bots.nth_run(1).await?;
        let mut second = bots.wrap(&cluster.endpoints(), &OPTIONS, &bots.bot(Kind::Plain))?;
        second.wait_for_log("waiting").await?;

        for _ in 0..suite::rounds(3).max(2) {
            let leader = cluster.wait_ready().await?.leader.context("a ready cluster has a leader")?;
            cluster.signal(leader, Signal::KILL).await?;

            // Without a renewal at the new leader, the wrapper would have ended its bot within one lease
            // time.
            sleep(LEASE).await;
            let runs = bots.runs()?;
            ensure!(
                runs.len() == 1 && bots.is_taken()?,
                "the bot did not run on: {runs:?}\n{}",
                first.log()?
            );
        }

        first.signal(Signal::TERM)?;
        first.ends_with(143, SUCCEEDED_WITHIN).await?;
        bots.nth_run(2).await?;
        second.signal(Signal::TERM)?;
        second.ends_with(143, SUCCEEDED_WITHIN).await?;
        ensure!(bots.runs()?.len() == 2 && !bots.is_taken()?, "the two bots did not run one after the other");
        Ok(())
    });
}
