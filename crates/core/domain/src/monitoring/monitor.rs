//! [`Monitor`] and [`Recorder`]: the records of reliability, beside the parts of the state that they
//! describe.

use std::sync::Arc;

use crate::change_tracker::Tracked;
use crate::clock::Clock;
use crate::desk::DeskView;
use crate::reliability::audits::ReportedAudits;
use crate::reliability::bot_gaps::BotGaps;
use crate::reliability::decisions::Decisions;
use crate::reliability::halts::Halts;
use crate::reliability::totals::Totals;
use crate::tenures::Tenures;
use crate::{Jobs, Reliability, Uptime};

/// Read access to the records of reliability.
#[derive(Clone, Copy)]
pub struct Monitor<'a> {
    pub(crate) reliability: &'a Reliability,
    pub(crate) clock: &'a Clock,
    pub(crate) desk: DeskView<'a>,
    pub(crate) tenures: &'a Tenures,
}

/// Write access to the records of reliability, and to nothing else.
pub(crate) struct Recorder<'a> {
    pub(crate) reliability: &'a mut Tracked<Arc<Reliability>>,
    pub(crate) clock: &'a Clock,
    pub(crate) desk: DeskView<'a>,
    pub(crate) tenures: &'a Tenures,
}

impl<'a> Monitor<'a> {
    /// Returns the last backup and the last drills.
    pub fn jobs(self) -> &'a Jobs {
        &self.reliability.jobs
    }

    /// Returns the records of outages; `None` until they have begun.
    pub fn uptime(self) -> Option<&'a Uptime> {
        self.reliability.uptime.as_ref()
    }

    /// Returns the records of halts without a copy. They can lag by one tick of the leader.
    pub fn recorded_halts(self) -> &'a Halts {
        &self.reliability.halts
    }

    pub fn bot_gaps(self) -> &'a BotGaps {
        &self.reliability.bot_gaps
    }

    /// Returns the totals of the outages, halts and gaps that have been dropped.
    pub fn totals(self) -> &'a Totals {
        &self.reliability.totals
    }

    /// Returns the latest audit records that a reliability report needs.
    pub fn reported_audits(self) -> &'a ReportedAudits {
        &self.reliability.audits
    }

    /// Returns the accepted absences and the silences.
    pub fn decisions(self) -> &'a Decisions {
        &self.reliability.decisions
    }

    /// Returns whether the cluster has lost its third voter, and no operator has accepted that.
    pub fn lacks_voters(self) -> bool {
        self.reliability.lacks_voters
    }

    /// Returns whether the leader has recorded that no majority of the voters has disk space.
    pub fn is_disk_low(self) -> bool {
        self.reliability.is_disk_low
    }
}

impl Recorder<'_> {
    pub(super) fn monitor(&self) -> Monitor<'_> {
        Monitor { reliability: self.reliability, clock: self.clock, desk: self.desk, tenures: self.tenures }
    }

    /// Returns the records for a change. They are copied first if a snapshot shares them.
    pub(super) fn reliability_mut(&mut self) -> &mut Reliability {
        Arc::make_mut(self.reliability)
    }
}
