//! Bots that compete for one lease: processes of `docs/bot.py`, unmodified.
//!
//! A bot that ends is started again, as by a supervisor. Its last line of output shows why it ended.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio::time::sleep;

pub const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/bot.py");

/// Pause between the end of a bot and its restart.
const RESTART_AFTER: Duration = Duration::from_millis(300);

/// Last line of output of each process that has ended, by process id.
type LastWords = Arc<Mutex<BTreeMap<u32, String>>>;

/// Running bots. They are killed when this is stopped or dropped.
pub struct Bots {
    supervisors: JoinSet<Result<()>>,
    last_words: LastWords,
}

/// Starts one bot, and restarts it whenever it ends.
struct Supervisor {
    python: OsString,
    base_port: u16,
    /// Path of the output files. Each start writes its own, with its number in the name.
    log: PathBuf,
}

impl Bots {
    /// Starts `count` bots at the nodes and the exchange of a `tenure dev`. Their output goes to files in
    /// `directory`.
    pub fn start(python: &OsStr, base_port: u16, count: usize, directory: &Path) -> Result<Self> {
        let last_words = LastWords::default();
        let mut supervisors = JoinSet::new();
        for number in 1..=count {
            let log = directory.join(format!("bot{number}"));
            let supervisor = Supervisor { python: python.to_owned(), base_port, log };
            let first = supervisor.launch(0)?;
            supervisors.spawn(supervisor.supervise(first, last_words.clone()));
        }
        Ok(Self { supervisors, last_words })
    }

    /// Kills all bots and restarts none.
    pub async fn stop(&mut self) {
        self.supervisors.shutdown().await;
    }

    /// Returns the last line of output of a process that has ended.
    pub fn last_words(&self, pid: u32) -> Option<String> {
        self.last_words.lock().unwrap_or_else(PoisonError::into_inner).get(&pid).cloned()
    }

    /// Returns how many processes ended with `words` in their last line.
    pub fn ended_with(&self, words: &str) -> usize {
        let ended = self.last_words.lock().unwrap_or_else(PoisonError::into_inner);
        ended.values().filter(|line| line.contains(words)).count()
    }
}

impl Supervisor {
    /// Records the last line of each process that ends, and starts the next one. Returns only with an error.
    async fn supervise(self, mut bot: Child, last_words: LastWords) -> Result<()> {
        for number in 1.. {
            let pid = bot.id().context("a process that was just started has no id")?;
            bot.wait().await?;

            let output = std::fs::read_to_string(self.log_of(number - 1))?;
            let last = output.lines().last().unwrap_or_default().to_owned();
            last_words.lock().unwrap_or_else(PoisonError::into_inner).insert(pid, last);

            sleep(RESTART_AFTER).await;
            bot = self.launch(number)?;
        }
        Ok(())
    }

    /// Starts the bot. `number` counts its earlier starts.
    fn launch(&self, number: usize) -> Result<Child> {
        let log = std::fs::File::create(self.log_of(number))?;
        let mut command = Command::new(&self.python);
        // Unbuffered: otherwise the end of the output would be lost when a bot is killed, and the reason on
        // stderr would not be the last line.
        command.env("PYTHONUNBUFFERED", "1").arg(SCRIPT).arg(self.base_port.to_string());
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        command.spawn().with_context(|| format!("cannot run {command:?}"))
    }

    fn log_of(&self, number: usize) -> PathBuf {
        self.log.with_extension(format!("{number}.log"))
    }
}
