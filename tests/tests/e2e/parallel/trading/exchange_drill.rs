//! `tenure drill exchange`: it passes on the simulator, finds each planted deviation, cleans up, and refuses
//! a live venue.
//!
//! The drill sends real orders to check how an exchange behaves. A deviation is a setting with which the
//! simulator breaks one rule of Binance.

use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cli::CommandResult;
use tests::desk::{Desk, EXAMPLE, Setup};
use tests::exchange::ledger::Placed;
use tests::{process, suite, wait};
use tokio::process::{Child, Command};
use tokio::time::timeout;

const WITHIN: Duration = Duration::from_secs(90);

#[test]
fn drill_passes_and_leaves_nothing() {
    suite::parallel(async {
        let mut desk = Desk::start(Setup { exchange_flags: vec!["--ethbtc".into()], ..setup(3) }).await?;
        let leader = desk.leader().await?;
        let result = drill(&desk, "BTCUSDT").await?.expect(0, "")?.json()?;
        ensure!(result["passed"] == true && with_status(&result, "warning").is_empty(), "{result}");

        // The report is meant to be shared, so it must have no secret and no signature.
        let report = std::fs::read_to_string(desk.directory.join("report.json"))?;
        let identity: Value = desk.exchange.control().get("/identity").await?;
        let main =
            rows(&identity["accounts"]).find(|account| account["account"] == "main").context("main")?;
        for secret in [main["api_key"].to_string(), main["secret"].to_string(), main["uid"].to_string()] {
            ensure!(secret != "null" && !report.contains(secret.trim_matches('"')), "{secret} in {report}");
        }
        ensure!(report.contains("-1021") && !report.contains("signature"), "{report}");

        // As on the test network: no wallet, a thin book in a symbol whose amounts are rounded, and a lost
        // answer.
        let symbol = desk.cli().run(&["desk", "symbols", "sim", "ETHBTC"]).await?.expect(0, "")?.stdout;
        desk.apply(&format!("{EXAMPLE}\n{symbol}")).await?;
        desk.wait_open().await?;
        desk.control("/settings", json!({"test_network": true, "quoting": false})).await?;
        desk.control("/price", json!({"symbol": "ETHBTC", "price": "0.05123"})).await?;
        for (side, price) in [("BUY", "0.05121"), ("SELL", "0.05124")] {
            let order = json!({"account": "sim", "symbol": "ETHBTC", "side": side, "type": "LIMIT",
                "timeInForce": "GTC", "quantity": "0.01", "price": price});
            desk.control("/orders", order).await?;
        }
        arm(&desk, json!({"match": {"method": "POST", "path": "/api/v3/order"}, "do": "drop_response"}))
            .await?;
        let result = drill(&desk, "ETHBTC").await?.expect(0, "")?.json()?;
        ensure!(!message(&result, "rounding").contains("0 rounded down"), "{result}");

        let positions = desk.cli().json(&["position", "list", "--strategy", "manual"]).await?;
        let is_flat =
            |row: &Value| row["quantity"].as_str().is_some_and(|quantity| quantity.parse() == Ok(0.0));
        ensure!(rows(&positions).count() == 2 && rows(&positions).all(is_flat), "{positions}");
        ensure!(desk.leader().await? == leader, "leadership has not returned");

        // The returned leader has compared the balances.
        wait::until(WITHIN, "the account to agree", || async {
            let report = desk.cli().json(&["reconcile", "report"]).await?;
            ensure!(report[0]["agrees"] == true, "{report}");
            Ok(Some(()))
        })
        .await?;
        let orders = desk.cli().json(&["order", "list"]).await?;
        ensure!(
            rows(&orders).all(|order| order["strategy"] == "manual"),
            "an order bypassed the log: {orders}"
        );
        ensure!(open_order(&desk).await?.is_none(), "an order is open");
        desk.wait_open().await
    });
}

#[test]
fn each_deviation_fails_its_check() {
    suite::parallel(async {
        let desk = Desk::start(setup(1)).await?;
        for (deviation, check) in [
            ("ignore_recv_window", "window"),
            ("replace_despite_failed_cancel", "replace"),
            ("oco_cancel_leaves_leg", "oco"),
            ("coarse_quote_amount", "rounding"),
        ] {
            desk.control("/settings", json!({"deviations": [deviation]})).await?;
            fails_at(&desk, check).await.context(deviation)?;
        }

        desk.control("/settings", json!({"deviations": []})).await?;
        arm(&desk, json!({"on": "event", "match": {"execution": "TRADE"}, "count": null, "do": "lose"}))
            .await?;
        fails_at(&desk, "events").await
    });
}

