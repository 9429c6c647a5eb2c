//! Protects the Spot positions whose stops the cluster has lifted for a sale.
//!
//! A flatten places such a stop again if its sale fails. This covers every other case: the kill switch was
//! released, the flatten is stuck, the exchange has refused the new stop, or a stop has given way to an order
//! that failed. It waits for no query but, briefly, that of the prices.
//!
//! A reinstated or restored stop *gives way*: the cluster cancels it when its bot sells the coins.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::desk::kill_switch;
use domain::orders::command::{OrderAction, StopStep};
use domain::orders::id::OrderId;
use domain::orders::order::Order;
use domain::orders::{OrderType, TermAndTime};
use domain::trading::flatten::LiftedStop;
use domain::{Action, Serial, State};
use tokio::time::Instant;
use venue::{NotSentReason, Purpose};

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::limits::{FLATTEN_ROUND_PAUSE, LIFT_DOUBT, LIFTED_TIME_MAX};

impl Controller {
    /// Places the lifted stops of an account again, each after its delay. Never returns.
    pub(crate) async fn keep_reinstating(&self, handle: &AccountHandle, term: u64) {
        let mut rounds = handle.rounds();
        // The key has the serial of the stop's last cancel, so that each new lift starts the delay anew.
        let mut ready_since: BTreeMap<(OrderId, Option<Serial>), Instant> = BTreeMap::new();
        loop {
            rounds.next().await;

            // A delay counts only while orders can be sent, so that after an outage the sale gets its turn
            // first.
            let earlier = std::mem::take(&mut ready_since);
            let mut ripe = Vec::new();
            for (stop, LiftedStop { position, cancel, .. }, delay) in self.ready_stops(handle, term) {
                let since = earlier.get(&(stop, cancel)).copied().unwrap_or_else(Instant::now);
                ready_since.insert((stop, cancel), since);

                if since.elapsed() >= delay {
                    // Without `lift_for`, the step places the stop again.
                    ripe.push(StopStep { stop, position, lift_for: None, wall_ms: None });
                }
            }

            if !ripe.is_empty() {
                self.refresh_prices_for_stop(handle.exchange(), term).await;
            }
            for step in ripe {
                self.0.replica.propose(vec![Action::Order(Box::new(OrderAction::StopStep(step)))]).await;
            }
        }
    }

    /// Returns the lifted stops of an account that could be placed again now, each with its delay.
    fn ready_stops(&self, handle: &AccountHandle, term: u64) -> Vec<(OrderId, LiftedStop, Duration)> {
        let has_none = self.0.replica.local().trading().controls().lifted_stops().is_empty();
        if has_none || handle.exchange().admit(Purpose::Exit).is_err() {
            return Vec::new();
        }
        let Ok(present) = self.check_sender(term, handle) else { return Vec::new() };

        let state = self.0.replica.local();
        let mut ready = Vec::new();
        for (stop, lifted) in state.trading().controls().lifted_stops() {
            if lifted.position.account == handle.account
                && let Some(delay) = delay(&state, *stop, lifted, present)
                && kill_switch::reasons_against_reinstating(state.desk(), &lifted.position, present)
                    .is_empty()
            {
                ready.push((*stop, lifted.clone(), delay));
            }
        }
        ready
    }

    /// Cancels the reinstated or restored stops that give way to a strategy's order. Fails unless their coins
    /// are free then: together with such a stop the order would sell more than the position.
    pub(crate) async fn make_way(
        &self,
        term: u64,
        order: &Order,
        replaced: Option<OrderId>,
    ) -> Result<(), NotSentReason> {
        let stops = kill_switch::stops_giving_way(self.0.replica.local().desk(), order);
        for (id, attempt) in stops {
            let filled = self.order(id).map(|stop| stop.filled_quantity());
            Box::pin(self.cancel(term, id, attempt, self.0.canceling.enter(vec![id]))).await;

            // The stop must be closed without a new fill: a fill would have sold coins that the order counts
            // on.
            let closed = self.order(id).filter(|stop| stop.end_at_venue().is_some());
            if closed.map(|stop| stop.filled_quantity()) != filled {
                return Err(NotSentReason(format!(
                    "stop order {id}, which locks the coins, could not be canceled first; check the position, and retry"
                )));
            }
        }

        match kill_switch::stop_that_sold_first(self.0.replica.local().desk(), order, replaced) {
            Some(id) => Err(NotSentReason(format!(
                "stop order {id} has sold a part of the coins first; check the position, and retry"
            ))),
            None => Ok(()),
        }
    }
}

/// Returns the time after which a lifted stop is placed again, or left in place; `None` for a reinstated stop
/// that is open.
fn delay(state: &State, stop: OrderId, lifted: &LiftedStop, present: TermAndTime) -> Option<Duration> {
    // A stop that is still open has a cancel that may yet arrive. After `LIFT_DOUBT` that cancel counts as
    // failed.
    if state.orders().get(stop).is_some_and(|stop| stop.end_at_venue().is_none()) {
        return lifted.cancel.map(|_| LIFT_DOUBT);
    }

    // The first attempt leaves a running flatten time for its sale, unless that could not be sent, as under
    // an open breaker. Later ones back off.
    let may_sell =
        kill_switch::obstacles_to_closing(state.desk(), &lifted.position, OrderType::Market, present)
            .is_empty();
    Some(match lifted.attempts {
        0 if may_sell && kill_switch::flattens_of(state.desk(), &lifted.position).next().is_some() => {
            LIFTED_TIME_MAX
        }
        0 => Duration::ZERO,
        attempts => (FLATTEN_ROUND_PAUSE * 2_u32.saturating_pow(attempts - 1)).min(LIFTED_TIME_MAX),
    })
}
