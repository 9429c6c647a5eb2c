//! Verifies a node's own certificate as its peers and clients do at their next handshake: chain, names, key
//! usage, dates and owner.
//!
//! Every set of files is checked. Open connections hide such a fault until a restart or an election.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{CertificateError, Error, RootCertStore};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::credentials::{Credentials, owner};
use crate::keyring::provider;
use crate::{Owner, node_name};

/// The uses of a certificate.
#[derive(Clone, Debug, Default)]
pub struct Purpose {
    /// The node that it must identify to its peers. `None`: it is not used between nodes.
    pub node: Option<u64>,
    /// Host names and IP addresses at which clients connect.
    pub hosts: Vec<String>,
    /// Whether clients, too, must show a certificate. Nodes always must.
    pub needs_client_certificates: bool,
}

/// A cause for which a certificate is refused.
#[derive(PartialEq, Eq)]
pub(crate) struct Fault {
    /// The cause, for the operator.
    pub(crate) message: String,
    /// The certificate has expired or is not valid yet. Other faults can hide behind that.
    pub(crate) is_of_dates: bool,
}

impl From<String> for Fault {
    fn from(message: String) -> Self {
        Self { message, is_of_dates: false }
    }
}

impl Purpose {
    /// Returns the causes for which a peer or a client refuses the certificate at this time. Empty if all
    /// accept it.
    pub(crate) fn faults(&self, credentials: &Credentials, now: SystemTime) -> Vec<Fault> {
        let (own, intermediates) =
            credentials.certified.cert.split_first().expect("a file without one is refused");
        let now = UnixTime::since_unix_epoch(now.duration_since(UNIX_EPOCH).unwrap_or_default());
        let parsed = match ParsedCertificate::try_from(own) {
            Ok(parsed) => parsed,
            Err(error) => return vec![cause(&error, "server")],
        };

        // Peers and clients verify it as the certificate of a server.
        let algorithms = provider().signature_verification_algorithms.all;
        let as_server = |roots: &RootCertStore| {
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms)
        };
        let mut verified = as_server(&credentials.authorities);

        // Clients can trust another CA than the one that signs their own certificates, such as a public one.
        // Peers cannot.
        if self.node.is_none() && verified == Err(CertificateError::UnknownIssuer.into()) {
            verified = as_server(&roots_of_machine());
        }
        let mut faults = Vec::from_iter(verified.err().map(|error| cause(&error, "server")));

        if let Some(node) = self.node {
            // A node that dials a peer shows the same certificate as a client. Both checks can find the same
            // fault.
            let verifier =
                WebPkiClientVerifier::builder_with_provider(Arc::clone(&credentials.authorities), provider());
            let verifier = verifier.build().expect("there is a CA, and no revocation list");
            if let Err(error) = verifier.verify_client_cert(own, intermediates, now) {
                faults.push(cause(&error, "client"));
            }
            faults.dedup();

            // Peers accept only the certificate of the node that they have dialed.
            let owner = owner(own);
            if owner != Some(Owner::Node(node)) {
                let owner = owner.map_or("nobody".into(), |owner| owner.to_string());
                let name = node_name(node);
                faults.push(format!(
                    "it belongs to {owner}, not to node {node}; it needs {name} as its only name of a node"
                ).into());
            }
        }

        // Clients can use OpenSSL, which checks more than rustls does.
        if !self.hosts.is_empty() {
            faults.extend(key_usage_fault(own, intermediates).map(Fault::from));
        }

        // A client checks the host at which it has connected.
        let covers = |host: &str| {
            ServerName::try_from(host).is_ok_and(|name| verify_server_name(&parsed, &name).is_ok())
        };
        for host in &self.hosts {
            if !covers(host) {
                faults.push(format!("it lacks the name {host}, which the node advertises to clients").into());
            }
        }
        faults
    }
}

/// Checks the plain key usages, which OpenSSL reads and rustls does not.
fn key_usage_fault(own: &[u8], intermediates: &[CertificateDer<'_>]) -> Option<String> {
    // Returns the key usages, and whether it is a CA's certificate. `None` if it lists none, which allows
    // all.
    let usage_of = |certificate: &[u8]| {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        Some((*parsed.key_usage().ok()??.value, parsed.is_ca()))
    };

    if let Some((usage, _)) = usage_of(own) {
        let serves_tls = usage.digital_signature() || usage.key_encipherment() || usage.key_agreement();
        if !serves_tls {
            return Some("it lacks the key usage digitalSignature".into());
        }
    }

    for intermediate in intermediates {
        let Some((usage, is_ca)) = usage_of(intermediate) else { continue };
        if is_ca && !usage.key_cert_sign() {
            return Some("an intermediate certificate lacks the key usage keyCertSign".into());
        }
    }
    None
}

/// Returns the CAs that the operating system trusts.
fn roots_of_machine() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// Returns the fault of a failed verification. `usage` is the role in which it was verified: `server` or
/// `client`.
fn cause(error: &Error, usage: &str) -> Fault {
    use CertificateError::*;
    let of_dates =
        |what| Fault { message: format!("the certificate or an intermediate one {what}"), is_of_dates: true };

    let message = match error {
        Error::InvalidCertificate(Expired | ExpiredContext { .. }) => {
            return of_dates("has expired; renew it");
        }
        Error::InvalidCertificate(NotValidYet | NotValidYetContext { .. }) => {
            return of_dates("is not valid yet; compare the clocks");
        }
        Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            "it is not signed by a CA in tls.authority, or its file lacks an intermediate certificate".into()
        }
        Error::InvalidCertificate(InvalidPurpose | InvalidPurposeContext { .. }) => {
            format!("it lacks the extended key usage {usage}Auth")
        }
        Error::InvalidCertificate(Other(why)) => {
            format!("it cannot be used as the certificate of a node: {why}")
        }
        other => format!("it cannot be used as the certificate of a node: {other}"),
    };
    message.into()
}
