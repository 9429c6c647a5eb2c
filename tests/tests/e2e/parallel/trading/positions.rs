//! Positions, balances and findings on the command line and over HTTP.

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tests::desk::{Desk, Setup};
use tests::gateway::ACCOUNT;
use tests::trader::MARKET;
use tests::{http, suite};

fn rows(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[test]
fn position_counts_fees_and_adjustments() {
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        let order = trader.get(trader.place(MARKET, "FILLED").await?).await?;
        ensure!(order["fees"] == json!({"BTC": "0.000001"}) && order["average_price"].is_string(), "{order}");
        let own = trader.run("position list --strategy manual").await?;
        ensure!(own[0]["quantity"] == "0.000999" && own[0]["fees"] == order["fees"], "{own}");

        let adjust = "position adjust --account main --strategy manual --symbol BTCUSDT --by 0.5 --reason holdings --yes";
        trader.attempt(&format!("{adjust} --from by-hand")).await?.expect(6, "REFUSED")?;
        trader.run(adjust).await?;
        let shown = http::get(desk.http_ports()[1], "/api/v1/positions?strategy=manual").await?;
        let shown: Value = serde_json::from_str(&shown.body)?;
        ensure!(shown[0]["quantity"] == "0.500999", "{shown}");
        ensure!(
            trader.run("audit list").await?.to_string().contains("holdings"),
            "the adjustment is not audited"
        );
        Ok(())
    });
}

/// A deposit with an event is a transfer. A withdrawal whose event is lost is a finding: a difference that
/// stays until an operator accepts it.
#[test]
fn unreported_withdrawal_becomes_finding() {
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        trader.control("/deposit", &json!({"account": ACCOUNT, "asset": "USDT", "amount": "7"})).await?;
        trader.wait_for("balance transfers", |transfers| transfers[0]["amount"] == "7").await?;

        trader.control("/faults", &json!({"faults": [{"on": "event", "do": "lose"}]})).await?;
        trader.control("/deposit", &json!({"account": ACCOUNT, "asset": "USDT", "amount": "-900"})).await?;
        let found = trader.wait_for("reconcile findings", |findings| findings[0]["asset"] == "USDT").await?;

        let problems = desk.cli().status().await?.problems;
        ensure!(problems.iter().any(|problem| problem.to_string().contains("USDT")), "{problems:?}");
        let metrics = http::get(desk.http_ports()[desk.leader().await?], "/metrics").await?.body;
        let is_one = |line: &str| line.starts_with("tenure_account_findings") && line.ends_with(" 1");
        ensure!(metrics.lines().any(is_one), "{metrics}");
        ensure!(trader.run("reconcile report").await?[0]["agrees"] == false, "the report has no finding");
        ensure!(trader.run("reconcile status").await?[0]["findings"] == found, "the status has no finding");
        trader.place(MARKET, "FILLED").await?;

        let unconfirmed = format!("reconcile accept {} --reason withdrawn", found[0]["id"]);
        let asked = trader.attempt(&unconfirmed).await?.expect(2, "USAGE")?.error()?.to_string();
        ensure!(found[0]["actual"].as_str().is_some_and(|actual| asked.contains(actual)), "{asked}");
        let accept = format!("{unconfirmed} --yes");
        trader.run(&accept).await?;
        trader.attempt(&accept).await?.expect(3, "NOT_FOUND")?;
        let balances = trader.run("balance list").await?;
        let usdt = rows(&balances).find(|balance| balance["asset"] == "USDT").context("USDT is listed")?;
        ensure!(usdt["adjustments"] == "-900" && usdt["transfers"] == "7", "{usdt}");
        Ok(())
    });
}
