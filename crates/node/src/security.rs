//! TLS of a node: the certificates of its file, the acceptor of each listener, and the dialer for the other nodes.
//!
//! The files are read at the start; a wrong file is an error of the configuration. Afterwards replaced files take effect by
//! themselves. If they are wrong, the node keeps the old certificates, and the self-checks report the fault.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;

use tls::{Acceptor, CertificateInfo, Dialer, Keyring, Mode, Protocol, Purpose};
use tokio::runtime::Handle;

use crate::config::{ClientCertificates, Config, Listener, Tls, host, host_ip};

#[derive(Clone, Default)]
pub struct Security {
    settings: Tls,
    clients: Option<Arc<Keyring>>,
    /// Other certificates for the connections between the nodes.
    peers: Option<Arc<Keyring>>,
    /// Listeners beyond loopback that also serve clients without TLS.
    half_open: Vec<Listener>,
    /// Certificates of an operator, for [`Security::connect`].
    pub operator: Option<tls::Client>,
}

impl Security {
    pub fn open(config: &Config) -> Result<Self, tls::Error> {
        let settings = config.tls.clone();
        let Some(files) = settings.files() else { return Ok(Self::default()) };
        let node = (settings.mode(Listener::Peer) != Mode::Off).then_some(config.node.id);
        let peers =
            settings.peer_files().map(|files| Keyring::open(files, Purpose { node, ..Purpose::default() }));
        let peers = peers.transpose()?;
        let purpose = Purpose {
            node: node.filter(|_| peers.is_none()),
            hosts: hosts_for_clients(config),
            needs_client_certificates: settings.client_certificates == ClientCertificates::Required,
        };
        let clients = Arc::new(Keyring::open(files, purpose)?);
        let is_open = |door: &Listener| {
            let is_optional = settings.mode(*door) == Mode::Optional;
            is_optional && !host_ip(&config.listen(*door)).is_some_and(|ip| ip.is_loopback())
        };
        let half_open = Listener::ALL.into_iter().filter(is_open).collect();
        let (clients, peers) = (Some(clients), peers.map(Arc::new));
        Ok(Self { settings, clients, peers, half_open, operator: None })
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
            Some(keyring) => {
                let client = self.operator.clone().unwrap_or_else(|| tls::Client::of(keyring));
                client.connect(protocol(door), address).await
            }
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

    /// Returns the causes for which peers or clients refuse the certificates in use.
    pub fn faults(&self) -> Vec<String> {
        self.keyrings().filter_map(|keyring| keyring.verify(SystemTime::now()).err()).map(describe).collect()
    }

    /// Loads the certificates from their files, and returns the faults of those files.
    pub(crate) fn reload(&self) -> Vec<String> {
        let reload = |keyring: &Arc<Keyring>| match keyring.reload(SystemTime::now()) {
            Ok(is_new) => {
                if is_new {
                    tracing::info!("new certificates are in use");
                }
                keyring.verify(SystemTime::now()).err().map(describe)
            }
            Err(error) => Some(format!("{}; the old ones stay in use until a restart", describe(error))),
        };
        self.keyrings().filter_map(reload).collect()
    }
}

fn describe(error: tls::Error) -> String {
    format!("{:#}", anyhow::Error::from(error))
}

/// Returns the advertised hosts of the listeners for clients with TLS. A node on the network may leave unused ones on loopback.
fn hosts_for_clients(config: &Config) -> Vec<String> {
    let is_local =
        |listener| host(&config.advertise(listener)).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let is_used = |listener: &Listener| {
        let is_secured = *listener != Listener::Peer && config.tls.mode(*listener) != Mode::Off;
        is_secured && (!is_local(*listener) || is_local(Listener::Api))
    };
    let hosts = Listener::ALL.into_iter().filter(is_used).map(|it| host(&config.advertise(it)).to_owned());
    BTreeSet::from_iter(hosts).into_iter().collect()
}

fn protocol(door: Listener) -> Protocol {
    match door {
        Listener::Api => Protocol::Grpc,
        Listener::Peer => Protocol::Peer,
        Listener::Redis | Listener::Sentinel => Protocol::Redis,
        Listener::Http => Protocol::Http,
    }
}
