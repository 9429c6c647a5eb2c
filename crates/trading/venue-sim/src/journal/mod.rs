//! The write-ahead log of the simulated exchange. After a restart it restores orders, trades, income,
//! balances, positions with their settings, and countdowns, and keeps ids unique.
//!
//! A journal is a file of JSON lines. The first line names the format; each further one contains the state
//! that one command has changed. The line is appended before any client hears of the change, so that
//! everything that a client has seen survives a killed process. The journal is rewritten at each start, and
//! when it has grown long.
//!
//! It does not contain the market maker's orders, market trades and candles, requests in the ledger, faults,
//! settings, sessions, listen keys, and requests that have not reached the engine.

mod change;
mod format;

use std::io;

use thiserror::Error;

pub(crate) use change::{Change, Recorder};
pub(crate) use format::{Line, RestoredMarket, RestoredState};

use crate::engine::UnknownSymbol;
use crate::limits::JOURNAL_BYTES_MIN;
use crate::venue::{Options, Venue};

/// The storage of a journal: a file, or a substitute in tests.
pub trait Storage: Send {
    /// Returns the whole content; empty if there is none yet.
    fn read(&mut self) -> io::Result<Vec<u8>>;
    /// Appends bytes. After it returns, they survive the end of this process.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Replaces the whole content with `bytes`, or leaves it unchanged on an error.
    fn replace(&mut self, bytes: &[u8]) -> io::Result<()>;
}

/// The reason why an exchange cannot continue from a journal.
#[derive(Debug, Error)]
pub enum JournalError {
    #[error("cannot read or write the journal")]
    Storage(#[from] io::Error),
    #[error("the file is not a journal of a simulated exchange")]
    Foreign,
    #[error("the journal has version {0}; this program reads version {version}", version = format::VERSION)]
    Version(u64),
    #[error("the journal belongs to an exchange with other symbols: {0}")]
    Symbol(#[from] UnknownSymbol),
    #[error("line {line} of the journal is damaged: {reason}")]
    Damaged { line: usize, reason: String },
}

/// Writes the changes of a [`Venue`] to a storage.
pub struct Journal {
    storage: Box<dyn Storage>,
    bytes: usize,
    /// The size at which the journal is rewritten.
    bytes_max: usize,
}

impl Journal {
    /// Opens a journal and restores its exchange. An empty journal gives a new exchange.
    pub fn open(
        mut storage: Box<dyn Storage>,
        options: Options,
        now_ms: i64,
    ) -> Result<(Journal, Venue), JournalError> {
        let restored = RestoredState::read(&storage.read()?)?;
        let mut venue = Venue::resume(options, now_ms, &restored)?;
        venue.record();
        let mut journal = Journal { storage, bytes: 0, bytes_max: 0 };
        journal.rewrite(&mut venue)?;
        Ok((journal, venue))
    }

    /// Writes the changes since the last call. They must not reach a client before it returns, nor after an
    /// error. Rewrites the whole journal if it has grown too long, or if the control API has wiped or aged
    /// rows, which an appended line cannot express.
    pub fn append_changes(&mut self, venue: &mut Venue) -> io::Result<()> {
        if venue.take_needs_rewrite() {
            return self.rewrite(venue);
        }
        let Some(line) = venue.take_changes() else { return Ok(()) };
        let line = line.to_bytes();
        self.storage.append(&line)?;
        self.bytes += line.len();
        if self.bytes > self.bytes_max { self.rewrite(venue) } else { Ok(()) }
    }

    /// Replaces the journal with the complete current state, and sets the size at which that happens again.
    fn rewrite(&mut self, venue: &mut Venue) -> io::Result<()> {
        let mut bytes = format::header();
        venue.write_everything(&mut |line: &Line| bytes.extend(line.to_bytes()));
        self.storage.replace(&bytes)?;
        self.bytes = bytes.len();
        self.bytes_max = JOURNAL_BYTES_MIN.max(2 * bytes.len());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    /// The content, and the number of replacements.
    #[derive(Clone, Default)]
    struct Counting(Arc<Mutex<(Vec<u8>, usize)>>);

    impl Storage for Counting {
        fn read(&mut self) -> io::Result<Vec<u8>> {
            Ok(self.0.lock().0.clone())
        }

        fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
            self.0.lock().0.extend(bytes);
            Ok(())
        }

        fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
            let mut kept = self.0.lock();
            *kept = (bytes.to_vec(), kept.1 + 1);
            Ok(())
        }
    }

    /// Deposits make the journal grow beyond a lowered limit. It must then be short again, and restore the
    /// same balances.
    #[test]
    fn long_journal_is_rewritten() {
        let storage = Counting::default();
        let options = Options { quoting: None, ..Options::default() };
        let (mut journal, mut venue) = Journal::open(Box::new(storage.clone()), options.clone(), 0).unwrap();
        journal.bytes_max = journal.bytes + 10_000;

        // Opening the journal was the first replacement.
        while storage.0.lock().1 == 1 {
            venue.deposit(r#"{"asset": "BTC", "amount": "1"}"#).unwrap();
            journal.append_changes(&mut venue).unwrap();
        }
        assert!(journal.bytes < 10_000 && journal.bytes_max == JOURNAL_BYTES_MIN);
        let (_, resumed) = Journal::open(Box::new(storage), options, 0).unwrap();
        assert_eq!(resumed.ledger()["accounts"], venue.ledger()["accounts"]);
    }
}