#[test]
fn misdated_trades_fail_by_time() {
    suite::parallel(async {
        let desk = Desk::start(setup(1)).await?;
        let ledger: Value = desk.exchange.control().get("/ledger").await?;
        let in_an_hour = ledger["now_ms"].as_i64().context("the exchange's time")? + 3_600_000;
        let misdate = json!({"rewrite": {"set": {"time": in_an_hour}}});
        arm(&desk, json!({"match": {"path": "/api/v3/myTrades"}, "count": null, "do": misdate})).await?;
        fails_at(&desk, "by_time").await
    });
}

#[test]
fn hidden_fee_fails_balances() {
    suite::parallel(async {
        let desk = Desk::start(setup(1)).await?;
        desk.control("/settings", json!({"deviations": ["hidden_fee"]})).await?;
        fails_at(&desk, "balances").await
    });
}

/// The exchange's queries lag by 12 s, which is more than the 10 s that the cluster allows for.
#[test]
fn slow_queries_fail_read_lag() {
    suite::parallel(async {
        let desk = Desk::start(setup(1)).await?;
        desk.control("/settings", json!({"database_lag_ms": 12_000})).await?;
        fails_at(&desk, "read_lag").await
    });
}

#[test]
fn disturbed_drill_leaves_no_order_open() {
    suite::parallel(async {
        let desk = Desk::start(setup(1)).await?;

        // The market reaches the order of the check `cancel`, the third one, while its cancel is on its way.
        let slow = json!({"match": {"method": "DELETE"}, "nth": 3, "do": {"delay": {"before_ms": 2_000}}});
        let (running, order) = start_with_fault(&desk, slow).await?;
        desk.control("/fill", json!({"account": "main", "symbol": "BTCUSDT", "order_id": order.order_id}))
            .await?;
        wait_result(running).await?.expect(0, "")?;

        // The drill stays in the check `query`, with an open order.
        let forgetful = json!({"match": {"method": "GET", "parameter": "origClientOrderId"}, "count": null,
            "do": {"answer": {"signal": "no_such_order", "executed": false}}});
        let (running, _) = start_with_fault(&desk, forgetful.clone()).await?;

        // The exchange confirms the cluster's cancel, and keeps the order.
        desk.control("/settings", json!({"deviations": ["cancel_leaves_order"]})).await?;
        signal(&running, Signal::TERM)?;
        let result = wait_result(running).await?.expect(1, "DRILL_FAILED")?.json()?;
        ensure!(
            with_status(&result, "critical") == ["query"] && open_order(&desk).await?.is_none(),
            "{result}"
        );
        desk.discard().await?;

        // The exchange is unreachable during the cleanup. A second signal ends the drill, which must name the
        // order that it leaves.
        let desk = Desk::start(setup(1)).await?;
        let (running, order) = start_with_fault(&desk, forgetful).await?;
        desk.control("/firewall", json!({"block": "connections"})).await?;
        signal(&running, Signal::INT)?;
        wait::until(WITHIN, "the release of the lease", || async {
            Ok((desk.cli().run(&["lease", "get", "manual"]).await?.code == 3).then_some(()))
        })
        .await?;
        signal(&running, Signal::INT)?;
        let result = wait_result(running).await?.expect(1, "DRILL_FAILED")?.json()?;
        ensure!(message(&result, "cleanup").contains(&order.client_order_id), "{result}");

        // The cancel is in the log, so it leaves when the exchange is back.
        desk.control("/firewall", json!({"block": "nothing"})).await?;
        wait::until(WITHIN, "the cancel", || async { Ok(open_order(&desk).await?.is_none().then_some(())) })
            .await
    });
}

#[test]
fn kill_switch_stops_orders_outside_log() {
    suite::parallel(async {
        let desk = Desk::start(setup(1)).await?;

        // The drill stays in the check `query`, before any order of its own, until the faults are disarmed.
        let forgetful = json!({"match": {"method": "GET", "parameter": "origClientOrderId"}, "count": null,
            "do": {"answer": {"signal": "no_such_order", "executed": false}}});
        let (running, _) = start_with_fault(&desk, forgetful).await?;
        desk.cli().run(&["kill-switch", "engage", "--reason", "test", "--yes"]).await?.expect(0, "")?;
        desk.disarm().await?;

        let result = wait_result(running).await?.expect(1, "DRILL_FAILED")?.json()?;
        ensure!(message(&result, "window").contains("kill switch"), "{result}");
        Ok(())
    });
}

