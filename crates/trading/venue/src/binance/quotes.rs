//! The prices from which a drill chooses its own: public data, which needs no API key.
//!
//! A *drill* is a command with which an operator tests an exchange by orders of its own.

use domain::{Decimal, Symbol};
use serde::Deserialize;
use serde_json::Value;

use super::number::Number;
use super::row::Row;
use super::transport::{Transport, invalid_answer};
use crate::adapter::Quotes;
use crate::exchange::ReadError;

/// The answer of `exchangeInfo`, with the rules of each symbol.
#[derive(Deserialize)]
pub(super) struct ExchangeInfo {
    symbols: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SymbolMessage {
    #[serde(default)]
    oco_allowed: bool,
    #[serde(default)]
    filters: Vec<Value>,
}

impl ExchangeInfo {
    /// Returns the range of prices that the symbol's filters allow, without prices of the book. `centre` is
    /// the price to which the filters refer. Without it there are no limits.
    pub(super) fn limits(&self, symbol: &Symbol, centre: Option<Decimal>) -> Result<Quotes, ReadError> {
        let is_wanted = |row: &&Row| row.field::<String>("symbol").as_deref() == Some(symbol.as_str());
        let row =
            self.symbols.iter().find(is_wanted).ok_or_else(|| invalid_answer("the symbol is not listed"))?;
        let rules: SymbolMessage = row.parse().map_err(|_| row.unreadable())?;
        Ok(rules.limits(centre))
    }
}

/// Adds the last price and the best prices to the `limits` of a symbol. Call it last: the book changes
/// fastest.
pub(super) async fn with_book(
    transport: &Transport,
    [last_path, book_path]: [&str; 2],
    symbol: &Symbol,
    limits: Quotes,
) -> Result<Quotes, ReadError> {
    let of_symbol = [("symbol", symbol.to_string())];
    let last: Value = transport.read(last_path, &of_symbol).await?;
    let book: Value = transport.read(book_path, &of_symbol).await?;
    Ok(Quotes {
        bid: positive(&book["bidPrice"]),
        ask: positive(&book["askPrice"]),
        last: positive(&last["price"]),
        ..limits
    })
}

impl SymbolMessage {
    /// Returns the limits of the filters `PERCENT_PRICE` and `PERCENT_PRICE_BY_SIDE` around a price. The
    /// strictest holds.
    fn limits(&self, centre: Option<Decimal>) -> Quotes {
        // A filter states each limit as a multiple of the centre. The two filters have different names for
        // it.
        let prices = |names: [&str; 2]| {
            let multipliers =
                self.filters.iter().flat_map(|filter| names.map(|name| positive(&filter[name])));
            Vec::from_iter(multipliers.filter_map(|multiplier| centre?.times(multiplier?)))
        };
        Quotes {
            buy_price_min: prices(["multiplierDown", "bidMultiplierDown"]).into_iter().max(),
            buy_price_max: prices(["multiplierUp", "bidMultiplierUp"]).into_iter().min(),
            sell_price_min: prices(["multiplierDown", "askMultiplierDown"]).into_iter().max(),
            has_oco: self.oco_allowed,
            ..Quotes::default()
        }
    }
}

/// Parses a number; `None` for 0, which stands for an empty side of the book or a rule that is off.
pub(super) fn positive(field: &Value) -> Option<Decimal> {
    Decimal::exact(&Number::deserialize(field).ok()?).ok().filter(|number| number.is_positive())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn strictest_percent_filter_holds() {
        let filters = vec![
            json!({"filterType": "PERCENT_PRICE", "multiplierUp": "1.5", "multiplierDown": "0.6"}),
            json!({"filterType": "PERCENT_PRICE_BY_SIDE", "bidMultiplierUp": "1.1", "bidMultiplierDown": "0.4",
                "askMultiplierUp": "3", "askMultiplierDown": "0.9"}),
            json!({"filterType": "MAX_NUM_ORDERS", "maxNumOrders": 9}),
        ];
        let rules = SymbolMessage { oco_allowed: false, filters };
        let limits = rules.limits(Some(Decimal::from(200)));
        // The strictest multipliers of 200 are 0.6, 1.1 and 0.9.
        let found = [limits.buy_price_min, limits.buy_price_max, limits.sell_price_min];
        assert_eq!(found, [120, 220, 180].map(|price| Some(Decimal::from(price))));
        assert_eq!(rules.limits(None), Quotes::default());
    }
}
