//! The present market of one symbol, from which a drill chooses its prices; and whether the exchange is the simulated one.
//!
//! All of it is public data, which needs no API key.

use domain::{Decimal, Symbol};
use serde::Deserialize;
use serde_json::Value;

use super::signature::query;
use super::transport::{Transport, invalid_answer, parse_reply};
use crate::exchange::ReadError;

/// The path that only the simulated exchange answers.
const SIMULATOR: &str = "/api/v3/simulator";

/// The best prices of a symbol, and the range of prices that its filters allow now. `None`: there is no such price or limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Market {
    pub bid: Option<Decimal>,
    pub ask: Option<Decimal>,
    pub last: Option<Decimal>,
    pub buy_price_min: Option<Decimal>,
    pub buy_price_max: Option<Decimal>,
    pub sell_price_min: Option<Decimal>,
    pub has_oco: bool,
}

#[derive(Deserialize)]
struct ExchangeInfo {
    symbols: Vec<SymbolMessage>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SymbolMessage {
    #[serde(default)]
    oco_allowed: bool,
    #[serde(default)]
    filters: Vec<Value>,
}

impl Transport {
    /// Returns whether the exchange states that it is simulated.
    pub async fn is_simulator(&self) -> Result<bool, ReadError> {
        let answer = self.read_public(SIMULATOR, "", false).await?;
        let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        Ok(answer.status == 200 && body["simulator"] == true)
    }

    pub async fn market(&self, symbol: &Symbol) -> Result<Market, ReadError> {
        let of_symbol = query(&[("symbol", symbol.to_string())]);
        let parameters = || Ok(of_symbol.clone());

        let info: ExchangeInfo = parse_reply(&self.get("/api/v3/exchangeInfo", &parameters, None).await?)?;
        let rules = info.symbols.first().ok_or_else(|| invalid_answer("the symbol is not listed"))?;

        // The filters refer to the reference price, and to the average price if the symbol has none.
        let reference = self.read_public("/api/v3/referencePrice", &of_symbol, false).await?;
        let reference: Value = serde_json::from_slice(&reference.body).unwrap_or_default();
        let average: Value = parse_reply(&self.get("/api/v3/avgPrice", &parameters, None).await?)?;
        let centre = positive(&reference["referencePrice"]).or(positive(&average["price"]));

        // The book comes last, because it changes fastest.
        let last: Value = parse_reply(&self.get("/api/v3/ticker/price", &parameters, None).await?)?;
        let book: Value = parse_reply(&self.get("/api/v3/ticker/bookTicker", &parameters, None).await?)?;
        Ok(Market {
            bid: positive(&book["bidPrice"]),
            ask: positive(&book["askPrice"]),
            last: positive(&last["price"]),
            ..rules.limits(centre)
        })
    }
}

impl SymbolMessage {
    /// Returns the limits of the filters `PERCENT_PRICE` and `PERCENT_PRICE_BY_SIDE` around a price. The strictest holds.
    fn limits(&self, centre: Option<Decimal>) -> Market {
        let prices = |names: [&str; 2]| {
            let multipliers =
                self.filters.iter().flat_map(|filter| names.map(|name| positive(&filter[name])));
            Vec::from_iter(multipliers.filter_map(|multiplier| centre?.times(multiplier?)))
        };
        Market {
            buy_price_min: prices(["multiplierDown", "bidMultiplierDown"]).into_iter().max(),
            buy_price_max: prices(["multiplierUp", "bidMultiplierUp"]).into_iter().min(),
            sell_price_min: prices(["multiplierDown", "askMultiplierDown"]).into_iter().max(),
            has_oco: self.oco_allowed,
            ..Market::default()
        }
    }
}

/// Parses a number; `None` for 0, which stands for an empty side of the book or a rule that is off.
fn positive(text: &Value) -> Option<Decimal> {
    Decimal::exact(text.as_str()?).ok().filter(|number| number.is_positive())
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
        let found = [limits.buy_price_min, limits.buy_price_max, limits.sell_price_min];
        assert_eq!(found, [120, 220, 180].map(|price| Some(Decimal::from(price))));
        assert_eq!(rules.limits(None), Market::default());
    }
}
