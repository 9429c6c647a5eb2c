//! Keeps revoked logins out of a state that is restored from before their revocation.
//!
//! A restore does this before it sends the state. A revocation after the last restore point is unknown here, and is lost.

use std::sync::Arc;

use domain::{Access, Digest, Role, Serial, State};

use crate::repository::{Cluster, Repository};
use crate::{Error, Replayed, Target};

/// The result of comparing a restored state with the later ones.
#[derive(Clone, Debug, Default)]
pub struct KeptOut {
    /// One line for each user, password and access token that has changed.
    pub changes: Vec<String>,
    /// Causes for which the last state of a cluster is unknown, so that logins which were revoked in it can work again.
    pub unknown: Vec<Error>,
}

impl Repository {
    /// Removes the users, passwords and access tokens that the last state of the same cluster, or of a later one, no longer has.
    pub fn keep_out_revoked(&self, restored: &mut Replayed) -> Result<KeptOut, Error> {
        let (origins, mut kept_out) = (self.origins()?, KeptOut::default());
        let mut access = Access::clone(restored.state.access());
        // A later cluster has never had the logins that were made after the state from which it was restored.
        let mut inherited = Serial(u64::MAX);
        for cluster in self.clusters()?.into_iter().skip_while(|cluster| cluster.id != restored.cluster_id) {
            if cluster.id != restored.cluster_id {
                let own = origins.iter().filter(|file| file.cluster_id == cluster.id);
                inherited = own
                    .filter_map(|file| file.content.as_ref().ok()?.restored_serial)
                    .map(Serial)
                    .fold(inherited, Ord::min);
            }
            if let Some(later) = self.last_access(&cluster, restored.state.serial(), &mut kept_out.unknown) {
                kept_out.changes.extend(revoke(
                    &mut access,
                    &later,
                    inherited,
                    inherited < restored.state.serial(),
                ));
            }
        }
        if !kept_out.changes.is_empty() {
            let image = domain::Image { access: Arc::new(access), ..restored.state.image() };
            let digest = State::from_image(image.clone(), Digest(0))
                .map_or_else(|wrong| wrong.computed, |it| it.digest());
            restored.state = State::from_image(image, digest).expect("the digest was just computed");
        }
        Ok(kept_out)
    }

    /// Returns the users at the last restore point after `serial` that can be restored.
    fn last_access(
        &self,
        cluster: &Cluster,
        serial: Serial,
        unknown: &mut Vec<Error>,
    ) -> Option<Arc<Access>> {
        let last = cluster.points.last().map(|point| point.name());
        let lost = cluster.unreadable.iter().filter(|(name, _)| Some(name) > last.as_ref());
        unknown.extend(lost.map(|(_, error)| error.clone()));
        let mut failed = None;
        let mut later = cluster.points.iter().rev().take_while(|point| point.serial > serial.0);
        let found = later.find_map(|point| match self.replay(Target::Serial(point.serial)) {
            Ok(replayed) => Some(replayed.state.access().clone()),
            Err(error) => {
                failed.get_or_insert(error);
                None
            }
        });
        unknown.extend(failed);
        found
    }
}

/// Applies the revocations of `later` to the logins up to the serial `inherited`. Returns the changes. With `has_forked`, `later`
/// descends from an earlier state, so its password of a user can be the older one.
fn revoke(access: &mut Access, later: &Access, inherited: Serial, has_forked: bool) -> Vec<String> {
    let has_admin = |access: &Access| access.users.values().any(|user| user.rights.role == Role::Admin);
    let (had_admin, mut changes) = (has_admin(access), Vec::new());
    access.users.retain(|name, user| match later.users.get(name).filter(|it| it.added == user.added) {
        _ if user.added > inherited => true,
        Some(now) => {
            if user.password.is_some() && user.password != now.password {
                changes.push(format!("the old password of {name} stays invalid"));
                user.password = now.password.clone().filter(|_| !has_forked);
            }
            true
        }
        None => {
            changes.push(format!("user {name} stays removed"));
            false
        }
    });
    access.tokens.retain(|hash, token| {
        let is_valid = access.users.contains_key(&token.user)
            && (token.id > inherited || later.tokens.contains_key(hash));
        changes.extend((!is_valid).then(|| format!("token {} of {} stays revoked", token.id, token.user)));
        is_valid
    });
    // A cluster that had an admin must keep one.
    if had_admin && !has_admin(access) {
        for (name, admin) in later.users.iter().filter(|(_, user)| user.rights.role == Role::Admin) {
            changes.push(format!("admin {name} is taken from a later state, because no other one is left"));
            access.users.insert(name.clone(), admin.clone());
            let tokens = later.tokens.iter().filter(|(_, token)| token.user == *name);
            access.tokens.extend(tokens.map(|(hash, token)| (*hash, token.clone())));
        }
    }
    changes
}
