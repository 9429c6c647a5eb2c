//! The signs of life of a bot: the messages of systemd's notify protocol (sd_notify(3)), or the successes of
//! a command.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal};
use tempfile::TempDir;
use tokio::net::UnixDatagram;
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

use crate::limits::{CHECKS_PER_TIMEOUT, NOTIFICATION_BYTES_MAX, SIGNS_QUEUED_MAX};
use crate::process_tree;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    Alive,
    /// The bot reloads its configuration, or is about to end. Either can take as long as a start.
    Restarting,
    /// The bot has found itself broken.
    Failed,
    /// The bot sets another timeout for all later signs.
    Timeout(Duration),
    /// The bot needs this much time from now until its next sign.
    Extend(Duration),
    Status(String),
}

/// A source of signs. It ends when this is dropped.
pub(crate) struct Signs {
    queue: mpsc::Receiver<Sign>,
    task: JoinHandle<()>,
}

/// A socket for the bot's notifications, in a directory that only this user can enter.
pub(crate) struct NotifySocket {
    socket: UnixDatagram,
    path: PathBuf,
    _directory: TempDir,
}

/// A shell command whose success is a sign of life.
pub(crate) struct Check {
    pub(crate) command: String,
    pub(crate) timeout: Duration,
    /// The variables that the bot gets.
    pub(crate) environment: Vec<(String, String)>,
}

impl Signs {
    pub(crate) fn of_socket(socket: NotifySocket) -> Self {
        let (tx, queue) = mpsc::channel(SIGNS_QUEUED_MAX);
        Self { queue, task: tokio::spawn(socket.listen(tx)) }
    }

    pub(crate) fn of_check(check: Check) -> Self {
        let (tx, queue) = mpsc::channel(SIGNS_QUEUED_MAX);
        Self { queue, task: tokio::spawn(check.repeat(tx)) }
    }

    /// Returns a sign that has arrived.
    pub(crate) fn take(&mut self) -> Option<Sign> {
        self.queue.try_recv().ok()
    }
}

impl Drop for Signs {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl NotifySocket {
    pub(crate) fn bind() -> io::Result<Self> {
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let directory = tempfile::Builder::new().prefix("tenure-").permissions(private).tempdir()?;
        let path = std::path::absolute(directory.path().join("notify"))?;
        Ok(Self { socket: UnixDatagram::bind(&path)?, path, _directory: directory })
    }

    /// Returns the variables with which systemd announces a watchdog.
    pub(crate) fn environment(&self, timeout: Duration) -> [(String, String); 2] {
        [
            ("NOTIFY_SOCKET".to_owned(), self.path.to_string_lossy().into_owned()),
            ("WATCHDOG_USEC".to_owned(), timeout.as_micros().to_string()),
        ]
    }

    async fn listen(self, signs: mpsc::Sender<Sign>) {
        let mut message = [0; NOTIFICATION_BYTES_MAX];
        while let Ok(length) = self.socket.recv(&mut message).await {
            // A full queue must not block the bot, and holds a sign of life already.
            for sign in String::from_utf8_lossy(&message[..length]).lines().filter_map(parse) {
                let _ = signs.try_send(sign);
            }
        }
    }
}

/// Returns the meaning of one line of a notification. `READY=1` has none: it precedes the first turn of the
/// bot's loop.
fn parse(line: &str) -> Option<Sign> {
    match line.split_once('=')? {
        ("WATCHDOG", "1") => Some(Sign::Alive),
        ("WATCHDOG", "trigger") => Some(Sign::Failed),
        ("RELOADING" | "STOPPING", "1") => Some(Sign::Restarting),
        ("WATCHDOG_USEC", micros) => duration_of(micros).map(Sign::Timeout),
        ("EXTEND_TIMEOUT_USEC", micros) => duration_of(micros).map(Sign::Extend),
        ("STATUS", words) => Some(Sign::Status(words.to_owned())),
        _ => None,
    }
}

/// Returns `None` for zero, because a bot cannot turn off the watchdog that its operator has asked for.
fn duration_of(micros: &str) -> Option<Duration> {
    micros.parse().ok().filter(|micros| *micros > 0).map(Duration::from_micros)
}

impl Check {
    async fn repeat(self, signs: mpsc::Sender<Sign>) {
        loop {
            let next_at = Instant::now() + self.timeout / CHECKS_PER_TIMEOUT;
            if self.run().await.unwrap_or(false) {
                let _ = signs.try_send(Sign::Alive);
            }
            sleep_until(next_at).await;
        }
    }

    /// Runs the command once, and returns whether it has succeeded in time.
    async fn run(&self) -> io::Result<bool> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &self.command]).envs(self.environment.iter().cloned());
        let mut child = shell.stdin(Stdio::null()).stdout(Stdio::null()).process_group(0).spawn()?;

        // A check that hangs once leaves time for another.
        if let Ok(status) = timeout(self.timeout / 2, child.wait()).await {
            return Ok(status?.success());
        }

        // The whole group is killed, so that no child of the shell is left.
        if let Some(leader) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            process_tree::signal_group(leader, Signal::KILL)?;
        }
        child.wait().await.map(|_| false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notification_of_freqtrade_is_understood() {
        let signs = Vec::from_iter(
            "READY=1\nWATCHDOG=1\nSTATUS=State: a=b.\nRELOADING=1\nnoise".lines().filter_map(parse),
        );
        assert_eq!(signs, [Sign::Alive, Sign::Status("State: a=b.".into()), Sign::Restarting]);
    }

    #[test]
    fn times_are_positive_microseconds() {
        let lines = "WATCHDOG_USEC=2000000\nEXTEND_TIMEOUT_USEC=5000\nWATCHDOG_USEC=0\nWATCHDOG_USEC=soon";
        let signs = Vec::from_iter(lines.lines().filter_map(parse));
        assert_eq!(signs, [Sign::Timeout(Duration::from_secs(2)), Sign::Extend(Duration::from_millis(5))]);
    }
}
