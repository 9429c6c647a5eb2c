//! Tests the public market prices.

use std::collections::{BTreeMap, BTreeSet};

use domain::{Decimal, Symbol};
use serde_json::json;
use venue::{ReadKind, Signal};

use crate::fixture::{Fixture, parsed};

fn symbols(names: &[&str]) -> BTreeSet<Symbol> {
    names.iter().map(|name| parsed(name)).collect()
}

/// Returns the last prices that the Spot adapter reads for these symbols from the simulated exchange.
async fn prices(fixture: &Fixture, names: &[&str]) -> BTreeMap<Symbol, Decimal> {
    fixture.account.prices(&symbols(names)).await.expect("the exchange answers").by_symbol
}

/// The used request weight rises by that of a single query.
#[tokio::test(start_paused = true)]
async fn one_request_returns_all_prices() {
    let fixture = Fixture::new().await;
    let used = fixture.account.venue().weight_budget().used;
    let both = [(parsed("BTCUSDT"), parsed("60000")), (parsed("ETHUSDT"), parsed("3000"))];
    assert_eq!(prices(&fixture, &["BTCUSDT", "ETHUSDT"]).await, both.into());
    assert_eq!(fixture.account.venue().weight_budget().used - used, fixture.account.cost(ReadKind::Prices));
}

/// Binance refuses the whole query if one symbol is unknown or malformed. The other symbol must still get its
/// price.
#[tokio::test(start_paused = true)]
async fn unknown_symbol_keeps_other_prices() {
    let fixture = Fixture::new().await;
    for unknown in ["GONEUSDT", "BTC/USDT"] {
        assert_eq!(
            prices(&fixture, &["BTCUSDT", unknown]).await,
            [(parsed("BTCUSDT"), parsed("60000"))].into()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn price_query_reports_a_ban() {
    let fixture = Fixture::new().await;
    let ban = json!({"answer": {"signal": "banned", "retry_after_s": 60, "executed": false}});
    let fault = json!({"on": "request", "match": {"path": "/api/v3/ticker/price"}, "do": ban});
    fixture.operate("POST", "/faults", json!({"faults": [fault]})).await;
    let banned = fixture.account.prices(&symbols(&["BTCUSDT"])).await.unwrap_err();
    assert!(matches!(banned.signal, Signal::Banned(_)), "{banned:?}");
}
