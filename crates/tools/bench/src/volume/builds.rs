//! Memory and restart time of two builds after the same orders.
//!
//! Both desks stay up, and take turns with their orders and with their restarts. So other work on the machine
//! affects both alike, and both have rested equally long at a restart.

use std::path::{Path, PathBuf};

use ::tests::desk::Desk;
use ::tests::node::Node;
use ::tests::{process, suite};
use anyhow::{Context, Result};
use tokio::time::sleep;

use super::follower::{self, OUTCOMES_EXPIRE};
use super::load::{Fate, Load};
use super::report::MIB;
use crate::cpu;
use crate::ratio::{Ratio, median};

/// Number of parts in which each desk gets its orders. Memory is sampled after the last ones.
const PARTS: u64 = 100;
const SAMPLED_PARTS: u64 = 10;

/// Restarts of each build. An interval needs six.
const RESTARTS: usize = 7;

/// A desk of one build, with its figures so far.
struct Build {
    name: &'static str,
    desk: Desk,
    load: Load,
    memory_mib: Vec<f64>,
    restart_s: Vec<f64>,
}

/// Sends `orders` to a desk of this build and to one of `other`. Prints the table of their figures with the
/// ratios. Prints each figure at once, so that a later failure does not cost it.
pub(super) async fn compare(other: PathBuf, orders: u64, data: &Path) -> Result<()> {
    let mut builds = [
        Build::start("this build", suite::binary(), data).await?,
        Build::start("other build", other, data).await?,
    ];

    for part in 1..=PARTS {
        for build in &mut builds {
            build.load.send_until(&build.desk, orders * part / PARTS).await?;
            if part > PARTS - SAMPLED_PARTS {
                build.sample_memory()?;
            }
        }
    }

    let memory = row("memory of a node, MiB", 0, &builds[0].memory_mib, &builds[1].memory_mib)?;
    let mut table = format!(
        "| after {orders} orders | this build | other build | ÷ other build |\n|---|---|---|---|\n{memory}\n"
    );
    println!("{table}");

    sleep(OUTCOMES_EXPIRE).await;
    for index in (0..builds.len()).cycle().take(builds.len() * RESTARTS) {
        // A node goes on working after its first answer, which would slow the next restart.
        let nodes = builds.iter().flat_map(|build| &build.desk.nodes);
        cpu::wait_idle(&nodes.map(Node::pid).collect::<Result<Vec<_>>>()?).await?;
        builds[index].restart_follower().await?;
    }

    table += &row("restart, s", 2, &builds[0].restart_s, &builds[1].restart_s)?;
    println!("{table}");

    for Build { name, desk, load, .. } in builds {
        load.check_complete(&desk, orders).await.context(name)?;
        desk.discard().await?;
    }
    Ok(())
}

impl Build {
    async fn start(name: &'static str, program: PathBuf, data: &Path) -> Result<Self> {
        let desk = super::start(program, data).await?;
        let load = Load::new(&desk, Fate::Canceled);
        Ok(Self { name, desk, load, memory_mib: Vec::new(), restart_s: Vec::new() })
    }

    /// Notes the mean resident memory of the nodes.
    fn sample_memory(&mut self) -> Result<()> {
        let mut bytes = 0;
        for node in &self.desk.nodes {
            bytes += process::resident_bytes(node.pid()?)?;
        }

        let mib = bytes as f64 / MIB / self.desk.nodes.len() as f64;
        eprintln!("{}, {} orders: {mib:.0} MiB a node", self.name, self.load.authorised());
        self.memory_mib.push(mib);
        Ok(())
    }

    async fn restart_follower(&mut self) -> Result<()> {
        let index = (self.desk.leader().await? + 1) % self.desk.nodes.len();
        let file = self.desk.nodes.remove(index).stop().await?;

        let (node, seconds) = follower::timed_start(file).await?;
        self.desk.nodes.insert(index, node);
        eprintln!("{}: restart in {seconds:.2} s", self.name);
        self.restart_s.push(seconds);
        Ok(())
    }
}

/// Returns a row with the median of each build, and the ratio of their turns.
fn row(name: &str, decimals: usize, own: &[f64], other: &[f64]) -> Result<String> {
    let turns = own.iter().copied().zip(other.iter().copied());
    let ratio =
        Ratio::of_turns(turns).with_context(|| format!("the other build has no figure for {name}"))?;

    let [own, other] = [own, other].map(median);
    Ok(format!("| {name} | {own:.decimals$} | {other:.decimals$} | {ratio} |"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_divides_own_by_other() {
        let text = row("restart, s", 2, &[2.0; RESTARTS], &[8.0; RESTARTS]).unwrap();
        assert_eq!(text, "| restart, s | 2.00 | 8.00 | **0.25** (0.25 to 0.25) |");
    }
}
