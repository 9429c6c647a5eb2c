//! Rules for exits of the feature levels up to 5.
//!
//! Old logs must be applied by these rules, so they never change.
//!
//! `closed_by` gives a position the sign for a side: it is above zero if that side closes it.

use crate::level;
use crate::orders::intent::Side;
use crate::trading::exit::closed_by;
use crate::trading::risk_view::RiskView;
use crate::trading::scope::{Holder, PositionKey};
use crate::trading::total::Total;

impl RiskView<'_> {
    /// Returns the quantity that exits can have together: the position before all fees that were ever paid,
    /// less unassigned trades against it.
    pub(super) fn closable_before_level_6(&self, key: &PositionKey, side: Side) -> Total {
        // This side does not close the position, or there is none.
        if closed_by(side, self.trading.quantity(key)) <= Total::ZERO {
            return Total::ZERO;
        }

        let mut position = self.position_before_fees(key, side);
        if self.level >= level::POSITIONS {
            // Unassigned trades count only against the position: they may have closed it.
            for holder in [Holder::ByHand, Holder::Restored] {
                let unassigned = self.position_before_fees(&key.held_by(holder), side);
                position = position.plus(unassigned.min(Total::ZERO));
            }
        }
        position
    }

    /// Returns the greater of a position before and after its fees, as seen from the side that would close
    /// it. A position that is zero after fees is closed, and counts as zero.
    fn position_before_fees(&self, key: &PositionKey, side: Side) -> Total {
        let after_fees = closed_by(side, self.trading.quantity(key));
        if after_fees.is_zero() {
            return after_fees;
        }

        after_fees.max(closed_by(side, self.trading.counters.position(key)))
    }
}

/// Returns the position that `position_max` is compared with at these levels. `worst` is the position if the
/// order and all open ones on its side are filled. The limit applies to exits too, but a sale that exits may
/// exceed it by the fees in the base asset.
pub(super) fn limited_position(worst: Total, is_exit: bool, side: Side, base_fees: Total) -> Total {
    if is_exit && side == Side::Sell { worst.minus(base_fees.max(Total::ZERO)) } else { worst }
}
