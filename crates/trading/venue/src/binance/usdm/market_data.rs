//! The rules and the prices of contracts: public data, which needs no API key.
//!
//! Positions are valued and liquidated at the mark price, so the last price must never stand in for it.

use std::collections::{BTreeMap, BTreeSet};

use domain::orders::intent::OrderType;
use domain::trading::venue::Market;
use domain::{Decimal, Symbol};
use futures_util::future::try_join_all;
use serde_json::Value;

use super::errors::NO_SUCH_SYMBOL;
use super::placement::{POST_ONLY, type_name};
use crate::adapter::Quotes;
use crate::binance::number::Number;
use crate::binance::quotes::{self, with_book};
use crate::binance::refusal::is_refused_with;
use crate::binance::row::Row;
use crate::binance::symbols::{ExchangeInfo, SymbolMessage};
use crate::binance::transport::Transport;
use crate::exchange::{Prices, ReadError};
use crate::limits::MARK_PRICE_QUERIES_MAX;
use crate::queries::SymbolRules;

const EXCHANGE_INFO: &str = "/fapi/v1/exchangeInfo";
const MARK_PRICES: &str = "/fapi/v1/premiumIndex";
const LAST_PRICE: &str = "/fapi/v2/ticker/price";
const BOOK: &str = "/fapi/v1/ticker/bookTicker";

/// "Invalid symbol status.": the contract is delivered or not listed yet, and has no mark price.
const NOT_TRADING: i64 = -1122;

/// See [`Queries::symbol_rules`](crate::Queries::symbol_rules). The query cannot name symbols.
pub(super) async fn read_rules(
    transport: &Transport,
    symbols: &BTreeSet<Symbol>,
) -> Result<BTreeMap<Symbol, SymbolRules>, ReadError> {
    let info: ExchangeInfo = transport.read(EXCHANGE_INFO, &[]).await?;
    transport.weight.learn_limit(&info.rate_limits);
    Ok(info.rules(symbols, rules))
}

/// Converts the rules of a contract. One that Tenure cannot trade gets the reason instead of its limits.
fn rules(symbol: &SymbolMessage) -> SymbolRules {
    // Futures have no type for post-only orders: such an order is a limit order with a time in force of its
    // own.
    let has_post_only = symbol.time_in_force.iter().any(|name| name == POST_ONLY);
    let offers = |order_type| {
        symbol.lists_type(type_name(order_type)) && (order_type != OrderType::LimitMaker || has_post_only)
    };

    let rules = symbol.rules(Market::Linear, offers);
    match unsupported(symbol) {
        Some(why) => SymbolRules { instrument: None, unsupported: Some(why), ..rules },
        None => rules,
    }
}

/// Returns the reason, for people, why Tenure cannot trade a contract; `None` if it can.
fn unsupported(symbol: &SymbolMessage) -> Option<String> {
    // Binance has several kinds of perpetuals, such as TRADIFI_PERPETUAL.
    let contract_type = symbol.contract_type.as_deref().unwrap_or_default();
    if !contract_type.contains("PERPETUAL") {
        return Some(format!("it is a dated contract ({contract_type}); only perpetuals are supported"));
    }

    // A perpetual whose margin is in its quote asset is supported, and returns `None` here.
    let margin_asset =
        symbol.margin_asset.as_ref().filter(|asset| Some(*asset) != symbol.quote_asset.as_ref())?;
    Some(format!("its margin asset {margin_asset} is not its quote asset, which is not supported"))
}

/// Returns the mark price of each of these symbols that has one.
pub(super) async fn read_mark_prices(
    transport: &Transport,
    symbols: &BTreeSet<Symbol>,
) -> Result<Prices, ReadError> {
    // The prices are dated at the start of the requests: they are at least as new as that.
    let asked_ms = transport.clock.now_ms().unwrap_or_default();

    // For a few symbols, single queries have less request weight than the list of all.
    let rows: Vec<Row> = if symbols.len() > MARK_PRICE_QUERIES_MAX {
        transport.read(MARK_PRICES, &[]).await?
    } else {
        let found = try_join_all(symbols.iter().map(|symbol| mark_row(transport, symbol))).await?;
        found.into_iter().flatten().collect()
    };

    let prices = rows.iter().filter_map(mark_price).filter(|(symbol, _)| symbols.contains(symbol));
    Ok(Prices { asked_ms, by_symbol: prices.collect() })
}

/// Queries the mark price of one symbol; `None` if it has none.
async fn mark_row(transport: &Transport, symbol: &Symbol) -> Result<Option<Row>, ReadError> {
    let reply = transport.get_public(MARK_PRICES, &[("symbol", symbol.to_string())]).await?;
    if is_refused_with(&reply, &[NO_SUCH_SYMBOL, NOT_TRADING]) {
        return Ok(None);
    }
    transport.parse(&reply).map(Some)
}

/// Returns the symbol and the mark price in a row; `None` if it cannot be parsed, or if the price is not
/// above zero.
fn mark_price(row: &Row) -> Option<(Symbol, Decimal)> {
    let price: Decimal = row.field::<Number>("markPrice")?.parse().ok()?;
    let symbol = row.field::<String>("symbol")?.parse().ok()?;
    price.is_positive().then_some((symbol, price))
}

/// See [`Venue::quotes`](crate::Venue::quotes). The filters refer to the mark price.
pub(super) async fn read_quotes(transport: &Transport, symbol: &Symbol) -> Result<Quotes, ReadError> {
    let info: quotes::ExchangeInfo = transport.read(EXCHANGE_INFO, &[]).await?;
    let mark: Value = transport.read(MARK_PRICES, &[("symbol", symbol.to_string())]).await?;

    let limits = info.limits(symbol, quotes::positive(&mark["markPrice"]))?;
    with_book(transport, [LAST_PRICE, BOOK], symbol, limits).await
}
