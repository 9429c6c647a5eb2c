//! Outages of leases: the periods in which the log committed nothing, with wall times and causes.
//!
//! A leader with a quorum commits a tick at least every second, so the log itself shows each outage:
//! * Within a term, as a gap between the timestamps of two entries.
//! * Between terms, as the time from the last entry of the old leader to the [`Tenure`] of the new one.
//!
//! Entries carry log time. [`Uptime::clock`] converts it to wall time. The leader corrects it with a
//! [`ClockReading`] when its wall clock has drifted or stepped, and the first reading begins the records.
//!
//! A *tenure* is the record with which a new leader shows that it can act.

use std::collections::{BTreeMap, VecDeque};

use super::spans::{Span, length_ms};
use crate::digest::Hasher;
use crate::limits::{CLOCK_STEP_MS, IDLE_PAUSE_MS_MAX, PAUSE_MS_MAX, RESUMED_PAUSE_MS_MAX};
use crate::{Cause, LogTime, NodeId, Tenure, TermClock, WallClockOffset};

/// The records of outages. All wall times are milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uptime {
    /// The single records are complete from this time on.
    pub since_ms: i64,
    /// Wall clock of the last leader that has recorded one.
    pub clock: TermClock,
    /// Members whose wall clocks differ from that leader's by more than [`CLOCK_STEP_MS`], and how far each
    /// is ahead.
    pub ahead_ms: BTreeMap<NodeId, i64>,
    /// Set from the first entry of a new term until its leader has recorded its tenure.
    pub interruption: Option<Interruption>,
    /// The last [`OUTAGES_MAX`](crate::limits::OUTAGES_MAX) records, in the order of the log.
    pub outages: VecDeque<Outage>,
}

/// The end of a term whose successor is not recorded yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interruption {
    /// Wall time of the last entry of the term.
    pub last_ms: i64,
    /// Longest normal pause after that entry.
    pub pause_ms_max: u64,
    /// Set by a restore or a recovery. Otherwise the next tenure has the cause.
    pub cause: Option<OutageCause>,
}

/// A period in which leases were down, or in which nothing is known of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    pub start_ms: i64,
    pub end_ms: i64,
    pub cause: OutageCause,
    /// The term in which it ended.
    pub term: u64,
    /// Time after its end for which an account stayed closed by stops that have been dropped since.
    pub closed_ms: u64,
}

impl Outage {
    pub fn span(&self) -> Span {
        self.start_ms..self.end_ms
    }

    pub(super) fn closed_until_ms(&self) -> i64 {
        self.end_ms.saturating_add_unsigned(self.closed_ms)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutageCause {
    /// The connection to the leader broke.
    Crash = 0,
    /// The leader sent nothing until the election timeout.
    Timeout = 1,
    /// An operator handed leadership over.
    Transfer = 2,
    /// The leader was drained for a planned stop.
    Drain = 3,
    /// The leader could commit nothing: no majority answered or wrote in time.
    Quorum = 4,
    /// The leader's process did not run, and no other node took over.
    Stall = 5,
    /// The new leader had seen no leader since its start: a majority was down or cut off.
    Restart = 6,
    /// A majority was lost for good, and `tenure recover` continued with one node.
    Recovery = 7,
    /// Unknown time: the cluster was restored from a backup, which lacks the records after it.
    Restore = 8,
    /// Unknown time: the leader's wall clock skipped it.
    Clock = 9,
}

impl OutageCause {
    pub const ALL: [Self; 10] = [
        Self::Crash,
        Self::Timeout,
        Self::Transfer,
        Self::Drain,
        Self::Quorum,
        Self::Stall,
        Self::Restart,
        Self::Recovery,
        Self::Restore,
        Self::Clock,
    ];

    /// Whether leases may have been available in such a period.
    pub fn is_unknown(self) -> bool {
        matches!(self, Self::Restore | Self::Clock)
    }

    /// Whether leases were down in such a period, and that was not planned.
    pub fn is_failure(self) -> bool {
        !self.is_unknown() && !matches!(self, Self::Transfer | Self::Drain)
    }
}

/// The leader's report of its wall clock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockReading {
    /// Wall time at the timestamp of the entry. The sequencer sets it.
    pub wall_ms: i64,
    /// As in [`Uptime`].
    pub ahead_ms: BTreeMap<NodeId, i64>,
    /// Time for which the leader's process has just not run; normally 0.
    pub paused_ms: u64,
}

impl Uptime {
    /// Returns the wall time of the last entry that shows leases available. `now` is the log time of the
    /// state.
    pub fn last_entry_ms(&self, now: LogTime) -> i64 {
        self.interruption
            .map_or_else(|| self.clock.wall_zero.wall_ms(now), |interruption| interruption.last_ms)
    }

    /// Returns the spans that the wall clock has skipped, the oldest first. No time has passed in them.
    pub fn skipped(&self) -> impl DoubleEndedIterator<Item = Span> {
        self.outages.iter().filter(|outage| outage.cause == OutageCause::Clock).map(Outage::span)
    }

