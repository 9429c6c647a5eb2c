//! CPU time and disk writes of a cluster that holds one lease and gets no request.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::sleep;

use super::results::Samples;
use super::scenario::Metric;
use super::system::Cluster;
use crate::{cpu, machine};

/// The smallest log segments. An idle node needs minutes to prepare those of the default size.
pub(super) const SETTINGS: &str = "[log]\nsegment = '4MiB'\n";

/// Time in which a new cluster ends the work of its start.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// Length of the measurement. The kernel counts the CPU time of a process in steps of 10 ms.
const TIME: Duration = Duration::from_secs(20);

const SECONDS_PER_DAY: f64 = 86_400.0;

pub(super) async fn measure(cluster: &Cluster) -> Result<Samples> {
    let (leader, pids) = (cluster.leader().await?, cluster.pids()?);
    let sum = |of: fn(u32) -> Result<f64>| pids.iter().copied().map(of).sum::<Result<f64>>();
    sleep(SETTLE_TIME).await;
    if let Cluster::Tenure(tenure) = cluster {
        tenure.wait_for_full_logs().await?;
    }
    let before = (sum(cpu::micros)?, sum(written_bytes)?);
    sleep(TIME).await;
    let (micros, bytes) = (sum(cpu::micros)? - before.0, sum(written_bytes)? - before.1);
    ensure!(cluster.leader().await? == leader, "there was an election");
    let bytes_per_day = bytes / pids.len() as f64 / TIME.as_secs_f64() * SECONDS_PER_DAY;
    Ok(vec![
        (Metric::IdleCpu, 100.0 * micros / TIME.as_micros() as f64),
        (Metric::IdleDisk, bytes_per_day / 1e9),
    ])
}

/// Returns the bytes that a process has caused to be sent to a disk.
fn written_bytes(pid: u32) -> Result<f64> {
    Ok(machine::field(&format!("/proc/{pid}/io"), "write_bytes")?.parse()?)
}
