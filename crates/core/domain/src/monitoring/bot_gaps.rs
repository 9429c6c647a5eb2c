//! Records the times in which a strategy with `standbys_min` has no working bot.
//!
//! The records use wall time, which is known only once the records of outages ([`Uptime`]) have begun.

use super::{Monitor, Recorder};
use crate::reliability::bot_gaps::{GapCause, Progress, StrategyGaps};
use crate::trading::lease_loss::GrantEnd;
use crate::trading::strategy::Strategy;
use crate::{Answer, LeaseName, OutageCause, StrategyId, Token, Uptime, level};

impl Monitor<'_> {
    /// Returns the strategies whose records a report of this holder would change.
    pub fn strategies_awaiting(self, lease: &LeaseName, token: Token, progress: Progress) -> Vec<StrategyId> {
        let awaits = |(id, records): &(&StrategyId, &StrategyGaps)| {
            let strategy = self.desk.trading.configuration.strategy(id);
            strategy.is_some_and(|strategy| strategy.lease == *lease) && records.awaits(token, progress)
        };
        self.bot_gaps().0.iter().filter(awaits).map(|(id, _)| id.clone()).collect()
    }
}

impl Recorder<'_> {
    /// Records a holder's report that its bot is starting, working or stopping. Answers whether that was
    /// news.
    pub(crate) fn note_progress(&mut self, lease: &LeaseName, token: Token, progress: Progress) -> Answer {
        let Some(at_ms) = self.monitor().uptime().map(|uptime| uptime.last_entry_ms(self.clock.now)) else {
            return Answer::Changed(false);
        };

        let strategies = self.monitor().strategies_awaiting(lease, token, progress);
        for strategy in &strategies {
            self.gaps_mut(strategy, at_ms).note_progress(progress, at_ms);
            self.reliability_mut().evict_gaps(at_ms);
        }
        Answer::Changed(!strategies.is_empty())
    }

    /// Brings the records in step with the leases and the configuration.
    /// `end` is the way in which the last command frees a lease.
    pub(crate) fn follow_bot_gaps(&mut self, end: GrantEnd) {
        if self.clock.level < level::STANDBYS {
            return;
        }

        let configuration = self.desk.trading.configuration.clone();
        let is_followed =
            |id: &StrategyId| configuration.strategy(id).is_some_and(|strategy| strategy.standbys_min > 0);
        let unfollowed =
            Vec::from_iter(self.monitor().bot_gaps().0.keys().filter(|id| !is_followed(id)).cloned());
        for strategy in unfollowed {
            let at_ms = self.monitor().uptime().map_or(0, |uptime| uptime.last_entry_ms(self.clock.now));
            self.reliability_mut().evict_strategy(&strategy, at_ms);
        }

        for strategy in configuration.strategies().filter(|strategy| strategy.standbys_min > 0) {
            self.follow_bot_of(strategy, end);
        }
    }

    /// Updates a strategy's gaps if its lease has another token than the recorded one: the end of the old
    /// grant begins a gap, and a new grant ends it.
    fn follow_bot_of(&mut self, strategy: &Strategy, end: GrantEnd) {
        let Some(uptime) = self.monitor().uptime() else { return };
        let lease = self.desk.lease_of(&strategy.lease);
        let recorded = self.monitor().bot_gaps().0.get(&strategy.id).and_then(|records| records.bot);
        if recorded.map(|bot| bot.token) == lease.as_ref().map(|lease| lease.token) {
            return;
        }

        // Find why the recorded bot has ended, and when it was last known to be alive.
        let at_ms = uptime.last_entry_ms(self.clock.now);
        let ended = recorded.map(|bot| match end {
            GrantEnd::Expiry => (GapCause::Expired, last_renewal_ms(uptime, at_ms, bot.ttl_ms)),
            GrantEnd::Ordinary if lease.is_none() => (GapCause::Released, at_ms),
            // A new token without a release in between is a restart that has taken over its own lease.
            GrantEnd::Ordinary | GrantEnd::Failure => (GapCause::Failed, at_ms),
        });

        let records = self.gaps_mut(&strategy.id, at_ms);
        if let Some((cause, alive_ms)) = ended {
            records.note_end(cause, alive_ms);
        }
        if let Some(lease) = lease {
            records.note_grant(lease.token, lease.ttl_ms.unwrap_or_default(), at_ms);
        }
        self.reliability_mut().evict_gaps(at_ms);
    }

    /// Returns the records of a strategy, which begin at `at_ms` if it has none yet.
    fn gaps_mut(&mut self, strategy: &StrategyId, at_ms: i64) -> &mut StrategyGaps {
        let records = &mut self.reliability_mut().bot_gaps.0;
        records.entry(strategy.clone()).or_insert_with(|| StrategyGaps::begin(at_ms))
    }
}

/// Returns the time of the last renewal of a lease that has just expired. Each change of leader since has
/// extended it.
fn last_renewal_ms(uptime: &Uptime, expired_ms: i64, ttl_ms: u64) -> i64 {
    let mut renewed_ms = expired_ms.saturating_sub_unsigned(ttl_ms);

    // Log time stands still between two leaders, so such an outage has used none of the TTL. Time that the
    // wall clock has skipped is no outage, and must not lengthen the gap.
    let outages = Vec::from_iter(uptime.outages.iter().filter(|outage| outage.cause != OutageCause::Clock));
    for (index, outage) in outages.iter().enumerate().rev() {
        let has_same_leader = index > 0 && outages[index - 1].term == outage.term;
        if outage.end_ms > renewed_ms && !has_same_leader {
            renewed_ms = renewed_ms.saturating_sub_unsigned(outage.end_ms.abs_diff(outage.start_ms));
        }
    }
    renewed_ms
}
