//! Leases of the model, and the time since each strategy last had a working bot.
//!
//! The *delay* of a strategy is its `cancel_after_lease_loss_ms`: when it has had no working bot for that
//! long, the cluster cancels its orders.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::desk_file::DeskFile;
use crate::terms::{Lease, Strategy};

#[derive(Clone, Debug, Default)]
pub(crate) struct Leases {
    grants: [Option<Grant>; 2],
    /// Start of the delay of each strategy that has `cancel_after_lease_loss_ms`.
    unattended_since_ms: BTreeMap<Strategy, i64>,
    /// Strategies whose delay was configured during the present grant. The age of that grant is not known.
    configured_in_grant: BTreeSet<Strategy>,
    /// Strategies whose last grant was too short to restart the delay.
    crashed: BTreeSet<Strategy>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Grant {
    pub(crate) token: u64,
    since_ms: i64,
    pub(crate) until_ms: i64,
}

impl Leases {
    pub(crate) fn grant(&self, lease: Lease) -> Option<Grant> {
        self.grants[lease as usize]
    }

    /// Returns whether the orders of a strategy must be canceled for its lost lease.
    pub(crate) fn is_lost(&self, desk: &DeskFile, strategy: Strategy, now_ms: i64) -> bool {
        let Some(since_ms) = self.unattended_since_ms.get(&strategy) else { return false };
        self.grant(strategy.lease()).is_none() && now_ms - since_ms >= delay_ms(desk, strategy)
    }

    pub(crate) fn has_crashed(&self, strategy: Strategy) -> bool {
        self.crashed.contains(&strategy)
    }

    pub(crate) fn acquire(&mut self, lease: Lease, token: u64, ttl_ms: i64, now_ms: i64) {
        self.grants[lease as usize] = Some(Grant { token, since_ms: now_ms, until_ms: now_ms + ttl_ms });
    }

    /// Ends the grant of a lease, by a release or by its expiry. `is_failure` is true unless the bot has
    /// released it in good order.
    pub(crate) fn end(&mut self, desk: &DeskFile, lease: Lease, is_failure: bool, now_ms: i64) {
        let Some(grant) = self.grants[lease as usize].take() else { return };

        let timers = self.unattended_since_ms.iter_mut().filter(|(strategy, _)| strategy.lease() == lease);
        for (&strategy, since_ms) in timers {
            // A grant of unknown age counts as held since the start of the run.
            let granted_ms = if self.configured_in_grant.remove(&strategy) { 0 } else { grant.since_ms };

            // A crash loop must not keep orders alive, so a failed grant restarts the delay only if it has
            // lasted as long.
            let restarts_delay = !is_failure || now_ms - granted_ms >= delay_ms(desk, strategy);
            if restarts_delay {
                *since_ms = now_ms;
                self.crashed.remove(&strategy);
            } else {
                self.crashed.insert(strategy);
            }
        }
    }

    /// Ends each grant whose time has passed. An expiry counts as a failure of the bot.
    pub(crate) fn expire(&mut self, desk: &DeskFile, now_ms: i64) {
        for lease in Lease::ALL {
            if self.grant(lease).is_some_and(|grant| grant.until_ms <= now_ms) {
                self.end(desk, lease, true, now_ms);
            }
        }
    }

    /// Starts and drops delays as the desk file has them.
    pub(crate) fn follow(&mut self, desk: &DeskFile, now_ms: i64) {
        for strategy in Strategy::ALL {
            let has_delay =
                desk.strategies.get(&strategy).is_some_and(|settings| settings.cancel_after_ms.is_some());
            if !has_delay {
                self.unattended_since_ms.remove(&strategy);
                self.configured_in_grant.remove(&strategy);
                self.crashed.remove(&strategy);
            } else if let Entry::Vacant(timer) = self.unattended_since_ms.entry(strategy) {
                timer.insert(now_ms);
                if self.grant(strategy.lease()).is_some() {
                    self.configured_in_grant.insert(strategy);
                }
            }
        }
    }
}

fn delay_ms(desk: &DeskFile, strategy: Strategy) -> i64 {
    desk.strategies[&strategy].cancel_after_ms.expect("only a strategy with a delay is timed")
}
