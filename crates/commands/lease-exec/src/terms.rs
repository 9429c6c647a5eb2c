//! Deadlines of `lease exec`: when the program is stopped and killed. Without I/O; the time is an argument.
//!
//! Example with a TTL of 10 s, counted from the time at which the request was sent: SIGTERM after 6.98 s,
//! SIGKILL after 8.98 s.
//!
//! The keeper computes them after the grant and after each renewal, and sends them to the guard. If no
//! renewal succeeds before SIGTERM is due, the lease counts as lost, and the keeper stops the program.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tenure_client::{BootTime, LeaseOptions};

/// Fraction of the TTL between SIGKILL and the guaranteed end of the lease, for scheduling and for the time
/// that killing takes. The shortest TTL leaves 100 ms, which a busy machine may need.
const SLACK_PER: u32 = 10;
const SLACK_MAX: Duration = Duration::from_secs(1);

/// Fraction of the TTL between SIGTERM and SIGKILL.
const GRACE_PER: u32 = 5;
const GRACE_MAX: Duration = Duration::from_secs(10);

/// The TTL of a lease, and the durations derived from it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terms {
    ttl: Duration,
}

/// The deadlines of a program after one grant or renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deadlines {
    /// Time of SIGTERM, unless the lease is renewed before.
    pub stop_at: BootTime,
    /// Time of SIGKILL.
    pub kill_at: BootTime,
    /// Time from SIGTERM to SIGKILL when the program is stopped early.
    pub grace: Duration,
    /// Time from SIGKILL to the guaranteed end of the lease.
    pub slack: Duration,
}

impl Deadlines {
    /// Returns the time of SIGKILL for a program that is stopped now.
    pub(crate) fn killed_if_stopped(&self, now: BootTime) -> BootTime {
        self.kill_at.min(now + self.grace)
    }
}

impl Terms {
    pub(crate) fn of(ttl: Duration) -> Self {
        Self { ttl }
    }

    /// Returns the lease to acquire. Its validity ends when SIGTERM is due.
    pub(crate) fn lease(self, name: &str, holder: &str) -> LeaseOptions {
        LeaseOptions::new(name, holder, self.ttl).with_margin(self.grace() + self.slack())
    }

    /// Returns the deadlines for such a lease that is valid until `stop_at`.
    pub(crate) fn leash(self, stop_at: BootTime) -> Deadlines {
        Deadlines { stop_at, kill_at: stop_at + self.grace(), grace: self.grace(), slack: self.slack() }
    }

    fn grace(self) -> Duration {
        (self.ttl / GRACE_PER).min(GRACE_MAX)
    }

    fn slack(self) -> Duration {
        (self.ttl / SLACK_PER).min(SLACK_MAX)
    }
}

#[cfg(test)]
impl Terms {
    /// Returns the deadlines after a grant or renewal whose request was sent at `sent`.
    pub(crate) fn leash_of_request(self, sent: BootTime) -> Deadlines {
        self.leash(sent + self.lease("desk", "bot").validity())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEN: Duration = Duration::from_secs(10);

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Returns a fixed timestamp, independent of the machine's clock.
    fn start() -> BootTime {
        serde_json::from_str("5000000000000").unwrap()
    }

    #[test]
    fn ten_second_lease_has_expected_deadlines() {
        let leash = Terms::of(TEN).leash_of_request(start());
        // 10 s, less 20 ms for clock drift, 1 s of slack and 2 s of grace.
        assert_eq!(leash.stop_at, start() + ms(6980));
        assert_eq!(leash.kill_at, start() + ms(8980));
        assert_eq!((leash.grace, leash.slack), (ms(2000), ms(1000)));
    }

    #[test]
    fn program_is_killed_before_lease_expires() {
        let lengths = [1, 2, 3, 10, 59, 600, 86_400, 30 * 86_400].map(Duration::from_secs);
        for ttl in lengths {
            let leash = Terms::of(ttl).leash_of_request(start());
            let promised = start() + (ttl - ttl / 1000);
            // Also on a clock that is slow by one part in two thousand.
            let slowest = start().until(leash.kill_at) + start().until(leash.kill_at) / 2000;
            assert!(start() + slowest + ms(90) <= promised, "{ttl:?}: {leash:?}");
            assert!(leash.kill_at + leash.slack <= promised, "{ttl:?}");
            assert_eq!(leash.stop_at + leash.grace, leash.kill_at, "{ttl:?}");
            // The first renewal, a failover and more attempts fit in before.
            assert!(leash.stop_at > start() + ttl * 2 / 3, "{ttl:?}: {leash:?}");
        }
    }
}
