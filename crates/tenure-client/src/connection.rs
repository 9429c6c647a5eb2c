//! Connections to nodes: over TCP, TLS or a Unix socket, and with the access token if there is one.
//!
//! Certificates and tokens are checked when they are set. A channel connects at its first use, and again
//! after a failure, so a connection that cannot be made is an error of the call that needs it. A token never
//! appears in an error or a log, and is sent in plain text only to a node that has answered in plain text.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Endpoint, Uri};
use tonic::{Request, Status};

use crate::Error;
use crate::limits::{CONNECT_TIMEOUT, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT};

/// Prefix of an endpoint that is a Unix socket.
pub const UNIX: &str = "unix:";

/// Environment variables with the access token, or with the path of a file that contains it.
const TOKEN: &str = "TENURE_TOKEN";
const TOKEN_FILE: &str = "TENURE_TOKEN_FILE";

/// Environment variables with the paths of the CA's certificate, and of the client's certificate and key.
const TLS_AUTHORITY: &str = "TENURE_TLS_AUTHORITY";
const TLS_CERTIFICATE: &str = "TENURE_TLS_CERTIFICATE";
const TLS_KEY: &str = "TENURE_TLS_KEY";

/// The preface of an HTTP/2 connection, with an empty `SETTINGS` frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// A channel to one node, for the stubs of [`v1`](crate::v1). It sends the access token with each request.
pub type Channel = InterceptedService<tonic::transport::Channel, Authorization>;

/// Login and encryption of a [`Client`](crate::Client). The default has neither.
#[derive(Clone, Default)]
pub struct ConnectOptions {
    authorization: Authorization,
    /// `None`: plain TCP.
    connector: Option<Connector>,
}

/// Some editors begin a file with it.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// Opens a connection to an address.
type Connector = Arc<dyn Fn(String) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> + Send + Sync>;

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

impl ConnectOptions {
    /// Returns the options of [`login_from_env`](Self::login_from_env), with TLS if `TENURE_TLS_AUTHORITY`
    /// names a CA. `TENURE_TLS_CERTIFICATE` and `TENURE_TLS_KEY` name the client's own certificate.
    pub fn from_env() -> Result<Self, Error> {
        let login = Self::login_from_env()?;
        match (file_of(TLS_AUTHORITY)?, file_of(TLS_CERTIFICATE)?, file_of(TLS_KEY)?) {
            (None, None, None) => Ok(login),
            (Some(authority), None, None) => login.with_tls(&authority, None),
            (Some(authority), Some(certificate), Some(key)) => {
                login.with_tls(&authority, Some((&certificate, &key)))
            }
            _ => Err(Error::Config(format!(
                "a client certificate needs all of {TLS_AUTHORITY}, {TLS_CERTIFICATE} and {TLS_KEY}"
            ))),
        }
    }

    /// Returns options with the access token of `TENURE_TOKEN` or of the file `TENURE_TOKEN_FILE`, if either
    /// is set. They have no TLS.
    pub fn login_from_env() -> Result<Self, Error> {
        let token = match (std::env::var(TOKEN), std::env::var_os(TOKEN_FILE)) {
            (Ok(token), _) => token,
            (Err(_), Some(file)) => std::fs::read_to_string(&file)
                .map_err(|error| Error::Config(format!("{TOKEN_FILE}: {file:?} cannot be read: {error}")))?,
            (Err(_), None) => return Ok(Self::default()),
        };
        Self::default().with_token(&token).map_err(|error| Error::Config(format!("{TOKEN}: {error}")))
    }

    /// Sends this access token with each request. `tenure token issue` makes one.
    pub fn with_token(self, token: &str) -> Result<Self, Error> {
        let value = format!("Bearer {}", token.trim_start_matches(BYTE_ORDER_MARK).trim())
            .parse::<MetadataValue<Ascii>>();
        let mut value = value.map_err(|_| Error::Config("not an access token".into()))?;
        value.set_sensitive(true);
        Ok(Self { authorization: Authorization(Some(value)), ..self })
    }

    /// Connects with TLS, and only to nodes whose certificate `authority` has signed for the host of the
    /// endpoint. `identity` is the client's own certificate and its private key. All three are PEM.
    pub fn with_tls(self, authority: &[u8], identity: Option<(&[u8], &[u8])>) -> Result<Self, Error> {
        let tls = TlsConnector::from(Arc::new(tls_config(authority, identity)?));
        Ok(self.with_connector(move |endpoint| handshake(tls.clone(), endpoint)))
    }

    /// Opens each connection to HOST:PORT with this function, for a tunnel or for other TLS settings. It
    /// replaces [`with_tls`](Self::with_tls).
    pub fn with_connector<S, Fut>(self, connect: impl Fn(String) -> Fut + Send + Sync + 'static) -> Self
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
        Fut: Future<Output = io::Result<S>> + Send + 'static,
    {
        Self { connector: Some(boxed(connect)), ..self }
    }

    /// Returns a channel to HOST:PORT or unix:PATH. With `keepalive` it closes when the node stops answering.
    pub(crate) fn open(&self, address: &str, keepalive: bool) -> Result<Channel, Error> {
        // tonic needs a URI for a Unix socket too, so that gets a placeholder as its host. It never uses the
        // caller's connector.
        let (host, target, connector) = match address.strip_prefix(UNIX) {
            Some(path) => ("localhost", path, Some(boxed(UnixStream::connect))),
            None if self.connector.is_none() && self.authorization.0.is_some() => {
                (address, address, Some(boxed(connect_if_plain)))
            }
            None => (address, address, self.connector.clone()),
        };

        let endpoint = Endpoint::from_shared(format!("http://{host}"))
            .map_err(|_| Error::Config(format!("{address:?} is neither HOST:PORT nor unix:PATH")))?;
        let mut endpoint = endpoint.tcp_nodelay(true);
        if keepalive {
            endpoint = endpoint.http2_keep_alive_interval(KEEPALIVE_INTERVAL);
            endpoint = endpoint.keep_alive_timeout(KEEPALIVE_TIMEOUT).keep_alive_while_idle(true);
        }

        let target = target.to_owned();
        let channel = match connector {
            None => endpoint.connect_timeout(CONNECT_TIMEOUT).connect_lazy(),
            Some(connect) => endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
                connected_in_time(connect(target.clone()))
            })),
        };
        Ok(InterceptedService::new(channel, self.authorization.clone()))
    }
}

