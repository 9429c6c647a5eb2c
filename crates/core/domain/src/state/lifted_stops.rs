//! Spot stops that make room for a sale. A stop locks its coins, so it must be canceled before they can be
//! sold.
//!
//! ```text
//! kept ──the sale can be sent──▶ lifted ──the position remains──▶ reinstated
//!                                   ▲──the strategy's next stop or exit──┘
//! ```
//!
//! The cancel that lifts a stop must never be repeated without a new check: by then the sale may be
//! impossible.
//!
//! To *lift* a stop is to cancel it for a sale, and to *reinstate* it is to place it again as a new order. A
//! *flatten* closes the positions of a kill switch. A bot does not know a reinstated stop, a *restored* one
//! (placed after the backup from which the cluster was restored), or an *unclaimed* one (its predecessor
//! ended before saving it).
//!
//! `is_closing` marks the orders that the cluster has made itself, so a stop with it is a reinstated one.

use super::State;
use super::orders::refused;
use crate::limits::{FLATTEN_ROUNDS_MAX, REINSTATEMENTS_MAX};
use crate::orders::command::{OrderAnswer, StopStep};
use crate::orders::id::OrderId;
use crate::orders::intent::{Intent, OrderType, Side};
use crate::orders::options::Options;
use crate::orders::order::{Order, TermAndTime};
use crate::orders::reason::{Field, Reason};
use crate::orders::status::Status;
use crate::orders::table::Row;
use crate::trading::flatten::LiftedStop;
use crate::trading::protection::StopEnd;
use crate::trading::{Market, PositionKey, Subject, Total};
use crate::{Answer, Position, Refusal, Serial};

// Commands.
impl State {
    /// Applies the leader's next step for a stop: lifts it for the flatten of `lift_for`, or without that
    /// reinstates it.
    pub(super) fn step_stop(&mut self, at: Position, step: StopStep) -> Result<Answer, Refusal> {
        let StopStep { stop, position, lift_for, wall_ms } = step;
        let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
        let Some(stop) = self.orders.get(stop).cloned() else {
            self.forget_lifted_stop(stop);
            return Ok(refused(vec![Reason::Unknown(Field::Order)]));
        };

        let answer = match lift_for {
            Some(subject) => self.lift_for_sale(at, &stop, (&subject, &position), wall_ms),
            None => self.reinstate(at, &stop, &position, wall_ms),
        };
        Ok(answer.map_or_else(refused, |answer| Answer::Order(Box::new(answer))))
    }

    /// Authorises one cancel of a stop, if the flatten could send the position's sale now.
    fn lift_for_sale(
        &mut self,
        at: Position,
        stop: &Order,
        (subject, key): (&Subject, &PositionKey),
        wall_ms: i64,
    ) -> Result<OrderAnswer, Vec<Reason>> {
        // `sale.held` can be sold once the stops are canceled, and `sale.unlocked` while they stay. A
        // restored stop can protect another position than `key`.
        let mut sale = self.flatten_sale(subject, key);
        let protected =
            sale.stops.remove(&stop.id).ok_or_else(|| vec![Reason::NotPermitted(Field::Order)])?;
        // The limit keeps the whole account from going short. The empty map means that no other sale is
        // planned.
        let quantity =
            self.sale_limit(subject, key, &[].into()).map_or(sale.held, |limit| limit.min(sale.held));

        // A stop is lifted only if the sale needs its coins, and the flatten has a round left to sell them.
        let mut reasons = self.reasons_against_closing(subject, key, self.present(at));
        let is_needed = quantity > sale.unlocked.max(Total::ZERO);
        if !is_needed
            || !self.orders.is_resting(stop)
            || self.flatten_rounds(subject, key) >= FLATTEN_ROUNDS_MAX
        {
            reasons.push(Reason::NotInState);
        }
        if !reasons.is_empty() {
            return Err(reasons);
        }

        self.note_lifted(stop.id, protected);
        self.cancel_with_other_leg(at, stop.clone(), StopEnd::ByCluster);
        Ok(OrderAnswer::Canceling {
            order: stop.id,
            attempt: self.serial,
            signing: self.signing(stop, wall_ms),
        })
    }

