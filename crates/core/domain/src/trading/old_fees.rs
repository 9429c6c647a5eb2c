//! Old fees: the fees in the base asset that a strategy's exits have taken from the holdings.
//!
//! A bot buys 1 BTC, gets 0.999 after the fee, and sells 1. Its position is then −0.001, and after a hundred
//! round trips its next purchase would look like 0.9. So the controls add old fees back. The books never do:
//! the coins are gone.

use crate::trading::exposure::update_or_remove;
use crate::trading::records::Trading;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;

impl Trading {
    /// Returns a position as exits, stops and limits see it: its quantity with the old fees added back.
    pub fn held(&self, key: &PositionKey) -> Total {
        self.quantity(key).plus(self.old_fees(key))
    }

    /// Returns the old fees of a position, in its base asset; zero if it has none.
    pub(crate) fn old_fees(&self, key: &PositionKey) -> Total {
        self.protection.old_fees.get(key).copied().unwrap_or_default()
    }

    /// Returns the fees in the base asset that no exit has taken from the holdings yet.
    pub(crate) fn recent_fees(&self, key: &PositionKey) -> Total {
        self.base_fee(key).minus(self.old_fees(key))
    }

    /// Counts the amount by which a position is below zero as old fees, as far as fees explain it.
    /// `excess_max` is the most by which the last sale can have exceeded the position as an exit.
    pub(crate) fn write_off_fees(&mut self, key: &PositionKey, excess_max: Total) {
        let deficit = self.held(key).negated();
        let explained_by_fees = deficit.min(self.recent_fees(key));
        if explained_by_fees <= Total::ZERO {
            return;
        }

        // A greater deficit is a short position, unless the strategy has sold exactly what it has bought.
        if deficit <= excess_max || self.counters.position(key).is_zero() {
            update_or_remove(&mut self.protection.old_fees, key.clone(), |fees| fees.plus(explained_by_fees));

            // The fees of closed trades are a part of the recent ones.
            let recent = self.recent_fees(key);
            update_or_remove(&mut self.protection.closed_fees, key.clone(), |fees| {
                fees.min(recent.max(Total::ZERO))
            });
        }
    }

    /// Forgets the old fees of a position that an operator has set to zero. They would count as coins to sell
    /// otherwise. Its remainder is gone too.
    pub(crate) fn forget_old_fees_if_flat(&mut self, key: &PositionKey) {
        if self.quantity(key).is_zero() {
            self.protection.old_fees.remove(key);
            self.protection.remainders.remove(key);
        }
    }
}
