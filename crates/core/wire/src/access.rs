//! Conversions for users, rights and access tokens: commands, their answers, and the row in a snapshot.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.

use bytes::Bytes;
use domain::access::Issuer;
use domain::{
    Access, AccessAction, AccessAnswer, AccessToken, Accounts, Credential, LeasePrefix, PasswordHash, Rights,
    RightsChange, Role, Serial, TokenHash, User,
};
use lean_string::{LeanString, ToLeanString};

use crate::error::{enum_of, required_field};
use crate::log::access_answer::Answer;
use crate::log::command::Action;
use crate::log::set_credential;
use crate::order::parse_stored;
use crate::record::audit_of;
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::stored::stored_enum;
use crate::{DecodeError, log};

stored_enum! {
    Role as UserRole { Viewer, Trader, Operator, Admin, Backup, Client }
}

/// Encodes a command.
pub(crate) fn message(action: &AccessAction) -> Action {
    let audit = Some(action.audit().into());
    match action {
        AccessAction::AddUser { user, rights, .. } => {
            Action::AddUser(log::AddUser { user: user.to_lean_string(), rights: Some(rights.into()), audit })
        }
        AccessAction::ChangeRights { user, change, .. } => Action::ChangeRights(log::ChangeRights {
            user: user.to_lean_string(),
            role: change.role.map_or(log::UserRole::Unspecified, Into::into).into(),
            revoked: Some(scope(&change.revoked_leases, &change.revoked_accounts)),
            granted: Some(scope(&change.granted_leases, &change.granted_accounts)),
            audit,
        }),
        AccessAction::RemoveUser { user, .. } => {
            Action::RemoveUser(log::RemoveUser { user: user.to_lean_string(), audit })
        }
        AccessAction::SetCredential { user, credential, .. } => {
            let credential = match credential {
                Credential::Password(hash) => {
                    set_credential::Credential::PasswordHash(hash_text(hash.as_ref()))
                }
                Credential::Token { hash, expires_ms, issuer } => {
                    set_credential::Credential::Token(log::NewToken {
                        hash: Bytes::copy_from_slice(&hash.0),
                        expires_ms: *expires_ms,
                        issuer: issuer.as_ref().map(Into::into),
                    })
                }
            };
            Action::SetCredential(log::SetCredential {
                user: user.to_lean_string(),
                credential: Some(credential),
                audit,
            })
        }
        AccessAction::RevokeToken { id, .. } => Action::RevokeToken(log::RevokeToken { id: id.0, audit }),
        AccessAction::Enforce { enforced, .. } => {
            Action::Enforce(log::Enforce { enforced: *enforced, audit })
        }
    }
}

impl TryFrom<log::AddUser> for AccessAction {
    type Error = DecodeError;

    fn try_from(log::AddUser { user, rights, audit }: log::AddUser) -> Result<Self, DecodeError> {
        Ok(Self::AddUser {
            user: parse_stored("AddUser.user", &user)?,
            rights: required_field("AddUser.rights", rights)?.try_into()?,
            audit: audit_of("AddUser.audit", audit)?,
        })
    }
}

impl TryFrom<log::ChangeRights> for AccessAction {
    type Error = DecodeError;

    fn try_from(change: log::ChangeRights) -> Result<Self, DecodeError> {
        let log::ChangeRights { user, role, revoked, granted, audit } = change;

        // An unspecified role leaves that of the user as it is.
        let role = match enum_of::<log::UserRole>("ChangeRights.role", role)? {
            log::UserRole::Unspecified => None,
            role => Some(role.try_into()?),
        };

        let (revoked_leases, revoked_accounts) = scope_of(revoked.unwrap_or_default())?;
        let (granted_leases, granted_accounts) = scope_of(granted.unwrap_or_default())?;
        Ok(Self::ChangeRights {
            user: parse_stored("ChangeRights.user", &user)?,
            change: RightsChange { role, revoked_leases, revoked_accounts, granted_leases, granted_accounts },
            audit: audit_of("ChangeRights.audit", audit)?,
        })
    }
}

impl TryFrom<log::RemoveUser> for AccessAction {
    type Error = DecodeError;

    fn try_from(log::RemoveUser { user, audit }: log::RemoveUser) -> Result<Self, DecodeError> {
        let user = parse_stored("RemoveUser.user", &user)?;
        Ok(Self::RemoveUser { user, audit: audit_of("RemoveUser.audit", audit)? })
    }
}

