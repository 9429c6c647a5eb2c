//! Leader of a futures run: cancels for kill switches and lost leases, flattens, and compares the log with
//! the exchange.
//!
//! A *flatten* is a mass cancel that then closes the positions, with one market order a *round* for each. A
//! mass cancel is *drained* when no order in its scope is being sent any more.

use domain::limits::FLATTEN_ROUNDS_MAX;

use super::Actors;
use super::bots::orders_of_bots;
use crate::futures::model::Model;
use crate::futures::model::orders::Order;
use crate::futures::step::{Event, Finding, Origin, Position, Request};
use crate::step::Canceler;
use crate::terms::{Scope, Side};

impl Actors {
    /// Cancels an order that is due. A leader with a stale view also proposes cancels that are not, which
    /// must be refused.
    pub(super) fn cancel_for_cluster(&mut self, model: &Model) -> Option<Event> {
        let has_stale_view = self.rng.percent(5);
        let is_due =
            |order: &&Order| has_stale_view || model.is_in_mass_cancel(order) || model.is_abandoned(order);

        let order = self.rng.among(orders_of_bots(model).filter(|order| !order.has_cancel).filter(is_due))?;
        Some(Event::Cancel(order.request.label, Canceler::Cluster))
    }

    /// Closes one of the exchange's positions, or ends the flatten. Before that it drains the mass cancel.
    /// Now and then it closes a position out of turn.
    pub(super) fn flatten(&mut self, model: &Model) -> Option<Event> {
        let scope = model.mass_cancel.as_ref().map_or(Scope::All, |running| running.scope);
        let position = self.choose_position();

        // A leader with a stale view closes a position too early, too late, or on the wrong side.
        if self.rng.percent(10) {
            let side = self.rng.pick(&[Side::Buy, Side::Sell]);
            return self.close(model, scope, position, Some(side));
        }

        // The proper sequence: drain, wait for the cancels and for the last closing order, then close.
        let running = model.mass_cancel.as_ref()?;
        if !running.is_drained {
            return Some(Event::Drain(scope));
        }
        let is_awaited =
            |order: &Order| order.request.origin == Origin::Flatten || model.is_in_mass_cancel(order);
        if !running.is_flattening || model.open_orders().any(is_awaited) {
            return None;
        }

        // Now and then the leader gives up, and ends the flatten with a position left.
        let is_left =
            |position: &Position| scope.covers(position.place()) && self.exchange.quantity(*position) != 0;
        let residual = model.positions().find(is_left);
        let order = residual
            .filter(|_| self.rng.percent(90))
            .and_then(|position| self.close(model, scope, position, None));
        Some(order.unwrap_or(Event::EndFlatten { scope, residual }))
    }

    /// Returns the next closing order for a position; `side` overrides the right side. It can exceed the
    /// limit of rounds by one, to test the refusal. Returns `None` beyond that, or if the position is zero.
    fn close(
        &mut self,
        model: &Model,
        scope: Scope,
        position: Position,
        side: Option<Side>,
    ) -> Option<Event> {
        let held = self.exchange.quantity(position);
        let last_round = model.mass_cancel.as_ref().and_then(|running| running.rounds.get(&position));
        // Some rounds are skipped, so that a short run reaches the limit.
        let round = last_round.unwrap_or(&0) + self.rng.pick(&[1, 1, 1, 3]);
        if held == 0 || round > FLATTEN_ROUNDS_MAX + 1 {
            return None;
        }

        let request = Request::reducing(self.new_label(), position, held, held.abs());
        let request = Request { origin: Origin::Flatten, side: side.unwrap_or(request.side), ..request };
        Some(Event::Close { scope, request, round })
    }

    /// Reads income again, or compares a position once the log has all reports.
    pub(super) fn reconcile(&mut self, model: &Model) -> Option<Event> {
        if self.rng.percent(40) {
            return self.rng.among(self.exchange.income.iter().rev().take(4).copied()).map(Event::Income);
        }

        // A report that is still on its way would look like a difference.
        if !self.exchange.outbox.is_empty() {
            return None;
        }

        // Logs the first difference that the log does not have yet, or that has vanished.
        for position in model.positions() {
            let actual = self.exchange.quantity(position);
            let difference = actual - model.books.quantity(position);
            let recorded =
                model.findings.get(&Finding::Difference(position)).map_or(0, |(_, quantity)| *quantity);
            if difference != recorded {
                return Some(Event::Difference(position, (difference != 0).then_some(actual)));
            }
        }
        self.rng.percent(40).then_some(Event::IncomeReadTo(self.now_ms))
    }

    /// Changes a setting at the exchange, loses trades, or moves a position without a report. Returns `None`
    /// for the last: only a later comparison finds it.
    pub(super) fn cause_difference(&mut self) -> Option<Event> {
        let position = self.choose_position();

        match self.rng.between(0, 3) {
            0 => Some(Event::SettingDiffers(self.rng.maybe(70, &[position.symbol]), true)),
            1 => Some(Event::TradesLost(position.symbol)),
            _ => {
                let unseen = self.entry(position);
                let mark = self.exchange.mark(position.symbol);
                self.exchange.trade(position, unseen.side.sign() * unseen.quantity, mark);
                None
            }
        }
    }
}
