//! Limits and timeouts of this crate.

use std::time::Duration;

/// Timeout of a connection attempt.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// A connection whose other end vanished silently is noticed after the sum of these two.
pub(crate) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout of a call: 12 s, longer than a node waits for a leader and for an outcome.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(12);

/// Delay before the next node is asked as well. A node that knows the leader has answered by then, and a
/// frozen leader is replaced.
pub(crate) const HEDGE_AFTER: Duration = Duration::from_millis(500);

/// Pause before a repeated call goes to the nodes again, after each has failed it.
pub(crate) const REPEAT_PAUSE: Duration = Duration::from_millis(50);

/// Time for another node to confirm a quorum, after one was silent or has refused a call for lack of it.
pub(crate) const QUORUM_SEARCH: Duration = Duration::from_millis(500);

/// Time for the answer to a status request, beyond its quorum round.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// Timeout for opening a watch at a node. It allows for a quorum round and an election.
pub(crate) const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause after every node has failed.
pub(crate) const ROUND_PAUSE: Duration = Duration::from_millis(500);

/// The shortest TTL of a [`LeaseGuard`](crate::LeaseGuard): 1 s. A shorter one leaves no time to renew the
/// lease.
pub const TTL_MIN: Duration = Duration::from_secs(1);

/// Longest and shortest pause before a held lease is requested again. A node reports when it is free, but
/// that node may fail.
pub(crate) const ACQUIRE_PAUSE_MAX: Duration = Duration::from_secs(2);
pub(crate) const ACQUIRE_PAUSE_MIN: Duration = Duration::from_millis(20);

/// Time after which a standby announces itself at the next node too. A frozen node delays its take-over by
/// this much.
pub(crate) const STAND_BY_RETRY_AFTER: Duration = Duration::from_millis(100);

/// Longest wait for a deadline before the clock is read again. The timers of the runtime stand still in
/// suspend.
pub(crate) const CLOCK_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Time for which a node holds back its answer to the report of a holder, and so the interval of the reports.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Time after which a report goes to the next node too, and after which it fails. The nodes show the last one
/// for 6 s.
pub(crate) const REPORT_HEDGE_AFTER: Duration = Duration::from_millis(2500);
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(8);

/// Time for which the report of a hang can delay the release.
pub(crate) const HANG_REPORT_TIMEOUT: Duration = Duration::from_millis(300);

/// The shortest timeout of a watchdog: 1 s. A busy machine can stop any program for a shorter time.
pub const WATCHDOG_MIN: Duration = Duration::from_secs(1);
