//! [`LogTime`], and the timestamps by which a leader advances it.
//!
//! A leader reads the log time after it has applied the first entry of its term, starts a monotonic
//! stopwatch, and gives each entry a timestamp. Log time therefore never runs backwards and never jumps with
//! a wall clock. It stands still while there is no leader: a failover of 2 s extends every lease by 2 s and
//! never shortens one.
//!
//! `State::apply` advances it with each entry. If the leader has lost its term before an entry is committed,
//! the commands in the entry are refused, and the router sends them again.

use std::fmt;

/// *Log time* is the clock by which leases and keys expire, in nanoseconds since the cluster's first leader.
/// The timestamps of log entries set it, so a lease expires at the same entry on every node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogTime(u64);

const NS_PER_MS: u64 = 1_000_000;

impl LogTime {
    pub const ZERO: Self = Self(0);
    pub const MAX: Self = Self(u64::MAX);

    pub const fn from_ns(ns: u64) -> Self {
        Self(ns)
    }

    pub const fn from_ms(ms: u64) -> Self {
        Self(ms.saturating_mul(NS_PER_MS))
    }

    pub const fn as_ns(self) -> u64 {
        self.0
    }

    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms.saturating_mul(NS_PER_MS)))
    }

    #[must_use]
    pub const fn minus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_sub(ms.saturating_mul(NS_PER_MS)))
    }

    #[must_use]
    pub const fn plus_ns(self, ns: u64) -> Self {
        Self(self.0.saturating_add(ns))
    }

    /// Returns the milliseconds from `now` to this instant, rounded up: a held lease never shows 0, and a
    /// client overestimates its remaining time by less than 1 ms.
    pub const fn remaining_ms(self, now: Self) -> u64 {
        self.0.saturating_sub(now.0).div_ceil(NS_PER_MS)
    }
}

/// Wall time at log time zero, computed from one reading of both clocks by a leader. It converts a log time
/// to a wall time, as for the age of a price. Keys expire by log time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WallClockOffset(i64);

impl WallClockOffset {
    /// Computes it from simultaneous readings of both clocks. `wall_ns` is in nanoseconds since 1970.
    pub fn new(wall_ns: i64, time: LogTime) -> Self {
        Self(wall_ns.saturating_sub_unsigned(time.0))
    }

    pub const fn from_ns(ns: i64) -> Self {
        Self(ns)
    }

    pub const fn as_ns(self) -> i64 {
        self.0
    }

    /// Returns the wall time at this log time, in milliseconds since 1970. Rounds down, like the conversion
    /// of a wall-clock expiry to a TTL, so that both give the same millisecond.
    pub fn wall_ms(self, time: LogTime) -> i64 {
        self.0.saturating_add_unsigned(time.0).div_euclid(NS_PER_MS.cast_signed())
    }
}

/// Wall clock of the leader of a term, from the last command that contained it. It is valid only in its own
/// term, because log time stands still between two terms and wall time does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermClock {
    pub term: u64,
    pub wall_zero: WallClockOffset,
}

impl fmt::Display for LogTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:09}s", self.0 / 1_000_000_000, self.0 % 1_000_000_000)
    }
}

/// Timestamp of an entry: the term of the leader that set it, and the log time. If the term differs from that
/// of the entry, the leader had lost its leadership before the entry was committed, and the entry's commands
/// are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    pub term: u64,
    pub time: LogTime,
}

/// Position of a command in the log. `offset` counts the commands of one entry from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub index: u64,
    pub offset: u32,
    pub term: u64,
    pub stamp: Option<Stamp>,
}
