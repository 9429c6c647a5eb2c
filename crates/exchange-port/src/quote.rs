//! Market orders by quote quantity. The log knows only quantities, and every limit must apply, so the port converts them.

use rust_decimal::Decimal;
use tokio::time::timeout_at;

use crate::Port;
use crate::cluster::desk;
use crate::order::decimal;
use crate::place::Placement;
use crate::refusal::Refusal;
use crate::terms::Terms;

impl Port {
    /// Converts an amount of the quote asset at the best price of the book, rounded down to the symbol's step.
    pub(crate) async fn quantity_for(
        &self,
        amount: Decimal,
        placement: &Placement,
    ) -> Result<Decimal, Refusal> {
        let Placement { terms: Terms { symbol, side, .. }, deadline, .. } = placement;
        let desk = desk(&self.client, *deadline).await?;
        let venue = desk.venues.iter().find(|venue| venue.id == self.exchange.venue);
        let instrument = venue.and_then(|venue| venue.symbols.iter().find(|it| it.symbol == *symbol));
        let step = decimal(&instrument.ok_or_else(Refusal::bad_symbol)?.step);
        let price =
            timeout_at(deadline.retry_deadline, self.exchange.best_price(symbol, *side)).await.ok().flatten();
        let no_price =
            || Refusal::temporary("NO_PRICE", "quoteOrderQty needs the book's price, and there is none");
        let steps = amount.checked_div(price.ok_or_else(no_price)?.saturating_mul(step));
        match steps.ok_or_else(|| Refusal::filter("LOT_SIZE"))?.floor().saturating_mul(step) {
            quantity if quantity.is_zero() => Err(Refusal::filter("NOTIONAL")),
            quantity => Ok(quantity.normalize()),
        }
    }
}
