//! The recent changes of the holders of leases, for watches that must miss none.
//!
//! They are no part of the replicated state: no digest covers them, and no snapshot has them. So a node knows
//! them only since its start, and only as many as [`HOLDER_CHANGES_BYTES_MAX`] allows.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{Entry, Keyspace};
use crate::limits::HOLDER_CHANGES_BYTES_MAX;
use crate::{Key, Serial, Token, Value};

/// Memory of a change without its name and its holder.
const ROW_BYTES: usize = 80;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HolderChange {
    /// One command can change several leases, which then have the same serial.
    pub serial: Serial,
    pub name: Arc<[u8]>,
    /// `None` if the lease has become free.
    pub grant: Option<(Arc<[u8]>, Token)>,
}

#[derive(Clone, Debug)]
pub(super) struct HolderChanges {
    /// Every change with a greater serial is known.
    since: Serial,
    changes: VecDeque<HolderChange>,
    bytes: usize,
}

impl HolderChange {
    fn bytes(&self) -> usize {
        ROW_BYTES + self.name.len() + self.grant.as_ref().map_or(0, |(holder, _)| holder.len())
    }
}

impl Entry {
    /// Returns the holder if the key can be a lock: a string, or a hash with an expiry. Libraries for
    /// reentrant locks name the holder by a field.
    pub fn holder(&self) -> Option<Arc<[u8]>> {
        match &self.value {
            Value::String(holder) => Some(holder.clone()),
            Value::Hash(_) if self.expires_at.is_some() => {
                Some(crate::elections::history::holder_of(self).into_bytes().into())
            }
            Value::Hash(_) | Value::List(_) | Value::Set(_) | Value::SortedSet(_) => None,
        }
    }
}

impl Keyspace {
    /// Begins to keep the changes that follow `since`.
    pub(crate) fn keep_holder_changes(&mut self, since: Serial) {
        self.holder_changes = Some(HolderChanges { since, changes: VecDeque::new(), bytes: 0 });
    }

    /// Returns the changes with a greater serial, the oldest first. Fails with the serial after which all are
    /// known, if that is greater.
    pub fn holder_changes_after(&self, after: Serial) -> Result<impl Iterator<Item = &HolderChange>, Serial> {
        let kept = self.holder_changes.as_ref().ok_or(Serial(u64::MAX))?;
        if after < kept.since {
            return Err(kept.since);
        }
        Ok(kept.changes.range(kept.changes.partition_point(|change| change.serial <= after)..))
    }

    /// Notes the write or the removal of a key, if that changes its holder or its token.
    pub(super) fn note_holder(
        &mut self,
        serial: Serial,
        key: &Key,
        before: Option<&Entry>,
        after: Option<&Entry>,
    ) {
        let Some(kept) = self.holder_changes.as_mut().filter(|_| key.database == 0) else { return };

        // Most writes of a lock renew it.
        let identity = |entry: &Entry| (entry.token, entry.expires_at.is_some());
        if before.map(identity) == after.map(identity) {
            return;
        }

        let grant_of = |entry: &Entry| Some((entry.holder()?, entry.token));
        let grant = after.and_then(grant_of);
        if grant == before.and_then(grant_of) {
            return;
        }

        let change = HolderChange { serial, name: key.name.clone(), grant };
        kept.bytes += change.bytes();
        kept.changes.push_back(change);
        while kept.bytes > HOLDER_CHANGES_BYTES_MAX
            && let Some(oldest) = kept.changes.pop_front()
        {
            kept.bytes -= oldest.bytes();
            kept.since = oldest.serial;
        }
    }
}
