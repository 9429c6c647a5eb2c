//! The query for the rules of Spot's symbols. A symbol that Binance does not know must never hide the others.

use std::collections::{BTreeMap, BTreeSet};

use domain::Symbol;
use domain::trading::venue::Market;

use super::errors::NO_SUCH_SYMBOL;
use crate::binance::refusal::is_refused_with;
use crate::binance::symbols::ExchangeInfo;
use crate::binance::transport::Transport;
use crate::exchange::ReadError;
use crate::limits::SYMBOLS_NAMED_MAX;
use crate::pool::Reply;
use crate::queries::SymbolRules;

pub(super) const EXCHANGE_INFO: &str = "/api/v3/exchangeInfo";

/// See [`Queries::symbol_rules`](crate::Queries::symbol_rules).
pub(super) async fn read_rules(
    transport: &Transport,
    symbols: &BTreeSet<Symbol>,
) -> Result<BTreeMap<Symbol, SymbolRules>, ReadError> {
    // The permissions would be most of the answer.
    let brief = [("showPermissionSets", "false".to_owned())];
    let reply = get_for_symbols(transport, EXCHANGE_INFO, symbols, &brief).await?;

    let info: ExchangeInfo = transport.parse(&reply)?;

    // Spot has the same names for order types as Tenure.
    Ok(info.rules(symbols, |symbol| {
        symbol.rules(Market::Spot, |order_type| symbol.lists_type(order_type.as_str()))
    }))
}

/// Queries public data of some symbols. Queries that of all if they are many, or if Binance does not know one
/// of them.
pub(super) async fn get_for_symbols(
    transport: &Transport,
    path: &str,
    symbols: &BTreeSet<Symbol>,
    parameters: &[(&str, String)],
) -> Result<Reply, ReadError> {
    if (1..=SYMBOLS_NAMED_MAX).contains(&symbols.len()) {
        let names: Vec<&str> = symbols.iter().map(Symbol::as_str).collect();
        let names = ("symbols", serde_json::to_string(&names).expect("names are texts"));
        let named = [parameters, &[names]].concat();

        // One unknown symbol makes Binance refuse the whole request.
        let reply = transport.get_public(path, &named).await?;
        if !is_refused_with(&reply, &NO_SUCH_SYMBOL) {
            return Ok(reply);
        }
    }

    transport.get_public(path, parameters).await
}
