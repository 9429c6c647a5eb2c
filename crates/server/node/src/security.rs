//! TLS of a node: the certificates of its file, the acceptor of each listener, and the dialer for the other
//! nodes.
//!
//! The files are read at the start; a wrong file is an error of the configuration. Afterwards replaced files
//! take effect by themselves. If they are wrong, the node keeps the old certificates, and the self-checks
//! report the fault.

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
    /// Loads and verifies the certificates that the config file names. Without any, TLS is off.
    pub fn open(config: &Config) -> Result<Self, tls::Error> {
        let settings = config.tls.clone();
        let Some(files) = settings.files() else { return Ok(Self::default()) };

        // With TLS between the nodes, a certificate must name this node: the separate one for peers if there
        // is one, and else the one for clients.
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

        let is_half_open = |listener: &Listener| {
            let is_optional = settings.mode(*listener) == Mode::Optional;
            is_optional && !host_ip(&config.listen(*listener)).is_some_and(|ip| ip.is_loopback())
        };
        let half_open = Listener::ALL.into_iter().filter(is_half_open).collect();

        Ok(Self { settings, clients: Some(clients), peers: peers.map(Arc::new), half_open, operator: None })
    }

    /// Returns the acceptor of a listener. Handshakes run on `runtime`, except those that must not wait for
    /// many others: of the other nodes, and of health checks.
    pub fn acceptor(&self, listener: Listener, runtime: &Handle) -> Acceptor {
        let keyring = if listener == Listener::Peer { self.for_peers() } else { self.clients.clone() };
        let Some(keyring) = keyring else { return Acceptor::plain() };

        let is_urgent = matches!(listener, Listener::Peer | Listener::Http);
        let handshake_runtime = if is_urgent { None } else { Some(runtime.clone()) };
        let mode = self.settings.mode(listener);
        Acceptor::new(listener.name(), protocol(listener), mode, keyring, handshake_runtime)
    }

    /// Returns the dialer for connections to the other nodes.
    pub fn dialer(&self) -> Dialer {
        let mode = self.settings.mode(Listener::Peer);
        self.for_peers().map_or_else(Dialer::plain, |keyring| Dialer::new(mode, keyring))
    }

    /// Returns the separate certificates for the nodes, or else those for clients.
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

    /// Connects to a listener of another node, with TLS if this node's config file has it for that listener.
    pub async fn connect(&self, listener: Listener, node: u64, address: &str) -> io::Result<tls::Stream> {
        let client = self.clients.as_ref().filter(|_| self.settings.mode(listener) != Mode::Off);
        match client {
            _ if listener == Listener::Peer => self.dialer().connect(node, address).await,
            // Without an operator's certificate this node shows its own.
            Some(keyring) => {
                let client = self.operator.clone().unwrap_or_else(|| tls::Client::of(keyring));
                client.connect(protocol(listener), address).await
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
        self.half_open.iter().map(|listener| listener.name())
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

/// Returns the advertised hosts of the listeners for clients with TLS. A node on the network may leave unused
/// ones on loopback.
fn hosts_for_clients(config: &Config) -> Vec<String> {
    let is_local =
        |listener| host(&config.advertise(listener)).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let is_used = |listener: &Listener| {
        let is_secured = *listener != Listener::Peer && config.tls.mode(*listener) != Mode::Off;
        // A loopback address counts only if gRPC is on loopback too, so that the whole node is local.
        is_secured && (!is_local(*listener) || is_local(Listener::Api))
    };
    let hosts = Listener::ALL
        .into_iter()
        .filter(is_used)
        .map(|listener| host(&config.advertise(listener)).to_owned());

    // Sorted, and each host once.
    BTreeSet::from_iter(hosts).into_iter().collect()
}

fn protocol(listener: Listener) -> Protocol {
    match listener {
        Listener::Api => Protocol::Grpc,
        Listener::Peer => Protocol::Peer,
        Listener::Redis | Listener::Sentinel => Protocol::Redis,
        Listener::Http => Protocol::Http,
    }
}
