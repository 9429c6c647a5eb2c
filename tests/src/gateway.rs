//! Gateway account of the example desk, whose orders the leader sends.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use crate::audit::{Audit, Logged};
use crate::cluster::{Cluster, Options};
use crate::exchange::ledger::Ledger;
use crate::wait;

/// Account that the cluster sends orders for.
pub const ACCOUNT: &str = "main";

/// Twice the time needed to prove that the exchange never had an order.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);

/// Starts a cluster with the example desk, whose nodes use the exchange at `url`.
pub async fn cluster_at(url: String) -> Result<Cluster> {
    Cluster::start_with(Options { with_desk: true, exchange_url: Some(url), ..Options::default() }).await
}

/// Takes the lease of the strategy `manual` for longer than any test, and returns its token.
pub async fn acquire(cluster: &Cluster) -> Result<u64> {
    let lease = ["lease", "acquire", "manual", "--holder", "test", "--ttl", "2h"];
    cluster.cli().json(&lease).await?["token"].as_u64().context("a token")
}

/// Waits until the account is reconciled and every order has a known outcome.
pub async fn wait_settled(cluster: &Cluster) -> Result<()> {
    wait::until(SETTLED_WITHIN, "a reconciled account without unresolved orders", || async {
        let status = cluster.cli().json(&["status"]).await?;
        let account = &status["accounts"][0];
        ensure!(account["account"] == ACCOUNT, "{status}");
        Ok((account["reconciled"] == true && account["unresolved"] == 0).then_some(()))
    })
    .await
}

/// Returns a market order of the strategy `manual` under the lease of the same name, as the body of
/// `POST /api/v1/orders`.
pub fn market_order(key: &str, token: u64) -> Value {
    json!({
        "key": key, "account": ACCOUNT, "strategy": "manual", "algorithm": "test", "trader": "ann", "symbol": "BTCUSDT",
        "side": "BUY", "type": "MARKET", "quantity": "0.001", "lease": "manual", "token": token,
    })
}

/// Totals of a run.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    pub orders: usize,
    /// Requests that reached the exchange.
    pub sent: usize,
    /// Orders that the exchange has.
    pub placed: usize,
    pub fills: usize,
}

/// Fails unless the account passes the [`Audit`], has no foreign order, and none that the exchange accepted
/// late.
pub fn judge(log: Vec<Logged>, ledger: Ledger) -> Result<Verdict> {
    let ledger = ledger.of_account(ACCOUNT);
    ledger.check_windows()?;

    let orders = log.len();
    let audit = Audit::pass(log, &ledger)?;
    let external = audit.first_external();
    ensure!(external.is_none(), "the cluster has not sent {external:?}");

    Ok(Verdict { orders, sent: ledger.new_orders().count(), placed: audit.placed(), fills: audit.fills() })
}
