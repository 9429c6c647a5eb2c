//! [`DeskView`]: the desk at one moment of the log, with the plain facts that all its rules share.
//!
//! This file has the facts about leases and the cluster, [`orders`] those about one order, and [`positions`]
//! those about one position. A fact must never depend on a rule of another part of the desk.

mod orders;
mod positions;

use crate::checkpoint::Checkpoint;
use crate::clock::Clock;
use crate::keyspace::Keyspace;
use crate::lease_state::LeaseStates;
use crate::orders::table::Orders;
use crate::orders::{Reason, Tag};
use crate::trading::check::Checked;
use crate::trading::exposure::Exposures;
use crate::trading::{RiskView, Trading};
use crate::{Lease, LeaseName, Members};

/// Read access to the desk. Every rule that changes nothing takes it as its first argument.
#[derive(Clone, Copy)]
pub struct DeskView<'a> {
    pub trading: &'a Trading,
    pub orders: &'a Orders,
    /// Sums of the open orders, against which limits are checked.
    pub exposures: &'a Exposures,
    /// Tag in the client order ids of this cluster; `None` before the first configuration.
    pub tag: Option<Tag>,
    pub(super) clock: &'a Clock,
    pub(super) lease_states: &'a LeaseStates,
    pub(super) cluster: Cluster<'a>,
}

/// The rest of the state, as far as the desk depends on it. Its fields are private, so a rule learns only who
/// holds a lease, whether the nodes agree, and whether they have disk space.
#[derive(Clone, Copy)]
pub(crate) struct Cluster<'a> {
    keys: &'a Keyspace,
    checkpoint: &'a Checkpoint,
    members: &'a Members,
    is_disk_low: bool,
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(
        keys: &'a Keyspace,
        checkpoint: &'a Checkpoint,
        members: &'a Members,
        is_disk_low: bool,
    ) -> Self {
        Self { keys, checkpoint, members, is_disk_low }
    }
}

impl<'a> DeskView<'a> {
    /// Returns the positions and the limits, which need no single order.
    pub fn risk(self) -> RiskView<'a> {
        RiskView { trading: self.trading, exposures: self.exposures, level: self.clock.level }
    }

    /// Returns the lease under which its holder may trade now; `None` while it is free or blocked.
    pub(crate) fn lease_of(self, name: &LeaseName) -> Option<Lease> {
        let entry = self.cluster.keys.get(&name.key()).filter(|entry| !entry.is_blocked(self.clock.epoch))?;
        entry.lease(self.clock.now).ok()
    }

    /// Returns whether the configuration names a lease.
    pub(super) fn is_desk_lease(self, name: &LeaseName) -> bool {
        self.cluster.keys.reserved().is_desk_lease(&name.key())
    }

    /// Returns a reason while the digests of nodes differ and no majority decides: nobody knows then what is
    /// authorised.
    pub(super) fn disagreement(self) -> Option<Reason> {
        self.cluster.checkpoint.is_undecided(self.cluster.members).then_some(Reason::NodesDiffer)
    }

    /// Rejects an order during such a disagreement.
    pub(super) fn with_agreement(self, checked: Checked) -> Checked {
        let Some(reason) = self.disagreement() else { return checked };

        let mut reasons = checked.err().unwrap_or_default();
        reasons.push(reason);
        Err(reasons)
    }

    /// Returns whether the leader has recorded that no majority of the voters has disk space.
    pub(super) fn is_disk_low(self) -> bool {
        self.cluster.is_disk_low
    }
}