    /// Places a lifted stop again, for what is left of its position. One whose cancel has failed stays as it
    /// is. The answer is `Existing` then, and also if no new stop can be made.
    fn reinstate(
        &mut self,
        at: Position,
        stop: &Order,
        key: &PositionKey,
        wall_ms: i64,
    ) -> Result<OrderAnswer, Vec<Reason>> {
        let lifted =
            self.trading.switches.lifted_stops.get(&stop.id).filter(|lifted| lifted.position == *key);
        let attempts = lifted.ok_or_else(|| vec![Reason::NotPermitted(Field::Order)])?.attempts;
        let reasons = self.reasons_against_reinstating(key, self.present(at));
        if !reasons.is_empty() {
            return Err(reasons);
        }

        if stop.end_at_venue().is_none() {
            self.leave_in_place(stop);
            return Ok(OrderAnswer::Existing { order: stop.id });
        }

        self.forget_lifted_stop(stop.id);
        let Some(intent) = self.reinstated_intent(stop, key, wall_ms) else {
            return Ok(OrderAnswer::Existing { order: stop.id });
        };

        // The new order takes over the record. Its id is the serial of this command.
        let reinstated = LiftedStop { position: key.clone(), cancel: None, attempts: attempts + 1 };
        self.trading.switches.lifted_stops.insert(OrderId(self.serial), reinstated);
        Ok(self.authorize_closing(at, intent, wall_ms))
    }

    /// Takes back the cancel of a lifted stop that is still open. A reinstated one keeps its record, so that
    /// it gives way later.
    fn leave_in_place(&mut self, stop: &Order) {
        if stop.is_closing {
            self.trading.switches.lifted_stops.entry(stop.id).and_modify(|lifted| lifted.cancel = None);
        } else {
            self.forget_lifted_stop(stop.id);
        }

        for leg in std::iter::once(stop.id).chain(stop.other_leg()) {
            self.take_back_cancels(leg);
        }
    }

    /// Ends every lift after a restore, because the lost part of the log may have its sale.
    pub(super) fn end_lifts(&mut self) {
        for id in self.trading.switches.lifted_stops.clone().into_keys() {
            match self.orders.get(id).filter(|stop| self.orders.is_resting(stop)).cloned() {
                Some(stop) => self.leave_in_place(&stop),
                None => self.forget_lifted_stop(id),
            }
        }
    }

    /// Returns the order that replaces a lifted stop; `None` if too little is left to protect.
    fn reinstated_intent(&self, stop: &Order, key: &PositionKey, wall_ms: i64) -> Option<Intent> {
        // The new stop is for the part that the old one has not sold, as far as the coins are still there.
        let unfilled = stop.quantity(&stop.venue)?.saturating_minus(stop.filled_quantity());
        let mut quantity = unfilled.min(self.unlocked(key).max(Total::ZERO).decimal());
        if let Some(instrument) = self.trading.configuration.instrument_of(&key.account, &key.symbol) {
            quantity = quantity.rounded_down_to(instrument.step);
        }
        if self.is_dust(key, quantity.into()) {
            return None;
        }

        // Copy the terms of the old stop, without its OCO list. A restored stop has no intent, only the terms
        // that the venue has reported.
        let sale = self.closing_intent(key, Side::Sell, quantity, wall_ms)?;
        let intent = match stop.intent() {
            Some(original) => Intent {
                order_type: original.order_type,
                time_in_force: original.time_in_force,
                price: original.price,
                stop_price: original.stop_price,
                options: Options { list_name: None, ..original.options.clone() },
                ..sale
            },
            None => {
                let (_, terms) = stop.venue.terms.as_ref()?;
                Intent {
                    order_type: terms.order_type?,
                    // Only a stop with a limit price may have one.
                    time_in_force: terms.time_in_force.filter(|_| terms.price.is_some()),
                    price: terms.price,
                    stop_price: terms.conditions.stop_price,
                    options: Options {
                        trailing_delta_bps: terms.conditions.trailing_delta_bps,
                        ..Options::default()
                    },
                    ..sale
                }
            }
        };
        // A stop with an invalid field, or whose key is taken, is not placed either.
        (intent.faults().is_empty() && self.known(&intent).is_none()).then_some(intent)
    }

