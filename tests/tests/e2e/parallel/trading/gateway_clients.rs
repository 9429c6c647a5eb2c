//! A client of Binance reads the account on which the cluster trades. It must see the orders and fills that
//! the log shows.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::exchange::Exchange;
use tests::gateway::{self, ACCOUNT};
use tests::{figures, suite};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use super::gateway::{cancel, give_coins, place};

/// Number of seeds for the exchange in a whole run. Each gives other prices and other lost answers. A
/// standard run applies [`suite::rounds`] twice, and uses two.
const SEEDS: usize = 10;

/// Number of orders. A third is filled, a third is cancelled, and a third stays open.
const ORDERS: usize = 24;

/// Time until log and exchange agree. If the exchange refuses a cancel because the lost first one succeeded,
/// the leader must query the order, which the log shows as open until then.
const AGREES_WITHIN: Duration = Duration::from_secs(10);

/// Time for a read, with the start of the client.
const READ_WITHIN: Duration = Duration::from_secs(20);

#[test]
#[ignore = "needs ccxt"]
fn binance_client_sees_gateway_orders() {
    let Some(python) = suite::tool("TENURE_VENUE_PYTHON") else { return };
    suite::parallel(async {
        let mut seeds = Vec::new();
        for seed in 0..suite::few_rounds(SEEDS) {
            seeds.push(trade(&python, seed as u64).await.with_context(|| format!("seed {seed}"))?);
        }
        figures::record("exchange_clients_gateway", &json!(seeds))
    });
}

/// Trades at an exchange that loses answers, with one kill of the leader, and returns what the client saw.
async fn trade(python: &OsStr, seed: u64) -> Result<Value> {
    let exchange = Exchange::start_seeded(seed).await?;
    let mut cluster = gateway::cluster_at(format!("http://{}", exchange.address())).await?;
    let token = gateway::acquire(&cluster).await?;
    give_coins(&cluster).await?;
    gateway::wait_settled(&cluster).await?;

    let lost = |act: Value| json!({"on": "request", "match": {"path": "/api/v3/order"}, "count": null, "chance": "0.05", "do": act});
    let faults = [
        lost(json!("drop_response")),
        lost(json!({"cut_body": {"after_bytes": 9}})),
        lost(json!({"answer": {"signal": "backend_timeout", "executed": true}})),
    ];
    exchange.control().arm(&faults).await?;

    let mut reader = Reader::start(python, &exchange)?;
    for number in 0..ORDERS {
        if number == ORDERS / 2 {
            let leader = cluster.leader().await?;
            cluster.signal(leader, Signal::KILL).await?;
        }

        // The client reads while the order is placed.
        reader.ask().await?;
        let id = place(&cluster, token, number, number % 3 > 0).await?;
        if number % 3 == 1 {
            cancel(&cluster, token, id).await;
        }
        reader.answer().await?;
    }
    gateway::wait_settled(&cluster).await?;

    let settled = Instant::now();
    let seen = loop {
        reader.ask().await?;
        let seen = reader.answer().await?;
        let (logged, at_exchange) = (logged(&cluster).await?, read_by_client(&seen)?);
        if logged == at_exchange {
            let AccountView { open, fills } = logged;
            ensure!(open.len() == ORDERS / 3 && fills.len() >= ORDERS / 3, "{open:?}, {fills:?}");
            break seen;
        }
        ensure!(settled.elapsed() < AGREES_WITHIN, "the log shows {logged:?}, the exchange {at_exchange:?}");
    };
    Ok(json!({
        "seed": seed, "library": seen["library"], "version": seen["version"], "reads": seen["reads"],
        "agreed_after_ms": figures::millis(settled.elapsed()),
    }))
}

/// Open orders and all fills of an account.
#[derive(Debug, PartialEq, Eq)]
struct AccountView {
    /// Both ids, side, quantity, price and filled quantity of each open order.
    open: BTreeSet<[String; 6]>,
    /// Order id at the exchange, trade id, quantity, price, commission and its asset of each fill.
    fills: BTreeSet<[String; 6]>,
}

/// Returns the account as `tenure order list` and `tenure order get` show it.
async fn logged(cluster: &Cluster) -> Result<AccountView> {
    let cli = cluster.cli();
    let (mut open, mut fills) = (BTreeSet::new(), BTreeSet::new());
    for listed in rows(&cli.json(&["order", "list", "--account", ACCOUNT]).await?)? {
        let order = cli.json(&["order", "get", &listed["order_id"].to_string()]).await?;
        if order["status"] == "OPEN" {
            let names = ["client_order_id", "venue_order_id", "side", "quantity", "price", "filled_quantity"];
            open.insert(names.map(|name| text(&order[name])));
        }
        for fill in rows(&order["fills"])? {
            let [trade, quantity, price, commission, asset] =
                ["trade_id", "quantity", "price", "commission", "commission_asset"]
                    .map(|name| text(&fill[name]));
            fills.insert([text(&order["venue_order_id"]), trade, quantity, price, commission, asset]);
        }
    }
    Ok(AccountView { open, fills })
}

/// Returns the account as the client read it at the exchange.
fn read_by_client(seen: &Value) -> Result<AccountView> {
    let all = |list: &str, names: [&str; 6]| -> Result<BTreeSet<[String; 6]>> {
        Ok(rows(&seen[list])?.iter().map(|row| names.map(|name| text(&row[name]))).collect())
    };
    Ok(AccountView {
        open: all("open", ["clientOrderId", "orderId", "side", "origQty", "price", "executedQty"])?,
        fills: all("trades", ["orderId", "id", "qty", "price", "commission", "commissionAsset"])?,
    })
}

/// Client that reads the account on request.
struct Reader {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Reader {
    fn start(python: &OsStr, exchange: &Exchange) -> Result<Self> {
        let mut command = Command::new(python);
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/venue/reads_with_python_binance.py"));
        command.args([exchange.address(), exchange.control().address()]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn()?;
        let stdout = process.stdout.take().context("standard output is not piped")?;
        Ok(Self { process, lines: BufReader::new(stdout).lines() })
    }

    /// Requests a read without waiting for it.
    async fn ask(&mut self) -> Result<()> {
        let stdin = self.process.stdin.as_mut().context("standard input is not piped")?;
        Ok(stdin.write_all(b"\n").await?)
    }

    /// Returns the result of the read.
    async fn answer(&mut self) -> Result<Value> {
        let line = timeout(READ_WITHIN, self.lines.next_line()).await.context("the client hangs")??;
        Ok(serde_json::from_str(&line.context("the client has ended: its error is above")?)?)
    }
}

fn rows(list: &Value) -> Result<&Vec<Value>> {
    list.as_array().with_context(|| format!("not a list: {list}"))
}

/// Returns a name or number as text. The exchange pads decimals with zeros, which are removed.
fn text(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    match text.contains('.') && text.parse::<f64>().is_ok() {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text,
    }
}
