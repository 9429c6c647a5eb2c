//! Parses users, rights and credentials in requests, and shows them in answers.
//!
//! All errors in a request are reported at once, as `INVALID`, and nothing is proposed.

use std::collections::BTreeSet;

use domain::limits::{LEASE_PREFIX_BYTES_MAX, USER_ACCOUNTS_MAX, USER_LEASE_PREFIXES_MAX};
use domain::{
    Access, AccessToken, Accounts, LeasePrefix, Rights, RightsChange, Role, TokenHash, User, UserName,
};
use wire::v1;

use crate::faults::RequestErrors;

/// Parses a new user. Returns `None` if its name or role is missing or malformed, after adding the errors.
pub(super) fn user(user: Option<v1::User>, faults: &mut RequestErrors) -> Option<(UserName, Rights)> {
    let v1::User { name, role: number, scope: requested_scope, has_password: _, tokens: _ } =
        user.unwrap_or_default();
    let name = faults.parse("user.name", &name);
    let role = role(number, "user.role", faults);
    if number == v1::UserRole::Unspecified as i32 {
        faults.add_error("user.role", "missing; use VIEWER, TRADER, OPERATOR, ADMIN or BACKUP");
    }
    let (leases, accounts) = scope(requested_scope, "user.scope", faults);
    check_scope_holds(role?, &leases, &accounts, "user.scope", faults);
    Some((name?, Rights { role: role?, leases, accounts }))
}

/// Adds an error if a role would ignore a scope, because that would not do what its author expects.
pub(super) fn check_scope_holds(
    role: Role,
    leases: &BTreeSet<LeasePrefix>,
    accounts: &Accounts,
    field: &str,
    faults: &mut RequestErrors,
) {
    // An admin has all leases and accounts, so naming all of them is no mistake.
    let names_leases = leases.iter().any(|prefix| role != Role::Admin || !prefix.as_str().is_empty());
    let names_accounts = match accounts {
        Accounts::All => role != Role::Admin,
        Accounts::Named(names) => !names.is_empty(),
    };
    if !role.has_scope() && (names_leases || names_accounts) {
        let why = format!(
            "the role {role} takes no lease prefix and no account; to limit a program, use the role trader"
        );
        faults.add_error(field, why);
    }
}

pub(super) fn change(request: &mut v1::ChangeRightsRequest, faults: &mut RequestErrors) -> RightsChange {
    let role = role(request.role, "role", faults);
    let (revoked_leases, revoked_accounts) = scope(request.revoked.take(), "revoked", faults);
    let (granted_leases, granted_accounts) = scope(request.granted.take(), "granted", faults);
    RightsChange { role, revoked_leases, revoked_accounts, granted_leases, granted_accounts }
}

/// Returns `None` for an unspecified role, and for an unknown one after adding the error.
fn role(number: i32, field: &str, faults: &mut RequestErrors) -> Option<Role> {
    faults.known::<v1::UserRole>(field, number);
    match v1::UserRole::try_from(number).unwrap_or_default() {
        v1::UserRole::Unspecified => None,
        v1::UserRole::Viewer => Some(Role::Viewer),
        v1::UserRole::Trader => Some(Role::Trader),
        v1::UserRole::Operator => Some(Role::Operator),
        v1::UserRole::Admin => Some(Role::Admin),
        v1::UserRole::Backup => Some(Role::Backup),
        v1::UserRole::Client => Some(Role::Client),
    }
}

/// Parses the lease prefixes and the accounts of a scope. Malformed ones are left out, after adding the
/// errors.
fn scope(
    scope: Option<v1::AccessScope>,
    field: &str,
    faults: &mut RequestErrors,
) -> (BTreeSet<LeasePrefix>, Accounts) {
    let v1::AccessScope { lease_prefixes, accounts, all_accounts } = scope.unwrap_or_default();
    if lease_prefixes.len() > USER_LEASE_PREFIXES_MAX {
        faults.add_error(field, format!("more than {USER_LEASE_PREFIXES_MAX} lease prefixes"));
    }
    if accounts.len() > USER_ACCOUNTS_MAX {
        faults.add_error(field, format!("more than {USER_ACCOUNTS_MAX} accounts"));
    }

    let mut leases = BTreeSet::new();
    for prefix in &lease_prefixes {
        match LeasePrefix::new(prefix) {
            Some(prefix) => _ = leases.insert(prefix),
            None => faults.add_error(field, format!("a lease prefix exceeds {LEASE_PREFIX_BYTES_MAX} bytes")),
        }
    }

    let names: BTreeSet<_> = accounts.iter().filter_map(|name| faults.parse(field, name)).collect();
    (leases, if all_accounts { Accounts::All } else { Accounts::Named(names) })
}

/// Parses the hash of a token. For a malformed one it adds the error, and returns a placeholder.
pub(super) fn token_hash(hash: &[u8], faults: &mut RequestErrors) -> TokenHash {
    let hash = hash.try_into().map(TokenHash);
    hash.unwrap_or_else(|_| {
        faults.add_error("hash", "must be the SHA-256 of the token, 32 bytes");
        TokenHash([0; 32])
    })
}

pub(super) fn show_user(access: &Access, name: &UserName, user: &User) -> v1::User {
    let Rights { role, leases, accounts } = &user.rights;
    let role = match role {
        Role::Viewer => v1::UserRole::Viewer,
        Role::Trader => v1::UserRole::Trader,
        Role::Operator => v1::UserRole::Operator,
        Role::Admin => v1::UserRole::Admin,
        Role::Backup => v1::UserRole::Backup,
        Role::Client => v1::UserRole::Client,
    };
    let (accounts, all_accounts) = match accounts {
        Accounts::All => (Vec::new(), true),
        Accounts::Named(names) => (names.iter().map(ToString::to_string).collect(), false),
    };
    let lease_prefixes = leases.iter().map(|prefix| prefix.as_str().to_owned()).collect();
    let tokens = access.tokens.values().filter(|token| token.user == *name).count();
    v1::User {
        name: name.to_string(),
        role: role.into(),
        scope: Some(v1::AccessScope { lease_prefixes, accounts, all_accounts }),
        has_password: user.password.is_some(),
        tokens: u32::try_from(tokens).unwrap_or(u32::MAX),
    }
}

/// Shows the tokens that pass the filter, sorted by id.
pub(super) fn show_tokens(access: &Access, filter: impl Fn(&AccessToken) -> bool) -> Vec<v1::AccessToken> {
    let mut shown = Vec::new();
    for token in access.tokens.values().filter(|token| filter(token)) {
        let AccessToken { id, user, issued_ms, expires_ms, issuer } = token;
        shown.push(v1::AccessToken {
            id: id.0,
            user: user.to_string(),
            issued_ms: *issued_ms,
            expires_ms: *expires_ms,
            issued_by: issuer.as_ref().map(|issuer| issuer.user.to_string()).unwrap_or_default(),
            issuer_removed: issuer.as_ref().is_some_and(|issuer| access.has_removed(issuer)),
        });
    }
    shown.sort_unstable_by_key(|token| token.id);
    shown
}