    /// Runs `submit` for a strategy's order. If the order is an exit that needs the coins of stops that its
    /// bot does not know, it is checked without them, and its authorisation lifts them. The bot would never
    /// cancel them.
    pub(super) fn submit_past_stops(
        &mut self,
        at: Position,
        (key, stops): (&PositionKey, Vec<Row>),
        submit: impl FnOnce(&mut Self) -> OrderAnswer,
    ) -> OrderAnswer {
        // The sums of the open orders lack the stops only during the check. The stops count until the venue
        // has canceled them.
        for stop in &stops {
            self.exposures.remove_order(stop);
        }
        let answer = submit(self);
        for stop in &stops {
            self.exposures.add_order(stop);
        }

        if matches!(answer, OrderAnswer::Authorized { .. }) {
            for stop in stops {
                self.note_lifted(stop.id, key.clone());
                // The bot's own order takes the stop's place, so this counts as the bot's cancel.
                self.cancel_with_other_leg(at, (*stop).clone(), StopEnd::ByBot);
            }
        }
        answer
    }

    /// Drops the records in a position's symbol for which the cluster is no longer responsible. Once the
    /// venue shows a reinstated stop, the running flattens send no more orders for its position.
    pub(super) fn follow_lifted_stops(&mut self, changed: &PositionKey) {
        let lifted_stops = self.trading.switches.lifted_stops.iter();
        let in_symbol = lifted_stops.filter(|(_, lifted)| lifted.position.symbol == changed.symbol);
        let in_symbol: Vec<_> = in_symbol.map(|(id, lifted)| (*id, lifted.clone())).collect();

        for (id, lifted) in in_symbol {
            let Some(stop) = self.orders.get(id).filter(|stop| self.is_still_lifted(stop, &lifted)) else {
                self.forget_lifted_stop(id);
                continue;
            };

            // Only a reinstated stop has attempts. They are reset, so that this runs once.
            if lifted.attempts > 0 && stop.venue.is_alive() {
                self.use_up_rounds(&lifted.position);
                self.trading.switches.lifted_stops.insert(id, LiftedStop { attempts: 0, ..lifted });
            }
        }
    }

    /// Records that the cancel under the present serial lifts a stop of this position.
    fn note_lifted(&mut self, stop: OrderId, position: PositionKey) {
        let lifted = LiftedStop { position, cancel: Some(self.serial), attempts: 0 };
        self.trading.switches.lifted_stops.insert(stop, lifted);
    }

    fn forget_lifted_stop(&mut self, stop: OrderId) {
        self.trading.switches.lifted_stops.remove(&stop);
        self.trading_touched.records = true;
    }
}

// Reads.
impl State {
    /// Returns the lifted and the reinstated stops of a position.
    pub fn lifted_stops_of(&self, key: &PositionKey) -> Vec<(&Row, &LiftedStop)> {
        let of_position =
            self.trading.switches.lifted_stops.iter().filter(|(_, lifted)| lifted.position == *key);
        of_position.filter_map(|(id, lifted)| Some((self.orders.get(*id)?, lifted))).collect()
    }

    /// Returns whether the last cancel of an order lifts it, or the stop leg of its list.
    pub(super) fn is_lifted(&self, order: &Order) -> bool {
        let cancel =
            self.trading.switches.lifted_stops.get(&order.stop_leg()).and_then(|lifted| lifted.cancel);
        cancel.is_some() && order.cancels.last() == cancel.as_ref()
    }

    /// Returns the reasons why a position cannot get its stop back now.
    pub fn reasons_against_reinstating(&self, key: &PositionKey, present: TermAndTime) -> Vec<Reason> {
        // Until a sale has its outcome, it is unknown what the stop must cover.
        let is_undecided = |order: &&Row| {
            let is_market = order.intent().is_some_and(|intent| intent.order_type == OrderType::Market);
            order.position_key() == *key
                && order.side() == Some(Side::Sell)
                && order.authorization.is_some()
                && !order.flags().forgotten
                && (is_market || !self.orders.is_resting(order))
        };

        let mut reasons = self.obstacles_to_closing(key, OrderType::StopLoss, present);
        let is_selling = self.orders.open_in(&key.account, &key.symbol).iter().any(is_undecided);
        reasons.extend(is_selling.then_some(Reason::NotInState));
        reasons
    }

