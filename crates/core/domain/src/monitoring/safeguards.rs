//! Records the safeguards of the cluster: its voters, disk space, permissions, backups and drills, and the
//! operators' decisions about them.
//!
//! An accepted absence ends when its safeguard is there again, so that a later loss is reported anew.

use super::Recorder;
use crate::limits::TOLERANT_VOTERS_MIN;
use crate::reliability::decisions::{Decision, Safeguard};
use crate::{Answer, Audit, Job, level};

impl Recorder<'_> {
    /// Records whether a new membership has lost or regained the voters to tolerate a failure.
    pub(crate) fn follow_voters(&mut self, voters_before: usize, voters: usize) {
        let was_tolerant = voters_before >= TOLERANT_VOTERS_MIN;
        let is_tolerant = voters >= TOLERANT_VOTERS_MIN;

        // Only a change counts, so that a cluster which never had three voters lacks none.
        if self.clock.level >= level::TRADING_HALTS && is_tolerant != was_tolerant {
            self.reliability_mut().lacks_voters = !is_tolerant;
        }
    }

    /// Ends the problem of a lost third voter on an operator's word. Answers whether there was one.
    pub(crate) fn accept_fewer_voters(&mut self) -> Answer {
        Answer::Changed(std::mem::take(&mut self.reliability_mut().lacks_voters))
    }

    /// Records a finished backup or drill.
    pub(crate) fn record_job(&mut self, job: Job) {
        if job.passed {
            self.note_presence(job.kind.into());
        }
        let level = self.clock.level;
        self.reliability_mut().jobs.record(job, level);
    }

    /// Records an operator's decision. Answers whether it has changed anything.
    pub(crate) fn record_decision(&mut self, decision: Decision, audit: &Audit) -> Answer {
        Answer::Changed(self.reliability_mut().decisions.record(decision, audit))
    }

    /// Records whether no majority of the voters has disk space. Answers whether that was news.
    pub(crate) fn record_disk_low(&mut self, is_low: bool) -> Answer {
        Answer::Changed(std::mem::replace(&mut self.reliability_mut().is_disk_low, is_low) != is_low)
    }

    /// Follows a command that switches the permissions on or off. `was_enforced` is the setting before it.
    pub(crate) fn follow_enforcement(&mut self, was_enforced: bool, is_enforced: bool, wall_ms: i64) {
        if self.clock.level < level::SAFEGUARDS {
            return;
        }

        if is_enforced {
            self.reliability_mut().decisions.permissions_off_ms = None;
            self.note_presence(Safeguard::Permissions);
        } else if was_enforced {
            self.reliability_mut().decisions.permissions_off_ms = Some(wall_ms);
        }
    }

    /// Ends the accepted absence of a safeguard that is there.
    fn note_presence(&mut self, safeguard: Safeguard) {
        self.reliability_mut().decisions.accepted_absences.remove(&safeguard);
    }
}
