//! Applies commands on users, rights and access tokens. A rejected command changes nothing.
//!
//! Each applied command is written to the audit history, with the rights of the user before and after it.
//! `api/src/access` turns a rejection into an error.

use super::DEFAULT_USER;
use crate::limits::{ACCESS_TOKENS_MAX, NAME_BYTES_MAX, TEXT_BYTES_MAX, USERS_MAX};
use crate::{
    Access, AccessAction, AccessAnswer, AccessToken, Credential, Rights, Role, Serial, User, UserName,
};

/// Longest text of a user's rights in an audit record, which has room for a name and two of them.
const RIGHTS_TEXT_BYTES_MAX: usize = TEXT_BYTES_MAX / 2 - NAME_BYTES_MAX;

impl Access {
    /// Returns the records as a command with this serial leaves them, its answer, and a description of the
    /// change for the audit history. The error is the answer to a rejected command.
    pub(crate) fn after(
        &self,
        action: &AccessAction,
        serial: Serial,
    ) -> Result<(Self, AccessAnswer, String), AccessAnswer> {
        // The change is made on a copy, because the total size can still reject it afterwards.
        let mut copy = self.clone();
        let (answer, description) = copy.change(action, serial)?;
        if copy.fits() { Ok((copy, answer, description)) } else { Err(AccessAnswer::Full) }
    }

    fn change(
        &mut self,
        action: &AccessAction,
        serial: Serial,
    ) -> Result<(AccessAnswer, String), AccessAnswer> {
        let changed = AccessAnswer::Changed(true);
        match action {
            AccessAction::AddUser { user, rights, .. } => {
                // Only old logs replace the user `default`: the API refuses that.
                let is_placeholder = |old: &User| {
                    user.as_str() == DEFAULT_USER && old.rights.role == Role::Client && old.rights != *rights
                };
                if self.users.get(user).is_some_and(is_placeholder) {
                    self.users.remove(user);
                    self.tokens.retain(|_, token| token.user != *user);
                }

                if self.users.contains_key(user) {
                    return Err(AccessAnswer::Exists);
                }
                if self.users.len() >= USERS_MAX || !rights.fits() {
                    return Err(AccessAnswer::Full);
                }
                let added = User { rights: rights.clone(), password: None, added: serial };
                self.users.insert(user.clone(), added);
                Ok((changed, format!("{user}: {}", rights_text(rights))))
            }
            AccessAction::ChangeRights { user, change, .. } => {
                let found = self.users.get(user).ok_or(AccessAnswer::Unknown)?;
                let before = found.rights.clone();
                let after = found.rights.changed(change.clone());
                if after.role != Role::Admin {
                    keep_an_admin(self, user)?;
                }
                if !after.fits() {
                    return Err(AccessAnswer::Full);
                }

                let what = format!("{user}: {} → {}", rights_text(&before), rights_text(&after));
                let is_new = before != after;
                self.users.entry(user.clone()).and_modify(|user| user.rights = after);
                Ok((AccessAnswer::Changed(is_new), what))
            }
            AccessAction::RemoveUser { user, .. } => {
                let before = self.users.get(user).ok_or(AccessAnswer::Unknown)?.rights.clone();
                keep_an_admin(self, user)?;
                self.users.remove(user);
                self.tokens.retain(|_, token| token.user != *user);
                Ok((changed, format!("{user}: {} → removed", rights_text(&before))))
            }
            AccessAction::SetCredential { user, credential, audit } => {
                let found = self.users.get_mut(user).ok_or(AccessAnswer::Unknown)?;
                match credential {
                    Credential::Password(password) => {
                        found.password.clone_from(password);
                        let what = if password.is_some() { "set" } else { "removed" };
                        Ok((changed, format!("{user}: password {what}")))
                    }
                    Credential::Token { hash, expires_ms, issuer } => {
                        if self.tokens.len() >= ACCESS_TOKENS_MAX || self.tokens.contains_key(hash) {
                            return Err(AccessAnswer::Full);
                        }

                        let id = serial;
                        let token = AccessToken {
                            id,
                            user: user.clone(),
                            issued_ms: audit.wall_ms,
                            expires_ms: *expires_ms,
                            issuer: issuer.clone(),
                        };
                        self.tokens.insert(*hash, token);
                        Ok((AccessAnswer::Issued(id), format!("{user}: token {id} issued")))
                    }
                }
            }
            AccessAction::RevokeToken { id, .. } => {
                let (hash, token) = self.token(*id).ok_or(AccessAnswer::Unknown)?;
                let (hash, user) = (*hash, token.user.clone());
                self.tokens.remove(&hash);
                Ok((changed, format!("{user}: token {id} revoked")))
            }
            AccessAction::Enforce { enforced, .. } => {
                if *enforced && !self.users.values().any(|user| user.rights.role == Role::Admin) {
                    return Err(AccessAnswer::NoAdmin);
                }

                let was_enforced = std::mem::replace(&mut self.enforced, *enforced);
                let is_new = was_enforced != *enforced;
                let word = |enforced| if enforced { "enforced" } else { "not enforced" };
                let what = format!("rights: {} → {}", word(was_enforced), word(*enforced));
                Ok((AccessAnswer::Changed(is_new), what))
            }
        }
    }
}

/// Returns the rights for the audit history, without the end of a very long list.
fn rights_text(rights: &Rights) -> String {
    let mut text = rights.to_string();
    if text.len() > RIGHTS_TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(RIGHTS_TEXT_BYTES_MAX));
        text.push('…');
    }
    text
}

/// Refuses to take the role from the last admin.
fn keep_an_admin(access: &Access, user: &UserName) -> Result<(), AccessAnswer> {
    let is_admin = access.users.get(user).is_some_and(|user| user.rights.role == Role::Admin);
    if is_admin && access.admins_without(user) == 0 { Err(AccessAnswer::NoAdmin) } else { Ok(()) }
}
