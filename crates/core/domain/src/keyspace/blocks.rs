//! Blocks the keys that may be leases after a recovery or a restore.
//!
//! The lost part of the log may have granted or renewed a lease, so an unknown holder can still rely on it.
//! Redis clients build locks from every type of value. So each key with an expiry is *blocked*: until it
//! expires it has no holder, and cannot be acquired, renewed or deleted.
//!
//! A blocked *lock* refuses every other write too. Only a flush removes it earlier, which is an operator's
//! audited command to release every lease. A key counts as a lock if it was acquired as a lease, if the desk
//! or an election names it, or if its TTL is short. Any other key is rather a bot's data, which must stay
//! writable.

use super::{Change, Entry, Keyspace};
use crate::limits::LOCK_TTL_MS_MAX;
use crate::{Action, Epoch, Key, Refusal, SetCondition, level};

impl Action {
    /// Whether the action acquires or renews a lease. Redis clients acquire one with `SET NX`.
    pub(crate) fn acquires_lease(&self) -> bool {
        matches!(
            self,
            Self::Acquire { .. } | Self::Renew { .. } | Self::Set { condition: SetCondition::IfAbsent, .. }
        )
    }
}

impl Keyspace {
    /// Restarts the TTL of every key with an expiry, because a new epoch has begun. Its unknown holder can
    /// rely on a whole TTL.
    pub(crate) fn block_leases(&mut self, change: Change) {
        let ending: Vec<Key> = self.due.iter().map(|(_, key)| key.clone()).collect();
        for key in ending {
            let entry = self.entries[&key].clone();
            let end = entry.expires_at.max(entry.ttl_ms.map(|ttl_ms| change.now.plus_ms(ttl_ms)));
            self.insert(key, Entry { expires_at: end, revision: change.serial, ..entry });
        }
    }

    /// Refuses an action that would change a blocked lock. Every action passes this check before it runs, so
    /// that one on several keys is refused whole.
    pub(crate) fn check_blocks(&self, change: Change, action: &Action) -> Result<(), Refusal> {
        if change.level < level::BLOCKED_KEYS_STAY {
            return Ok(());
        }

        let is_blocked = |key: &Key| self.is_blocked_lock(key, change.epoch);
        let changes_blocked_lock = match action {
            // These skip a blocked key by themselves, and answer as for a lease of another holder.
            Action::Acquire { .. }
            | Action::Renew { .. }
            | Action::Release { .. }
            | Action::Remove { .. }
            | Action::Expire { .. } => false,

            // A write whose condition fails keeps its answer, so that a standby's `SET NX` gets no error.
            Action::Set { key, condition, .. } => is_blocked(key) && self.meets(key, condition)?,
            Action::SetMany { if_none_exist: true, .. } => false,
            Action::Copy { from, to, if_absent, moves } => {
                (*moves && is_blocked(from)) || (!if_absent && is_blocked(to))
            }

            _ => action.changed_keys().any(is_blocked),
        };
        if changes_blocked_lock { Err(Refusal::Blocked) } else { Ok(()) }
    }

    fn is_blocked_lock(&self, key: &Key, epoch: Epoch) -> bool {
        let Some(entry) = self.get(key).filter(|entry| entry.is_blocked(epoch)) else { return false };

        let has_short_ttl = entry.ttl_ms.is_some_and(|ttl_ms| ttl_ms <= LOCK_TTL_MS_MAX);
        entry.is_acquired || self.reserved.is_named_lease(key) || has_short_ttl
    }
}
