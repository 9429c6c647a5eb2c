//! [`FirstUsers`]: the users in the config file of a node, with which a new cluster begins.
//!
//! The first state of such a cluster already has them and enforces permissions, so none of its states is
//! *open*: usable without a login. Before that state exists, the empty nodes accept their tokens. Once a
//! state names a node as a member, that node accepts only the users in the log.
//!
//! A token from the config file must be added to a cluster's history only once. Otherwise a restore would add
//! a revoked token again.

use std::collections::{BTreeMap, BTreeSet};

use domain::{
    Access, AccessAction, AccessToken, Action, Audit, Credential, Rights, Role, Serial, TokenHash, User,
    UserName,
};

/// Action of the audit record by which a history remembers the token of a first user. It is stored, and must
/// not change.
pub(crate) const AUDIT_ACTION: &str = "first admin";

/// The first users by their names. One must be an admin. Without any, a new cluster begins open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FirstUsers(pub BTreeMap<UserName, FirstUser>);

/// A first user has a role and no scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstUser {
    pub role: Role,
    /// `None` for the user of the Redis password, which only a new cluster gets, and no restored one.
    pub token: Option<TokenHash>,
}

/// The actions that give a first state its users.
pub(crate) struct Admission {
    pub(crate) actions: Vec<Action>,
    /// The first users whose tokens they add.
    pub(crate) added: Vec<UserName>,
}

impl FirstUsers {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the users of a node without a state. No command has added them, so their serials are 0.
    pub(crate) fn provisional_access(&self) -> Access {
        let mut access = Access { enforced: !self.is_empty(), ..Access::default() };
        for (name, FirstUser { role, token: hash }) in &self.0 {
            let user = User { rights: Rights::new(*role), password: None, added: Serial(0) };
            access.users.insert(name.clone(), user);

            let token = AccessToken {
                id: Serial(0),
                user: name.clone(),
                issued_ms: 0,
                expires_ms: None,
                issuer: None,
            };
            access.tokens.extend(hash.map(|hash| (hash, token)));
        }
        access
    }

    /// Returns a canonical encoding, by which the initial members compare their config files.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (name, FirstUser { role, token: hash }) in &self.0 {
            bytes.extend(name.as_str().as_bytes());
            // No name has a space.
            if *role != Role::Admin {
                bytes.extend(format!(" {role}").as_bytes());
            }
            bytes.push(0);
            bytes.extend(hash.iter().flat_map(|hash| hash.0));
        }
        bytes
    }

    /// Returns whether `access` lacks one of the tokens.
    pub(crate) fn are_missing_in(&self, access: &Access) -> bool {
        self.0.values().filter_map(|user| user.token).any(|token| !access.tokens.contains_key(&token))
    }

    /// Returns the actions that add the users without a token.
    pub(crate) fn additions_to_new_cluster(&self, cause: &Audit) -> Vec<Action> {
        let add = |(user, FirstUser { role, .. }): (&UserName, &FirstUser)| {
            let audit = Box::new(Audit { action: "user add".into(), ..cause.clone() });
            Action::Access(Box::new(AccessAction::AddUser {
                user: user.clone(),
                rights: Rights::new(*role),
                audit,
            }))
        };
        self.0.iter().filter(|(_, user)| user.token.is_none()).map(add).collect()
    }

    /// Returns the actions that add the users with a token to `access`, and enforce permissions.
    ///
    /// `remembered` has the subjects of the history's records of [`AUDIT_ACTION`]. If the history is
    /// incomplete it is `None`, and no token is added: each may have been revoked.
    pub(crate) fn admission(
        &self,
        access: &Access,
        remembered: Option<&BTreeSet<String>>,
        cause: &Audit,
    ) -> Admission {
        let audit = |action: &str| Box::new(Audit { action: action.into(), ..cause.clone() });
        let change = |action| Action::Access(Box::new(action));

        let mut actions = Vec::new();
        let mut added = Vec::new();
        for (user, FirstUser { role, token }) in &self.0 {
            let Some(hash) = token else { continue };

            // A token that the history remembers and `access` lacks was revoked, and must stay so.
            let subject = audit_subject(hash);
            let is_valid = access.tokens.contains_key(hash);
            let is_new = !is_valid && remembered.is_some_and(|subjects| !subjects.contains(&subject));

            // A user of the same name keeps its role. If that is another one, the token would get permissions
            // that the config file does not give it.
            let namesake = access.users.get(user);
            let is_added = is_new && namesake.is_none_or(|namesake| namesake.rights.role == *role);

            if is_added && namesake.is_none() {
                let rights = Rights::new(*role);
                actions.push(change(AccessAction::AddUser {
                    user: user.clone(),
                    rights,
                    audit: audit("user add"),
                }));
            }
            if is_added {
                let credential = Credential::Token { hash: *hash, expires_ms: None, issuer: None };
                let audit = audit("token issue");
                actions.push(change(AccessAction::SetCredential { user: user.clone(), credential, audit }));
                added.push(user.clone());
            }

            // The audit record keeps a later restore from adding this token again. A token that is valid
            // already gets one too, because it can be revoked later.
            if is_added || is_valid {
                actions.push(Action::Audit(Box::new(Audit { subject, ..*audit(AUDIT_ACTION) })));
            }
        }

        if !access.enforced {
            actions.push(change(AccessAction::Enforce { enforced: true, audit: audit("user enforce") }));
        }
        Admission { actions, added }
    }
}

/// Returns the name of a token in the audit history: the beginning of its hash. It is stored, and must not
/// change.
fn audit_subject(hash: &TokenHash) -> String {
    let beginning = hash.0.first_chunk().expect("a hash has 32 bytes");
    format!("token with the SHA-256 {:016x}…", u64::from_be_bytes(*beginning))
}
