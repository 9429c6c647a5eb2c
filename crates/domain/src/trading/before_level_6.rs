//! Rules for exits of the feature levels up to 5. Old logs and unfinished upgrades must be applied by them, so they never change.

use crate::level;
use crate::orders::intent::Side;
use crate::trading::desk::DeskView;
use crate::trading::exit::closed_by;
use crate::trading::scope::{Holder, PositionKey};
use crate::trading::total::Total;

impl DeskView<'_> {
    /// Returns the quantity that exits can have together: the position before all fees that were ever paid, less unassigned
    /// trades against it.
    pub(super) fn closable_before_level_6(&self, key: &PositionKey, side: Side) -> Total {
        if closed_by(side, self.trading.quantity(key)) <= Total::ZERO {
            return Total::ZERO;
        }

        let before_fees = |key: &PositionKey| {
            let net = closed_by(side, self.trading.quantity(key));
            if net.is_zero() { net } else { net.max(closed_by(side, self.trading.counters.position(key))) }
        };
        let mut position = before_fees(key);
        if self.level >= level::POSITIONS {
            for holder in [Holder::ByHand, Holder::Restored] {
                position = position.plus(before_fees(&key.held_by(holder)).min(Total::ZERO));
            }
        }
        position
    }
}

/// Returns the position that `position_max` was compared with. It applied to exits too, but left out the fees of a sale.
pub(super) fn limited_position(worst: Total, is_exit: bool, side: Side, base_fees: Total) -> Total {
    if is_exit && side == Side::Sell { worst.minus(base_fees.max(Total::ZERO)) } else { worst }
}
