//! The share of an order in limits besides its kept fills: its exposure, and the quantity that is booked without a fill.
//!
//! Both are functions of the order alone. `trading/exposure.rs` and `trading/execution.rs` take back the values from before each
//! change and count those after it, so a fill that is found late replaces its booking. Nothing can fail here.

use crate::orders::evidence::Evidence;
use crate::orders::fill::{Fill, FillKey};
use crate::orders::fills::Fills;
use crate::orders::intent::Side;
use crate::orders::order::{Order, Sender};
use crate::orders::status;
use crate::trading::exposure::OrderExposure;
use crate::{Decimal, FeatureLevel, level};

/// Executed quantity that counts in positions and notionals although the order keeps no fill for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Booking {
    pub quantity: Decimal,
    /// Estimate for the daily notional; zero if no price is known.
    pub price: Decimal,
}

impl Order {
    /// Returns the order's exposure while it may still be filled, or while some of its fills are missing; `None` if it has none.
    pub fn exposure(&self) -> Option<OrderExposure<'_>> {
        if self.authorization.is_none() && !self.is_external() {
            return None;
        }
        let evidence = self.evidence();
        let is_open = status::end(self, &self.venue).is_none();
        if !is_open && self.is_resolved_as_closed() {
            return None;
        }
        let missing = evidence.missing().saturating_minus(self.booked_missing(&evidence));
        let remaining = self.open_quantity().unwrap_or_default().saturating_plus(missing.max(Decimal::ZERO));
        let working = OrderExposure {
            key: self.position_key(),
            side: self.side()?,
            remaining,
            is_open,
            valuation: self.valuation.as_ref(),
        };
        (is_open || remaining.is_positive()).then_some(working)
    }

    /// Returns the side and the quantity by which untrusted reports have moved the position beyond the order's authorisation:
    /// with more fills than were authorised, or with busts of fills that never were.
    pub(crate) fn unauthorized_fills(&self) -> Option<(Side, Decimal)> {
        if self.hints.fills.is_empty() {
            return None;
        }

        let net = |fills: &Fills| fills.traded().saturating_minus(fills.busted());
        let (counted, confirmed) = (net(&self.evidence().fills), net(&self.venue.fills));
        let authorized =
            self.authorization.and(self.intent()).map_or(Decimal::ZERO, |intent| intent.quantity);

        let excess = counted.saturating_minus(confirmed.max(authorized));
        let shortfall = confirmed.min(Decimal::ZERO).saturating_minus(counted);
        let side = self.side()?;
        [(side, excess), (side.opposite(), shortfall)]
            .into_iter()
            .find(|(_, quantity)| quantity.is_positive())
    }

    /// Returns a fill of the joined evidence with the values that count in the books.
    ///
    /// Where two reports differ, the joined fill has the lesser values. An untrusted bot could lower a cost or a fee by that, so
    /// the venue's price and fee take their place.
    pub(crate) fn as_counted(&self, key: &FillKey, joined: &Fill, level: FeatureLevel) -> Fill {
        let prefers_venue = level >= level::RISK_RULES && self.is_sent_by(Sender::Bot);
        let Some(confirmed) = self.venue.fills.get(key).filter(|_| prefers_venue) else {
            return joined.clone();
        };

        let commission = confirmed.commission.as_ref().or(joined.commission.as_ref()).cloned();
        Fill { price: confirmed.price, commission, ..*joined }
    }

    /// Returns the booking for fills that are beyond the limit of the order, or that an operator has given up on.
    pub fn booking(&self) -> Option<Booking> {
        let evidence = self.evidence();
        let quantity = self.booked_missing(&evidence).saturating_plus(evidence.fills.overflowed());
        (!quantity.is_zero()).then(|| Booking { quantity, price: self.estimated_price().unwrap_or_default() })
    }

    /// Returns the price of its valuation, or else its price at the venue, or else that of a fill.
    pub(crate) fn estimated_price(&self) -> Option<Decimal> {
        let evidence = self.evidence();
        let valued = self.valuation.as_ref().map(|valuation| valuation.price);
        let described = evidence.terms.as_ref().and_then(|(_, terms)| terms.price);
        let traded = evidence.fills.iter().next_back().map(|(_, fill)| fill.price);
        valued.or(described).or(traded)
    }

    /// Returns the part of the missing quantity that is booked.
    fn booked_missing(&self, joined: &Evidence) -> Decimal {
        if self.resolution.is_none() && joined.fills.overflow.is_none() {
            return Decimal::ZERO;
        }
        let witness = if self.is_sent_by(Sender::Bot) { joined } else { &self.venue };
        witness.filled_ever().saturating_minus(joined.fills.traded()).max(Decimal::ZERO)
    }
}
