//! Starts the port: checks its settings against the desk, finds the exchange, and reads the open orders.
//!
//! The port has a thread and connections of its own, so that no request of the bot delays a renewal of the
//! lease. It ends with the process.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use state_file::Saver;
use tenure_client::{Client, ConnectOptions, Error, v1};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use venue::{Connect, Endpoint};

use crate::cancel::UnconfirmedCancels;
use crate::cluster::{Deadline, configuration};
use crate::desk::Desk;
use crate::dialect::Dialect;
use crate::disowned::Disowned;
use crate::former_ids::RecognizedOrders;
use crate::key::Key;
use crate::limits::{BACKGROUND_PAUSE, START_TIMEOUT};
use crate::place::Placements;
use crate::preset::{Access, Preset};
use crate::public::Exchange;
use crate::traffic::Traffic;
use crate::view::View;
use crate::{Port, now_ms, server};

/// The names under which a port trades, and how it connects to the cluster and the exchange.
#[derive(Clone)]
pub struct Settings {
    pub lease: String,
    pub strategy: String,
    pub account: String,
    pub algorithm: String,
    pub trader: String,
    /// Whether a Spot port shows only the strategy's own coins even without `long_only`.
    pub own_balances: bool,
    pub preset: Option<Preset>,
    /// The gRPC endpoints of all nodes.
    pub endpoints: Vec<String>,
    pub options: ConnectOptions,
    /// The source of market data. `None`: the URL that the nodes use.
    pub exchange: Option<Endpoint>,
    pub connect: Arc<dyn Connect>,
}

/// The grant of the lease for which a port lives.
pub struct Grant {
    pub token: u64,
    /// The port records the bot's requests there.
    pub traffic: Traffic,
    pub files: Option<Saver>,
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
    /// Checks the settings, so that a standby learns of a mistake long before it gets the lease. Logs a
    /// warning for risky ones.
    pub async fn check(&self, client: &Client) -> Result<(), StartError> {
        let desk = configuration(client, Deadline::from_now()).await?;
        self.account_in(&desk)?;

        let list_members = async |node| Client::cluster(node).members(v1::MembersRequest {}).await;
        let members = client.call_any(list_members).await?.members;
        let voters = members.iter().filter(|member| member.voter).count();
        let endpoints = self.endpoints.len();
        if endpoints < voters {
            tracing::warn!(
                endpoints,
                voters,
                "only the leader reads balances for the bot; name all nodes in --endpoints"
            );
        }
        Ok(())
    }

    /// Returns whether this machine gets an answer from the exchange.
    pub async fn reaches_exchange(&self, client: &Client) -> bool {
        let open = async {
            let account = self.account_in(&configuration(client, Deadline::from_now()).await?)?;
            let endpoint = self.exchange_of(client, &account).await?;
            let dialect = Dialect::of_account(&account);
            Ok::<_, StartError>(Exchange::new(
                dialect,
                account.venue,
                endpoint,
                self.connect.clone(),
                Traffic::default(),
            ))
        };

        match open.await {
            Ok(exchange) => exchange.probe().await,
            Err(_) => false,
        }
    }

    /// Returns the source of market data: the configured address, or else the one that the nodes use.
    async fn exchange_of(&self, client: &Client, account: &v1::Account) -> Result<Endpoint, StartError> {
        match &self.exchange {
            Some(endpoint) => Ok(endpoint.clone()),
            None => {
                let endpoint = exchange_of_nodes(client, &account.venue).await;
                endpoint.ok_or_else(|| StartError::NoExchange(account.venue.clone()))
            }
        }
    }

    /// Returns the port's account in the desk. Fails unless it is a *gateway* account, whose orders the
    /// cluster sends, and the strategy trades on it under this lease.
    fn account_in(&self, desk: &v1::Configuration) -> Result<v1::Account, StartError> {
        let Self { lease, strategy, account, .. } = self;
        let desk_strategy = desk.strategies.iter().find(|listed| listed.id == *strategy);
        let desk_account = desk.accounts.iter().find(|listed| listed.id == *account);

        let mismatch = match (desk_strategy, desk_account) {
            (None, _) => {
                format!("the desk has no strategy {strategy:?}, or the user has no permission for it")
            }
            (_, None) => format!("the desk has no account {account:?}, or the user has no permission for it"),
            (Some(listed), _) if !listed.accounts.contains(account) => {
                format!("strategy {strategy} trades on {}, not on {account}", listed.accounts.join(", "))
            }
            (Some(listed), _) if listed.lease != *lease => {
                format!("strategy {strategy} trades under the lease {}, not {lease}", listed.lease)
            }
            (_, Some(listed)) if listed.mode() != v1::AccountMode::Gateway => {
                format!("{account} is a direct account; the exchange port needs a gateway account")
            }
            (_, Some(listed)) => return Ok(listed.clone()),
        };
        Err(StartError::Desk(mismatch))
    }

