//! The open connections whose clients have shown a certificate. They end when its CA is dropped.

use std::sync::Weak;

use parking_lot::Mutex;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;

/// The means to end a connection. It must be dropped with its connection.
pub trait Closer: Send + Sync {
    fn close(&self);
}

#[derive(Default)]
pub(crate) struct Logins(Mutex<Vec<Login>>);

struct Login {
    chain: Vec<CertificateDer<'static>>,
    /// The time of the handshake. A certificate that has expired since is no reason to end the connection.
    verified_at: UnixTime,
    closer: Weak<dyn Closer>,
}

impl Logins {
    pub(crate) fn add(&self, chain: &[CertificateDer<'static>], closer: Weak<dyn Closer>) {
        let mut logins = self.0.lock();
        // Only before the list grows, so that a login takes constant time on average.
        if logins.len() == logins.capacity() {
            logins.retain(|login| login.closer.strong_count() > 0);
            let open = logins.len();
            logins.reserve(open);
        }
        logins.push(Login { chain: chain.to_vec(), verified_at: UnixTime::now(), closer });
    }

    /// Ends the connections whose certificates `verifier` refuses.
    pub(crate) fn close_refused(&self, verifier: &dyn ClientCertVerifier) {
        let logins = std::mem::take(&mut *self.0.lock());
        let mut kept = Vec::new();
        for login in logins {
            let Some((closer, (own, others))) = login.closer.upgrade().zip(login.chain.split_first()) else {
                continue;
            };
            if verifier.verify_client_cert(own, others, login.verified_at).is_ok() {
                kept.push(login);
            } else {
                tracing::warn!("ending a connection, because the CA of its certificate was dropped");
                closer.close();
            }
        }
        self.0.lock().extend(kept);
    }
}
