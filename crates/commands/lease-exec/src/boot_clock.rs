//! A timer on CLOCK_BOOTTIME, the clock of `BootTime`. It continues in suspend, as the lease does.
//!
//! If the kernel refuses a timer, `lease exec` ends with an error, and the program with it.

use std::io;
use std::os::fd::OwnedFd;

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use tenure_client::BootTime;
use tokio::io::unix::AsyncFd;

const NS_PER_SECOND: u64 = 1_000_000_000;

/// A timer that also fires when its time passed during suspend. The timers of the runtime stand still then.
pub(crate) struct BootTimer(AsyncFd<OwnedFd>);

impl BootTimer {
    #[expect(
        deprecated,
        reason = "what replaced it is unsafe, for the sake of types that do not own what they name"
    )]
    pub(crate) fn new() -> io::Result<Self> {
        let timer = timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        Ok(Self(AsyncFd::new(timer)?))
    }

    /// Sets the only time at which the timer fires. It fires at once if that time has passed.
    pub(crate) fn set(&self, at: BootTime) -> io::Result<()> {
        let part = |part: u64| i64::try_from(part).unwrap_or(i64::MAX);
        // Zero would disable the timer.
        let at = at.as_nanos().max(1);
        let it_value = Timespec { tv_sec: part(at / NS_PER_SECOND), tv_nsec: part(at % NS_PER_SECOND) };
        let it_interval = Timespec { tv_sec: 0, tv_nsec: 0 };
        timerfd_settime(self.0.get_ref(), TimerfdTimerFlags::ABSTIME, &Itimerspec { it_interval, it_value })?;
        Ok(())
    }

    /// Waits until the timer fires.
    pub(crate) async fn expired(&self) -> io::Result<()> {
        loop {
            let mut ready = self.0.readable().await?;
            let read = ready.try_io(|timer| {
                let mut expirations = [0; 8];
                Ok(rustix::io::read(timer.get_ref(), &mut expirations)?)
            });
            // On an error the timer was set again after it had fired.
            if let Ok(read) = read {
                return read.map(drop);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn alarm_fires_at_last_set_time() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let alarm = BootTimer::new().unwrap();
            let start = BootTime::now();
            // Set a past time, then a future one: the first must not fire any more.
            alarm.set(start - Duration::from_secs(1)).unwrap();
            alarm.expired().await.unwrap();
            alarm.set(start - Duration::from_secs(1)).unwrap();
            alarm.set(start + Duration::from_millis(50)).unwrap();
            alarm.expired().await.unwrap();
            assert!(BootTime::now() >= start + Duration::from_millis(50));
        });
    }
}
