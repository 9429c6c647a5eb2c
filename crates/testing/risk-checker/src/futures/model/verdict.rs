//! Verdict of the futures model on an order or an amendment: the controls that must refuse it, and those that
//! must let it pass.
//!
//! A *reducing* order is one that the exchange keeps from enlarging its position, and most limits give way to
//! it. `refuse_unless(control, is_met, is_exempt)` records a control whose condition is met: as waived if the
//! order is exempt, and else as refusing.

use domain::orders::reason::Mode;

use super::Model;
use super::orders::Order;
use crate::desk_file::Limits;
use crate::futures::step::{Amendment, NOTIONAL_MIN, Position, Request};
use crate::model::verdict::{Control, Verdict};
use crate::terms::{Amount, Side, Table};

/// Addition of a request to the open orders.
#[derive(Clone, Copy)]
struct Growth {
    quantity: Amount,
    orders: usize,
}

impl Model {
    /// Returns the answer that the pre-trade check must give to a new order now.
    pub(in crate::futures) fn verdict(&self, request: &Request) -> Verdict {
        self.verdict_with(request, Growth { quantity: request.quantity, orders: 1 })
    }

    /// Returns a request as the cluster checks and sends it: an order within its position gets `reduce_only`
    /// if it needs that.
    pub(in crate::futures) fn as_sent(&self, request: Request) -> Request {
        // Only one-way mode has the flag. The order must be against the position, and no greater than it.
        let closable = -request.side.sign() * self.books.quantity(request.position);
        let is_within =
            request.position.closing_side().is_none() && (1..=closable).contains(&request.quantity);

        // The cluster adds the flag to an order that it would refuse without.
        let needs_flag = is_within && !self.verdict(&request).refusing.is_empty();
        Request { reduce_only: request.reduce_only || needs_flag, ..request }
    }

    /// Returns whether an order is a stop that a mass cancel keeps, so that its bot's cancel can be refused.
    pub(in crate::futures) fn must_keep(&self, order: &Order) -> bool {
        let place = order.request.position.place();
        let is_in_scope =
            self.mass_cancel.as_ref().is_some_and(|mass_cancel| mass_cancel.scope.covers(place));
        is_in_scope && order.request.is_stop() && !self.is_in_mass_cancel(order)
    }

    /// Judges an amendment like an order with its terms, which adds only what the order does not count with
    /// already.
    pub(in crate::futures) fn verdict_on_amendment(&self, amendment: &Amendment) -> Verdict {
        let present = self.orders[&amendment.order].request;
        let amended = Request {
            quantity: amendment.quantity,
            price: Some(amendment.price),
            is_fenced: false,
            ..present
        };
        self.verdict_with(
            &amended,
            Growth { quantity: (amendment.quantity - present.quantity).max(0), orders: 0 },
        )
    }

    /// Returns the verdict of the gate, the leader's last check before it sends an authorised order. The gate
    /// looks at switches and modes, and at no limit.
    pub(in crate::futures) fn verdict_at_gate(&self, request: &Request) -> Verdict {
        let position = request.position;
        let mut verdict = Verdict { is_exit: request.is_reducing(), ..Verdict::default() };

        let is_stopped = self.kills.iter().any(|scope| scope.covers(position.place()))
            || self.has_mode(position, Mode::CancelOnly)
            || self.has_mode(position, Mode::Halted)
            || !self.is_reconciled;
        verdict.refuse_if(Control::Switch, is_stopped);

        let must_reduce = self.has_mode(position, Mode::ReduceOnly) || self.is_restricted(position.symbol);
        verdict.refuse_unless(Control::ReduceOnly, must_reduce, verdict.is_exit);
        verdict
    }

    /// Returns the greatest quantity of a new entry that no `position_max` refuses; `None` without such a
    /// limit.
    pub(in crate::futures) fn room_for_entry(&self, position: Position, side: Side) -> Option<Amount> {
        let position_max =
            self.desk.limits_on(position.place()).filter_map(|(_, limits)| limits.position_max).min()?;
        Some(position_max - self.worst_position(position, side, position_max))
    }

