//! Follows the fills that change how later orders are judged: sales that leave old fees or a remainder, and
//! futures entries beside a reducing order.

use crate::desk::DeskMut;
use crate::level;
use crate::orders::{Order, Side};
use crate::trading::exit::excess_max;
use crate::trading::exposure::{symbol_side_of, update_or_remove};
use crate::trading::{Market, Total};

/// Follows a sale at the moment when it is settled. The amount by which it has exceeded its strategy's
/// position counts as old fees, and what it has left of a trade that is too small to sell as a remainder.
pub(super) fn follow_sale(desk: &mut DeskMut<'_>, before: &Order, order: &Order) {
    let has_settled = before.settled_at.is_none() && order.settled_at.is_some();
    let is_sale =
        order.market == Market::Spot && order.acting_strategy().is_some() && order.side() == Some(Side::Sell);

    // A sale without fills explains no deficit. That of a short seller is part of what it buys back.
    let is_void = order.filled_quantity().is_zero() && desk.clock.level >= level::OWN_COINS;
    if !has_settled || !is_sale || is_void || !desk.view().is_under_protection(order.account()) {
        return;
    }

    // A deficit beyond the allowance is a short position, unless the strategy has sold exactly what it has
    // bought. A sale of own coins has no allowance, so its deficit comes from an assigned sale by hand.
    let key = order.position_key();
    let is_of_own_coins = desk.risk().sells_only_own_coins(&key);
    let allowance = if is_of_own_coins { Total::ZERO } else { excess_max(order.filled_quantity().into()) };
    desk.trading.write_off_fees(&key, allowance);

    let has_closed_trade =
        order.filled_quantity().is_positive() && desk.view().is_dust(&key, desk.trading.open_trade(&key));
    if has_closed_trade && desk.clock.level >= level::REMAINDERS {
        desk.trading.close_trade(&key);
        if is_of_own_coins {
            desk.trading.close_fees(&key);
        }
    }
}

/// Writes off the fees of the round trips from before feature level 7.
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
