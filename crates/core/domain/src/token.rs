//! Sequence numbers that only grow: serials, epochs, and the fencing tokens made of both. Example: serial 5
//! gives token 5 in epoch 0, and token 2^44 + 5 in epoch 1.
//!
//! Each command takes the next serial, and a key gets a new token when it appears or changes its value. A
//! serial beyond 44 bits panics, which ends the process: no token may be granted twice.

use std::fmt;

/// A *serial* is the sequence number of a change of the state: every applied command and every expiry takes
/// the next one. A log index would not be unique: one entry can contain many commands, and thus two grants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Serial(pub u64);

impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The *epoch* of the cluster is the high part of its fencing tokens. Every restore and every recovery
/// without a majority raises it, so that earlier tokens are never granted again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Epoch(u16);

impl Epoch {
    /// Last epoch. With 9 bits for the epoch and 44 for the serial, a token stays below 2^53, which Lua and
    /// JavaScript represent exactly.
    pub const MAX: Self = Self((1 << 9) - 1);

    /// Returns `None` above [`Epoch::MAX`].
    pub const fn new(epoch: u16) -> Option<Self> {
        if epoch <= Self::MAX.0 { Some(Self(epoch)) } else { None }
    }

    pub const fn get(self) -> u16 {
        self.0
    }

    /// Returns the next epoch of this share, or [`Epoch::MAX`] if there is none.
    pub(crate) fn next(self, share: EpochShare) -> Self {
        let is_in_share = |epoch: &u16| epoch % share.of.max(1) == share.number % share.of.max(1);
        (self.0 + 1..=Self::MAX.0).find(is_in_share).map_or(Self::MAX, Self)
    }
}

/// Share of the epochs: every `of`-th one. Each survivor of a cluster has its own share, so that two
/// survivors which are recovered separately never grant the same token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochShare {
    pub number: u16,
    pub of: u16,
}

impl EpochShare {
    pub const ALL: Self = Self { number: 0, of: 1 };
}

/// Fencing token of a lease. A resource that sees two tokens accepts only requests with the greater one. The
/// epoch is in the upper 9 bits, the serial in the lower 44.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(u64);

impl Token {
    const SERIAL_BITS: u32 = 44;
    const SERIAL_MAX: u64 = (1 << Self::SERIAL_BITS) - 1;

    /// Creates the token of a grant. Panics if the serial exceeds 44 bits, because a token must never be
    /// granted twice. At a million commands a second, that takes half a year of full load in one epoch.
    pub fn new(epoch: Epoch, serial: Serial) -> Self {
        assert!(
            serial.0 <= Self::SERIAL_MAX,
            "serial {serial} does not fit a token: the epoch must be raised"
        );
        Self((u64::from(epoch.0) << Self::SERIAL_BITS) | serial.0)
    }

    /// Converts the number that a client sent. Returns `None` if no token can have this value.
    pub const fn from_u64(token: u64) -> Option<Self> {
        if token < 1 << 53 { Some(Self(token)) } else { None }
    }

    /// Returns the serial of the command that granted the lease.
    pub const fn serial(self) -> Serial {
        Serial(self.0 & Self::SERIAL_MAX)
    }

    pub const fn epoch(self) -> Epoch {
        Epoch((self.0 >> Self::SERIAL_BITS) as u16)
    }

    pub const fn as_u64(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Id of a node. The initial members are 1 to N. A later id is the serial of the command that reserved it. No
/// id is ever reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_sort_by_epoch_then_serial() {
        let low = Token::new(Epoch::new(1).unwrap(), Serial(Token::SERIAL_MAX));
        let high = Token::new(Epoch::new(2).unwrap(), Serial(0));
        assert!(low < high);
        let top = Token::new(Epoch::MAX, Serial(Token::SERIAL_MAX));
        assert_eq!(top.as_u64(), (1 << 53) - 1);
        assert_eq!(Token::from_u64(top.as_u64()), Some(top));
        assert_eq!(Token::from_u64(1 << 53), None);
        assert_eq!(Epoch::new(512), None);
        assert_eq!((high.epoch(), top.epoch()), (Epoch(2), Epoch::MAX));
    }

    #[test]
    fn survivors_never_share_an_epoch() {
        // The next three epochs after 7, for one of three survivors.
        let epochs = |number| {
            let next = |epoch: &Epoch| Some(epoch.next(EpochShare { number, of: 3 }));
            std::iter::successors(Some(Epoch(7)), next).skip(1).take(3).map(Epoch::get).collect::<Vec<_>>()
        };
        assert_eq!([epochs(0), epochs(1), epochs(2)], [[9, 12, 15], [10, 13, 16], [8, 11, 14]]);
        assert_eq!(Epoch(7).next(EpochShare::ALL), Epoch(8));
        assert_eq!(Epoch::MAX.next(EpochShare::ALL), Epoch::MAX);
    }
}
