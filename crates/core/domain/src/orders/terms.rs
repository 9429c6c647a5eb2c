//! Type and conditions of an order: those of its intent, or else those that the venue has reported.
//!
//! A stop protects a position by what the venue does with it, so its origin must never decide whether it is
//! one.
//!
//! The *intent* is the order as a bot requested it. An *external* order has none: it was not submitted here.

use crate::orders::intent::OrderType;
use crate::orders::order::Order;
use crate::orders::report::Conditions;
use crate::orders::status::Status;
use crate::trading::venue::Market;

impl Order {
    /// Returns whether the order waits for a trigger. An OCO list is one stop, for which its stop leg stands.
    pub fn is_stop(&self) -> bool {
        self.stop_type().is_some() && !self.is_target()
    }

    /// Returns whether the order is a stop that triggers when the market turns against the position that it
    /// closes.
    pub fn is_stop_loss(&self) -> bool {
        self.stop_type().is_some_and(OrderType::is_stop_loss)
    }

    /// Returns whether the venue lists the order among its stops, and the log lacks its type or its trigger.
    /// The events of a trailing stop on futures have neither.
    pub fn is_unknown_stop(&self) -> bool {
        self.is_external() && self.stop_type().is_none() && self.venue_stop_id().is_some()
    }

    /// Returns whether the order is a stop-loss, or may act as one by now: the log can miss the activation of
    /// a trailing stop on futures, or lack the terms of a restored stop. Such a stop is no cover, but must
    /// not be given up like a take-profit.
    pub fn may_be_stop_loss(&self) -> bool {
        let trails = self.market == Market::Linear && self.conditions().trailing_delta_bps.is_some();
        self.is_stop_loss() || (trails && self.is_stop()) || (self.is_restored() && self.is_unknown_stop())
    }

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

    /// Returns the type as which an order with a trigger acts now. Below feature level 7 the log has no
    /// trigger of an external order.
    pub(crate) fn stop_type(&self) -> Option<OrderType> {
        // Once a take-profit trails, it triggers when the market turns against its position.
        if self.is_activated {
            return Some(OrderType::StopLoss);
        }
        if let Some(intent) = self.intent() {
            return intent.order_type.has_stop().then_some(intent.order_type);
        }

        let (_, terms) = self.venue.terms.as_ref()?;
        let has_trigger =
            terms.conditions.stop_price.is_some() || terms.conditions.trailing_delta_bps.is_some();
        terms.order_type.filter(|order_type| order_type.has_stop() && has_trigger)
    }
}