#[test]
fn live_venue_is_refused() {
    suite::parallel(async {
        let mut desk = Desk::start(setup(3)).await?;
        let other_account = ["drill", "exchange", "sim", "--account", "sim", "--symbol", "BTCUSDT", "--yes"];
        desk.cli().run_json(&other_account).await?.expect(3, "UNKNOWN_NAME")?;

        // A tunnel on loopback to a real exchange would answer like this.
        let unknown_path = json!({"answer": {"status": 404, "executed": false}});
        arm(&desk, json!({"match": {"path": "/api/v3/simulator"}, "count": null, "do": unknown_path}))
            .await?;
        drill(&desk, "BTCUSDT").await?.expect(8, "LIVE_VENUE")?;
        desk.disarm().await?;

        let follower = (desk.leader().await? + 1) % 3;
        let mut file = desk.nodes.remove(follower).kill().await?;
        drill(&desk, "BTCUSDT").await?.expect(5, "UNREACHABLE")?;

        // One follower calls the venue live. Its connections end at this listener, which never reads them.
        let proxy = TcpListener::bind("127.0.0.1:0")?;
        let live =
            format!("\"https://exchange.invalid\"\nlive = true\nproxy = \"http://{}\"", proxy.local_addr()?);
        file.settings = file.settings.replace(&format!("\"http://{}\"", desk.exchange.address()), &live);
        desk.nodes.push(file.start().await?);
        let refused = drill(&desk, "BTCUSDT").await?.expect(8, "LIVE_VENUE")?;
        ensure!(refused.stdout.is_empty() && refused.stderr.contains("live = true"), "{refused:?}");

        ensure!(desk.exchange.control().ledger().await?.new_orders().count() == 0, "an order was sent");
        Ok(())
    });
}

/// Returns the example desk, with the lease of its strategy `manual` free for the drill.
fn setup(node_count: u64) -> Setup {
    Setup { lease: "desk", node_count, ..Setup::example() }
}

/// Runs a drill in this symbol to its end.
async fn drill(desk: &Desk, symbol: &str) -> Result<CommandResult> {
    wait_result(spawn(desk, symbol)?).await
}

/// Runs a drill that must fail this check and no other, and leave no order open.
async fn fails_at(desk: &Desk, check: &str) -> Result<()> {
    let result = drill(desk, "BTCUSDT").await?.expect(1, "DRILL_FAILED")?.json()?;
    let failed = rows(&result["checks"]).filter(|check| check["passed"] == false).map(|check| &check["name"]);
    ensure!(result["passed"] == false && Vec::from_iter(failed) == [check], "{result}");
    ensure!(open_order(desk).await?.is_none(), "an order is open after {result}");
    Ok(())
}

/// Starts a drill, and returns it with its open order once a request has met the fault.
async fn start_with_fault(desk: &Desk, fault: Value) -> Result<(Child, Placed)> {
    desk.disarm().await?;
    arm(desk, fault).await?;
    let running = spawn(desk, "BTCUSDT")?;
    let order = wait::until(WITHIN, "the fault", || async {
        let faults: Value = desk.exchange.control().get("/faults").await?;
        if faults["faults"][0]["met"] == 0 { Ok(None) } else { open_order(desk).await }
    });
    Ok((running, order.await?))
}

/// Adds a fault, by default one of requests.
async fn arm(desk: &Desk, mut fault: Value) -> Result<()> {
    if fault["on"].is_null() {
        fault["on"] = "request".into();
    }
    desk.control("/faults", json!({"faults": [fault]})).await
}

/// Returns an order of the account that is open at the exchange, if there is one.
async fn open_order(desk: &Desk) -> Result<Option<Placed>> {
    let orders = desk.exchange.control().ledger().await?.of_account("main").orders;
    Ok(orders.into_iter().find(|order| ["NEW", "PARTIALLY_FILLED"].contains(&order.status.as_str())))
}

fn spawn(desk: &Desk, symbol: &str) -> Result<Child> {
    let endpoints = Vec::from_iter(desk.nodes.iter().map(|node| node.file.api()));
    let mut command = Command::new(suite::binary());
    command.args([
        "drill",
        "exchange",
        "sim",
        "--account",
        "main",
        "--symbol",
        symbol,
        "--yes",
        "-o",
        "json",
    ]);
    command
        .arg("--report")
        .arg(desk.directory.join("report.json"))
        .env("TENURE_ENDPOINTS", endpoints.join(","));
    Ok(command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?)
}

fn signal(drill: &Child, signal: Signal) -> Result<()> {
    process::signal(drill.id().context("the drill runs")?, signal)
}

async fn wait_result(drill: Child) -> Result<CommandResult> {
    let output = timeout(WITHIN, drill.wait_with_output()).await??;
    Ok(CommandResult {
        code: output.status.code().context("the drill ended by a signal")?,
        stdout: String::from_utf8(output.stdout)?,
        stderr: String::from_utf8(output.stderr)?,
        took: Duration::ZERO,
    })
}

/// Returns the names of the checks that have this status in the report of a drill.
fn with_status<'a>(result: &'a Value, status: &str) -> Vec<&'a Value> {
    rows(&result["checks"]).filter(|check| check["status"] == status).map(|check| &check["name"]).collect()
}

/// Returns the message of a check in the report of a drill.
fn message<'a>(result: &'a Value, name: &str) -> &'a str {
    let check = rows(&result["checks"]).find(|check| check["name"] == name);
    check.and_then(|check| check["message"].as_str()).unwrap_or_default()
}

fn rows(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
