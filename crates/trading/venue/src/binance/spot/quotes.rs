//! The present prices of a symbol at Binance Spot, and the range that its filters allow.

use domain::Symbol;
use serde_json::Value;

use super::price::PRICES;
use super::symbols::EXCHANGE_INFO;
use crate::adapter::Quotes;
use crate::binance::quotes::{ExchangeInfo, positive, with_book};
use crate::binance::signature::query;
use crate::binance::transport::Transport;
use crate::exchange::ReadError;

const REFERENCE_PRICE: &str = "/api/v3/referencePrice";
const AVERAGE_PRICE: &str = "/api/v3/avgPrice";
const BOOK: &str = "/api/v3/ticker/bookTicker";

/// See [`Venue::quotes`](crate::Venue::quotes).
pub(super) async fn read_quotes(transport: &Transport, symbol: &Symbol) -> Result<Quotes, ReadError> {
    let of_symbol = [("symbol", symbol.to_string())];
    let info: ExchangeInfo = transport.read(EXCHANGE_INFO, &of_symbol).await?;

    // The filters refer to the reference price, and to the average price if the symbol has none.
    // `read_public` also returns an error's body, which then has no price. `false` asks for no compression.
    let reference = transport.read_public(REFERENCE_PRICE, &query(&of_symbol), false).await?;
    let reference: Value = serde_json::from_slice(&reference.body).unwrap_or_default();
    let average: Value = transport.read(AVERAGE_PRICE, &of_symbol).await?;
    let centre = positive(&reference["referencePrice"]).or(positive(&average["price"]));

    with_book(transport, [PRICES, BOOK], symbol, info.limits(symbol, centre)?).await
}
