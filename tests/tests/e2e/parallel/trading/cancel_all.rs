//! `tenure order cancel --all` cancels the orders of one strategy; a kill switch and `venue cancel-all` those of the cluster. Each
//! spares orders that a person placed at the exchange.

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::gateway::ACCOUNT;
use tests::operator::Desk;
use tests::{http, suite};

/// More than one, so that a command that stops early is noticed.
const ORDERS: usize = 3;

/// Returns a desk, its resting orders, and one that was placed by hand.
async fn open() -> Result<(Desk, Vec<Value>, Value)> {
    let mut desk = Desk::open().await?;
    let by_hand = json!({"account": ACCOUNT, "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC",
                             "quantity": "0.001", "price": "56000"});
    let by_hand: Value = serde_json::from_str(&http::post(desk.control(), "/orders", &by_hand).await?.body)?;
    let mut placed = Vec::new();
    for _ in 0..ORDERS {
        let order = desk.submit().await?.json()?["order_id"].clone();
        desk.wait_status(&order.to_string(), "OPEN").await?;
        placed.push(order);
    }
    Ok((desk, placed, by_hand))
}

async fn only_rests(desk: &Desk, by_hand: &Value) -> Result<()> {
    let ledger: Value = serde_json::from_str(&http::get(desk.control(), "/ledger").await?.body)?;
    let orders = ledger["orders"].as_array().into_iter().flatten();
    let open: Vec<_> = orders.filter(|it| it["account"] == ACCOUNT && it["status"] == "NEW").collect();
    ensure!(open.len() == 1 && open[0]["orderId"] == by_hand["orderId"], "{open:?}, {by_hand}");
    Ok(())
}

#[test]
fn cancel_all_spares_orders_placed_by_hand() {
    suite::parallel("cancel_all", async {
        let (desk, mut placed, by_hand) = open().await?;
        let all = ["order", "cancel", "--all", "--strategy", "manual", "--lease", "manual", "--token"];
        let all = [&all[..], &[desk.token.as_str()]].concat();
        let canceled = desk.cli.json(&all).await?;
        let canceled = canceled.as_array().into_iter().flatten().map(|it| it["order"]["order_id"].clone());
        placed.reverse();
        ensure!(canceled.collect::<Vec<_>>() == placed, "the orders were not cancelled newest first");
        for order in &placed {
            desk.wait_status(&order.to_string(), "CANCELED").await?;
        }

        only_rests(&desk, &by_hand).await?;
        ensure!(desk.cli.json(&all).await? == json!([]), "an order was left to cancel");
        Ok(())
    });
}

#[test]
fn kill_switch_cancels_without_lease() {
    suite::parallel("kill_switch_cancel", async {
        let (desk, _, by_hand) = open().await?;
        let engaged =
            desk.cli.json(&["kill-switch", "engage", "--cancel", "--reason", "drill", "--yes"]).await?;
        ensure!(engaged["stage"] == "canceled" && engaged["canceled"] == ORDERS, "{engaged}");
        only_rests(&desk, &by_hand).await
    });
}

#[test]
fn break_glass_cancels_without_cluster() {
    suite::parallel("break_glass", async {
        let (mut desk, _, by_hand) = open().await?;
        for (node, pid) in desk.cluster.pids().await? {
            desk.cluster.signal_pid(node, pid, Signal::STOP)?;
        }
        let file = desk.cluster.data().join("node1.toml").display().to_string();
        let canceled =
            desk.cli.json(&["venue", "cancel-all", "--break-glass", "--config", &file, "--yes"]).await?;
        ensure!(canceled[0]["canceled"] == ORDERS && canceled[0]["by_hand"] == 1, "{canceled}");
        (1..=3).try_for_each(|node| desk.cluster.thaw(node))?;
        only_rests(&desk, &by_hand).await
    });
}
