//! Books of a fixture: adjusted positions, transfers, findings, mass cancels, and the records of backups and
//! drills.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::gateway::ACCOUNT;
use tests::http;
use tests::trader::{RESTING, Trader};

/// Records the books of one life of the node. It leaves a finding in `asset`, and accepts those of earlier
/// lives.
pub(crate) async fn keep(trader: &Trader, http_port: u16, asset: &str) -> Result<()> {
    let names = format!("--account {ACCOUNT} --strategy manual --symbol BTCUSDT");
    trader.run(&format!("position adjust {names} --by 0.5 --price 52000 --reason stock --yes")).await?;
    trader.place("--symbol BTCUSDT --side sell --type market --quantity 0.01", "FILLED").await?;

    let transfer = |amount| json!({"account": ACCOUNT, "asset": asset, "amount": amount});
    let has_asset = |rows: &Value| rows.as_array().into_iter().flatten().any(|row| row["asset"] == asset);
    trader.control("/deposit", &transfer("7")).await?;
    trader.wait_for("balance transfers", has_asset).await?;

    for finding in trader.run("reconcile findings").await?.as_array().into_iter().flatten() {
        trader.run(&format!("reconcile accept {} --reason withdrawn --yes", finding["id"])).await?;
    }

    // A withdrawal whose event is lost becomes a finding.
    trader.control("/faults", &json!({"faults": [{"on": "event", "do": "lose"}]})).await?;
    trader.control("/deposit", &transfer("-2")).await?;
    trader.wait_for("reconcile findings", has_asset).await?;

    for (kind, passed) in [("backup", true), ("failover_drill", false)] {
        post(
            http_port,
            "jobs",
            json!({"kind": kind, "passed": passed, "duration_ms": 1200, "summary": asset}),
        )
        .await?;
    }
    Ok(())
}

/// Places an order in the name of another person, so that a kill switch can cover it alone.
pub(crate) async fn rest_as(trader: &mut Trader, person: &'static str) -> Result<()> {
    let own = std::mem::replace(&mut trader.person, person);
    trader.place(RESTING, "OPEN").await?;
    trader.person = own;
    Ok(())
}

/// Begins a mass cancel of a person's orders, and waits until it has reached this stage.
pub(crate) async fn cancel_all(trader: &Trader, http_port: u16, person: &str, stage: &str) -> Result<()> {
    let engage = json!({"cancel": true, "reason": "drill"});
    post(http_port, &format!("kill-switches/trader:{person}/engage"), engage).await?;

    let is_reached =
        |switch: &Value| switch["scope"] == format!("trader:{person}") && switch["stage"] == stage;
    let has_reached = |switches: &Value| switches.as_array().into_iter().flatten().any(is_reached);
    trader.wait_for("kill-switch show", has_reached).await.map(drop)
}

/// Makes the exchange lose every cancel.
pub(crate) async fn lose_cancels(trader: &Trader) -> Result<()> {
    let fault = json!({"on": "request", "match": {"method": "DELETE"}, "count": null, "do": "drop_request"});
    trader.control("/faults", &json!({ "faults": [fault] })).await
}

pub(crate) async fn post(http_port: u16, path: &str, body: Value) -> Result<()> {
    let response = http::post(http_port, &format!("/api/v1/{path}"), &body).await?;
    ensure!(response.code == 200, "{path}: {}", response.body);
    Ok(())
}
