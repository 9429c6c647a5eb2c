//! The thresholds of the diagnosis, each with its reason. None can be configured.

use std::time::Duration;

const HOUR_MS: i64 = 60 * 60 * 1000;
pub(crate) const DAY_MS: i64 = 24 * HOUR_MS;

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

/// A disk that is full in so many days or fewer is a warning: a larger one must be ordered and mounted.
pub const DISK_WARNING_DAYS: u64 = 14;

/// Days over which the rate of a disk is measured. Whole weeks give weekends their share.
pub const DISK_DAYS_MAX: usize = 14;

/// Days with the largest loss, and days with the largest gain, that are capped. A burst across midnight
/// touches two.
pub const DISK_OUTLIER_DAYS: usize = 2;

/// Days that a rate needs: one must remain beside the capped ones.
pub const DISK_DAYS_MIN: usize = 2 * DISK_OUTLIER_DAYS + 1;

/// Crashes beyond each node's first from which they are a problem: three of one node, or two each of two.
pub const CRASH_REPEATS_MIN: usize = 2;

/// Time without a crash after which a node's crashes are forgotten. If the leader crashes once an hour, each
/// of five nodes does so every five hours.
pub const CRASH_QUIET_TIME: Duration = Duration::from_secs(6 * 60 * 60);

/// Short outages of an exchange, or drops of its event stream, from which they are a problem.
pub const FAILURES_MIN: usize = 4;

/// Time without such a failure after which an exchange's failures are forgotten. Binance's daily disconnect
/// and a rare short outage never add up.
pub const FAILURE_QUIET_TIME: Duration = Duration::from_secs(15 * 60);

/// Failures of an exchange within this time count as one: a single outage can drop a stream several times.
pub const FAILURE_SPACING_MS: u64 = 5_000;

/// Longest outage of an exchange that counts as short. A longer one is notified by itself: after 10 s, and
/// the rounds in which its start and its end are noticed.
pub const SHORT_OUTAGE_MS_MAX: u64 = 15_000;

/// Times that a series of crashes or failures keeps. Every status carries them.
pub const SERIES_LENGTH_MAX: usize = 100;

/// Age above which the last backup is stale: the objective for data loss. The timers of set-up run hourly.
pub const BACKUP_AGE_MS_MAX: i64 = 2 * HOUR_MS;

/// The same at most for a cluster with a schedule of its own, which is allowed twice its last interval. A
/// daily backup fits, and a long gap does not hide the next one.
pub const SCHEDULED_BACKUP_AGE_MS_MAX: i64 = 2 * DAY_MS;

/// Age above which a drill is overdue. Two runs of the monthly timer are up to 35 days and 2 hours apart.
pub const DRILL_AGE_MS_MAX: i64 = 36 * DAY_MS;

/// Longest life of a token that is meant to expire, such as an operator's for one shift: a day, with room for
/// the difference between two clocks.
pub const SHORT_TOKEN_LIFE_MS_MAX: i64 = 25 * HOUR_MS;

/// Time before its expiry from which a token in use is a warning. A rotation restarts the bots, which must be
/// planned.
pub const TOKEN_WARNING_MS: i64 = 14 * DAY_MS;

/// A token with a shorter life is a warning in the last of so many parts of it, and so never while it is new.
pub const TOKEN_LIFE_PARTS: i64 = 3;

/// A token is critical in the last of so many parts of its warning: for two days at most.
pub const TOKEN_WARNING_PARTS: i64 = 7;

/// Time after its last use for which a token counts as in use. It covers a monthly timer.
pub const TOKEN_IDLE_MS_MAX: i64 = DRILL_AGE_MS_MAX;

/// The same for a token that was in use beside a later one of its user. It covers an hourly timer.
pub const SUCCEEDED_TOKEN_IDLE_MS_MAX: i64 = 2 * HOUR_MS;
