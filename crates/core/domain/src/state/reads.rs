//! Read access to the state for edges and the controller, and the events for subscribers.
//!
//! An answer to a client is read only after a quorum round. The controller calls it at any time. Only a lease
//! can fail: its key may hold another type of value.

use std::sync::Arc;

use super::State;
use crate::deduplication::DeduplicationTable;
use crate::desk::{Cluster, DeskView};
use crate::history::History;
use crate::keyspace::Keyspace;
use crate::lease_state::LeaseStates;
use crate::monitoring::Monitor;
use crate::orders::table::Orders;
use crate::trading::Trading;
use crate::{
    Access, Checkpoint, Elections, Entry, Epoch, Event, FeatureLevel, Guard, HistoryRecord, Integrity,
    Interest, Key, Lease, LogTime, Members, NodeId, Refusal, Scripts, SealedHistory, Serial, Tenure,
};

// Parts.
impl State {
    pub fn keys(&self) -> &Keyspace {
        &self.keys
    }

    pub fn elections(&self) -> &Arc<Elections> {
        &self.elections
    }

    pub fn lease_states(&self) -> &LeaseStates {
        &self.lease_states
    }

    pub fn desk(&self) -> DeskView<'_> {
        let cluster = Cluster::new(&self.keys, &self.checkpoint, &self.members, self.reliability.is_disk_low);
        self.desk.view(&self.clock, &self.lease_states, cluster)
    }

    /// Returns the records of outages, halts and safeguards.
    pub fn monitor(&self) -> Monitor<'_> {
        Monitor {
            reliability: &self.reliability,
            clock: &self.clock,
            desk: self.desk(),
            tenures: &self.tenures,
        }
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns the outcomes that a repeated command would get.
    pub fn outcomes(&self) -> &DeduplicationTable {
        &self.outcomes
    }
}

// Single values, and short ways to the most frequent reads.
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
        guard.as_of() <= self.clock.serial && self.keys.holds(guard)
    }

    /// Returns when the next key expires, the next held order must be denied, or the breaker of a direct
    /// account changes its phase.
    pub fn next_end(&self) -> Option<LogTime> {
        let hold = self.orders().next_hold_end().map(|(until, _)| until);
        let phases = self.trading().direct_breakers.values().filter_map(|breaker| breaker.end());
        self.keys.next_end().into_iter().chain(hold).chain(phases).min()
    }

    /// Returns the scripts that clients have loaded.
    pub fn scripts(&self) -> &Scripts {
        &self.scripts
    }

    /// Returns the orders in memory.
    pub fn orders(&self) -> &Orders {
        self.desk().orders
    }

    pub fn trading(&self) -> &Trading {
        self.desk().trading
    }

    /// Returns the users and their rights.
    pub fn access(&self) -> &Arc<Access> {
        &self.access
    }

    pub fn now(&self) -> LogTime {
        self.clock.now
    }

    /// Returns the leader's wall clock at the present log time; `None` until a leader has logged it.
    pub fn wall_ms(&self) -> Option<i64> {
        self.clock.wall_ms()
    }

    pub fn serial(&self) -> Serial {
        self.clock.serial
    }

    pub fn epoch(&self) -> Epoch {
        self.clock.epoch
    }

    /// Returns the feature level of the group, which decides what commands may do: see
    /// [`level`](crate::level).
    pub fn level(&self) -> FeatureLevel {
        self.clock.level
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

    /// Returns the history files sealed since the last call, for the caller to write.
    pub fn take_unwritten_history(&mut self) -> Vec<(SealedHistory, Vec<HistoryRecord>)> {
        std::mem::take(&mut self.history.unwritten)
    }
}

// Events for subscribers.
impl State {
    /// Sets which events are recorded.
    pub fn listen(&mut self, interest: Interest) {
        self.keys.events_mut().interest = interest;
    }

    /// Keeps the changes of holders from now on.
    pub fn keep_holder_changes(&mut self) {
        self.keys.keep_holder_changes(self.clock.serial);
    }

    /// Returns the events since the last call, in the order of the log.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.keys.events_mut().take()
    }
}
