//! TLS of a node: the certificates of its file, the acceptor of each listener, and the dialer for the other nodes.
//!
//! `lib.rs` opens it at the start; a wrong file is an error of the configuration. Afterwards replaced files take effect by
//! themselves. If they are wrong, the node keeps the old certificates and logs an error.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tls::{Acceptor, CertificateInfo, Dialer, Keyring, Mode, Protocol};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::config::{ClientCertificates, Config, Listener, Tls, host_ip};

/// Interval at which the node looks for replaced files.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Default)]
pub struct Security {
    settings: Tls,
    clients: Option<Arc<Keyring>>,
    /// Other certificates for the connections between the nodes.
    peers: Option<Arc<Keyring>>,
    /// Listeners beyond loopback that also serve clients without TLS.
    half_open: Vec<Listener>,
    look_now: Arc<Notify>,
}

impl Security {
    pub fn open(config: &Config) -> Result<Self, tls::Error> {
        let settings = config.tls.clone();
        let Some(files) = settings.files() else { return Ok(Self::default()) };
        let clients_need_one = settings.client_certificates == ClientCertificates::Required;
        let clients = Arc::new(Keyring::open(files, clients_need_one)?);
        let peers = settings.peer_files().map(|files| Keyring::open(files, true)).transpose()?;
        let is_open = |door: &Listener| {
            let is_optional = settings.mode(*door) == Mode::Optional;
            is_optional && !host_ip(&config.listen(*door)).is_some_and(|ip| ip.is_loopback())
        };
        let half_open = Listener::ALL.into_iter().filter(is_open).collect();
        let (clients, peers) = (Some(clients), peers.map(Arc::new));
        Ok(Self { settings, clients, peers, half_open, look_now: Arc::default() })
    }

    /// Returns the acceptor of a listener. Handshakes run on `runtime`, except those that must not wait for many others: of the other
    /// nodes, and of health checks.
    pub fn acceptor(&self, listener: Listener, runtime: &Handle) -> Acceptor {
        let keyring = if listener == Listener::Peer { self.for_peers() } else { self.clients.clone() };
        let waits = !matches!(listener, Listener::Peer | Listener::Http);
        keyring.map_or_else(Acceptor::plain, |keyring| {
            let (protocol, mode) = (protocol(listener), self.settings.mode(listener));
            Acceptor::new(listener.name(), protocol, mode, keyring, waits.then(|| runtime.clone()))
        })
    }

    pub fn dialer(&self) -> Dialer {
        let mode = self.settings.mode(Listener::Peer);
        self.for_peers().map_or_else(Dialer::plain, |keyring| Dialer::new(mode, keyring))
    }

    fn for_peers(&self) -> Option<Arc<Keyring>> {
        self.peers.clone().or_else(|| self.clients.clone())
    }

    fn keyrings(&self) -> impl Iterator<Item = &Arc<Keyring>> {
        self.clients.iter().chain(&self.peers)
    }

    /// Returns the same certificates with TLS required between the nodes. `None` unless it is optional.
    pub fn with_secured_peers(&self) -> Option<Self> {
        let is_optional = self.settings.mode(Listener::Peer) == Mode::Optional;
        is_optional.then(|| Self { settings: self.settings.clone().with_secured_peers(), ..self.clone() })
    }

    /// Connects to a listener of another node as this node's own file says: with or without TLS.
    pub async fn connect(&self, door: Listener, node: u64, address: &str) -> io::Result<tls::Stream> {
        let client = self.clients.as_ref().filter(|_| self.settings.mode(door) != Mode::Off);
        match client {
            _ if door == Listener::Peer => self.dialer().connect(node, address).await,
            Some(keyring) => tls::Client::of(keyring).connect(protocol(door), address).await,
            None => Dialer::plain().connect(node, address).await,
        }
    }

    /// Returns every certificate that this node uses.
    pub fn certificates(&self) -> Vec<CertificateInfo> {
        self.keyrings().flat_map(|keyring| keyring.certificates()).collect()
    }

    /// Returns the listeners beyond loopback that also serve clients without TLS.
    pub fn half_open(&self) -> impl Iterator<Item = &'static str> {
        self.half_open.iter().map(|door| door.name())
    }

    /// Loads the certificates from their files now, and returns the first error.
    pub fn reload(&self) -> Result<(), String> {
        if self.clients.is_none() {
            return Err("this node has no certificates: its file names none in [tls]".into());
        }
        let loaded = self.keyrings().try_for_each(|keyring| keyring.reload(SystemTime::now()));
        loaded.map_err(|error| format!("{:#}; the old ones stay in use", anyhow::Error::from(error)))
    }

    /// Makes [`Security::keep_fresh`] look for replaced files now.
    pub fn refresh(&self) {
        self.look_now.notify_one();
    }

    /// Loads replaced files, for the life of the process.
    pub async fn keep_fresh(self) {
        while self.clients.is_some() {
            let _ = timeout(REFRESH_INTERVAL, self.look_now.notified()).await;
            for keyring in self.keyrings() {
                match keyring.refresh(SystemTime::now()) {
                    Ok(true) => tracing::info!("new certificates are in use"),
                    Ok(false) => {}
                    Err(error) => {
                        let error = format!("{:#}", anyhow::Error::from(error));
                        tracing::error!(error, "the new certificates are wrong; the old ones stay in use");
                    }
                }
            }
        }
    }
}

fn protocol(door: Listener) -> Protocol {
    match door {
        Listener::Api => Protocol::Grpc,
        Listener::Peer => Protocol::Peer,
        Listener::Redis | Listener::Sentinel => Protocol::Redis,
        Listener::Http => Protocol::Http,
    }
}
