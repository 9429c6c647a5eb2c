//! Contest for locks: shows whether the locks of Redis libraries hold on a cluster while leaders are killed.
//!
//! Each library has a contender at every node. The contenders are programs in `tests/clients`, whose
//! `README.md` describes their input and output. They share nothing but the lock, and all their times are
//! CLOCK_MONOTONIC. The judge takes from a library only the times at which it believed to hold the lock. Two
//! holders at once fail the test.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::{suite, wait};

/// Time for imports, connections and one use of every function, for all libraries of a program on few
/// processors.
const READY_WITHIN: Duration = Duration::from_secs(90);

/// Time for a library to get the lock at one node, or at each of them, against two other contenders.
const TAKEN_WITHIN: Duration = Duration::from_secs(40);

/// Time for the holders at a killed node to connect again: its restart and the retries of their libraries. It
/// is shorter than a lock lasts.
const KEPT_WITHIN: Duration = Duration::from_secs(18);

const ENDS_WITHIN: Duration = Duration::from_secs(30);

/// Number of errors that are kept for each contender.
const ERRORS_KEPT: usize = 3;

/// Program, its interpreter, and the libraries in it.
pub struct Program {
    pub file: &'static str,
    pub interpreter: Interpreter,
    pub libraries: &'static [&'static str],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interpreter {
    Python,
    Node,
    Php,
    Ruby,
    /// Compiled by `cargo xtask`, which sets this variable to its path.
    None(&'static str),
}

/// Every contender program, with its path below `tests/clients`.
pub const PROGRAMS: [Program; 6] = [
    Program {
        file: "python/locks.py",
        interpreter: Interpreter::Python,
        libraries: &[
            "redis-py",
            "redis-py RESP2",
            "redis-py asyncio",
            "redis-py asyncio RESP2",
            "redlock-py",
            "aioredlock",
            "pottery",
            "celery-redbeat",
            "huey",
            "python-redis-lock",
            "sherlock",
            "rq",
            "redis-cli",
        ],
    },
    Program {
        file: "node/locks.js",
        interpreter: Interpreter::Node,
        libraries: &[
            "ioredis",
            "node-redis",
            "node-redis RESP2",
            "redlock 4",
            "redlock 5",
            "@microfleet/ioredis-lock",
            "redis-semaphore",
        ],
    },
    Program {
        file: "php/locks.php",
        interpreter: Interpreter::Php,
        libraries: &["phpredis", "predis", "symfony/lock"],
    },
    Program { file: "ruby/locks.rb", interpreter: Interpreter::Ruby, libraries: &["redis-rb"] },
    Program { file: "c/locks.c", interpreter: Interpreter::None("TENURE_HIREDIS"), libraries: &["hiredis"] },
    Program {
        file: "rust",
        interpreter: Interpreter::None("TENURE_RUST_CLIENTS"),
        libraries: &["redis-rs", "fred", "rslock"],
    },
];

/// Libraries that give a lock up, and report it, when they cannot renew it.
pub const GIVE_UP: [&str; 2] = ["aioredlock", "rslock"];

impl Interpreter {
    /// Returns the variable that `cargo xtask` sets if the interpreter is installed.
    pub fn variable(self) -> &'static str {
        match self {
            Self::Python => "TENURE_PYTHON",
            Self::Node => "TENURE_NODE_MODULES",
            Self::Php => "TENURE_PHP",
            Self::Ruby => "TENURE_RUBY",
            Self::None(variable) => variable,
        }
    }

    /// Whether one process can run the contenders of several libraries.
    fn is_concurrent(self) -> bool {
        !matches!(self, Self::Php | Self::Ruby)
    }

    /// Returns the command that runs a program of `tests/clients`, without its arguments.
    fn command(self, file: &str) -> Result<Command> {
        let value =
            std::env::var_os(self.variable()).with_context(|| format!("{} is not set", self.variable()))?;
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(file);

        // For Node.js the variable names the directory of the libraries. For all others it names the
        // executable.
        let mut command = match self {
            Self::Node => {
                let mut node = Command::new("node");
                node.env("NODE_PATH", value);
                node
            }
            _ => Command::new(value),
        };
        if !matches!(self, Self::None(_)) {
            command.arg(file);
        }
        Ok(command)
    }
}

