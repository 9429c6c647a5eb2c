//! The keys with room of their own. They count neither towards `KEYS_MAX` nor towards a full memory, so that
//! no other client can keep a standby from being elected.

use std::collections::BTreeMap;

use crate::Key;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReservedKeys(pub(crate) BTreeMap<Key, Reservation>);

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
        self.0.get(key) == Some(&Reservation::DeskLease)
    }

    /// Returns whether the key is an election or the lease of a strategy.
    pub(crate) fn is_named_lease(&self, key: &Key) -> bool {
        matches!(self.0.get(key), Some(Reservation::DeskLease | Reservation::Election))
    }

    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.0.contains_key(key)
    }
}
