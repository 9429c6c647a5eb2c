//! The clock of leases. Changes of the wall clock do not affect it, and it continues in suspend.

use std::ops::{Add, Sub};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::limits::CLOCK_CHECK_INTERVAL;

const NS_PER_SECOND: u64 = 1_000_000_000;

#[cfg(not(target_vendor = "apple"))]
const CLOCK: ClockId = ClockId::Boottime;
/// Apple's monotonic clock continues in suspend.
#[cfg(target_vendor = "apple")]
const CLOCK: ClockId = ClockId::Monotonic;

/// A timestamp on CLOCK_BOOTTIME. Unlike `Instant`, it continues while the machine is suspended, as a lease
/// does. It is the same in every process of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BootTime(u64);

impl BootTime {
    /// Returns the current time.
    pub fn now() -> Self {
        let now = clock_gettime(CLOCK);
        let part = |part: i64| u64::try_from(part).expect("the clock counts from boot");
        Self(part(now.tv_sec) * NS_PER_SECOND + part(now.tv_nsec))
    }

    /// Returns the time from here to `later`, or zero if `later` is not later.
    pub fn until(self, later: Self) -> Duration {
        Duration::from_nanos(later.0.saturating_sub(self.0))
    }

    /// Returns the nanoseconds since boot.
    pub fn as_nanos(self) -> u64 {
        self.0
    }

    /// Waits until this time. After a suspend it returns at most [`CLOCK_CHECK_INTERVAL`] late.
    pub(crate) async fn reached(self) {
        while Self::now() < self {
            sleep(Self::now().until(self).min(CLOCK_CHECK_INTERVAL)).await;
        }
    }
}

impl Add<Duration> for BootTime {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(nanos(duration)))
    }
}

impl Sub<Duration> for BootTime {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(nanos(duration)))
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
