//! Counters of orders by their outcome, and of fenced requests. Their sum over all nodes is that of the
//! cluster.

use std::collections::BTreeMap;

use domain::orders::{Reason, Status};
use domain::trading::Configuration;
use domain::{AccountId, Activity};

#[derive(Clone, Debug, Default)]
pub struct ActivityCounts {
    pub accounts: BTreeMap<AccountId, AccountCounts>,
    /// Refused orders by the code of their first reason.
    pub denied: BTreeMap<&'static str, u64>,
    pub fenced: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct AccountCounts {
    /// Orders that have reached each status, in the order of [`Status::ALL`].
    pub statuses: [u64; Status::ALL.len()],
    pub external: u64,
}

impl ActivityCounts {
    pub(super) fn count(&mut self, activity: &Activity, configuration: &Configuration) {
        match activity {
            Activity::Order { order, status, is_new, .. } => {
                let counts = self.accounts.entry(order.account().clone()).or_default();
                if order.is_external() {
                    // An external order, which was found at the exchange and not submitted here, is counted
                    // once, and not by its statuses.
                    counts.external += u64::from(*is_new);
                } else {
                    counts.statuses[*status as usize] += 1;
                }
            }
            Activity::OrderRefused { intent, reasons, .. } => {
                // A client can make up any number of account names, and each would get counters.
                if configuration.account(&intent.account).is_some() {
                    let counts = self.accounts.entry(intent.account.clone()).or_default();
                    counts.statuses[Status::Denied as usize] += 1;
                }

                if let Some(reason) = reasons.first() {
                    *self.denied.entry(reason.code()).or_default() += 1;
                }
                self.fenced += u64::from(is_fenced(reasons));
            }
            Activity::CancelRefused { reasons, .. } => self.fenced += u64::from(is_fenced(reasons)),
            Activity::Fenced { .. } => self.fenced += 1,
            Activity::Position { .. }
            | Activity::Grant(..)
            | Activity::LeaseExpired(_)
            | Activity::Audit(_) => {}
        }
    }
}

/// Returns whether the sender did not hold the lease: it is held under another token, or is free.
fn is_fenced(reasons: &[Reason]) -> bool {
    reasons.iter().any(|reason| matches!(reason, Reason::Fenced { .. } | Reason::LeaseFree))
}
