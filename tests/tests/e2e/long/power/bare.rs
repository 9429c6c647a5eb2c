//! Power cuts under the log alone, without a node: the log must be found as it was at one moment, which is
//! not before the last acknowledgement.
//!
//! Example: of the operations 1 to 9, up to 6 were acknowledged. After the cut the log may hold the result of
//! the first 6, 7, 8 or all 9, and nothing else.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tests::power::{Disk, PowerSwitch, RunDirectory};
use tests::rng::Rng;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

/// Variable with the path of `crates/core/store/examples/bare_log.rs`, which `cargo xtask power` builds.
const PROGRAM: &str = "TENURE_BARE_LOG";

const DISK_BYTES: u64 = 64 << 20;

/// Longest time for which the log is written before a cut.
const LIFE_MAX_MS: u64 = 250;

/// One in so many cuts comes while the log is read back.
const IN_RECOVERY_ONE_IN: u64 = 4;
const RECOVERY_MAX_MS: u64 = 15;

/// Time for the program to end without a disk: it fails at its next write.
const ENDS_WITHIN: Duration = Duration::from_secs(10);

/// Number of acknowledged operations in the message of a failure.
const OPERATIONS_SHOWN: usize = 20;

/// State of the log that its records add up to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Log {
    purged: u64,
    vote: u64,
    /// Ranges of entries of one term: term, first and last index.
    runs: Vec<[u64; 3]>,
}

#[derive(Clone, Copy, Debug)]
enum Operation {
    Append { term: u64, index: u64 },
    Vote { term: u64 },
    Truncate { last: u64 },
    Purge { index: u64 },
}

/// Operations since the log was last found.
#[derive(Default)]
struct History {
    /// State in which the log was found, which is durable.
    found: Log,
    /// Operations that were sent since then, in order.
    sent: Vec<Operation>,
    /// Number of acknowledged operations.
    acknowledged: usize,
}

#[derive(Default)]
struct Totals {
    records: usize,
    /// Operations that survived a cut although they were not acknowledged.
    found_beyond: usize,
    /// Cuts that came before the log was open.
    in_recovery: u64,
    cut_sectors: u64,
}

/// Cuts the power of a log `cuts` times and returns the figures.
pub(super) async fn cut(cuts: u64, rng: &mut Rng) -> Result<Value> {
    let program = std::env::var(PROGRAM).with_context(|| format!("{PROGRAM} is not set"))?;
    let place = RunDirectory::claim()?;
    let mut switch = PowerSwitch::new()?;
    let disk = Disk::make(&place, "bare", DISK_BYTES).await?;
    let mut history = History::default();
    let mut totals = Totals::default();
    for number in 0..cuts {
        let life = run_until_cut(&program, &disk, &mut switch, rng, &mut history, &mut totals).await;
        life.with_context(|| format!("cut {number}"))?;
        disk.restore().await?;
    }
    let Totals { records, found_beyond, in_recovery, cut_sectors } = totals;
    Ok(json!({
        "cuts": cuts, "cuts_during_recovery": in_recovery, "acknowledged_records": records, "lost": 0,
        "found_beyond_the_acknowledged": found_beyond, "sectors_of_interrupted_writes": cut_sectors,
    }))
}

/// Runs the program from its start to the cut.
async fn run_until_cut(
    program: &str,
    disk: &Disk,
    switch: &mut PowerSwitch,
    rng: &mut Rng,
    history: &mut History,
    totals: &mut Totals,
) -> Result<()> {
    let mut command = Command::new(program);
    command.arg(disk.path()).arg(rng.draw().to_string()).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child =
        command.kill_on_drop(true).spawn().with_context(|| format!("{program} cannot be started"))?;
    let mut lines = BufReader::new(child.stdout.take().context("standard output is not piped")?).lines();

    let in_recovery = rng.one_in(IN_RECOVERY_ONE_IN);
    let until = rng.millis(0, if in_recovery { RECOVERY_MAX_MS } else { LIFE_MAX_MS });
    let mut cut_timer = std::pin::pin!(sleep(until));

    let mut is_on = true;
    // The log as the program reports it while it recovers; `None` once it is open. The timer of an ordinary
    // cut starts then.
    let mut found = Some(Log::default());
    loop {
        tokio::select! {
            () = &mut cut_timer, if is_on && (in_recovery || found.is_none()) => {
                switch.cut(&[disk]).await?;
                is_on = false;
            }
            line = timeout(ENDS_WITHIN, lines.next_line()) => {
                let line = line.with_context(|| format!("no output in time; power: {is_on}"))??;
                let Some(line) = line else { break };
                let was_open = found.is_none();
                history.read(&line, &mut found, totals).with_context(|| format!("output line {line:?}"))?;
                if !was_open && found.is_none() && !in_recovery {
                    cut_timer.as_mut().reset(Instant::now() + until);
                }
            }
        }
    }

    let ended = timeout(ENDS_WITHIN, child.wait()).await.context("the program does not end")??;
    // The program must end by itself, with the error that it reported; anything else is a bug.
    ensure!(!is_on && ended.code() == Some(3), "the program ended with {ended}; power: {is_on}");
    totals.in_recovery += u64::from(found.is_some());
    Ok(())
}

