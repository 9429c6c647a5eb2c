//! [`Services`]: all services of a node, each behind the check of its caller's permissions.
//!
//! gRPC and HTTP share the services, so both protocols make the same checks.

use std::sync::Arc;

use access::Gate;
use consensus::Replica;

use crate::access::{AccessControl, Guarded};
use crate::account::Accounts;
use crate::backup::Backups;
use crate::cluster::{Cluster, LocalNode, WallClock};
use crate::config::Config;
use crate::lease::Leases;
use crate::order::Orders;
use crate::venue::Venues;

pub struct Services {
    pub leases: Guarded<Leases>,
    pub orders: Guarded<Orders>,
    pub config: Guarded<Config>,
    pub accounts: Guarded<Accounts>,
    pub access: AccessControl,
    pub cluster: Guarded<Cluster>,
    pub backups: Backups,
    pub venues: Venues,
}

impl Services {
    pub fn new(gate: &Gate, replica: &Replica, wall_ms: &WallClock, local: Arc<dyn LocalNode>) -> Self {
        let orders = Orders::new(replica.clone(), wall_ms.clone());
        let config = Config::new(replica.clone(), wall_ms.clone()).with_exchanges_of(local.clone());
        let accounts = Accounts::new(replica.clone(), wall_ms.clone());
        let cluster = Cluster::new(replica.clone(), wall_ms.clone(), local.clone());
        Self {
            leases: Guarded::new(
                Leases::new(replica.clone(), wall_ms.clone()),
                gate.clone(),
                replica.clone(),
            ),
            orders: Guarded::new(orders, gate.clone(), replica.clone()),
            config: Guarded::new(config, gate.clone(), replica.clone()),
            accounts: Guarded::new(accounts, gate.clone(), replica.clone()),
            access: AccessControl::new(replica.clone(), gate.clone(), wall_ms.clone()),
            cluster: Guarded::new(cluster, gate.clone(), replica.clone()),
            backups: Backups::new(replica.clone(), wall_ms.clone()),
            venues: Venues { replica: replica.clone(), gate: gate.clone(), local, wall_ms: wall_ms.clone() },
        }
    }
}
