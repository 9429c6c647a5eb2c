//! The share of an order in positions and limits: its exposure, its booking, and the values with which its
//! fills count.
//!
//! * The *exposure* is the quantity that may still enter a position: it is unfilled, or its fills have not
//!   arrived.
//! * `self.venue` is the evidence of the venue and of trusted bots. The *joined* evidence adds the hints of
//!   untrusted bots.
//!
//! The values must never depend on the state of the books: the books subtract those from before each change
//! of an order and add those after it. So a fill that is found late replaces its booking.

use crate::orders::evidence::Evidence;
use crate::orders::fill::{Fill, FillKey};
use crate::orders::fills::Fills;
use crate::orders::intent::Side;
use crate::orders::order::{Order, Sender};
use crate::orders::status;
use crate::trading::exposure::OrderExposure;
use crate::{Decimal, FeatureLevel, level};

/// A *booking* is executed quantity that counts in positions and notionals although the order keeps no fill
/// for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Booking {
    pub quantity: Decimal,
    /// Estimate for the daily notional; zero if no price is known.
    pub price: Decimal,
}

impl Order {
    /// Returns the order's exposure while it may still be filled, or while some of its fills are missing;
    /// `None` if it has none.
    pub fn exposure(&self) -> Option<OrderExposure<'_>> {
        // A held or denied order was never sent.
        if self.authorization.is_none() && !self.is_external() {
            return None;
        }

        // Once an operator has resolved a closed order, its missing fills are booked, and no longer awaited.
        let evidence = self.evidence();
        let is_open = status::end(self, &self.venue).is_none();
        if !is_open && self.is_resolved_as_closed() {
            return None;
        }

        // The booked part is in the position already, and must not count twice.
        let awaited_fills = evidence.missing().saturating_minus(self.booked_missing(&evidence));
        let unfilled = self.open_quantity().unwrap_or_default();
        let remaining = unfilled.saturating_plus(awaited_fills.max(Decimal::ZERO));

        let exposure = OrderExposure {
            key: self.position_key(),
            side: self.side()?,
            remaining,
            is_open,
            is_reducing: self.is_reducing(),
            valuation: self.valuation.as_ref(),
            amount: self.intent().and_then(|intent| intent.amount_for(remaining)),
        };
        (is_open || remaining.is_positive()).then_some(exposure)
    }

    /// Returns the side and the quantity by which hints have moved the position beyond the order's
    /// authorisation. That quantity counts in the position, but must not make room for orders that reduce it.
    pub(crate) fn unauthorized_fills(&self) -> Option<(Side, Decimal)> {
        if self.hints.fills.is_empty() {
            return None;
        }

        let side = self.side()?;
        let counted = net_quantity(&self.evidence().fills);
        let confirmed = net_quantity(&self.venue.fills);
        let authorized = match self.intent() {
            Some(intent) if self.authorization.is_some() => intent.quantity,
            _ => Decimal::ZERO,
        };

        // More fills than were authorised, or than the venue confirms.
        let excess = counted.saturating_minus(confirmed.max(authorized));
        if excess.is_positive() {
            return Some((side, excess));
        }

        // Busts of fills that never existed move the position to the other side. That counts as far as the
        // net quantity is below zero, and below the one that the venue confirms.
        let shortfall = confirmed.min(Decimal::ZERO).saturating_minus(counted);
        shortfall.is_positive().then_some((side.opposite(), shortfall))
    }

    /// Returns a fill of the joined evidence with the values that count in the books.
    ///
    /// Where two reports differ, the joined fill has the lesser values. An untrusted bot could lower a cost
    /// or a fee by that, so the venue's price and fee take their place.
    pub(crate) fn as_counted(&self, key: &FillKey, joined: &Fill, level: FeatureLevel) -> Fill {
        let prefers_venue = level >= level::RISK_RULES && self.is_sent_by(Sender::Bot);
        if !prefers_venue {
            return joined.clone();
        }
        let Some(confirmed) = self.venue.fills.get(key) else { return joined.clone() };

        let commission = confirmed.commission.as_ref().or(joined.commission.as_ref()).cloned();
        let Fill { price, quote_quantity, realized_profit, .. } = *confirmed;
        Fill { price, quote_quantity, realized_profit, commission, ..*joined }
    }

    /// Returns the booking for fills that are beyond the limit of the order, or that an operator has given up
    /// on.
    pub fn booking(&self) -> Option<Booking> {
        let evidence = self.evidence();
        let quantity = self.booked_missing(&evidence).saturating_plus(evidence.fills.overflowed());
        if quantity.is_zero() {
            return None;
        }

        Some(Booking { quantity, price: self.estimated_price().unwrap_or_default() })
    }

    /// Returns a price for quantity that has no fill of its own: the price at which the order counts towards
    /// limits (its valuation), or else its limit price at the venue, or else that of the fill with the
    /// greatest key.
    pub fn estimated_price(&self) -> Option<Decimal> {
        let evidence = self.evidence();
        let valuation_price = self.valuation.as_ref().map(|valuation| valuation.price);
        let limit_price = evidence.terms.as_ref().and_then(|(_, terms)| terms.price);
        let fill_price = evidence.fills.iter().next_back().map(|(_, fill)| fill.price);
        valuation_price.or(limit_price).or(fill_price)
    }

    /// Returns the quantity that was reported as filled, has no fills, and is booked in their place.
    fn booked_missing(&self, joined: &Evidence) -> Decimal {
        // Missing fills are awaited until an operator gives up on them, or the order can keep no more.
        if self.resolution.is_none() && joined.fills.overflow.is_none() {
            return Decimal::ZERO;
        }

        // A bot's report of the filled quantity counts only for an order that a bot has sent.
        let evidence = if self.is_sent_by(Sender::Bot) { joined } else { &self.venue };
        evidence.filled_ever().saturating_minus(joined.fills.traded()).max(Decimal::ZERO)
    }
}

/// Returns the traded quantity less the busted one. It is negative if more was busted than traded.
fn net_quantity(fills: &Fills) -> Decimal {
    fills.traded().saturating_minus(fills.busted())
}