impl TryFrom<log::SetCredential> for AccessAction {
    type Error = DecodeError;

    fn try_from(set: log::SetCredential) -> Result<Self, DecodeError> {
        let log::SetCredential { user, credential, audit } = set;
        let credential = match required_field("SetCredential.credential", credential)? {
            set_credential::Credential::PasswordHash(hash) => Credential::Password(password_of(&hash)?),
            set_credential::Credential::Token(log::NewToken { hash, expires_ms, issuer }) => {
                Credential::Token { hash: token_hash(&hash)?, expires_ms, issuer: issuer_of(issuer)? }
            }
        };
        let user = parse_stored("SetCredential.user", &user)?;
        Ok(Self::SetCredential { user, credential, audit: audit_of("SetCredential.audit", audit)? })
    }
}

impl TryFrom<log::RevokeToken> for AccessAction {
    type Error = DecodeError;

    fn try_from(log::RevokeToken { id, audit }: log::RevokeToken) -> Result<Self, DecodeError> {
        Ok(Self::RevokeToken { id: Serial(id), audit: audit_of("RevokeToken.audit", audit)? })
    }
}

impl TryFrom<log::Enforce> for AccessAction {
    type Error = DecodeError;

    fn try_from(log::Enforce { enforced, audit }: log::Enforce) -> Result<Self, DecodeError> {
        Ok(Self::Enforce { enforced, audit: audit_of("Enforce.audit", audit)? })
    }
}

impl From<AccessAnswer> for log::AccessAnswer {
    fn from(answer: AccessAnswer) -> Self {
        let rejected = |rejection: log::AccessRejection| Answer::Rejected(rejection.into());
        let answer = match answer {
            AccessAnswer::Changed(changed) => Answer::Changed(changed),
            AccessAnswer::Issued(id) => Answer::Issued(id.0),
            AccessAnswer::Exists => rejected(log::AccessRejection::Exists),
            AccessAnswer::Unknown => rejected(log::AccessRejection::Unknown),
            AccessAnswer::NoAdmin => rejected(log::AccessRejection::NoAdmin),
            AccessAnswer::Full => rejected(log::AccessRejection::Full),
        };
        Self { answer: Some(answer) }
    }
}

impl TryFrom<log::AccessAnswer> for AccessAnswer {
    type Error = DecodeError;

    fn try_from(answer: log::AccessAnswer) -> Result<Self, DecodeError> {
        Ok(match required_field("AccessAnswer.answer", answer.answer)? {
            Answer::Changed(changed) => Self::Changed(changed),
            Answer::Issued(id) => Self::Issued(Serial(id)),
            Answer::Rejected(rejection) => match enum_of("AccessAnswer.rejected", rejection)? {
                log::AccessRejection::Unspecified => {
                    return Err(DecodeError::new("AccessAnswer.rejected", "unspecified"));
                }
                log::AccessRejection::Exists => Self::Exists,
                log::AccessRejection::Unknown => Self::Unknown,
                log::AccessRejection::NoAdmin => Self::NoAdmin,
                log::AccessRejection::Full => Self::Full,
            },
        })
    }
}

impl From<&Access> for log::AccessRow {
    fn from(Access { users, tokens, enforced }: &Access) -> Self {
        let user = |(name, User { rights, password, added }): (&domain::UserName, &User)| log::UserRow {
            name: name.to_lean_string(),
            rights: Some(rights.into()),
            password_hash: hash_text(password.as_ref()),
            added: added.0,
        };
        let token = |(hash, token): (&TokenHash, &AccessToken)| log::AccessTokenRow {
            hash: Bytes::copy_from_slice(&hash.0),
            id: token.id.0,
            user: token.user.to_lean_string(),
            issued_ms: token.issued_ms,
            expires_ms: token.expires_ms,
            issuer: token.issuer.as_ref().map(Into::into),
        };
        Self {
            enforced: *enforced,
            users: users.iter().map(user).collect(),
            tokens: tokens.iter().map(token).collect(),
        }
    }
}

impl TryFrom<log::AccessRow> for Access {
    type Error = DecodeError;

