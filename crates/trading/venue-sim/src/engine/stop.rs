//! The conditions under which a pending stop triggers: a fixed stop price, or a distance from the best price
//! so far.
//!
//! Trailing stops follow Binance's `faqs/trailing-stop-faq.md`. Example: a SELL with a delta of 100 basis
//! points sees trades at 100, 110 and 108.9. It triggers at the third, 1 % below the highest.

use rust_decimal::Decimal;

use super::order::{Order, OrderType, Side};
use crate::amount::{add, mul, sub};

/// Returns whether the last price has reached the stop price of an order of this type and side.
pub(super) fn is_reached(
    order_type: OrderType,
    side: Side,
    stop_price: Decimal,
    last_price: Decimal,
) -> bool {
    // A stop loss that buys and a take profit that sells trigger on a rising price, the other two on a
    // falling one.
    let is_stop_loss = matches!(order_type, OrderType::StopLoss | OrderType::StopLossLimit);
    let triggers_on_rise = is_stop_loss == (side == Side::Buy);
    if triggers_on_rise { last_price >= stop_price } else { last_price <= stop_price }
}

impl Order {
    /// Returns whether a pending stop triggers at this last price.
    pub(super) fn triggers_at(&self, last_price: Decimal) -> bool {
        let Some(delta) = self.terms.trailing_delta else {
            return is_reached(self.order_type, self.side, self.stop_price, last_price);
        };

        // A trailing stop that has not tracked a trade yet has no price to measure from.
        if self.trailed_price.is_zero() {
            return false;
        }

        // The delta is in basis points.
        let distance = mul(self.trailed_price, Decimal::new(delta, 4));
        match self.side {
            Side::Sell => last_price <= sub(self.trailed_price, distance),
            Side::Buy => last_price >= add(self.trailed_price, distance),
        }
    }

    /// Lets a pending trailing stop follow a trade. Returns whether the order has changed.
    pub(super) fn trail(&mut self, price: Decimal, at_ms: i64) -> bool {
        if self.terms.trailing_delta.is_none() {
            return false;
        }

        // With a stop price, tracking begins at the first trade that reaches it.
        if self.trailing_ms.is_none() {
            if !is_reached(self.order_type, self.side, self.stop_price, price) {
                return false;
            }
            self.trailing_ms = Some(at_ms);
        }

        let is_better = match self.side {
            Side::Sell => price > self.trailed_price,
            Side::Buy => price < self.trailed_price || self.trailed_price.is_zero(),
        };
        if is_better {
            self.trailed_price = price;
        }
        is_better
    }
}
