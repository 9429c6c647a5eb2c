//! CPU time and disk writes of clusters that hold one lease and get no request. All are watched in the same
//! seconds.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::time::sleep;

use super::results::{Results, Samples};
use super::scenario::{Metric, Scenario};
use super::system::{Cluster, Program};
use crate::cpu::Threads;
use crate::machine;

/// The smallest log segments. An idle node needs minutes to prepare those of the default size.
const SETTINGS: &str = "[log]\nsegment = '4MiB'\n";

/// Time in which a new cluster ends the work of its start.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// Number and length of the turns of a round.
const TURNS: usize = 10;
const TURN: Duration = Duration::from_secs(2);

const SECONDS_PER_DAY: f64 = 86_400.0;

/// The resources that a cluster has used up to one moment.
struct Usage {
    at: Instant,
    threads: Threads,
    /// Mean of the nodes.
    written_bytes: f64,
}

pub(super) async fn measure(scenario: &Scenario, programs: &[&Program], data: &Path) -> Result<Results> {
    let clusters = Cluster::start_all(programs, data, 1, SETTINGS).await?;
    sleep(SETTLE_TIME).await;

    let mut leaders = Vec::new();
    for (_, cluster) in &clusters {
        if let Cluster::Tenure(tenure) = cluster {
            tenure.wait_for_full_logs().await?;
        }
        leaders.push(cluster.leader().await?);
    }

    let usages = || clusters.iter().map(|(_, cluster)| Usage::read(cluster)).collect::<Result<Vec<_>>>();
    let mut results = Results::default();
    for _ in 0..TURNS {
        let before = usages()?;
        sleep(TURN).await;

        let after = usages()?;
        for (index, (system, _)) in clusters.iter().enumerate() {
            results.add(scenario, *system, &after[index].since(&before[index]));
        }
    }

    for ((_, cluster), leader) in clusters.iter().zip(leaders) {
        ensure!(cluster.leader().await? == leader, "there was an election");
    }
    Ok(results)
}

impl Usage {
    fn read(cluster: &Cluster) -> Result<Self> {
        let pids = cluster.pids()?;
        let written_bytes = pids.iter().copied().map(written_bytes).sum::<Result<f64>>()? / pids.len() as f64;
        Ok(Self { at: Instant::now(), threads: Threads::read(&pids)?, written_bytes })
    }

    fn since(&self, before: &Self) -> Samples {
        let time = self.at - before.at;
        let cores = self.threads.micros_since(&before.threads) / time.as_micros() as f64;
        let bytes_per_day =
            (self.written_bytes - before.written_bytes) / time.as_secs_f64() * SECONDS_PER_DAY;
        vec![(Metric::IdleCpu, 100.0 * cores), (Metric::IdleDisk, bytes_per_day / 1e9)]
    }
}

/// Returns the bytes that a process has caused to be sent to a disk.
fn written_bytes(pid: u32) -> Result<f64> {
    Ok(machine::field(&format!("/proc/{pid}/io"), "write_bytes")?.parse()?)
}