impl History {
    /// Takes one line of the program's output. Until `opened`, the lines describe the log that it has
    /// `found`. After that they report operations that were sent or acknowledged.
    fn read(&mut self, line: &str, found: &mut Option<Log>, totals: &mut Totals) -> Result<()> {
        let (keyword, rest) = line.split_once(' ').context("unknown line")?;
        if matches!(keyword, "failed") {
            return Ok(());
        }
        ensure!(keyword != "refused", "the log is refused");
        match (keyword, found.as_mut()) {
            ("purged", Some(found)) => found.purged = rest.parse()?,
            ("vote", Some(found)) => found.vote = rest.parse()?,
            ("run", Some(found)) => found.runs.push(numbers(rest)?),
            ("opened", Some(_)) => {
                self.opened(found.take().expect("the pattern has matched it"), totals)?;
                totals.cut_sectors += rest.parse::<u64>()?;
            }
            ("done", None) => {
                let [number] = numbers(rest)?;
                self.acknowledged = self.acknowledged.max(usize::try_from(number)?);
            }
            ("sent", None) => self.sent.push(operation(rest)?),
            _ => bail!("the line is out of order"),
        }
        Ok(())
    }

    /// Fails unless the log that was found results from all acknowledged operations, and perhaps from some
    /// that were sent after them. It then becomes the start of the next run.
    fn opened(&mut self, found: Log, totals: &mut Totals) -> Result<()> {
        let mut log = self.found.clone();
        let mut matching_count = None;
        for done in 0..=self.sent.len() {
            if done >= self.acknowledged && log == found {
                matching_count = Some(done);
            }
            if let Some(operation) = self.sent.get(done) {
                log.apply(*operation);
            }
        }

        let Some(done) = matching_count else {
            let (before, acknowledged) = (&self.found, self.acknowledged);
            let last = &self.sent[acknowledged.saturating_sub(OPERATIONS_SHOWN)..];
            bail!(
                "{found:?} is not {before:?} after {acknowledged} operations or more; the last and the rest: {last:?}"
            );
        };

        totals.records += self.acknowledged;
        totals.found_beyond += done - self.acknowledged;
        *self = Self { found, ..Self::default() };
        Ok(())
    }
}

impl Log {
    fn apply(&mut self, operation: Operation) {
        match operation {
            Operation::Vote { term } => self.vote = term,
            Operation::Append { term, index } => match self.runs.last_mut() {
                Some(run) if run[0] == term => run[2] = index,
                _ => self.runs.push([term, index, index]),
            },
            Operation::Truncate { last } => self.keep(0, last),
            Operation::Purge { index } => {
                self.keep(index + 1, u64::MAX);
                self.purged = index;
            }
        }
    }

    /// Removes the entries outside `first..=last`.
    fn keep(&mut self, first: u64, last: u64) {
        for run in &mut self.runs {
            *run = [run[0], run[1].max(first), run[2].min(last)];
        }
        self.runs.retain(|run| run[1] <= run[2]);
    }
}

/// Parses an operation such as `12 append 3 4711`.
fn operation(text: &str) -> Result<Operation> {
    let (_, operation) = text.split_once(' ').context("no number")?;
    let (kind, rest) = operation.split_once(' ').context("no operation")?;
    Ok(match kind {
        "append" => numbers(rest).map(|[term, index]| Operation::Append { term, index })?,
        "vote" => numbers(rest).map(|[term]| Operation::Vote { term })?,
        "truncate" => numbers(rest).map(|[last]| Operation::Truncate { last })?,
        "purge" => numbers(rest).map(|[index]| Operation::Purge { index })?,
        _ => bail!("no such operation"),
    })
}

/// Parses exactly `N` numbers that are separated by spaces.
fn numbers<const N: usize>(text: &str) -> Result<[u64; N]> {
    let numbers: Vec<u64> = text.split(' ').map(str::parse).collect::<Result<_, _>>()?;
    numbers.try_into().map_err(|numbers| anyhow::anyhow!("{numbers:?} are not {N} numbers"))
}
