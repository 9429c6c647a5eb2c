//! `tenure lease exec` under faults: whatever is killed, frozen or isolated, the program has ended before
//! another can acquire the lease, and two never run at once.
//!
//! The wrapper is the process of `lease exec`, and the guard is the process between it and the program. Exit
//! code 76 means that the lease was lost.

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
    bots: BotDirectory,
    first: Wrapper,
    run: Run,
    second: Wrapper,
    /// Only node that the first program's wrapper knows.
    node: u64,
    node_pid: u32,
}

impl Pair {
    /// Starts a cluster, a program of this kind at a follower, and a second one that waits at the two other
    /// nodes.
    async fn start(kind: Kind) -> Result<Self> {
        let cluster = Cluster::start().await?;
        let bots = BotDirectory::open()?;
        let node = cluster.followers().await?[0];
        let node_pid = cluster.pid(node).await?;
        let at = |node: u64| format!("127.0.0.1:{}", cluster.api(node));
        let first = bots.wrap(&[at(node)], &OPTIONS, &bots.bot(kind))?;
        let run = bots.nth_run(1).await?;
        let others: Vec<String> = [1, 2, 3].into_iter().filter(|other| *other != node).map(at).collect();
        let second = bots.wrap(&others, &OPTIONS, &bots.bot(Kind::Plain))?;
        second.wait_for_log("waiting").await?;
        Ok(Self { cluster, bots, first, run, second, node, node_pid })
    }

    /// Isolates the first wrapper from the only node that it knows.
    fn cut_off(&mut self) -> Result<()> {
        self.cluster.signal_pid(self.node, self.node_pid, Signal::STOP)
    }

    /// Waits for the second program. Records how long after the fault it started, and how long no program
    /// ran.
    async fn wait_successor(&self, name: &str, fault: Instant) -> Result<()> {
        let run = wait::until(SUCCEEDED_WITHIN, "the successor", || async {
            let runs = self.bots.runs()?;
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
        ensure!(self.bots.runs()?.len() == 2, "not two bots, one after the other: {:?}", self.bots.runs()?);
        ensure!(!self.bots.is_taken()?, "a process of a bot still lives");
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
            pair.wait_successor(&format!("exec_cut_off_{kind:?}").to_lowercase(), cut_off).await?;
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
            let mut pids = if kind == Kind::Parent { pair.bots.started_by_bots().await? } else { Vec::new() };
            pids.extend([pair.run.pid, pair.first.guard()?]);
            pair.first.signal(Signal::KILL)?;
            let killed = Instant::now();
            pair.wait_successor(&format!("exec_wrapper_killed_{kind:?}").to_lowercase(), killed).await?;
            let alive: Vec<&u32> = pids.iter().filter(|pid| process::is_alive(**pid)).collect();
            ensure!(alive.is_empty(), "{alive:?} of {pids:?} are still running");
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
        pair.wait_successor("exec_wrapper_stopped", stopped).await?;
        pair.first.signal(Signal::CONT)?;
        pair.first.ends_with(76, SUCCEEDED_WITHIN).await?;
        pair.end().await
    });
}

#[test]
fn program_ends_with_killed_guard() {
    suite::parallel(async {
        let mut pair = Pair::start(Kind::Parent).await?;
        let mut pids = pair.bots.started_by_bots().await?;
        pids.push(pair.run.pid);
        process::signal(pair.first.guard()?, Signal::KILL)?;
        let killed = Instant::now();
        pair.first.ends_with(1, SUCCEEDED_WITHIN).await?;
        ensure!(pair.first.log()?.contains("UNGUARDED"), "{}", pair.first.log()?);
        ensure!(!pids.iter().any(|pid| process::is_alive(*pid)), "one of {pids:?} outlived the guard");
        pair.wait_successor("exec_guard_killed", killed).await?;
        pair.end().await
    });
}

#[test]
fn program_ends_when_guard_is_frozen() {
    suite::parallel(async {
        let mut pair = Pair::start(Kind::Parent).await?;
        let started = pair.bots.started_by_bots().await?;
        process::signal(pair.first.guard()?, Signal::STOP)?;
        pair.cut_off()?;
        let stopped = Instant::now();
        pair.wait_successor("exec_guard_stopped", stopped).await?;
        pair.first.ends_with(76, SUCCEEDED_WITHIN).await?;
        ensure!(!started.iter().any(|pid| process::is_alive(*pid)), "a process of the program still lives");
        pair.end().await
    });
}
