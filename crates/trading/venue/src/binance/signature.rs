//! API keys and request signatures, HMAC-SHA256 or Ed25519.
//!
//! A key has an id, which each request carries, and a secret, which signs it. The id and the secret must
//! never appear in logs.

use std::fmt;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::pkcs8::DecodePrivateKey;
use ed25519_dalek::{Signer, SigningKey};
use hmac::{Hmac, KeyInit, Mac};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::Sha256;

use crate::exchange::NotSentReason;

/// All characters except those that RFC 3986 calls unreserved.
const RESERVED: AsciiSet = NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// An API key with its secret. The `Debug` output shows neither.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiKey {
    id: String,
    secret: Secret,
}

#[derive(Clone, PartialEq, Eq)]
enum Secret {
    Hmac(String),
    Ed25519(Box<SigningKey>),
}

/// The reason why an API key or its secret is malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidKey {
    #[error("the API key must consist of printable ASCII characters, without spaces")]
    Id,
    #[error("the secret is empty")]
    Empty,
    #[error("the secret is in PEM format, but not an Ed25519 private key in PKCS#8")]
    Pem,
}

impl ApiKey {
    /// Parses a key. `secret` is the secret of an HMAC key, or the PEM private key of an Ed25519 key.
    pub fn new(id: &str, secret: &str) -> Result<Self, InvalidKey> {
        // Editors on Windows begin a file with a byte order mark.
        let [id, secret] = [id, secret].map(|text| text.trim_start_matches('\u{feff}').trim());
        if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(InvalidKey::Id);
        }
        if secret.is_empty() {
            return Err(InvalidKey::Empty);
        }

        let secret = if secret.starts_with("-----BEGIN") {
            let key = SigningKey::from_pkcs8_pem(secret).map_err(|_| InvalidKey::Pem)?;
            Secret::Ed25519(Box::new(key))
        } else {
            Secret::Hmac(secret.to_owned())
        };
        Ok(Self { id: id.to_owned(), secret })
    }

    /// Returns the id of the key, which each request carries in the header `X-MBX-APIKEY`.
    pub(super) fn id(&self) -> &str {
        &self.id
    }

    /// Returns the query with its signature appended.
    pub(super) fn sign(&self, query: &str) -> String {
        format!("{query}&signature={}", encode(&self.signature(query)))
    }

    /// Signs a text. Binance expects an HMAC in hexadecimal, and an Ed25519 signature in Base64.
    pub(super) fn signature(&self, text: &str) -> String {
        match &self.secret {
            Secret::Hmac(secret) => {
                let mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes());
                let mut mac = mac.expect("HMAC takes keys of any length");
                mac.update(text.as_bytes());
                hex::encode(mac.finalize().into_bytes())
            }
            Secret::Ed25519(key) => STANDARD.encode(key.sign(text.as_bytes()).to_bytes()),
        }
    }
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(…)")
    }
}

/// The key that an account uses now, if it has one. Clones share it, so that it can be replaced while the
/// node runs.
#[derive(Clone, Debug, Default)]
pub struct KeySlot(Arc<Mutex<Option<Arc<ApiKey>>>>);

impl KeySlot {
    pub fn set(&self, key: ApiKey) {
        *self.0.lock() = Some(Arc::new(key));
    }

    /// Returns whether this very key, with the same secret, is in use.
    pub fn holds(&self, key: &ApiKey) -> bool {
        self.0.lock().as_deref() == Some(key)
    }

    /// Returns the key in use, or the reason why no signed request can be sent.
    pub(super) fn get(&self) -> Result<Arc<ApiKey>, NotSentReason> {
        let missing = || NotSentReason("this node could not read the account's API key".into());
        self.0.lock().clone().ok_or_else(missing)
    }
}

impl From<ApiKey> for KeySlot {
    fn from(key: ApiKey) -> Self {
        Self(Arc::new(Mutex::new(Some(Arc::new(key)))))
    }
}

/// Returns a query string: `name=value` pairs, joined with `&`.
pub(super) fn query(parameters: &[(&str, String)]) -> String {
    let pairs = parameters.iter().map(|(name, value)| format!("{name}={}", encode(value)));
    pairs.collect::<Vec<_>>().join("&")
}

fn encode(value: &str) -> String {
    utf8_percent_encode(value, &RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the example of Binance's `rest-api.md`, "Signed request example (HMAC)".
    #[test]
    fn signature_matches_binance_example() {
        let secret = "NhqPtmdSJYdKjVHjA7PZj4Mge3R5YNiP1e3UZjInClVN65XAbvqqM6A7H5fATj0j";
        let key =
            ApiKey::new("vmPUZE6mv9SD5VNHk4HlWFsOr6aKE2zvsw0MuIgwCIPy6utIco14y7Ju91duEh8A", secret).unwrap();
        let query = "symbol=LTCBTC&side=BUY&type=LIMIT&timeInForce=GTC&quantity=1&price=0.1&recvWindow=5000&timestamp=1499827319559";
        let signed = key.sign(query);
        assert!(
            signed.ends_with("c8db56825ae71d6d79447849e617115f4a920fa2acdcab2b053c4b2838bd6b71"),
            "{signed}"
        );
    }

    #[test]
    fn malformed_key_is_refused() {
        let wrong = |id, secret| ApiKey::new(id, secret).unwrap_err();
        assert_eq!(wrong("", "s"), InvalidKey::Id);
        assert_eq!(wrong("a b", "s"), InvalidKey::Id);
        assert_eq!(wrong("a", " \n"), InvalidKey::Empty);
        assert_eq!(wrong("a", "-----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY-----"), InvalidKey::Pem);
    }

    #[test]
    fn debug_output_shows_no_key() {
        let key = format!("{:?}", ApiKey::new("visible", "hidden").unwrap());
        assert!(!key.contains("visible") && !key.contains("hidden"), "{key}");
    }

    #[test]
    fn byte_order_mark_is_ignored() {
        let saved = ApiKey::new("\u{feff}id\r\n", "\u{feff}secret\r\n").unwrap();
        assert_eq!((saved.id(), saved.sign("a")), ("id", ApiKey::new("id", "secret").unwrap().sign("a")));
    }

    #[test]
    fn query_values_are_percent_encoded() {
        assert_eq!(query(&[("a", "1+1/2".into()), ("b", "q_-.~".into())]), "a=1%2B1%2F2&b=q_-.~");
    }
}
