//! Connections to servers outside the cluster: exchanges, and the collector of telemetry.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use venue::Endpoint;
use venue::connect::first_to_connect;
use venue::limits::NEXT_ADDRESS_DELAY;

/// Time for which a connection waits for the name server, if the name was resolved before. Exchanges change
/// their addresses often, so a fresh one is worth a quarter of the timeout for a connection.
const LOOK_UP_WAIT: Duration = Duration::from_millis(500);

/// Connects to the first IP address of the host that answers.
pub(crate) async fn dial(to: &Endpoint) -> io::Result<TcpStream> {
    let addresses = tls::resolve(&to.to_string(), LOOK_UP_WAIT).await?;
    let attempts = addresses.into_iter().map(TcpStream::connect).collect();
    let socket = first_to_connect(attempts, NEXT_ADDRESS_DELAY).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// Returns the CAs that this machine trusts. It warns if there is none.
pub(crate) fn machine_roots() -> RootCertStore {
    let found = rustls_native_certs::load_native_certs();
    for error in &found.errors {
        tracing::warn!(%error, "a trusted certificate of this machine cannot be read");
    }

    let mut roots = RootCertStore::empty();
    let (trusted, _) = roots.add_parsable_certificates(found.certs);
    if trusted == 0 {
        tracing::warn!(
            "this machine has no root certificates, so every TLS connection to an exchange or a collector will fail; \
             install the package ca-certificates or set SSL_CERT_FILE, and restart"
        );
    }
    tracing::debug!(trusted, "certificates of this machine");
    roots
}

/// Returns the settings of a TLS client that trusts `roots` and shows no certificate of its own.
pub(crate) fn tls_client(roots: RootCertStore) -> ClientConfig {
    #[expect(
        deprecated,
        reason = "the provider with post-quantum algorithms takes minutes to build; Binance has none"
    )]
    let provider = Arc::new(ring::default_provider());
    let versions = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = versions.expect("ring has every version that rustls has");
    config.with_root_certificates(roots).with_no_client_auth()
}
