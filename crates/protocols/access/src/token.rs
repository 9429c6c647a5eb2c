//! Secrets of access tokens. `tenure token issue` makes one and sends only its hash; a node hashes the one in
//! a request.

use domain::TokenHash;
use sha2::{Digest, Sha256};

/// Beginning of each token, by which scanners find one that was published by mistake.
const PREFIX: &str = "tenure_";

/// Returns the token for 32 random bytes.
pub fn text_of(random: [u8; 32]) -> String {
    format!("{PREFIX}{}", hex::encode(random))
}

pub fn hash_of(token: &str) -> TokenHash {
    TokenHash(Sha256::digest(token.as_bytes()).into())
}

/// Returns the name of a token in `access.revoked_tokens`. Another cluster can use its id again, but not at
/// the same time.
pub fn label(id: u64, issued_ms: i64) -> String {
    format!("{id}@{issued_ms}")
}

/// Returns the hash of a token as the config file of a node has it, and as `sha256sum` prints it.
pub fn hex_hash_of(token: &str) -> String {
    hex::encode(hash_of(token).0)
}

/// Parses a hash of 64 hexadecimal digits.
pub fn parse_hex_hash(text: &str) -> Option<TokenHash> {
    let mut hash = [0; 32];
    hex::decode_to_slice(text, &mut hash).ok()?;
    Some(TokenHash(hash))
}

/// Returns the token in the value of an `authorization` header, or `None` for another scheme.
pub fn in_header(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_has_scheme_bearer() {
        assert_eq!(in_header("Bearer tenure_1"), Some("tenure_1"));
        assert_eq!(in_header("bearer  tenure_1 "), Some("tenure_1"));
        assert_eq!(in_header("Basic dXNlcg=="), None);
        assert_eq!(in_header("tenure_1"), None);
    }

    #[test]
    fn token_has_all_random_bytes() {
        let text = text_of(std::array::from_fn(|at| at as u8));
        assert!(text.starts_with("tenure_000102") && text.ends_with("1f"), "{text}");
        assert_eq!(text.len(), PREFIX.len() + 64);
    }
}
