//! *Remainders*: the coins that a strategy's earlier trades have left in its Spot position.
//!
//! A bot buys 0.00151 BTC, gets 0.00150849 after the fee, and can sell only 0.0015 because of the lot step.
//! For the bot that trade is closed, but the position keeps 0.00000849. If the cluster sold such coins
//! together with the open trade, the bot would see a sale that exceeds its trade, and never book it.

use crate::trading::exposure::update_or_remove;
use crate::trading::records::Trading;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;

impl Trading {
    /// Returns the part of a position that its bot's closed trades have left.
    pub(crate) fn remainder(&self, key: &PositionKey) -> Total {
        let left = self.protection.remainders.get(key).copied().unwrap_or_default();
        left.min(self.held(key)).max(Total::ZERO)
    }

    /// Returns a position as its bot knows it: what was bought since it was last closed, less fees and sales.
    pub fn open_trade(&self, key: &PositionKey) -> Total {
        self.held(key).minus(self.remainder(key))
    }

    /// Records the fees in the base asset so far, so that they excuse no later sale beyond the position.
    pub(crate) fn close_fees(&mut self, key: &PositionKey) {
        let fees = self.recent_fees(key);
        update_or_remove(&mut self.protection.closed_fees, key.clone(), |_| fees);
    }

    /// Counts all that is left of a position as its remainder, because its bot has closed its trade.
    pub(crate) fn close_trade(&mut self, key: &PositionKey) {
        let left = self.held(key);
        if left > Total::ZERO {
            self.protection.remainders.insert(key.clone(), left);
        } else {
            self.protection.remainders.remove(key);
        }
    }
}
