//! Conversions of market prices.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.

use std::collections::BTreeMap;

use domain::trading::command::TradingAction;
use domain::trading::counters::LastTrade;
use domain::trading::{MarketPrice, MarketPrices};
use domain::{AccountId, Decimal, Symbol, VenueId};
use lean_string::ToLeanString;

use crate::order::{decimal_of, decimal_text, parse_stored};
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

/// Decodes the command that records the price of one symbol.
pub(crate) fn action_of(message: log::MarketPrice) -> Result<TradingAction, DecodeError> {
    let ((venue, symbol), price) = price_of(message)?;
    Ok(TradingAction::RecordPrice { venue, symbol, price })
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
    let prices = prices.iter().map(|(symbol, price)| log::SymbolPrice {
        symbol: symbol.to_lean_string(),
        price: decimal_text(price),
    });
    log::RecordPrices { venue: venue.to_lean_string(), venue_ms, prices: prices.collect() }
}

/// Decodes the command that records the prices of several symbols.
pub(crate) fn reading_of(reading: log::RecordPrices) -> Result<TradingAction, DecodeError> {
    let log::RecordPrices { venue, venue_ms, prices } = reading;
    let prices = prices.into_iter().map(|log::SymbolPrice { symbol, price }| {
        Ok((parse_stored("SymbolPrice.symbol", &symbol)?, decimal_of("SymbolPrice.price", &price)?))
    });
    Ok(TradingAction::RecordPrices {
        venue: parse_stored("RecordPrices.venue", &venue)?,
        venue_ms,
        prices: ascending_map("RecordPrices.prices", prices)?,
    })
}

fn price_of(message: log::MarketPrice) -> Result<((VenueId, Symbol), MarketPrice), DecodeError> {
    let log::MarketPrice { venue, symbol, price, venue_ms } = message;
    let key = (parse_stored("MarketPrice.venue", &venue)?, parse_stored("MarketPrice.symbol", &symbol)?);
    Ok((key, MarketPrice { price: decimal_of("MarketPrice.price", &price)?, venue_ms }))
}

pub(crate) fn price_rows(prices: &MarketPrices) -> Vec<log::MarketPrice> {
    prices.0.iter().map(|((venue, symbol), price)| message(venue, symbol, price)).collect()
}

pub(crate) fn prices_of(rows: Vec<log::MarketPrice>) -> Result<MarketPrices, DecodeError> {
    Ok(MarketPrices(ascending_map("TradingRow.market_prices", rows.into_iter().map(price_of))?))
}

/// Encodes the last trade that a trusted bot has reported. It counts only for the bot's account.
pub(super) fn reported_trade_row(
    ((account, symbol), last): (&(AccountId, Symbol), &LastTrade),
) -> log::ReportedTradeRow {
    log::ReportedTradeRow {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        venue_ms: last.venue_ms,
        trade: last.trade.to_lean_string(),
        price: decimal_text(&last.price),
    }
}

pub(super) fn reported_trade_of(
    row: log::ReportedTradeRow,
) -> Result<((AccountId, Symbol), LastTrade), DecodeError> {
    let log::ReportedTradeRow { account, symbol, venue_ms, trade, price } = row;
    let key = (
        parse_stored("ReportedTradeRow.account", &account)?,
        parse_stored("ReportedTradeRow.symbol", &symbol)?,
    );
    let trade = parse_stored("ReportedTradeRow.trade", &trade)?;
    Ok((key, LastTrade { venue_ms, trade, price: decimal_of("ReportedTradeRow.price", &price)? }))
}
