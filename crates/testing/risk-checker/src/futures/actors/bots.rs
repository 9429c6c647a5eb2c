//! Bots of a futures run: they enter, reduce, protect, amend and cancel, mix up the position modes, and
//! crash.
//!
//! A *reducing* order is one that the exchange keeps from enlarging its position. The ranges and percentages
//! are weights of random choices.

use domain::orders::PositionSide;

use super::Actors;
use crate::actors::bots::HEALTHY_TTL_MS;
use crate::futures::model::Model;
use crate::futures::model::orders::Order;
use crate::futures::step::{Amendment, Event, Extra, Origin, Position, Request};
use crate::step::Canceler;
use crate::terms::{LOT, Lease, Price, Side};

/// Number of open orders from which bots rather cancel than place. It keeps the probes of a step cheap.
const OPEN_ORDERS_MAX: usize = 10;

impl Actors {
    /// Lets a bot cancel or amend an order, or send an entry or a reducing order. Returns `None` if it has
    /// nothing to act on.
    pub(super) fn trade(&mut self, model: &Model) -> Option<Event> {
        let position = self.choose_position();
        let is_crowded = model.open_orders().count() >= OPEN_ORDERS_MAX;

        let mut request = match self.rng.between(0, 99) {
            choice if choice < 8 || is_crowded && choice < 70 => {
                let label = self.rng.among(orders_of_bots(model))?.request.label;
                return Some(Event::Cancel(label, Canceler::Bot));
            }
            0..46 => self.entry(position),
            46..74 => self.reduction(model, position),
            _ => return self.amendment(model).map(Event::Amend),
        };

        if self.rng.percent(35) {
            request.extra = self.rng.among(Extra::ALL.into_iter().filter(|extra| extra.fits(&request)));
        }

        // A few requests are mistakes: a stale token, or a position side, flag or side that may not fit the
        // account's mode.
        request.is_fenced = self.profile.has_crashes && self.rng.percent(3);
        match self.rng.between(0, 49) {
            0 => request.position.side = self.rng.pick(&[PositionSide::Both, PositionSide::Long]),
            1 => request.reduce_only = !request.close_position,
            2 => request.side = request.side.opposite(),
            _ => {}
        }
        Some(Event::Submit(request))
    }

    /// Picks a lease, and acquires it if it is free. In a run with crashes a held lease may be released, and
    /// a new grant may be so short that it expires.
    pub(super) fn acquire_or_release_lease(&mut self, model: &Model) -> Option<Event> {
        let lease = self.rng.pick(&Lease::ALL);
        let has_crashes = self.profile.has_crashes;

        if model.leases.grant(lease).is_some() {
            return (has_crashes && self.rng.percent(35)).then_some(Event::Release(lease));
        }

        let expiry_percent = if has_crashes { 45 } else { 0 };
        let ttl_ms = self.rng.maybe(expiry_percent, &[900, 3_000]).unwrap_or(HEALTHY_TTL_MS);
        Some(Event::Acquire { lease, ttl_ms })
    }

    /// Returns an order that is not reducing: on the opening side in hedge mode, and on either side in
    /// one-way mode.
    pub(super) fn entry(&mut self, position: Position) -> Request {
        let side =
            position.closing_side().map_or_else(|| self.rng.pick(&[Side::Buy, Side::Sell]), Side::opposite);

        // A single lot is below the minimum notional.
        let quantity = if self.rng.percent(3) { LOT } else { self.quantity() };
        let request = Request::market(self.new_label(), position, side, quantity);
        self.priced(request, 10)
    }

    /// Returns a reducing order, which may well exceed the position.
    fn reduction(&mut self, model: &Model, position: Position) -> Request {
        let held = model.books.quantity(position);
        let random_quantity = self.quantity();
        let quantity = self.rng.pick(&[held.abs(), held.abs(), held.abs() / 2, random_quantity]) / LOT * LOT;
        let request = Request::reducing(self.new_label(), position, held, quantity.max(LOT));

        let request = self.priced(request, 55);
        // A stop that closes the whole position has no quantity, no limit price and no `reduce_only`.
        if request.is_stop() && self.rng.percent(35) {
            return Request { quantity: 0, price: None, reduce_only: false, close_position: true, ..request };
        }
        request
    }

    /// Returns a new quantity and price for an open limit order; `None` if there is no order, or nothing
    /// would change.
    fn amendment(&mut self, model: &Model) -> Option<Amendment> {
        // A careless bot also tries to amend stops and market orders, which must be refused.
        let is_careless = self.rng.percent(5);
        let is_limit = |order: &&Order| order.request.price.is_some() && !order.request.is_stop();
        let submitted = model.open_orders().filter(|order| order.request.origin == Origin::Bot);
        let order = self.rng.among(submitted.filter(|order| is_careless || is_limit(order)))?;
        let Request { label, position, side, quantity, .. } = order.request;

        // Some quantities lie at the edge of `position_max`, or one lot beyond it.
        let at_limit = quantity + model.room_for_entry(position, side).unwrap_or(quantity);
        let new_quantity =
            self.rng.pick(&[quantity, quantity / 2, 2 * quantity, at_limit, at_limit + LOT]) / LOT * LOT;
        let price = self.price_near_mark(position);
        let amendment =
            Amendment { label: self.new_label(), order: label, quantity: new_quantity.max(LOT), price };

        let is_change = (amendment.quantity, Some(price)) != (quantity, order.request.price);
        is_change.then_some(amendment)
    }

    /// Makes an order a stop with a probability in percent, and gives some orders a limit price.
    fn priced(&mut self, request: Request, stop_percent: i64) -> Request {
        let price = self.price_near_mark(request.position);
        let is_stop = self.rng.percent(stop_percent);
        let has_limit = self.rng.percent(if is_stop { 30 } else { 60 });
        Request { stop_price: is_stop.then_some(price), price: has_limit.then_some(price), ..request }
    }

    fn price_near_mark(&mut self, position: Position) -> Price {
        self.exchange.mark(position.symbol) * self.rng.between(92, 108) / 100
    }
}

pub(super) fn orders_of_bots(model: &Model) -> impl Iterator<Item = &Order> {
    model.open_orders().filter(|order| order.is_of_bot())
}
