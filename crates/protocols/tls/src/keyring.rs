//! The credentials that a node uses now. Replaced files take effect for the next handshake; open connections
//! stay, unless their CA is dropped.
//!
//! `node` calls [`Keyring::reload`] every few seconds and on request. Files that do not fit together, as in
//! the middle of a renewal, or that peers or clients would refuse, change nothing: the node keeps the old
//! credentials, and reports the fault.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::RwLock;
use tokio_rustls::rustls::client::{ResolvesClientCert, Resumption};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::crypto::ring::{self, kx_group};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::Protocol;
use crate::credentials::{CertificateInfo, Credentials, Error, Files};
use crate::logins::Logins;
use crate::purpose::{Fault, Purpose};

/// The credentials of one node, shared by its listeners and its connections to other nodes.
pub struct Keyring {
    files: Files,
    purpose: Purpose,
    current: RwLock<Arc<Current>>,
    pub(crate) logins: Logins,
}

/// One set of credentials, with the configurations of rustls that are made from it.
struct Current {
    credentials: Credentials,
    /// One for each [`Protocol`], in the order of its variants.
    servers: [Arc<ServerConfig>; Protocol::ALL.len()],
    /// For the connections to other nodes.
    client: Arc<ClientConfig>,
}

impl Keyring {
    /// Loads the files. A certificate that others refuse is no error: a node must be able to start with it
    /// and report that.
    pub fn open(files: Files, purpose: Purpose) -> Result<Self, Error> {
        let current = RwLock::new(Arc::new(Current::new(Credentials::load(&files)?, &purpose)));
        Ok(Self { files, purpose, current, logins: Logins::default() })
    }

    /// Fails if peers or clients refuse the certificate in use at this time.
    pub fn verify(&self, now: SystemTime) -> Result<(), Error> {
        let faults = self.purpose.faults(&self.current().credentials, now);
        if faults.is_empty() { Ok(()) } else { Err(self.refusal(faults)) }
    }

    /// Loads the files again, and returns whether they have changed. After an error the old credentials stay
    /// in use.
    pub fn reload(&self, now: SystemTime) -> Result<bool, Error> {
        let new = Credentials::load(&self.files)?;
        let current = self.current();
        if new.is_same(&current.credentials) {
            return Ok(false);
        }

        // An expiry hides the other faults. So if the chain in use has expired, it is verified at its last
        // valid second.
        let mut last_valid = now;
        for certificate in &current.credentials.certificates {
            if certificate.file == self.files.certificate {
                last_valid = last_valid.min(certificate.ends_at - Duration::from_secs(1));
            }
        }

        // A fault that the old credentials have as well is accepted, or they could never be renewed. Wrong
        // dates never are.
        let faults = self.purpose.faults(&new, now);
        let old_faults = self.purpose.faults(&current.credentials, last_valid);
        if faults.iter().any(|fault| fault.is_of_dates || !old_faults.contains(fault)) {
            return Err(self.refusal(faults));
        }

        let authorities = new.authorities.clone();
        *self.current.write() = Arc::new(Current::new(new, &self.purpose));
        if current.credentials.authorities.roots.iter().any(|old| !authorities.roots.contains(old)) {
            self.logins.close_refused(&*client_verifier(&authorities, false));
        }
        Ok(true)
    }

    /// Returns the own certificate, the intermediate ones, then the CAs.
    pub fn certificates(&self) -> Vec<CertificateInfo> {
        self.current.read().credentials.certificates.clone()
    }

    fn refusal(&self, faults: Vec<Fault>) -> Error {
        let faults = faults.into_iter().map(|fault| fault.message).collect();
        Error::Refused { file: self.files.certificate.clone(), faults }
    }

    fn current(&self) -> Arc<Current> {
        self.current.read().clone()
    }

    pub(crate) fn server(&self, protocol: Protocol) -> Arc<ServerConfig> {
        self.current.read().servers[protocol as usize].clone()
    }

    /// Returns the configuration of a client of this node's listeners. It has the own certificate only if
    /// they require one.
    pub(crate) fn client_of_listeners(&self) -> Arc<ClientConfig> {
        let Credentials { certified, authorities, .. } = &self.current().credentials;
        let own = self.purpose.needs_client_certificates.then(|| certified.clone());
        Arc::new(client_config(authorities.clone(), own))
    }

    /// Returns the configuration for connections to other nodes.
    pub(crate) fn client(&self) -> Arc<ClientConfig> {
        self.current.read().client.clone()
    }
}

impl Current {
    fn new(credentials: Credentials, purpose: &Purpose) -> Self {
        let Credentials { certified, authorities, .. } = &credentials;
        let servers = Protocol::ALL.map(|protocol| {
            // A peer must always show a certificate.
            let is_optional = protocol != Protocol::Peer && !purpose.needs_client_certificates;
            Arc::new(server_config(protocol, certified, authorities, is_optional))
        });

        let mut client = client_config(authorities.clone(), Some(certified.clone()));
        client.alpn_protocols = Protocol::Peer.alpn();
        // A resumed session verifies no certificate, and would hide one that has expired.
        client.resumption = Resumption::disabled();
        Self { credentials, servers, client: Arc::new(client) }
    }
}

/// Returns the configuration of a listener. With `is_optional` it also accepts clients that show no
/// certificate.
fn server_config(
    protocol: Protocol,
    certified: &Arc<CertifiedKey>,
    authorities: &Arc<RootCertStore>,
    is_optional: bool,
) -> ServerConfig {
    let verifier = client_verifier(authorities, is_optional);
    let config = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let config = config.expect("ring supports the default versions").with_client_cert_verifier(verifier);
    let mut config = config.with_cert_resolver(Arc::new(SingleCertAndKey::from(certified.clone())));
    config.alpn_protocols = protocol.alpn();
    config
}

fn client_verifier(authorities: &Arc<RootCertStore>, is_optional: bool) -> Arc<dyn ClientCertVerifier> {
    let verifier = WebPkiClientVerifier::builder_with_provider(authorities.clone(), provider());
    let verifier = if is_optional { verifier.allow_unauthenticated() } else { verifier };
    verifier.build().expect("there is a CA, and no revocation list")
}

/// Returns the configuration of a client that accepts these CAs.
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

/// Returns the algorithms of TLS. The default prefers a key exchange on P-384, which takes longer than the
/// rest of the handshake.
#[expect(deprecated, reason = "the provider with post-quantum algorithms takes minutes to build")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() })
}
