//! Finds the time for which records of outages or halts are missing, so that a report does not take it for a
//! time without any.
//!
//! Below feature level 7 a dropped record leaves no total, and the state does not note that it was dropped.
//! So full lists count as a sign of it. From that level on, the result is a part of the totals.

use super::{Monitor, Recorder};
use crate::level;
use crate::limits::{FIRST_READING_MS_MAX, OUTAGES_MAX, TENURES_MAX};
use crate::reliability::totals::LostRecords;

impl Monitor<'_> {
    /// Returns the time until which records are missing, for each kind.
    pub fn lost_records(self) -> LostRecords {
        if self.clock.level >= level::DAY_TOTALS {
            self.reliability.totals.lost
        } else {
            self.find_lost_records()
        }
    }

    /// Returns the losses that the single records show. It holds only as long as there are no totals.
    pub(super) fn find_lost_records(self) -> LostRecords {
        let Some(uptime) = self.uptime() else { return LostRecords::default() };

        // The first tenure dates the cluster, unless it has been dropped too.
        let founded_ms = self.tenures.iter().next().map_or(uptime.since_ms, |first| first.wall_ms);
        let began_late = founded_ms.saturating_add_unsigned(FIRST_READING_MS_MAX) < uptime.since_ms;
        let is_full = uptime.outages.len() >= OUTAGES_MAX || self.tenures.len() >= TENURES_MAX;

        let halts_until_ms = if self.clock.level >= level::TRADING_HALTS {
            let halts = &self.reliability.halts;
            let full = halts.0.values().filter(|records| records.ended.len() >= halts.share());
            full.map(|records| records.since_ms).max()
        } else {
            let has_accounts = self.desk.trading.configuration.accounts().next().is_some();
            has_accounts.then(|| uptime.last_entry_ms(self.clock.now))
        };

        LostRecords {
            outages_until_ms: (began_late || is_full).then_some(uptime.since_ms),
            halts_until_ms,
            gaps_until_ms: None,
        }
    }
}

impl Recorder<'_> {
    /// Stores the losses from before the totals, if the feature level has totals.
    pub(crate) fn note_lost_records(&mut self, lost: LostRecords) {
        if self.clock.level >= level::DAY_TOTALS && lost != self.reliability.totals.lost {
            self.reliability_mut().totals.lost = lost;
        }
    }
}
