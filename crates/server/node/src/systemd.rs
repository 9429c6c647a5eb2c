//! Reports the state of a node to systemd (`Type=notify`): recovery, readiness, role, watchdog and stop.
//!
//! Without `NOTIFY_SOCKET` in the environment, as under `tenure dev`, it does nothing. A report that cannot
//! be sent is logged and never stops the node: systemd then acts on its own timeouts.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use consensus::{Replica, Role, Status};
use sd_notify::NotifyState;

use crate::outbox::Outbox;

/// Interval at which the progress of a recovery is checked.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Bytes that a recovery must read or write between two checks to count as progress. Log lines and the check
/// itself need less.
const PROGRESS_BYTES_MIN: u64 = 64 << 10;

/// Time that a recovery gets from its last progress on. It must cover the phases that only compute, such as
/// decoding a snapshot.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);

/// Pause after which the role is compared again. Most changes are noticed at once; the loss of the quorum is
/// not.
const ROLE_INTERVAL: Duration = Duration::from_secs(1);

fn is_supervised() -> bool {
    std::env::var_os("NOTIFY_SOCKET").is_some()
}

static REPORTS: Outbox<String> = Outbox::new();

/// Starts the thread that sends the reports: the socket blocks while systemd does not read it.
pub(crate) fn start() -> io::Result<()> {
    if !is_supervised() {
        return Ok(());
    }
    REPORTS.start("systemd", |reports| {
        let mut lost = 0;
        for report in reports {
            if let Err(error) = sd_notify::notify(&[NotifyState::Custom(report.as_str())]) {
                tracing::warn!(%error, "systemd cannot be notified");
                lost += 1;
            }
        }
        lost
    })
}

/// Gives the queued reports a moment before the process ends.
pub(crate) fn flush() {
    REPORTS.flush();
}

fn notify(state: &[NotifyState]) {
    if is_supervised() {
        REPORTS.send(Vec::from_iter(state.iter().map(ToString::to_string)).join("\n"));
    }
}

/// Extends the start timeout while the node recovers and makes progress. Ends when it is dropped.
pub(crate) struct Recovering(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl Recovering {
    /// Starts a thread, because the recovery occupies this one.
    pub(crate) fn begin() -> io::Result<Self> {
        if !is_supervised() {
            return Ok(Self(None));
        }
        notify(&[NotifyState::Status("recovering its data")]);

        // Nothing is ever sent on this channel: dropping its sender ends the thread.
        let (running, ended) = mpsc::channel();
        let watch = move || {
            let mut progress = Progress { bytes: transferred_bytes() };
            while ended.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if progress.has_advanced(transferred_bytes()) {
                    let timeout_us = u32::try_from(PROGRESS_TIMEOUT.as_micros()).unwrap_or(u32::MAX);
                    notify(&[NotifyState::ExtendTimeoutUsec(timeout_us)]);
                }
            }
        };
        let thread = std::thread::Builder::new().name("recovery progress".into()).spawn(watch)?;
        Ok(Self(Some((running, thread))))
    }
}

impl Drop for Recovering {
    fn drop(&mut self) {
        if let Some((running, thread)) = self.0.take() {
            drop(running);
            // A panic of the thread has ended the process.
            let _ = thread.join();
        }
    }
}

/// Bytes that the recovery had transferred at the last check.
struct Progress {
    bytes: u64,
}

impl Progress {
    /// Records the current count, and returns whether it has grown enough since the last call.
    fn has_advanced(&mut self, bytes: u64) -> bool {
        let has_advanced = bytes >= self.bytes.saturating_add(PROGRESS_BYTES_MIN);
        // Small transfers do not add up: a recovery that only logs makes no progress.
        self.bytes = bytes;
        has_advanced
    }
}

/// Returns the bytes that this process has read and written, or 0 if the kernel does not count them.
fn transferred_bytes() -> u64 {
    let counters = std::fs::read_to_string("/proc/self/io").unwrap_or_default();
    let counter = |line: &str| -> Option<u64> {
        let (name, count) = line.split_once(": ")?;
        if matches!(name, "rchar" | "wchar") { count.parse().ok() } else { None }
    };
    counters.lines().filter_map(counter).sum()
}

/// Reports that the node is ready. Its ports answer, whether it belongs to a cluster or not.
pub(crate) fn ready(replica: &Replica) {
    if is_supervised() {
        notify(&[NotifyState::Ready, NotifyState::Status(&describe(&replica.status()))]);
    }
}

