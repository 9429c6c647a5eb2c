//! Conditions of an order: those of its intent, or else those that the venue has reported.

use crate::orders::order::Order;
use crate::orders::report::Conditions;
use crate::orders::status::Status;

impl Order {
    /// Returns whether the venue keeps the order from opening or enlarging a position.
    pub fn is_reducing(&self) -> bool {
        if let Some(intent) = self.intent() {
            return intent.is_reducing(self.market);
        }

        // In hedge mode the side alone makes an order reducing: a sale on the long position, or a buy on the
        // short one.
        let Conditions { reduce_only, close_position, .. } = self.conditions();
        let closes_its_side =
            self.position_side().closing_side().is_some_and(|side| self.side() == Some(side));
        reduce_only || close_position || closes_its_side
    }

    /// Returns the trigger and the flags with which the venue executes the order; none if they are unknown.
    pub fn conditions(&self) -> Conditions {
        match self.intent() {
            Some(intent) => Conditions {
                stop_price: intent.stop_price,
                trailing_delta_bps: intent.options.trailing_delta_bps,
                reduce_only: intent.is_sent_reduce_only(),
                close_position: intent.options.close_position,
                price_protect: intent.options.price_protect,
                expires_with_position: intent.options.expires_with_position,
                expires_at_ms: intent.options.expires_at_ms,
            },
            None => self.venue.terms.as_ref().map(|(_, terms)| terms.conditions).unwrap_or_default(),
        }
    }

    /// Returns whether the venue has expired an untriggered stop that lasts only as long as its position. A
    /// stop with `close_position` always is one.
    pub(crate) fn has_expired_with_position(&self) -> bool {
        let Conditions { expires_with_position, close_position, .. } = self.conditions();
        (expires_with_position || close_position)
            && self.end_at_venue() == Some(Status::Expired)
            && self.venue_order_id().is_none()
    }
}
