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
use venue_sim::engine::Symbol;
use venue_sim::identity::{ACCOUNT, HEDGE};
use venue_sim::memory::Memory;
use wire::v1;

use crate::desk::{Desk, SYMBOLS_MAX};
use crate::fault::Control;

/// Timeout of a request to the exchange, which is never frozen.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// Paths whose body names an open order.
const ON_ORDER: [&str; 3] = ["/fill", "/amend", "/expire"];

/// The fields of `GET /ledger` that the measurements need.
#[derive(Default, Deserialize)]
pub(crate) struct Ledger {
    pub now_ms: i64,
    pub requests: Vec<Request>,
    pub requests_forgotten: u64,
    #[serde(flatten)]
    pub spot: Market,
    pub futures: Market,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Market {
    pub orders: Vec<Order>,
    /// The stops of futures.
    pub algo_orders: Vec<AlgoOrder>,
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
    pub code: Option<i64>,
}

impl Request {
    /// Whether the exchange has accepted it as a new order.
    pub(crate) fn placed_order(&self) -> bool {
        // A path that ends with `test` only validates an order, and an amendment changes one.
        let is_amendment = self.endpoint.starts_with("PUT") || self.endpoint.ends_with("modify");
        self.side.is_some() && self.status == Some(200) && !self.endpoint.ends_with("test") && !is_amendment
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Order {
    pub account: String,
    pub symbol: String,
    pub order_id: u64,
    pub client_order_id: String,
    pub status: String,
    pub executed_qty: String,
    pub orig_qty: String,
    pub side: String,
    #[serde(rename = "type")]
    pub order_type: String,
    pub time: i64,
    pub update_time: i64,
    /// The time at which it has entered the book; -1 for a stop that waits for its trigger.
    pub working_time: i64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct AlgoOrder {
    pub account: String,
    pub symbol: String,
    pub side: String,
    pub position_side: String,
    pub order_type: String,
    pub quantity: String,
    pub close_position: bool,
    pub algo_status: String,
    pub create_time: i64,
    pub update_time: i64,
    /// 0 until it triggers.
    pub trigger_time: i64,
}

impl Order {
    pub(crate) fn is_open(&self) -> bool {
        matches!(&*self.status, "NEW" | "PARTIALLY_FILLED")
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Trade {
    pub account: String,
    pub symbol: String,
    pub order_id: u64,
    pub qty: String,
    #[serde(alias = "buyer")]
    pub is_buyer: bool,
    /// Empty on Spot.
    pub position_side: String,
    pub price: String,
    pub commission: String,
    pub commission_asset: Option<String>,
    pub time: i64,
}

/// Returns the names of all symbols that the exchange of a run can have.
pub(crate) fn symbols() -> Vec<String> {
    Symbol::many(SYMBOLS_MAX).into_iter().map(|symbol| symbol.name).collect()
}

/// Sends the bodies of a fault to an exchange in memory, so that a wrong one is refused before the run.
pub(crate) async fn rehearse(control: &Control, desk: &Desk) -> Result<(), String> {
    let mut options = Options::default();
    options.spot.symbols = Symbol::many(desk.symbol_count());
    options.futures.symbols = Symbol::many_futures(desk.symbol_count());
    options.accounts.push(HEDGE);
    for (account, _) in desk.accounts() {
        let mode = account.futures.as_ref().map(|futures| futures.position_mode());
        options.futures_accounts.entry(account.id.clone()).or_default().hedge_mode =
            mode == Some(v1::PositionMode::Hedge);
    }

    let (exchange, serve) = Memory::new(options, Arc::new(node::host::wall_ms));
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
        // Orders and positions exist only in the run.
        if !problem.starts_with("no such open order") && problem != "ReduceOnly Order is rejected." {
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::fault::Body;

    #[tokio::test]
    async fn rehearsal_has_position_mode_of_desk() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../cluster/desk-futures.toml");
        let desk = Desk::read(file).unwrap();
        let sale = |side: &str| {
            let body = json!({"product": "futures", "account": "hedge", "symbol": "BTCUSDT", "side": "SELL",
                              "positionSide": side, "type": "MARKET", "quantity": "0.003"});
            Control { path: "/orders".into(), body: Body(body), undo: None }
        };

        assert_eq!(rehearse(&sale("LONG"), &desk).await, Ok(()));
        assert!(rehearse(&sale("BOTH"), &desk).await.unwrap_err().contains("position side"));
    }
}