    fn try_from(log::AccessRow { enforced, users, tokens }: log::AccessRow) -> Result<Self, DecodeError> {
        let user = |row: log::UserRow| {
            let log::UserRow { name, rights, password_hash, added } = row;
            let rights = required_field("UserRow.rights", rights)?.try_into()?;
            let user = User { rights, password: password_of(&password_hash)?, added: Serial(added) };
            Ok((parse_stored("UserRow.name", &name)?, user))
        };
        let token = |row: log::AccessTokenRow| {
            let log::AccessTokenRow { hash, id, user, issued_ms, expires_ms, issuer } = row;
            let user = parse_stored("AccessTokenRow.user", &user)?;
            let issuer = issuer_of(issuer)?;
            Ok((token_hash(&hash)?, AccessToken { id: Serial(id), user, issued_ms, expires_ms, issuer }))
        };
        Ok(Self {
            users: ascending_map("AccessRow.users", users.into_iter().map(user))?,
            tokens: ascending_map("AccessRow.tokens", tokens.into_iter().map(token))?,
            enforced,
        })
    }
}

impl From<&Rights> for log::UserRights {
    fn from(Rights { role, leases, accounts }: &Rights) -> Self {
        Self { role: log::UserRole::from(*role).into(), scope: Some(scope(leases, accounts)) }
    }
}

impl TryFrom<log::UserRights> for Rights {
    type Error = DecodeError;

    fn try_from(log::UserRights { role, scope }: log::UserRights) -> Result<Self, DecodeError> {
        let role = enum_of::<log::UserRole>("UserRights.role", role)?.try_into()?;
        let (leases, accounts) = scope_of(required_field("UserRights.scope", scope)?)?;
        Ok(Self { role, leases, accounts })
    }
}

impl From<&Issuer> for log::TokenIssuer {
    fn from(Issuer { user, added }: &Issuer) -> Self {
        Self { user: user.to_lean_string(), added: added.0 }
    }
}

fn issuer_of(issuer: Option<log::TokenIssuer>) -> Result<Option<Issuer>, DecodeError> {
    let Some(log::TokenIssuer { user, added }) = issuer else { return Ok(None) };
    Ok(Some(Issuer { user: parse_stored("TokenIssuer.user", &user)?, added: Serial(added) }))
}

type LeasePrefixes = std::collections::BTreeSet<LeasePrefix>;

/// Encodes the leases and accounts that permissions apply to.
fn scope(leases: &LeasePrefixes, accounts: &Accounts) -> log::AccessScope {
    let lease_prefixes = leases.iter().map(|prefix| prefix.as_str().into()).collect();
    let (accounts, all_accounts) = match accounts {
        Accounts::All => (Vec::new(), true),
        Accounts::Named(names) => (names.iter().map(ToLeanString::to_lean_string).collect(), false),
    };
    log::AccessScope { lease_prefixes, accounts, all_accounts }
}

/// Decodes the leases and accounts that permissions apply to. The flag for all accounts together with names
/// of accounts is an error.
fn scope_of(scope: log::AccessScope) -> Result<(LeasePrefixes, Accounts), DecodeError> {
    let log::AccessScope { lease_prefixes, accounts, all_accounts } = scope;
    let prefix = |prefix: LeanString| {
        LeasePrefix::new(&prefix).ok_or_else(|| DecodeError::new("AccessScope.lease_prefixes", "too long"))
    };
    let leases = ascending_set("AccessScope.lease_prefixes", lease_prefixes.into_iter().map(prefix))?;

    let account = |name: LeanString| parse_stored("AccessScope.accounts", &name);
    let named = ascending_set("AccessScope.accounts", accounts.into_iter().map(account))?;

    match (all_accounts, named.is_empty()) {
        (false, _) => Ok((leases, Accounts::Named(named))),
        (true, true) => Ok((leases, Accounts::All)),
        (true, false) => Err(DecodeError::new("AccessScope.accounts", "all accounts need no names")),
    }
}

/// Encodes the hash of a password. The empty text stands for no password.
fn hash_text(hash: Option<&PasswordHash>) -> LeanString {
    hash.map(|hash| LeanString::from(hash.as_str())).unwrap_or_default()
}

/// Decodes the hash of a password. The empty text stands for no password.
fn password_of(hash: &str) -> Result<Option<PasswordHash>, DecodeError> {
    let too_long = || DecodeError::new("password_hash", "too long");
    if hash.is_empty() { Ok(None) } else { PasswordHash::new(hash).map(Some).ok_or_else(too_long) }
}

/// Decodes the hash of an access token, which has exactly 32 bytes.
fn token_hash(hash: &[u8]) -> Result<TokenHash, DecodeError> {
    let wrong = |_| DecodeError::new("token hash", format!("has {} bytes instead of 32", hash.len()));
    hash.try_into().map(TokenHash).map_err(wrong)
}
