//! Last market prices: public data, which needs no API key.
//!
//! The limits on prices and notionals need them. If Binance does not know one of the symbols, all prices are
//! read instead, so that the other symbols still get theirs.

use std::collections::BTreeSet;

use domain::Symbol;

use super::message::PriceMessage;
use super::symbols::get_for_symbols;
use crate::binance::row::Row;
use crate::binance::transport::Transport;
use crate::exchange::{Prices, ReadError};

pub(super) const PRICES: &str = "/api/v3/ticker/price";

/// Returns the last price of each of these symbols that has one.
pub(super) async fn read_prices(
    transport: &Transport,
    symbols: &BTreeSet<Symbol>,
) -> Result<Prices, ReadError> {
    let reply = get_for_symbols(transport, PRICES, symbols, &[]).await?;

    // The prices are dated at the start of the request: they are at least as new as that.
    let answered_ms = transport.clock.now_ms().unwrap_or_default();
    let asked_ms = reply.sent_ms(answered_ms);

    // The answer may list all symbols of the exchange.
    let rows: Vec<Row> = transport.parse(&reply)?;
    let prices = rows.iter().filter_map(|row| row.parse::<PriceMessage>().ok()?.price());
    Ok(Prices { asked_ms, by_symbol: prices.filter(|(symbol, _)| symbols.contains(symbol)).collect() })
}
