//! Options of commands that write keys: the new expiry, and the conditions of `SET` and `EXPIRE` (`NX`, `XX`,
//! `GT`, `LT`).
//!
//! The Redis endpoint parses them from requests, and `apply` evaluates them. A condition that does not hold
//! is no error: the answer reports that nothing was written. An expiry out of range is refused.

use std::sync::Arc;

/// Condition under which [`Action::Set`](crate::Action::Set) writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetCondition {
    Always,
    /// `NX`
    IfAbsent,
    /// `XX`
    IfPresent,
    /// `IFEQ`: the key has this value.
    IfEqual(Arc<[u8]>),
    /// `IFNE`: the key is absent or has another value.
    IfNotEqual(Arc<[u8]>),
}

/// New expiry of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// `KEEPTTL`: the expiry does not change.
    Keep,
    /// The key does not expire.
    Never,
    /// Milliseconds from the entry's timestamp. With 0 or less the key expires at once.
    InMs(i64),
    /// Milliseconds after the present expiry.
    LaterByMs(i64),
    /// Wall time in milliseconds since 1970. The leader converts it to [`Expiry::InMs`] when the command
    /// arrives; `apply` refuses it.
    AtWallMs(i64),
}

/// Condition under which [`Action::Expire`](crate::Action::Expire) changes an existing key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpireCondition {
    Always,
    /// `NX`: the key has no expiry.
    HasNoEnd,
    /// `XX`: the key has an expiry.
    HasEnd,
    /// `GT`: the new expiry is later. No expiry counts as infinitely late.
    Later,
    /// `LT`: the new expiry is earlier.
    Earlier,
    /// `XX` and `GT`.
    HasEndAndLater,
    /// `XX` and `LT`.
    HasEndAndEarlier,
}
