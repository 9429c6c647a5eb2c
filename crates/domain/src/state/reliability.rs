//! The part of `apply` that records outages, backups and drills. `state.rs` calls it. Only a text that is too long is refused.

use std::sync::Arc;

use super::State;
use crate::limits::{IDLE_PAUSE_MS_MAX, PAUSE_MS_MAX, RESUMED_IDLE_PAUSE_MS_MAX, RESUMED_PAUSE_MS_MAX};
use crate::{
    Answer, Audit, ClockReading, EpochShare, Job, Jobs, LogTime, OutageCause, Position, Refusal, Reliability,
    Tenure, Uptime,
};

impl State {
    /// Returns the last backup and the last drills.
    pub fn jobs(&self) -> &Jobs {
        &self.reliability.jobs
    }

    /// Returns the records of outages; `None` until they have begun.
    pub fn uptime(&self) -> Option<&Uptime> {
        self.reliability.uptime.as_ref()
    }

    pub(super) fn record_job(
        &mut self,
        at: Position,
        job: Job,
        audit: Option<Audit>,
    ) -> Result<Answer, Refusal> {
        job.check()?;
        if let Some(audit) = audit {
            self.audit(at, audit)?;
        }
        self.reliability_mut().jobs.record(job);
        Ok(Answer::Done)
    }

    /// Records an outage if the entry at `time` begins a term, or follows its predecessor too late. Runs for every command.
    pub(super) fn check_for_gap(&mut self, term: u64, time: LogTime) {
        let Some(uptime) = self.uptime().filter(|uptime| uptime.interruption.is_none()) else { return };
        let (now, is_same_term) = (self.now, uptime.clock.term == term);
        let is_on_time = |pause_ms_max| is_same_term && time <= now.plus_ms(pause_ms_max);
        if is_on_time(RESUMED_PAUSE_MS_MAX) {
            return;
        }
        let pause_ms_max = match (uptime.resumed_ms(now).is_some(), self.next_end().is_some()) {
            (false, true) => PAUSE_MS_MAX,
            (false, false) => IDLE_PAUSE_MS_MAX,
            (true, true) => RESUMED_PAUSE_MS_MAX,
            (true, false) => RESUMED_IDLE_PAUSE_MS_MAX,
        };
        if !is_on_time(pause_ms_max) {
            self.change_uptime(|uptime| uptime.record_gap(now, term, time, pause_ms_max));
        }
    }

    pub(super) fn end_outage(&mut self, at: Position, tenure: &Tenure) {
        let now = self.now;
        if tenure.term == at.term {
            self.change_uptime(|uptime| uptime.record_tenure(now, tenure));
        }
    }

    /// Names the cause of the present interruption. A recovered node takes a share of the epochs, and a restore all of them.
    pub(super) fn note_new_epoch(&mut self, share: EpochShare) {
        let cause = if share == EpochShare::ALL { OutageCause::Restore } else { OutageCause::Recovery };
        self.change_uptime(|uptime| {
            if let Some(interruption) = &mut uptime.interruption {
                // Time that a restore has made unknown stays so.
                interruption.cause = interruption.cause.filter(|cause| cause.is_unknown()).or(Some(cause));
            }
        });
    }

    /// Records the leader's wall clock. A reading before the leader's tenure is ignored.
    pub(super) fn record_clock(&mut self, at: Position, reading: ClockReading) -> Answer {
        if self.uptime().is_some_and(|uptime| uptime.interruption.is_some()) {
            return Answer::Changed(false);
        }
        let now = self.now;
        match &mut self.reliability_mut().uptime {
            Some(uptime) => uptime.record_clock(now, reading),
            none => *none = Some(Uptime::begin(at.term, now, reading)),
        }
        Answer::Changed(true)
    }

    fn change_uptime(&mut self, change: impl FnOnce(&mut Uptime)) {
        if self.uptime().is_some()
            && let Some(uptime) = &mut self.reliability_mut().uptime
        {
            change(uptime);
        }
    }

    fn reliability_mut(&mut self) -> &mut Reliability {
        self.reliability_touched = true;
        Arc::make_mut(&mut self.reliability)
    }
}