    /// Returns the verdict of all controls on an order with these terms, which adds `growth` to the open
    /// orders.
    fn verdict_with(&self, request: &Request, growth: Growth) -> Verdict {
        let position = request.position;
        let is_reducing = request.is_reducing();
        let mut verdict = self.verdict_at_gate(request);

        verdict.refuse_if(Control::Names, !self.is_valid(request));
        verdict.refuse_if(Control::Lease, request.is_fenced || self.leases.grant(position.lease()).is_none());

        let is_too_small = request.price.is_some_and(|price| price * request.quantity < NOTIONAL_MIN);
        verdict.refuse_unless(Control::NotionalMin, is_too_small, is_reducing);

        // The position once all open entries on this side, and this order, are filled.
        let worst = |limit| self.worst_position(position, request.side, limit) + growth.quantity;
        for (table, limits) in self.desk.limits_on(position.place()) {
            let exceeds_position_limit = limits.position_max.is_some_and(|limit| worst(limit) > limit);
            verdict.refuse_unless(Control::Position, exceeds_position_limit, is_reducing);

            let exceeds_loss_limit =
                limits.daily_loss_max.is_some_and(|limit| self.books.loss(table) > limit);
            verdict.refuse_unless(Control::DailyLoss, exceeds_loss_limit, is_reducing);

            let is_exempt = is_reducing && limits.limit_exits == Some(false);
            let is_too_large = self.is_too_large(request, growth, (table, limits));
            verdict.refuse_unless(Control::Size, is_too_large, is_exempt);
        }
        verdict
    }

    /// Returns whether the position side and the flags of an order fit the account's mode.
    fn is_valid(&self, request: &Request) -> bool {
        let has_position = self.positions().any(|position| position == request.position);

        // Hedge mode has no `reduce_only`, and `close_position` needs the side that closes the position.
        let fits_hedge_side = request.position.closing_side().is_none_or(|closing| {
            !request.reduce_only && (!request.close_position || request.side == closing)
        });
        has_position && fits_hedge_side
    }

    /// Returns whether an order exceeds `quantity_max` or `open_orders_max` of one table of limits.
    fn is_too_large(&self, request: &Request, growth: Growth, (table, limits): (Table, &Limits)) -> bool {
        let open = || self.open_orders().filter(|order| table.covers(order.request.position.place())).count();
        limits.quantity_max.is_some_and(|max| request.quantity > max)
            || limits.open_orders_max.is_some_and(|max| open() + growth.orders > max as usize)
    }

    /// Returns the size that one position would have in the direction of a side, once its entries on that
    /// side are filled. The other position of a hedge offsets nothing, and a reducing order adds nothing.
    fn worst_position(&self, position: Position, side: Side, limit: Amount) -> Amount {
        let is_entry = |order: &&Order| {
            order.request.position == position && order.request.side == side && !order.request.is_reducing()
        };
        let open: Amount = self.live_orders().filter(is_entry).map(Order::remaining).sum();

        // A reducing order can close an opposite position before the entries fill. So that position offsets
        // at most the limit, and for a protected strategy nothing. One that has no stop may reverse as
        // before.
        let held = side.sign() * self.books.quantity(position);
        let is_stop = |order: &Order| {
            order.request.position == position && order.request.side == side && order.request.is_stop()
        };
        let is_free = self.reverses_without_stop && !self.open_orders().any(is_stop);
        if !self.protects_positions || is_free {
            return held.max(-limit) + open;
        }

        // It can also have done so unseen. The position is then made of the entries since.
        let entered = self.entered_beside_exits.get(&(position, side.sign())).copied().unwrap_or(0);
        let after_unseen_exits = held.saturating_add(self.reducing_quantity(position, side)).min(entered);
        held.max(after_unseen_exits).max(0) + open
    }
}
