//! Cancels orders that no bot cancels: those of a kill switch with `--cancel`, those of a strategy that has
//! lost its lease, and the entries after `tenure stop`.
//!
//! The leader authorises the first cancel of each order here, a few at a time and in the order of the
//! [`CancelQueue`]. Repeats are left to [`cancels`](crate::cancels). The log has the progress, so the next
//! leader goes on from there.
//!
//! A stop counts as protective if it fits its position.
//!
//! A kill switch is first `Engaged`, then `Drained` once no order of its scope is being sent, and `Canceled`
//! once none is open.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::atomic::Ordering;

use domain::desk::kill_switch;
use domain::orders::command::{Authority, Cancel, OrderAction};
use domain::orders::id::OrderId;
use domain::orders::order::{Order, Sender};
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::mass_cancel::{MassCancel, Stage};
use domain::{AccountId, Action, State, StrategyId};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use venue::{Purpose, RowSubject};

use crate::account::AccountHandle;
use crate::cancel_queue::{CancelQueue, Unconfirmed};
use crate::controller::Controller;
use crate::limits::{MASS_CANCELS_MAX, ROUND_PAUSE};
use crate::lost_leases::{LostLeases, count_kept_stops, count_stops};

/// The loop that cancels the orders of one account.
pub(crate) struct MassCanceler<'a> {
    pub(crate) controller: &'a Controller,
    pub(crate) handle: &'a AccountHandle,
}

impl MassCanceler<'_> {
    /// Proposes the first cancel of each order that a kill switch, a lost lease or a suspension covers. Never
    /// returns.
    pub(crate) async fn run(self) {
        let mut lost = LostLeases::default();
        let mut queue = CancelQueue::default();
        loop {
            // The search visits every order of the scope, so it runs once a round and not after each answer.
            let round_ends = Instant::now() + ROUND_PAUSE;
            let mut actions = self.queue_first_cancels(&mut lost, &mut queue);
            // While this is set, no cancel of the mass cancel is repeated.
            self.handle.has_untried_cancels.store(queue.has_untried(), Ordering::Relaxed);

            while !queue.is_empty() {
                actions.extend(self.next_cancels(&mut queue));
                // The audit records go with the first cancels. A cancel that the log refuses is queued again
                // in the next round.
                if !actions.is_empty() {
                    self.controller.0.replica.propose(take(&mut actions)).await;
                }

                // The answer to a cancel makes room for the next one.
                let _ = timeout_at(round_ends, self.controller.0.canceling.changed()).await;
                if Instant::now() >= round_ends {
                    break;
                }
            }
            sleep_until(round_ends).await;
        }
    }

    /// Fills the queue with the orders that need their first cancel. Returns an audit record for each lost
    /// lease whose cancels begin with that.
    fn queue_first_cancels(&self, lost: &mut LostLeases, queue: &mut CancelQueue) -> Vec<Action> {
        let account = &self.handle.account;
        let may_cancel = self.may_cancel();
        let timestamp = self.controller.0.replica.stamp();
        let state = self.controller.0.replica.local();

        // Lost leases are timed even while no cancel may be sent.
        let abandoned = timestamp.map(|timestamp| lost.abandoned_orders(&state, account, timestamp.time));
        let abandoned_ids: BTreeSet<OrderId> = abandoned.iter().flatten().map(|order| order.id).collect();

        let mut orders = Vec::new();
        if let Some(abandoned) = abandoned.filter(|_| may_cancel) {
            orders = [killed_orders(&state, account), abandoned, suspended_entries(&state, account)].concat();
        }
        orders.retain(|order| !state.desk().has_firm_cancel(order));

        // The cancel of the stop leg is that of the whole list.
        let ids: BTreeSet<OrderId> = orders.iter().map(|order| order.id).collect();
        orders.retain(|order| !order.is_target() || !ids.contains(&order.stop_leg()));
        queue.refill(orders.iter().map(|order| (order.id, order.symbol().clone())).collect());

        let mut audits = Vec::new();
        for order in orders.iter().filter(|order| abandoned_ids.contains(&order.id)) {
            if !state.desk().is_in_mass_cancel(order)
                && let Some(strategy) = order.acting_strategy()
                && lost.mark_announced(strategy)
            {
                let stops = count_stops(&state, strategy, &orders);
                let kept = count_kept_stops(&state, account, strategy);
                audits.push(self.announce_lease_loss(account, strategy, stops, kept));
            }
        }
        audits
    }

    /// Warns that the orders of a strategy are canceled, with so many protective `stops`, and that so many
    /// reducing stops are `kept`. Returns the audit record.
    fn announce_lease_loss(
        &self,
        account: &AccountId,
        strategy: &StrategyId,
        stops: usize,
        kept: usize,
    ) -> Action {
        tracing::warn!(%account, %strategy, protective_stops = stops, "the lease has no holder: canceling the strategy's orders");

        let subject = format!("strategy {strategy} on account {account}");
        let mut reason = "its lease has no holder".to_owned();
        if stops > 0 {
            reason += &format!("; that cancels {stops} protective stops");
        }
        if kept > 0 {
            reason += &format!("; {kept} reducing stops stay");
        }
        Action::Audit(Box::new(self.controller.audit("lease loss cancel", subject, &reason)))
    }

    /// Takes as many cancels from the queue as there is room for.
    fn next_cancels(&self, queue: &mut CancelQueue) -> Vec<Action> {
        if !self.may_cancel() {
            return Vec::new();
        }
        let in_flight = self.controller.0.canceling.orders();
        let state = self.controller.0.replica.local();

        // Only a cancel in flight takes room. One that has failed puts its symbol behind the others.
        let mut room = MASS_CANCELS_MAX;
        let mut unconfirmed = Unconfirmed::new();
        for order in
            state.orders().pending(&self.handle.account).filter(|order| is_unconfirmed(&state, order))
        {
            if in_flight.contains(&order.id) {
                room = room.saturating_sub(1);
            }
            *unconfirmed.entry(order.symbol().clone()).or_default() += 1;
        }

        queue.take(room, unconfirmed).into_iter().map(cancel_action).collect()
    }

    fn may_cancel(&self) -> bool {
        self.controller.cancels_for(self.handle) && self.handle.exchange().admit(Purpose::Cancel).is_ok()
    }
}

