//! Lets each user keep the leases of strategies that it can use when the cluster reaches
//! [`level::WHOLE_LEASE_NAMES`](crate::level::WHOLE_LEASE_NAMES). An upgrade must not cut off a running bot.

use std::collections::BTreeSet;

use super::State;
use crate::{AccessAction, Audit, LeasePrefix, Position, RightsChange, UserName};

impl State {
    /// Returns each user with the leases of strategies that it has only by a prefix that ends within a word.
    pub fn leases_by_partial_names(&self) -> Vec<(UserName, BTreeSet<LeasePrefix>)> {
        let leases = || self.trading().configuration.strategies().map(|strategy| strategy.lease.as_str());

        let mut found = Vec::new();
        for (name, user) in self.access.users.iter().filter(|(_, user)| user.rights.role.has_scope()) {
            let is_partial = |lease: &&str| {
                user.rights.covers_lease(lease.as_bytes()) && !user.rights.covers_desk_lease(lease.as_bytes())
            };
            let leases = BTreeSet::from_iter(leases().filter(is_partial).filter_map(LeasePrefix::new));
            if !leases.is_empty() {
                found.push((name.clone(), leases));
            }
        }
        found
    }

    /// Grants those leases by their whole names.
    pub(super) fn grant_whole_lease_names(&mut self, at: Position, cause: &Audit) {
        for (user, granted_leases) in self.leases_by_partial_names() {
            let change = RightsChange { granted_leases, ..RightsChange::default() };
            let audit = Box::new(Audit { action: "user rights".into(), ..cause.clone() });

            // The audit record of the upgrade has passed the same checks.
            let _ = self.access_action(at, AccessAction::ChangeRights { user, change, audit });
        }
    }
}
