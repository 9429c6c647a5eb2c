//! Authorisation of an order: who may send it to its venue, and until when.

use crate::digest::Hasher;
use crate::{LogTime, Serial};

/// An *authorisation* is the log's record that an order may be sent to its venue, once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Authorization {
    pub serial: Serial,
    pub term: u64,
    pub at: LogTime,
    pub sender: Sender,
    /// Wall clock time in milliseconds since 1970, by the clock of the leader that proposed it. The sender
    /// signs it.
    pub wall_ms: i64,
    /// The receive *window*: how long after `wall_ms` the venue accepts the order. Binance calls it
    /// `recvWindow`.
    pub window_ms: u64,
}

/// Sender of an order to its venue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sender {
    /// The node that leads in the term of the authorisation.
    Cluster = 0,
    /// The bot that was authorised.
    Bot = 1,
}

impl Authorization {
    /// Returns the time by the venue's clock after which the venue no longer accepts the order, in
    /// milliseconds since 1970.
    pub fn not_after_ms(&self) -> i64 {
        self.wall_ms.saturating_add_unsigned(self.window_ms)
    }

    /// Adds every field to the digest of the order, the hash by which nodes compare their states.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { serial, term, at, sender, wall_ms, window_ms } = *self;
        hasher.u64(serial.0).u64(term).u64(at.as_ns()).u64(sender as u64);
        hasher.i64(wall_ms).u64(window_ms);
    }
}
