//! Tests the public market prices.

use std::collections::{BTreeMap, BTreeSet};

use domain::{Decimal, Symbol};
use serde_json::json;
use venue::{ReadKind, Signal};

use crate::fixture::{Fixture, name};

fn symbols(names: &[&str]) -> BTreeSet<Symbol> {
    names.iter().map(|it| name(it)).collect()
}

async fn prices(fixture: &Fixture, names: &[&str]) -> BTreeMap<Symbol, Decimal> {
    fixture.account.prices(&symbols(names)).await.expect("the exchange answers").by_symbol
}

#[tokio::test(start_paused = true)]
async fn one_request_returns_all_prices() {
    let fixture = Fixture::new().await;
    let used = fixture.account.weight_budget().used;
    let both = [(name("BTCUSDT"), name("60000")), (name("ETHUSDT"), name("3000"))];
    assert_eq!(prices(&fixture, &["BTCUSDT", "ETHUSDT"]).await, both.into());
    assert_eq!(fixture.account.weight_budget().used - used, fixture.account.cost(ReadKind::Prices));
}

#[tokio::test(start_paused = true)]
async fn unknown_symbol_keeps_other_prices() {
    let fixture = Fixture::new().await;
    for unknown in ["GONEUSDT", "BTC/USDT"] {
        assert_eq!(prices(&fixture, &["BTCUSDT", unknown]).await, [(name("BTCUSDT"), name("60000"))].into());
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
