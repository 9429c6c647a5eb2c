//! Refuses OCO lists and the newer fields of an order by name, until the cluster has their feature level.
//!
//! The log would refuse them too, but could not name them.
//!
//! The *feature level* is the newest log format that the cluster may use. An operator raises it after an
//! upgrade.

use domain::level;
use tonic::Status;
use wire::reason::{has_state, level_too_low, newer_fields};
use wire::v1;

use crate::call::require_state_level;
use crate::order::Orders;

impl Orders {
    /// Refuses orders whose fields need a feature level that the cluster does not have.
    pub(super) async fn check_support(
        &self,
        orders: impl IntoIterator<Item = &v1::NewOrder>,
    ) -> Result<(), Status> {
        let orders = Vec::from_iter(orders);
        // An order that changes the state of its lease needs a later level than the other fields.
        if orders.iter().copied().any(has_state) {
            require_state_level(&self.replica, "state").await?;
        }

        let mut fields: Vec<_> = orders.into_iter().flat_map(newer_fields).collect();
        fields.sort_unstable();
        fields.dedup();
        self.require_level(&fields).await
    }

    /// Refuses these parts of a request below their feature level.
    pub(super) async fn require_level(&self, parts: &[&str]) -> Result<(), Status> {
        if parts.is_empty() || self.replica.local().level() >= level::ORDER_OPTIONS {
            return Ok(());
        }

        // Another node may just have raised the level.
        let (_, level) = self.read(|view| view.state.level()).await?;
        if level >= level::ORDER_OPTIONS { Ok(()) } else { Err(level_too_low(parts)) }
    }
}
