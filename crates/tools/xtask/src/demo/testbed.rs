//! Environment of both systems: the machines, the programs, and a directory that each run creates anew.

use std::fs::File;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::time::{ClockId, clock_gettime};

use super::network::{Network, address};
use crate::run::{root, target};
use crate::{libraries, tools};

/// Interval between two checks of a condition.
const POLL_PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Programs {
    pub(super) tenure: PathBuf,
    pub(super) redis_server: PathBuf,
    pub(super) redis_cli: PathBuf,
    pub(super) python: PathBuf,
    /// Script that the bots run.
    pub(super) script: PathBuf,
}

pub(super) struct Testbed {
    pub(super) network: Network,
    pub(super) programs: Programs,
    directory: PathBuf,
}

/// Process of a server or a bot. It is killed when this is dropped.
pub(super) struct Process {
    child: Child,
    error_file: PathBuf,
    /// Standard input, kept open because a bot ends when it is closed.
    stdin: Option<ChildStdin>,
}

impl Programs {
    /// Installs missing programs. The binary of Tenure must already be built.
    pub(super) fn install() -> Result<Self> {
        let tools = target().join("tools");
        std::fs::create_dir_all(&tools)?;
        let redis_cli = tools::redis_cli(&tools)?;
        Ok(Self {
            tenure: target().join("release/tenure"),
            redis_server: redis_server(&tools, &redis_cli)?,
            redis_cli,
            python: libraries::python(&tools)?,
            script: root().join("tests/clients/python/partition.py"),
        })
    }
}

/// Links Debian's redis-check-rdb as `redis-server`: it is the same program, and its name makes it a server.
fn redis_server(tools: &Path, redis_cli: &Path) -> Result<PathBuf> {
    let server = tools.join("redis-server");
    // An old link may point to a former place of redis-tools.
    let _ = std::fs::remove_file(&server);
    symlink(redis_cli.with_file_name("redis-check-rdb"), &server)?;
    Ok(server)
}

impl Testbed {
    /// Creates the machines and an empty directory, in a process that is
    /// [`super::network::in_new_namespaces`].
    pub(super) fn new() -> Result<Self> {
        let network = Network::create()?;

        let directory = target().join("demo");
        if directory.exists() {
            std::fs::remove_dir_all(&directory)?;
        }
        Ok(Self { network, programs: Programs::install()?, directory })
    }

    /// Creates a directory below that of the demo.
    pub(super) fn directory(&self, name: &str) -> Result<PathBuf> {
        let directory = self.directory.join(name);
        std::fs::create_dir_all(&directory)?;
        Ok(directory)
    }

    /// Returns a redis-cli on a machine, connected to the server or Sentinel there.
    pub(super) fn redis_cli(&self, machine: u8, port: &str) -> Command {
        let mut cli = self.network.on(machine, &self.programs.redis_cli);
        cli.args(["-h", &address(machine), "-p", port]);
        cli
    }
}

impl Process {
    /// Starts a process. Its output goes into `printed`, its errors into a file beside it.
    pub(super) fn start(command: &mut Command, printed: &Path) -> Result<Self> {
        let error_file = printed.with_extension("err");
        command.stdin(Stdio::piped()).stdout(File::create(printed)?).stderr(File::create(&error_file)?);
        let mut child = command.spawn().with_context(|| format!("cannot run {:?}", command.get_program()))?;
        let stdin = child.stdin.take();
        Ok(Self { child, error_file, stdin })
    }

    /// Closes the standard input of the process and waits until it ends. Fails unless it succeeds; the error
    /// names the file with its messages.
    pub(super) fn finish(mut self, within: Duration) -> Result<()> {
        self.stdin = None;
        until(within, "the end of the process", || match self.child.try_wait()? {
            Some(status) if !status.success() => bail!("the process ended with {status}"),
            ended => Ok(ended.is_some()),
        })
        .with_context(|| self.error_file.display().to_string())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns CLOCK_MONOTONIC in seconds, which the bots use too.
pub(super) fn now() -> f64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Waits until the condition holds, at most for `within`.
pub(super) fn until(within: Duration, what: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + within;
    while !condition()? {
        ensure!(Instant::now() < deadline, "timed out after {within:?} waiting for {what}");
        thread::sleep(POLL_PAUSE);
    }
    Ok(())
}

/// Returns the output of a program, or an empty text if it failed: callers wait for servers that may not run
/// yet.
pub(super) fn asked(command: &mut Command) -> String {
    match command.output() {
        Ok(output) if output.status.success() => String::from_utf8_lossy(&output.stdout).into_owned(),
        _ => String::new(),
    }
}
