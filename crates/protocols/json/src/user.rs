//! Users and their permissions. No type here contains a password.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::list;
use crate::token::Token;

#[derive(Debug, Serialize, ToSchema)]
pub struct User {
    pub name: String,
    pub role: String,
    /// An empty prefix stands for all leases.
    pub lease_prefixes: Vec<String>,
    pub accounts: Vec<String>,
    pub all_accounts: bool,
    pub has_password: bool,
    /// The number of its access tokens.
    pub tokens: u32,
}

impl From<v1::User> for User {
    fn from(user: v1::User) -> Self {
        let role = user.role().as_str_name().trim_start_matches("USER_ROLE_").to_ascii_lowercase();
        let v1::User { name, role: _, scope, has_password, tokens } = user;
        let v1::AccessScope { lease_prefixes, accounts, all_accounts } = scope.unwrap_or_default();
        Self { name, role, lease_prefixes, accounts, all_accounts, has_password, tokens }
    }
}

/// A change of a user that took place.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = UserChanged)]
pub struct Done<'a> {
    pub user: &'a str,
    pub done: &'a str,
}

/// The removal of a user.
#[derive(Serialize, ToSchema)]
#[schema(as = UserRemoved)]
pub struct Removed {
    pub user: String,
    /// Always `removed`.
    pub done: String,
    /// The valid tokens that the user has issued for other users. They work until they are revoked.
    pub issued_tokens: Vec<Token>,
}

impl Removed {
    pub fn new(user: String, issued_tokens: Vec<v1::AccessToken>) -> Self {
        Self { user, done: "removed".into(), issued_tokens: list(issued_tokens) }
    }
}

#[derive(Serialize, ToSchema)]
pub struct ChangedRights {
    pub user: String,
    /// False if the user had these permissions already.
    pub changed: bool,
}

#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "lowercase")]
pub enum Role {
    Viewer,
    Trader,
    Operator,
    Admin,
    Backup,
    Client,
}

text::any_case!(Role);

impl From<Role> for v1::UserRole {
    fn from(role: Role) -> Self {
        match role {
            Role::Viewer => Self::Viewer,
            Role::Trader => Self::Trader,
            Role::Operator => Self::Operator,
            Role::Admin => Self::Admin,
            Role::Backup => Self::Backup,
            Role::Client => Self::Client,
        }
    }
}

/// Leases and accounts.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = Rights)]
pub struct Scope {
    lease_prefixes: Vec<String>,
    accounts: Vec<String>,
    all_accounts: bool,
}

impl From<Scope> for v1::AccessScope {
    fn from(Scope { lease_prefixes, accounts, all_accounts }: Scope) -> Self {
        Self { lease_prefixes, accounts, all_accounts }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    #[schema(examples("bot-1"))]
    pub name: String,
    pub role: Role,
    #[serde(default)]
    pub lease_prefixes: Vec<String>,
    #[serde(default)]
    pub accounts: Vec<String>,
    #[serde(default)]
    pub all_accounts: bool,
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RightsChange {
    /// The role stays if there is none.
    pub role: Option<Role>,
    #[serde(default)]
    pub revoked: Scope,
    #[serde(default)]
    pub granted: Scope,
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPassword {
    /// Null removes the password. The field is required, so that an empty body does not.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub password_hash: Option<String>,
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}
