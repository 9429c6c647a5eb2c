//! The keys with room of their own. They count neither towards `KEYS_MAX` nor towards a full memory, so that
//! no other client can keep a standby from being elected.

use std::collections::BTreeMap;

use crate::access::Subject;
use crate::{Key, Role};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReservedKeys {
    pub(crate) keys: BTreeMap<Key, Reservation>,
    /// Whether the cluster has [`level::WHOLE_LEASE_NAMES`](crate::level::WHOLE_LEASE_NAMES).
    pub(crate) has_whole_names: bool,
}

/// The reason why a key has room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reservation {
    /// The desk names it as the lease of a strategy. It can be an election too.
    DeskLease,
    Election,
    /// The holders of an election draw their tokens from it.
    Counter,
}

impl ReservedKeys {
    pub fn is_desk_lease(&self, key: &Key) -> bool {
        self.keys.get(key) == Some(&Reservation::DeskLease)
    }

    /// Returns a name as the subject of a request by a user with this role.
    pub fn subject<'a>(&self, role: Role, name: &'a [u8]) -> Subject<'a> {
        let depends_on_desk = role == Role::Client || (self.has_whole_names && role.has_scope());
        if depends_on_desk && self.is_desk_lease(&Key::new(0, name)) {
            Subject::DeskLease(name)
        } else {
            Subject::Lease(name)
        }
    }

    pub(crate) fn is_counter(&self, key: &Key) -> bool {
        self.keys.get(key) == Some(&Reservation::Counter)
    }

    /// Returns whether the key is an election or the lease of a strategy.
    pub(crate) fn is_named_lease(&self, key: &Key) -> bool {
        matches!(self.keys.get(key), Some(Reservation::DeskLease | Reservation::Election))
    }

    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.keys.contains_key(key)
    }
}
