//! The caller's login, the enforcement of permissions, and the requests that enforcement would refuse.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::rfc3339;
use crate::user::User;

#[derive(Serialize, ToSchema)]
#[schema(as = Login)]
pub struct View {
    /// Whether this node enforces permissions.
    pub enforced: bool,
    /// The user as whom the caller is logged in, and how. Null without a login.
    pub user: Option<User>,
    pub proof: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub struct Enforced {
    pub enforced: bool,
    /// False if it was so already.
    pub changed: bool,
}

/// Requests of one client that would have been refused.
#[derive(Debug, Serialize, ToSchema)]
pub struct WouldBeRefused {
    /// Null if the client did not log in.
    pub user: Option<String>,
    pub address: String,
    pub request: String,
    pub reason: String,
    pub count: u64,
    /// Time of the last one.
    pub last_at: Option<String>,
}

impl From<v1::WouldBeRefused> for WouldBeRefused {
    fn from(row: v1::WouldBeRefused) -> Self {
        let v1::WouldBeRefused { user, address, call, reason, count, last_ms } = row;
        let user = Some(user).filter(|user| !user.is_empty());
        Self { user, address, request: call, reason, count, last_at: rfc3339(last_ms) }
    }
}

#[derive(Serialize, ToSchema)]
pub struct DryRun {
    pub refusals: Vec<WouldBeRefused>,
    /// More kinds of requests were refused than are listed.
    pub truncated: bool,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Enforce {
    pub enforced: bool,
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}
