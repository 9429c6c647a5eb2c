//! Feature level of the group: the newest format of log entries that all of its nodes can read.
//!
//! During an upgrade, nodes of two builds apply the same log and must reach the same state. A new build
//! therefore uses new behavior only from a certain level on, and an operator raises the level once every node
//! supports it. `tenure upgrade finish` does so, and fails while a member does not support the level or does
//! not answer.
//!
//! A build *serves* clients at two levels, the newest and the one before. Below them it only shows its data,
//! takes the kill switch, and lets an operator finish the upgrade.
//!
//! To add a feature to the newest level:
//! * A change of what a command does: name it here as a constant, for example
//!   `pub const TRADE_FEES: FeatureLevel = FeatureLevel(9);`, and compare the level with it in
//!   [`State::apply`](crate::State::apply).
//! * A new part of the state: it is empty below its level. Feed it into the digest, and write it to images
//!   and rows, only if it is not empty.
//! * A new kind of command, or a new field of an old one: give it its format in `format_of` of
//!   `wire::payload`. Nodes refuse to propose it below that level.
//!
//! After a release, add nothing more to its newest level: raise [`FeatureLevel::NEWEST`] by one, and add the
//! first version that reads it to `FIRST_VERSIONS`. The constants of the level before then move to `replay`.

mod replay;

use std::cmp::Ordering;
use std::fmt;

pub use replay::*;

/// The *feature level* is the version of the rules that all nodes apply. New behaviour waits for its level,
/// so that nodes of two builds apply one log alike. Its number is also that of the log format introduced with
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FeatureLevel(pub u32);

/// First version of the program that can read each level.
const FIRST_VERSIONS: [(FeatureLevel, &str); 7] = [
    (FeatureLevel(3), "0.1.0"),
    (FeatureLevel(4), "0.2.0"),
    (FeatureLevel(5), "0.3.0"),
    (FeatureLevel(6), "0.4.0"),
    (FeatureLevel(7), "0.5.0"),
    (FeatureLevel(8), "0.6.0"),
    (FeatureLevel(9), "0.7.0"),
];

impl FeatureLevel {
    /// Level of a log that has not recorded one yet.
    pub const UNRECORDED: Self = Self(3);

    /// Newest level that this build can read.
    pub const NEWEST: Self = Self(9);

    /// Oldest level at which this build serves clients.
    pub const OLDEST_SERVED: Self = Self(Self::NEWEST.0 - 1);

    pub fn is_served(self) -> bool {
        self >= Self::OLDEST_SERVED
    }

    /// Returns whether a raise from this level to `raised` begins the rules of `level`.
    #[track_caller]
    pub(crate) fn crosses(self, raised: Self, level: Self) -> bool {
        planted::branches::decide(self.0 < level.0 && level.0 <= raised.0)
    }

    /// Returns the oldest version that can read this level, or `None` for a level that this build does not
    /// know: the data itself names its version then.
    pub fn first_version(self) -> Option<&'static str> {
        FIRST_VERSIONS.iter().find(|(level, _)| *level == self).map(|(_, version)| *version)
    }

    /// Returns whether the level was ever raised. Only then is it a part of the digest.
    pub fn is_recorded(self) -> bool {
        self > Self::UNRECORDED
    }
}

/// From this level on, a desk is safe without a setting: a stored one gets the safe values, `long_only` and
/// `stop_required` can be `false`, and a position is expected to have a stop if its bot uses stops.
pub const SAFE_DEFAULTS: FeatureLevel = FeatureLevel(9);

/// From this level on, the leader can log its decisions about stops, and so place safety stops.
pub const SAFETY_STOPS: FeatureLevel = FeatureLevel(9);

/// From this level on, an unassigned sale by hand on Spot counts only against what was held at its time.
pub const DOUBTS: FeatureLevel = FeatureLevel(9);

/// From this level on, `long_only` on Spot admits no sale beyond the coins that a strategy certainly has. One
/// that exceeds them by fees is cut, and a stop that has become too large is replaced.
pub const OWN_COINS: FeatureLevel = FeatureLevel(9);

/// From this level on, the rules of protection hold on direct accounts, as far as they need no order of the
/// cluster.
pub const DIRECT_PROTECTION: FeatureLevel = FeatureLevel(9);

/// From this level on, `position_max` counts a reversal on futures in full only while a stop is open.
pub const REVERSALS_WITHOUT_STOPS: FeatureLevel = FeatureLevel(9);

/// From this level on, the time in which a bot's next stop is due ends with the last renewal of its lease.
pub const STOPS_DUE_UNTIL_RENEWAL: FeatureLevel = FeatureLevel(9);

/// From this level on, a stop that is placed again keeps a stand-in's distance from the market. So can one
/// that the market has passed.
pub const REINSTATED_STOPS_FOLLOW_MARKET: FeatureLevel = FeatureLevel(9);

/// From this level on, a mass cancel can take the protective stops of futures accounts.
pub const ALL_STOPS: FeatureLevel = FeatureLevel(9);

/// From this level on, the leader records the prices of fees whose asset is in no symbol of the desk, the
/// gaps in its knowledge of a venue, and the losses that restored trades show.
pub const WHOLE_LOSSES: FeatureLevel = FeatureLevel(9);

/// From this level on, a renamed strategy keeps its loss of the day.
pub const RENAMING_KEEPS_LOSS: FeatureLevel = FeatureLevel(9);

/// From this level on, a restore or a recovery refuses the idempotency keys that it may have lost.
pub const LOST_KEYS_ARE_REFUSED: FeatureLevel = FeatureLevel(9);

/// From this level on, the counter of an election only rises.
pub const COUNTERS_ONLY_RISE: FeatureLevel = FeatureLevel(9);

/// From this level on, a lease prefix covers the lease of a strategy only if it is the whole name, or ends
/// with a separator.
pub const WHOLE_LEASE_NAMES: FeatureLevel = FeatureLevel(9);

impl Ord for FeatureLevel {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

/// A rule asks for its level with `>=` or `<`. A test inverts each such place once.
impl PartialOrd for FeatureLevel {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }

    #[inline]
    #[track_caller]
    fn lt(&self, other: &Self) -> bool {
        planted::branches::decide(self.0 < other.0)
    }

    #[inline]
    #[track_caller]
    fn ge(&self, other: &Self) -> bool {
        planted::branches::decide(self.0 >= other.0)
    }
}

impl Default for FeatureLevel {
    fn default() -> Self {
        Self::UNRECORDED
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_level_has_a_version() {
        for level in FeatureLevel::UNRECORDED.0..=FeatureLevel::NEWEST.0 {
            assert!(FeatureLevel(level).first_version().is_some(), "level {level}");
        }
    }
}
