//! History files of a repository, verified against the hash chain of a state.
//!
//! The state lists only the latest files. An older one is described by its own head, and the file after it
//! must continue its chain. A damaged file is an error; the others are still returned.
//!
//! The files are numbered from 1, and never change.

use bytes::Bytes;
use domain::{HistoryRecord, State};
use store::{History, SealedFile};

use crate::Error;
use crate::point::{ClusterId, history_name};
use crate::repository::Repository;

/// Content of a sealed history file.
#[derive(Clone, Debug)]
pub struct HistoryFile {
    /// Hash chain of the file before it; 0 for the first.
    pub previous: u128,
    pub bytes: Bytes,
}

/// File that was read, with the chain in its own head.
struct Decoded {
    head: SealedFile,
    bytes: Bytes,
    records: Vec<HistoryRecord>,
}

impl Repository {
    /// Returns the history files of a state, the oldest first.
    pub fn history<'a>(
        &'a self,
        id: ClusterId,
        state: &'a State,
    ) -> impl Iterator<Item = Result<HistoryFile, Error>> + 'a {
        (1..=state.history().sealed_count()).map(move |number| self.history_file(id, state, number))
    }

    /// Reads one history file, and verifies that it belongs to the history of `state`.
    fn history_file(&self, id: ClusterId, state: &State, number: u64) -> Result<HistoryFile, Error> {
        let Decoded { head, bytes, records } = self.decode_history(id, number)?;

        // The state lists only the latest files. For an older one, only the number in its head can be
        // compared.
        let listed = state.history().sealed_file(number);
        let is_other =
            listed.is_some_and(|listed| (listed.chain, listed.records) != (head.chain, head.records));
        if is_other || head.number != number {
            return Err(self.damaged_history(id, number, "it belongs to another history"));
        }

        // The chain of a file is computed from its records and the chain of the file before it.
        let previous = match state.history().sealed_file(number - 1) {
            Some(previous) => previous.chain,
            None if number == 1 => 0,
            None => self.chain_in_head(id, number - 1).ok_or_else(|| {
                self.damaged_history(id, number, "it cannot be verified without the file before it")
            })?,
        };
        if domain::history::chain(previous, &records) != head.chain {
            let why = "its records do not continue the hash chain of the file before it";
            return Err(self.damaged_history(id, number, why));
        }

        Ok(HistoryFile { previous, bytes })
    }

    fn decode_history(&self, id: ClusterId, number: u64) -> Result<Decoded, Error> {
        let path = format!("{id}/{}", history_name(number));
        let bytes = self.read(&path)?;
        let (head, records) = History::decode(&self.disk.locate(&path), &bytes)?;
        let records = wire::decode_history_file(&records);
        let records = records.map_err(|error| self.damaged_history(id, number, &error.to_string()))?;
        Ok(Decoded { head, bytes, records })
    }

    /// Returns the hash chain in the head of a file, without verifying the file.
    fn chain_in_head(&self, id: ClusterId, number: u64) -> Option<u128> {
        let bytes = self.read(&format!("{id}/{}", history_name(number))).ok()?;
        Some(SealedFile::of_head(&bytes)?.chain)
    }

    fn damaged_history(&self, id: ClusterId, number: u64, why: &str) -> Error {
        Error::Damaged { file: self.disk.locate(&format!("{id}/{}", history_name(number))), why: why.into() }
    }
}
