//! Orders by amount: the quantity with which a market buy counts when it names only the amount that it
//! spends.
//!
//! Only the venue knows the quantity, once the order is filled. A bot's estimate can raise the one that
//! counts, but must never lower it: the bot would choose its own limit.

use crate::Decimal;
use crate::orders::intent::Intent;
use crate::trading::risk_view::RiskView;

impl RiskView<'_> {
    /// Returns the intent with the quantity that counts. Only that of an order by amount changes. It stays
    /// zero if there is neither a price nor an estimate, and the check refuses the order for that.
    pub fn sized(&self, intent: Intent, wall_ms: i64) -> Intent {
        let quantity = self.estimated_quantity(&intent, wall_ms).unwrap_or(intent.quantity);
        Intent { quantity, ..intent }
    }

    /// Returns the quantity that an order by amount may buy: the greater of its amount at the market price
    /// and the bot's estimate, raised by the collar. Returns `None` for any other order, and if there is
    /// neither a price nor an estimate.
    fn estimated_quantity(&self, intent: &Intent, wall_ms: i64) -> Option<Decimal> {
        // A negative estimate is left as it is, so that the check refuses the order for it.
        let amount = intent.options.quote_quantity.filter(|_| intent.quantity >= Decimal::ZERO)?;
        let instrument = self.trading.configuration.instrument_of(&intent.account, &intent.symbol)?;

        // The price can fall before the order arrives. The tightest collar says how far the desk expects it
        // to move.
        let collar_bps = self.limits(intent).filter_map(|(_, limits)| limits.price_collar_bps).min();
        let with_collar = |number: Decimal| number.basis_points(10_000 + u64::from(collar_bps.unwrap_or(0)));

        // The division comes last, so that its rounding cannot cost a step.
        let market = self.trading.account_price(&intent.account, &intent.symbol, wall_ms);
        let unit_price = market.and_then(|market| market.price.times(instrument.contract_size));
        let at_market = unit_price.and_then(|price| with_collar(amount)?.divided_by(price));

        let by_bot = with_collar(intent.quantity);
        let greatest = at_market.max(by_bot).filter(|quantity| quantity.is_positive())?;

        // The venue buys whole steps, and at least one.
        Some(greatest.rounded_down_to(instrument.step).max(instrument.step).shortest())
    }
}
