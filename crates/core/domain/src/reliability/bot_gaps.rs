//! The records of each *gap* of a strategy with `standbys_min`: the time from one bot's last sign of life to
//! its successor's first.
//!
//! The grants of the lease give a first estimate. A holder that reports its [`Phase`] corrects it: its bot
//! works only some time after the grant, and has stopped some time before the release. All times are wall
//! times in milliseconds since 1970.
//!
//! `standbys_min` is the number of standby bots that the strategy should have. A *grant* is one holding of
//! its lease, under one fencing token.
//!
//! The *watchdog* ends a bot that has hung for a time which the operator has set.

use std::collections::{BTreeMap, VecDeque};

use super::spans::{Span, length_ms};
use crate::digest::Hasher;
use crate::limits::{BOT_GAPS_MAX, BOT_GAPS_PER_STRATEGY_MAX, BOT_WORK_MS_MIN};
use crate::{StrategyId, Token};

/// The records of the strategies that have had a bot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BotGaps(pub BTreeMap<StrategyId, StrategyGaps>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StrategyGaps {
    /// The single records are complete from this time on.
    pub since_ms: i64,
    /// `None` while the lease is free.
    pub bot: Option<PresentBot>,
    /// The oldest first. Only the last can lack its end.
    pub gaps: VecDeque<Gap>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PresentBot {
    pub token: Token,
    /// TTL of the grant. A lease expires so long after its last renewal.
    pub ttl_ms: u64,
    pub phase: Phase,
}

/// Phase of a grant. It only advances, so a late report changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The holder has made no report. Its bot counts as working.
    Granted = 0,
    Starting = 1,
    Working = 2,
    Ended = 3,
}

/// Change of phase that a holder has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    Starting,
    Working,
    /// The bot is being stopped, and has not worked for so long.
    Ended(GapCause, u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub cause: GapCause,
    pub start_ms: i64,
    /// Time from the start until the watchdog expired. The operator has chosen it, so the objective leaves it
    /// out.
    pub watchdog_ms: u64,
    pub end_ms: Option<i64>,
}

/// Way in which a bot has stopped working.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapCause {
    /// It was stopped in order, as for a hand-over.
    Released = 0,
    Failed = 1,
    Expired = 2,
    Hung = 3,
    /// Its machine had no route to the exchange.
    CutOff = 4,
}

impl GapCause {
    pub const ALL: [Self; 5] = [Self::Released, Self::Failed, Self::Expired, Self::Hung, Self::CutOff];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Released => "released",
            Self::Failed => "failed",
            Self::Expired => "expired",
            Self::Hung => "hung",
            Self::CutOff => "cut_off",
        }
    }
}

impl Progress {
    pub fn phase(self) -> Phase {
        match self {
            Self::Starting => Phase::Starting,
            Self::Working => Phase::Working,
            Self::Ended(..) => Phase::Ended,
        }
    }
}

impl StrategyGaps {
    pub(crate) fn begin(at_ms: i64) -> Self {
        Self { since_ms: at_ms, bot: None, gaps: VecDeque::new() }
    }

    /// Returns the gap that has not ended.
    pub fn ongoing(&self) -> Option<&Gap> {
        self.gaps.back().filter(|gap| gap.end_ms.is_none())
    }

    /// Returns whether a report of the holder with this token would change the records.
    pub fn awaits(&self, token: Token, progress: Progress) -> bool {
        self.bot.is_some_and(|bot| bot.token == token && bot.phase < progress.phase())
    }

    /// Records a new holder. That ends the ongoing gap, until the holder reports that its bot is still
    /// starting.
    pub(crate) fn note_grant(&mut self, token: Token, ttl_ms: u64, at_ms: i64) {
        self.bot = Some(PresentBot { token, ttl_ms, phase: Phase::Granted });
        self.set_last_end(Some(at_ms));
    }

