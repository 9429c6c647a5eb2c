//! Leader: cancels for kill switches and lost leases, and opens the gateway account. Its sending is part of
//! the exchange actor.

use domain::desk::kill_switch;

use super::Actors;
use super::bots::open_orders;
use crate::cluster::Cluster;
use crate::model::Model;
use crate::model::orders::Order;
use crate::step::{Canceler, Event};
use crate::terms::{Account, ONE};

impl Actors {
    /// Returns the leader's next command: it reconciles the gateway account, records its opening balance, and
    /// then cancels one order that is due. Returns `None` if it has nothing to do.
    pub(super) fn lead(&mut self, model: &Model, cluster: &Cluster) -> Option<Event> {
        if model.desk.accounts.contains(&Account::Main) {
            if !model.switches.is_reconciled {
                return Some(Event::Reconcile);
            }
            if model.books.balances.is_none() && self.profile.has_trader {
                return Some(Event::Opening(self.rng.pick(&[0, ONE, 10 * ONE])));
            }
        }

        // A leader with a stale view proposes cancels that are not due, which the state machine must refuse.
        let has_stale_view = self.rng.percent(5);
        let state = &cluster.state;
        let is_due = |order: &&Order| {
            let row = cluster.order(order.label);
            has_stale_view
                || row.is_some_and(|row| {
                    state.desk().is_in_mass_cancel(row) || kill_switch::is_abandoned(state.desk(), row)
                })
        };
        // A *firm* cancel is authorised already, and depends on no replacement.
        let orders =
            open_orders(model).filter(|order| order.place.account == Account::Main && !order.has_firm_cancel);
        let order = self.rng.among(orders.filter(is_due))?;

        Some(Event::Cancel(order.label, Canceler::Cluster))
    }
}
