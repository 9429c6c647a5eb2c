//! The thresholds of the diagnosis, each with its reason. None can be configured.

use std::time::Duration;

/// Timeout of a node's quorum round. With the time that it needs to answer, a diagnosis takes less than two
/// seconds.
pub const QUORUM_WAIT: Duration = Duration::from_secs(1);

/// Replication lag in log entries above which a follower is a problem.
pub const LAG_MAX: u64 = 10_000;

/// Clock difference from an exchange above which the node's time service is probably not working.
pub const EXCHANGE_CLOCK_DIFFERENCE_MAX_MS: u64 = 500;

/// Maximum number of symbols that one problem names. `tenure reconcile status` lists all.
pub const SYMBOLS_NAMED_MAX: usize = 10;

/// Maximum number of obstacles in the verdict of one account. A desk can have thousands of switches.
pub const OBSTACLES_MAX: usize = 32;

/// A certificate with fewer days left is a warning: a renewal by another team can take weeks.
pub const CERTIFICATE_WARNING_DAYS: u64 = 30;

/// A certificate with fewer days left is critical.
pub const CERTIFICATE_CRITICAL_DAYS: u64 = 7;

/// Share of its capacity from which the size of the state is a problem.
pub(crate) const MEMORY_WARNING_PERCENT: u64 = 80;
