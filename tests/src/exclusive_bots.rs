//! Programs of which only one may run at a time: bots under `tenure lease exec`, the log that they write, and
//! its judge.
//!
//! A bot knows nothing of leases. It locks a file for as long as it or a process that it started lives, logs
//! an overlap if the lock is taken, and then writes a line every 20 ms. So two bots that run at once are
//! detected twice: by the lock, and by their lines.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::{process, suite, wait};

/// Time until a bot that may start does, on a busy machine.
const STARTS_WITHIN: Duration = Duration::from_secs(30);

/// Takes the lock. `$1` is the directory of the desk.
const TAKE_THE_LOCK: &str = r#"
exec 9>>"$1/running"
flock -n 9 || echo "overlap $$ 0 0" >>"$1/diary""#;

/// Writes a line every 20 ms. The clock is the time since boot, to 10 ms, and is read without another
/// process. Once a trap has set `asked`, the bot exits after 300 more lines.
const WRITE: &str = r#"
while :; do
  read -r now rest </proc/uptime
  echo "beat $$ ${TENURE_FENCING_TOKEN:-0} $now" >>"$1/diary"
  [ "$asked" ] && asked=$((asked + 1)) && [ "$asked" -gt 300 ] && exit 3
  sleep 0.02
done"#;

/// Behavior of a bot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// Ignores SIGTERM, SIGHUP and SIGINT.
    Stubborn,
    /// Starts two more processes under the same lock, one of which leaves its process group and session.
    Parent,
    /// Runs on for six seconds after SIGTERM, then exits with code 3.
    Slow,
}

/// Run of one bot, from its first line to its last.
#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    pub pid: u32,
    pub token: u64,
    /// Seconds since the machine's boot.
    pub first: f64,
    pub last: f64,
}

/// Directory that competing bots share: the lock `running`, their common log `diary`, and the logs of their
/// wrappers.
pub struct BotDirectory {
    directory: Option<TempDir>,
}

/// A running `tenure lease exec`.
pub struct Wrapper {
    child: Child,
    log: PathBuf,
}

impl BotDirectory {
    pub fn open() -> Result<Self> {
        Ok(Self { directory: Some(tempfile::Builder::new().prefix("tenure-desk-").tempdir()?) })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.as_ref().expect("the directory is taken only on drop").path().join(name)
    }

    /// Returns the command line of a bot: a shell script that gets this directory as `$1`.
    pub fn bot(&self, kind: Kind) -> Vec<String> {
        let prelude = match kind {
            Kind::Plain => "",
            Kind::Stubborn => "trap '' TERM HUP INT",
            Kind::Parent => {
                r#"sleep 1000 & echo $! >>"$1/pids"
                setsid sleep 1000 & echo $! >>"$1/pids""#
            }
            Kind::Slow => "trap 'asked=1' TERM",
        };
        let script = format!("{TAKE_THE_LOCK}\n{prelude}\n{WRITE}");
        vec!["sh".into(), "-c".into(), script, "bot".into(), self.path("").display().to_string()]
    }

    /// Starts `tenure lease exec desk` with these endpoints, options and command.
    pub fn wrap(&self, endpoints: &[String], options: &[&str], command: &[String]) -> Result<Wrapper> {
        let log = self.path(&format!("wrapper-{}.log", uuid::Uuid::now_v7()));

        let mut wrapper = Command::new(suite::binary());
        wrapper.args(["-o", "json", "lease", "exec", "desk"]).args(options).arg("--").args(command);
        wrapper.env("TENURE_ENDPOINTS", endpoints.join(",")).stdin(Stdio::null()).stdout(Stdio::null());
        wrapper.stderr(std::fs::File::create(&log)?).kill_on_drop(true);
        Ok(Wrapper { child: wrapper.spawn().context("`tenure lease exec` cannot be started")?, log })
    }

    /// Returns all runs in the order of their first lines. Fails if two bots ran at once.
    pub fn runs(&self) -> Result<Vec<Run>> {
        parse_runs(&std::fs::read_to_string(self.path("diary")).unwrap_or_default())
    }

    /// Waits until there are `count` runs and returns the latest.
    pub async fn nth_run(&self, count: usize) -> Result<Run> {
        wait::until(STARTS_WITHIN, "the start of a bot", || async {
            let runs = self.runs()?;
            Ok(if runs.len() >= count { runs.last().cloned() } else { None })
        })
        .await
    }

    /// Returns the processes that bots of [`Kind::Parent`] started.
    pub async fn started_by_bots(&self) -> Result<Vec<u32>> {
        wait::until(STARTS_WITHIN, "the processes of the bot", || async {
            let pids = std::fs::read_to_string(self.path("pids"))?;
            let pids = pids.lines().map(str::parse).collect::<Result<Vec<u32>, _>>()?;
            Ok((pids.len() >= 2).then_some(pids))
        })
        .await
    }

