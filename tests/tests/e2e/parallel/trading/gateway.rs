//! Orders of a gateway account, while nodes crash at every step of sending them. Each order must reach the
//! exchange at most once.

use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::audit::Logged;
use tests::cluster::{Cluster, Options};
use tests::gateway::{ACCOUNT, judge, market_order};
use tests::{figures, gateway, http, suite, wait};
use tokio::process::Command;
use tokio::time::sleep;

/// Steps after which a node ends itself, one after the other; the names of `controller::Step`.
const STEPS: [&str; 5] = ["proposed", "authorized", "sent", "answered", "recorded"];

/// Numbers of crashes and of orders in a whole run.
const KILLS: usize = 10;
const ORDERS: usize = 300;

/// Number of orders in a shorter run.
const ORDERS_MIN: usize = 200;

/// Number of orders that are requested at the same time.
const WORKERS: usize = 2;

/// Time from the last fault until every order has a known outcome.
const RESOLVED_WITHIN: Duration = Duration::from_secs(60);

/// Time for which an order may wait for its account.
const HOLD_MS: u64 = 60_000;

#[test]
fn dev_prints_a_working_order_command() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let line = cluster.announced.iter().find(|line| line.contains("order submit"));
        let line = line.context("`tenure dev` prints an order command")?;
        let shell = Command::new("sh").arg("-c").arg(line.trim()).stdin(Stdio::null()).output().await?;
        let printed = String::from_utf8_lossy(&shell.stdout).into_owned();
        ensure!(shell.status.success() && printed.starts_with("order_id"), "{line}: {shell:?}");
        // The exchange's event can acknowledge the order before its fill is known.
        wait::until(RESOLVED_WITHIN, "the fill", || async {
            Ok((cluster.cli().json(&["order", "list"]).await?[0]["status"] == "FILLED").then_some(()))
        })
        .await
    });
}

#[test]
fn orders_are_sent_once_despite_crashes() {
    // Every run requests a crash at each step. A crash can lose orders, and at most 5 % may be lost, so a
    // short run still needs many orders.
    let kills = suite::rounds(KILLS).max(STEPS.len());
    let orders = suite::rounds(ORDERS).max(ORDERS_MIN);
    suite::parallel(run(orders, kills));
}

/// Sends `orders` orders while nodes end themselves `kills` times, then compares the log with the exchange.
pub(crate) async fn run(orders: usize, kills: usize) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let crash = directory.path().join("crash");
    let environment = vec![("TENURE_TEST_CRASH".into(), crash.clone().into_os_string())];
    let options = Options { with_desk: true, environment, ..Options::default() };
    let cluster = Cluster::start_with(options).await?;
    let token = gateway::acquire(&cluster).await?;
    give_coins(&cluster).await?;
    let control = cluster.exchange();

    // The exchange loses answers and requests at random, which leaves orders with an unknown outcome.
    let fault = |act: Value, probability: &str| json!({"on": "request", "match": {"path": "/api/v3/order"}, "count": null, "chance": probability, "do": act});
    let faults = [
        fault(json!("drop_response"), "0.05"),
        fault(json!({"cut_body": {"after_bytes": 9}}), "0.05"),
        fault(json!({"answer": {"signal": "backend_timeout", "executed": true}}), "0.05"),
        fault(json!("drop_request"), "0.02"),
    ];
    control.arm(&faults).await?;

    let begun = AtomicUsize::new(0);
    let crashes_requested = AtomicUsize::new(0);
    let crashes_missed = AtomicUsize::new(0);
    let work = (0..WORKERS).map(|_| async {
        loop {
            let number = begun.fetch_add(1, Ordering::Relaxed);
            if number >= orders {
                return anyhow::Ok(());
            }

            // The crashes are spread evenly over the orders. The next node that reaches the step in this file
            // removes the file and aborts. So a file that is still there is a crash that did not happen.
            if number % (orders / kills) == orders / kills / 2 {
                crashes_missed.fetch_add(usize::from(crash.exists()), Ordering::Relaxed);
                let kill = crashes_requested.fetch_add(1, Ordering::Relaxed);
                std::fs::write(&crash, STEPS[kill % STEPS.len()])?;
            }
            submit(&cluster, token, number).await?;
        }
    });
    futures_util::future::try_join_all(work).await?;

    control.disarm().await?;
    cluster.wait_ready().await?;
    // An order or a cancel in flight does not count as unresolved. An order that was sent twice stays in the
    // ledger.
    let verdict = wait::until(RESOLVED_WITHIN, "a log that agrees with the exchange", || async {
        let unresolved = list(&cluster, "unresolved").await?;
        ensure!(unresolved.is_empty(), "{unresolved:?}");
        let ledger = control.ledger().await?;
        judge(list(&cluster, "list").await?, ledger).map(Some)
    });
    let verdict = verdict.await?;
    ensure!(verdict.sent * 100 >= verdict.orders * 95, "too few reached the exchange: {verdict:?}");

    // On a slow machine the next request can replace one whose step no order has reached yet.
    let missed = crashes_missed.load(Ordering::Relaxed) + usize::from(crash.exists());
    let crashes = crashes_requested.load(Ordering::Relaxed).saturating_sub(missed);
    ensure!(crashes * 2 > kills, "only {crashes} of {kills} requested crashes happened");
    figures::record("gateway", &json!({ "kills": crashes, "verdict": verdict }))
}

