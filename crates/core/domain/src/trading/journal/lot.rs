//! Cost and realised profit of a position, by the moving average.
//!
//! A trade that enlarges a position adds its cost. One that reduces it takes out its share of the cost, and
//! realises the difference from its proceeds. Fees are rows of their own, and are in neither figure.
//!
//! | trade | quantity | cost | average | realised |
//! |---|---|---|---|---|
//! | buy 1 at 100 | 1 | 100 | 100 | |
//! | buy 1 at 120 | 2 | 220 | 110 | |
//! | sell 0.5 at 130 | 1.5 | 165 | 110 | 10 |
//!
//! Each entry keeps its [`Effect`], so the figures of any period are plain sums.

use crate::Decimal;
use crate::trading::total::Total;

/// A *lot* is the open quantity of a position after fees in its base asset, with what it has cost in the
/// quote asset. Both are negative for a short position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lot {
    pub quantity: Total,
    pub cost: Total,
}

/// Change of a lot by one entry, and the profit that it realises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effect {
    pub quantity: Total,
    pub cost: Total,
    pub realized: Total,
}

impl Lot {
    /// Returns the cost of one unit of the quantity; `None` for a flat position.
    pub fn average(self) -> Option<Decimal> {
        self.cost.decimal().divided_by(self.quantity.decimal())
    }

    #[must_use]
    pub fn plus(self, effect: Effect) -> Self {
        Self { quantity: self.quantity.plus(effect.quantity), cost: self.cost.plus(effect.cost) }
    }

    /// Returns the effect of a trade of a signed `quantity`, each unit of which costs `price`.
    pub fn trade(self, quantity: Total, price: Decimal) -> Effect {
        let after = self.quantity.plus(quantity);
        let cost_after = if !self.is_reduced_by(quantity) {
            self.cost.plus(quantity.times(price))
        } else if self.is_on_side_of(after) {
            self.at_average(after, price)
        } else {
            // The trade closes the position. What is left of it opens one on the other side.
            after.times(price)
        };
        self.effect(quantity, price, cost_after)
    }

    /// Returns the effect of a reversal that changes the position by `quantity`. It is no trade at the
    /// market: it takes an entry back at that entry's price, and puts sold units back at the average.
    pub fn reverse(self, quantity: Total, price: Decimal) -> Effect {
        let after = self.quantity.plus(quantity);
        if !self.is_on_side_of(after) {
            return self.trade(quantity, price);
        }

        let cost_after = if self.is_reduced_by(quantity) {
            self.cost.plus(quantity.times(price))
        } else {
            self.at_average(after, price)
        };
        self.effect(quantity, price, cost_after)
    }

    /// Returns the effect that adds a quantity and a cost, and realises nothing. A flat position keeps no
    /// cost.
    pub fn shift(self, quantity: Total, cost: Total) -> Effect {
        let is_flat = self.quantity.plus(quantity).is_zero();
        Effect { quantity, cost: if is_flat { self.cost.negated() } else { cost }, realized: Total::ZERO }
    }

    /// Returns the effect after which the lot costs `cost_after`. Whatever the cost takes in beyond the
    /// amount that was paid is profit.
    fn effect(self, quantity: Total, price: Decimal, cost_after: Total) -> Effect {
        let cost = cost_after.minus(self.cost);
        Effect { quantity, cost, realized: cost.minus(quantity.times(price)) }
    }

    fn at_average(self, quantity: Total, fallback: Decimal) -> Total {
        quantity.times(self.average().unwrap_or(fallback))
    }

    pub(crate) fn is_reduced_by(self, quantity: Total) -> bool {
        self.is_on_side_of(quantity.negated())
    }

    /// Returns whether the lot and a quantity are both long, or both short.
    fn is_on_side_of(self, quantity: Total) -> bool {
        !quantity.is_zero() && self.quantity.cmp(&Total::ZERO) == quantity.cmp(&Total::ZERO)
    }
}

impl Effect {
    #[must_use]
    pub fn negated(self) -> Self {
        Self {
            quantity: self.quantity.negated(),
            cost: self.cost.negated(),
            realized: self.realized.negated(),
        }
    }
}
