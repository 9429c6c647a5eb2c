//! Follows the fills that change how later orders are judged: sales that leave old fees, and futures entries
//! beside a reducing order.

use crate::desk::DeskMut;
use crate::orders::{Order, Side};
use crate::trading::exit::excess_max;
use crate::trading::exposure::{symbol_side_of, update_or_remove};
use crate::trading::{Market, Total};

/// Counts the amount by which a sale has exceeded its strategy's position as old fees, at the moment when
/// the sale is settled.
pub(super) fn write_off_fees(desk: &mut DeskMut<'_>, before: &Order, order: &Order) {
    let has_settled = before.settled_at.is_none() && order.settled_at.is_some();
    let is_sale =
        order.market == Market::Spot && order.acting_strategy().is_some() && order.side() == Some(Side::Sell);
    if has_settled && is_sale && desk.view().is_under_protection(order.account()) {
        // A deficit beyond `excess_max` is a short position, unless the strategy has sold exactly what it
        // has bought.
        desk.trading.write_off_fees(&order.position_key(), excess_max(order.filled_quantity().into()));
    }
}

/// Does the same for the round trips from before feature level 7.
pub(super) fn write_off_earlier_fees(desk: &mut DeskMut<'_>) {
    let of_strategies = desk.trading.position_keys().filter(|key| key.holder.strategy().is_some());
    let keys: Vec<_> =
        of_strategies.filter(|key| desk.view().is_under_protection(&key.account)).cloned().collect();
    for key in &keys {
        // With no excess allowed, only a strategy that has sold exactly what it has bought gets old fees.
        desk.trading.write_off_fees(key, Total::ZERO);
    }
}

/// Adds the new fills of a futures entry to those beside the reducing orders on its side, or ends that
/// count with the last such order. The sums of the open orders must have the new version already.
pub(super) fn count_entered(desk: &mut DeskMut<'_>, before: Option<&Order>, order: &Order) {
    let Some(side) = symbol_side_of(order) else { return };

    if desk.exposures.reducing(&side).is_zero() {
        desk.trading.protection.entered_beside_exits.remove(&side);
    } else if !order.is_reducing() && desk.view().protects(&order.position_key()) {
        let filled_before = before.map(Order::filled_quantity).unwrap_or_default();
        let filled = Total::from(order.filled_quantity()).minus(filled_before.into()).max(Total::ZERO);
        let entered = &mut desk.trading.protection.entered_beside_exits;
        update_or_remove(entered, side, |sum| sum.plus(filled));
    }
}
