//! The rules of symbols (`exchangeInfo`): public data, which needs no API key.
//!
//! The controller compares them with the desk, and `tenure desk symbols` prints them. A symbol that Binance does not know hides
//! none of the others.

use std::collections::{BTreeMap, BTreeSet};

use domain::orders::intent::OrderType;
use domain::trading::venue::Instrument;
use domain::{Decimal, Symbol};
use serde::Deserialize;

use super::queries::is_refused_with;
use super::signature::query;
use super::transport::{Transport, read};
use crate::exchange::ReadError;
use crate::limits::SYMBOLS_NAMED_MAX;
use crate::pool::Reply;
use crate::queries::SymbolRules;

const EXCHANGE_INFO: &str = "/api/v3/exchangeInfo";

/// Codes of "Invalid symbol." and "Illegal characters found in parameter": Binance does not know the symbol.
pub(super) const NO_SUCH_SYMBOL: [i64; 2] = [-1121, -1100];

#[derive(Deserialize)]
struct ExchangeInfo {
    symbols: Vec<SymbolMessage>,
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
    filters: Vec<Filter>,
}

/// The fields of those filters that a desk has too.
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
        let info: ExchangeInfo = read(&self.ask_about(EXCHANGE_INFO, symbols, &brief).await?)?;
        let rules = info.symbols.iter().filter_map(|it| Some((it.symbol.parse().ok()?, it.rules())));
        Ok(rules.filter(|(symbol, _)| symbols.is_empty() || symbols.contains(symbol)).collect())
    }

    /// Queries public data of some symbols. Queries that of all if they are many, or if Binance does not know one of them.
    pub(super) async fn ask_about(
        &self,
        path: &str,
        symbols: &BTreeSet<Symbol>,
        parameters: &[(&str, String)],
    ) -> Result<Reply, ReadError> {
        if (1..=SYMBOLS_NAMED_MAX).contains(&symbols.len()) {
            let names: Vec<&str> = symbols.iter().map(Symbol::as_str).collect();
            let names = ("symbols", serde_json::to_string(&names).expect("names are texts"));
            let named = [parameters, &[names]].concat();
            let reply = self.ask(path, &|| Ok(query(&named)), None).await?;
            if !is_refused_with(&reply, &NO_SUCH_SYMBOL) {
                return Ok(reply);
            }
        }
        self.ask(path, &|| Ok(query(parameters)), None).await
    }
}

impl SymbolMessage {
    fn rules(&self) -> SymbolRules {
        let halted = (self.status != "TRADING").then(|| self.status.clone());
        SymbolRules { halted, instrument: self.instrument() }
    }

    fn instrument(&self) -> Option<Instrument> {
        let filter = |name: &str| self.filters.iter().find(|filter| filter.filter_type == name);
        let (price, lot) = (filter("PRICE_FILTER")?, filter("LOT_SIZE")?);
        let is_offered = |it: &OrderType| self.order_types.iter().any(|name| name == it.as_str());
        Some(Instrument {
            base: self.base_asset.as_ref()?.parse().ok()?,
            quote: self.quote_asset.as_ref()?.parse().ok()?,
            tick: positive(&price.tick_size)?,
            step: positive(&lot.step_size)?,
            quantity_min: positive(&lot.min_qty).or(positive(&lot.step_size))?,
            quantity_max: positive(&lot.max_qty)?,
            // A symbol has the filter NOTIONAL, MIN_NOTIONAL, both or none.
            notional_min: self
                .filters
                .iter()
                .filter_map(|it| positive(&it.min_notional))
                .max()
                .unwrap_or_default(),
            order_types: OrderType::ALL.into_iter().filter(is_offered).collect(),
            reference_price: None,
            contract_size: Decimal::ONE,
        })
    }
}

/// Parses a number without the zeros that Binance appends; `None` for 0, which switches a rule off.
fn positive(text: &Option<String>) -> Option<Decimal> {
    let text = text.as_deref()?;
    let text = if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text };
    text.parse().ok().filter(|number: &Decimal| number.is_positive())
}
