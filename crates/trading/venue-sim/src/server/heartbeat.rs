//! The heartbeat of a WebSocket connection: sends pings and detects a client that no longer answers them.
//!
//! Each connection has one, and the connection of a silent client is closed. Example: with a timeout of 60 s,
//! a ping goes out every 20 s, and the connection closes 60 s after the first ping without a pong.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::engine::Product;
use crate::limits::{FUTURES_PING_INTERVAL, FUTURES_PONG_TIMEOUT, PING_INTERVAL, PONG_TIMEOUT_MS};

/// The next action on the connection.
pub(super) enum HeartbeatAction {
    /// Sends a ping with this payload.
    Ping(String),
    /// Closes the connection, because a ping has timed out.
    Silence,
}

/// The state of the pings. As at Binance, a pong counts only if it has the payload of a ping.
pub(super) struct Heartbeat {
    product: Product,
    /// The timeout of a ping. It can change while the connection is open.
    timeout: watch::Receiver<Duration>,
    next: Instant,
    pings: u64,
    /// Pings without an answer, oldest first, with the time of sending.
    unanswered: VecDeque<(u64, Instant)>,
}

impl Heartbeat {
    pub(super) fn new(product: Product, timeout: watch::Receiver<Duration>) -> Heartbeat {
        let next = Instant::now() + Pace::of(product, *timeout.borrow()).interval;
        Heartbeat { product, timeout, next, pings: 0, unanswered: VecDeque::new() }
    }

    pub(super) fn timeout(&self) -> Duration {
        Pace::of(self.product, *self.timeout.borrow()).timeout
    }

    /// Waits for the next action. Cancel-safe: dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> HeartbeatAction {
        loop {
            let Pace { interval, timeout } = Pace::of(self.product, *self.timeout.borrow_and_update());

            // A shorter timeout also shortens the wait for the next ping.
            self.next = self.next.min(Instant::now() + interval);

            // The oldest unanswered ping times out first. Without one, that arm is disabled.
            let deadline = self.unanswered.front().map(|(_, sent)| *sent + timeout);
            tokio::select! {
                biased;
                Ok(()) = self.timeout.changed() => {}
                () = sleep_until(deadline.unwrap_or(self.next)), if deadline.is_some() => return HeartbeatAction::Silence,
                () = sleep_until(self.next) => return HeartbeatAction::Ping(self.ping(interval)),
            }
        }
    }

    /// Records a ping as sent, schedules the next one, and returns its payload: the ping's number.
    fn ping(&mut self, interval: Duration) -> String {
        let now = Instant::now();
        self.next = now + interval;
        self.pings += 1;
        self.unanswered.push_back((self.pings, now));
        self.pings.to_string()
    }

    /// Records a pong. It also answers all earlier pings.
    pub(super) fn pong(&mut self, payload: &[u8]) {
        let answered = std::str::from_utf8(payload).ok().and_then(|payload| payload.parse::<u64>().ok());
        if let Some(answered) = answered.filter(|answered| *answered <= self.pings) {
            self.unanswered.retain(|(ping, _)| *ping > answered);
        }
    }
}

/// The interval and the timeout of pings.
struct Pace {
    interval: Duration,
    timeout: Duration,
}

impl Pace {
    /// Returns Binance's values for a product, unless a test has set another timeout. Three pings fit into
    /// every timeout.
    fn of(product: Product, timeout: Duration) -> Pace {
        let is_default = timeout == Duration::from_millis(PONG_TIMEOUT_MS.into());
        if product == Product::Futures && is_default {
            return Pace { interval: FUTURES_PING_INTERVAL, timeout: FUTURES_PONG_TIMEOUT };
        }
        Pace { interval: PING_INTERVAL.min(timeout / 3), timeout }
    }
}
