//! Allowance for exits: a small rate of its own, for the exits of a strategy that exceed its message rates.
//!
//! If a bot's cancel of a stop has passed, no rate may refuse the *successor*, the bot's next stop or sale.
//! So each such cancel leaves a *reservation*, with which one stop and one exit before it pass even if the
//! allowance has no room. The allowance is then in *debt*, and the strategy's stops stay until that is paid
//! off: a bot that keeps moving many stops gets no more orders in the long run than one that moves a single
//! stop.
//!
//! Only a further stop of its own strategy ends a reservation. The replacement of a standing stop is the
//! successor of that stop, so it must neither use a reservation nor pass by one.
//!
//! A position is *protected* if the setting `protect_positions` holds for it. A cancel is *firm* if it is
//! repeated until its order is closed. A *restored* stop was placed after the backup from which the cluster
//! was restored, so its strategy is unknown.

use super::State;
use crate::limits::{EXIT_ALLOWANCE_ORDERS, EXIT_ALLOWANCE_WINDOW_MS};
use crate::orders::id::OrderId;
use crate::orders::intent::Intent;
use crate::orders::order::Order;
use crate::trading::limits::MessageRate;
use crate::trading::protection::Reservation;
use crate::trading::{Holder, Market, PositionKey};
use crate::{LeaseName, StrategyId};

const EXIT_ALLOWANCE: MessageRate =
    MessageRate { count: EXIT_ALLOWANCE_ORDERS, per_ms: EXIT_ALLOWANCE_WINDOW_MS };

// The allowance.
impl State {
    /// Returns the time until a strategy's allowance has room for one more exit.
    pub(super) fn allowance_wait_ms(&self, strategy: &StrategyId) -> u64 {
        let clock = self.trading.protection.exit_clocks.get(strategy).copied().unwrap_or_default();
        EXIT_ALLOWANCE.wait_ms_with_debt(clock, self.now)
    }

    /// Counts an order that is about to be authorised against its strategy's allowance, if no message rate
    /// has room for it.
    pub(super) fn use_allowance(&mut self, order: &Order) {
        let Some(intent) = order.intent().filter(|_| !order.is_closing) else { return };
        if !self.protects(&order.position_key()) {
            return;
        }

        if !self.desk().check_message_rate(intent, 1, self.now).is_empty() {
            let clock = self.trading.protection.exit_clocks.entry(intent.strategy.clone()).or_default();
            *clock = EXIT_ALLOWANCE.count_with_debt(*clock, self.now);
        }
    }
}

// Reservations.
impl State {
    /// Reserves the successor of a stop that the holder of a lease is about to cancel, if a protected
    /// position needs that stop. For a list, either leg stands for the stop.
    pub(super) fn reserve_successor(&mut self, order: &Order, lease: &LeaseName) {
        let Some(key) = self.position_needing(order) else { return };

        // A repeated cancel renews the reservation, because a successor that came too early can have used it.
        // But it adds none beside that of a later stop, or each move of the stop would leave one more.
        let stop = self.orders.stop_leg_of(order);
        let is_repeated = self.has_firm_cancel(order);
        for position in self.positions_of_successor(&key, lease) {
            self.change_watch(&position, |watch| {
                if !is_repeated || watch.reservations.is_empty() || watch.reservations.contains_key(&stop) {
                    watch.reservations.insert(stop, Reservation::StopAndExit);
                }
            });
        }
    }

    /// Ends the reservation of a stop that is replaced by another. It has one if a sale was to replace it
    /// before, and has failed.
    pub(super) fn end_reservation(&mut self, order: &Order) {
        let key = order.position_key();
        let stop = self.orders.stop_leg_of(order);
        let watch = self.trading.protection.watches.get(&key);
        if watch.is_some_and(|watch| watch.reservations.contains_key(&stop)) {
            self.change_watch(&key, |watch| {
                watch.reservations.remove(&stop);
            });
        }
    }

    /// Returns the protected positions for which the holder of a lease can place the successor of a stop.
    /// `key` is the position behind that stop.
    pub(super) fn positions_of_successor(&self, key: &PositionKey, lease: &LeaseName) -> Vec<PositionKey> {
        if key.holder != Holder::Restored {
            return Vec::from_iter(self.protects(key).then(|| key.clone()));
        }

        // A cancel names no strategy, so a restored stop can be that of any strategy under the lease.
        let desk = self.desk();
        let is_of_bot = |own: &&PositionKey| {
            self.is_traded_under(own, lease)
                && self.protects(own)
                && desk.closing_side(own) == desk.closing_side(key)
        };
        desk.strategies_beside(key).filter(is_of_bot).cloned().collect()
    }

    /// Returns the canceled stop whose reservation an order would use; `None` if it has none.
    pub(super) fn reservation_for(&self, intent: &Intent) -> Option<OrderId> {
        // A plain take-profit takes the place of no stop, and bots often place it first.
        let is_plain = intent.options.list_name.is_none() && intent.options.trailing_delta_bps.is_none();
        let watches = &self.trading.protection.watches;
        if watches.is_empty() || (is_plain && intent.order_type.is_take_profit()) {
            return None;
        }

        let key = PositionKey::of(intent);
        let watch = watches.get(&key).filter(|watch| watch.side == intent.side && self.protects(&key))?;

        let is_stop = self.places_stop(intent);
        let mut reservations = watch.reservations.iter();
        let found =
            reservations.find(|(_, reservation)| is_stop || **reservation == Reservation::StopAndExit);
        found.map(|(stop, _)| *stop)
    }

    /// Lets an order that was just authorised use its reservation. For a list, `id` is the stop leg.
    pub(super) fn use_reservation(&mut self, id: OrderId) {
        let Some(intent) = self.orders.get(id).and_then(|order| order.intent()) else { return };
        let Some(stop) = self.reservation_for(intent) else { return };

        // An exit can rest, fail or close only a part, so the position still needs its stop afterwards.
        let key = PositionKey::of(intent);
        let is_stop = self.places_stop(intent);
        self.change_watch(&key, |watch| {
            if is_stop {
                watch.reservations.remove(&stop);
            } else {
                watch.reservations.insert(stop, Reservation::Stop);
            }
        });
    }

    /// Returns whether a new order can be a stop-loss once it rests, or is a leg of a list, which has one.
    pub(super) fn places_stop(&self, intent: &Intent) -> bool {
        let trails_on_futures = intent.options.trailing_delta_bps.is_some()
            && self.trading.configuration.market_of(&intent.account) == Market::Linear;
        intent.order_type.is_stop_loss() || trails_on_futures || intent.options.list_name.is_some()
    }

    /// Returns whether an order is a stop that is not held, and has no firm cancel. For a list, either leg
    /// stands for the stop.
    pub(super) fn is_standing_stop(&self, order: &Order) -> bool {
        let Some(stop) = self.orders.get(self.orders.stop_leg_of(order)) else { return false };
        stop.may_be_stop_loss() && stop.held_until.is_none() && !self.has_firm_cancel(stop)
    }
}
