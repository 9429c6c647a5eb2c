//! The parts of order requests that need feature level 6, and their refusal below it.
//!
//! A node of 0.3.0 skips fields that it does not know, and would place another order. So clients and nodes both refuse them, in the
//! same words, until the cluster has this level: from then on it has no such node.

use tonic::Status;

use crate::{Reason, v1};

/// Feature level from which a cluster takes OCO lists, and the fields that [`newer_fields`] returns.
pub const ORDER_OPTIONS_LEVEL: u32 = 6;

/// Name of an OCO list in a refusal.
pub const OCO_LIST: &str = "OCO list";

/// Returns the names of the set fields that need [`ORDER_OPTIONS_LEVEL`].
pub fn newer_fields(order: &v1::NewOrder) -> Vec<&'static str> {
    let fields = [
        ("trailing_delta_bps", order.trailing_delta_bps.is_some()),
        ("self_trade_prevention", order.self_trade_prevention != 0),
        ("venue_strategy_id", order.venue_strategy_id.is_some()),
        ("venue_strategy_type", order.venue_strategy_type.is_some()),
        ("quote_quantity", order.quote_quantity.is_some()),
    ];
    fields.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)).collect()
}

/// Returns the refusal of these parts of a request, by a cluster below [`ORDER_OPTIONS_LEVEL`].
pub fn level_too_low(parts: &[&str]) -> Status {
    Reason::InvalidOrder.status(format!(
        "{}: needs feature level {ORDER_OPTIONS_LEVEL}, and nothing was placed; upgrade every node to 0.4.0 or later, then run `tenure upgrade finish`",
        parts.join(", ")
    ))
}
