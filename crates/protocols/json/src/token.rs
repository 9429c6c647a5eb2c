//! Access tokens. No type here contains the secret of a token.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::convert::{non_empty, optional_time, rfc3339};
use crate::record::record;

record! {
    #[derive(Serialize, ToSchema)]
    pub struct Token from v1::AccessToken {
        pub id: u64,
        pub user: String,
        pub issued_at: Option<String> = rfc3339(issued_ms),
        /// Null: the token does not expire.
        pub expires_at: Option<String> = optional_time(expires_ms),
        /// The user who issued it. Null: it was issued without a login, or the log is too old to know.
        pub issued_by: Option<String> = non_empty(issued_by),
        /// That user has been removed since. Its name can belong to a later user.
        pub issuer_removed: bool,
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
