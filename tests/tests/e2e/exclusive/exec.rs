//! `tenure lease exec` while leaders are killed. It runs alone, because an election must fit into a lease.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::exclusive_bots::{BotDirectory, Kind};
use tests::{suite, wait};

/// Lease time with room for an election, so that no lease may be lost.
const LEASE: Duration = Duration::from_secs(6);
const OPTIONS: [&str; 2] = ["--ttl", "6s"];

/// Time for a successor to start: the lease, an election and a late tick.
const SUCCEEDED_WITHIN: Duration = Duration::from_secs(20);

#[test]
fn program_survives_leader_kill() {
    suite::exclusive("exec_leader_killed", async {
        let mut cluster = Cluster::start().await?;
        let desk = BotDirectory::open()?;
        let mut first = desk.wrap(&cluster.endpoints(), &OPTIONS, &desk.bot(Kind::Plain))?;
        desk.nth_run(1).await?;
        let mut second = desk.wrap(&cluster.endpoints(), &OPTIONS, &desk.bot(Kind::Plain))?;
        second.wait_for_log("waiting").await?;
        for _ in 0..suite::times(3).max(2) {
            let leader = cluster.wait_ready().await?.leader.context("a ready cluster has a leader")?;
            cluster.signal(leader, Signal::KILL).await?;
            let killed = Instant::now();
            // Without a renewal the lease would have expired by then.
            wait::until(SUCCEEDED_WITHIN, "the same bot, two leases later", || async {
                let runs = desk.runs()?;
                ensure!(runs.len() == 1, "the bot did not run on: {runs:?}\n{}", first.log()?);
                Ok((killed.elapsed() > LEASE * 2).then_some(()))
            })
            .await?;
        }
        first.signal(Signal::TERM)?;
        first.ends_with(143, SUCCEEDED_WITHIN).await?;
        desk.nth_run(2).await?;
        second.signal(Signal::TERM)?;
        second.ends_with(143, SUCCEEDED_WITHIN).await?;
        ensure!(desk.runs()?.len() == 2 && !desk.is_taken()?, "the two bots did not run one after the other");
        Ok(())
    });
}