    /// Starts the port on a thread of its own, for this grant. Returns when the port serves.
    pub async fn start(self, listener: TcpListener, grant: Grant) -> Result<Access, StartError> {
        let address = listener.local_addr()?;
        listener.set_nonblocking(true)?;

        let (started, result) = oneshot::channel();
        let run = self.run(listener, address, grant, started);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        std::thread::Builder::new().name("exchange-port".into()).spawn(move || runtime.block_on(run))?;

        result.await.map_err(io::Error::other)?
    }

    /// Opens the port, reports the result to `started`, and then serves the bot until the process ends.
    async fn run(
        self,
        listener: TcpListener,
        address: SocketAddr,
        grant: Grant,
        started: oneshot::Sender<Result<Access, StartError>>,
    ) {
        let opened = async {
            let listener = tokio::net::TcpListener::from_std(listener)?;
            let port = self.open(address, &grant).await?;
            Ok((listener, port))
        };

        match opened.await {
            Ok((listener, port)) => {
                let Key { api_key, secret, .. } = &port.key;
                let access = Access {
                    address,
                    stream_root: "",
                    dialect: port.dialect,
                    api_key: api_key.clone(),
                    secret: secret.clone(),
                };
                let _ = started.send(Ok(access));
                server::serve(port, listener).await;
            }
            Err(error) => {
                let _ = started.send(Err(error));
            }
        }
    }

    /// Opens the port. Retries for [`START_TIMEOUT`] while there is no leader, or no node that knows the
    /// exchange.
    async fn open(&self, address: SocketAddr, grant: &Grant) -> Result<Arc<Port>, StartError> {
        let client = Client::new(&self.endpoints, self.options.clone())?;
        let began = Instant::now();

        loop {
            match self.try_open(&client, address, grant).await {
                Err(
                    StartError::NoExchange(_)
                    | StartError::Cluster(Error::NotExecuted { .. } | Error::Unknown { .. }),
                ) if began.elapsed() < START_TIMEOUT => sleep(BACKGROUND_PAUSE).await,
                opened => return opened,
            }
        }
    }

    /// Builds the port from the cluster's present state, and starts the tasks that keep it current.
    async fn try_open(
        &self,
        client: &Client,
        address: SocketAddr,
        grant: &Grant,
    ) -> Result<Arc<Port>, StartError> {
        let desk = configuration(client, Deadline::from_now()).await?;
        let account = self.account_in(&desk)?;
        let dialect = Dialect::of_account(&account);
        let desk = Arc::new(Desk::from_configuration(desk, self, &account.venue));

        let endpoint = self.exchange_of(client, &account).await?;
        let exchange = Exchange::new(
            dialect,
            account.venue,
            endpoint.clone(),
            self.connect.clone(),
            grant.traffic.clone(),
        );

        let port = Arc::new(Port {
            settings: self.clone(),
            dialect,
            token: grant.token,
            client: client.clone(),
            key: Key::random(),
            view: View::new(dialect.order_events),
            placements: Placements::default(),
            recognized: RecognizedOrders::default(),
            disowned: Disowned::default(),
            unconfirmed_cancels: UnconfirmedCancels::default(),
            exchange,
            traffic: grant.traffic.clone(),
            files: grant.files.clone(),
            unclaimed: Mutex::default(),
            answered_by_query: Mutex::default(),
            desk: desk.into(),
        });

        // The bot's first request must already find the open orders, and must not reach an exchange that has
        // banned the address.
        let (watch, serial) = port.load().await?;
        port.view.begin(serial, now_ms());
        port.load_unclaimed().await?;
        port.read_ban().await;

        tokio::spawn(port.clone().follow_orders(watch));
        tokio::spawn(port.clone().follow_balances());
        tokio::spawn(port.clone().follow_ban());
        tokio::spawn(port.clone().follow_route());
        tokio::spawn(port.clone().report_held_back());
        // On futures the events show only the symbols that the strategy owns, so the desk must stay current.
        if dialect.shows_external_orders {
            tokio::spawn(port.clone().follow_desk());
        }
        if !port.last_desk().own_symbols.is_empty() {
            tokio::spawn(port.clone().follow_own_coins());
        }

        let open_orders = port.view.list(None, |order| !order.stage.is_closed()).len();
        tracing::info!(%address, api = dialect.name, market_data = %endpoint, open_orders, "the exchange port listens");
        Ok(port)
    }
}

/// Returns the address that the nodes use for a venue. Prefers that of a node which reaches it.
async fn exchange_of_nodes(client: &Client, venue: &str) -> Option<Endpoint> {
    // The addresses need no quorum, so no node waits for one.
    let statuses = client.statuses(Duration::ZERO).await.into_iter().filter_map(|(_, status)| status.ok());
    let routes = statuses.flat_map(|status| status.ways).filter(|route| route.venue == venue);
    let route = routes.min_by_key(|route| route.fault.is_some())?;

    let v1::Way { address, tls, .. } = route;
    let scheme = if tls { "https" } else { "http" };
    format!("{scheme}://{address}").parse().ok()
}
