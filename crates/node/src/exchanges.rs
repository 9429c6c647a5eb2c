//! Connections to exchanges, and the gateway accounts with their API keys, as the node's file configures them. The controller
//! sends orders through them.
//!
//! The connections are opened when the node starts, and the keys are read again at each SIGHUP. If a key cannot be read, the node
//! logs an error and runs on: it does more than trade. A failed connection attempt is returned to the adapter in `venue`.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use anyhow::{Context, Error, Result};
use controller::{Account, Accounts, NewKey};
use domain::{AccountId, VenueId};
use futures_util::future::BoxFuture;
use rustix::time::{ClockId, clock_gettime};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use venue::binance::{self, ApiKey, KeySlot, Transport};
use venue::proxy::tunnel;
use venue::{Breaker, Connect, Endpoint, Endpoints, Socket};

use crate::config::{Config, exchange};
use crate::outbound::{dial, machine_roots, tls_client};

/// The accounts in the node's file.
pub struct Exchanges(BTreeMap<AccountId, OpenAccount>);

struct OpenAccount {
    venue: VenueId,
    transport: Arc<Transport>,
    key: KeySlot,
}

impl Exchanges {
    pub fn open(config: &Config) -> Result<Self> {
        let mut transports = BTreeMap::new();
        for (id, venue) in &config.venues {
            transports.insert(id, transport(venue, venue.endpoints().map_err(Error::msg)?)?);
        }
        let mut accounts = BTreeMap::new();
        for (id, account) in &config.accounts {
            let transport = transports.get(&account.venue).context("the file was checked")?.clone();
            let key = key_or_log(id, account).map(KeySlot::from).unwrap_or_default();
            accounts.insert(id.parse()?, OpenAccount { venue: account.venue.parse()?, transport, key });
        }
        Ok(Self(accounts))
    }

    pub fn accounts(&self) -> Accounts {
        let account = |(id, open): (&AccountId, &OpenAccount)| {
            let adapter = binance::Account::new(id.clone(), open.key.clone(), open.transport.clone());
            (id.clone(), Account { venue: open.venue.clone(), exchange: Arc::new(adapter) })
        };
        self.0.iter().map(account).collect()
    }

    pub fn key_in_use(&self, venue: &VenueId, account: &AccountId) -> Option<KeySlot> {
        self.0.get(account).filter(|open| open.venue == *venue).map(|open| open.key.clone())
    }

    /// Returns each exchange at which this node has an account.
    pub(crate) fn transports(&self) -> BTreeMap<&VenueId, &Transport> {
        self.0.values().map(|open| (&open.venue, &*open.transport)).collect()
    }

    /// Returns the circuit breaker that the accounts of a venue obey.
    pub fn breaker(&self, venue: &VenueId) -> Option<Arc<dyn Breaker>> {
        self.0.values().find(|open| open.venue == *venue)?.transport.breaker()
    }

    /// Reads the keys that `config` names, and returns those that differ from the ones in use.
    pub fn new_keys(&self, config: &Config) -> BTreeMap<AccountId, NewKey> {
        let new_key = |(name, account): (&String, &exchange::Account)| {
            let id: AccountId = name.parse().ok()?;
            let Some(open) = self.0.get(&id).filter(|open| open.venue.as_str() == account.venue) else {
                tracing::warn!(
                    account = name,
                    "a new account, or another venue for an account, needs a restart"
                );
                return None;
            };
            let key = key_or_log(name, account).filter(|key| !open.key.holds(key))?;
            let exchange = Arc::new(binance::Account::new(id.clone(), key.clone(), open.transport.clone()));
            let slot = open.key.clone();
            Some((id, NewKey { exchange, adopt: Box::new(move || slot.set(key)) }))
        };
        config.accounts.iter().filter_map(new_key).collect()
    }
}

/// Returns the exchange at these addresses, behind the venue's proxy if it has one.
pub fn transport(venue: &exchange::Venue, endpoints: Endpoints) -> Result<Arc<Transport>> {
    let proxy = venue.proxy().map_err(Error::msg)?;
    let proxy = proxy.map(|endpoint| Proxy { endpoint, login: venue.proxy_login.clone() });
    Ok(Arc::new(Transport::new(endpoints, Arc::new(Network::new(proxy)), Arc::new(steady_ms))))
}

/// Returns the connections of a program that asks an exchange by itself, without a proxy.
pub fn network() -> Arc<dyn Connect> {
    Arc::new(Network::new(None))
}

/// Returns the connections of such a program through an HTTP proxy.
pub fn network_behind(proxy: Endpoint, login: Option<exchange::Secret>) -> Arc<dyn Connect> {
    Arc::new(Network::new(Some(Proxy { endpoint: proxy, login })))
}

fn key_or_log(name: &str, account: &exchange::Account) -> Option<ApiKey> {
    let log = |error: &String| {
        tracing::error!(account = name, error, "the API key cannot be read; correct it and send SIGHUP")
    };
    key(account).inspect_err(log).ok()
}

/// Reads the API key of an account. The error names the setting.
pub fn key(account: &exchange::Account) -> Result<ApiKey, String> {
    let read =
        |name: &str, secret: &exchange::Secret| secret.read().map_err(|error| format!("{name}: {error}"));
    let (id, secret) = (read("api_key", &account.api_key)?, read("secret", &account.secret)?);
    ApiKey::new(&id, &secret).map_err(|error| error.to_string())
}

/// Returns the milliseconds since boot, including time in suspend: an exchange's clock continues then, too.
fn steady_ms() -> u64 {
    let now = clock_gettime(ClockId::Boottime);
    let part = |part: i64| u64::try_from(part).expect("the clock counts from boot");
    part(now.tv_sec) * 1_000 + part(now.tv_nsec) / 1_000_000
}

/// TCP connections, and TLS with the certificates that this machine trusts.
struct Network {
    tls: TlsConnector,
    proxy: Option<Proxy>,
}

#[derive(Clone)]
struct Proxy {
    endpoint: Endpoint,
    login: Option<exchange::Secret>,
}

impl Network {
    fn new(proxy: Option<Proxy>) -> Self {
        Self { tls: TlsConnector::from(Arc::new(tls_client(machine_roots()))), proxy }
    }
}

impl Connect for Network {
    fn connect(&self, to: Endpoint) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let (tls, proxy) = (self.tls.clone(), self.proxy.clone());
        Box::pin(async move {
            let socket = match proxy {
                None => dial(&to).await?,
                Some(proxy) => {
                    let named = |error| io::Error::other(format!("proxy {}: {error}", proxy.endpoint));
                    proxy.dial(&to).await.map_err(named)?
                }
            };
            if !to.is_encrypted {
                return Ok(Box::new(socket) as Box<dyn Socket>);
            }
            let name = ServerName::try_from(to.host).map_err(io::Error::other)?;
            Ok(Box::new(tls.connect(name, socket).await?) as Box<dyn Socket>)
        })
    }
}

impl Proxy {
    async fn dial(&self, to: &Endpoint) -> io::Result<TcpStream> {
        let login = self.login.as_ref().map(exchange::Secret::read).transpose().map_err(io::Error::other)?;
        let mut socket = dial(&self.endpoint).await?;
        tunnel(&mut socket, to, login.as_deref().map(str::trim)).await?;
        Ok(socket)
    }
}
