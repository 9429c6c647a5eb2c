//! The orders that each bot of a route must send, and a timer that is exact enough to send them when they are
//! due.

use std::io;
use std::os::fd::OwnedFd;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ::tests::desk::TIMEOUT;
use anyhow::Result;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Bots of a steady load, each with at most one order in flight. The leader has as many connections for
/// orders to the exchange.
pub(super) const STEADY_BOTS: usize = 32;

/// The symbols of the desk. There are several, because the exchange port authorises the orders of one symbol
/// one after the other.
pub(super) const SYMBOLS: [&str; 4] = ["A0003USDT", "A0004USDT", "A0005USDT", "A0006USDT"];

pub(super) const QUANTITY: &str = "0.1";

/// Time after the end of a steady load in which bots that are late still send. It bounds the length of a load
/// that a route cannot carry.
const OVERTIME: Duration = Duration::from_secs(1);

pub(super) struct Schedule {
    /// The orders of each bot, in the order of their times.
    pub(super) bots: Vec<Vec<Trade>>,
    /// No order is sent after this time.
    pub(super) deadline: SystemTime,
}

/// An order that is filled at once.
#[derive(Clone, Copy)]
pub(super) struct Trade {
    pub(super) due: SystemTime,
    pub(super) buys: bool,
    bot: usize,
}

/// A timer of the kernel. Those of tokio fire up to 2 ms late. That would be added to the time of every
/// route, and move all ratios towards 1.
pub(super) struct Timer(AsyncFd<OwnedFd>);

impl Schedule {
    /// Returns one order that is due now.
    pub(super) fn single(buys: bool) -> Self {
        let due = SystemTime::now();
        Self { bots: vec![vec![Trade { due, buys, bot: 0 }]], deadline: due + TIMEOUT }
    }

    /// Returns evenly spaced orders, which go to the bots in turn. Each bot buys and sells in turn, so that
    /// no balance runs out.
    pub(super) fn steady(start: SystemTime, per_second: u32, seconds: u32) -> Self {
        let mut bots = vec![Vec::<Trade>::new(); STEADY_BOTS];
        for number in 0..per_second * seconds {
            let due = start + Duration::from_secs(number.into()) / per_second;
            let bot = number as usize % STEADY_BOTS;
            let buys = bots[bot].len().is_multiple_of(2);
            bots[bot].push(Trade { due, buys, bot });
        }
        Self { bots, deadline: start + Duration::from_secs(seconds.into()) + OVERTIME }
    }
}

impl Trade {
    pub(super) fn symbol(self) -> &'static str {
        SYMBOLS[self.bot % SYMBOLS.len()]
    }

    pub(super) fn side(self) -> &'static str {
        if self.buys { "BUY" } else { "SELL" }
    }

    /// Returns the limit price in cents. The market is at 100.
    ///
    /// Each bot has prices of its own. The tap recognises an order by them, because its ids differ from route
    /// to route.
    pub(super) fn cents(self) -> usize {
        self.bot + if self.buys { 10_500 } else { 9_500 }
    }

    pub(super) fn price(self) -> String {
        format!("{}.{:02}", self.cents() / 100, self.cents() % 100)
    }
}

impl Timer {
    #[expect(deprecated, reason = "its replacement is unsafe, and this descriptor is owned")]
    pub(super) fn new() -> Result<Self> {
        let timer = timerfd_create(TimerfdClockId::Realtime, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        Ok(Self(AsyncFd::new(timer)?))
    }

    pub(super) async fn wait_until(&self, time: SystemTime) -> Result<()> {
        if time <= SystemTime::now() {
            return Ok(());
        }

        let it_value = Timespec::try_from(time.duration_since(UNIX_EPOCH)?)?;
        let once = Itimerspec { it_interval: Timespec::default(), it_value };
        timerfd_settime(self.0.get_ref(), TimerfdTimerFlags::ABSTIME, &once)?;

        self.0.async_io(Interest::READABLE, read_expirations).await?;
        Ok(())
    }
}

/// Fails with `WouldBlock` until the timer has fired.
fn read_expirations(timer: &OwnedFd) -> io::Result<usize> {
    let mut expirations = [0_u8; 8];
    Ok(rustix::io::read(timer, &mut expirations)?)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn steady_orders_are_evenly_spaced() {
        let schedule = Schedule::steady(UNIX_EPOCH, 200, 2);
        let times = BTreeSet::from_iter(schedule.bots.iter().flatten().map(|trade| trade.due));
        assert!(times.into_iter().eq((0..400).map(|number| UNIX_EPOCH + Duration::from_millis(5 * number))));
    }

    #[test]
    fn each_bot_has_its_own_prices() {
        let schedule = Schedule::steady(UNIX_EPOCH, 200, 1);
        let prices = BTreeSet::from_iter(schedule.bots.iter().flatten().map(|trade| trade.price()));
        assert_eq!(prices.len(), 2 * STEADY_BOTS);
        assert_eq!([schedule.bots[7][0].price(), schedule.bots[7][1].price()], ["105.07", "95.07"]);
    }

    #[tokio::test]
    async fn timer_never_fires_early() {
        let timer = Timer::new().unwrap();
        for _ in 0..3 {
            let due = SystemTime::now() + Duration::from_millis(2);
            timer.wait_until(due).await.unwrap();
            assert!(SystemTime::now() >= due);
        }
    }
}
