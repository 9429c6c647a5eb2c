//! Places the stand-in stops that the cluster owes, withdraws those that are surplus, and replaces stops
//! that are too large. The state decides what is due, and this loop only decides when. It waits for no query
//! but, briefly, that of the prices.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::Action;
use domain::desk::requests::{self, StandInStep};
use domain::orders::Side;
use domain::orders::command::{OrderAction, StandIn};
use domain::trading::{Market, Phase, PositionKey};
use tokio::time::Instant;
use venue::Purpose;

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::limits::{LIFTED_TIME_MAX, STAND_IN_DELAY};

/// The loop for the stand-in stops of one account in one term.
pub(crate) struct StandIns<'a> {
    pub(crate) controller: &'a Controller,
    pub(crate) handle: &'a AccountHandle,
    pub(crate) term: u64,
}

impl StandIns<'_> {
    /// Takes the steps of an account, each after its delay. Never returns.
    pub(crate) async fn run(self) {
        let mut rounds = self.handle.rounds();
        let mut due_since: BTreeMap<PositionKey, (StandInStep, Instant)> = BTreeMap::new();
        let mut next_query_at = Instant::now();
        loop {
            rounds.next().await;

            // A delay counts only while orders can be sent, so that after an outage the bot gets its turn
            // first.
            let earlier = std::mem::take(&mut due_since);
            let mut ripe = Vec::new();
            let mut to_resize = Vec::new();
            for (position, step) in self.due_steps() {
                let same = earlier.get(&position).filter(|(earlier, _)| *earlier == step);
                let since = same.map_or_else(Instant::now, |(_, since)| *since);
                due_since.insert(position.clone(), (step, since));

                let waits = places(step) && self.pause_ends_before_proof();
                if since.elapsed() >= delay(step) && !waits {
                    ripe.push((position, step));
                } else if matches!(step, StandInStep::Resize(_)) {
                    to_resize.push(position);
                }
            }

            // Each query wakes this loop.
            if !to_resize.is_empty() && Instant::now() >= next_query_at {
                next_query_at = Instant::now() + STAND_IN_DELAY / 4;
                for position in &to_resize {
                    self.query_entries(position);
                }
            }

            if ripe.iter().any(|(_, step)| places(*step)) {
                self.controller.refresh_prices_for_stop(self.handle.exchange(), self.term).await;
            }
            for (position, _) in ripe {
                let action = OrderAction::StandIn(StandIn { position, decision: None, wall_ms: None });
                self.controller.0.replica.propose(vec![Action::Order(Box::new(action))]).await;
            }
        }
    }

    /// Asks for the fills of a position's open purchases, which a silent event stream can withhold. Without
    /// them a stop would be replaced by one that is too small, or by none.
    fn query_entries(&self, position: &PositionKey) {
        let state = self.controller.0.replica.local();
        for order in state.orders().open_in(&position.account, &position.symbol) {
            if order.side() == Some(Side::Buy) && order.position_key() == *position {
                self.handle.request_query(order.id);
            }
        }
    }

    /// Returns whether a stand-in on Spot had better wait for the breaker. If it failed too, its proof would
    /// hold back every other stop of its position for longer than the rest of the pause.
    fn pause_ends_before_proof(&self) -> bool {
        let state = self.controller.0.replica.local();
        let Some(account) = state.trading().configuration.account(&self.handle.account) else { return false };
        let breaker = state.trading().controls().breaker(&account.venue).filter(|it| it.phase == Phase::Open);

        let adapter = &self.handle.adapter;
        let proof = Duration::from_millis(account.window_ms) + adapter.engine_delay() + adapter.read_lag();
        let rest = breaker.map(|breaker| Duration::from_millis(breaker.until.remaining_ms(state.now())));
        adapter.market() == Market::Spot && rest.is_some_and(|rest| !rest.is_zero() && rest < proof)
    }

    fn due_steps(&self) -> Vec<(PositionKey, StandInStep)> {
        let has_none = !requests::may_need_stand_in_steps(self.controller.0.replica.local().desk());
        if has_none || self.handle.exchange().admit(Purpose::Exit).is_err() {
            return Vec::new();
        }

        let Ok(present) = self.controller.check_sender(self.term, self.handle) else { return Vec::new() };
        requests::due_stand_in_steps(self.controller.0.replica.local().desk(), &self.handle.account, present)
    }
}

fn places(step: StandInStep) -> bool {
    matches!(step, StandInStep::Place { .. } | StandInStep::Renew { .. })
}

fn delay(step: StandInStep) -> Duration {
    match step {
        StandInStep::Place { attempts } | StandInStep::Renew { attempts, .. } => {
            STAND_IN_DELAY.saturating_mul(2_u32.saturating_pow(attempts)).min(LIFTED_TIME_MAX)
        }
        StandInStep::Withdraw(_) => Duration::ZERO,
        // This also paces the retries, and lets a late fill arrive that would make the stop fit.
        StandInStep::Resize(_) => STAND_IN_DELAY,
    }
}
