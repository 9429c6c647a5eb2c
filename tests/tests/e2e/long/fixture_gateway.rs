//! Gateway account of a fixture: orders that the node sends itself, with the ledger, the market prices and
//! the turns of the circuit breaker that it logs beside them.

use anyhow::{Context, Result};
use serde_json::json;
use tests::gateway::ACCOUNT;
use tests::trader::{MARKET, RESTING, Trader};

/// Creates the orders of one life of the node. Returns the numbers of some that are closed.
pub(crate) async fn trade(trader: &Trader) -> Result<Vec<String>> {
    let filled = trader.place(MARKET, "FILLED").await?;

    let partial = trader.place(RESTING, "OPEN").await?;
    trader.fill(partial, 2, "0.0002").await?;
    trader.wait_status(partial, "PARTIALLY_FILLED").await?;

    let canceled = trader.place(RESTING, "OPEN").await?;
    trader.cancel(canceled).await?;
    trader.wait_status(canceled, "CANCELED").await?;

    let replaced = trader.place(RESTING, "OPEN").await?;
    trader.replace(replaced, "--price 57001").await?;

    let by_hand = json!({"account": ACCOUNT, "symbol": "BTCUSDT", "side": "SELL", "type": "MARKET", "quantity": "0.002"});
    trader.control("/orders", &by_hand).await?;

    lose_order(trader, "NEVER_PLACED").await?;

    trader
        .fail_next_order(json!({"answer": {"signal": "banned", "retry_after_s": 1, "executed": false}}))
        .await?;
    trader.place(RESTING, "REJECTED").await?;
    trader.wait_for("breaker list", |breakers| breakers[0]["state"] == "half_open").await?;
    trader.run("breaker reset sim --reason over").await?;
    Ok(vec![filled.to_string(), canceled.to_string()])
}

/// Buys, and places a trailing stop and two OCO lists. The target of one list is filled, and the other list
/// stays open.
pub(crate) async fn trade_lists(trader: &Trader) -> Result<()> {
    let stop = "--symbol BTCUSDT --side sell --type stop_loss --quantity 0.001 --stop-price 55000";
    let entry = trader.place("--symbol BTCUSDT --side buy --type market --quantity 0.02", "FILLED").await?;
    trader.place(&format!("{stop} --trailing-delta-bps 500"), "OPEN").await?;

    let place_list = async |name: &str, price: u32| {
        let names = format!("--account {ACCOUNT} --strategy manual --trader ann {}", trader.lease());
        let keys = format!("--key {name}-{entry} --target-key {name}-target-{entry}");
        let list =
            trader.run(&format!("order submit-oco {names} {keys} {stop} --target-price {price}")).await?;
        let target = list["target"]["order_id"].as_u64().context("a list has a target")?;
        trader.wait_status(target, "OPEN").await.map(|_| target)
    };
    let filled = place_list("filled", 62_000).await?;
    trader.fill(filled, 1, "0.001").await?;
    trader.wait_status(filled, "FILLED").await?;

    place_list("open", 64_000).await.map(drop)
}

/// Submits an order that never reaches the exchange, and waits until it has this status.
pub(crate) async fn lose_order(trader: &Trader, status: &str) -> Result<()> {
    trader.fail_next_order(json!("drop_request")).await?;
    trader.place(RESTING, status).await.map(drop)
}
