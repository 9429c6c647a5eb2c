//! Reasons of failed handshakes, in words that show an operator what to change, and a limit on how often they
//! are logged.
//!
//! A client with a wrong certificate tries again many times a second.

use std::io;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_rustls::rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

use crate::limits::{FAILURES_MAX, HANDSHAKE_TIMEOUT, REPEATED_AFTER};

/// A failed handshake, as the inner error of an [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
struct Failed {
    reason: String,
    has_expired: bool,
}

/// Returns the error of a failed handshake, with its [`reason`] as the message.
pub(crate) fn explained(error: &io::Error) -> io::Error {
    let has_expired = matches!(
        error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()),
        Some(
            Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. })
                | Error::AlertReceived(AlertDescription::CertificateExpired)
        )
    );
    io::Error::new(error.kind(), Failed { reason: reason(error), has_expired })
}

/// Returns whether an error goes back to a handshake that failed because a certificate has expired.
pub fn is_due_to_expiry(error: &(dyn std::error::Error + 'static)) -> bool {
    let causes = std::iter::successors(Some(error), |error| error.source());
    let mut handshakes =
        causes.filter_map(|cause| cause.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref());
    handshakes.any(|failed: &Failed| failed.has_expired)
}

/// The failures that were logged lately, each with the time of its log line.
#[derive(Default)]
pub(crate) struct Failures(Mutex<Vec<(String, Instant)>>);

impl Failures {
    /// Returns whether to log this failure now, and if so notes it as logged. The same reason is logged once
    /// in [`REPEATED_AFTER`], and at most [`FAILURES_MAX`] different ones are.
    pub(crate) fn is_new(&self, why: &str) -> bool {
        let mut logged = self.0.lock();
        logged.retain(|(_, at)| at.elapsed() < REPEATED_AFTER);

        let is_new = logged.len() < FAILURES_MAX && !logged.iter().any(|(known, _)| known == why);
        if is_new {
            logged.push((why.to_owned(), Instant::now()));
        }
        is_new
    }
}

/// Returns the reason of a handshake that took too long.
pub(crate) fn late() -> String {
    format!("no complete handshake within {HANDSHAKE_TIMEOUT:?}")
}

/// Returns the reason of a failed handshake.
pub(crate) fn reason(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => {
                "the other end closed the connection during the handshake".into()
            }
            _ => error.to_string(),
        };
    };

    // An alert is the other end's objection to this node. `InvalidCertificate` is this node's objection to
    // the other end.
    match tls {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the other end does not speak TLS".into()
        }
        Error::NoCertificatesPresented => "the other end has shown no certificate".into(),
        Error::AlertReceived(AlertDescription::UnknownCA) => {
            "the other end does not know the CA of this node's certificate".into()
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the other end says that this node's certificate has expired".into()
        }
        Error::AlertReceived(
            alert @ (AlertDescription::UnsupportedCertificate | AlertDescription::DecryptError),
        ) => {
            format!(
                "the other end refuses this node's certificate ({alert:?}); check its key usage and its CA"
            )
        }
        Error::InvalidCertificate(why) => certificate_reason(why),
        other => other.to_string(),
    }
}

/// Returns the reason why this node has refused the certificate of the other end.
fn certificate_reason(why: &CertificateError) -> String {
    match why {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the certificate of the other end has expired".into()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the certificate of the other end is not valid yet; compare the clocks".into()
        }
        CertificateError::UnknownIssuer => {
            "the certificate of the other end is not signed by a CA in tls.authority".into()
        }
        // For example `CaUsedAsEndEntity`: a self-signed certificate is usually that of a CA.
        CertificateError::Other(why) => format!("the certificate of the other end cannot be used: {why}"),
        other => format!("the certificate of the other end cannot be used: {other}"),
    }
}
