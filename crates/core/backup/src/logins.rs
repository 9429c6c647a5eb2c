//! Keeps revoked logins out of a state that is restored from before their revocation.
//!
//! A restore does this before it sends the state. A revocation after the last restore point is unknown here,
//! and is lost.
//!
//! A user and a token each have the serial at which they were added.

use std::sync::Arc;

use domain::{Access, AccessToken, Digest, Role, Serial, State, TokenHash};

use crate::point::Point;
use crate::repository::{Cluster, Repository};
use crate::{Error, Replayed, Target};

/// The result of comparing a restored state with the later ones.
#[derive(Clone, Debug, Default)]
pub struct KeptOut {
    /// One line for each user, password and access token that has changed.
    pub changes: Vec<String>,
    /// Causes for which the last state of a cluster is unknown, so that logins which were revoked in it can
    /// work again.
    pub unknown: Vec<Error>,
}

impl Repository {
    /// Removes the users, passwords and access tokens that the last state of the same cluster, or of a later
    /// one, no longer has. `is_revoked` knows the tokens that were revoked after the last backup.
    pub fn keep_out_revoked(
        &self,
        restored: &mut Replayed,
        is_revoked: impl Fn(&AccessToken) -> bool,
    ) -> Result<KeptOut, Error> {
        let origins = self.origins()?;
        let restored_serial = restored.state.serial();
        let mut access = Access::clone(restored.state.access());
        let mut kept_out = KeptOut::default();

        // A successor has inherited only the logins up to the serial from which it was restored. It has never
        // had later ones, so their absence there is no revocation.
        let mut inherited = Serial(u64::MAX);
        for cluster in self.clusters()?.into_iter().skip_while(|cluster| cluster.id != restored.cluster_id) {
            if cluster.id != restored.cluster_id {
                for file in origins.iter().filter(|file| file.cluster_id == cluster.id) {
                    if let Ok(origin) = &file.content
                        && let Some(serial) = origin.restored_serial
                    {
                        inherited = inherited.min(Serial(serial));
                    }
                }
            }

            if let Some(later) = self.last_access(&cluster, restored_serial, &mut kept_out.unknown) {
                // That cluster, or one before it, was restored from an older state than the one restored now.
                let has_forked = inherited < restored_serial;
                kept_out.changes.extend(revoke(&mut access, &later, inherited, has_forked));
            }
        }

        kept_out.changes.extend(remove_tokens(&mut access, |_, token| is_revoked(token)));

        if !kept_out.changes.is_empty() {
            restored.state = with_access(&restored.state, access);
        }
        Ok(kept_out)
    }

    /// Returns the logins at the last restore point after `serial` that can be restored.
    ///
    /// If that is not the last point of the cluster, later revocations are unknown. The causes are added to
    /// `unknown`.
    fn last_access(
        &self,
        cluster: &Cluster,
        serial: Serial,
        unknown: &mut Vec<Error>,
    ) -> Option<Arc<Access>> {
        // The names of restore points sort by log position.
        let last_readable = cluster.points.last().map(Point::name);
        for (name, error) in &cluster.unreadable {
            if Some(name) > last_readable.as_ref() {
                unknown.push(error.clone());
            }
        }

        // Of the points that cannot be restored, only the latest is reported.
        let mut has_failed = false;
        for point in cluster.points.iter().rev().take_while(|point| point.serial > serial.0) {
            match self.replay(Target::Serial(point.serial)) {
                Ok(replayed) => return Some(replayed.state.access().clone()),
                Err(error) if !has_failed => {
                    has_failed = true;
                    unknown.push(error);
                }
                Err(_) => {}
            }
        }
        None
    }
}

/// Returns a copy of the state with other logins.
fn with_access(state: &State, access: Access) -> State {
    let image = domain::Image { access: Arc::new(access), ..state.image() };

    // A state is built only from an image with its digest, which the new logins have changed. A first attempt
    // with any digest reports the right one.
    let digest = match State::from_image(image.clone(), Digest(0)) {
        Ok(changed) => changed.digest(),
        Err(mismatch) => mismatch.computed,
    };
    State::from_image(image, digest).expect("the digest was just computed")
}

/// Removes the revoked tokens, and those whose user is gone. Returns the changes.
fn remove_tokens(access: &mut Access, is_revoked: impl Fn(&TokenHash, &AccessToken) -> bool) -> Vec<String> {
    let mut changes = Vec::new();
    access.tokens.retain(|hash, token| {
        if is_revoked(hash, token) || !access.users.contains_key(&token.user) {
            changes.push(format!("token {} of {} stays revoked", token.id, token.user));
            return false;
        }
        true
    });
    changes
}

/// Applies the revocations of `later` to the logins up to the serial `inherited`. Returns the changes. With
/// `has_forked`, `later` descends from an earlier state, so its password of a user can be the older one.
fn revoke(access: &mut Access, later: &Access, inherited: Serial, has_forked: bool) -> Vec<String> {
    let has_admin = |access: &Access| access.users.values().any(|user| user.rights.role == Role::Admin);
    let had_admin = has_admin(access);
    let mut changes = Vec::new();

    access.users.retain(|name, user| {
        if user.added > inherited {
            return true;
        }

        // A user who was removed and added again under the same name is another user.
        let same_user = later.users.get(name).filter(|later_user| later_user.added == user.added);
        let Some(later_user) = same_user else {
            changes.push(format!("user {name} stays removed"));
            return false;
        };

        if user.password.is_some() && user.password != later_user.password {
            changes.push(format!("the old password of {name} stays invalid"));
            // After a fork it is unknown which of the two passwords replaced the other, so neither is kept.
            user.password = if has_forked { None } else { later_user.password.clone() };
        }
        true
    });

    // After the users, so that the tokens of a removed user go too. The id of a token is the serial at which
    // it was issued.
    changes.extend(remove_tokens(access, |hash, token| {
        token.id <= inherited && !later.tokens.contains_key(hash)
    }));

    // A cluster that had an admin must keep one, so it gets the admins of `later` with their tokens.
    if had_admin && !has_admin(access) {
        for (name, admin) in later.users.iter().filter(|(_, user)| user.rights.role == Role::Admin) {
            changes.push(format!("admin {name} is taken from a later state, because no other one is left"));
            access.users.insert(name.clone(), admin.clone());
            let tokens = later.tokens.iter().filter(|(_, token)| token.user == *name);
            for (hash, token) in tokens {
                // The restored state can be below the feature level that records issuers.
                access.tokens.insert(*hash, AccessToken { issuer: None, ..token.clone() });
            }
        }
    }
    changes
}
