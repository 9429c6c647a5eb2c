//! The feature level of the cluster, and the refusal of order fields that it cannot take yet.
//!
//! An older node skips fields that it does not know, and would place another order. Such a field must never
//! be sent before a node has shown the level that it needs. A level never falls, so one answer is enough.

use std::sync::atomic::Ordering;

use tenure_proto::level::{
    FUTURES_ORDERS_LEVEL, ORDER_OPTIONS_LEVEL, STATE_LEVEL, fields_of_level_7, futures_orders_level_too_low,
    has_state, level_too_low, newer_fields, state_level_too_low,
};

use crate::limits::QUORUM_SEARCH;
use crate::{Client, Error, Reason, v1};

impl Client {
    /// Returns whether the cluster has reached a feature level. Asks a node unless that was seen before.
    pub async fn has_level(&self, level: u32) -> Result<bool, Error> {
        if self.seen_level.load(Ordering::Relaxed) >= level {
            return Ok(true);
        }

        let quorum_wait_ms = u32::try_from(QUORUM_SEARCH.as_millis()).unwrap_or(u32::MAX);
        let ask =
            |node| async move { Self::cluster(node).status(v1::StatusRequest { quorum_wait_ms }).await };
        let status = self.call_any(ask).await.map_err(not_executed)?;
        let shown = status.node.map_or(0, |node| node.level);

        self.seen_level.fetch_max(shown, Ordering::Relaxed);
        Ok(shown >= level)
    }

    /// Refuses an order, naming its fields, if they need a feature level that the cluster does not have. The
    /// methods for orders do so themselves; call it before you send an order through a stub.
    pub async fn check_support(&self, order: &v1::NewOrder) -> Result<(), Error> {
        if has_state(order) {
            self.require_state_level("state").await?;
        }
        self.require_fields_of_level_7(order).await?;
        self.require_level(&newer_fields(order)).await
    }

    /// Refuses an order with a field that needs [`FUTURES_ORDERS_LEVEL`], unless the cluster has that level.
    pub(crate) async fn require_fields_of_level_7(&self, order: &v1::NewOrder) -> Result<(), Error> {
        let fields = fields_of_level_7(order);
        if fields.is_empty() || self.has_level(FUTURES_ORDERS_LEVEL).await? {
            return Ok(());
        }
        Err(futures_orders_level_too_low(&fields).into())
    }

    /// Refuses a request or its part, naming it, unless the cluster has [`STATE_LEVEL`].
    pub async fn require_state_level(&self, part: &str) -> Result<(), Error> {
        if self.has_level(STATE_LEVEL).await? { Ok(()) } else { Err(state_level_too_low(part).into()) }
    }

    /// Refuses a request unless the cluster has [`ORDER_OPTIONS_LEVEL`]. `parts` names the fields or features
    /// that need that level, for the error. Without any, the request passes and no node is asked.
    pub(crate) async fn require_level(&self, parts: &[&str]) -> Result<(), Error> {
        if parts.is_empty() || self.has_level(ORDER_OPTIONS_LEVEL).await? {
            return Ok(());
        }
        Err(level_too_low(parts).into())
    }
}

/// Turns an unknown outcome of the status request into "not executed". That request changes nothing, and the
/// order that waited for it was never sent.
fn not_executed(error: Error) -> Error {
    let Error::Unknown { status } = error else { return error };
    Reason::NoQuorum.status(format!("no node has shown the feature level: {}", status.message())).into()
}
