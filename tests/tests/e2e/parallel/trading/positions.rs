//! Positions, balances and findings on the command line and over HTTP.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::exchange::Exchange;
use tests::gateway::{ACCOUNT, cluster_at, wait_settled};
use tests::trader::{MARKET, Trader};
use tests::{http, suite};

async fn open() -> Result<(Cluster, Trader)> {
    let exchange = Exchange::start().await?;
    let cluster = cluster_at(format!("http://{}", exchange.address())).await?;
    wait_settled(&cluster).await?;
    let trader = Trader::begin(exchange, cluster.cli()).await?;
    Ok((cluster, trader))
}

fn rows(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[test]
fn position_counts_fees_and_adjustments() {
    suite::parallel("positions", async {
        let (cluster, trader) = open().await?;
        let order = trader.get(trader.place(MARKET, "FILLED").await?).await?;
        ensure!(order["fees"] == json!({"BTC": "0.000001"}) && order["average_price"].is_string(), "{order}");
        let own = trader.run("position list --strategy manual").await?;
        ensure!(own[0]["quantity"] == "0.000999" && own[0]["fees"] == order["fees"], "{own}");

        let adjust = "position adjust --account main --strategy manual --symbol BTCUSDT --by 0.5 --reason holdings --yes";
        trader.attempt(&format!("{adjust} --from by-hand")).await?.expect(6, "REFUSED")?;
        trader.run(adjust).await?;
        let shown = http::get(cluster.http(2), "/api/v1/positions?strategy=manual").await?;
        let shown: Value = serde_json::from_str(&shown.body)?;
        ensure!(shown[0]["quantity"] == "0.500999", "{shown}");
        ensure!(
            trader.run("audit list").await?.to_string().contains("holdings"),
            "the adjustment is not audited"
        );
        Ok(())
    });
}

#[test]
fn unreported_withdrawal_becomes_finding() {
    suite::parallel("findings", async {
        let (cluster, trader) = open().await?;
        trader.control("/deposit", &json!({"account": ACCOUNT, "asset": "USDT", "amount": "7"})).await?;
        trader.wait_for("balance transfers", |it| it[0]["amount"] == "7").await?;
        trader.control("/faults", &json!({"faults": [{"on": "event", "do": "lose"}]})).await?;
        trader.control("/deposit", &json!({"account": ACCOUNT, "asset": "USDT", "amount": "-900"})).await?;
        let found = trader.wait_for("reconcile findings", |it| it[0]["asset"] == "USDT").await?;

        let problems = cluster.status().await?.problems;
        ensure!(problems.iter().any(|it| it.to_string().contains("USDT")), "{problems:?}");
        let metrics = http::get(cluster.http(cluster.leader().await?), "/metrics").await?.body;
        let is_one = |line: &str| line.starts_with("tenure_account_findings") && line.ends_with(" 1");
        ensure!(metrics.lines().any(is_one), "{metrics}");
        ensure!(trader.run("reconcile report").await?[0]["agrees"] == false, "the report has no finding");
        ensure!(trader.run("reconcile status").await?[0]["findings"] == found, "the status has no finding");
        trader.place(MARKET, "FILLED").await?;

        let unconfirmed = format!("reconcile accept {} --reason withdrawn", found[0]["id"]);
        let asked = trader.attempt(&unconfirmed).await?.expect(2, "USAGE")?.error()?.to_string();
        ensure!(found[0]["actual"].as_str().is_some_and(|it| asked.contains(it)), "{asked}");
        let accept = format!("{unconfirmed} --yes");
        trader.run(&accept).await?;
        trader.attempt(&accept).await?.expect(3, "NOT_FOUND")?;
        let balances = trader.run("balance list").await?;
        let usdt = rows(&balances).find(|it| it["asset"] == "USDT").context("USDT is listed")?;
        ensure!(usdt["adjustments"] == "-900" && usdt["transfers"] == "7", "{usdt}");
        Ok(())
    });
}