/// Reports each change of the node's role, as text for `systemctl status`. Never ends.
pub(crate) async fn report_role(replica: &Replica) {
    if !is_supervised() {
        return std::future::pending().await;
    }
    let mut role_watch = replica.watch_role();
    let mut reported = String::new();
    loop {
        let role = describe(&replica.status());
        if role != reported {
            notify(&[NotifyState::Status(&role)]);
            reported = role;
        }
        // The result does not matter: either way the role is compared again.
        let _ = tokio::time::timeout(ROLE_INTERVAL, role_watch.changed()).await;
    }
}

/// Reports that a planned stop has begun.
pub(crate) fn stopping() {
    notify(&[NotifyState::Stopping, NotifyState::Status("draining")]);
}

/// Returns the role of a node in one line. A fault, or the lack of a cluster, takes its place.
fn describe(status: &Status) -> String {
    let Status { node, term, .. } = status;
    if let Some(fault) = &status.fault {
        return format!("out of service: {fault}");
    }
    if status.cluster_id.is_none() {
        return "waiting for tenure init".into();
    }

    let role = match status.leader {
        Some(leader) if leader == *node && status.connected => format!("leader, term {term}"),
        Some(leader) if leader != *node && status.connected => {
            let role = if status.role == Role::Learner { "learner" } else { "follower" };
            format!("{role} of node {leader}, term {term}")
        }
        _ => format!("waiting for a quorum, term {term}"),
    };
    if status.draining { format!("draining, {role}") } else { role }
}

/// Sends heartbeats to systemd's watchdog (`WatchdogSec=`).
pub(crate) struct Heartbeat {
    /// None: the watchdog is off.
    interval: Option<Duration>,
    sent: Option<Instant>,
}

impl Heartbeat {
    pub(crate) fn from_environment() -> Self {
        // Three heartbeats fit into the timeout, so that one that comes late does no harm.
        Self { interval: sd_notify::watchdog_enabled().map(|timeout| timeout / 3), sent: None }
    }

    /// Sends a heartbeat if the last one is old enough. Call it only while the main thread works.
    pub(crate) fn beat(&mut self) {
        let Some(interval) = self.interval else { return };
        if self.sent.is_none_or(|sent| sent.elapsed() >= interval) {
            notify(&[NotifyState::Watchdog]);
            self.sent = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use consensus::Fault;
    use domain::NodeId;

    use super::*;
    use crate::metrics::tests::leader;

    fn follower() -> Status {
        Status { cluster_id: Some([1; 16]), role: Role::Follower, leader: Some(NodeId(2)), ..leader() }
    }

    #[test]
    fn status_text_names_role_and_term() {
        assert_eq!(describe(&follower()), "follower of node 2, term 7");
        let learner = Status { role: Role::Learner, ..follower() };
        assert_eq!(describe(&learner), "learner of node 2, term 7");
        let leader = Status { role: Role::Leader, leader: Some(NodeId(1)), ..follower() };
        assert_eq!(describe(&leader), "leader, term 7");
        assert_eq!(describe(&Status { draining: true, ..leader.clone() }), "draining, leader, term 7");
        for alone in [Status { connected: false, ..leader }, Status { leader: None, ..follower() }] {
            assert_eq!(describe(&alone), "waiting for a quorum, term 7");
        }
        assert_eq!(describe(&Status { cluster_id: None, ..follower() }), "waiting for tenure init");
        let removed = Status { fault: Some(Fault::Removed), ..follower() };
        assert!(describe(&removed).starts_with("out of service: "));
    }

    #[test]
    fn recovery_without_transfers_makes_no_progress() {
        let mut progress = Progress { bytes: 0 };
        assert!(progress.has_advanced(PROGRESS_BYTES_MIN));
        assert!(!progress.has_advanced(PROGRESS_BYTES_MIN), "frozen");
        for log_line in 1..=1000 {
            assert!(!progress.has_advanced(PROGRESS_BYTES_MIN + 200 * log_line), "only log lines");
        }
        assert!(progress.has_advanced(PROGRESS_BYTES_MIN * 10));
    }

    #[test]
    fn transferred_bytes_grow_with_reads() {
        let before = transferred_bytes();
        std::fs::read("/proc/self/exe").expect("the test program is readable");
        assert!(Progress { bytes: before }.has_advanced(transferred_bytes()));
    }
}
