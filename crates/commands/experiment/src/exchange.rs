//! The control API of the run's simulated exchange: its faults, and its ledger. The *ledger* lists the
//! requests, orders and trades that the exchange has seen.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use venue_sim::Options;
use venue_sim::identity::ACCOUNT;
use venue_sim::memory::Memory;

use crate::fault::Control;

/// Timeout of a request to the exchange, which is never frozen.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// Paths whose body names an open order.
const ON_ORDER: [&str; 3] = ["/fill", "/amend", "/expire"];

/// The fields of `GET /ledger` that the measurements need.
#[derive(Default, Deserialize)]
pub(crate) struct Ledger {
    pub requests: Vec<Request>,
    pub requests_forgotten: u64,
    #[serde(flatten)]
    pub spot: Market,
    pub futures: Market,
}

#[derive(Default, Deserialize)]
pub(crate) struct Market {
    pub orders: Vec<Order>,
    pub trades: Vec<Trade>,
}

#[derive(Default, Deserialize)]
pub(crate) struct Request {
    pub number: u64,
    pub address: String,
    pub arrived_ms: i64,
    pub account: Option<String>,
    #[serde(rename = "door")]
    pub endpoint: String,
    pub client_order_id: Option<String>,
    pub side: Option<String>,
    pub timestamp: Option<String>,
    pub receive_window: Option<String>,
    pub status: Option<u16>,
}

impl Request {
    /// Whether the exchange has accepted it as a new order.
    pub(crate) fn placed_order(&self) -> bool {
        // A path that ends with `test` only validates an order.
        self.side.is_some() && self.status == Some(200) && !self.endpoint.ends_with("test")
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Order {
    pub account: String,
    pub symbol: String,
    pub order_id: u64,
    pub client_order_id: String,
    pub status: String,
    pub executed_qty: String,
}

impl Order {
    pub(crate) fn is_open(&self) -> bool {
        matches!(&*self.status, "NEW" | "PARTIALLY_FILLED")
    }
}

#[derive(Default, Deserialize)]
pub(crate) struct Trade {
    pub account: String,
    pub symbol: String,
    pub qty: String,
    #[serde(rename = "isBuyer", alias = "buyer")]
    pub is_buyer: bool,
}

pub(crate) fn symbols() -> Vec<String> {
    Options::default().spot.symbols.into_iter().map(|symbol| symbol.name).collect()
}

/// Sends the bodies of a fault to an exchange in memory, so that a wrong one is refused before the run.
pub(crate) async fn rehearse(control: &Control) -> Result<(), String> {
    let (exchange, serve) = Memory::new(Options::default(), Arc::new(node::host::wall_ms));
    tokio::spawn(serve);
    for (key, body) in [("body", Some(&control.body)), ("undo", control.undo.as_ref())] {
        let Some(mut body) = body.map(|body| body.0.clone()) else { continue };

        // The run supplies the id of an open order. Here any id lets the exchange check the rest of the body.
        if lacks_order(&control.path, &body) {
            body["order_id"] = json!(0);
        }
        let Err(error) = exchange.operate("POST", &control.path, &body).await else { continue };

        // The error holds the HTTP answer. The problem is `error` in its JSON body, or else the first line.
        let error = error.to_string();
        let answer =
            error.split_once("\r\n\r\n").and_then(|(_, body)| serde_json::from_str::<Value>(body).ok());
        let problem = answer
            .as_ref()
            .and_then(|answer| answer["error"].as_str())
            .or(error.lines().next())
            .unwrap_or("");
        // The order exists only in the run.
        if !problem.starts_with("no such open order") {
            return Err(format!("the exchange refuses exchange.{key} for {}: {problem}", control.path));
        }
    }

    if control.is_script() && control.body.0["faults"] == json!([]) {
        return Err("exchange.body has no fault in its list".into());
    }
    Ok(())
}

/// Returns whether the path acts on an order, and the body names none.
fn lacks_order(path: &str, body: &Value) -> bool {
    ON_ORDER.contains(&path) && body["order_id"].is_null() && body["client_order_id"].is_null()
}

/// The address of the control API.
#[derive(Clone, Copy)]
pub(crate) struct Exchange(pub SocketAddr);

impl Exchange {
    pub(crate) async fn ledger(self) -> Result<Ledger> {
        serde_json::from_str(&self.ledger_text().await?).context("the exchange's ledger cannot be read")
    }

    pub(crate) async fn ledger_text(self) -> Result<String> {
        http(self.0, "GET", "/ledger", "", ANSWER_WITHIN).await
    }

    pub(crate) async fn call(self, method: &str, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&http(self.0, method, path, "", ANSWER_WITHIN).await?)?)
    }

    /// Posts a body. If it must name an order and does not, it gets the newest open one of its account and
    /// symbol.
    pub(crate) async fn post(self, path: &str, mut body: Value) -> Result<Value> {
        if lacks_order(path, &body) {
            let ledger = self.ledger().await?;
            let market = if body["product"] == "futures" { ledger.futures } else { ledger.spot };
            let account = body["account"].as_str().unwrap_or(ACCOUNT);
            let open = market.orders.iter().filter(|order| order.is_open() && order.account == account);
            let newest =
                open.filter(|order| body["symbol"] == order.symbol).map(|order| order.order_id).max();
            body["order_id"] = json!(newest.context("the account has no open order in this symbol")?);
        }
        Ok(serde_json::from_str(&http(self.0, "POST", path, &body.to_string(), ANSWER_WITHIN).await?)?)
    }
}

/// Sends a request to a process of the run. Returns the body of the answer, and fails unless its status
/// is 200.
pub(crate) async fn http(
    to: SocketAddr,
    method: &str,
    path: &str,
    body: &str,
    limit: Duration,
) -> Result<String> {
    let exchange = async {
        let mut socket = TcpStream::connect(to).await?;
        // With HTTP/1.0 the answer has no chunks, and ends with the connection.
        let head = format!("{method} {path} HTTP/1.0\r\nhost: {to}\r\ncontent-length: {}", body.len());
        socket.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).await.map(|_| answer)
    };
    let answer = tokio::time::timeout(limit, exchange).await.map_err(Into::into).and_then(|result| result);
    let answer = answer.with_context(|| format!("{method} {path} at {to} got no answer"))?;

    // The status code is the second word of the first line.
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    ensure!(head.split(' ').nth(1) == Some("200"), "{method} {path} was refused: {body}");
    Ok(body.to_owned())
}
