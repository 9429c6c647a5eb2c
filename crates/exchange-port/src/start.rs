//! Starts the port: checks its names against the desk, finds the exchange, and reads the open orders.
//!
//! The port has a thread and connections of its own, so that no request of the bot delays a renewal. It ends with the process.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use tenure_client::{Client, ConnectOptions, Error, v1};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use venue::{Connect, Endpoint};

use crate::cluster::{Deadline, desk};
use crate::key::Key;
use crate::limits::{BACKGROUND_PAUSE, START_TIMEOUT};
use crate::preset::Access;
use crate::public::Exchange;
use crate::{Port, now_ms, rules, server};

/// The names under which a port trades, and its ways to the cluster and the exchange.
#[derive(Clone)]
pub struct Settings {
    pub lease: String,
    pub strategy: String,
    pub account: String,
    pub algorithm: String,
    pub trader: String,
    /// The gRPC endpoints of all nodes.
    pub endpoints: Vec<String>,
    pub options: ConnectOptions,
    /// The source of market data. `None`: the URL that the nodes use.
    pub exchange: Option<Endpoint>,
    pub connect: Arc<dyn Connect>,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings do not fit the desk.
    #[error("{0}")]
    Desk(String),
    #[error("no node names a URL of the venue {0}")]
    NoExchange(String),
    #[error(transparent)]
    Cluster(#[from] Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Settings {
    /// Checks the settings, so that a standby learns of a mistake long before its grant.
    pub async fn check(&self, client: &Client) -> Result<(), StartError> {
        let account = self.account_in(&desk(client, Deadline::from_now()).await?)?;
        if account.limits.is_none_or(|limits| limits.message_rate.is_none()) {
            tracing::warn!(
                account = self.account,
                "the account has no message_rate, so one bot can use up the exchange's order count for all; set it in the desk file"
            );
        }
        let members = client
            .call_any(async |node| Client::cluster(node).members(v1::MembersRequest {}).await)
            .await?
            .members;
        let (endpoints, voters) =
            (self.endpoints.len(), members.iter().filter(|member| member.voter).count());
        if endpoints < voters {
            tracing::warn!(
                endpoints,
                voters,
                "only the leader reads balances for the bot; name all nodes in --endpoints"
            );
        }
        Ok(())
    }

    /// Returns the account, unless the names do not fit the desk.
    fn account_in(&self, desk: &v1::Configuration) -> Result<v1::Account, StartError> {
        let Self { lease, strategy, account, .. } = self;
        let found = desk.accounts.iter().find(|it| it.id == *account);
        let fault = match (desk.strategies.iter().find(|it| it.id == *strategy), found) {
            (None, _) => format!("the desk has no strategy {strategy:?}, or the user has no right to it"),
            (_, None) => format!("the desk has no account {account:?}, or the user has no right to it"),
            (Some(it), _) if !it.accounts.contains(account) => {
                format!("strategy {strategy} trades on {}, not on {account}", it.accounts.join(", "))
            }
            (Some(it), _) if it.lease != *lease => {
                format!("strategy {strategy} trades under the lease {}, not {lease}", it.lease)
            }
            (_, Some(it)) if it.mode() != v1::AccountMode::Gateway => {
                format!("{account} is a direct account; the exchange port needs a gateway account")
            }
            (_, Some(account)) => return Ok(account.clone()),
        };
        Err(StartError::Desk(fault))
    }

    /// Starts the port for a grant, and returns when it serves.
    pub async fn start(self, listener: TcpListener, token: u64) -> Result<Access, StartError> {
        let address = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        let (started, result) = oneshot::channel();
        let run = async move {
            let opened = async {
                Ok((tokio::net::TcpListener::from_std(listener)?, self.open(address, token).await?))
            };
            match opened.await {
                Ok((listener, port)) => {
                    let Key { api_key, secret, .. } = &port.key;
                    let _ = started.send(Ok(Access {
                        address,
                        api_key: api_key.clone(),
                        secret: secret.clone(),
                    }));
                    server::serve(port, listener).await;
                }
                Err(error) => drop(started.send(Err(error))),
            }
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        std::thread::Builder::new().name("exchange-port".into()).spawn(move || runtime.block_on(run))?;
        result.await.map_err(io::Error::other)?
    }

    /// Repeats the start while it fails for lack of a leader, or of a node that knows the exchange.
    async fn open(&self, address: SocketAddr, token: u64) -> Result<Arc<Port>, StartError> {
        let (client, began) = (Client::new(&self.endpoints, self.options.clone())?, Instant::now());
        loop {
            match self.try_open(&client, address, token).await {
                Err(
                    StartError::NoExchange(_)
                    | StartError::Cluster(Error::NotExecuted { .. } | Error::Unknown { .. }),
                ) if began.elapsed() < START_TIMEOUT => sleep(BACKGROUND_PAUSE).await,
                opened => return opened,
            }
        }
    }

    async fn try_open(
        &self,
        client: &Client,
        address: SocketAddr,
        token: u64,
    ) -> Result<Arc<Port>, StartError> {
        let desk = desk(client, Deadline::from_now()).await?;
        let venue = self.account_in(&desk)?.venue;
        let rules = rules::of_venue(desk, &venue).into();
        let endpoint = match &self.exchange {
            Some(endpoint) => endpoint.clone(),
            None => exchange_of_nodes(client, &venue)
                .await
                .ok_or_else(|| StartError::NoExchange(venue.clone()))?,
        };
        let exchange = Exchange::new(venue, endpoint.clone(), self.connect.clone());
        let (view, placements, disowned) = Default::default();
        let (settings, client) = (self.clone(), client.clone());
        let port = Arc::new(Port {
            settings,
            token,
            client,
            key: Key::random(),
            view,
            placements,
            disowned,
            exchange,
            rules,
        });
        let (watch, serial) = port.load().await?;
        port.view.begin(serial, now_ms());
        port.read_ban().await;
        tokio::spawn(port.clone().follow(watch));
        tokio::spawn(port.clone().follow_balances());
        tokio::spawn(port.clone().follow_ban());
        let open_orders = port.view.list(None, |order| !order.stage.is_closed()).len();
        tracing::info!(%address, market_data = %endpoint, open_orders, "the exchange port listens");
        Ok(port)
    }
}

/// Returns the address at which a node reaches a venue.
async fn exchange_of_nodes(client: &Client, venue: &str) -> Option<Endpoint> {
    let statuses = client.statuses(Duration::ZERO).await.into_iter().filter_map(|(_, status)| status.ok());
    let ways = statuses.flat_map(|status| status.ways).filter(|way| way.venue == venue);
    let v1::Way { address, tls, .. } = ways.min_by_key(|way| way.fault.is_some())?;
    format!("{}://{address}", if tls { "https" } else { "http" }).parse().ok()
}
