//! Records for reports and alerts: outages of leases ([`uptime`]), [`stops`] of trading, and the last backup and drills ([`jobs`]).
//!
//! No decision depends on them. They are empty below feature level 5, where nodes refuse to propose the commands that fill them.

pub mod jobs;
pub mod stops;
pub mod uptime;

use crate::digest::Feed;

/// All records of reliability. They change seldom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reliability {
    /// `None` until a leader has recorded its wall clock.
    pub uptime: Option<uptime::Uptime>,
    pub jobs: jobs::Jobs,
    pub stops: stops::Stops,
    /// Whether the cluster had voters enough to tolerate a failure, has fewer now, and no operator has accepted that.
    pub lacks_voters: bool,
    /// Whether no majority of the voters has disk space.
    pub is_disk_low: bool,
}

impl Reliability {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn feed(&self, feed: &mut Feed) {
        if let Some(uptime) = &self.uptime {
            uptime.feed(feed.bytes(b"uptime"));
        }
        self.jobs.feed(feed);
        self.stops.feed(feed);
        if self.lacks_voters {
            feed.bytes(b"lacks voters");
        }
        if self.is_disk_low {
            feed.bytes(b"disk low");
        }
    }
}
