//! Creation of a local cluster from new nodes, and the wait until it works.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use cli_common::requests;
use tenure_client::Client;
use tokio::net::TcpStream;
use wire::v1;

use crate::login;

/// Timeout until the cluster has an active leader.
const READY_WITHIN: Duration = Duration::from_secs(60);

/// Timeout until the gateway accounts are reconciled with the exchange. It takes well under a second if the
/// exchange runs.
const RECONCILED_WITHIN: Duration = Duration::from_secs(10);

/// Creates the cluster if it is new. Waits for an active leader and for the exchange, if any. Returns the
/// leader, and the client that the nodes accept. `ports` and `sockets` reach the same nodes: by TCP, and by
/// their admin sockets, which need no login.
pub async fn found<'a>(
    ports: &'a Client,
    sockets: Option<&'a Client>,
    exchange: Option<SocketAddr>,
) -> Result<(u64, &'a Client)> {
    let deadline = Instant::now() + READY_WITHIN;
    loop {
        let (client, answers) = login::ask(ports, sockets).await;
        let statuses: Vec<&v1::StatusResponse> =
            answers.iter().filter_map(|(_, status)| status.as_ref().ok()).collect();
        // `proven_active` is a leader that a quorum confirms, and that has finished taking over.
        let leader = statuses.iter().find_map(|status| status.proven_active);
        if let Some(leader) = leader
            && is_open(exchange).await
        {
            return Ok((leader, client));
        }

        // The cluster is initialised only if every node has answered, and none belongs to a cluster yet.
        let is_uninitialised = |status: &&v1::StatusResponse| {
            status.header.as_ref().is_some_and(|header| header.cluster_id.is_empty())
        };
        if statuses.len() == answers.len() && statuses.iter().all(is_uninitialised) {
            let request = v1::InitRequest { open: true, ..Default::default() };
            requests::create_cluster(client, &statuses, request).await?;
        }

        if Instant::now() > deadline {
            if login::is_required(&answers) {
                bail!(
                    "permissions are enforced in this data; set TENURE_TOKEN to the access token of an admin"
                );
            }
            let missing = if leader.is_some() { "exchange" } else { "active leader" };
            bail!("no {missing} after {READY_WITHIN:?}; see the logs");
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn is_open(exchange: Option<SocketAddr>) -> bool {
    let Some(exchange) = exchange else { return true };
    TcpStream::connect(exchange).await.is_ok()
}

/// Waits until the cluster takes orders for its accounts. Gives up after a while: without trading everything
/// else still works.
pub async fn wait_reconciled(client: &Client) {
    // A node that has not applied the last desk would not list its new accounts.
    let shown = requests::show_desk(client).await.ok();
    let desk_serial = shown.and_then(|shown| shown.header).map_or(0, |header| header.serial);
    let takes_orders = |status: &v1::StatusResponse| {
        let has_desk = status.header.as_ref().is_some_and(|header| header.serial >= desk_serial);
        has_desk && !status.accounts.is_empty() && status.accounts.iter().all(|account| account.reconciled)
    };

    let deadline = Instant::now() + RECONCILED_WITHIN;
    while Instant::now() < deadline {
        let statuses = client.statuses(Duration::from_millis(500)).await;
        if statuses.iter().any(|(_, status)| status.as_ref().is_ok_and(takes_orders)) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
