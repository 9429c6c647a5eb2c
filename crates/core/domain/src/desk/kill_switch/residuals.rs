//! Follows each [`Residual`] that a flatten has reported.
//!
//! A residual shrinks with each trade against it. It grows only by an entry that its flatten could not
//! cancel, so a retry never closes a position that was opened later.

use super::sale;
use crate::desk::{DeskMut, DeskView};
use crate::orders::report::Text;
use crate::orders::{Order, Side};
use crate::trading::flatten::{Flatten, Residual, ResidualKind};
use crate::trading::mass_cancel::MassCancel;
use crate::trading::{Holder, Market, PositionKey, Subject, Total};
use crate::{AccountId, level};

/// Counts the new fills of an order for the residuals in its symbol. The table must still have the order as
/// it was before.
pub(super) fn follow_fills(desk: &mut DeskMut<'_>, order: &Order) {
    let before = desk.orders.get(order.id).map(|row| row.filled_quantity()).unwrap_or_default();
    let filled = Total::from(order.filled_quantity()).minus(before.into());
    if desk.clock.level < level::PROTECTION || filled <= Total::ZERO {
        return;
    }

    // A sale by hand can be one of the holdings, so it counts only once it is assigned.
    let key = order.position_key();
    let awaits_assignment = key.holder == Holder::ByHand && desk.trading.keeps_doubts(&key, desk.clock.level);
    let Some(side) = order.side().filter(|_| !awaits_assignment) else { return };

    let can_enter = !order.is_reducing() && (order.market == Market::Linear || side == Side::Buy);
    if can_enter && desk.clock.level >= level::SAFE_DEFAULTS && desk.view().is_in_mass_cancel(order) {
        raise_residuals(desk, order, if side == Side::Buy { filled } else { filled.negated() });
    } else {
        desk.trading.switches.reduce_residuals(&key, order.strategy(), side, filled);
    }
}

/// Adds the fill of an entry to the flattens that have ended without it. A flatten does not wait for an order
/// in a halted symbol, which can trade before its cancel when the halt ends.
fn raise_residuals(desk: &mut DeskMut<'_>, entry: &Order, bought: Total) {
    let key = entry.position_key();
    for mass_cancel in desk.trading.switches.mass_cancels.values_mut() {
        let is_in_scope = mass_cancel.contains(&key.account, entry.id);
        let has_ended = |flatten: &&mut Flatten| is_in_scope && !flatten.pending.contains(&key.account);
        let Some(flatten) = mass_cancel.flatten.as_mut().filter(has_ended) else { continue };

        let earlier = flatten.residual_of(&key).map_or(Total::ZERO, |residual| residual.quantity);
        let residuals = flatten.residuals.entry(key.account.clone()).or_default();
        residuals.retain(|residual| !residual.is_of(&key));
        residuals.push(Residual {
            symbol: key.symbol.clone(),
            position_side: key.position_side,
            quantity: earlier.plus(bought),
            cause: Text::new("an order was filled before it could be canceled"),
            kind: if entry.market == Market::Linear { ResidualKind::Retried } else { ResidualKind::Final },
        });
        flatten.drop_closed_residuals();
    }
}

/// Returns whether a kept stop of futures has lost its position since the flatten has ended on its
/// account.
pub(super) fn has_outlived_residual(desk: DeskView<'_>, mass_cancel: &MassCancel, stop: &Order) -> bool {
    let Some(flatten) = &mass_cancel.flatten else { return false };
    let key = stop.position_key();
    desk.clock.level >= level::PROTECTION
        && stop.market == Market::Linear
        && !flatten.pending.contains(&key.account)
        && flatten.residual_of(&key).is_none()
        && desk.trading.account_position(&key.account, &key.symbol, key.position_side).is_zero()
}

/// Returns the quantity that retries may still close of a position, by orders on a side. Below zero, the
/// open ones exceed it.
pub fn retry_room(desk: DeskView<'_>, subject: &Subject, key: &PositionKey, side: Side) -> Total {
    let residual =
        desk.trading.switches.flatten_of(subject).and_then(|flatten| flatten.retried_residual_of(key));
    residual
        .map_or(Total::ZERO, |residual| residual.closable_by(side))
        .minus(sale::closing_quantity(desk, key))
}

/// Returns the residuals of a flatten that are more than dust.
pub fn open_residuals<'a>(desk: DeskView<'a>, subject: &Subject) -> Vec<(&'a AccountId, &'a Residual)> {
    let accounts =
        desk.trading.switches.flatten_of(subject).into_iter().flat_map(|flatten| &flatten.residuals);
    let residuals =
        accounts.flat_map(|(account, residuals)| residuals.iter().map(move |residual| (account, residual)));

    // A residual names no holder, and `is_dust` needs a position for its price. So each one in the symbol is
    // tried.
    let is_dust = |account: &AccountId, residual: &Residual| {
        let mut holders = PositionKey::rows_in(&desk.trading.counters.positions, account, &residual.symbol);
        residual.kind == ResidualKind::Dust
            || holders.any(|(key, _)| desk.is_dust(key, residual.quantity.absolute()))
    };
    residuals.filter(|(account, residual)| !is_dust(account, residual)).collect()
}
