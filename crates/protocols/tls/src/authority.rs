//! A certificate authority (CA) for clusters that have none: it signs the certificates of nodes and users.
//!
//! `tenure cert init|issue` uses it on an operator's machine, and `tenure dev --tls` for its nodes. The key
//! of the CA never lies on a node: its owner can pass for any node and any user.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType, SerialNumber,
};
use x509_parser::pem::parse_x509_pem;

use crate::Owner;
use crate::keyring::provider;
use crate::owner::node_name;

/// Difference between the clocks of two machines at which a new certificate is already valid on both.
const CLOCK_DIFFERENCE: Duration = Duration::from_secs(3600);

/// Length of a serial number. RFC 5280 allows 20 bytes, of which its sign can take one.
const SERIAL_NUMBER_BYTES: usize = 16;

/// A certificate and its private key, in PEM.
pub struct Pair {
    pub certificate: String,
    pub key: String,
}

/// A new certificate, before it is signed.
pub struct Request<'a> {
    pub owner: &'a Owner,
    /// Host names and IP addresses of a server, as clients use them.
    pub hosts: &'a [String],
    pub now: SystemTime,
    pub valid_for: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the CA's certificate or key cannot be used")]
    Authority(#[source] rcgen::Error),
    #[error("the CA's key does not belong to its certificate")]
    Mismatch,
    #[error("the key cannot be used")]
    Key(#[source] rcgen::Error),
    #[error("{0:?} is neither a host name nor an IP address")]
    Host(String),
    #[error("the certificate cannot be made")]
    Signing(#[source] rcgen::Error),
    #[error("the system provides no random numbers")]
    Random,
}

/// Creates a CA.
pub fn create(name: &str, now: SystemTime, valid_for: Duration) -> Result<Pair, Error> {
    let key = new_key()?;
    Ok(Pair { certificate: self_sign(&key, name, now, valid_for)?, key })
}

/// Returns the certificate of a CA with this key.
pub fn self_sign(key: &str, name: &str, now: SystemTime, valid_for: Duration) -> Result<String, Error> {
    let mut params = params(name, now, valid_for)?;
    // A path length of 0: it signs nodes and users, and no intermediate certificates.
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::from_pem(key).map_err(Error::Key)?;
    Ok(params.self_signed(&key).map_err(Error::Signing)?.pem())
}

/// Signs a certificate for a node or a user. Only a node's is valid for a server, and only a node's has a
/// node's name.
pub fn issue(authority: &Pair, request: &Request<'_>) -> Result<Pair, Error> {
    let key = new_key()?;
    Ok(Pair { certificate: certify(authority, &key, request)?, key })
}

/// Like [`issue`], for a key that exists. A renewal then replaces only one file.
pub fn certify(authority: &Pair, key: &str, request: &Request<'_>) -> Result<String, Error> {
    let issuer = issuer(authority)?;
    let name = match request.owner {
        Owner::Node(id) => format!("node-{id}"),
        Owner::User(name) => name.clone(),
    };

    let mut params = params(&name, request.now, request.valid_for)?;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];

    // A node is a server too. Clients check its hosts, and peers the name with its id.
    if let Owner::Node(id) = request.owner {
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        params.subject_alt_names =
            request.hosts.iter().map(|host| host_name(host)).collect::<Result<_, _>>()?;
        params.subject_alt_names.push(host_name(&node_name(*id))?);
    }

    let key = KeyPair::from_pem(key).map_err(Error::Key)?;
    Ok(params.signed_by(&key, &issuer).map_err(Error::Signing)?.pem())
}

/// Creates a key on the curve P-256. With P-384, the default of `rcgen`, a handshake takes several times as
/// long.
pub fn new_key() -> Result<String, Error> {
    Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(Error::Signing)?.serialize_pem())
}

/// Checks that a CA can sign: its key belongs to the first certificate of its file.
pub fn check(authority: &Pair) -> Result<(), Error> {
    let key = KeyPair::from_pem(&authority.key).map_err(Error::Authority)?;
    let (_, first) = parse_x509_pem(authority.certificate.as_bytes()).map_err(|_| Error::Mismatch)?;
    let certificate = first.parse_x509().map_err(|_| Error::Mismatch)?;
    let is_own = *certificate.public_key().subject_public_key.data == *key.public_key_raw();
    if is_own { Ok(()) } else { Err(Error::Mismatch) }
}

fn issuer(authority: &Pair) -> Result<Issuer<'static, KeyPair>, Error> {
    let key = KeyPair::from_pem(&authority.key).map_err(Error::Authority)?;
    Issuer::from_ca_cert_pem(&authority.certificate, key).map_err(Error::Authority)
}

/// Returns the serial number, the common name and the period of validity that every new certificate has.
fn params(name: &str, now: SystemTime, valid_for: Duration) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::default();
    params.serial_number = Some(new_serial_number()?);
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = (now - CLOCK_DIFFERENCE).into();
    params.not_after = (now + valid_for).into();
    Ok(params)
}

/// Draws a serial number. `rcgen` would derive it from the key, which a renewal keeps, and Firefox refuses a
/// second certificate with the issuer and the serial number of one that it has seen.
fn new_serial_number() -> Result<SerialNumber, Error> {
    let mut bytes = [0; SERIAL_NUMBER_BYTES];
    provider().secure_random.fill(&mut bytes).map_err(|_| Error::Random)?;
    Ok(SerialNumber::from_slice(&bytes))
}

/// Returns the subject alternative name for an IP address or a host name. Wildcards are refused.
fn host_name(host: &str) -> Result<SanType, Error> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(SanType::IpAddress(address));
    }

    let is_name =
        !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'));
    let name = is_name.then(|| host.try_into().ok()).flatten();
    name.map(SanType::DnsName).ok_or_else(|| Error::Host(host.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn serial_number(certificate: &str) -> Vec<u8> {
        let (_, pem) = parse_x509_pem(certificate.as_bytes()).unwrap();
        pem.parse_x509().unwrap().raw_serial().to_vec()
    }

    #[test]
    fn same_key_gets_new_serial_numbers() {
        let (now, valid_for) = (SystemTime::UNIX_EPOCH + CLOCK_DIFFERENCE, Duration::from_secs(60));
        let authority = create("test", now, valid_for).unwrap();
        let key = new_key().unwrap();

        let of_owner = |owner| certify(&authority, &key, &Request { owner, hosts: &[], now, valid_for });
        let owners = [Owner::Node(1), Owner::Node(1), Owner::User("ann".into()), Owner::User("ann".into())];
        let mut certificates = Vec::from_iter(owners.iter().map(|owner| of_owner(owner).unwrap()));
        certificates.push(self_sign(&authority.key, "test", now, valid_for).unwrap());
        certificates.push(authority.certificate.clone());

        let numbers = BTreeSet::from_iter(certificates.iter().map(|certificate| serial_number(certificate)));
        assert_eq!(numbers.len(), certificates.len());
    }
}