    /// Returns the spans of unknown time, the oldest first: skipped ones, and those before a restore.
    pub(crate) fn unknown(&self) -> impl Iterator<Item = Span> {
        self.outages.iter().filter(|outage| outage.cause.is_unknown()).map(Outage::span)
    }

    /// Returns the wall time of the moment that was `age_ms` before `at_ms`, across steps of the clock.
    pub(crate) fn earlier_ms(&self, at_ms: i64, age_ms: u64) -> i64 {
        let mut time_ms = at_ms.saturating_sub_unsigned(age_ms);
        for skipped in self.skipped().rev() {
            if time_ms < skipped.end && skipped.end <= at_ms {
                time_ms = time_ms.saturating_sub_unsigned(length_ms(&skipped));
            }
        }
        time_ms
    }

    /// Begins the records with the first reading of a leader's wall clock.
    pub(crate) fn begin(term: u64, now: LogTime, reading: ClockReading) -> Self {
        Self {
            since_ms: reading.wall_ms,
            clock: clock(term, now, reading.wall_ms),
            ahead_ms: reading.ahead_ms,
            interruption: None,
            outages: VecDeque::new(),
        }
    }

    /// Returns the end of a lost quorum if the entry at `now` is one of the first after it. That outage can
    /// still go on.
    pub(crate) fn resumed_ms(&self, now: LogTime) -> Option<i64> {
        let last = self
            .outages
            .back()
            .filter(|last| last.cause == OutageCause::Quorum && last.term == self.clock.term)?;
        (self.last_entry_ms(now).abs_diff(last.end_ms) <= RESUMED_PAUSE_MS_MAX).then_some(last.end_ms)
    }

    /// Records that the entry after the one at `now` has another term, or came late.
    /// `next` is the log time of that entry.
    pub(crate) fn record_gap(&mut self, now: LogTime, term: u64, next: LogTime, pause_ms_max: u64) {
        let last_ms = self.resumed_ms(now).unwrap_or_else(|| self.last_entry_ms(now));

        // Within a term both ends are known. Between terms the outage stays open until the new leader's
        // tenure.
        if term == self.clock.term {
            self.push(last_ms, self.clock.wall_zero.wall_ms(next), OutageCause::Quorum, term);
        } else {
            self.interruption = Some(Interruption { last_ms, pause_ms_max, cause: None });
        }
    }

    /// Ends the outage before a leader's tenure. `has_waited`: the new leader has found no majority for a
    /// time.
    pub(crate) fn record_tenure(&mut self, now: LogTime, tenure: &Tenure, has_waited: bool) {
        let term = tenure.term;
        let end_ms = tenure.wall_ms;
        let Some(Interruption { last_ms, pause_ms_max, cause }) = self.interruption.take() else {
            // The leader has started its clock again in the same term, so log time stood still. A repeated
            // record is older.
            let last_ms = self.last_entry_ms(now);
            if end_ms > last_ms.saturating_add_unsigned(PAUSE_MS_MAX) {
                let cause =
                    if tenure.cause == Cause::Start { OutageCause::Restart } else { OutageCause::Quorum };
                self.push(last_ms, end_ms, cause, term);
                self.clock = clock(term, now, end_ms);
            }
            return;
        };

        // Convert the time of the last entry to the new leader's wall clock. The nodes of a restored cluster
        // are other machines, so their offsets are unknown.
        let ahead_ms = self.ahead_ms.get(&tenure.node).filter(|_| cause != Some(OutageCause::Restore));
        let last_by_old_clock_ms = last_ms;
        let last_ms = last_ms.saturating_add(ahead_ms.copied().unwrap_or(0)).min(end_ms);
        self.step(last_by_old_clock_ms, last_ms, term);

        // The new leader has timed the failover from the old one's last heartbeat, which is more exact than
        // the last entry.
        let heard_ms = end_ms.saturating_sub_unsigned(tenure.active_ms);
        let was_down_before = heard_ms > last_ms.saturating_add_unsigned(pause_ms_max);
        let start_ms = if was_down_before { last_ms } else { heard_ms };

        // A restore or a recovery has named the cause already. A failover counts as a lost quorum if commits
        // had stopped before it, or the successor had to wait for a majority.
        let (start_ms, cause) = match (cause, tenure.cause) {
            (Some(cause), _) => (last_ms, cause),
            // A leader that has heard no other since its start has no heartbeat to time from.
            (None, Cause::Start) => (last_ms, OutageCause::Restart),
            (None, Cause::Transfer) => (start_ms, OutageCause::Transfer),
            (None, Cause::Drain) => (start_ms, OutageCause::Drain),
            (None, Cause::Crash | Cause::Timeout) if was_down_before || has_waited => {
                (start_ms, OutageCause::Quorum)
            }
            (None, Cause::Crash) => (start_ms, OutageCause::Crash),
            (None, Cause::Timeout) => (start_ms, OutageCause::Timeout),
        };

        // A node that was cut off earlier than the others has timed too much. So the outage begins at most
        // `CLOCK_STEP_MS` before the last entry.
        self.push(start_ms.max(last_ms.saturating_sub_unsigned(CLOCK_STEP_MS)), end_ms, cause, term);
        self.clock = clock(term, now, end_ms);
        // The offsets were measured against the old leader's clock.
        self.ahead_ms.clear();
    }

