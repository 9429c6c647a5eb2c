//! Certificate, private key and authorities, read from PEM files and checked against each other.
//!
//! `keyring.rs` loads them at the start of a node and whenever a file has changed; the operator's commands load them once. Every
//! error names the file and says what to do. A key never appears in an error or a log.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{self, RootCertStore};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::limits::FILE_BYTES_MAX;
use crate::owner::{Owner, common_name};

/// PEM files of a node or a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// Certificate, followed by intermediate ones if there are any.
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// Authorities whose certificates are accepted. Several of them, while one replaces another.
    pub authority: PathBuf,
}

/// Credentials that fit together.
pub struct Credentials {
    pub(crate) certified: Arc<CertifiedKey>,
    pub(crate) authorities: Arc<RootCertStore>,
    pub(crate) certificates: Vec<CertificateInfo>,
}

/// A certificate, as people need to know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    pub file: PathBuf,
    /// Common name, or else the owner.
    pub subject: String,
    /// First second at which it is no longer valid.
    pub ends_at: SystemTime,
}

impl CertificateInfo {
    /// Reads all certificates in a PEM file.
    pub /// Reads a PEM file. It can be joined from files that begin with a byte order mark, or end without a line break.
fn read(file: &Path) -> Result<Vec<u8>, Error> {
    let unreadable = |source| Error::Unreadable { file: file.to_owned(), source };
    let mut bytes = Vec::new();
    let opened = std::fs::File::open(file).map_err(unreadable)?;
    opened.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(wrong(file, format!("larger than {FILE_BYTES_MAX} bytes")));
    }
    // Comments between the blocks can have any encoding.
    let pem = text::file::read_from(&bytes[..]).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into());
    Ok(pem.replace(text::file::MARK, "").replace("-----BEGIN", "\n-----BEGIN").into())
}

fn describe(file: &Path, certificate: &CertificateDer<'_>) -> Result<CertificateInfo, Error> {
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|error| wrong(file, error))?;
    let subject = common_name(&parsed).map(str::to_owned);
    let subject = subject.or_else(|| Some(Owner::of(&parsed)?.to_string())).unwrap_or_default();
    // The last second of its validity belongs to it.
    let end_s = u64::try_from(parsed.validity().not_after.timestamp().saturating_add(1)).unwrap_or(0);
    Ok(CertificateInfo { file: file.to_owned(), subject, ends_at: UNIX_EPOCH + Duration::from_secs(end_s) })
}

/// Reads the owner of a certificate that a handshake has verified.
pub(crate) fn owner(certificate: &CertificateDer<'_>) -> Option<Owner> {
    Owner::of(&X509Certificate::from_der(certificate).ok()?.1)
}

fn wrong(file: &Path, why: impl ToString) -> Error {
    Error::Wrong { file: file.to_owned(), why: why.to_string() }
}
