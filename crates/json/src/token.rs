//! Access tokens. No type here contains the secret of a token.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::rfc3339;

#[derive(Serialize, ToSchema)]
pub struct Token {
    id: u64,
    user: String,
    issued_at: Option<String>,
    /// Null: the token does not expire.
    expires_at: Option<String>,
}

impl From<v1::AccessToken> for Token {
    fn from(token: v1::AccessToken) -> Self {
        let v1::AccessToken { id, user, issued_ms, expires_ms } = token;
        Self { id, user, issued_at: rfc3339(issued_ms), expires_at: expires_ms.and_then(rfc3339) }
    }
}

#[derive(Serialize, ToSchema)]
pub struct Issued {
    pub id: u64,
    pub user: String,
    pub expires_at: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub struct Revoked {
    pub id: u64,
    pub revoked: bool,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    #[schema(examples("bot-1"))]
    pub user: String,
    /// The SHA-256 of the token in hexadecimal digits.
    #[schema(pattern = "^[0-9a-fA-F]{64}$")]
    pub hash: String,
    /// The time of expiry in milliseconds since 1970. Default: never.
    pub expires_ms: Option<i64>,
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}
