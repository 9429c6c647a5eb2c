//! The credentials that a node uses now. Replaced files take effect for the next handshake; open connections stay.
//!
//! `node` calls [`Keyring::refresh`] every few seconds and on SIGHUP. Files that do not fit together, as in the middle of a
//! renewal, change nothing: the node keeps the old credentials, and the caller logs the error.

use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::{Mutex, RwLock};
use tokio_rustls::rustls::client::ResolvesClientCert;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::crypto::ring::{self, kx_group};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::Protocol;
use crate::credentials::{CertificateInfo, Credentials, Error, Files};

/// The credentials of one node, shared by its listeners and its connections to other nodes.
pub struct Keyring {
    files: Files,
    /// Whether clients, too, must show a certificate. Nodes always must.
    needs_client_certificates: bool,
    current: RwLock<Arc<Current>>,
    /// Identity of the files that were last tried, so that an unchanged error is reported once.
    tried: Mutex<[FileVersion; 3]>,
}

struct Current {
    certificates: Vec<CertificateInfo>,
    servers: [Arc<ServerConfig>; Protocol::ALL.len()],
    client: Arc<ClientConfig>,
}

/// Changes whenever a file is written or replaced, also by a copy that keeps the time of the old one. `None`: the file does not exist.
type FileVersion = Option<(u64, i64, i64, u64)>;

impl Keyring {
    /// Loads the files.
    pub fn open(files: Files, needs_client_certificates: bool) -> Result<Self, Error> {
        let tried = versions(&files);
        let current = Current::new(Credentials::load(&files)?, needs_client_certificates)?;
        let current = RwLock::new(Arc::new(current));
        Ok(Self { files, needs_client_certificates, current, tried: Mutex::new(tried) })
    }

    /// Loads the files again if one of them has changed, and returns whether the credentials are new. After an error the old ones
    /// stay in use; an expired certificate never replaces one that may still be valid.
    pub fn refresh(&self, now: SystemTime) -> Result<bool, Error> {
        let found = versions(&self.files);
        if std::mem::replace(&mut *self.tried.lock(), found) == found {
            return Ok(false);
        }
        self.reload(now)?;
        Ok(true)
    }

    /// Loads the files, also if they have not changed.
    pub fn reload(&self, now: SystemTime) -> Result<(), Error> {
        let credentials = Credentials::load(&self.files)?;
        credentials.check_valid(now)?;
        *self.current.write() = Arc::new(Current::new(credentials, self.needs_client_certificates)?);
        Ok(())
    }

    /// Returns the own certificate, then the authorities.
    pub fn certificates(&self) -> Vec<CertificateInfo> {
        self.current.read().certificates.clone()
    }

    pub(crate) fn server(&self, protocol: Protocol) -> Arc<ServerConfig> {
        self.current.read().servers[protocol as usize].clone()
    }

    pub(crate) fn client(&self) -> Arc<ClientConfig> {
        self.current.read().client.clone()
    }
}

impl Current {
    fn new(credentials: Credentials, needs_client_certificates: bool) -> Result<Self, Error> {
        let Credentials { certified, authorities, certificates } = credentials;
        let server = |protocol: Protocol| {
            let is_optional = protocol != Protocol::Peer && !needs_client_certificates;
            Arc::new(server_config(protocol, &certified, &authorities, is_optional))
        };
        let mut client = client_config(authorities.clone(), Some(certified.clone()));
        client.alpn_protocols = Protocol::Peer.alpn();
        Ok(Self { certificates, servers: Protocol::ALL.map(server), client: Arc::new(client) })
    }
}

fn server_config(
    protocol: Protocol,
    certified: &Arc<CertifiedKey>,
    authorities: &Arc<RootCertStore>,
    is_optional: bool,
) -> ServerConfig {
    let verifier = WebPkiClientVerifier::builder_with_provider(authorities.clone(), provider());
    let verifier = if is_optional { verifier.allow_unauthenticated() } else { verifier };
    let verifier = verifier.build().expect("there is an authority, and no revocation list");
    let config = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let config = config.expect("ring supports the default versions").with_client_cert_verifier(verifier);
    let mut config = config.with_cert_resolver(Arc::new(SingleCertAndKey::from(certified.clone())));
    config.alpn_protocols = protocol.alpn();
    config
}

/// Returns the configuration of a client that accepts these authorities.
pub(crate) fn client_config(authorities: Arc<RootCertStore>, own: Option<Arc<CertifiedKey>>) -> ClientConfig {
    let config = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let config = config.expect("ring supports the default versions").with_root_certificates(authorities);
    match own {
        Some(own) => {
            let resolver: Arc<dyn ResolvesClientCert> = Arc::new(SingleCertAndKey::from(own));
            config.with_client_cert_resolver(resolver)
        }
        None => config.with_no_client_auth(),
    }
}

/// Returns the algorithms of TLS. The default prefers a key exchange on P-384, which takes longer than the rest of the handshake.
#[expect(deprecated, reason = "the provider with post-quantum algorithms takes minutes to build")]
fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() })
}

fn versions(files: &Files) -> [FileVersion; 3] {
    [&files.certificate, &files.key, &files.authority].map(|file| {
        let found = std::fs::metadata(file).ok()?;
        Some((found.ino(), found.ctime(), found.ctime_nsec(), found.len()))
    })
}
