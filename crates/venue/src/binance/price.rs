//! Last market prices: public data, which needs no API key.
//!
//! The controller reads them for the limits on prices and notionals. If Binance does not know one of the symbols, the adapter
//! reads all prices instead, so that the other symbols still get theirs. After a failed read the limits use the last known
//! prices.

use std::collections::BTreeSet;

use domain::Symbol;

use super::message::PriceMessage;
use super::transport::{Transport, read};
use crate::exchange::{Prices, ReadError};

const PRICES: &str = "/api/v3/ticker/price";

impl Transport {
    pub(super) async fn read_prices(&self, symbols: &BTreeSet<Symbol>) -> Result<Prices, ReadError> {
        let reply = self.ask_about(PRICES, symbols, &[]).await?;
        let answered_ms = self.clock.now_ms().unwrap_or_default();
        let asked_ms = answered_ms.saturating_sub_unsigned(reply.took.as_millis() as u64);
        let rows: Vec<PriceMessage> = read(&reply)?;
        let prices = rows.iter().filter_map(PriceMessage::price);
        Ok(Prices { asked_ms, by_symbol: prices.filter(|(symbol, _)| symbols.contains(symbol)).collect() })
    }
}
