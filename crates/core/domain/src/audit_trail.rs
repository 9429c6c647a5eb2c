//! [`AuditTrail`]: the places where a command says what it has done. It can only be appended to.

use std::sync::Arc;

use crate::change_tracker::Tracked;
use crate::clock::Clock;
use crate::history::History;
use crate::reliability::audits::{ReportedAudit, is_reported};
use crate::{Activity, Audit, HistoryEvent, HistoryRecord, Refusal, Reliability, level};

/// The history, the copies of it that a reliability report needs, and the activity for log lines.
pub(crate) struct AuditTrail<'a> {
    history: &'a mut History,
    reliability: &'a mut Tracked<Arc<Reliability>>,
    activity: Option<&'a mut Vec<Activity>>,
}

impl<'a> AuditTrail<'a> {
    pub(crate) fn new(
        history: &'a mut History,
        reliability: &'a mut Tracked<Arc<Reliability>>,
        activity: Option<&'a mut Vec<Activity>>,
    ) -> Self {
        Self { history, reliability, activity }
    }

    /// Appends an audit record. Refuses one with a text that is too long.
    pub(crate) fn audit(&mut self, clock: &Clock, term: u64, audit: Audit) -> Result<(), Refusal> {
        audit.check()?;
        if self.is_observed() {
            self.note(Activity::Audit(audit.clone()));
        }

        // The first record of any action dates the start of the copies. Without it, a report on a desk with
        // no reported record would search the whole history for one.
        let needs_copy = self.reliability.audits.is_empty() || is_reported(&audit.action);
        if clock.level >= level::DAY_TOTALS && needs_copy {
            let copy = ReportedAudit { serial: clock.serial, term, audit: audit.clone() };
            Arc::make_mut(self.reliability).audits.record(copy);
        }

        self.append(clock, term, HistoryEvent::Audit(audit));
        Ok(())
    }

    /// Appends an event to the history, with the serial, the term and the log time of the running command.
    pub(crate) fn append(&mut self, clock: &Clock, term: u64, event: HistoryEvent) {
        let record = HistoryRecord { serial: clock.serial, term, time: clock.now, event };
        self.history.append(record, clock.level);
    }

    pub(crate) fn history(&self) -> &History {
        self.history
    }

    /// Returns whether the caller wants the activity of this command. Others must not pay for it.
    pub(crate) fn is_observed(&self) -> bool {
        self.activity.is_some()
    }

    pub(crate) fn note(&mut self, activity: Activity) {
        if let Some(observed) = &mut self.activity {
            observed.push(activity);
        }
    }
}