    /// Whether a bot or a process that it started lives and so holds the lock.
    pub fn is_taken(&self) -> Result<bool> {
        let running = std::fs::OpenOptions::new().append(true).create(true).open(self.path("running"))?;
        match running.try_lock() {
            Ok(()) => Ok(false),
            Err(std::fs::TryLockError::WouldBlock) => Ok(true),
            Err(std::fs::TryLockError::Error(error)) => Err(error.into()),
        }
    }
}

impl Drop for BotDirectory {
    fn drop(&mut self) {
        if let Some(directory) = self.directory.take() {
            suite::keep_on_failure(directory);
        }
    }
}

impl Wrapper {
    pub fn pid(&self) -> Result<u32> {
        self.child.id().context("the wrapper has ended")
    }

    /// Returns the guard, the process between the wrapper and the bot.
    pub fn guard(&self) -> Result<u32> {
        let pid = self.pid()?;
        let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
        let pids: Vec<&str> = children.split_ascii_whitespace().collect();
        ensure!(pids.len() == 1, "the wrapper has one child: {children:?}");
        Ok(pids[0].parse()?)
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        process::signal(self.pid()?, signal)
    }

    /// Waits until the wrapper handles signals. Before that a signal ends it like any program.
    pub async fn wait_for_signal_handlers(&self) -> Result<()> {
        let pid = self.pid()?;
        wait::until(STARTS_WITHIN, "the wrapper's signal handlers", || async {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
            let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
            let caught = u64::from_str_radix(caught.context("no SigCgt")?.trim(), 16)?;

            // `SigCgt` is a mask with the bit N - 1 for each signal N that has a handler.
            let has_handler = |signal: &Signal| caught & (1 << (signal.as_raw() - 1)) != 0;
            Ok([Signal::TERM, Signal::INT, Signal::HUP].iter().all(has_handler).then_some(()))
        })
        .await
    }

    /// Waits until the wrapper has logged this text.
    pub async fn wait_for_log(&self, what: &str) -> Result<()> {
        wait::until(STARTS_WITHIN, what, || async { Ok(self.log()?.contains(what).then_some(())) }).await
    }

    pub fn log(&self) -> Result<String> {
        Ok(std::fs::read_to_string(&self.log)?)
    }

    /// Waits for the end of the wrapper. Returns its exit code and how long that took.
    pub async fn wait_exit(&mut self, limit: Duration) -> Result<(i32, Duration)> {
        let started = Instant::now();
        let Ok(status) = timeout(limit, self.child.wait()).await else {
            bail!("the wrapper runs on after {limit:?}: {}", self.log()?)
        };
        let code = status?.code().context("the wrapper ended by a signal")?;
        Ok((code, started.elapsed()))
    }

    /// Fails unless the wrapper ends within `limit` with this exit code. Returns how long that took.
    pub async fn ends_with(&mut self, code: i32, limit: Duration) -> Result<Duration> {
        let (ended, took) = self.wait_exit(limit).await?;
        ensure!(ended == code, "exit code {ended} instead of {code}: {}", self.log()?);
        Ok(took)
    }
}

/// Parses the log of the bots, whose lines are `beat PID TOKEN TIME` or `overlap PID 0 0`. Its last line may
/// be incomplete. Fails if two bots ran at once, or if the fencing tokens do not grow.
fn parse_runs(diary: &str) -> Result<Vec<Run>> {
    let mut runs: Vec<Run> = Vec::new();
    let complete_lines = diary.rfind('\n').map_or("", |end| &diary[..end]);
    for line in complete_lines.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [kind, pid, token, now] = words[..] else { bail!("invalid line of a bot: {line:?}") };
        let (pid, token, now) = (pid.parse()?, token.parse()?, now.parse()?);
        ensure!(kind == "beat", "two bots ran at once: {pid} found the lock taken, after {runs:?}");

        // Only the bot that began last may still write.
        match runs.iter().position(|run| run.pid == pid) {
            None => runs.push(Run { pid, token, first: now, last: now }),
            Some(index) => {
                ensure!(
                    index + 1 == runs.len(),
                    "two bots ran at once: {pid} wrote after another had begun: {runs:?}"
                );
                runs[index].last = now;
            }
        }
    }

    // A bot without a fencing token writes 0.
    let tokens_grow = runs.windows(2).all(|pair| pair[0].token == 0 || pair[0].token < pair[1].token);
    ensure!(tokens_grow, "the token of a later bot is not greater: {runs:?}");
    Ok(runs)
}
