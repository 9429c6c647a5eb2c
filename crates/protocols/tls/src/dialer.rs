//! Connections to other nodes and to servers, with TLS where it is in use.
//!
//! A node dials its peers with a [`Dialer`], and accepts only the certificate of the node that it expects.
//! The operator's commands use a [`Client`], which checks the host name instead. An error ends the attempt;
//! the caller decides whether to repeat it.

use std::io;
use std::path::Path;
use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_util::either::Either;

use crate::credentials::{Credentials, Error, Files, read_authorities};
use crate::failures::{Failures, explained};
use crate::keyring::client_config;
use crate::limits::{HANDSHAKE_TIMEOUT, LOOK_UP_WAIT};
use crate::owner::node_name;
use crate::{Keyring, Mode, Protocol, Stream, resolve};

/// First bytes of a client of HTTP/2. The server answers with its settings.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Connects a node to its peers.
pub struct Dialer {
    /// `None`: without TLS.
    keyring: Option<Arc<Keyring>>,
    is_optional: bool,
    failures: Failures,
}

impl Dialer {
    pub fn plain() -> Self {
        Self { keyring: None, is_optional: false, failures: Failures::default() }
    }

    /// Creates a dialer for the mode of this node's own peer listener.
    pub fn new(mode: Mode, keyring: Arc<Keyring>) -> Self {
        let keyring = (mode != Mode::Off).then_some(keyring);
        Self { keyring, is_optional: mode == Mode::Optional, failures: Failures::default() }
    }

    /// Connects to a node. If TLS is optional and the handshake fails, the connection is made without it:
    /// while a cluster is switched over, the other node may not have a certificate yet.
    pub async fn connect(&self, node: u64, address: &str) -> io::Result<Stream> {
        self.secure(open(address).await?, node, address).await
    }

    /// Tests whether a new connection to a node works: opens one, waits until that node has accepted it, and
    /// closes it.
    ///
    /// The test looks for wrong certificates and firewalls. So a node that takes the connection and then
    /// hangs is no error.
    pub async fn probe(&self, node: u64, address: &str) -> io::Result<()> {
        let socket = timeout(HANDSHAKE_TIMEOUT, open(address)).await??;
        let accepted = async {
            let mut stream = self.secure(socket, node, address).await?;

            // With TLS 1.3 the client's handshake ends before the server has verified its certificate.
            // A refusal can make the write fail; the read then returns its cause.
            let _ = stream.write_all(HTTP2_PREFACE).await;
            stream.read_u8().await.map(drop).map_err(|error| explained(&error))
        };
        timeout(HANDSHAKE_TIMEOUT, accepted).await.unwrap_or(Ok(()))
    }

    /// Makes the handshake on an open socket, unless TLS is off. The peer must show the certificate of the
    /// node with this id.
    async fn secure(&self, socket: TcpStream, node: u64, address: &str) -> io::Result<Stream> {
        let Some(keyring) = &self.keyring else { return Ok(Either::Left(socket)) };
        let name = ServerName::try_from(node_name(node)).expect("a DNS name");
        let error = match handshake(keyring.client(), name, socket).await {
            Ok(stream) => return Ok(stream),
            Err(error) => error,
        };

        if self.failures.is_new(&format!("{node} {error}")) {
            // The log line shows whether the connection goes on without TLS.
            let without = self.is_optional;
            tracing::warn!(peer = node, address, why = %error, without, "TLS to another node failed");
        }

        // The failed handshake has used the socket up, so the fallback without TLS needs a new one.
        if self.is_optional { open(address).await.map(Either::Left) } else { Err(error) }
    }
}

/// Connects the operator's commands to nodes.
#[derive(Clone)]
pub struct Client(pub(crate) Arc<ClientConfig>);

impl Client {
    /// Reads the CA, and the own certificate with its key if there is one.
    pub fn load(authority: &Path, own: Option<(&Path, &Path)>) -> Result<Self, Error> {
        let config = match own {
            Some((certificate, key)) => {
                let files = Files {
                    certificate: certificate.to_owned(),
                    key: key.to_owned(),
                    authority: authority.to_owned(),
                };
                let Credentials { certified, authorities, .. } = Credentials::load(&files)?;
                client_config(authorities, Some(certified))
            }
            None => client_config(Arc::new(read_authorities(authority)?.1), None),
        };
        Ok(Self(Arc::new(config)))
    }

    /// Returns a client for the listeners of a node, with that node's CAs. It shows the node's certificate
    /// only if they require one, because the certificate may be valid only for servers.
    pub fn of(keyring: &Keyring) -> Self {
        Self(keyring.client_of_listeners())
    }

    /// Connects to HOST:PORT. The server's certificate must cover the host.
    pub async fn connect(&self, protocol: Protocol, address: &str) -> io::Result<Stream> {
        let mut config = ClientConfig::clone(&self.0);
        config.alpn_protocols = protocol.alpn();

        // An IPv6 address has brackets in HOST:PORT, and none in a certificate.
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let name =
            ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        handshake(Arc::new(config), name, open(address).await?).await
    }
}

async fn open(address: &str) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(&resolve(address, LOOK_UP_WAIT).await?[..]).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

async fn handshake(
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
    socket: TcpStream,
) -> io::Result<Stream> {
    match TlsConnector::from(config).connect(name, socket).await {
        Ok(stream) => Ok(Either::Right(Box::new(stream.into()))),
        Err(error) => Err(explained(&error)),
    }
}