    /// Returns the stops that must be lifted for a bot's new sale: the reinstated, restored and unclaimed
    /// ones, if the sale is an exit only without them. Otherwise returns none.
    pub(super) fn stops_in_the_way(&self, intent: &Intent) -> Vec<Row> {
        if intent.side != Side::Sell {
            return Vec::new();
        }

        // The bot would never cancel these stops, because it does not know them.
        let mut stops: Vec<Row> = self
            .lifted_stops_of(&PositionKey::of(intent))
            .into_iter()
            .map(|(stop, _)| stop.clone())
            .collect();
        stops.retain(|stop| stop.is_closing && stop.end_at_venue().is_none() && self.is_gateway_order(stop));
        stops.extend(self.restored_stops_of(&PositionKey::of(intent)));
        stops.extend(self.unclaimed_stops_of(&PositionKey::of(intent)));
        if stops.is_empty() {
            return stops;
        }

        let locked: Total = stops.iter().filter_map(|stop| stop.open_quantity()).map(Total::from).sum();

        let is_exit =
            |freed| self.desk().classify(intent, Total::from(intent.quantity).minus(freed)).is_exit();
        if is_exit(locked) && !is_exit(Total::ZERO) { stops } else { Vec::new() }
    }

    /// Returns whether the successor of a bot can place its own stop while this unclaimed one is open. A
    /// futures stop locks no coins, so it always can there.
    pub fn leaves_room_for_successor(&self, stop: &Order) -> bool {
        let giving_way = self.unclaimed_stops_of(&stop.position_key());
        stop.market == Market::Linear || giving_way.iter().any(|other| other.id == stop.id)
    }

    /// Returns the plain Spot stops that an earlier bot has placed for a protected position, and has not
    /// saved.
    fn unclaimed_stops_of(&self, key: &PositionKey) -> Vec<Row> {
        if self.unclaimed_orders().all(|(_, position)| position != key) || !self.protects(key) {
            return Vec::new();
        }

        let plain = self.stop_losses(key).filter(|stop| stop.market == Market::Spot && stop.list().is_none());
        plain.filter(|stop| stop.venue.is_alive() && self.is_unclaimed(stop.id)).cloned().collect()
    }

    /// Returns whether a flatten has placed a stop, a restore has lost the id under which its bot knew it, or
    /// that bot has ended before it saved the stop.
    fn is_unknown_to_bot(&self, stop: &Order) -> bool {
        stop.is_closing || stop.is_restored() || self.is_unclaimed(stop.id)
    }

    /// Returns the stops that must be canceled before a strategy's order is sent, each with the serial of its
    /// cancel.
    pub fn stops_giving_way(&self, order: &Order) -> Vec<(OrderId, Serial)> {
        if self.trading.switches.lifted_stops.is_empty()
            || order.is_closing
            || order.side() != Some(Side::Sell)
        {
            return Vec::new();
        }

        let Some(authorized) = order.authorization.map(|authorization| authorization.serial) else {
            return Vec::new();
        };

        // An unclaimed stop can have been claimed since this order has lifted it. So a cancel under the
        // order's own serial always counts, and a later one only while the bot does not know the stop.
        let gives_way = |stop: &Order, cancel: Serial| {
            cancel == authorized || (cancel > authorized && self.is_unknown_to_bot(stop))
        };

        let lifted = self.lifted_stops_of(&order.position_key()).into_iter();
        let open = lifted.filter(|(stop, _)| stop.end_at_venue().is_none());
        let cancels = open.filter_map(|(stop, lifted)| Some((stop, lifted.cancel?)));
        cancels
            .filter(|(stop, cancel)| gives_way(stop, *cancel))
            .map(|(stop, cancel)| (stop.id, cancel))
            .collect()
    }

    /// Returns whether the cluster is still responsible for a stop.
    /// It is while the stop is open, or has ended and must be placed again.
    fn is_still_lifted(&self, stop: &Order, lifted: &LiftedStop) -> bool {
        // A later cancel is the decision of a bot or an operator.
        if stop.cancels.last() != lifted.cancel.as_ref() {
            return false;
        }
        let Some(end) = stop.end_at_venue() else { return true };

        // A lifted stop must come back unless it was filled. A reinstated one is tried again only if the
        // venue never showed it.
        let is_missing = match lifted.cancel {
            Some(_) => end != Status::Filled,
            None => !stop.venue.is_alive() && lifted.attempts < REINSTATEMENTS_MAX,
        };

        // The strategy's next stop replaces a reinstated one, whatever its size.
        let key = &lifted.position;
        let is_successor = |order: &Row| {
            order.id > stop.id
                && order.is_stop()
                && !order.is_closing
                && order.side() == stop.side()
                && order.position_key() == *key
        };
        let is_replaced =
            self.is_unknown_to_bot(stop) && self.orders.resting(&key.account, &key.symbol).any(is_successor);
        is_missing && !is_replaced && self.is_closed_by(key, Side::Sell)
    }
}
