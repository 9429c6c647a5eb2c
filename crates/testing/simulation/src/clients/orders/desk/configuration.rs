//! The parts of which each load makes its desk.

use venue_sim::engine::Symbol;
use wire::v1;

use crate::gateway::VENUE;

/// The shortest `cancel_after_lease_loss_ms` that a desk can set, so that the pauses of its bots exceed it.
pub(crate) const LEASE_LOSS_MS: u64 = 1_000;

/// Returns the rules of a symbol at the exchange, as a node shows them. `further_type` is allowed beside
/// limit orders, market orders and stops.
pub(crate) fn instrument(symbol: Symbol, further_type: v1::OrderType, quantity_max: u32) -> v1::Instrument {
    use v1::OrderType::{Limit, Market, StopLoss, StopLossLimit};

    let mut order_types = [Limit, Market, StopLoss, StopLossLimit, further_type].map(i32::from);
    order_types.sort_unstable();
    v1::Instrument {
        symbol: symbol.name,
        base: symbol.base,
        quote: symbol.quote,
        tick: symbol.price.step.to_string(),
        step: symbol.lot.step.to_string(),
        quantity_min: symbol.lot.min.to_string(),
        quantity_max: quantity_max.to_string(),
        notional_min: symbol.notional_min.to_string(),
        order_types: order_types.into(),
        reference_price: Some(symbol.opening_price.to_string()),
        contract_size: Some("1".into()),
    }
}

/// Returns the rules of a symbol on which positions have stops and take-profits.
pub(crate) fn with_take_profit(symbol: Symbol) -> v1::Instrument {
    instrument(symbol, v1::OrderType::TakeProfit, 100)
}

pub(crate) fn account(id: &str, mode: v1::AccountMode) -> v1::Account {
    v1::Account {
        id: id.into(),
        venue: VENUE.into(),
        mode: mode.into(),
        window_ms: Some(2000),
        ..Default::default()
    }
}
