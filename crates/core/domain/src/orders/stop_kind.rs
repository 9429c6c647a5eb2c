//! The kind of stop that an order is. Every rule about stops takes it from here.
//!
//! A stop protects a position by what the venue does with it, so its origin must never decide whether it is
//! one.
//!
//! | kind | gives cover | its end can be a lost stop | a cancel that keeps stops |
//! |---|---|---|---|
//! | `StopLoss` | yes | yes | judges it first |
//! | `Unactivated` | no | yes | judges it next |
//! | `TakeProfit` | no | no | judges it last |
//! | `Unknown` | no | if it is restored | keeps it until its terms are known |

use crate::orders::intent::OrderType;
use crate::orders::order::Order;
use crate::orders::report::Fact;
use crate::trading::venue::Market;

/// Effect of an order that waits for a trigger, as far as the log knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopKind {
    /// Triggers when the market turns against the position that it closes.
    StopLoss,
    /// A trailing stop on futures that neither the venue nor a logged price has shown to be activated. The
    /// log can lag, so it may act as a stop-loss by now.
    Unactivated,
    /// Triggers when the market moves in favour of the position, and limits no loss.
    TakeProfit,
    /// The venue lists it among its stops, and the log lacks its type or its trigger. The events of a
    /// trailing stop on futures have neither. Below feature level 7 the log has no trigger of any external
    /// order.
    Unknown,
}

impl Order {
    /// Returns whether a fact activates this stop, which has waited for that.
    pub(crate) fn lacks_activation(&self, fact: &Fact) -> bool {
        *fact == Fact::Activated && self.stop_kind() == Some(StopKind::Unactivated)
    }

    /// Returns the kind of a stop, open or closed; `None` for any other order. An OCO list is one stop, for
    /// which its stop leg stands.
    pub fn stop_kind(&self) -> Option<StopKind> {
        if self.is_target() {
            return None;
        }
        // Once a take-profit trails, it triggers when the market turns against its position.
        if self.is_activated {
            return Some(StopKind::StopLoss);
        }

        let Some(order_type) = self.type_with_trigger() else {
            let is_listed_as_stop = self.is_external() && self.venue_stop_id().is_some();
            return is_listed_as_stop.then_some(StopKind::Unknown);
        };

        Some(if order_type.is_stop_loss() {
            StopKind::StopLoss
        } else if self.market == Market::Linear && self.conditions().trailing_delta_bps.is_some() {
            StopKind::Unactivated
        } else {
            StopKind::TakeProfit
        })
    }

    /// Returns whether the order is a stop of a known kind.
    pub fn is_stop(&self) -> bool {
        self.stop_kind().is_some_and(|kind| kind != StopKind::Unknown)
    }

    pub fn is_stop_loss(&self) -> bool {
        self.stop_kind() == Some(StopKind::StopLoss)
    }

    /// Returns whether a position may depend on the order to limit its loss, so that it must not be given up
    /// like a take-profit.
    pub fn may_be_stop_loss(&self) -> bool {
        match self.stop_kind() {
            Some(StopKind::StopLoss | StopKind::Unactivated) => true,
            // A bot has placed it, and relies on it.
            Some(StopKind::Unknown) => self.is_restored(),
            Some(StopKind::TakeProfit) | None => false,
        }
    }

    /// Returns the type of an order whose trigger the log knows.
    fn type_with_trigger(&self) -> Option<OrderType> {
        if let Some(intent) = self.intent() {
            return intent.order_type.has_stop().then_some(intent.order_type);
        }

        let (_, terms) = self.venue.terms.as_ref()?;
        let has_trigger =
            terms.conditions.stop_price.is_some() || terms.conditions.trailing_delta_bps.is_some();
        terms.order_type.filter(|order_type| order_type.has_stop() && has_trigger)
    }
}
