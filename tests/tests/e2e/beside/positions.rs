//! Positions, balances and findings on the command line and over HTTP, and as ccxt reads them at the exchange.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Map, Value, json};
use tests::cluster::Cluster;
use tests::exchange::Exchange;
use tests::gateway::{ACCOUNT, cluster_at, wait_settled};
use tests::rng::Rng;
use tests::trader::{MARKET, Trader};
use tests::{http, suite, wait};
use tokio::process::Command;

const SEEDS: u64 = 10;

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
    suite::beside("positions", async {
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
    suite::beside("findings", async {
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
        trader.place(MARKET, "FILLED").await?;

        let accept = format!("reconcile accept {} --reason withdrawn --yes", found[0]["id"]);
        trader.run(&accept).await?;
        trader.attempt(&accept).await?.expect(3, "NOT_FOUND")?;
        let balances = trader.run("balance list").await?;
        let usdt = rows(&balances).find(|it| it["asset"] == "USDT").context("USDT is listed")?;
        ensure!(usdt["adjustments"] == "-900" && usdt["transfers"] == "7", "{usdt}");
        Ok(())
    });
}

#[test]
fn ccxt_reads_same_balances_and_trades() {
    let Some(python) = suite::tool("ccxt_balances", "TENURE_VENUE_PYTHON") else { return };
    suite::beside("ccxt_balances", async {
        let (mut cluster, trader) = open().await?;
        for seed in 0..SEEDS {
            diverge(&mut cluster, &trader, Rng::new(seed)).await?;
            let read = read_with_ccxt(&python, &trader).await?;
            let agreed = wait::until(Duration::from_secs(90), "what ccxt reads", || async {
                let logged = logged(&trader).await?;
                ensure!(logged == read, "seed {seed}: the log has {logged}, and ccxt reads {read}");
                Ok(Some(()))
            });
            agreed.await?;
        }
        Ok(())
    });
}

/// Makes a transfer, an order whose answer may be lost, and a trade by hand that may meet a failover.
async fn diverge(cluster: &mut Cluster, trader: &Trader, mut random: Rng) -> Result<()> {
    trader.control("/settings", &json!({"fee_asset": (["", "ETH"][random.below(2) as usize])})).await?;
    if random.one_in(3) {
        trader.fail_next_order(json!("drop_response")).await?;
    }
    trader.place(MARKET, "FILLED").await?;
    let amount = format!("-1.{:04}1", random.below(10_000));
    trader.control("/deposit", &json!({"account": ACCOUNT, "asset": "USDT", "amount": amount})).await?;
    trader.wait_for("balance transfers", |it| rows(it).any(|it| it["amount"] == amount)).await?;
    if random.one_in(4) {
        cluster.signal(cluster.leader().await?, Signal::KILL).await?;
    }
    let (symbol, side) = [("BTCUSDT", "SELL"), ("ETHUSDT", "BUY")][random.below(2) as usize];
    trader
        .control("/orders", &json!({"account": ACCOUNT, "symbol": symbol, "side": side, "type": "MARKET", "quantity": "0.01"}))
        .await?;
    cluster.wait_ready().await.map(drop)
}

async fn read_with_ccxt(python: &OsStr, trader: &Trader) -> Result<Value> {
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/venue/account_with_ccxt.py");
    let ran = Command::new(python)
        .arg(program)
        .args([trader.exchange.address(), trader.exchange.control(), ACCOUNT.into()])
        .kill_on_drop(true)
        .output()
        .await?;
    ensure!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    Ok(serde_json::from_slice(&ran.stdout)?)
}

/// Returns the expected balances and the trades of the log, in the format of `account_with_ccxt.py`.
async fn logged(trader: &Trader) -> Result<Value> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let balances = trader.run("balance list").await?;
    let balances: Map<_, _> =
        rows(&balances).map(|it| (text(&it["asset"]), it["expected"].clone())).collect();
    let mut trades = BTreeSet::new();
    for order in rows(&trader.run("order list").await?) {
        let order = trader.get(order["order_id"].as_u64().context("an order has an id")?).await?;
        for fill in rows(&order["fills"]) {
            trades.insert(
                [&order["symbol"], &fill["trade_id"], &fill["quantity"], &fill["price"]].map(text).join(" "),
            );
        }
    }
    Ok(json!({"balances": balances, "trades": trades}))
}
