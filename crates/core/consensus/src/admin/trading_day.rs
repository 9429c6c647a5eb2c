//! Begins the desk's trading day, which resets its daily limits. A day that has begun never begins again, so
//! one wrong clock must never begin one.
//!
//! The leader therefore asks the voters for their wall clocks right before it proposes a day. The last survey
//! is not enough: a clock can step between two of them. A proposal that fails, or that no majority confirms,
//! is repeated after 250 ms.

use domain::trading::Day;
use domain::trading::command::TradingAction;
use domain::{Action, Command};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::sleep;

use super::Admin;
use crate::limits::DAY_LOOK_INTERVAL;
use crate::types::Member;
use crate::write::sequencer::Sequencer;

impl Admin {
    /// Proposes each trading day once it has come by the clocks of a majority of the voters, while this node
    /// leads.
    pub(crate) async fn roll_day(self, sequencer: Sequencer) {
        let mut leadership = self.shared.leadership.subscribe();
        loop {
            if leadership.wait_for(|current| current.clock_runs).await.is_err() {
                return;
            }

            if self.expects_new_day()
                && let Some(day) = self.confirmed_new_day().await
            {
                // Waits for the outcome, so that each day is begun once.
                let roll = Action::Trading(Box::new(TradingAction::RollDay(day)));
                let _ = sequencer.submit(vec![Command::harmless(roll)]).await;
            }
            sleep(DAY_LOOK_INTERVAL).await;
        }
    }

    /// Returns whether it is time to ask the voters. The last survey counts too, so that a leader whose own
    /// clock is behind does not delay the day.
    fn expects_new_day(&self) -> bool {
        let voters = self.voters();
        // The survey has the offset of each other member's clock from this one, and no entry for this node.
        let surveyed = self.shared.as_leader.clocks.borrow().clone();
        let ahead_ms: Vec<i64> = voters.iter().filter_map(|voter| surveyed.get(voter)).copied().collect();

        // This node's clock is corrected only forwards. Asking too early is harmless, because the voters
        // decide.
        let behind_ms = reached_by_majority(&ahead_ms, voters.len()).unwrap_or(0).max(0);

        self.new_day_at(self.shared.environment.clock.wall_ms().saturating_add(behind_ms)).is_some()
    }

    /// Returns a new day that has come for a majority of the voters. It does not wait for a silent voter once
    /// it has one.
    async fn confirmed_new_day(&self) -> Option<Day> {
        let voters: Vec<Member> = self.members().into_iter().filter(|member| member.voter).collect();
        let mut answers: FuturesUnordered<_> = voters.iter().map(|voter| self.wall_ms_of(voter)).collect();

        let mut clocks_ms = Vec::new();
        while let Some(answer) = answers.next().await {
            clocks_ms.extend(answer);
            if let Some(majority_ms) = reached_by_majority(&clocks_ms, voters.len())
                && let Some(day) = self.new_day_at(majority_ms)
            {
                return Some(day);
            }
        }
        None
    }

    /// Returns a voter's wall clock. A slow answer counts too: it only shows an earlier time.
    async fn wall_ms_of(&self, voter: &Member) -> Option<i64> {
        if voter.id == self.shared.node {
            return Some(self.shared.environment.clock.wall_ms());
        }
        self.ask_readiness(voter).await?.wall_ms
    }

    /// Returns the day of a wall time; `None` if it has begun already, or if the desk has no accounts.
    fn new_day_at(&self, wall_ms: i64) -> Option<Day> {
        let state = self.shared.state.read();
        let configuration = &state.trading().configuration;
        let has_accounts = configuration.accounts().next().is_some();
        let day = configuration.day_at(wall_ms);
        (has_accounts && day > state.trading().figures().day()).then_some(day)
    }
}

/// Returns the latest time that the clocks of a majority of the voters have reached; `None` if too few have
/// answered.
///
/// The clocks need not agree with each other. A cluster without a time service must begin its days too.
fn reached_by_majority(clocks_ms: &[i64], voters: usize) -> Option<i64> {
    let mut latest_first = clocks_ms.to_vec();
    latest_first.sort_unstable_by(|a, b| b.cmp(a));
    latest_first.get(voters / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minority_never_sets_the_time() {
        assert_eq!(reached_by_majority(&[900, 10, 12], 3), Some(12));
        assert_eq!(reached_by_majority(&[-900, 10, 12], 3), Some(10));
        assert_eq!(reached_by_majority(&[900, 10], 3), Some(10));
        assert_eq!(reached_by_majority(&[900], 3), None);
        assert_eq!(reached_by_majority(&[900, 900, 10, 12], 4), Some(12));
        assert_eq!(reached_by_majority(&[900], 1), Some(900));
    }
}
