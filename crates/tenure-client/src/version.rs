//! The refusal of nodes that are too old for this client.
//!
//! Such a node skips the fields that it does not know, and would place another order. A cluster has only
//! neighbouring versions, so one answer is enough.

use std::sync::atomic::Ordering;

use tenure_proto::Cause;

use crate::{Client, Error, Reason, v1};

/// The feature level of the release before this one.
const LEVEL_MIN: u32 = 8;

impl Client {
    /// Fails if the nodes could skip a field of a request. Asks one of them, unless that was done before. The
    /// methods for orders do so themselves; call it before you send an order through a stub.
    pub async fn check_version(&self) -> Result<(), Error> {
        if self.knows_nodes.load(Ordering::Relaxed) {
            return Ok(());
        }

        let ask = |node| async move { Self::cluster(node).status(v1::StatusRequest::default()).await };
        let node = self.call_any(ask).await.map_err(not_executed)?.node.unwrap_or_default();
        if node.newest_level < LEVEL_MIN {
            let why = format!("the nodes run {}, and nothing was done; upgrade them first", node.version);
            return Err(Cause::LevelTooLow.status(Reason::Refused, why).into());
        }
        self.knows_nodes.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Checks the version unless the order is a plain one, which every node knows.
    pub(crate) async fn check_version_for(&self, order: &v1::NewOrder) -> Result<(), Error> {
        let options = [
            order.trailing_delta_bps.is_some(),
            order.self_trade_prevention != 0,
            order.venue_strategy_id.is_some(),
            order.venue_strategy_type.is_some(),
            order.quote_quantity.is_some(),
            order.position_side > i32::from(v1::PositionSide::Both),
            order.working_type != 0,
            order.close_position,
            !order.state.is_empty(),
            order.state_files != 0,
            order.price_protect,
            order.expires_with_position,
            order.expires_at_ms.is_some(),
        ];
        if options.contains(&true) { self.check_version().await } else { Ok(()) }
    }
}

/// Turns an unknown outcome of the status request into "not executed". That request changes nothing, and the
/// order that waited for it was never sent.
fn not_executed(error: Error) -> Error {
    let Error::Unknown { status } = error else { return error };
    Reason::NoQuorum.status(format!("no node has shown its version: {}", status.message())).into()
}
