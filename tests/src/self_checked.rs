//! Runs client programs that judge what they observe, while leaders are killed. The programs are in
//! `clients/python`.

use std::ffi::OsString;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::{figures, resp, suite, wait};

const KILLS: usize = 5;

/// Operations of all workers before each kill, and after the last one.
const OPERATIONS_PER_ROUND: i64 = 100;

/// Time for the operations of a round, with the start of Python on a busy machine.
const WORKS_WITHIN: Duration = Duration::from_secs(90);

/// Time for the program to end after its input was closed.
const ENDS_WITHIN: Duration = Duration::from_secs(60);

/// Each expected event must happen more often than this, or the run has shown nothing.
const ENOUGH: u64 = 20;

/// A program in `clients/python`, and the signs of its work in the cluster.
///
/// It gets the Redis ports, its arguments and a seed. It works until its input ends, and then prints a JSON
/// report.
pub struct Program {
    /// Name of its file, without `.py`.
    pub name: &'static str,
    pub arguments: Vec<String>,
    /// For each worker, the key whose number grows with its operations.
    pub counters: Vec<String>,
    /// A channel that has a subscriber at each node while the program works.
    pub channel: Option<&'static str>,
    /// Counts in the report that must not be rare.
    pub events: &'static [&'static str],
}

impl Program {
    /// Runs the program on a new cluster, and returns its report. Fails if the report's list `wrong` is not
    /// empty.
    pub async fn run(&self, python: OsString) -> Result<Value> {
        let mut cluster = Cluster::start().await?;
        let ports = cluster.redis_ports().map(|port| port.to_string()).join(",");

        // The last bytes of such a UUID are random.
        let seed =
            u32::from_le_bytes(*uuid::Uuid::now_v7().as_bytes().last_chunk().context("sixteen bytes")?);

        let mut command = Command::new(python);
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("clients/python/{}.py", self.name)));
        command.arg(ports).args(&self.arguments).arg(seed.to_string());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit()).kill_on_drop(true);
        let process = command.spawn().context("python cannot be run")?;

        let kills = suite::rounds(KILLS);
        let killed = self.kill_leaders(&mut cluster, kills).await;

        // A worker that sees something wrong stops working, so its report comes before the failed wait for
        // it.
        let (mut report, has_succeeded) = finish(process).await.with_context(|| format!("seed {seed}"))?;
        report["kills"] = kills.into();
        figures::record(self.name, &report)?;
        ensure!(report["wrong"] == serde_json::json!([]), "{report:#}");
        ensure!(has_succeeded, "the program failed: {report:#}");
        killed.with_context(|| format!("{report:#}"))?;

        for event in self.events {
            ensure!(report[event].as_u64() > Some(ENOUGH), "inconclusive, too few {event}: {report:#}");
        }
        Ok(report)
    }

    /// Kills `count` leaders, each while the program works. Returns when it works again after the last kill.
    async fn kill_leaders(&self, cluster: &mut Cluster, count: usize) -> Result<()> {
        for _ in 0..count {
            self.wait_at_work(cluster).await?;
            let leader = cluster.leader().await?;
            cluster.signal(leader, Signal::KILL).await?;
        }
        self.wait_at_work(cluster).await
    }

    /// Waits for three ready nodes, then for the subscribers, and then for further operations of every
    /// worker.
    async fn wait_at_work(&self, cluster: &Cluster) -> Result<()> {
        cluster.wait_ready().await?;
        let port = cluster.redis(1);

        if let Some(channel) = self.channel {
            wait::until(WORKS_WITHIN, "a subscriber at each node", || async {
                let counts = resp::ask(port, &["PUBSUB", "NUMSUB", channel]).await?;
                Ok((counts.array()?[1].integer()? >= 3).then_some(()))
            })
            .await?;
        }

        let before =
            wait::until(WORKS_WITHIN, "the counters", || async { self.counts(port).await.map(Some) }).await?;
        wait::until(WORKS_WITHIN, "operations of every worker", || async {
            let counts = self.counts(port).await?;
            let gains: Vec<i64> = counts.iter().zip(&before).map(|(now, before)| now - before).collect();
            let is_enough = !gains.contains(&0) && gains.iter().sum::<i64>() >= OPERATIONS_PER_ROUND;
            ensure!(is_enough, "{:?} have grown only by {gains:?}", self.counters);
            Ok(Some(()))
        })
        .await
    }

    /// Returns the value of each counter; 0 for one that is not set yet.
    async fn counts(&self, port: u16) -> Result<Vec<i64>> {
        let mut request = vec!["MGET"];
        request.extend(self.counters.iter().map(String::as_str));

        let reply = resp::ask(port, &request).await?;
        let count = |value: &resp::Value| if *value == resp::Value::Null { Ok(0) } else { value.integer() };
        reply.array()?.iter().map(count).collect()
    }
}

/// Ends the program. Returns its report, and whether it exited with success.
async fn finish(mut program: Child) -> Result<(Value, bool)> {
    drop(program.stdin.take());
    let output = timeout(ENDS_WITHIN, program.wait_with_output()).await;
    let output = output.with_context(|| format!("no end within {ENDS_WITHIN:?}"))??;

    let stdout = String::from_utf8(output.stdout)?;
    let report = serde_json::from_str(stdout.trim()).with_context(|| stdout.clone())?;
    Ok((report, output.status.success()))
}
