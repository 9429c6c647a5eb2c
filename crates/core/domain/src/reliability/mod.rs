//! Records for reports and alerts: outages of leases ([`uptime`]), [`stops`] of trading, times without a bot
//! ([`bot_gaps`]), and the last backup and drills ([`jobs`]).
//!
//! No decision depends on them. They are empty below feature level 5, where nodes refuse to propose the
//! commands that fill them.

pub mod bot_gaps;
pub mod jobs;
pub mod stops;
pub mod uptime;

use crate::digest::Hasher;

/// All records of reliability. They change seldom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reliability {
    /// `None` until a leader has recorded its wall clock.
    pub uptime: Option<uptime::Uptime>,
    pub jobs: jobs::Jobs,
    pub stops: stops::Stops,
    pub bot_gaps: bot_gaps::BotGaps,
    /// Whether the cluster had voters enough to tolerate a failure, has fewer now, and no operator has
    /// accepted that.
    pub lacks_voters: bool,
    /// Whether no majority of the voters has disk space.
    pub is_disk_low: bool,
}

impl Reliability {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether there are stops or gaps, which are stored in a row of their own.
    pub fn has_periods(&self) -> bool {
        !self.stops.is_empty() || !self.bot_gaps.is_empty()
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        if let Some(uptime) = &self.uptime {
            uptime.feed(hasher.bytes(b"uptime"));
        }
        self.jobs.feed(hasher);
        self.stops.feed(hasher);
        self.bot_gaps.feed(hasher);
        if self.lacks_voters {
            hasher.bytes(b"lacks voters");
        }
        if self.is_disk_low {
            hasher.bytes(b"disk low");
        }
    }
}
