//! The parts of requests that need a feature level, and their refusal below it.
//!
//! The *feature level* of a cluster is a number that an operator raises once all nodes are upgraded. New
//! behaviour waits for it.
//!
//! A node of 0.3.0 skips fields that it does not know, and would place another order. So clients and nodes
//! both refuse them, in the same words, until the cluster has this level: from then on it has no such node.

use tonic::Status;

use crate::{Cause, Reason, v1};

/// Feature level from which a cluster takes OCO lists, and the fields that [`newer_fields`] returns.
pub const ORDER_OPTIONS_LEVEL: u32 = 6;

/// Name of an OCO list in a refusal.
pub const OCO_LIST: &str = "OCO list";

/// Name of an amendment in a refusal.
pub const AMENDMENT: &str = "amendment";

/// Feature level from which a cluster takes futures accounts, and closes positions for a kill switch.
pub const FUTURES_LEVEL: u32 = 6;

/// Feature level from which a strategy can have `protect_positions` and `stop_required`.
pub const PROTECTION_LEVEL: u32 = 7;

/// Feature level from which a lease has state, an order can change it, and a holder can be asked to hand its
/// lease over.
pub const STATE_LEVEL: u32 = 7;

/// Feature level from which a futures order can trail, and have the fields that [`fields_of_level_7`]
/// returns.
pub const FUTURES_ORDERS_LEVEL: u32 = 7;

/// Returns whether an order has a field that needs [`STATE_LEVEL`].
pub fn has_state(order: &v1::NewOrder) -> bool {
    !order.state.is_empty() || order.state_files != 0
}

/// Returns the refusal of a request or of its part, by a cluster below [`STATE_LEVEL`].
pub fn state_level_too_low(part: &str) -> Status {
    Cause::LevelTooLow.status(Reason::Invalid, format!(
        "{part}: needs feature level {STATE_LEVEL}, and nothing was done; upgrade every node to 0.5.0 or later, then run `tenure upgrade finish`"
    ))
}

/// Returns the names of the set fields that need [`ORDER_OPTIONS_LEVEL`].
pub fn newer_fields(order: &v1::NewOrder) -> Vec<&'static str> {
    // An enum is 0 if it is not set. The position side `BOTH` means the same as none, so an old node can skip
    // it.
    let fields = [
        ("trailing_delta_bps", order.trailing_delta_bps.is_some()),
        ("self_trade_prevention", order.self_trade_prevention != 0),
        ("venue_strategy_id", order.venue_strategy_id.is_some()),
        ("venue_strategy_type", order.venue_strategy_type.is_some()),
        ("quote_quantity", order.quote_quantity.is_some()),
        ("position_side", order.position_side > i32::from(v1::PositionSide::Both)),
        ("working_type", order.working_type != 0),
        ("close_position", order.close_position),
    ];
    fields.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)).collect()
}

/// Returns the refusal of these parts of a request, by a cluster below [`ORDER_OPTIONS_LEVEL`].
pub fn level_too_low(parts: &[&str]) -> Status {
    nothing_placed(parts, ORDER_OPTIONS_LEVEL, "0.4.0")
}

/// Returns the names of the set fields that need [`FUTURES_ORDERS_LEVEL`]. A node of 0.4.0 would skip them. A
/// trailing stop is not among them: that node knows the field, and refuses it on futures.
pub fn fields_of_level_7(order: &v1::NewOrder) -> Vec<&'static str> {
    let fields = [
        ("price_protect", order.price_protect),
        ("expires_with_position", order.expires_with_position),
        ("expires_at_ms", order.expires_at_ms.is_some()),
    ];
    fields.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)).collect()
}

/// Returns the refusal of these fields of an order, by a cluster below [`FUTURES_ORDERS_LEVEL`].
pub fn futures_orders_level_too_low(fields: &[&str]) -> Status {
    nothing_placed(fields, FUTURES_ORDERS_LEVEL, "0.5.0")
}

/// Returns the refusal of an order whose parts need a level, which `version` is the first to have.
fn nothing_placed(parts: &[&str], level: u32, version: &str) -> Status {
    Cause::LevelTooLow.status(Reason::InvalidOrder, format!(
        "{}: needs feature level {level}, and nothing was placed; upgrade every node to {version} or later, then run `tenure upgrade finish`",
        parts.join(", ")
    ))
}

/// Returns the message that refuses a setting or a field of futures below [`FUTURES_LEVEL`].
pub fn futures_level_too_low(part: &str) -> String {
    format!(
        "{part}: needs feature level {FUTURES_LEVEL}, and nothing was changed; upgrade every node to 0.4.0 or later, then run `tenure upgrade finish`"
    )
}

/// Returns the refusal of a kill switch that closes positions, by a cluster below [`FUTURES_LEVEL`].
pub fn flatten_level_too_low() -> Status {
    Cause::LevelTooLow.status(Reason::Refused, format!(
        "flatten: needs feature level {FUTURES_LEVEL}, and the kill switch is NOT engaged; engage it without flatten, and close the positions at the exchange"
    ))
}
