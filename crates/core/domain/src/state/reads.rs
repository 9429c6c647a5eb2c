//! Read access to the state for edges and the controller, and the events for subscribers.
//!
//! An answer to a client is read only after a quorum round. The controller calls it at any time. Only a lease
//! can fail: its key may hold another type of value.

use crate::Key;
use crate::Lease;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::State;
use crate::Access;
use crate::Audit;
use crate::checkpoint::{Checkpoint, Integrity};
use crate::keyspace::{Entry, KeyCounts};
use crate::orders::Tag;
use crate::orders::table::Orders;
use crate::trading::Trading;
use crate::trading::exposure::Exposures;
use crate::{
    Epoch, Event, FeatureLevel, Guard, HistoryEvent, HistoryRecord, Interest, LogTime, Members, NodeId,
    Refusal, RequestId, Scripts, SealedHistory, Serial, Tenure,
};

// Reads.
impl State {
    pub fn get(&self, key: &Key) -> Option<&Entry> {
        self.keys.get(key)
    }

    /// Returns the lease of this name at the log time `clock`, which a leader's live clock may have moved
    /// past [`State::now`]: the remaining time shrinks, but the lease is there until the log ends it. A key
    /// that holds no string is an error.
    pub fn lease(&self, key: &Key, clock: LogTime) -> Result<Option<Lease>, Refusal> {
        self.keys.lease(key, clock)
    }

    /// Returns whether a guard of a transaction still holds.
    pub fn holds(&self, guard: &Guard) -> bool {
        // A guard that is newer than this state cannot be confirmed by it.
        guard.as_of() <= self.serial && self.keys.holds(guard)
    }

    /// Returns whether the state knows when absent keys were removed.
    pub fn is_traced(&self) -> bool {
        self.keys.traces.is_some()
    }

    /// Returns every key, in the order of (database, name).
    pub fn keys(&self) -> impl Iterator<Item = (&Key, &Entry)> {
        self.keys.iter()
    }

    /// Returns the keys of one database from a name on, in the order of names, so that a long list can be
    /// read in several steps.
    pub fn keys_from(&self, database: u8, from: Bound<&[u8]>) -> impl Iterator<Item = (&Key, &Entry)> {
        self.keys.range(database, from)
    }

    /// Returns the keys of one database in the order of `SCAN`: those at `position` whose names are greater
    /// than `after`, then all at greater [positions](crate::scan_position).
    pub fn scan(
        &self,
        database: u8,
        position: u64,
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = (&Key, &Entry)> {
        self.keys.scan(database, position, after)
    }

    /// Returns the key counts of each database that ever had a key.
    pub fn counts(&self) -> &BTreeMap<u8, KeyCounts> {
        self.keys.counts()
    }

    pub fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether new keys are refused, except the leases of the desk.
    pub fn is_keyspace_full(&self) -> bool {
        self.keys.places_taken() >= crate::limits::KEYS_MAX
    }

    /// Returns the number of keys with an expiry.
    pub fn ending_count(&self) -> usize {
        self.keys.ending()
    }

    /// Returns when the next key expires, or the next held order must be denied.
    pub fn next_end(&self) -> Option<LogTime> {
        let hold = self.orders.next_hold_end().map(|(until, _)| until);
        self.keys.next_end().into_iter().chain(hold).min()
    }

    /// Returns the number of keys that expired since this state was made.
    pub fn keys_ended(&self) -> u64 {
        self.keys_ended
    }

    /// Returns the scripts that clients have loaded.
    pub fn scripts(&self) -> &Scripts {
        &self.scripts
    }

    /// Returns the orders in memory.
    pub fn orders(&self) -> &Orders {
        &self.orders
    }

    pub fn trading(&self) -> &Trading {
        &self.trading
    }

    /// Returns the users and their rights.
    pub fn access(&self) -> &Arc<Access> {
        &self.access
    }

    /// Returns the sums of open orders.
    pub fn exposures(&self) -> &Exposures {
        &self.exposures
    }

    /// Returns the tag that distinguishes the orders of this cluster from those of any other, since the first
    /// configuration.
    pub fn tag(&self) -> Option<Tag> {
        self.tag
    }

    pub fn outcome_count(&self) -> usize {
        self.outcomes.len()
    }

    /// Returns the memory that deduplication entries count for, against
    /// [`limits::OUTCOMES_BYTES_MAX`](crate::limits::OUTCOMES_BYTES_MAX).
    pub fn outcome_bytes(&self) -> usize {
        self.outcomes.bytes()
    }

    /// Returns whether there is room for `more` deduplication entries, as far as that is known before the
    /// commands have run.
    pub fn has_room_for_outcomes(&self, more: usize) -> bool {
        self.outcomes.has_room(more)
    }

    /// Returns the same for commands that stop trading, which have reserved room.
    pub fn has_room_for_stops(&self, more: usize) -> bool {
        self.outcomes.has_room_for_stops(more)
    }

    /// Returns whether a command with this id has run, so that a repetition gets its outcome.
    pub fn remembers(&self, id: RequestId) -> bool {
        self.outcomes.get(id).is_some()
    }

    pub fn now(&self) -> LogTime {
        self.now
    }

    pub fn serial(&self) -> Serial {
        self.serial
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns the feature level of the group, which decides what commands may do: see
    /// [`level`](crate::level).
    pub fn level(&self) -> FeatureLevel {
        self.level
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    pub fn tenures(&self) -> impl DoubleEndedIterator<Item = &Tenure> {
        self.tenures.iter()
    }

    /// Returns the last record of tenure. Its node is active only while its term is the cluster's.
    pub fn tenure(&self) -> Option<&Tenure> {
        self.tenures.last()
    }

    pub fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    pub fn integrity(&self, node: NodeId) -> Integrity {
        self.checkpoint.integrity(node, &self.members)
    }

    /// Returns the latest sealed history files. Older ones are described only by their own heads.
    pub fn sealed_history(&self) -> &[SealedHistory] {
        &self.history.sealed
    }

    /// Returns the number of all sealed history files. They are numbered from 1.
    pub fn sealed_count(&self) -> u64 {
        self.history.sealed_count()
    }

    /// Returns a sealed history file, if it is one of the latest.
    pub fn sealed_file(&self, number: u64) -> Option<&SealedHistory> {
        self.history.sealed(number)
    }

    /// Returns the audit records that are not in a sealed file yet.
    pub fn history_tail(&self) -> &[HistoryRecord] {
        &self.history.tail
    }

    /// Returns the last audit record that is not in a sealed file yet.
    pub fn last_audit(&self) -> Option<&Audit> {
        self.history.tail.iter().rev().find_map(|record| match &record.event {
            HistoryEvent::Audit(audit) => Some(audit),
            HistoryEvent::Order(_) => None,
        })
    }

    /// Returns the history files sealed since the last call, for the caller to write.
    pub fn take_unwritten_history(&mut self) -> Vec<(SealedHistory, Vec<HistoryRecord>)> {
        std::mem::take(&mut self.history.unwritten)
    }
}

// Events for subscribers.
impl State {
    pub fn interest(&self) -> Interest {
        self.keys.events.interest
    }

    /// Sets which events are recorded.
    pub fn listen(&mut self, interest: Interest) {
        self.keys.events.interest = interest;
    }

    /// Returns the events since the last call, in the order of the log.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.keys.events.take()
    }
}
