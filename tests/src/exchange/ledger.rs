//! Ledger of the simulated exchange: what it really did with each request, whatever it answered.
//!
//! An order's window is Binance's `recvWindow`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

/// Endpoints of the exchange for new orders.
pub const NEW_ORDER: &str = "POST /api/v3/order";
pub const NEW_FUTURES_ORDER: &str = "POST /fapi/v1/order";

/// HTTP status and error code with which the exchange rejects a request that arrives after its window.
const TOO_LATE: (Option<u16>, Option<i64>) = (Some(400), Some(-1021));

/// Fields of the exchange's `GET /ledger` that the tests need.
#[derive(Clone, Debug, Deserialize)]
pub struct Ledger {
    pub requests: Vec<Request>,
    /// Number of old requests that the exchange has dropped from its ledger.
    pub requests_forgotten: u64,
    pub orders: Vec<Placed>,
    pub trades: Vec<Trade>,
    #[serde(default)]
    futures: Futures,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct Futures {
    orders: Vec<Placed>,
    trades: Vec<Trade>,
}

/// A request that arrived at the exchange.
#[derive(Clone, Debug, Deserialize)]
pub struct Request {
    account: Option<String>,
    arrived_ms: i64,
    #[serde(rename = "door")]
    endpoint: String,
    pub client_order_id: Option<String>,
    pub symbol: Option<String>,
    pub side: Option<String>,
    pub quantity: Option<String>,
    pub timestamp: Option<String>,
    pub receive_window: Option<String>,
    pub fault: Option<String>,
    executed_ms: Option<i64>,
    pub status: Option<u16>,
    code: Option<i64>,
}

/// An order at the exchange.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Placed {
    pub account: String,
    pub symbol: String,
    pub order_id: u64,
    pub client_order_id: String,
    pub status: String,
    pub executed_qty: String,
    pub time: u64,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Trade {
    account: String,
    pub symbol: String,
    pub order_id: u64,
    pub id: u64,
    #[serde(alias = "buyer")]
    is_buyer: bool,
    /// `None` on Spot.
    position_side: Option<String>,
    qty: String,
    commission: String,
}

impl Ledger {
    /// Returns the ledger with the orders and trades of futures in the place of those of Spot. It has no
    /// stops.
    pub fn of_futures(self) -> Self {
        let Futures { orders, trades } = self.futures;
        Self { orders, trades, futures: Futures::default(), ..self }
    }

    /// Returns the part of the ledger that concerns one account.
    pub fn of_account(mut self, account: &str) -> Self {
        self.requests.retain(|request| request.account.as_deref() == Some(account));
        self.orders.retain(|order| order.account == account);
        self.trades.retain(|trade| trade.account == account);
        self
    }

    /// Returns the requests that place an order.
    pub fn new_orders(&self) -> impl Iterator<Item = &Request> {
        self.requests.iter().filter(|request| request.is_new_order())
    }

    /// Fails unless the exchange has rejected each new order that arrived late, and executed none after its
    /// window.
    ///
    /// Example: an order with the timestamp 1000 and a window of 2000 ms can be executed until 3000.
    pub fn check_windows(&self) -> Result<()> {
        for request in self.new_orders() {
            request.check_window().with_context(|| format!("{request:?}"))?;
        }
        Ok(())
    }

    /// Returns the greatest position, long or short, that the trades have made in a symbol. It assumes one
    /// account.
    pub fn greatest_position(&self) -> Result<f64> {
        let mut positions = BTreeMap::new();
        let mut greatest = 0.0_f64;
        for Trade { symbol, position_side, is_buyer, qty, commission, .. } in &self.trades {
            let position: &mut f64 = positions.entry((symbol, position_side)).or_default();
            let quantity: f64 = qty.parse()?;

            // On Spot a buyer pays the fee in the asset that it gets.
            let fee = if position_side.is_none() { commission.parse()? } else { 0.0 };
            *position += if *is_buyer { quantity - fee } else { -quantity };
            greatest = greatest.max(position.abs());
        }
        Ok(greatest)
    }
}

impl Request {
    /// Whether the request places an order.
    pub fn is_new_order(&self) -> bool {
        [NEW_ORDER, NEW_FUTURES_ORDER].contains(&self.endpoint.as_str())
    }

    /// Whether the exchange answered that the request was outside its window.
    pub fn is_refused_as_late(&self) -> bool {
        (self.status, self.code) == TOO_LATE
    }

    /// Whether the request arrived after its window. One without a timestamp or a window counts as late.
    pub fn arrived_late(&self) -> bool {
        self.not_after_ms().is_none_or(|not_after_ms| self.arrived_ms > not_after_ms)
    }

    /// Fails if the request arrived late and was not rejected for that, or was executed after its window.
    fn check_window(&self) -> Result<()> {
        let not_after_ms =
            self.not_after_ms().context("the request has no timestamp or no receive window")?;
        if self.arrived_late() {
            ensure!(
                self.is_refused_as_late(),
                "it arrived after {not_after_ms} and was not rejected as late"
            );
        }
        if self.status == Some(200) {
            let executed_ms = self.executed_ms.context("an accepted order has no time of execution")?;
            ensure!(executed_ms <= not_after_ms, "it was executed after {not_after_ms}");
        }
        Ok(())
    }

    /// Returns the last time at which the exchange may execute the request.
    fn not_after_ms(&self) -> Option<i64> {
        let number = |text: &Option<String>| text.as_ref()?.parse::<i64>().ok();
        Some(number(&self.timestamp)? + number(&self.receive_window)?)
    }
}
