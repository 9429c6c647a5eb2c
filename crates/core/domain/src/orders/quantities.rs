//! Quantities of an order: what is ordered, what is filled, and what may still be filled.
//!
//! The terms that the venue reports count before the bot's intent, because they are what is traded. An
//! amendment overrides them until the venue reports newer ones.

use crate::Decimal;
use crate::orders::amendment::Size;
use crate::orders::evidence::Evidence;
use crate::orders::intent::{Intent, Side};
use crate::orders::order::Order;
use crate::orders::status;

impl Order {
    /// Returns the quantity that completes the order; `None` if it is unknown, or if only the venue can
    /// complete the order.
    ///
    /// While an amendment is pending this is the greater of both sizes, so that limits hold.
    pub fn quantity(&self, evidence: &Evidence) -> Option<Decimal> {
        if self.intent().is_some_and(Intent::has_open_size) {
            return None;
        }

        let (present, _) = self.quantity_and_price(evidence);
        let requested = self.amendment_pending_in(evidence).map(|amendment| amendment.asked.quantity);
        present.max(requested)
    }

    /// Returns the present quantity and limit price, without a pending amendment; `None` unless both are
    /// known.
    pub fn size(&self) -> Option<Size> {
        let (quantity, price) = self.quantity_and_price(&self.evidence());
        Some(Size { quantity: quantity?, price: price? })
    }

    /// Returns the quantity and the limit price, each from the first source that has it: the last amendment,
    /// the venue's terms, the intent.
    fn quantity_and_price(&self, evidence: &Evidence) -> (Option<Decimal>, Option<Decimal>) {
        if let Some(size) = self.amendment.as_ref().and_then(|amendment| amendment.size_over(evidence)) {
            return (Some(size.quantity), Some(size.price));
        }

        let terms = evidence.terms.as_ref().map(|(_, terms)| terms);
        let quantity = terms.and_then(|terms| terms.quantity).filter(|quantity| quantity.is_positive());
        let price = terms.and_then(|terms| terms.price);

        let intent = self.intent();
        let intended_quantity = intent.map(|intent| intent.quantity);
        let intended_price = intent.and_then(|intent| intent.price);
        (quantity.or(intended_quantity), price.or(intended_price))
    }

    /// Returns the greatest quantity that the intent or its last amendment has asked for.
    pub(super) fn greatest_ordered(&self) -> Option<Decimal> {
        let amended =
            self.amendment.as_ref().map(|amendment| amendment.before.quantity.max(amendment.asked.quantity));
        self.intent().map(|intent| intent.quantity).max(amended)
    }

    /// Returns the quantity that may still be filled. Until the venue reports the order as closed, or it is
    /// denied, that is all that is not filled; `None` if the quantity is unknown.
    pub fn open_quantity(&self) -> Option<Decimal> {
        if status::end(self, &self.venue).is_some() {
            return Some(Decimal::ZERO);
        }

        // If the venue chooses the quantity, the intent has only an estimate, or zero.
        let evidence = self.evidence();
        let estimate = self.intent().map(|intent| intent.quantity);
        let quantity = self.quantity(&evidence).or(estimate)?;

        Some(quantity.saturating_minus(evidence.filled()).max(Decimal::ZERO))
    }

    /// Returns the unfilled quantity of an order whose authorised cancel only an untrusted bot has confirmed.
    pub(crate) fn unconfirmed_cancel(&self) -> Option<Decimal> {
        let is_single = self.list().is_none() && self.first_alternative().is_none();
        let is_confirmed_by_bot = self.hints.ends.canceled && !self.cancels.is_empty();
        if is_single && is_confirmed_by_bot { self.open_quantity() } else { None }
    }

    /// Returns the filled quantity less busted trades, by the reports of the venue and of bots.
    pub fn filled_quantity(&self) -> Decimal {
        self.evidence().filled()
    }

    /// Returns the change of the position: above zero is bought. `None` if the side is unknown.
    pub fn net_filled(&self) -> Option<Decimal> {
        let filled = self.filled_quantity();
        Some(match self.side()? {
            Side::Buy => filled,
            Side::Sell => filled.negated(),
        })
    }

    /// Returns the average price of the known fills; `None` without any.
    pub fn average_price(&self) -> Option<Decimal> {
        self.evidence().fills.average_price()
    }
}
