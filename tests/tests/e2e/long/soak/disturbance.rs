//! Faults of a cluster under load, one after the other. A majority of the nodes always runs.

use std::time::Duration;

use anyhow::Result;
use tests::processors::Share;
use tests::rng::Rng;
use tokio::time::sleep;

use super::cluster::{NODES, UnsupervisedCluster};

/// Number and length of the freezes by which a follower falls behind, and the time between them, in which it
/// may or may not catch up.
const LAGS: [u64; 2] = [3, 6];
const LAG_MS: [u64; 2] = [500, 5000];
const BETWEEN_LAGS_MS: [u64; 2] = [200, 2000];

const FREEZE_MS: [u64; 2] = [500, 5000];

/// Time from the end of a process to its next start.
const DOWN_MS: [u64; 2] = [0, 3000];

/// Time for which processors are scarce: as a fault of their own, and before and after another fault.
const SCARCE_MS: [u64; 2] = [5000, 15_000];
const SCARCE_AROUND_MS: [u64; 2] = [500, 3000];

/// CPU quota of the three nodes together, in percent of one processor. Below it there would be nothing but
/// elections.
const QUOTA_PERCENT: [u64; 2] = [20, 60];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// A follower is frozen again and again, until only a snapshot can bring it back.
    Lag,
    /// A node is frozen for a time.
    Freeze,
    /// A node is killed and started again.
    Kill,
    /// A node is stopped with SIGTERM and started again.
    Stop,
    /// Processors are scarce, without another fault.
    Scarcity,
}

/// All faults of a round. The race that the test searches for needs a lagging follower, so that this fault
/// comes twice.
const FAULTS: [Fault; 6] = [Fault::Lag, Fault::Lag, Fault::Freeze, Fault::Kill, Fault::Stop, Fault::Scarcity];

/// Fault, and the share of the processors that the nodes have meanwhile.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disturbance {
    pub(super) fault: Fault,
    pub(super) share: Share,
}

/// Returns all of [`FAULTS`] in random order. Each comes with scarce CPUs one time in two, and
/// [`Fault::Scarcity`] always.
pub(super) fn draw(rng: &mut Rng) -> Vec<Disturbance> {
    let mut faults = FAULTS;
    rng.shuffle(&mut faults);
    let disturbances = faults.map(|fault| {
        let is_scarce = fault == Fault::Scarcity || rng.one_in(2);
        let share = match rng.below(2) {
            _ if !is_scarce => Share::All,
            0 => Share::OneCore,
            _ => Share::Percent(between(QUOTA_PERCENT, rng)),
        };
        Disturbance { fault, share }
    });
    disturbances.to_vec()
}

impl Disturbance {
    /// Applies the fault, and returns once every node answers and has all processors again. Nodes may still
    /// have to recover. The result is the number of times that the fault happened.
    pub(super) async fn apply(self, cluster: &mut UnsupervisedCluster, rng: &mut Rng) -> Result<u64> {
        let is_scarce = self.share != Share::All;
        if is_scarce {
            cluster.give(self.share)?;
            sleep(random_duration(SCARCE_AROUND_MS, rng)).await;
        }
        let times = self.fault.inject(cluster, rng).await?;
        if is_scarce {
            sleep(random_duration(SCARCE_AROUND_MS, rng)).await;
            cluster.give(Share::All)?;
        }
        for node in NODES {
            cluster.answers(node).await?;
        }
        Ok(times)
    }
}

impl Fault {
    /// Applies the fault and returns the number of times that it happened.
    async fn inject(self, cluster: &mut UnsupervisedCluster, rng: &mut Rng) -> Result<u64> {
        let any_node = 1 + rng.below(NODES.len() as u64);
        match self {
            Self::Lag => {
                let leader = cluster.leader().await?;

                // The ids are 1 to 3, so this is one of the two nodes after the leader.
                let follower = (leader + rng.below(2)) % 3 + 1;
                let times = between(LAGS, rng);
                for _ in 0..times {
                    let frozen = cluster.freeze(follower)?;
                    sleep(random_duration(LAG_MS, rng)).await;
                    drop(frozen);
                    sleep(random_duration(BETWEEN_LAGS_MS, rng)).await;
                }
                return Ok(times);
            }
            Self::Freeze => {
                let frozen = cluster.freeze(any_node)?;
                sleep(random_duration(FREEZE_MS, rng)).await;
                drop(frozen);
            }
            Self::Kill => {
                cluster.kill(any_node).await?;
                sleep(random_duration(DOWN_MS, rng)).await;
                cluster.launch(any_node)?;
            }
            Self::Stop => {
                cluster.stop(any_node).await?;
                sleep(random_duration(DOWN_MS, rng)).await;
                cluster.launch(any_node)?;
            }
            Self::Scarcity => sleep(random_duration(SCARCE_MS, rng)).await,
        }
        Ok(1)
    }
}

fn random_duration([from, to]: [u64; 2], rng: &mut Rng) -> Duration {
    rng.millis(from, to)
}

/// Returns a random number from `from` to `to`, both included.
fn between([from, to]: [u64; 2], rng: &mut Rng) -> u64 {
    from + rng.below(to - from + 1)
}
