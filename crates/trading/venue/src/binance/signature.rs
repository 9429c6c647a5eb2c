//! Query strings and their signatures, HMAC-SHA256 or Ed25519. A signature must never appear in a log.

use std::fmt::{self, Display, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::Signer;
use hmac::{Hmac, KeyInit, Mac};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::Sha256;

use crate::credentials::{ApiKey, Secret};

/// All characters except those that RFC 3986 calls unreserved.
const RESERVED: AsciiSet = NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Room for the query string of a usual order with its signature.
const QUERY_CAPACITY: usize = 384;

/// A query string: `name=value` pairs, joined with `&`.
pub(super) struct QueryString(String);

impl QueryString {
    pub(super) fn new() -> Self {
        Self(String::with_capacity(QUERY_CAPACITY))
    }

    pub(super) fn push(&mut self, name: &str, value: impl Display) {
        let separator = if self.0.is_empty() { "" } else { "&" };
        self.0.extend([separator, name, "="]);
        write!(PercentEncoder(&mut self.0), "{value}").expect("a string takes any text");
    }

    /// Appends a parameter if it has a value.
    pub(super) fn push_optional(&mut self, name: &str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.push(name, value);
        }
    }

    pub(super) fn finish(self) -> String {
        self.0
    }
}

/// Appends percent-encoded text to a string.
struct PercentEncoder<'a>(&'a mut String);

impl Write for PercentEncoder<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.extend(utf8_percent_encode(text, &RESERVED));
        Ok(())
    }
}

/// Returns the query with its signature appended.
pub(super) fn sign(key: &ApiKey, query: &str) -> String {
    let mut signed = QueryString::new();
    signed.0.push_str(query);
    signed.push("signature", signature(key, query));
    signed.finish()
}

/// Signs a text. Binance expects an HMAC in hexadecimal, and an Ed25519 signature in Base64.
pub(super) fn signature(key: &ApiKey, text: &str) -> String {
    match key.secret() {
        Secret::Hmac(secret) => {
            let mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes());
            let mut mac = mac.expect("HMAC takes keys of any length");
            mac.update(text.as_bytes());
            hex::encode(mac.finalize().into_bytes())
        }
        Secret::Ed25519(key) => STANDARD.encode(key.sign(text.as_bytes()).to_bytes()),
    }
}

/// Returns the query string with these parameters.
pub(super) fn query(parameters: &[(&str, String)]) -> String {
    let mut query = QueryString::new();
    for (name, value) in parameters {
        query.push(name, value);
    }
    query.finish()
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
        let signed = sign(&key, query);
        assert!(
            signed.ends_with("c8db56825ae71d6d79447849e617115f4a920fa2acdcab2b053c4b2838bd6b71"),
            "{signed}"
        );
    }

    #[test]
    fn missing_value_leaves_no_parameter() {
        let mut query = QueryString::new();
        query.push_optional("a", None::<u32>);
        query.push_optional("b", Some(7));
        query.push("c", format_args!("{}/{}", 'é', 2));
        assert_eq!(query.finish(), "b=7&c=%C3%A9%2F2");
    }

    #[test]
    fn query_values_are_percent_encoded() {
        assert_eq!(query(&[("a", "1+1/2".into()), ("b", "q_-.~".into())]), "a=1%2B1%2F2&b=q_-.~");
    }
}
