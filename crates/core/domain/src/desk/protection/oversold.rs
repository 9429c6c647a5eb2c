//! Records the *oversold* positions on Spot: those that an operator has lowered below their stops. The
//! cluster makes only their stops smaller.
//!
//! Any other stop that exceeds its position can be meant to: it protects the holdings, its position is on the
//! way to a renamed strategy, or its bot is leaving the cluster.

use std::collections::BTreeMap;

use super::position_stops::current_holder;
use crate::desk::{DeskMut, DeskView};
use crate::orders::Side;
use crate::trading::{PositionKey, Total};

/// Follows an operator's command that has lowered a position. `is_assignment`: it has given it trades.
pub(super) fn note_lowered(desk: &mut DeskMut<'_>, key: &PositionKey, is_assignment: bool) {
    let view = desk.view();
    if !view.acts_for(&key.account) {
        return;
    }

    // Without trades the coins still exist, and can have left together with their stop.
    let is_stranded = |key: &PositionKey| view.trading.configuration.missing_name(key).is_some();
    let is_flat = |key: &PositionKey| view.is_dust(key, view.trading.held(key));
    if !is_assignment && (is_stranded(key) || is_flat(key)) {
        return;
    }

    // Once the position of a renamed strategy is closed, its stops count under the old name again.
    let mut oversold = below_their_stops(view, key);
    oversold.retain(|other| other == key || (is_flat(key) && is_stranded(other) && is_flat(other)));

    // Without its record, a stranded position that was sold would seem to have moved to a neighbour.
    oversold.extend(is_stranded(key).then(|| key.clone()));
    desk.trading.protection.oversold.extend(oversold);
}

/// Drops the records in a symbol whose stops fit again.
pub(super) fn follow_position(desk: &mut DeskMut<'_>, changed: &PositionKey) {
    let is_in_symbol = |key: &PositionKey| key.account == changed.account && key.symbol == changed.symbol;
    if desk.trading.protection.oversold.iter().any(is_in_symbol) {
        let remaining = below_their_stops(desk.view(), changed);
        desk.trading.protection.oversold.retain(|key| !is_in_symbol(key) || remaining.contains(key));
    }
}

/// Returns the positions in a symbol whose open stops exceed them. A stop that is being canceled counts,
/// because that can fail.
fn below_their_stops(desk: DeskView<'_>, symbol: &PositionKey) -> Vec<PositionKey> {
    let mut offered = BTreeMap::<PositionKey, Total>::new();
    for order in desk.orders.open_in(&symbol.account, &symbol.symbol) {
        if order.may_be_stop_loss() && order.side() == Some(Side::Sell) {
            let sum = offered.entry(current_holder(desk, order.position_key())).or_default();
            *sum = sum.plus(order.open_quantity().unwrap_or_default().into());
        }
    }

    offered.retain(|key, sum| *sum > desk.trading.held(key));
    offered.into_keys().collect()
}
