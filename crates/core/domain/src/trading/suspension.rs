//! The record of `tenure stop`, by which `tenure resume` knows what it may take back.

use crate::digest::Hasher;
use crate::words::words;

/// A *suspension* is the effect of `tenure stop` on one scope. It uses the ordinary mode and kill switch, and
/// owns those that it has set itself. A later command on either makes it that operator's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Suspension {
    /// Whether the leader cancels the orders of the scope that do not fit against their positions.
    pub cancels_entries: bool,
    pub owns_mode: bool,
    pub owns_kill_switch: bool,
}

/// How much trading a suspension stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Bots go on managing their positions.
    Entries,
    /// Only the stops stay, and bots cannot move them.
    Freeze,
    /// The positions are closed at the market.
    Flatten,
}

words! {
    Severity {
        Entries => "stop",
        Freeze => "stop --freeze",
        Flatten => "stop --flatten",
    }
}

impl Suspension {
    /// Adds every field to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(self, hasher: &mut Hasher) {
        let Self { cancels_entries, owns_mode, owns_kill_switch } = self;
        hasher.u64(cancels_entries.into()).u64(owns_mode.into()).u64(owns_kill_switch.into());
    }
}
