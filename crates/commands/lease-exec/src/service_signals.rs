//! Signals that only the program gives a meaning, such as that of a log rotation. They never end `lease
//! exec`.

use std::io;

use futures_util::FutureExt;
use rustix::process::Signal;
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};

/// Receives SIGUSR1, SIGUSR2 and SIGQUIT.
pub(crate) struct ServiceSignals {
    user_1: Stream,
    user_2: Stream,
    quit: Stream,
}

impl ServiceSignals {
    pub(crate) const ALL: [Signal; 3] = [Signal::USR1, Signal::USR2, Signal::QUIT];

    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self {
            user_1: signal(SignalKind::user_defined1())?,
            user_2: signal(SignalKind::user_defined2())?,
            quit: signal(SignalKind::quit())?,
        })
    }

    pub(crate) async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.user_1.recv() => Signal::USR1,
            _ = self.user_2.recv() => Signal::USR2,
            _ = self.quit.recv() => Signal::QUIT,
        }
    }

    /// Drops the signals that have arrived. One from the time as a standby would kill a program that starts.
    pub(crate) fn discard(&mut self) {
        while self.next().now_or_never().is_some() {}
    }
}
