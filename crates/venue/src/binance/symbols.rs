//! The rules of symbols (`exchangeInfo`): public data, which needs no API key.
//!
//! The rules are a symbol's status, its tick and step sizes, and its limits on quantity and notional; Binance calls most of them
//! *filters*. A symbol that Binance does not know must never hide the others.

use std::collections::{BTreeMap, BTreeSet};

use domain::orders::intent::OrderType;
use domain::trading::venue::Instrument;
use domain::{Decimal, Symbol};
use serde::Deserialize;

use super::queries::is_refused_with;
use super::row::Row;
use super::signature::query;
use super::transport::{Transport, parse_reply};
use crate::exchange::ReadError;
use crate::limits::SYMBOLS_NAMED_MAX;
use crate::pool::Reply;
use crate::queries::SymbolRules;

const EXCHANGE_INFO: &str = "/api/v3/exchangeInfo";

/// Codes of "Invalid symbol." and "Illegal characters found in parameter": Binance does not know the symbol.
pub(super) const NO_SUCH_SYMBOL: [i64; 2] = [-1121, -1100];

#[derive(Deserialize)]
struct ExchangeInfo {
    symbols: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SymbolMessage {
    symbol: String,
    status: String,
    base_asset: Option<String>,
    quote_asset: Option<String>,
    #[serde(default)]
    order_types: Vec<String>,
    #[serde(default)]
    filters: Vec<Row>,
}

/// The fields of those filters that Tenure checks too. Each kind of filter has only some of them.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Filter {
    filter_type: String,
    tick_size: Option<String>,
    step_size: Option<String>,
    min_qty: Option<String>,
    max_qty: Option<String>,
    min_notional: Option<String>,
}

impl Transport {
    /// See [`Queries::symbol_rules`](crate::Queries::symbol_rules).
    pub async fn symbol_rules(
        &self,
        symbols: &BTreeSet<Symbol>,
    ) -> Result<BTreeMap<Symbol, SymbolRules>, ReadError> {
        // The permissions would be most of the answer.
        let brief = [("showPermissionSets", "false".to_owned())];
        let info: ExchangeInfo = parse_reply(&self.get_for_symbols(EXCHANGE_INFO, symbols, &brief).await?)?;

        // The answer may list all symbols of the exchange, also some with names that Tenure cannot have.
        let mut rules = BTreeMap::new();
        for row in &info.symbols {
            let Ok(message) = row.parse::<SymbolMessage>() else { continue };
            let Ok(symbol) = message.symbol.parse::<Symbol>() else { continue };
            if symbols.is_empty() || symbols.contains(&symbol) {
                rules.insert(symbol, message.rules());
            }
        }
        Ok(rules)
    }

    /// Queries public data of some symbols. Queries that of all if they are many, or if Binance does not know one of them.
    pub(super) async fn get_for_symbols(
        &self,
        path: &str,
        symbols: &BTreeSet<Symbol>,
        parameters: &[(&str, String)],
    ) -> Result<Reply, ReadError> {
        if (1..=SYMBOLS_NAMED_MAX).contains(&symbols.len()) {
            let names: Vec<&str> = symbols.iter().map(Symbol::as_str).collect();
            let names = ("symbols", serde_json::to_string(&names).expect("names are texts"));
            let named = [parameters, &[names]].concat();

            // One unknown symbol makes Binance refuse the whole request.
            let reply = self.get(path, &|| Ok(query(&named)), None).await?;
            if !is_refused_with(&reply, &NO_SUCH_SYMBOL) {
                return Ok(reply);
            }
        }

        self.get(path, &|| Ok(query(parameters)), None).await
    }
}

impl SymbolMessage {
    fn rules(&self) -> SymbolRules {
        let halted = (self.status != "TRADING").then(|| self.status.clone());
        SymbolRules { halted, instrument: self.instrument() }
    }

    /// Returns the assets and the limits of the symbol; `None` if one that Tenure needs is missing or switched off.
    fn instrument(&self) -> Option<Instrument> {
        let filters: Vec<Filter> = self.filters.iter().filter_map(|row| row.parse().ok()).collect();
        let price = filters.iter().find(|filter| filter.filter_type == "PRICE_FILTER")?;
        let lot = filters.iter().find(|filter| filter.filter_type == "LOT_SIZE")?;

        // A symbol has the filter NOTIONAL, MIN_NOTIONAL, both or none. The strictest holds.
        let notional_min = filters.iter().filter_map(|filter| positive(&filter.min_notional)).max();

        Some(Instrument {
            base: self.base_asset.as_ref()?.parse().ok()?,
            quote: self.quote_asset.as_ref()?.parse().ok()?,
            tick: positive(&price.tick_size)?,
            step: positive(&lot.step_size)?,
            quantity_min: positive(&lot.min_qty).or(positive(&lot.step_size))?,
            quantity_max: positive(&lot.max_qty)?,
            notional_min: notional_min.unwrap_or_default(),
            order_types: OrderType::ALL.into_iter().filter(|order_type| self.offers(*order_type)).collect(),
            reference_price: None,
            contract_size: Decimal::ONE,
        })
    }

    fn offers(&self, order_type: OrderType) -> bool {
        self.order_types.iter().any(|name| name == order_type.as_str())
    }
}

/// Parses a number without the zeros that Binance appends; `None` for 0, which switches a rule off.
fn positive(text: &Option<String>) -> Option<Decimal> {
    let text = text.as_deref()?;
    let text = if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text };
    text.parse().ok().filter(|number: &Decimal| number.is_positive())
}
