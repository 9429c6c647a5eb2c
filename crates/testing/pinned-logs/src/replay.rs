//! Applies a log to an empty state as a node does, and computes the results that are pinned.

use std::collections::BTreeMap;

use anyhow::{Context, Result, anyhow, ensure};
use domain::{Changes, Digest, Outcome, State};
use prost::Message;
use wire::{StateDecoder, log};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::PinnedLog;
use crate::step::Step;

impl PinnedLog {
    /// Gives a recording the results of this build.
    pub fn pin(&mut self) -> Result<()> {
        let mut node = Node::new();
        for step in &self.steps {
            let Applied { outcome, digest, rows } = node.apply(step)?;
            self.outcomes.push(log::Outcome::from(&outcome).encode_to_vec());
            self.digests.push(digest);
            self.rows.push(rows);
        }

        self.snapshot = node.snapshot_hash()?;
        Ok(())
    }

    /// Replays the log, and returns its last state. Fails at the first result that is not the pinned one.
    pub fn replay(&self) -> Result<State> {
        let mut node = Node::new();
        for (number, step) in self.steps.iter().enumerate() {
            let checked = node.apply(step).and_then(|applied| self.check(number, &applied));
            checked.with_context(|| format!("{}, step {number}: {:?}", self.name, step.decode().ok()))?;
        }

        ensure!(node.snapshot_hash()? == self.snapshot, "{}: the last snapshot has other bytes", self.name);
        Ok(node.state)
    }

    fn check(&self, number: usize, applied: &Applied) -> Result<()> {
        let Applied { outcome, digest, rows } = applied;

        let pinned = &self.outcomes[number];
        if log::Outcome::from(outcome).encode_to_vec() != *pinned {
            let pinned = Outcome::try_from(log::Outcome::decode(pinned.as_slice())?)?;
            return Err(anyhow!("the outcome is {outcome:?}, and was {pinned:?}"));
        }

        ensure!(*digest == self.digests[number], "the state has another digest");
        ensure!(*rows == self.rows[number], "the state store has other bytes, or has missed a change");
        Ok(())
    }
}

/// Results of one step. Hashes are cut to 32 bits, because they are most of a file's size.
struct Applied {
    outcome: Outcome,
    digest: u32,
    /// Hash of all rows of the state store.
    rows: u32,
}

/// A state with the state store that its tracked changes keep up to date.
struct Node {
    state: State,
    /// Hash of each row, by table and key.
    rows: BTreeMap<(&'static str, Vec<u8>), u64>,
    /// Sum of those hashes.
    rows_sum: u64,
}

impl Node {
    fn new() -> Self {
        let mut state = State::default();
        state.track_changes(true);
        Self { state, rows: BTreeMap::new(), rows_sum: 0 }
    }

    fn apply(&mut self, step: &Step) -> Result<Applied> {
        if let Some(capacity) = step.key_capacity {
            self.state.limit_tombstones_for_test(capacity.try_into()?);
        }
        let (at, command) = step.decode()?;
        let outcome = self.state.apply(at, command);

        let digest = self.state.digest();
        self.store_changes(digest);
        Ok(Applied { outcome, digest: digest.0 as u32, rows: self.rows_sum as u32 })
    }

    /// Writes the changed rows. Only the content of the store is pinned: a build may write a row again that
    /// has not changed.
    fn store_changes(&mut self, digest: Digest) {
        let changes = Changes::from(self.state.take_changes());
        if changes.everything {
            self.rows.clear();
            self.rows_sum = 0;
        }

        for row in wire::encode_changes(&changes, digest) {
            let hash = row.value.map(|value| xxh3_64(&[row.table.as_bytes(), &row.key, &value].concat()));
            let replaced = match hash {
                Some(hash) => self.rows.insert((row.table, row.key), hash),
                None => self.rows.remove(&(row.table, row.key)),
            };
            self.rows_sum = self.rows_sum.wrapping_add(hash.unwrap_or(0)).wrapping_sub(replaced.unwrap_or(0));
        }
    }

    /// Returns the hash of a snapshot's bytes. Fails unless they give the same state again.
    fn snapshot_hash(&self) -> Result<u64> {
        let image = self.state.image();
        let mut hasher = Xxh3::new();
        let mut decoder = StateDecoder::new();
        for block in wire::encode_state(&image, self.state.digest()) {
            hasher.update(&block);
            decoder.push(&block)?;
        }

        let (decoded, digest) = decoder.finish()?;
        State::from_image(decoded, digest)?;
        Ok(hasher.digest())
    }
}

#[cfg(test)]
mod tests {
    use domain::{Action, Command, Key, LogTime, Position, Stamp};

    use super::*;

    /// Returns a pinned log that increments a key twice.
    fn pinned() -> PinnedLog {
        let mut log = PinnedLog::default();
        for index in 1..=2 {
            let stamp = Some(Stamp { term: 1, time: LogTime::from_ms(index) });
            let command = Command::harmless(Action::Increment { key: Key::new(0, *b"k"), by: 1 });
            log.steps.push(Step::new(Position { index, offset: 0, term: 1, stamp }, &command));
        }

        log.pin().unwrap();
        log
    }

    fn failure_after(change: impl FnOnce(&mut PinnedLog)) -> String {
        let mut log = pinned();
        log.replay().unwrap();

        change(&mut log);
        format!("{:#}", log.replay().unwrap_err())
    }

    #[test]
    fn replay_fails_on_each_other_result() {
        assert!(failure_after(|log| log.outcomes.swap(0, 1)).contains("the outcome is"));
        assert!(failure_after(|log| log.digests[1] ^= 1).contains("another digest"));
        assert!(failure_after(|log| log.rows[1] ^= 1).contains("the state store"));
        assert!(failure_after(|log| log.snapshot ^= 1).contains("the last snapshot"));
    }
}
