//! Allowance for exits: a small rate of its own, for the exits of a strategy that exceed its message rates.
//!
//! If a bot's cancel of a stop has passed, no rate may refuse the *successor*, the bot's next stop or sale.
//! So each such cancel *reserves* one order, which passes even if the allowance has no room. The allowance is
//! then in *debt*, and the strategy's stops stay until that is paid off: a bot that keeps moving many stops
//! gets no more orders in the long run than one that moves a single stop.
//!
//! A position is *protected* if the setting `protect_positions` holds for it. A cancel is *firm* if it is
//! repeated until its order is closed.

use super::State;
use crate::StrategyId;
use crate::limits::{EXIT_ALLOWANCE_ORDERS, EXIT_ALLOWANCE_WINDOW_MS};
use crate::orders::intent::Intent;
use crate::orders::order::Order;
use crate::trading::limits::MessageRate;
use crate::trading::{Holder, PositionKey};

const EXIT_ALLOWANCE: MessageRate =
    MessageRate { count: EXIT_ALLOWANCE_ORDERS, per_ms: EXIT_ALLOWANCE_WINDOW_MS };

impl State {
    /// Returns the time until a strategy's allowance has room for one more exit.
    pub(super) fn allowance_wait_ms(&self, strategy: &StrategyId) -> u64 {
        let clock = self.trading.protection.exit_clocks.get(strategy).copied().unwrap_or_default();
        EXIT_ALLOWANCE.wait_ms_with_debt(clock, self.now)
    }

    /// Reserves a successor if a protected position needs the stop that its bot is about to cancel. For a
    /// list, either leg stands for the stop.
    pub(super) fn reserve_successor(&mut self, order: &Order) {
        let Some(key) = self.position_needing(order).filter(|key| self.protects(key)) else { return };

        // A repeated cancel is for the same stop, but an order that came too early can have used its
        // reservation.
        let added = u32::from(!self.has_firm_cancel(order));
        self.change_watch(&key, |watch| {
            watch.reserved_successors = watch.reserved_successors.saturating_add(added).max(1);
        });
    }

    /// Returns the position whose reservation an order would use; `None` if no cancel has reserved one for
    /// it.
    pub(super) fn reservation_for(&self, intent: &Intent) -> Option<PositionKey> {
        // A plain take-profit takes the place of no stop, and bots often place it first.
        let is_plain = intent.options.list_name.is_none() && intent.options.trailing_delta_bps.is_none();
        let watches = &self.trading.protection.watches;
        if watches.is_empty() || (is_plain && intent.order_type.is_take_profit()) {
            return None;
        }

        // After a restore the bot may have canceled a restored stop, whose position is not its own yet.
        let own = PositionKey::of(intent);
        let restored = own.held_by(Holder::Restored);
        [own, restored].into_iter().find(|key| {
            watches.get(key).is_some_and(|watch| watch.side == intent.side && watch.reserved_successors > 0)
        })
    }

    /// Lets an order that is about to be authorised use up its reservation, and counts it against its
    /// strategy's allowance if no message rate has room for it.
    pub(super) fn use_allowance(&mut self, order: &Order) {
        let Some(intent) = order.intent().filter(|_| !order.is_closing) else { return };
        if !self.protects(&order.position_key()) {
            return;
        }

        // The two legs of a list are one successor.
        if !order.is_target()
            && let Some(key) = self.reservation_for(intent)
        {
            self.change_watch(&key, |watch| {
                watch.reserved_successors = watch.reserved_successors.saturating_sub(1);
            });
        }

        if !self.desk().check_message_rate(intent, 1, self.now).is_empty() {
            let clock = self.trading.protection.exit_clocks.entry(intent.strategy.clone()).or_default();
            *clock = EXIT_ALLOWANCE.count_with_debt(*clock, self.now);
        }
    }
}
