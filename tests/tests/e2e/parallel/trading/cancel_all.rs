//! `tenure order cancel --all` cancels the orders of one strategy; a kill switch and `venue cancel-all` those of the cluster. Each
//! spares orders that a person placed at the exchange.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::desk::{Desk, Setup};
use tests::gateway::ACCOUNT;
use tests::node::Node;
use tests::suite;
use tests::trader::{RESTING, Trader};

/// More than one, so that a command that stops early is noticed.
const ORDERS: usize = 3;

/// Returns a desk, its resting orders, and one that was placed by hand.
async fn open() -> Result<(Desk, Trader, Vec<u64>, Value)> {
    let desk = Desk::start(Setup::example()).await?;
    let trader = desk.trader();
    let by_hand = json!({"account": ACCOUNT, "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC",
                             "quantity": "0.001", "price": "56000"});
    let by_hand: Value = serde_json::from_str(&trader.exchange.post("/orders", &by_hand).await?)?;
    let mut placed = Vec::new();
    for _ in 0..ORDERS {
        let order = trader.submit_accepted(RESTING).await?;
        trader.wait_status_soon(order, "OPEN").await?;
        placed.push(order);
    }
    Ok((desk, trader, placed, by_hand))
}

async fn only_rests(trader: &Trader, by_hand: &Value) -> Result<()> {
    let ledger: Value = trader.exchange.get("/ledger").await?;
    let orders = ledger["orders"].as_array().into_iter().flatten();
    let open: Vec<_> =
        orders.filter(|order| order["account"] == ACCOUNT && order["status"] == "NEW").collect();
    ensure!(open.len() == 1 && open[0]["orderId"] == by_hand["orderId"], "{open:?}, {by_hand}");
    Ok(())
}

#[test]
fn cancel_all_spares_orders_placed_by_hand() {
    suite::parallel("cancel_all", async {
        let (_desk, trader, mut placed, by_hand) = open().await?;
        let all = format!("order cancel --all --strategy manual {}", trader.lease());
        let canceled = trader.run(&all).await?;
        let canceled =
            canceled.as_array().into_iter().flatten().map(|result| result["order"]["order_id"].clone());
        placed.reverse();
        ensure!(canceled.collect::<Vec<_>>() == placed, "the orders were not cancelled newest first");
        for order in placed {
            trader.wait_status_soon(order, "CANCELED").await?;
        }

        only_rests(&trader, &by_hand).await?;
        ensure!(trader.run(&all).await? == json!([]), "an order was left to cancel");
        Ok(())
    });
}

#[test]
fn kill_switch_cancels_without_lease() {
    suite::parallel("kill_switch_cancel", async {
        let (_desk, trader, _, by_hand) = open().await?;
        let engaged =
            trader.cli.json(&["kill-switch", "engage", "--cancel", "--reason", "drill", "--yes"]).await?;
        ensure!(engaged["stage"] == "canceled" && engaged["canceled"] == ORDERS, "{engaged}");
        only_rests(&trader, &by_hand).await
    });
}

#[test]
fn break_glass_cancels_without_cluster() {
    suite::parallel("break_glass", async {
        let (desk, trader, _, by_hand) = open().await?;
        let frozen = desk.nodes.iter().map(Node::freeze).collect::<Result<Vec<_>>>()?;
        let file = desk.nodes[0].file.path().display().to_string();
        let canceled =
            trader.cli.json(&["venue", "cancel-all", "--break-glass", "--config", &file, "--yes"]).await?;
        ensure!(canceled[0]["canceled"] == ORDERS && canceled[0]["by_hand"] == 1, "{canceled}");
        drop(frozen);
        only_rests(&trader, &by_hand).await
    });
}
