//! Elections: keys that an operator has declared as leases, and the history of their holders.
//!
//! A *named lease* is an election or the lease of a strategy. Both have room in a full store, stay blocked
//! after a recovery whatever their TTL, and have a [`history`]. Only an election has a counter, and problems
//! of its own. The records are empty below [`level::ELECTIONS`](crate::level::ELECTIONS).

pub mod history;

use std::collections::BTreeMap;

use self::history::History;
use crate::digest::Hasher;
use crate::limits::{ELECTION_FLAPPING_CHANGES, ELECTION_FLAPPING_WINDOW_MS, ELECTION_VACANT_MS, GRANTS_MAX};
use crate::{Audit, LeaseName, LogTime};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Elections {
    pub declared: BTreeMap<LeaseName, Election>,
    /// Has exactly the named leases.
    pub histories: BTreeMap<LeaseName, History>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Election {
    /// The key from which the holders draw their own fencing tokens, with `INCR`.
    pub counter: Option<LeaseName>,
    pub declared_at: LogTime,
}

/// An operator's command on one election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionAction {
    pub name: LeaseName,
    pub change: ElectionChange,
    pub audit: Audit,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ElectionChange {
    /// Declares the election. A counter replaces its earlier one.
    Add {
        counter: Option<LeaseName>,
    },
    Remove,
}

impl ElectionAction {
    /// Returns the length of its texts.
    pub(crate) fn bytes(&self) -> usize {
        let counter_bytes = match &self.change {
            ElectionChange::Add { counter: Some(counter) } => counter.as_str().len(),
            ElectionChange::Add { counter: None } | ElectionChange::Remove => 0,
        };
        self.name.as_str().len() + counter_bytes + self.audit.bytes()
    }
}

impl Elections {
    pub fn is_empty(&self) -> bool {
        self.declared.is_empty() && self.histories.is_empty()
    }

    pub fn counters(&self) -> impl Iterator<Item = &LeaseName> {
        self.declared.values().filter_map(|election| election.counter.as_ref())
    }

    /// Returns whether nobody has held an election for [`ELECTION_VACANT_MS`].
    pub fn is_vacant(&self, name: &LeaseName, now: LogTime) -> bool {
        let Some((election, history)) = self.declared.get(name).zip(self.histories.get(name)) else {
            return false;
        };
        let free_since = history.free_since().map(|since| since.max(election.declared_at));
        free_since.is_some_and(|since| since.plus_ms(ELECTION_VACANT_MS) <= now)
    }

    /// Returns whether an election has lost [`ELECTION_FLAPPING_CHANGES`] holders in its window.
    pub fn is_flapping(&self, name: &LeaseName, now: LogTime) -> bool {
        let Some((election, history)) = self.declared.get(name).zip(self.histories.get(name)) else {
            return false;
        };
        let is_recent =
            |end: &LogTime| election.declared_at <= *end && now < end.plus_ms(ELECTION_FLAPPING_WINDOW_MS);

        let ends = history.grants.iter().filter_map(|grant| Some(grant.to?.at));
        ends.filter(is_recent).count() >= ELECTION_FLAPPING_CHANGES
    }

    /// Keeps all histories together within [`GRANTS_MAX`]. The longest one gives way, so that a busy lock
    /// does not displace the records of a calm one.
    pub(crate) fn evict_grant(&mut self) {
        let count: usize = self.histories.values().map(|history| history.grants.len()).sum();
        if count > GRANTS_MAX
            && let Some(longest) = self.histories.values_mut().max_by_key(|history| history.grants.len())
        {
            longest.drop_oldest();
        }
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        for (name, Election { counter, declared_at }) in &self.declared {
            hasher.bytes(b"election").bytes(name.as_str().as_bytes()).u64(declared_at.as_ns());
            hasher.bytes(counter.as_ref().map_or("", LeaseName::as_str).as_bytes());
        }
        for (name, history) in &self.histories {
            history.feed(hasher.bytes(b"lease history").bytes(name.as_str().as_bytes()));
        }
    }
}
