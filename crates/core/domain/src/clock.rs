//! [`Clock`]: how far the state has come in the log.

use crate::limits::RECOVERY_SERIALS_SKIPPED;
use crate::{Epoch, EpochShare, FeatureLevel, LogTime, Serial, TermClock, WallClockOffset, level};

/// Epoch, feature level, serial and time of the state. Only the log moves it, and only forward.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    pub(crate) epoch: Epoch,
    pub(crate) level: FeatureLevel,
    pub(crate) serial: Serial,
    pub(crate) now: LogTime,
    /// Wall clock of the leader. `None` until a command of the current term has reported it.
    pub(crate) term_clock: Option<TermClock>,
}

impl Clock {
    /// Moves to the timestamp of an entry.
    pub(crate) fn advance(&mut self, term: u64, time: LogTime) {
        self.now = self.now.max(time);

        // Log time stands still between two terms and wall time does not, so the old offset is wrong.
        self.term_clock = self.term_clock.filter(|clock| clock.term == term);
    }

    /// Gives the next change a serial of its own.
    pub(crate) fn next_serial(&mut self) {
        self.serial = Serial(self.serial.0 + 1);
    }

    /// Skips the serials that only the lost nodes of a recovery had. Order ids are serials, and a bot that
    /// remembers a lost order must never meet another one under its id.
    pub(crate) fn skip_lost_serials(&mut self, share: EpochShare) {
        // Only survivors share the epochs. A restore has skipped its serials before.
        if share != EpochShare::ALL && self.level >= level::RECOVERY_SKIPS_SERIALS {
            self.serial = Serial(self.serial.0 + RECOVERY_SERIALS_SKIPPED);
        }
    }

    /// Records the wall clock of the leader of a term.
    pub(crate) fn learn_wall_time(&mut self, term: u64, wall_ms: i64) {
        if self.level >= level::CHANGES_HAVE_WALL_TIME {
            let wall_zero = WallClockOffset::new(wall_ms.saturating_mul(1_000_000), self.now);
            self.term_clock = Some(TermClock { term, wall_zero });
        }
    }

    /// Returns the leader's wall clock at the present log time; `None` until a leader has logged it.
    pub(crate) fn wall_ms(&self) -> Option<i64> {
        self.term_clock.map(|clock| clock.wall_zero.wall_ms(self.now))
    }
}
