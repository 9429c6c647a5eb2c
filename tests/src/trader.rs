//! Trader on a gateway account, as an operator on the command line.
//!
//! The desk must have the trader's strategy, by default `manual`, under the lease of that name.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cli::{Cli, CommandResult};
use crate::exchange::Control;
use crate::gateway::ACCOUNT;
use crate::wait;

/// Terms of an order that rests in the book.
pub const RESTING: &str = "--symbol BTCUSDT --side buy --type limit --quantity 0.001 --price 57000";

/// Terms of an order that is filled at once.
pub const MARKET: &str = "--symbol BTCUSDT --side buy --type market --quantity 0.001";

/// Time for the cluster to learn what the exchange knows. The proof that it never had an order takes 24 s.
const KNOWN_WITHIN: Duration = Duration::from_secs(90);

/// Time for the cluster to learn an outcome that needs no proof.
const KNOWN_SOON: Duration = Duration::from_secs(15);

/// Number of keys that were used. All traders share it, so two of one desk never use the same key.
static ORDERS: AtomicU64 = AtomicU64::new(0);

pub struct Trader {
    pub exchange: Control,
    pub cli: Cli,
    pub account: &'static str,
    pub strategy: &'static str,
    /// The `trader` of its orders.
    pub person: &'static str,
    /// Fencing token of the strategy's lease.
    pub token: u64,
}

impl Trader {
    pub fn new(exchange: Control, cli: Cli, token: u64) -> Self {
        Self { exchange, cli, account: ACCOUNT, strategy: "manual", person: "ann", token }
    }

    /// Runs a command line with `-o json`.
    pub async fn attempt(&self, command: &str) -> Result<CommandResult> {
        self.cli.run_json(&command.split_whitespace().collect::<Vec<_>>()).await
    }

    /// Runs a command line that must succeed, and returns its output.
    pub async fn run(&self, command: &str) -> Result<Value> {
        self.attempt(command).await?.expect(0, "").with_context(|| command.to_owned())?.json()
    }

    /// Submits an order under a new key.
    pub async fn submit(&self, terms: &str) -> Result<CommandResult> {
        let names =
            format!("--account {} --strategy {} --trader {}", self.account, self.strategy, self.person);
        self.attempt(&format!("order submit {names} {} {} {terms}", self.next_key(), self.lease())).await
    }

    /// Submits an order that the cluster must authorise at once, and returns its id.
    pub async fn submit_accepted(&self, terms: &str) -> Result<u64> {
        self.submit(terms).await?.json()?["order_id"].as_u64().context("an order has an id")
    }

    /// Submits an order as soon as the account takes one, waits until it has this status, and returns its id.
    pub async fn place(&self, terms: &str, status: &str) -> Result<u64> {
        let submitted = wait::until(KNOWN_WITHIN, "an account that takes orders", || async {
            let submitted = self.submit(terms).await?;
            // An account refuses orders until the leader has reconciled it.
            ensure!(!submitted.stderr.contains("UNRECONCILED"), "{submitted:?}");
            Ok(Some(submitted))
        });
        let order = submitted.await?.json()?["order_id"].as_u64().context("an order has an id")?;
        self.wait_status(order, status).await?;
        Ok(order)
    }

    pub async fn cancel(&self, order: u64) -> Result<CommandResult> {
        self.attempt(&format!("order cancel {order} {}", self.lease())).await
    }

    pub async fn replace(&self, order: u64, terms: &str) -> Result<Value> {
        self.run(&format!("order replace {order} {} {} {terms}", self.next_key(), self.lease())).await
    }

    pub async fn get(&self, order: u64) -> Result<Value> {
        self.run(&format!("order get {order}")).await
    }

    /// Waits until the order has this status, and returns the order.
    pub async fn wait_status(&self, order: u64, status: &str) -> Result<Value> {
        self.wait_for(&format!("order get {order}"), |order| order["status"] == status).await
    }

    /// Waits for a status that the answer of the exchange, or its loss, must cause without delay.
    pub async fn wait_status_soon(&self, order: u64, status: &str) -> Result<()> {
        wait::until(KNOWN_SOON, status, || async {
            Ok((self.get(order).await?["status"] == status).then_some(()))
        })
        .await
    }

    /// Repeats a command line until its output meets the condition, and returns that output.
    pub async fn wait_for(&self, command: &str, condition: impl Fn(&Value) -> bool) -> Result<Value> {
        wait::until(KNOWN_WITHIN, &format!("another output of `{command}`"), || async {
            let output = self.run(command).await?;
            ensure!(condition(&output), "{output}");
            Ok(Some(output))
        })
        .await
    }

    /// Lets the exchange fill a resting order in `count` trades of `quantity` each.
    pub async fn fill(&self, order: u64, count: usize, quantity: &str) -> Result<()> {
        let order = self.get(order).await?;
        let (symbol, name) = (&order["symbol"], &order["client_order_id"]);
        let fill =
            json!({"account": self.account, "symbol": symbol, "client_order_id": name, "quantity": quantity});
        for _ in 0..count {
            self.control("/fill", &fill).await?;
        }
        Ok(())
    }

    /// Applies a fault to the next new order. `act` is the fault's action in the exchange's control API.
    pub async fn fail_next_order(&self, act: Value) -> Result<()> {
        let fault = json!({"on": "request", "match": {"method": "POST", "path": "/api/v3/order"}, "do": act});
        self.exchange.arm(&[fault]).await
    }

    /// Applies a fault to every new order from now on.
    pub async fn fail_orders(&self, act: Value) -> Result<()> {
        let matched = json!({"method": "POST", "path": "/api/v3/order"});
        self.exchange.arm(&[json!({"on": "request", "match": matched, "count": null, "do": act})]).await
    }

    /// Sends a request to the control API of the exchange.
    pub async fn control(&self, path: &str, body: &Value) -> Result<()> {
        self.exchange.post(path, body).await.map(drop)
    }

    /// Returns the options that name the lease and its fencing token.
    pub fn lease(&self) -> String {
        format!("--lease {} --token {}", self.strategy, self.token)
    }

    /// Returns the option `--key` with an idempotency key that no order has used.
    fn next_key(&self) -> String {
        format!("--key gateway-{}", ORDERS.fetch_add(1, Ordering::Relaxed))
    }
}