    /// Takes over a new reading of the leader's wall clock, and records a step of that clock.
    pub(crate) fn record_clock(&mut self, now: LogTime, reading: ClockReading) {
        let ClockReading { wall_ms, ahead_ms, paused_ms } = reading;
        let term = self.clock.term;
        let expected_ms = self.last_entry_ms(now);

        // In the log a frozen leader looks like a lost quorum. It was a stall if the outage has just ended,
        // and the leader's process did not run for more than half of it.
        if let Some(last) = self.outages.back_mut()
            && last.cause == OutageCause::Quorum
            && last.end_ms.abs_diff(expected_ms) <= IDLE_PAUSE_MS_MAX
            && paused_ms > last.end_ms.abs_diff(last.start_ms) / 2
        {
            last.cause = OutageCause::Stall;
        }

        self.step(expected_ms, wall_ms, term);
        self.clock = clock(term, now, wall_ms);
        self.ahead_ms = ahead_ms;
    }

    /// Handles a step of the wall clock. Skipped time is unknown. After a step back, records must not lie in
    /// the future.
    fn step(&mut self, from_ms: i64, to_ms: i64, term: u64) {
        let by_ms = from_ms.abs_diff(to_ms);
        if by_ms <= CLOCK_STEP_MS {
            return;
        }
        if to_ms > from_ms {
            return self.push(from_ms, to_ms, OutageCause::Clock, term);
        }

        if self.since_ms > to_ms {
            self.since_ms = self.since_ms.saturating_sub_unsigned(by_ms);
        }

        // A period that the clock had skipped keeps its start, so the step back shortens or removes it.
        for outage in self.outages.iter_mut().filter(|outage| outage.end_ms > to_ms) {
            if outage.cause != OutageCause::Clock {
                outage.start_ms = outage.start_ms.saturating_sub_unsigned(by_ms);
            }
            outage.end_ms = outage.end_ms.saturating_sub_unsigned(by_ms);
        }
        self.outages.retain(|outage| outage.start_ms < outage.end_ms);
    }

    /// Appends an outage, or extends a lost quorum that it continues. Ignores one without a duration.
    fn push(&mut self, start_ms: i64, end_ms: i64, cause: OutageCause, term: u64) {
        if start_ms >= end_ms {
            return;
        }

        // Entries that were proposed without a quorum split its gap, and an election can follow it.
        if let Some(last) = self.outages.back_mut()
            && last.cause == OutageCause::Quorum
            && !cause.is_unknown()
            && (last.start_ms..=last.end_ms).contains(&start_ms)
        {
            *last = Outage { end_ms: end_ms.max(last.end_ms), term, ..*last };
            return;
        }

        self.outages.push_back(Outage { start_ms, end_ms, cause, term, closed_ms: 0 });
    }

    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { since_ms, clock: TermClock { term, wall_zero }, ahead_ms, interruption, outages } = self;
        hasher.i64(*since_ms).u64(*term).i64(wall_zero.as_ns());
        hasher.u64(ahead_ms.len() as u64).u64(outages.len() as u64).u64(interruption.is_some().into());
        for (node, ahead_ms) in ahead_ms {
            hasher.u64(node.0).i64(*ahead_ms);
        }
        for Outage { start_ms, end_ms, cause, term, closed_ms } in outages {
            hasher.i64(*start_ms).i64(*end_ms).u64(*cause as u64).u64(*term);
            // It is 0 below feature level 7, whose digests lack it.
            if *closed_ms > 0 {
                hasher.bytes(b"closed").u64(*closed_ms);
            }
        }
        if let Some(Interruption { last_ms, pause_ms_max, cause }) = interruption {
            hasher.i64(*last_ms).u64(*pause_ms_max).option(cause.map(|cause| cause as u64));
        }
    }
}

/// Returns the clock of a leader whose wall time is `wall_ms` at the log time `now`.
fn clock(term: u64, now: LogTime, wall_ms: i64) -> TermClock {
    TermClock { term, wall_zero: WallClockOffset::new(wall_ms.saturating_mul(1_000_000), now) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The clock has skipped the time from 100 to 5,100 ms.
    #[test]
    fn earlier_time_leaves_out_a_step() {
        let mut uptime = Uptime::begin(1, LogTime::ZERO, ClockReading::default());
        uptime.step(100, 5_100, 1);

        let earlier = [0, 50, 51, 80].map(|age_ms| uptime.earlier_ms(5_150, age_ms));
        assert_eq!(earlier, [5_150, 5_100, 99, 70]);
    }
}
