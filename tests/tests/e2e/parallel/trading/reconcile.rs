//! `tenure reconcile`: shows the differences between the cluster and an exchange, and lets a person resolve them.

use std::time::Duration;

use anyhow::ensure;
use serde_json::json;
use tests::gateway::ACCOUNT;
use tests::operator::Desk;
use tests::{http, suite, wait};

/// Open orders are compared every 30 s, and a missing one counts as forgotten after the read lag.
const FORGOTTEN_WITHIN: Duration = Duration::from_secs(90);

#[test]
fn early_resolution_is_refused() {
    suite::parallel("reconcile", async {
        let mut desk = Desk::open().await?;
        // The exchange never receives the order, and the proof of that takes 24 s.
        desk.fail_orders(json!("drop_request")).await?;
        let order = desk.submit().await?.json()?["order_id"].clone();
        // The leader sends the order after the reply.
        desk.wait_status(&order.to_string(), "SUBMIT_UNKNOWN").await?;
        desk.end_faults().await?;
        let accounts = desk.cli.json(&["reconcile", "status"]).await?;
        ensure!(accounts[0]["account"] == ACCOUNT && accounts[0]["reconciled"] == true, "{accounts}");
        ensure!(accounts[0]["orders"] == json!([order]), "{accounts}");

        let order = order.to_string();
        let resolve = ["reconcile", "resolve", &order, "--yes"];
        desk.cli.run_json(&resolve).await?.expect(2, "INVALID")?;
        let resolve = [&resolve[..], &["--reason", "not in the list of the exchange"]].concat();
        desk.cli.run_json(&resolve).await?.expect(6, "ORDER_STATE")?;
        let shown = desk.cli.json(&["order", "get", &order]).await?;
        ensure!(shown["status"] == "SUBMIT_UNKNOWN", "{shown}");
        Ok(())
    });
}

#[test]
fn operator_resolves_forgotten_order() {
    suite::parallel("reconcile-forgotten", async {
        let mut desk = Desk::open().await?;
        let order = desk.submit().await?.json()?["order_id"].to_string();
        desk.wait_status(&order, "OPEN").await?;
        http::post(desk.control(), "/wipe", &json!({})).await?;
        let listed = wait::until(FORGOTTEN_WITHIN, "a forgotten order", || async {
            let unresolved = desk.cli.json(&["order", "unresolved"]).await?;
            Ok((unresolved[0]["flags"] == json!(["forgotten"])).then_some(()))
        });
        listed.await?;

        let resolve = ["reconcile", "resolve", &order, "--yes", "--reason", "the exchange was reset"];
        let resolved = desk.cli.json(&resolve).await?;
        ensure!(resolved["status"] == "CANCELED", "{resolved}");
        desk.cli.run_json(&resolve).await?.expect(6, "ORDER_STATE")?;
        let accounts = desk.cli.json(&["reconcile", "status"]).await?;
        ensure!(accounts[0]["unresolved"] == 0 && accounts[0]["orders"] == json!([]), "{accounts}");
        Ok(())
    });
}
