//! Market orders by quote quantity, which name the amount to spend or to receive ("BTC for 100 USDT") instead of a quantity.
//!
//! The log knows only quantities, and every limit must apply, so the port converts such an order before it submits it.

use rust_decimal::Decimal;
use tokio::time::timeout_at;

use crate::Port;
use crate::cluster::{Deadline, desk};
use crate::order::decimal;
use crate::place::Placement;
use crate::refusal::Refusal;
use crate::terms::Terms;

impl Port {
    /// Returns the quantity that an amount of the quote asset is worth at the best price of the book, rounded down to the symbol's step.
    pub(crate) async fn quantity_for(
        &self,
        amount: Decimal,
        placement: &Placement,
    ) -> Result<Decimal, Refusal> {
        let Placement { terms: Terms { symbol, side, .. }, deadline, .. } = placement;
        let step = self.quantity_step(symbol, *deadline).await?;

        let best_price = timeout_at(deadline.retry_deadline, self.exchange.best_price(symbol, *side)).await;
        let Ok(Some(price)) = best_price else {
            return Err(Refusal::temporary(
                "NO_PRICE",
                "quoteOrderQty needs the book's price, and there is none",
            ));
        };

        let Some(steps) = amount.checked_div(price.saturating_mul(step)) else {
            return Err(Refusal::filter("LOT_SIZE"));
        };
        let quantity = steps.floor().saturating_mul(step);

        // The amount is worth less than one step.
        if quantity.is_zero() {
            return Err(Refusal::filter("NOTIONAL"));
        }
        Ok(quantity.normalize())
    }

    /// Returns the increment of a symbol's quantities, from the cluster's present configuration.
    async fn quantity_step(&self, symbol: &str, deadline: Deadline) -> Result<Decimal, Refusal> {
        let desk = desk(&self.client, deadline).await?;
        let Some(venue) = desk.venues.iter().find(|venue| venue.id == self.exchange.venue) else {
            return Err(Refusal::bad_symbol());
        };
        let Some(instrument) = venue.symbols.iter().find(|instrument| instrument.symbol == symbol) else {
            return Err(Refusal::bad_symbol());
        };
        Ok(decimal(&instrument.step))
    }
}
