//! Follows the *earlier sales* of a position in doubt: those that were authorised before the last sale by
//! hand.
//!
//! They offer the coins that were held then, whether or not those are still there. A bot has a stop for its 1
//! BTC, the owner sells 0.4, and the bot buys another coin. That coin can get a stop of its own, and once the
//! first stop has been filled, nothing is left for the sale by hand to count against.

use std::collections::BTreeMap;

use crate::desk::{DeskMut, DeskView};
use crate::orders::{Order, Side};
use crate::trading::{Holder, PositionKey, Total};

/// Follows an order whose fills are booked.
pub(super) fn note_fills(desk: &mut DeskMut<'_>, before: &Order, order: &Order) {
    if desk.trading.protection.doubts.is_empty() || !is_earlier_sale(desk.view(), order) {
        return;
    }

    let booked = |order: &Order| {
        let evidence = order.evidence();
        Total::from(evidence.filled().saturating_minus(evidence.missing()))
    };
    desk.trading.sell_exposed_coins(&order.position_key(), booked(order).minus(booked(before)));
}

/// Brings the doubts in a symbol in step with their positions and their open orders.
pub(super) fn follow_position(desk: &mut DeskMut<'_>, changed: &PositionKey) {
    let in_symbol = PositionKey::rows_in(&desk.trading.protection.doubts, &changed.account, &changed.symbol);
    for key in Vec::from_iter(in_symbol.map(|(key, _)| key.clone())) {
        let offered = offered_earlier(desk.view(), &key);
        desk.trading.update_doubt(&key, offered);
    }
}

/// Returns the open quantity of a position's earlier sales. Of alternatives and of the legs of a list, only
/// the greatest can be filled.
fn offered_earlier(desk: DeskView<'_>, key: &PositionKey) -> Total {
    let mut by_group = BTreeMap::new();
    for order in desk.orders.open_in(&key.account, &key.symbol) {
        if order.position_key() == *key && is_earlier_sale(desk, order) {
            let group = order.first_alternative().unwrap_or_else(|| desk.orders.stop_leg_of(order));
            let greatest: &mut Total = by_group.entry(group).or_default();
            *greatest = Total::from(order.open_quantity().unwrap_or_default()).max(*greatest);
        }
    }
    by_group.into_values().sum()
}

pub(super) fn is_earlier_sale(desk: DeskView<'_>, order: &Order) -> bool {
    let by_hand = desk.trading.protection.sales_by_hand.get(&order.position_key().held_by(Holder::ByHand));
    let authorized = order.authorization.map_or(order.id.0, |authorization| authorization.serial);
    order.side() == Some(Side::Sell) && by_hand.is_some_and(|sales| authorized < sales.serial)
}