    /// Records the end of the grant, whose bot gave its last sign of life at `alive_ms`.
    pub(crate) fn note_end(&mut self, cause: GapCause, alive_ms: i64) {
        self.bot = None;
        self.begin_gap(cause, alive_ms, 0);
    }

    /// Records a report that [`Self::awaits`] accepts.
    pub(crate) fn note_progress(&mut self, progress: Progress, at_ms: i64) {
        if let Some(bot) = &mut self.bot {
            bot.phase = progress.phase();
        }

        match progress {
            Progress::Starting => self.set_last_end(None),
            Progress::Working => self.set_last_end(Some(at_ms)),
            Progress::Ended(cause, idle_ms) => {
                let watchdog_ms = if cause == GapCause::Hung { idle_ms } else { 0 };
                self.begin_gap(cause, at_ms.saturating_sub_unsigned(idle_ms), watchdog_ms);
            }
        }
    }

    /// Sets the end of the last gap, but not before its start. `None` opens the gap again.
    fn set_last_end(&mut self, end_ms: Option<i64>) {
        if let Some(gap) = self.gaps.back_mut() {
            gap.end_ms = end_ms.map(|end_ms| end_ms.max(gap.start_ms));
        }
    }

    /// Begins a gap, or continues the last one: a successor that fails during its start, or right after it,
    /// has not taken over.
    fn begin_gap(&mut self, cause: GapCause, start_ms: i64, watchdog_ms: u64) {
        let has_hardly_worked = |end_ms: i64| start_ms < end_ms.saturating_add_unsigned(BOT_WORK_MS_MIN);
        if let Some(last) = self.gaps.back_mut() {
            // An open gap always goes on. An ended one opens again only if neither bot was stopped in order.
            let are_failures = ![cause, last.cause].contains(&GapCause::Released);
            if last.end_ms.is_none_or(|end_ms| are_failures && has_hardly_worked(end_ms)) {
                last.end_ms = None;
                return;
            }
        }

        // Gaps must not overlap, nor begin before the records do. The part that is cut off is taken from the
        // watchdog's time.
        let earliest_ms = self.gaps.back().and_then(|gap| gap.end_ms).unwrap_or(self.since_ms);
        let overlap_ms = earliest_ms.max(start_ms).abs_diff(start_ms);
        self.gaps.push_back(Gap {
            cause,
            start_ms: start_ms.max(earliest_ms),
            watchdog_ms: watchdog_ms.saturating_sub(overlap_ms),
            end_ms: None,
        });
    }
}

impl BotGaps {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of gaps that each strategy keeps.
    pub(super) fn share(&self) -> usize {
        BOT_GAPS_PER_STRATEGY_MAX.min(BOT_GAPS_MAX / self.0.len().max(1))
    }

    /// Leaves out unknown time, which the wall clock has skipped or a restore has lost. A gap is judged by
    /// its length, so one that can still go on moves with the clock.
    pub(crate) fn step_forward(&mut self, skipped: &Span) {
        let shifted = |time_ms: i64| time_ms.saturating_add_unsigned(length_ms(skipped));
        for last in self.0.values_mut().filter_map(|records| records.gaps.back_mut()) {
            if last
                .end_ms
                .is_none_or(|end_ms| skipped.start < end_ms.saturating_add_unsigned(BOT_WORK_MS_MIN))
            {
                last.start_ms = shifted(last.start_ms);
                last.end_ms = last.end_ms.map(shifted);
            }
        }
    }

    /// Follows a wall clock that was set back by `by_ms` to `to_ms`: moves the records that would lie in its
    /// future.
    pub(crate) fn step_back(&mut self, to_ms: i64, by_ms: u64) {
        let shifted = |time_ms: i64| time_ms.saturating_sub_unsigned(by_ms);
        for StrategyGaps { since_ms, gaps, .. } in self.0.values_mut() {
            if *since_ms > to_ms {
                *since_ms = shifted(*since_ms);
            }
            for gap in gaps.iter_mut().filter(|gap| gap.end_ms.is_none_or(|end_ms| end_ms > to_ms)) {
                gap.start_ms = shifted(gap.start_ms);
                gap.end_ms = gap.end_ms.map(shifted);
            }
        }
    }

