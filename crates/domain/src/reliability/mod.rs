//! Records for reports and alerts: outages of leases ([`uptime`]), and the last backup and drills ([`jobs`]).
//!
//! No decision depends on them. They are empty below feature level 5, where nodes refuse to propose the commands that fill them.

pub mod jobs;
pub mod uptime;

use crate::digest::Feed;

/// All records of reliability. They are one row of the state, which changes seldom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reliability {
    /// `None` until a leader has recorded its wall clock.
    pub uptime: Option<uptime::Uptime>,
    pub jobs: jobs::Jobs,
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
    }
}
