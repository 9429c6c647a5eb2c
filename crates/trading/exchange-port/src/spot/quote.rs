//! Market orders by quote quantity, which name the amount to spend or to receive ("BTC for 100 USDT") instead
//! of a quantity.
//!
//! A buy goes to the exchange as it is, so that the minimum notional and the whole balance work. The desk
//! counts it with a quantity that is a little too great. A sale, and a buy that this makes fail, are
//! *converted* to a quantity.

use rust_decimal::Decimal;
use tenure_client::v1::{self, Side};
use tokio::time::timeout_at;

use crate::Port;
use crate::cluster::{Deadline, configuration};
use crate::order::decimal;
use crate::params::PLACES;
use crate::placement::Placement;
use crate::public::Exchange;
use crate::refusal::Refusal;

impl Port {
    /// Completes an order that names an amount of the quote asset: with that amount and an estimate, or with
    /// a converted quantity.
    pub(crate) async fn by_amount(
        &self,
        order: v1::NewOrder,
        amount: Decimal,
        deadline: Deadline,
    ) -> Result<v1::NewOrder, Refusal> {
        if order.side() == Side::Sell {
            return self.converted(order, amount, deadline).await;
        }

        // The cluster's limits need a quantity, and the log has prices only of some symbols. So the port
        // estimates it from the book. The estimate is never zero, which would mean none.
        let price = self.best_price(&order, deadline).await?;
        let Some(estimate) = amount.checked_div(price) else { return Err(Refusal::filter("LOT_SIZE")) };
        let estimate = estimate.trunc_with_scale(PLACES).max(Decimal::new(1, PLACES));

        Ok(v1::NewOrder {
            quantity: estimate.normalize().to_string(),
            quote_quantity: Some(amount.to_string()),
            ..order
        })
    }

    /// Returns a refused buy by amount as a converted order, if the desk's check passes that. Otherwise the
    /// refusal stands.
    pub(crate) async fn converted_if_passing(
        &self,
        order: v1::NewOrder,
        placement: &Placement,
        refusal: Refusal,
    ) -> Result<v1::NewOrder, Refusal> {
        let amount = match &order.quote_quantity {
            Some(amount) if !refusal.is_temporary() => decimal(amount),
            _ => return Err(refusal),
        };

        // The check comes first, so that the log does not record a second denial.
        let checked = async {
            let converted = self.converted(order, amount, placement.deadline).await?;
            self.check(&converted, placement.deadline).await?;
            Ok(converted)
        };

        // The bot gets the first refusal, unless the second shows that a retry may help.
        checked.await.map_err(|second: Refusal| if second.is_temporary() { second } else { refusal })
    }

    /// Gives an order the quantity that an amount is worth at the best price of the book, rounded down to the
    /// symbol's step.
    async fn converted(
        &self,
        order: v1::NewOrder,
        amount: Decimal,
        deadline: Deadline,
    ) -> Result<v1::NewOrder, Refusal> {
        let step = self.quantity_step(&order.symbol, deadline).await?;
        let price = self.best_price(&order, deadline).await?;

        let Some(steps) = amount.checked_div(price.saturating_mul(step)) else {
            return Err(Refusal::filter("LOT_SIZE"));
        };
        let quantity = steps.floor().saturating_mul(step);

        // The amount is worth less than one step.
        if quantity.is_zero() {
            return Err(Refusal::filter("NOTIONAL"));
        }
        Ok(v1::NewOrder { quantity: quantity.normalize().to_string(), quote_quantity: None, ..order })
    }

    /// Reads the price at which the order would trade now from the exchange's book. Fails with a temporary
    /// error if there is none.
    async fn best_price(&self, order: &v1::NewOrder, deadline: Deadline) -> Result<Decimal, Refusal> {
        let read = book_price(&self.exchange, &order.symbol, order.side());
        if let Ok(Some(price)) = timeout_at(deadline.retry_deadline, read).await {
            return Ok(price);
        }

        // An unknown symbol has no price either, and a retry would not help. This call fails for such a
        // symbol.
        self.quantity_step(&order.symbol, deadline).await?;
        Err(Refusal::temporary("NO_PRICE", "quoteOrderQty needs the book's price, and there is none"))
    }

    /// Returns the increment of a symbol's quantities, from the cluster's present configuration.
    async fn quantity_step(&self, symbol: &str, deadline: Deadline) -> Result<Decimal, Refusal> {
        let desk = configuration(&self.client, deadline).await?;
        let Some(venue) = desk.venues.iter().find(|venue| venue.id == self.exchange.venue) else {
            return Err(Refusal::bad_symbol());
        };
        let Some(instrument) = venue.symbols.iter().find(|instrument| instrument.symbol == symbol) else {
            return Err(Refusal::bad_symbol());
        };
        Ok(decimal(&instrument.step))
    }
}

/// Returns the best price at which an order on this side would trade; `None` if the book has none, or cannot
/// be read.
async fn book_price(exchange: &Exchange, symbol: &str, side: Side) -> Option<Decimal> {
    // `false` asks for an answer without compression.
    let answer =
        exchange.read("/api/v3/ticker/bookTicker", [("symbol", symbol)].into_iter(), false).await.ok()?;
    let book: serde_json::Value = serde_json::from_slice(&answer.body).ok()?;

    let field = if side == Side::Buy { "askPrice" } else { "bidPrice" };
    let price: Decimal = book[field].as_str()?.parse().ok()?;
    (price > Decimal::ZERO).then_some(price)
}