/// Submits an order. Every third one rests in the book and is cancelled.
async fn submit(cluster: &Cluster, token: u64, number: usize) -> Result<()> {
    let rests = number.is_multiple_of(3);
    let id = place(cluster, token, number, rests).await?;
    if rests {
        cancel(cluster, token, id).await;
    }
    Ok(())
}

/// Gives the strategy coins, because half of the orders of [`place`] sell, also after a lost purchase.
pub(crate) async fn give_coins(cluster: &Cluster) -> Result<()> {
    let adjust =
        "position adjust --account main --strategy manual --symbol BTCUSDT --by 0.5 --reason stock --yes";
    cluster.cli().json(&Vec::from_iter(adjust.split(' '))).await.map(drop)
}

/// Submits an order under one key until the log has authorised it, and returns its id. Even numbers buy, and
/// odd ones sell. An order that `rests` has a limit far from the market; any other is a market order.
pub(crate) async fn place(cluster: &Cluster, token: u64, number: usize, rests: bool) -> Result<u64> {
    let buys = number.is_multiple_of(2);
    let mut order = market_order(&format!("k{number}"), token);
    order["hold_ms"] = json!(HOLD_MS);
    order["side"] = json!(if buys { "BUY" } else { "SELL" });
    if rests {
        order["type"] = json!("LIMIT");
        order["price"] = json!(if buys { "57000" } else { "63000" });
    }
    // While its account is not reconciled an order waits. Each further request with its key tries it again.
    wait::until(RESOLVED_WITHIN, "an authorised order", || async {
        let answer = post_to_any_node(cluster, "", &order).await?;
        let order = if answer["order"].is_object() { &answer["order"] } else { &answer };
        let is_authorized = order["status"] != "INTENT";
        // Random faults can come so close together that they open the breaker, and again for minutes.
        if answer.to_string().contains("circuit breaker") {
            cluster.cli().json(&["breaker", "reset", "sim", "--reason", "the faults are random"]).await?;
        }
        Ok(order["order_id"].as_u64().filter(|_| is_authorized))
    })
    .await
}

/// Requests a cancel. The order may be closed already: then there is nothing to cancel.
pub(crate) async fn cancel(cluster: &Cluster, token: u64, id: u64) {
    let _ =
        post_to_any_node(cluster, &format!("/{id}/cancel"), &json!({ "lease": "manual", "token": token }))
            .await;
}

/// Posts to a path below `/api/v1/orders` at one node after the other. Returns the first success, and fails
/// at once for a status of 400 to 499.
async fn post_to_any_node(cluster: &Cluster, path: &str, body: &Value) -> Result<Value> {
    let mut last = String::new();
    for attempt in 0..600 {
        let port = cluster.http(1 + attempt % 3);
        if let Ok(answer) = http::post(port, &format!("/api/v1/orders{path}"), body).await {
            match answer.code {
                200 => return Ok(serde_json::from_str(&answer.body)?),
                400..=499 => anyhow::bail!("orders{path}: {}", answer.body),
                _ => last = answer.body,
            }
        }
        sleep(Duration::from_millis(50)).await;
    }
    anyhow::bail!("orders{path}: no answer in time; the last was {last}")
}

/// Returns the account's orders as `tenure order list` or `tenure order unresolved` prints them.
async fn list(cluster: &Cluster, verb: &str) -> Result<Vec<Logged>> {
    Ok(serde_json::from_value(cluster.cli().json(&["order", verb, "--account", ACCOUNT]).await?)?)
}
