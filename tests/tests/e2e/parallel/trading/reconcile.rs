//! `tenure reconcile`: shows the differences between the cluster and an exchange, and lets a person resolve
//! them.

use std::time::Duration;

use anyhow::ensure;
use serde_json::json;
use tests::desk::{Desk, Setup};
use tests::gateway::ACCOUNT;
use tests::trader::RESTING;
use tests::{suite, wait};

/// Open orders are compared every 30 s, and a missing one counts as forgotten after the read lag.
const FORGOTTEN_WITHIN: Duration = Duration::from_secs(90);

/// An operator must not resolve an order while the cluster can still find out its outcome.
#[test]
fn early_resolution_is_refused() {
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        // The exchange never receives the order, and the proof of that takes 24 s.
        trader.fail_orders(json!("drop_request")).await?;
        let order = trader.submit_accepted(RESTING).await?;
        // The leader sends the order after the reply.
        trader.wait_status_soon(order, "SUBMIT_UNKNOWN").await?;
        trader.exchange.disarm().await?;
        let accounts = trader.cli.json(&["reconcile", "status"]).await?;
        ensure!(accounts[0]["account"] == ACCOUNT && accounts[0]["reconciled"] == true, "{accounts}");
        ensure!(accounts[0]["orders"] == json!([order]), "{accounts}");

        // A missing reason is reported before the question, which would fail as USAGE without a terminal.
        for command in [
            "reconcile resolve 1",
            "reconcile accept 1",
            "position adjust --account main --strategy manual --symbol BTCUSDT --by 1",
            "order adopt --account main --strategy manual",
        ] {
            trader.attempt(command).await?.expect(2, "INVALID")?;
        }

        // The parser of this one requires the flag, and the cluster refuses a blank value.
        trader.cli.run_json(&["upgrade", "finish", "--reason", " ", "--yes"]).await?.expect(2, "INVALID")?;

        let order = order.to_string();
        let resolve = ["reconcile", "resolve", &order, "--yes"];
        trader.cli.run_json(&resolve).await?.expect(2, "INVALID")?;
        let resolve = [&resolve[..], &["--reason", "not in the list of the exchange"]].concat();
        trader.cli.run_json(&resolve).await?.expect(6, "ORDER_STATE")?;
        let shown = trader.cli.json(&["order", "get", &order]).await?;
        ensure!(shown["status"] == "SUBMIT_UNKNOWN", "{shown}");
        Ok(())
    });
}

/// The exchange is reset, and no longer knows an open order. The order is flagged, and only an operator can
/// close it.
#[test]
fn operator_resolves_forgotten_order() {
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        let order = trader.submit_accepted(RESTING).await?;
        trader.wait_status_soon(order, "OPEN").await?;
        trader.control("/wipe", &json!({})).await?;
        let listed = wait::until(FORGOTTEN_WITHIN, "a forgotten order", || async {
            let unresolved = trader.cli.json(&["order", "unresolved"]).await?;
            Ok((unresolved[0]["flags"] == json!(["forgotten"])).then_some(()))
        });
        listed.await?;

        let order = order.to_string();
        let resolve = ["reconcile", "resolve", &order, "--yes", "--reason", "the exchange was reset"];
        let resolved = trader.cli.json(&resolve).await?;
        ensure!(resolved["status"] == "CANCELED", "{resolved}");
        trader.cli.run_json(&resolve).await?.expect(6, "ORDER_STATE")?;
        let accounts = trader.cli.json(&["reconcile", "status"]).await?;
        ensure!(accounts[0]["unresolved"] == 0 && accounts[0]["orders"] == json!([]), "{accounts}");
        Ok(())
    });
}