    pub(super) fn feed(&self, hasher: &mut Hasher) {
        for (strategy, StrategyGaps { since_ms, bot, gaps }) in &self.0 {
            hasher.bytes(b"bot gaps").bytes(strategy.as_str().as_bytes()).i64(*since_ms);
            if let Some(PresentBot { token, ttl_ms, phase }) = bot {
                hasher.bytes(b"bot").u64(token.as_u64()).u64(*ttl_ms).u64(*phase as u64);
            }

            hasher.u64(gaps.len() as u64);
            for Gap { cause, start_ms, watchdog_ms, end_ms } in gaps {
                hasher.u64(*cause as u64).i64(*start_ms).u64(*watchdog_ms);
                hasher.option(end_ms.map(i64::cast_unsigned));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(number: u64) -> Token {
        Token::from_u64(number).unwrap()
    }

    /// Returns records whose first bot got the lease at time 0, with token 1 and a TTL of 10 ms.
    fn with_first_bot() -> StrategyGaps {
        let mut records = StrategyGaps::begin(0);
        records.note_grant(token(1), 10, 0);
        records
    }

    /// The last argument of each call is its time. Every grant has a TTL of 10 ms.
    #[test]
    fn gap_lasts_until_successor_works() {
        let mut records = with_first_bot();

        // At 100 the holder reports that its bot has hung for 20 ms, so the gap begins at 80.
        records.note_progress(Progress::Ended(GapCause::Hung, 20), 100);
        records.note_end(GapCause::Failed, 103);

        // The first successor fails during its start.
        records.note_grant(token(2), 10, 104);
        records.note_progress(Progress::Starting, 105);
        records.note_end(GapCause::Failed, 106);

        records.note_grant(token(3), 10, 107);
        records.note_progress(Progress::Starting, 108);
        records.note_progress(Progress::Working, 115);
        assert_eq!(
            records.gaps,
            [Gap { cause: GapCause::Hung, start_ms: 80, watchdog_ms: 20, end_ms: Some(115) }]
        );
    }

    #[test]
    fn late_report_is_not_awaited() {
        let mut records = with_first_bot();
        assert!(!records.awaits(token(2), Progress::Working));

        records.note_progress(Progress::Working, 1);
        assert!(
            !records.awaits(token(1), Progress::Starting) && !records.awaits(token(1), Progress::Working)
        );
        assert!(records.awaits(token(1), Progress::Ended(GapCause::Released, 0)));
    }

    /// A successor that fails too soon continues the first gap. One that has worked long enough begins a
    /// second.
    #[test]
    fn brief_successor_ends_no_gap() {
        for (worked_ms, count) in [(BOT_WORK_MS_MIN - 1, 1), (BOT_WORK_MS_MIN, 2)] {
            let mut records = with_first_bot();
            records.note_end(GapCause::Failed, 100);
            records.note_grant(token(2), 10, 200);
            records.note_end(GapCause::Failed, 200 + worked_ms.cast_signed());
            assert_eq!((records.gaps.len(), records.ongoing().is_some()), (count, true));
        }
    }

    /// The bot fails at 100, the clock skips 9,000 ms at 150, and the successor works 70 ms after that.
    #[test]
    fn step_forward_keeps_length() {
        let mut records = with_first_bot();
        records.note_end(GapCause::Failed, 100);
        let mut all = BotGaps([("grid".parse().unwrap(), records)].into());
        all.step_forward(&(150..9_150));

        let (_, mut records) = all.0.pop_first().unwrap();
        records.note_grant(token(2), 10, 9_220);
        assert_eq!((records.gaps[0].start_ms, records.gaps[0].end_ms), (9_100, Some(9_220)));
    }
}
