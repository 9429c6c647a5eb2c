//! Conversions of market prices.

use std::collections::BTreeMap;

use domain::trading::MarketPrice;
use domain::trading::command::TradingAction;
use domain::trading::counters::LastTrade;
use domain::{AccountId, Decimal, Symbol, VenueId};
use lean_string::ToLeanString;

use crate::order::{decimal_of, decimal_text, parse_stored};
use crate::stored::{Stored, stored_map};
use crate::{DecodeError, log};

/// Decodes the command that records the price of one symbol.
pub(crate) fn action_of(message: log::MarketPrice) -> Result<TradingAction, DecodeError> {
    let log::MarketPrice { venue, symbol, price, venue_ms } = message;
    Ok(TradingAction::RecordPrice {
        venue: parse_stored("MarketPrice.venue", &venue)?,
        symbol: parse_stored("MarketPrice.symbol", &symbol)?,
        price: MarketPrice { price: decimal_of("MarketPrice.price", &price)?, venue_ms },
    })
}

/// Encodes the price of one symbol. A command and a row of a snapshot use the same message.
pub(crate) fn message(venue: &VenueId, symbol: &Symbol, price: &MarketPrice) -> log::MarketPrice {
    let MarketPrice { price, venue_ms } = price;
    log::MarketPrice {
        venue: venue.to_lean_string(),
        symbol: symbol.to_lean_string(),
        price: decimal_text(price),
        venue_ms: *venue_ms,
    }
}

/// Encodes the command that records the prices of several symbols, all read at the time `venue_ms` of the
/// venue.
pub(crate) fn reading(
    venue: &VenueId,
    venue_ms: i64,
    prices: &BTreeMap<Symbol, Decimal>,
) -> log::RecordPrices {
    log::RecordPrices { venue: venue.to_lean_string(), venue_ms, prices: prices.store() }
}

/// Decodes the command that records the prices of several symbols.
pub(crate) fn reading_of(reading: log::RecordPrices) -> Result<TradingAction, DecodeError> {
    let log::RecordPrices { venue, venue_ms, prices } = reading;
    Ok(TradingAction::RecordPrices {
        venue: parse_stored("RecordPrices.venue", &venue)?,
        venue_ms,
        prices: Stored::load("RecordPrices.prices", prices)?,
    })
}

stored_map! {
    (VenueId, Symbol) => MarketPrice as log::MarketPrice { venue, symbol => { price, venue_ms } }
    Symbol => Decimal as log::SymbolPrice { symbol => price }
    (VenueId, Symbol) => LastTrade as log::LastTradeRow { venue, symbol => { venue_ms, trade, price } }
    // A trade that a trusted bot has reported counts only for the bot's account.
    (AccountId, Symbol) => LastTrade as log::ReportedTradeRow {
        account, symbol => { venue_ms, trade, price }
    }
}