/// Line printed by a program, described in `tests/clients/README.md`.
#[derive(Deserialize)]
struct Line {
    library: String,
    /// Version of the library. It comes once, with `did`.
    version: Option<String>,
    /// Functions of the lock that the contender has used once.
    #[serde(default)]
    did: Vec<String>,
    /// Time just after an acquisition.
    took: Option<f64>,
    /// Time just before a renewal that succeeded.
    kept: Option<f64>,
    /// Start and end of a time in which the contender believed to hold the lock.
    held: Option<(f64, f64)>,
    /// Error that the library reported to its user, who retries. It does not fail the test.
    error: Option<String>,
    /// Violation of the lock's rules, which fails the test.
    wrong: Option<String>,
}

/// Summary of one contender's output. It has the latest `took` and `kept` of its [`Line`]s, and every `held`
/// and `wrong`.
#[derive(Default)]
struct ContenderRecord {
    version: Option<String>,
    did: Vec<String>,
    took: Option<f64>,
    kept: Option<f64>,
    is_holding: bool,
    held: Vec<(f64, f64)>,
    errors: usize,
    last_errors: Vec<String>,
    wrong: Vec<String>,
}

/// Record of each contender, by its library and its node.
type Records = BTreeMap<(&'static str, u64), ContenderRecord>;

/// Running contenders. For each kill a test calls [`Self::keep`], kills the leader, and calls
/// [`Self::kept_since`] and [`Self::pass`].
pub struct Contest {
    processes: Vec<ContenderProcess>,
    records: Arc<Mutex<Records>>,
    kills: usize,
    /// Number of kills during which a lock was kept, by library.
    kept_through: BTreeMap<&'static str, usize>,
}

struct ContenderProcess {
    name: String,
    node: u64,
    child: Child,
    stdin: ChildStdin,
    reader: JoinHandle<()>,
}

/// Result of one library.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    pub library: &'static str,
    pub version: String,
    /// Functions that were used once at each node.
    pub did: Vec<String>,
    /// Number of times that the lock was held, over all nodes.
    pub held: usize,
    /// Number of times that the next holder was at another node.
    pub hand_overs: usize,
    pub kills: usize,
    /// Kills of the leader during which a holder kept its lock and renewed it afterwards.
    pub kept_through: usize,
    /// Errors that the library reported to its user, who tried again.
    pub errors: usize,
}

/// Returns CLOCK_MONOTONIC in seconds, as the programs print it.
pub fn now() -> f64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}

impl Contest {
    /// Starts a contender of each library at each node. Waits until each has used every function once and has
    /// held the lock that all want.
    ///
    /// The programs start one after the other: their start uses much of a processor, and some libraries do
    /// not wait half a second for an answer.
    pub async fn start(cluster: &Cluster, programs: &[&Program]) -> Result<Self> {
        let mut contest =
            Self { processes: Vec::new(), records: Arc::default(), kills: 0, kept_through: BTreeMap::new() };
        for program in programs {
            for node in 1..=3 {
                let contenders =
                    program.libraries.iter().map(|name| ((*name, node), ContenderRecord::default()));
                contest.records.lock().await.extend(contenders);

                let libraries_per_process =
                    if program.interpreter.is_concurrent() { program.libraries.len() } else { 1 };
                for libraries in program.libraries.chunks(libraries_per_process) {
                    let process =
                        ContenderProcess::start(cluster, program, node, libraries, &contest.records)?;
                    contest.processes.push(process);
                }
            }

            contest
                .until(READY_WITHIN, "the first hold of each lock", |_, _, record| {
                    record.version.is_some() && !record.held.is_empty()
                })
                .await?;
        }
        Ok(contest)
    }

    /// Lets the contenders at a node keep their locks from now on, and waits until each holds one.
    pub async fn keep(&mut self, node: u64) -> Result<()> {
        self.send_line(node, "keep").await?;
        self.until(TAKEN_WITHIN, "a held lock", |_, contender_node, record| {
            contender_node != node || record.is_holding
        })
        .await
    }

