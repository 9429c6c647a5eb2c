//! Verdict of the futures model on an order or an amendment: the controls that must refuse it, and those that must let it pass.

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
    pub(in crate::futures) fn verdict(&self, request: &Request) -> Verdict {
        self.verdict_with(request, Growth { quantity: request.quantity, orders: 1 })
    }

    /// Returns a request as the cluster checks and sends it: an order within its position gets `reduce_only` if it needs that.
    pub(in crate::futures) fn as_sent(&self, request: Request) -> Request {
        let closable = -request.side.sign() * self.books.quantity(request.position);
        let is_within =
            request.position.closing_side().is_none() && (1..=closable).contains(&request.quantity);

        let needs_flag = self.has_protection && is_within && !self.verdict(&request).refusing.is_empty();
        Request { reduce_only: request.reduce_only || needs_flag, ..request }
    }

    /// Returns whether an order is a stop that a mass cancel keeps, so that its bot's cancel can be refused.
    pub(in crate::futures) fn must_keep(&self, order: &Order) -> bool {
        let place = order.request.position.place();
        let is_in_scope =
            self.mass_cancel.as_ref().is_some_and(|mass_cancel| mass_cancel.scope.covers(place));
        self.has_protection && is_in_scope && order.request.is_stop() && !self.is_in_mass_cancel(order)
    }

    /// Judges an amendment like an order with its terms, which adds only what the order does not count with already.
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

    /// Returns the verdict of the gate on an order that is authorised and not sent yet. The gate asks no limit again.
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

    /// Returns the greatest quantity of a new entry that no `position_max` refuses; `None` without such a limit.
    pub(in crate::futures) fn room_for_entry(&self, position: Position, side: Side) -> Option<Amount> {
        let most =
            self.desk.limits_on(position.place()).filter_map(|(_, limits)| limits.position_max).min()?;
        Some(most - self.worst_position(position, side, most))
    }

    fn verdict_with(&self, request: &Request, growth: Growth) -> Verdict {
        let position = request.position;
        let is_reducing = request.is_reducing();
        let mut verdict = self.verdict_at_gate(request);

        verdict.refuse_if(Control::Names, !self.is_valid(request));
        verdict.refuse_if(Control::Lease, request.is_fenced || self.leases.grant(position.lease()).is_none());

        let is_too_small = request.price.is_some_and(|price| price * request.quantity < NOTIONAL_MIN);
        verdict.refuse_unless(Control::NotionalMin, is_too_small, is_reducing);

        let worst = |most| self.worst_position(position, request.side, most) + growth.quantity;
        for (table, limits) in self.desk.limits_on(position.place()) {
            let is_beyond = limits.position_max.is_some_and(|most| worst(most) > most);
            verdict.refuse_unless(Control::Position, is_beyond, is_reducing);

            let is_lost = limits.daily_loss_max.is_some_and(|most| self.books.loss(table) > most);
            verdict.refuse_unless(Control::DailyLoss, is_lost, is_reducing);

            let is_exempt = is_reducing && limits.limit_exits == Some(false);
            verdict.refuse_unless(
                Control::Size,
                self.is_too_large(request, growth, (table, limits)),
                is_exempt,
            );
        }
        verdict
    }

    /// Returns whether the position side and the flags of an order fit the account's mode.
    fn is_valid(&self, request: &Request) -> bool {
        let has_position = self.positions().any(|position| position == request.position);
        let fits_hedge_side = request.position.closing_side().is_none_or(|closing| {
            !request.reduce_only && (!request.close_position || request.side == closing)
        });
        has_position && fits_hedge_side
    }

    fn is_too_large(&self, request: &Request, growth: Growth, (table, limits): (Table, &Limits)) -> bool {
        let open = || self.open_orders().filter(|order| table.covers(order.request.position.place())).count();
        limits.quantity_max.is_some_and(|most| request.quantity > most)
            || limits.open_orders_max.is_some_and(|most| open() + growth.orders > most as usize)
    }

    /// Returns one position in the direction of a side, once its entries on that side are filled. The other side of a hedge offsets
    /// nothing, and a reducing order adds nothing. That order can close an opposite position first, which therefore offsets at most
    /// the limit.
    fn worst_position(&self, position: Position, side: Side, limit: Amount) -> Amount {
        let is_entry = |order: &&Order| {
            order.request.position == position && order.request.side == side && !order.request.is_reducing()
        };
        let open: Amount = self.live_orders().filter(is_entry).map(Order::remaining).sum();
        (side.sign() * self.books.quantity(position)).max(-limit) + open
    }
}
