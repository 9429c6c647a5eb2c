//! Cancels that the cluster makes by itself: for a kill switch, and after a strategy has lost its lease.
//!
//! The elected node finds the orders here, and `apply` checks each cancel again, so that one from a leader with an old view is
//! refused. Orders that were placed by hand are never among them.

use super::State;
use crate::orders::id::OrderId;
use crate::orders::order::Order;
use crate::orders::table::Row;
use crate::trading::Configuration;
use crate::trading::account::AccountMode;
use crate::trading::mass_cancel::{MassCancel, Stage};
use crate::trading::scope::Subject;
use crate::trading::strategy::Strategy;
use crate::{AccountId, Serial};

impl State {
    /// Begins the mass cancel of an engaged kill switch. One that is under way goes on with its counts.
    pub(super) fn begin_mass_cancel(&mut self, subject: Subject) {
        if self.trading.switches.mass_cancels.get(&subject).is_some_and(|it| it.stage != Stage::Canceled) {
            return;
        }
        let mut mass_cancel = MassCancel::default();
        for order in
            self.unsettled_in(&subject).filter(|it| is_gateway(&self.trading.configuration, it.account()))
        {
            mass_cancel.note(order.account(), order.id, order.end_at_venue());
        }
        self.trading.switches.mass_cancels.insert(subject, mass_cancel);
    }

    /// Updates the mass cancels for an order that has changed.
    pub(super) fn note_in_mass_cancels(&mut self, order: &Order) {
        let configuration = &self.trading.configuration;
        for (subject, mass_cancel) in &mut self.trading.switches.mass_cancels {
            let is_covered =
                is_gateway(configuration, order.account()) && covers(configuration, subject, order);
            if is_covered || mass_cancel.contains(order.account(), order.id) {
                mass_cancel.note(order.account(), order.id, order.end_at_venue());
            }
        }
    }

    /// Returns the open orders of a scope that the cluster cannot cancel, because bots send the requests of their account.
    pub fn direct_orders_in(&self, subject: &Subject) -> impl Iterator<Item = &Row> {
        let is_direct = |it: &&Row| !is_gateway(&self.trading.configuration, it.account());
        self.unsettled_in(subject).filter(is_direct).filter(|it| it.is_open())
    }

    /// Returns whether the cluster may cancel an order without a request.
    pub(super) fn must_cancel(&self, order: &Order) -> bool {
        let strategy = order.intent().and_then(|it| self.trading.configuration.strategy(&it.strategy));
        self.is_in_mass_cancel(order) || strategy.is_some_and(|it| self.has_lost_lease(it))
    }

    pub fn is_in_mass_cancel(&self, order: &Order) -> bool {
        self.trading.switches.mass_cancels.values().any(|it| it.contains(order.account(), order.id))
    }

    /// Returns whether a strategy has `cancel_after_lease_loss_ms`, and its lease has no holder.
    pub fn has_lost_lease(&self, strategy: &Strategy) -> bool {
        strategy.cancel_after_lease_loss_ms.is_some() && self.lease_of(&strategy.lease).is_none()
    }

    fn unsettled_in(&self, subject: &Subject) -> impl Iterator<Item = &Row> {
        let unsettled = self.orders.before(OrderId(Serial(u64::MAX)), |standing| !standing.is_settled);
        unsettled.filter(move |it| covers(&self.trading.configuration, subject, it))
    }
}

fn is_gateway(configuration: &Configuration, account: &AccountId) -> bool {
    configuration.account(account).is_some_and(|it| it.mode == AccountMode::Gateway)
}

/// Returns whether an order is of this cluster and in a scope. A restored order is of no strategy and no trader.
fn covers(configuration: &Configuration, subject: &Subject, order: &Order) -> bool {
    (order.authorization.is_some() || order.restored_id().is_some())
        && match subject {
            Subject::All => true,
            Subject::Venue(id) => configuration.account(order.account()).is_some_and(|it| it.venue == *id),
            Subject::Account(id) => order.account() == id,
            Subject::Strategy(id) => order.intent().is_some_and(|it| it.strategy == *id),
            Subject::Trader(id) => order.intent().is_some_and(|it| it.trader == *id),
            Subject::Symbol(id) => order.symbol() == id,
        }
}