/// The loop that follows the kill switches of all accounts.
pub(crate) struct StageRecorder<'a> {
    pub(crate) controller: &'a Controller,
}

impl StageRecorder<'_> {
    /// Logs each stage that a kill switch reaches. Never returns.
    pub(crate) async fn run(self) {
        loop {
            let mut actions = Vec::new();
            for (subject, stage, reason) in self.reached_stages() {
                let audit = Box::new(self.controller.audit(
                    &format!("kill-switch {stage}"),
                    subject.to_string(),
                    &reason,
                ));
                actions.push(TradingAction::AdvanceMassCancel { subject, stage, audit });
            }

            // After a logged stage there is no pause, because the next one may be reached already.
            if actions.is_empty() || !self.controller.propose_trading(actions).await {
                sleep(ROUND_PAUSE).await;
            }
        }
    }

    /// Returns each kill switch that has reached a new stage, with that stage and the text for the audit
    /// history.
    fn reached_stages(&self) -> Vec<(Subject, Stage, String)> {
        let placing = self.controller.0.placing.orders();
        let unreadable = self.accounts_with_unreadable_orders();
        let state = self.controller.0.replica.local();

        let mut reached = Vec::new();
        for (subject, mass_cancel) in state.trading().controls().mass_cancels() {
            let is_sending =
                placing.iter().any(|order| mass_cancel.open.values().any(|open| open.contains(order)));
            // After a restore the exchange can have orders that the log has lost. `Canceled` waits until the
            // accounts are reconciled, and each of their open orders was read.
            if let Some((stage, reason)) = next_stage(mass_cancel, is_sending)
                && (stage != Stage::Canceled
                    || !kill_switch::may_lack_orders(state.desk(), subject, &unreadable))
            {
                reached.push((subject.clone(), stage, reason));
            }
        }
        reached
    }

    fn accounts_with_unreadable_orders(&self) -> BTreeSet<AccountId> {
        let mut accounts = self.controller.accounts();
        accounts.retain(|handle| {
            handle.faults.lock().unreadable_rows.iter().any(|row| matches!(row.subject, RowSubject::Order(_)))
        });
        accounts.iter().map(|handle| handle.account.clone()).collect()
    }
}

impl Controller {
    /// Returns each kill switch with `--flatten`, once for every account on which it has not ended.
    pub(crate) fn pending_flattens(&self) -> Vec<(Subject, AccountId)> {
        let state = self.0.replica.local();
        let mut pending = Vec::new();
        for (subject, mass_cancel) in state.trading().controls().mass_cancels() {
            let Some(flatten) = &mass_cancel.flatten else { continue };
            pending.extend(flatten.pending.iter().map(|account| (subject.clone(), account.clone())));
        }
        pending
    }
}

/// Returns the orders of an account that a kill switch must cancel.
fn killed_orders<'a>(state: &'a State, account: &AccountId) -> Vec<&'a Order> {
    let mut orders: Vec<&Order> = Vec::new();
    for mass_cancel in state.trading().controls().mass_cancels().values() {
        let Some(open) = mass_cancel.open.get(account) else { continue };
        for id in open {
            if let Some(order) = state.orders().get(*id) {
                orders.push(order);
            }
        }
    }
    orders
}

/// Returns the orders of an account that `tenure stop` must cancel.
fn suspended_entries<'a>(state: &'a State, account: &AccountId) -> Vec<&'a Order> {
    let entries = kill_switch::suspended_entries(state.desk()).map(|row| &**row);
    entries.filter(|order| order.account() == account).collect()
}

/// Returns whether a resting order has a cancel, whether that is in flight or has failed.
fn is_unconfirmed(state: &State, order: &Order) -> bool {
    state.orders().is_resting(order) && state.desk().has_firm_cancel(order) && !order.flags().forgotten
}

fn cancel_action(order: OrderId) -> Action {
    let cancel = Cancel { order, sender: Sender::Cluster, by: Authority::Cluster, wall_ms: None };
    Action::Order(Box::new(OrderAction::Cancel(cancel)))
}

/// Returns the stage that a mass cancel has reached and not logged, with the text for the audit history.
/// `is_sending` is whether one of its orders still waits for the answer to its submission.
fn next_stage(mass_cancel: &MassCancel, is_sending: bool) -> Option<(Stage, String)> {
    let MassCancel { stage, open, canceled, filled, never_placed, .. } = mass_cancel;
    match stage {
        Stage::Engaged if !is_sending => Some((Stage::Drained, "no order of the scope is being sent".into())),
        Stage::Drained if open.is_empty() => Some((
            Stage::Canceled,
            format!("{canceled} canceled, {filled} filled, {never_placed} never placed"),
        )),
        _ => None,
    }
}