    /// Waits until each holder at the node has renewed its lock after `killed`, the time at which the leader
    /// was killed. Libraries that may give up are excepted.
    pub async fn kept_since(&mut self, node: u64, killed: f64) -> Result<()> {
        self.kills += 1;

        let is_after_kill = |time: Option<f64>| time.is_some_and(|time| time > killed);
        self.until(KEPT_WITHIN, "a renewal after the kill", |library, contender_node, record| {
            contender_node != node
                || GIVE_UP.contains(&library)
                || (is_after_kill(record.kept) && record.is_holding)
        })
        .await?;

        for ((library, contender_node), record) in &*self.records.lock().await {
            if *contender_node != node {
                continue;
            }

            // An acquisition after the kill means that the holder had lost the lock in between.
            let kept = is_after_kill(record.kept) && !is_after_kill(record.took);
            ensure!(kept || GIVE_UP.contains(library), "{library} at node {node} lost its lock");
            *self.kept_through.entry(library).or_default() += usize::from(kept);
        }
        Ok(())
    }

    /// Lets the contenders at a node release their locks again, and waits until each contender at every node
    /// has taken the lock since.
    pub async fn pass(&mut self, node: u64) -> Result<()> {
        self.send_line(node, "pass").await?;
        let passed_at = now();
        self.until(TAKEN_WITHIN, "the next acquisition of each lock", |_, _, record| {
            record.took.is_some_and(|took| took > passed_at)
        })
        .await
    }

    /// Ends the programs and returns the result of each library.
    pub async fn finish(self) -> Result<Vec<Verdict>> {
        for process in self.processes {
            process.finish().await?;
        }

        let records = self.records.lock().await;
        let mut by_library: BTreeMap<&str, Vec<(u64, &ContenderRecord)>> = BTreeMap::new();
        for ((library, node), record) in &*records {
            by_library.entry(library).or_default().push((*node, record));
        }

        let mut verdicts = Vec::new();
        for (library, contenders) in by_library {
            let kept_through = self.kept_through.get(library).copied().unwrap_or_default();
            verdicts.push(judge(library, &contenders, self.kills, kept_through)?);
        }
        Ok(verdicts)
    }

    /// Writes a line to the standard input of each program at a node.
    async fn send_line(&mut self, node: u64, line: &str) -> Result<()> {
        for process in self.processes.iter_mut().filter(|process| process.node == node) {
            let written = process.stdin.write_all(format!("{line}\n").as_bytes()).await;
            written.with_context(|| format!("{} has ended", process.name))?;
        }
        Ok(())
    }

    /// Waits until `holds` is true for every contender. It receives the library, the node and the record.
    /// Fails at once if a contender has reported wrong behavior.
    async fn until(
        &self,
        limit: Duration,
        what: &str,
        holds: impl Fn(&str, u64, &ContenderRecord) -> bool,
    ) -> Result<()> {
        wait::until(limit, what, || async {
            let mut missing = Vec::new();
            for ((library, node), record) in &*self.records.lock().await {
                if !record.wrong.is_empty() {
                    // This failure is final, and an error would be retried.
                    return Ok(Some(Err(format!("{library} at node {node}: {:?}", record.wrong))));
                }
                if !holds(library, *node, record) {
                    missing.push(format!("{library} at node {node} ({:?})", record.last_errors.last()));
                }
            }
            ensure!(missing.is_empty(), "missing: {}", missing.join(", "));
            Ok(Some(Ok(())))
        })
        .await?
        .map_err(anyhow::Error::msg)
    }
}

impl ContenderProcess {
    /// Starts a program with the contenders of `libraries` at one node, and a task that records their output.
    fn start(
        cluster: &Cluster,
        program: &Program,
        node: u64,
        libraries: &'static [&'static str],
        records: &Arc<Mutex<Records>>,
    ) -> Result<Self> {
        let name = format!("{} at node {node}", libraries.join(", "));
        let log = format!("{}-{node}.log", libraries[0].replace(['/', ' '], "-"));
        let log = std::fs::File::create(cluster.data().join(log))?;

        let mut command = program.interpreter.command(program.file)?;
        command.arg(cluster.redis(node).to_string()).args(libraries);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true);
        let mut child = command.spawn().with_context(|| format!("{command:?} cannot be run"))?;

        let stdin = child.stdin.take().context("standard input is not piped")?;
        let stdout = child.stdout.take().context("standard output is not piped")?;
        let reader = tokio::spawn(record_output(stdout, node, libraries, records.clone()));
        Ok(Self { name, node, child, stdin, reader })
    }

    /// Closes the program's standard input, which ends it, and waits until all its output is recorded.
    async fn finish(mut self) -> Result<()> {
        drop(self.stdin);
        let ended = timeout(ENDS_WITHIN, self.child.wait()).await;
        let status = ended.with_context(|| format!("{} does not end", self.name))??;
        self.reader.await?;
        ensure!(status.success(), "{} ended with {status}", self.name);
        Ok(())
    }
}

