//! Handshakes with clients and other nodes, for one listener.
//!
//! `node` passes every accepted connection through it. A client that fails is disconnected, and the log says
//! why: at most once a minute for the same reason. A silent client delays no other: it counts towards the
//! limit of [`Handshakes`] only from its first byte.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;

use crate::credentials::owner;
use crate::failures::{Failures, late, reason};
use crate::handshakes::Handshakes;
use crate::limits::HANDSHAKE_TIMEOUT;
use crate::{Closer, Keyring, Owner};

/// First byte of every TLS connection: a handshake record. No protocol of a node begins with it.
const HANDSHAKE_RECORD: u8 = 0x16;

/// Whether a listener speaks TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    Off,
    /// Clients with and without TLS are served, to switch a running cluster over.
    Optional,
    Required,
}

/// Protocol that a listener speaks inside TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// gRPC between nodes. Only certificates of nodes are accepted.
    Peer,
    Grpc,
    Http,
    Redis,
}

impl Protocol {
    pub(crate) const ALL: [Self; 4] = [Self::Peer, Self::Grpc, Self::Http, Self::Redis];

    /// Returns the protocol names of the handshake (ALPN). Clients of gRPC refuse a server without them.
    pub(crate) fn alpn(self) -> Vec<Vec<u8>> {
        match self {
            Self::Peer | Self::Grpc => vec![b"h2".to_vec()],
            Self::Http => vec![b"http/1.1".to_vec()],
            Self::Redis => Vec::new(),
        }
    }
}

/// A connection after its handshake.
pub struct Accepted {
    pub stream: crate::Stream,
    pub peer: SocketAddr,
    pub local: SocketAddr,
    /// Owner of the client's certificate, which a CA of this node has signed.
    pub owner: Option<Owner>,
}

impl Accepted {
    pub fn is_encrypted(&self) -> bool {
        matches!(self.stream, Either::Right(_))
    }
}

/// Secures the connections of one listener.
#[derive(Clone)]
pub struct Acceptor(pub(crate) Option<Arc<Secured>>);

/// The state of a listener with TLS.
pub(crate) struct Secured {
    listener: &'static str,
    pub(crate) protocol: Protocol,
    is_optional: bool,
    keyring: Arc<Keyring>,
    handshakes: Handshakes,
    failures: Failures,
}

impl Acceptor {
    /// Creates the acceptor of a listener without TLS.
    pub fn plain() -> Self {
        Self(None)
    }

    /// Creates the acceptor of a listener, whose name appears in the log. Handshakes run on `runtime`, a
    /// limited number at a time, or without one where the connections are accepted.
    pub fn new(
        listener: &'static str,
        protocol: Protocol,
        mode: Mode,
        keyring: Arc<Keyring>,
        runtime: Option<Handle>,
    ) -> Self {
        if mode == Mode::Off {
            return Self::plain();
        }
        let is_optional = mode == Mode::Optional;
        Self(Some(Arc::new(Secured {
            listener,
            protocol,
            is_optional,
            keyring,
            handshakes: Handshakes::on(runtime),
            failures: Failures::default(),
        })))
    }

    /// Completes the handshake of a connection. Returns `None` if it was refused or has ended.
    pub async fn accept(&self, socket: TcpStream) -> Option<Accepted> {
        // A client may have gone already.
        let (peer, local) = socket.peer_addr().ok().zip(socket.local_addr().ok())?;
        let Some(secured) = &self.0 else {
            return Some(Accepted { stream: Either::Left(socket), peer, local, owner: None });
        };
        match secured.accept(socket).await {
            Ok((stream, owner)) => Some(Accepted { stream, peer, local, owner }),
            Err(why) => {
                if secured.failures.is_new(&why) {
                    tracing::warn!(listener = secured.listener, client = %peer, why, "a TLS handshake failed");
                }
                None
            }
        }
    }

    /// Ends a connection through `closer` if the CA of its client's certificate is dropped.
    pub fn follow(&self, accepted: &Accepted, closer: Weak<dyn Closer>) {
        if let (Some(secured), Either::Right(stream)) = (&self.0, &accepted.stream)
            && let Some(chain) = stream.get_ref().1.peer_certificates()
        {
            secured.keyring.logins.add(chain, closer);
        }
    }
}

impl Secured {
    /// Returns the stream, and the owner of the client's certificate if it has shown one. An error is the
    /// reason for the log.
    pub(crate) async fn accept(&self, socket: TcpStream) -> Result<(crate::Stream, Option<Owner>), String> {
        // The first byte shows whether the client speaks TLS. If TLS is optional, any other client is served
        // without it.
        let first = first_byte(&socket).await;
        if self.is_optional && !matches!(first, Ok(HANDSHAKE_RECORD)) {
            return Ok((Either::Left(socket), None));
        }
        // The handshake reads that byte again, so only a failure to get it matters here.
        first?;

        let acceptor = TlsAcceptor::from(self.keyring.server(self.protocol));
        let stream = self.handshakes.complete(acceptor, socket).await?;
        let (_, session) = stream.get_ref();
        let owner = session.peer_certificates().and_then(|chain| owner(chain.first()?));

        // The same CA signs the certificates of users, and a user must not pass for a member of the cluster.
        if self.protocol == Protocol::Peer && !matches!(owner, Some(Owner::Node(_))) {
            let owner = owner.map_or("nobody".into(), |owner| owner.to_string());
            return Err(format!("the certificate belongs to {owner}, not to a node"));
        }
        Ok((Either::Right(Box::new(stream.into())), owner))
    }
}

/// Waits for the first byte. A client that sends none, like an idle connection of a pool, does not speak TLS.
async fn first_byte(socket: &TcpStream) -> Result<u8, String> {
    let mut first = [0];
    match timeout(HANDSHAKE_TIMEOUT, socket.peek(&mut first)).await {
        Ok(Ok(0)) => Err(reason(&io::ErrorKind::UnexpectedEof.into())),
        Ok(Ok(_)) => Ok(first[0]),
        Ok(Err(error)) => Err(reason(&error)),
        Err(_) => Err(late()),
    }
}