/// Reads the file that a variable names. An empty variable counts as unset.
fn file_of(variable: &str) -> Result<Option<Vec<u8>>, Error> {
    let Some(file) = std::env::var_os(variable).filter(|file| !file.is_empty()) else { return Ok(None) };
    let unreadable = |error| Error::Config(format!("{variable}: {file:?} cannot be read: {error}"));
    std::fs::read(&file).map(Some).map_err(unreadable)
}

/// Connects to HOST:PORT once a trial connection has got an answer in plain text. HTTP/2 sends its first
/// request without waiting for the server, so a node that demands TLS would refuse a token too late.
async fn connect_if_plain(address: String) -> io::Result<TcpStream> {
    let mut trial = TcpStream::connect(&address).await?;
    trial.write_all(PREFACE).await?;

    // An HTTP/2 server begins with a short frame, whose first byte is 0. No TLS record begins so.
    if trial.read_u8().await? != 0 {
        return Err(io::Error::other(format!(
            "the access token was not sent without TLS; set {TLS_AUTHORITY}"
        )));
    }

    let socket = TcpStream::connect(trial.peer_addr()?).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// Erases the types of a function that connects, so that options can store any.
fn boxed<S, Fut>(connect: impl Fn(String) -> Fut + Send + Sync + 'static) -> Connector
where
    S: Socket + 'static,
    Fut: Future<Output = io::Result<S>> + Send + 'static,
{
    Arc::new(move |address| {
        let connecting = connect(address);
        Box::pin(async move { Ok(Box::new(connecting.await?) as Box<dyn Socket>) })
    })
}

/// Limits a connector to [`CONNECT_TIMEOUT`]. tonic would report its own timeout like a broken connection,
/// after which the outcome of a call is unknown. An error of the connector proves that nothing was sent.
async fn connected_in_time<S>(connecting: impl Future<Output = io::Result<S>>) -> io::Result<TokioIo<S>> {
    match timeout(CONNECT_TIMEOUT, connecting).await {
        Ok(socket) => socket.map(TokioIo::new),
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "timeout: no connection")),
    }
}

/// Returns the settings of [`ConnectOptions::with_tls`], from its arguments in PEM.
#[expect(deprecated, reason = "the provider with post-quantum algorithms takes minutes to build")]
fn tls_config(authority: &[u8], identity: Option<(&[u8], &[u8])>) -> Result<ClientConfig, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates("authority", authority)? {
        roots.add(certificate).map_err(|error| Error::Config(format!("TLS authority: {error}")))?;
    }

    let config = ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().expect("ring supports the default versions");
    let config = config.with_root_certificates(roots);
    let mut config = match identity {
        None => config.with_no_client_auth(),
        Some((certificate, key)) => {
            // The parser's error is dropped, because its text can contain a part of the key.
            let key = PrivateKeyDer::from_pem_slice(&plain_pem(key))
                .map_err(|_| Error::Config("TLS key: not an unencrypted private key in PEM".into()))?;
            let config = config.with_client_auth_cert(certificates("certificate", certificate)?, key);
            config.map_err(|error| Error::Config(format!("TLS certificate and key: {error}")))?
        }
    };

    // gRPC runs on HTTP/2.
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// Parses all certificates in PEM, and fails if there is none. `name` says in the error which setting it is.
fn certificates(name: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let chain = CertificateDer::pem_slice_iter(&plain_pem(pem)).collect::<Result<Vec<_>, _>>().ok();
    chain
        .filter(|chain| !chain.is_empty())
        .ok_or_else(|| Error::Config(format!("TLS {name}: not a certificate in PEM")))
}

/// Returns PEM in a form that the parser accepts. It can be joined from files that begin with a byte order
/// mark, or end without a line break.
fn plain_pem(pem: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(pem).replace(BYTE_ORDER_MARK, "").replace("-----BEGIN", "\n-----BEGIN").into()
}

/// Connects to HOST:PORT with TLS. The server's certificate must cover the host.
async fn handshake(tls: TlsConnector, address: String) -> io::Result<impl Socket> {
    // An IPv6 address has brackets in HOST:PORT, and none in a certificate.
    let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host);
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;

    let socket = TcpStream::connect(&address).await?;
    socket.set_nodelay(true)?;
    tls.connect(name, socket).await
}

/// Adds the access token to each request.
#[derive(Clone, Default)]
pub struct Authorization(Option<MetadataValue<Ascii>>);

impl Interceptor for Authorization {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = &self.0 {
            request.metadata_mut().insert("authorization", value.clone());
        }
        Ok(request)
    }
}
