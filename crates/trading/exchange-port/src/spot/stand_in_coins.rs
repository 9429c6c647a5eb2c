//! Shows the coins that the cluster's own stops lock as free.
//!
//! A bot sells no more than its free balance, and does not know such a stop. The stop gives way to the bot's
//! next stop or sale, so for the bot those coins are free.

use std::collections::BTreeMap;
use std::sync::Arc;

use rust_decimal::Decimal;
use serde_json::Value;
use venue::Adapter;

use super::own_coins::Fields;
use crate::Port;
use crate::order::{Order, decimal};

/// The quantity that the cluster's stops for a strategy lock, by asset.
#[derive(Default)]
pub(crate) struct StandInCoins(BTreeMap<String, Decimal>);

impl StandInCoins {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Moves these coins from the locked to the free amount in a JSON list of balances.
    pub(super) fn show_as_free(&self, rows: &mut Value, [asset, free, locked]: Fields) {
        for row in rows.as_array_mut().into_iter().flatten() {
            let Some(quantity) = row[asset].as_str().and_then(|asset| self.0.get(asset)) else { continue };
            let [was_free, was_locked] =
                [free, locked].map(|field| decimal(row[field].as_str().unwrap_or_default()));

            // The balance can be from before the stop.
            let freed = was_locked.min(*quantity);
            row[free] = format!("{:.8}", was_free + freed).into();
            row[locked] = format!("{:.8}", was_locked - freed).into();
        }
    }
}

impl Port {
    /// Returns none on futures, where a stop locks nothing.
    pub(crate) fn stand_in_coins(&self) -> StandInCoins {
        let mut coins = StandInCoins::default();
        if self.dialect.adapter != Adapter::BinanceSpot {
            return coins;
        }

        let is_own_stop = |order: &&Arc<Order>| {
            order.is_closing && !order.is_beside_exit && order.terms.has_trigger() && order.stage.is_placed()
        };
        for stop in self.view.unclosed().iter().filter(is_own_stop) {
            if let Some(instrument) = self.last_desk().rules.get(&stop.terms.symbol) {
                *coins.0.entry(instrument.base.clone()).or_default() +=
                    stop.terms.quantity - stop.executed().quantity;
            }
        }
        coins
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_locked_coins_become_free() {
        let coins = StandInCoins([("BTC".into(), decimal("2")), ("ETH".into(), decimal("2"))].into());
        let row = |asset, free, locked| json!({"a": asset, "f": free, "l": locked});
        let mut rows = json!([row("BTC", "1", "3"), row("ETH", "2", "0"), row("USDT", "5", "7")]);

        coins.show_as_free(&mut rows, ["a", "f", "l"]);
        let expected = [
            row("BTC", "3.00000000", "1.00000000"),
            row("ETH", "2.00000000", "0.00000000"),
            row("USDT", "5", "7"),
        ];
        assert_eq!(rows, json!(expected));
    }
}
