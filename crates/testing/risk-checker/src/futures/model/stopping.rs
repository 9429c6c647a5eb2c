//! Stopping in the futures model: the orders that the cluster cancels, the stops that it keeps, and the
//! orders of a flatten.
//!
//! A mass cancel keeps the stops that can only reduce their position, until they are *given up*. A *flatten*
//! also closes the positions, with one market order a *round* for each, and at its end gives up the stops,
//! except those of a position that it has left open. A flatten does not wait for orders that are still being
//! sent.

use std::collections::{BTreeMap, BTreeSet};

use domain::limits::FLATTEN_ROUNDS_MAX;

use super::Model;
use super::orders::Order;
use crate::futures::step::{Position, Report, Request, owner_of};
use crate::terms::{Amount, Label, Scope};

#[derive(Clone, Debug)]
pub(in crate::futures) struct MassCancel {
    pub(in crate::futures) scope: Scope,
    /// Whether a flatten has begun, and has not ended yet.
    pub(in crate::futures) is_flattening: bool,
    /// Whether the leader has logged that no order in the scope is being sent any more.
    pub(in crate::futures) is_drained: bool,
    /// Last round of the present flatten for each position.
    pub(in crate::futures) rounds: BTreeMap<Position, u32>,
    /// Position that the last flatten has left.
    residual: Option<Position>,
    /// Quantity that the entries of the mass cancel have filled in each position since its flatten has ended.
    late_entries: BTreeMap<Position, Amount>,
    /// Reducing stops that the end of a flatten has given up.
    given_up: BTreeSet<Label>,
}

impl Model {
    /// Engages a kill switch with a mass cancel, or repeats the one under way. Each flatten counts its rounds
    /// anew.
    pub(in crate::futures) fn begin_mass_cancel(&mut self, scope: Scope, flatten: bool) {
        self.kills.insert(scope);
        let begun = MassCancel {
            scope,
            is_flattening: false,
            is_drained: false,
            rounds: BTreeMap::new(),
            residual: None,
            late_entries: BTreeMap::new(),
            given_up: BTreeSet::new(),
        };

        let running = self.mass_cancel.get_or_insert(begun);
        if flatten {
            running.is_flattening = true;
            running.rounds.clear();
            running.late_entries.clear();
        }
    }

    /// Records an authorised order of the flatten, and its round.
    pub(in crate::futures) fn close(&mut self, request: Request, round: u32) {
        if let Some(running) = &mut self.mass_cancel {
            running.rounds.insert(request.position, round);
        }
        self.place(request);
    }

    /// Ends the flatten. Only a position that is left still needs its stops.
    pub(in crate::futures) fn end_flatten(&mut self, residual: Option<Position>) {
        let needless = self
            .open_orders()
            .map(|order| order.request)
            .filter(|request| Some(request.position) != residual);
        let given_up: Vec<Label> = needless.map(|request| request.label).collect();

        if let Some(mass_cancel) = &mut self.mass_cancel {
            mass_cancel.is_flattening = false;
            mass_cancel.residual = residual;
            mass_cancel.given_up.extend(given_up);
        }
    }

    /// Follows a report about an order, before the model has learned from it.
    pub(super) fn note_late_entry(&mut self, report: &Report) {
        let order = &self.orders[&report.order.label];
        let is_entry = self.is_in_mass_cancel(order) && !order.request.is_reducing();

        let mut after = order.clone();
        after.learn(report);
        let filled = after.filled() - order.filled();

        let has_ended = |running: &&mut MassCancel| is_entry && filled > 0 && !running.is_flattening;
        if let Some(running) = self.mass_cancel.as_mut().filter(has_ended) {
            *running.late_entries.entry(order.request.position).or_default() += filled;
        }
    }

    /// Returns whether a flatten that has ended may still send an order, because it has missed entries for
    /// that much. The position that it has reported as left counts in full.
    pub(in crate::futures) fn may_retry(&self, scope: Scope, request: &Request) -> bool {
        let running = self.mass_cancel.as_ref().filter(|running| running.scope == scope);
        running.is_some_and(|running| {
            let is_residual = running.residual == Some(request.position);
            let missed = running.late_entries.get(&request.position);
            missed.is_some_and(|missed| is_residual || request.quantity <= *missed)
        })
    }

    /// Accepts the cancel of a stop whose position a flatten has left, if trades have closed that position
    /// since.
    pub(in crate::futures) fn give_up_if_closed(&mut self, stop: Request) {
        let is_closed = self.books.quantity(stop.position) == 0;
        if let Some(mass_cancel) = &mut self.mass_cancel
            && mass_cancel.residual == Some(stop.position)
            && is_closed
        {
            mass_cancel.given_up.insert(stop.label);
        }
    }

    /// Releases a kill switch, which also ends its mass cancel.
    pub(in crate::futures) fn release(&mut self, scope: Scope) {
        self.kills.remove(&scope);
        self.mass_cancel.take_if(|mass_cancel| mass_cancel.scope == scope);
    }

    /// Returns whether the mass cancel must cancel an open order.
    pub(in crate::futures) fn is_in_mass_cancel(&self, order: &Order) -> bool {
        let Some(MassCancel { scope, given_up, .. }) = &self.mass_cancel else { return false };
        let request = &order.request;

        let is_kept = is_protective(order) && !given_up.contains(&request.label);
        order.is_of_bot() && scope.covers(request.position.place()) && !is_kept
    }

    /// Returns whether the cluster must cancel an open order for its strategy's lost lease.
    pub(in crate::futures) fn is_abandoned(&self, order: &Order) -> bool {
        let request = &order.request;
        let is_lost = self.leases.is_lost(&self.desk, owner_of(request.position.symbol), self.now_ms);
        order.is_of_bot() && is_lost && !is_protective(order)
    }

    /// Returns whether a flatten may send an order for a position now: it has canceled the resting orders in
    /// the symbol.
    pub(in crate::futures) fn may_close(&self, scope: Scope, position: Position, round: u32) -> bool {
        let is_flattening = self.mass_cancel.as_ref().is_some_and(|running| {
            // Rounds never go back, and their number is limited.
            let last_round = running.rounds.get(&position).copied().unwrap_or(1);
            let has_round = (last_round..=FLATTEN_ROUNDS_MAX).contains(&round);
            running.scope == scope && running.is_flattening && has_round
        });

        // An order that the exchange has not shown does not delay the flatten.
        let blocks_close = |order: &Order| {
            order.request.position.symbol == position.symbol
                && self.is_in_mass_cancel(order)
                && !order.is_unsent()
        };
        is_flattening && scope.covers(position.place()) && !self.open_orders().any(blocks_close)
    }
}

/// Returns whether an order is a reducing stop that nobody has asked to cancel.
fn is_protective(order: &Order) -> bool {
    order.request.is_stop() && order.request.is_reducing() && !order.has_cancel
}
