//! Signals to stop or reload, from a supervisor or a terminal.
//!
//! The keeper waits for them from its start on. Before the program runs they end `lease exec` with exit code
//! 75, and later they are forwarded to the program. The guard catches and ignores them. If a handler cannot
//! be installed, the program is not started.

use std::io;

use futures_util::FutureExt;
use rustix::process::Signal;
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};

/// Receives SIGTERM, SIGINT and SIGHUP. After [`StopSignals::listen`] none of them ends this process any
/// more.
pub struct StopSignals {
    terminate: Stream,
    interrupt: Stream,
    hangup: Stream,
}

impl StopSignals {
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.terminate.recv() => Signal::TERM,
            _ = self.interrupt.recv() => Signal::INT,
            _ = self.hangup.recv() => Signal::HUP,
        }
    }

    /// Returns a signal that has already arrived.
    pub async fn arrived(&mut self) -> Option<Signal> {
        // The runtime checks for signals only when the task yields.
        tokio::task::yield_now().await;
        self.next().now_or_never()
    }
}
