//! Refuses OCO lists and the newer fields of an order by name, until the cluster has their feature level.
//!
//! The log would refuse them too, but could not name them.

use std::collections::BTreeSet;

use domain::{FeatureLevel, level};
use tonic::Status;
use wire::reason::{fields_of_level_7, futures_orders_level_too_low, has_state, level_too_low, newer_fields};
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

        let fields = distinct(orders.iter().copied().flat_map(fields_of_level_7));
        if !fields.is_empty() && !self.has_level(level::FUTURES_ORDERS).await? {
            return Err(futures_orders_level_too_low(&fields));
        }

        let fields = distinct(orders.iter().copied().flat_map(newer_fields));
        self.require_level(&fields).await
    }

    /// Refuses these parts of a request below their feature level.
    pub(super) async fn require_level(&self, parts: &[&str]) -> Result<(), Status> {
        if parts.is_empty() || self.has_level(level::ORDER_OPTIONS).await? {
            return Ok(());
        }
        Err(level_too_low(parts))
    }

    async fn has_level(&self, needed: FeatureLevel) -> Result<bool, Status> {
        if self.replica.local().level() >= needed {
            return Ok(true);
        }

        // Another node may just have raised the level.
        let (_, level) = self.read(|view| view.state.level()).await?;
        Ok(level >= needed)
    }
}

/// Returns each name once, in the order of the alphabet.
fn distinct(names: impl Iterator<Item = &'static str>) -> Vec<&'static str> {
    Vec::from_iter(BTreeSet::from_iter(names))
}
