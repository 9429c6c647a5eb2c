//! `tenure lease exec` under faults: whatever is killed, frozen or isolated, the program has ended before another can
//! acquire the lease, and two never run at once.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::exclusive_bots::{BotDirectory, Kind, Run, Wrapper};
use tests::{figures, process, suite, wait};

const OPTIONS: [&str; 2] = ["--ttl", "3s"];

/// Time for a successor to start: the lease, an election and a late tick, on a busy machine.
const SUCCEEDED_WITHIN: Duration = Duration::from_secs(20);

/// Program under a lease, and its successor, which waits for the lease at other nodes.
struct Pair {
    cluster: Cluster,
    desk: BotDirectory,
    first: Wrapper,
    run: Run,
    second: Wrapper,
    /// Only node that the first program's wrapper knows.
    node: u64,
    node_pid: u32,
}

impl Pair {
    async fn start(kind: Kind) -> Result<Self> {
        let cluster = Cluster::start().await?;
        let desk = BotDirectory::open()?;
        let node = cluster.followers().await?[0];
        let node_pid = cluster.pid(node).await?;
        let at = |node: u64| format!("127.0.0.1:{}", cluster.api(node));
        let first = desk.wrap(&[at(node)], &OPTIONS, &desk.bot(kind))?;
        let run = desk.nth_run(1).await?;
        let others: Vec<String> = [1, 2, 3].into_iter().filter(|other| *other != node).map(at).collect();
        let second = desk.wrap(&others, &OPTIONS, &desk.bot(Kind::Plain))?;
        second.wait_for_log("waiting").await?;
        Ok(Self { cluster, desk, first, run, second, node, node_pid })
    }

    /// Isolates the first wrapper from the only node that it knows.
    fn cut_off(&mut self) -> Result<()> {
        self.cluster.signal_pid(self.node, self.node_pid, Signal::STOP)
    }

    /// Waits for the second program. Records how long after the fault it started, and how long no program ran.
    async fn succeeded(&self, name: &str, fault: Instant) -> Result<()> {
        let run = wait::until(SUCCEEDED_WITHIN, "the successor", || async {
            let runs = self.desk.runs()?;
            Ok((runs.len() == 2).then(|| (runs[0].clone(), runs[1].clone())))
        });
        let (before, after) = run.await?;
        let figure = serde_json::json!({
            "succeeded_after_ms": figures::millis(fault.elapsed()),
            "nobody_for_ms": ((after.first - before.last) * 1000.0).round(),
        });
        ensure!(!process::is_alive(self.run.pid), "the first program still lives");
        figures::record(name, &figure)
    }

    /// Ends the second program and checks everything that both have written.
    async fn end(mut self) -> Result<()> {
        self.second.signal(Signal::TERM)?;
        self.second.ends_with(143, SUCCEEDED_WITHIN).await?;
        ensure!(self.desk.runs()?.len() == 2, "not two bots, one after the other: {:?}", self.desk.runs()?);
        ensure!(!self.desk.is_taken()?, "a process of a bot still lives");
        Ok(())
    }
}

#[test]
fn isolated_program_ends_before_successor_starts() {
    suite::parallel(async {
        // The stubborn program ignores SIGTERM and must be killed.
        for kind in [Kind::Plain, Kind::Stubborn] {
            let mut pair = Pair::start(kind).await?;
            pair.cut_off()?;
            let cut_off = Instant::now();
            pair.succeeded(&format!("exec_cut_off_{kind:?}").to_lowercase(), cut_off).await?;
            pair.first.ends_with(76, SUCCEEDED_WITHIN).await?;
            pair.end().await?;
        }
        Ok(())
    });
}

#[test]
fn program_ends_with_killed_wrapper() {
    suite::parallel(async {
        for kind in [Kind::Parent, Kind::Stubborn] {
            let pair = Pair::start(kind).await?;
            let mut all = if kind == Kind::Parent { pair.desk.started_by_bots().await? } else { Vec::new() };
            all.extend([pair.run.pid, pair.first.guard()?]);
            pair.first.signal(Signal::KILL)?;
            let killed = Instant::now();
            pair.succeeded(&format!("exec_wrapper_killed_{kind:?}").to_lowercase(), killed).await?;
            let alive: Vec<&u32> = all.iter().filter(|pid| process::is_alive(**pid)).collect();
            ensure!(alive.is_empty(), "{alive:?} of {all:?} are still running");
            pair.end().await?;
        }
        Ok(())
    });
}

#[test]
fn program_ends_when_wrapper_is_frozen() {
    suite::parallel(async {
        let mut pair = Pair::start(Kind::Stubborn).await?;
        pair.first.signal(Signal::STOP)?;
        let stopped = Instant::now();
        pair.succeeded("exec_wrapper_stopped", stopped).await?;
        pair.first.signal(Signal::CONT)?;
        pair.first.ends_with(76, SUCCEEDED_WITHIN).await?;
        pair.end().await
    });
}

#[test]
fn program_ends_with_killed_guard() {
    suite::parallel(async {
        let mut pair = Pair::start(Kind::Parent).await?;
        let mut all = pair.desk.started_by_bots().await?;
        all.push(pair.run.pid);
        process::signal(pair.first.guard()?, Signal::KILL)?;
        let killed = Instant::now();
        pair.first.ends_with(1, SUCCEEDED_WITHIN).await?;
        ensure!(pair.first.log()?.contains("UNGUARDED"), "{}", pair.first.log()?);
        ensure!(!all.iter().any(|pid| process::is_alive(*pid)), "one of {all:?} outlived the guard");
        pair.succeeded("exec_guard_killed", killed).await?;
        pair.end().await
    });
}

#[test]
fn program_ends_when_guard_is_frozen() {
    suite::parallel(async {
        let mut pair = Pair::start(Kind::Parent).await?;
        let started = pair.desk.started_by_bots().await?;
        process::signal(pair.first.guard()?, Signal::STOP)?;
        pair.cut_off()?;
        let stopped = Instant::now();
        pair.succeeded("exec_guard_stopped", stopped).await?;
        pair.first.ends_with(76, SUCCEEDED_WITHIN).await?;
        ensure!(!started.iter().any(|pid| process::is_alive(*pid)), "a process of the program still lives");
        pair.end().await
    });
}
