//! Follows each [`Rest`] that a flatten has reported.
//!
//! A rest shrinks with each trade against it, and never grows. So a retry never closes a position that was
//! opened later.

use super::sale;
use crate::desk::{DeskMut, DeskView};
use crate::orders::{Order, Side};
use crate::trading::flatten::{Rest, RestKind};
use crate::trading::mass_cancel::MassCancel;
use crate::trading::{Market, PositionKey, Subject, Total};
use crate::{AccountId, level};

/// Takes the new fills of an order off the rests in its symbol. The table must still have the order as it
/// was before.
pub(super) fn reduce_rests(desk: &mut DeskMut<'_>, order: &Order) {
    let before = desk.orders.get(order.id).map(|row| row.filled_quantity()).unwrap_or_default();
    let filled = Total::from(order.filled_quantity()).minus(before.into());
    if desk.clock.level < level::PROTECTION || filled <= Total::ZERO {
        return;
    }

    for (subject, mass_cancel) in &mut desk.trading.switches.mass_cancels {
        // The flatten of one strategy ignores the fills of the others.
        let is_of_other_strategy =
            matches!((subject, order.strategy()), (Subject::Strategy(own), Some(other)) if own != other);
        let Some(flatten) = mass_cancel.flatten.as_mut().filter(|_| !is_of_other_strategy) else {
            continue;
        };
        let Some(rests) = flatten.rests.get_mut(order.account()) else { continue };

        // A sale lowers a long rest and a purchase raises a short one, each at most to zero.
        let mut left = filled;
        for rest in rests.iter_mut().filter(|rest| rest.is_of(&order.position_key())) {
            let closed = left.min(order.side().map_or(Total::ZERO, |side| rest.closable_by(side)));
            rest.quantity = if order.side() == Some(Side::Sell) {
                rest.quantity.minus(closed)
            } else {
                rest.quantity.plus(closed)
            };
            left = left.minus(closed);
        }

        rests.retain(|rest| !rest.quantity.is_zero());
        flatten.rests.retain(|_, rests| !rests.is_empty());
    }
}

/// Returns whether a kept stop of futures has lost its position since the flatten has ended on its
/// account.
pub(super) fn has_outlived_rest(desk: DeskView<'_>, mass_cancel: &MassCancel, stop: &Order) -> bool {
    let Some(flatten) = &mass_cancel.flatten else { return false };
    let key = stop.position_key();
    desk.clock.level >= level::PROTECTION
        && stop.market == Market::Linear
        && !flatten.pending.contains(&key.account)
        && flatten.rest_of(&key).is_none()
        && desk.trading.account_position(&key.account, &key.symbol, key.position_side).is_zero()
}

/// Returns the quantity that retries may still close of a position, by orders on a side. Below zero, the
/// open ones exceed it.
pub fn retry_room(desk: DeskView<'_>, subject: &Subject, key: &PositionKey, side: Side) -> Total {
    let rest = desk.trading.switches.flatten_of(subject).and_then(|flatten| flatten.retried_rest_of(key));
    rest.map_or(Total::ZERO, |rest| rest.closable_by(side)).minus(sale::closing_quantity(desk, key))
}

/// Returns the rests of a flatten that are more than dust.
pub fn open_rests<'a>(desk: DeskView<'a>, subject: &Subject) -> Vec<(&'a AccountId, &'a Rest)> {
    let accounts = desk.trading.switches.flatten_of(subject).into_iter().flat_map(|flatten| &flatten.rests);
    let rests = accounts.flat_map(|(account, rests)| rests.iter().map(move |rest| (account, rest)));

    // A rest names no holder, and `is_dust` needs a position for its price. So each one in the symbol is
    // tried.
    let is_dust = |account: &AccountId, rest: &Rest| {
        let mut holders = PositionKey::rows_in(&desk.trading.counters.positions, account, &rest.symbol);
        rest.kind == RestKind::Dust || holders.any(|(key, _)| desk.is_dust(key, rest.quantity.absolute()))
    };
    rests.filter(|(account, rest)| !is_dust(account, rest)).collect()
}
