//! The rules of symbols (`exchangeInfo`): public data, which needs no API key.
//!
//! The rules are a symbol's status, its tick and step sizes, and its limits on quantity and notional; Binance
//! calls most of them *filters*. A symbol that Binance does not know must never hide the others.

use std::collections::{BTreeMap, BTreeSet};

use domain::orders::intent::OrderType;
use domain::trading::venue::{Instrument, Market};
use domain::{Decimal, Symbol};
use serde::Deserialize;
use serde_json::Value;

use super::number::Number;
use super::row::Row;
use crate::queries::SymbolRules;

/// The answer of `exchangeInfo`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExchangeInfo {
    #[serde(default)]
    pub(super) rate_limits: Value,
    symbols: Vec<Row>,
}

/// A row in its list of symbols.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SymbolMessage {
    symbol: String,
    status: String,
    base_asset: Option<String>,
    pub(super) quote_asset: Option<String>,
    #[serde(default)]
    order_types: Vec<String>,
    #[serde(default)]
    filters: Vec<Row>,
    /// Only a contract has this field and the next two.
    pub(super) contract_type: Option<String>,
    pub(super) margin_asset: Option<String>,
    #[serde(default)]
    pub(super) time_in_force: Vec<String>,
}

/// The fields of those filters that Tenure checks too. Each kind of filter has only some of them.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Filter {
    filter_type: String,
    tick_size: Option<Number>,
    step_size: Option<Number>,
    min_qty: Option<Number>,
    max_qty: Option<Number>,
    #[serde(alias = "notional")]
    min_notional: Option<Number>,
}

impl ExchangeInfo {
    /// Returns the rules of those `symbols` that the exchange lists; of all listed ones if `symbols` is
    /// empty. `rules` converts one row, as its market requires.
    pub(super) fn rules(
        &self,
        symbols: &BTreeSet<Symbol>,
        rules: impl Fn(&SymbolMessage) -> SymbolRules,
    ) -> BTreeMap<Symbol, SymbolRules> {
        // The answer may list all symbols of the exchange, also some with names that Tenure cannot have.
        let mut listed = BTreeMap::new();
        for row in &self.symbols {
            let Ok(message) = row.parse::<SymbolMessage>() else { continue };
            let Ok(symbol) = message.symbol.parse::<Symbol>() else { continue };
            if symbols.is_empty() || symbols.contains(&symbol) {
                listed.insert(symbol, rules(&message));
            }
        }
        listed
    }
}

impl SymbolMessage {
    /// Returns the rules of a symbol that Tenure supports. `offers` returns whether it has an order type.
    pub(super) fn rules(&self, market: Market, offers: impl Fn(OrderType) -> bool) -> SymbolRules {
        let filters: Vec<Filter> = self.filters.iter().filter_map(|row| row.parse().ok()).collect();
        let market_lot = filters.iter().find(|filter| filter.filter_type == "MARKET_LOT_SIZE");
        SymbolRules {
            halted: (self.status != "TRADING").then(|| self.status.clone()),
            instrument: self.instrument(&filters, market, offers),
            market_quantity_max: market_lot.and_then(|filter| positive(&filter.max_qty)),
            unsupported: None,
        }
    }

    /// Returns the assets and the limits of the symbol; `None` if one that Tenure needs is missing or
    /// switched off.
    fn instrument(
        &self,
        filters: &[Filter],
        market: Market,
        offers: impl Fn(OrderType) -> bool,
    ) -> Option<Instrument> {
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
            order_types: OrderType::ALL.into_iter().filter(|order_type| offers(*order_type)).collect(),
            reference_price: None,
            contract_size: Decimal::ONE,
            market,
        })
    }

    /// Returns whether the symbol has the order type of this name.
    pub(super) fn lists_type(&self, name: &str) -> bool {
        self.order_types.iter().any(|listed| listed == name)
    }
}

/// Parses a number without the zeros that Binance appends; `None` for 0, which switches a rule off.
fn positive(text: &Option<Number>) -> Option<Decimal> {
    let text = text.as_deref()?;
    let text = if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text };
    text.parse().ok().filter(|number: &Decimal| number.is_positive())
}