/// Adds each line of a program's output to the record of its contender, until the output ends.
async fn record_output(
    stdout: ChildStdout,
    node: u64,
    libraries: &'static [&'static str],
    records: Arc<Mutex<Records>>,
) {
    let mut lines = BufReader::new(stdout).lines();
    while let Ok(Some(text)) = lines.next_line().await {
        let mut records = records.lock().await;
        let line = serde_json::from_str::<Line>(&text).ok();
        let library = line.as_ref().and_then(|line| libraries.iter().find(|name| **name == line.library));

        // A line that cannot be parsed is the fault of the program. It counts against the program's first
        // library.
        let record = records.entry((library.unwrap_or(&libraries[0]), node)).or_default();
        match (library, line) {
            (Some(_), Some(line)) => record.add_line(line),
            _ => record.wrong.push(format!("invalid line of a contender: {text}")),
        }
    }
}

impl ContenderRecord {
    fn add_line(&mut self, line: Line) {
        if let Some(version) = line.version {
            (self.version, self.did) = (Some(version), line.did);
        }
        if let Some(took) = line.took {
            (self.took, self.is_holding) = (Some(took), true);
        }
        if let Some(kept) = line.kept {
            self.kept = Some(kept);
        }
        if let Some(held) = line.held {
            self.held.push(held);
            self.is_holding = false;
        }
        if let Some(error) = line.error {
            self.errors += 1;
            if self.last_errors.len() == ERRORS_KEPT {
                self.last_errors.remove(0);
            }
            self.last_errors.push(error);
        }
        self.wrong.extend(line.wrong);
    }
}

/// Fails if two contenders held the lock at the same time, or if it was never handed over.
fn judge(
    library: &'static str,
    records: &[(u64, &ContenderRecord)],
    kills: usize,
    kept_through: usize,
) -> Result<Verdict> {
    // Start, end and node of each time in which a contender believed to hold the lock.
    let mut holds = Vec::new();
    for (node, record) in records {
        ensure!(record.wrong.is_empty(), "{library} at node {node}: {:?}", record.wrong);
        holds.extend(record.held.iter().map(|(begun, until)| (*begun, *until, *node)));
    }
    holds.sort_by(|one, other| one.0.total_cmp(&other.0));

    // If any two holds overlap, two neighbours in this order do.
    let mut hand_overs = 0;
    for pair in holds.windows(2) {
        let (_, earlier_end, earlier_node) = pair[0];
        let (later_start, _, later_node) = pair[1];
        if later_start < earlier_end {
            let overlap = (earlier_end - later_start) * 1000.0;
            bail!(
                "{library}: nodes {earlier_node} and {later_node} had two holders for {overlap:.3} ms: {pair:?}"
            );
        }
        hand_overs += usize::from(earlier_node != later_node);
    }
    ensure!(hand_overs > 0, "{library}: inconclusive, the lock was never handed over");

    // All contenders of a library have the same version and use the same functions.
    let first = records.first().context("the library has no contenders")?.1;
    Ok(Verdict {
        library,
        version: first.version.clone().context("no version was reported")?,
        did: first.did.clone(),
        held: holds.len(),
        hand_overs,
        kills,
        kept_through,
        errors: records.iter().map(|(_, record)| record.errors).sum(),
    })
}

/// Returns the wanted programs whose interpreters are installed. If one is missing, the test counts as
/// skipped.
pub fn programs(wanted: impl Fn(&Program) -> bool) -> Vec<&'static Program> {
    let wanted = PROGRAMS.iter().filter(|program| wanted(program));
    wanted.filter(|program| suite::tool(program.interpreter.variable()).is_some()).collect()
}
