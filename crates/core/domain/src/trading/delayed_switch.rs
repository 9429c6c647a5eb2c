//! Kill switches that reach the log late, because their node had no quorum, and the releases that they are
//! compared with.
//!
//! A delayed switch engages, because its operator was promised that. It must never cancel orders after an
//! operator has ended the incident: they can be the stops of new positions.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::RELEASED_SCOPES_MAX;
use crate::trading::scope::Subject;
use crate::{Audit, Fingerprint, Serial};

/// Kill switch that a node has kept until it had a quorum again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelayedSwitch {
    pub subject: Subject,
    /// Whether the open orders of the scope are canceled.
    pub cancel: bool,
    /// Whether protective stops stay then.
    pub keep_stops: bool,
    /// Whether the protective stops of futures accounts are canceled too.
    pub all_stops: bool,
    /// Last serial that the node had applied when it got the request.
    pub seen: Serial,
    /// Id and fingerprint of the client's request. If that has run at another node, this command does
    /// nothing.
    pub request: Option<([u8; 16], Fingerprint)>,
    pub audit: Box<Audit>,
}

/// Serial of the last release of each scope, whether its kill switch was engaged or not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Releases(pub BTreeMap<Subject, Serial>);

impl Releases {
    /// Returns whether this scope, or the scope of everything, was released after a serial.
    pub fn has_after(&self, subject: &Subject, seen: Serial) -> bool {
        [subject, &Subject::All]
            .into_iter()
            .filter_map(|scope| self.0.get(scope))
            .any(|serial| *serial > seen)
    }

    /// Records the release of a scope's kill switch. At most [`RELEASED_SCOPES_MAX`] scopes are kept beside
    /// that of everything.
    pub(crate) fn record(&mut self, subject: Subject, serial: Serial) {
        self.0.insert(subject, serial);

        // A release must never be forgotten, so beyond the limit the oldest one becomes a release of
        // everything. A later release of everything stays as it is.
        let narrow_serials =
            self.0.iter().filter(|(scope, _)| **scope != Subject::All).map(|(_, serial)| *serial);
        if narrow_serials.clone().count() > RELEASED_SCOPES_MAX
            && let Some(oldest) = narrow_serials.min()
        {
            self.0.retain(|_, serial| *serial > oldest);
            self.0.entry(Subject::All).or_insert(oldest);
        }
    }

    /// Adds every release to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        for (subject, serial) in &self.0 {
            subject.feed(hasher.bytes(b"release").u64(serial.0));
        }
    }
}
