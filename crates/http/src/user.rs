//! `/api/v1/users`: shows and changes users and their rights. Bodies have the format of `tenure user … -o json`.
//!
//! `router.rs` calls it for these paths, and `tenure` prints users with its types. A password never reaches a node: the client
//! hashes it.

use axum::extract::State;
use serde::{Deserialize, Serialize};
use tonic::Request;
use utoipa::ToSchema;
use wire::v1;

use crate::input::{Body, ChangeReason, Name, OptionalBody, invalid_request};
use crate::refusal::Refusal;
use crate::reply::{List, Reply};
use crate::services::Access;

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

#[derive(Serialize, ToSchema)]
pub(crate) struct ChangedRights {
    user: String,
    /// False if the user had these rights already.
    changed: bool,
}

#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "lowercase")]
enum Role {
    Viewer,
    Trader,
    Operator,
    Admin,
}

text::any_case!(Role);

impl From<Role> for v1::UserRole {
    fn from(role: Role) -> Self {
        match role {
            Role::Viewer => Self::Viewer,
            Role::Trader => Self::Trader,
            Role::Operator => Self::Operator,
            Role::Admin => Self::Admin,
        }
    }
}

/// Leases and accounts.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = Rights)]
struct Scope {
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
pub(crate) struct NewUser {
    #[schema(examples("bot-1"))]
    name: String,
    role: Role,
    #[serde(default)]
    lease_prefixes: Vec<String>,
    #[serde(default)]
    accounts: Vec<String>,
    #[serde(default)]
    all_accounts: bool,
    #[serde(default)]
    actor: String,
    #[serde(default)]
    reason: String,
    request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RightsChange {
    /// The role stays if there is none.
    role: Option<Role>,
    #[serde(default)]
    revoked: Scope,
    #[serde(default)]
    granted: Scope,
    #[serde(default)]
    actor: String,
    #[serde(default)]
    reason: String,
    request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewPassword {
    /// Null removes the password. The field is required, so that an empty body does not.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    password_hash: Option<String>,
    #[serde(default)]
    actor: String,
    #[serde(default)]
    reason: String,
    request_id: Option<String>,
}

pub(crate) async fn list(State(access): State<Access>) -> Result<List<User>, Refusal> {
    let listed = access.list_users(Request::new(v1::ListUsersRequest {})).await?.into_inner();
    Ok(List::new(listed.header, listed.users))
}

pub(crate) async fn add(
    State(access): State<Access>,
    Body(body): Body<NewUser>,
) -> Result<Reply<Done<'static>>, Refusal> {
    let NewUser { name, role, lease_prefixes, accounts, all_accounts, actor, reason, request_id } = body;
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
    let scope = Some(v1::AccessScope { lease_prefixes, accounts, all_accounts });
    let role = v1::UserRole::from(role).into();
    let user = Some(v1::User { name: name.clone(), role, scope, ..v1::User::default() });
    let request = v1::AddUserRequest { user, reason, request_id };
    let added = access.add_user(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(Reply::new(added.header, Done { user: &name, done: "added" }))
}

/// Takes rights away first, so that a scope can be replaced in one request.
pub(crate) async fn change_rights(
    State(access): State<Access>,
    Name(user): Name,
    Body(body): Body<RightsChange>,
) -> Result<Reply<ChangedRights>, Refusal> {
    let RightsChange { role, revoked, granted, actor, reason, request_id } = body;
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
    let role = role.map_or(v1::UserRole::Unspecified, v1::UserRole::from).into();
    let (revoked, granted) = (Some(revoked.into()), Some(granted.into()));
    let request = v1::ChangeRightsRequest { user: user.clone(), role, revoked, granted, reason, request_id };
    let v1::ChangeRightsResponse { header, changed } =
        access.change_rights(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(Reply::new(header, ChangedRights { user, changed }))
}

/// Removes a user. Needs no body, like everything that only takes access away.
pub(crate) async fn remove(
    State(access): State<Access>,
    Name(user): Name,
    OptionalBody(why): OptionalBody<ChangeReason>,
) -> Result<Reply<Done<'static>>, Refusal> {
    let (reason, request_id) = why.into_wire()?;
    let request = v1::RemoveUserRequest { user: user.clone(), reason, request_id };
    let removed = access.remove_user(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(Reply::new(removed.header, Done { user: &user, done: "removed" }))
}

pub(crate) async fn set_password(
    State(access): State<Access>,
    Name(user): Name,
    Body(body): Body<NewPassword>,
) -> Result<Reply<Done<'static>>, Refusal> {
    let NewPassword { password_hash, actor, reason, request_id } = body;
    if password_hash.as_deref() == Some("") {
        return Err(invalid_request("password_hash: is empty; use null to remove the password"));
    }
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
    let done_now = if password_hash.is_some() { "password set" } else { "password removed" };
    let password_hash = password_hash.unwrap_or_default();
    let request = v1::SetPasswordRequest { user: user.clone(), password_hash, reason, request_id };
    let set = access.set_password(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(Reply::new(set.header, Done { user: &user, done: done_now }))
}

/// Converts a refusal. The general advice is about orders and the state of the cluster.
pub(crate) fn refusal(refused: tonic::Status) -> Refusal {
    match wire::reason_of(&refused) {
        Some(wire::Reason::Refused | wire::Reason::Full) => {
            Refusal::from(refused).with_next("GET /api/v1/users and /api/v1/tokens")
        }
        _ => refused.into(),
    }
}
