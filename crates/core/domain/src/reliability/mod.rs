//! Records for reports and alerts: outages of leases ([`uptime`]), [`halts`] of trading, times without a bot
//! ([`bot_gaps`]), the [`totals`] that outlive those three, the last backup and drills ([`jobs`]), some
//! [`audits`], and the operators' [`decisions`] about what is reported.
//!
//! No lease and no order depends on them. They are empty below feature level 5, where nodes refuse to propose
//! the commands that fill them.

pub mod audits;
pub mod bot_gaps;
pub mod decisions;
mod eviction;
pub mod failover;
pub mod halts;
pub mod jobs;
pub mod spans;
pub mod totals;
pub mod uptime;

use crate::digest::Hasher;

/// All records of reliability. They change seldom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reliability {
    /// `None` until a leader has recorded its wall clock.
    pub uptime: Option<uptime::Uptime>,
    pub jobs: jobs::Jobs,
    pub halts: halts::Halts,
    pub bot_gaps: bot_gaps::BotGaps,
    pub totals: totals::Totals,
    pub audits: audits::ReportedAudits,
    pub decisions: decisions::Decisions,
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

    /// Returns whether there are halts, gaps, totals or audit records, which have a stored row of their own.
    pub fn has_periods(&self) -> bool {
        !self.halts.is_empty()
            || !self.bot_gaps.is_empty()
            || !self.totals.is_empty()
            || !self.audits.is_empty()
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        if let Some(uptime) = &self.uptime {
            uptime.feed(hasher.bytes(b"uptime"));
        }
        self.jobs.feed(hasher);
        self.halts.feed(hasher);
        self.bot_gaps.feed(hasher);
        self.totals.feed(hasher);
        self.audits.feed(hasher);
        self.decisions.feed(hasher);
        if self.lacks_voters {
            hasher.bytes(b"lacks voters");
        }
        if self.is_disk_low {
            hasher.bytes(b"disk low");
        }
    }
}
