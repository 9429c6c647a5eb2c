//! The section `[tls]` of the config file: which listeners speak TLS, and where the certificates are.
//!
//! `config/mod.rs` parses and checks it, and `security.rs` opens the files. Without the section nothing is
//! encrypted.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use tls::{Files, Mode};

use super::Listener;

/// Settings of TLS. The three files are required as soon as one listener uses it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// Mode of every listener without its own. `optional` serves clients with and without TLS. Default:
    /// `required`.
    mode: Option<TlsMode>,
    /// Mode of the gRPC listener. Default: `mode`.
    api: Option<TlsMode>,
    /// Mode of the peer listener. Default: `mode`.
    peer: Option<TlsMode>,
    /// Mode of the Redis listener. Default: `mode`.
    redis: Option<TlsMode>,
    /// Mode of the Sentinel listener. Default: `mode`.
    sentinel: Option<TlsMode>,
    /// Mode of the HTTP listener. Default: `mode`.
    http: Option<TlsMode>,
    /// The node's certificate.
    certificate: Option<PathBuf>,
    /// The node's private key.
    key: Option<PathBuf>,
    /// The CAs whose certificates are accepted, from other nodes and from clients.
    authority: Option<PathBuf>,
    /// Whether every client must present a certificate. Other nodes always must.
    #[serde(default)]
    pub client_certificates: ClientCertificates,
    /// Separate files for the connections between the nodes. Without this section they use those of `[tls]`.
    peers: Option<PeerFiles>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(remote = "Self", rename_all = "lowercase")]
enum TlsMode {
    Off,
    Optional,
    Required,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(remote = "Self", rename_all = "lowercase")]
pub enum ClientCertificates {
    #[default]
    Optional,
    Required,
}

text::any_case!(TlsMode, ClientCertificates);

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct PeerFiles {
    /// The certificate that this node presents to other nodes.
    certificate: PathBuf,
    /// Its private key.
    key: PathBuf,
    /// The CAs whose certificates are accepted from other nodes.
    authority: PathBuf,
}

impl Tls {
    /// Returns the mode of a listener.
    pub fn mode(&self, listener: Listener) -> Mode {
        let own = match listener {
            Listener::Api => self.api,
            Listener::Peer => self.peer,
            Listener::Redis => self.redis,
            Listener::Sentinel => self.sentinel,
            Listener::Http => self.http,
        };
        match own.or(self.mode) {
            Some(TlsMode::Off) => Mode::Off,
            Some(TlsMode::Optional) => Mode::Optional,
            Some(TlsMode::Required) => Mode::Required,
            // Without any mode, a certificate alone turns TLS on.
            None if self.certificate.is_some() => Mode::Required,
            None => Mode::Off,
        }
    }

    /// Returns these settings with TLS required between the nodes.
    pub fn with_secured_peers(self) -> Self {
        Self { peer: Some(TlsMode::Required), ..self }
    }

    /// Returns the files for clients; `None` if no listener uses TLS.
    pub fn files(&self) -> Option<Files> {
        if Listener::ALL.into_iter().all(|listener| self.mode(listener) == Mode::Off) {
            return None;
        }
        Some(Files {
            certificate: self.certificate.clone()?,
            key: self.key.clone()?,
            authority: self.authority.clone()?,
        })
    }

    /// Returns the files for the connections between the nodes, if they are others.
    pub fn peer_files(&self) -> Option<Files> {
        let PeerFiles { certificate, key, authority } = self.peers.clone()?;
        Some(Files { certificate, key, authority })
    }

    /// Returns the settings that name files with a secret.
    pub fn keys(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        let peers = self.peers.as_ref().map(|peers| ("tls.peers.key", peers.key.as_path()));
        self.key.as_deref().map(|key| ("tls.key", key)).into_iter().chain(peers)
    }

    /// Returns every path of this section.
    pub(super) fn paths(&mut self) -> Vec<&mut PathBuf> {
        let own = [&mut self.certificate, &mut self.key, &mut self.authority];
        let mut paths = Vec::from_iter(own.into_iter().flatten());
        if let Some(PeerFiles { certificate, key, authority }) = &mut self.peers {
            paths.extend([certificate, key, authority]);
        }
        paths
    }

    /// Fails if TLS is wanted and one of its three files is not set.
    pub(super) fn check(&self) -> Result<(), String> {
        let files = [("certificate", &self.certificate), ("key", &self.key), ("authority", &self.authority)];
        let missing = files.iter().find(|(_, file)| file.is_none());

        // A file without a general mode shows that TLS is wanted, even if the certificate itself is missing.
        let names_a_file = self.peers.is_some() || files.iter().any(|(_, file)| file.is_some());
        let is_implied = self.mode.is_none() && names_a_file;
        let is_on = Listener::ALL.into_iter().any(|listener| self.mode(listener) != Mode::Off);

        match missing {
            Some((name, _)) if is_implied || is_on => {
                Err(format!("tls.{name} is missing; `tenure cert issue` makes the files that [tls] needs"))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: &str = "certificate = \"a\"\nkey = \"b\"\nauthority = \"c\"\n";

    fn parse(text: &str) -> Result<Tls, String> {
        let tls: Tls = toml::from_str(text).map_err(|error| error.to_string())?;
        tls.check()?;
        Ok(tls)
    }

    #[test]
    fn files_alone_require_tls_everywhere() {
        let tls = parse(FILES).unwrap();
        assert!(Listener::ALL.into_iter().all(|listener| tls.mode(listener) == Mode::Required));
        assert!(tls.files().is_some() && tls.peer_files().is_none());
    }

    #[test]
    fn listener_overrides_general_mode() {
        let tls = parse(&format!("mode = \"optional\"\nredis = \"off\"\n{FILES}")).unwrap();
        assert_eq!(tls.mode(Listener::Redis), Mode::Off);
        assert_eq!(tls.mode(Listener::Api), Mode::Optional);
    }

    #[test]
    fn missing_file_is_named() {
        assert!(parse("mode = \"required\"").unwrap_err().contains("tls.certificate"));
        assert!(parse("certificate = \"a\"\nkey = \"b\"").unwrap_err().contains("tls.authority"));
        assert!(parse("redis = \"optional\"").unwrap_err().contains("tls.certificate"));
        assert!(parse("mode = \"off\"\nredis = \"required\"").unwrap_err().contains("tls.certificate"));
        assert!(parse("key = \"b\"").unwrap_err().contains("tls.certificate"));
        assert!(parse("mode = \"on\"").unwrap_err().contains("required"));
    }

    #[test]
    fn node_without_tls_needs_no_files() {
        assert!(parse("").unwrap().files().is_none());
        assert!(parse("mode = \"off\"").unwrap().files().is_none());
    }
}
