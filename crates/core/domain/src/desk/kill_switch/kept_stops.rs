//! Spares the protective stops when the cluster cancels orders, for a kill switch or a lost lease.
//! [`PositionStops::kept`] chooses them, and this file asks it again whenever a position may have changed.
//!
//! To *give up* a kept stop is to add it to the orders to cancel. The venue cancels both legs of a list for
//! either, so a target must stay and go with its stop.

use std::collections::BTreeSet;

use planted::Bug;

use super::{residuals, scope};
use crate::desk::protection::{self, PositionStops};
use crate::desk::{DeskMut, DeskView, bots};
use crate::orders::table::Orders;
use crate::orders::{Order, OrderId};
use crate::trading::controls::{Circumstances, Control};
use crate::trading::mass_cancel::MassCancel;
use crate::trading::{Class, Market, PositionKey, Subject, Trading};
use crate::{AccountId, Symbol, level};

/// Returns the protective stops among the orders that a mass cancel in a scope would cancel.
pub fn protective_stops_in(desk: DeskView<'_>, subject: &Subject) -> BTreeSet<OrderId> {
    if desk.clock.level < level::RISK_RULES {
        return BTreeSet::new();
    }

    let stops = scope::unsettled_in(desk, subject)
        .filter(|order| order.stop_kind().is_some() && desk.is_gateway_order(order));

    let positions: BTreeSet<_> = stops.map(|order| order.position_key()).collect();
    positions.iter().flat_map(|position| stops_to_keep(desk, subject, position)).collect()
}

/// Returns the stops of a position that a mass cancel can keep.
pub(super) fn stops_to_keep(
    desk: DeskView<'_>,
    subject: &Subject,
    position: &PositionKey,
) -> BTreeSet<OrderId> {
    let is_in_scope = |order: &Order| scope::covers(&desk.trading.configuration, subject, order);
    if !desk.trading.is_unread_since_recovery(&position.account, &position.symbol) {
        return PositionStops::of(desk, position).kept_among(is_in_scope);
    }

    // The log may still lack the trades that a stop protects.
    let mut stops = desk.orders.open_in(&position.account, &position.symbol);
    stops.retain(|order| order.stop_kind().is_some() && is_in_scope(order) && !desk.is_in_mass_cancel(order));
    stops.iter().map(|stop| stop.id).collect()
}

/// Returns whether the cluster must cancel an order because its strategy has lost the lease.
pub fn is_abandoned(desk: DeskView<'_>, order: &Order) -> bool {
    let strategy = order.acting_strategy().and_then(|id| desk.trading.configuration.strategy(id));
    let Some(strategy) = strategy.filter(|strategy| bots::has_lost_lease(desk, strategy)) else {
        return false;
    };

    // The orders of a flatten are the cluster's own. A protective stop stays with `keep_stops`, and
    // always on futures. After a restore the positions can be wrong, so every stop stays that might
    // protect one.
    !order.is_closing
        && !desk.is_spared_by_recovery(order)
        && (is_canceled_though_protective(order, strategy.keep_stops)
            || !protection::is_protective_stop(desk, order))
}

/// Gives up the kept stops in a symbol of an account that no longer fit their positions.
pub(crate) fn judge_kept_stops(desk: &mut DeskMut<'_>, account: &AccountId, symbol: &Symbol) {
    let mut surplus = Vec::new();
    for (subject, mass_cancel) in &desk.trading.switches.mass_cancels {
        let kept = mass_cancel.kept_stops.iter().filter_map(|id| desk.orders.get(*id));
        let kept: Vec<_> = kept.filter(|stop| stop.account() == account && stop.symbol() == symbol).collect();

        let positions: BTreeSet<_> = kept.iter().map(|stop| stop.position_key()).collect();
        let fitting: BTreeSet<_> =
            positions.iter().flat_map(|position| stops_to_keep(desk.view(), subject, position)).collect();

        // A reducing futures stop always fits, but goes once a flatten has ended and its position is
        // closed.
        let stays = |stop: &Order| {
            fitting.contains(&stop.id) && !residuals::has_outlived_residual(desk.view(), mass_cancel, stop)
        };
        surplus.extend(kept.iter().filter(|stop| !stays(stop)).map(|stop| (subject.clone(), stop.id)));
    }

    for (subject, stop) in surplus {
        let mass_cancel = desk.trading.switches.mass_cancels.get_mut(&subject).expect("it was just read");
        give_up_stop(mass_cancel, desk.orders, stop);
    }
    keep_restored_lists_whole(desk, account, symbol);
}

/// Judges the kept stops of an account, after the leader has read more of it.
pub(crate) fn follow_recovery(desk: &mut DeskMut<'_>, account: &AccountId) {
    if !desk.trading.switches.is_recovering {
        return;
    }

    let symbols: Vec<_> = desk.orders.symbols_in_use(account).map(|(symbol, _)| symbol.clone()).collect();
    for symbol in symbols {
        judge_kept_stops(desk, account, &symbol);
    }
}

/// Lets the target of a restored list stay for as long as its stop is kept, because the venue cancels
/// both for either. The reports that link the legs arrive in any order.
pub(super) fn keep_restored_lists_whole(desk: &mut DeskMut<'_>, account: &AccountId, symbol: &Symbol) {
    if desk.trading.switches.mass_cancels.is_empty() || !desk.view().acts_for(account) {
        return;
    }

    let Trading { configuration, switches, .. } = &mut **desk.trading;
    for leg in desk.orders.resting(account, symbol).filter(|leg| leg.list().is_some() && !leg.is_stop_loss())
    {
        let stop = desk.orders.stop_leg_of(leg);
        for (subject, mass_cancel) in &mut switches.mass_cancels {
            if mass_cancel.kept_stops.contains(&stop) && leg.cancels.is_empty() {
                mass_cancel.spare(account, leg.id);
            } else if scope::covers(configuration, subject, leg) {
                // `None` lists the leg as open, and so to be canceled.
                mass_cancel.note(account, leg.id, None);
            }
        }
    }
}

/// Returns whether the cluster cancels a stop although it is protective. On futures it does not, even without
/// `keep_stops`: a leveraged position would be unprotected.
fn is_canceled_though_protective(stop: &Order, keep_stops: bool) -> bool {
    let circumstances =
        Circumstances { keep_stops: keep_stops || stop.market == Market::Linear, ..Circumstances::default() };
    Control::MassCancel.applies_to(Class::ProtectiveStop, circumstances)
}

/// Records the state of an order in a mass cancel. The target leg of a list stays for as long as its stop leg
/// is kept.
pub(super) fn note(mass_cancel: &mut MassCancel, orders: &Orders, order: &Order) {
    let was_kept = mass_cancel.kept_stops.contains(&order.stop_leg());
    // The planted bug is for the checkers, and never active in the product.
    if was_kept && order.is_target() && !planted::is_active(Bug::KeptListLosesTarget) {
        return;
    }

    mass_cancel.note(order.account(), order.id, order.end_at_venue());
    // If the kept stop has just closed, its target is no longer spared.
    if was_kept && !order.is_target() {
        note_other_leg(mass_cancel, orders, order);
    }
}

/// Adds a kept stop to the orders to cancel, with the other leg of its list.
pub(super) fn give_up_stop(mass_cancel: &mut MassCancel, orders: &Orders, stop: OrderId) {
    let stop = orders.get(stop).expect("a kept stop is open");
    mass_cancel.give_up_stop(stop.account(), stop.id);
    note_other_leg(mass_cancel, orders, stop);
}

/// Records the state of the target leg in a mass cancel, if the stop is in a list.
fn note_other_leg(mass_cancel: &mut MassCancel, orders: &Orders, stop: &Order) {
    if let Some(target) = stop.other_leg().and_then(|id| orders.get(id)) {
        note(mass_cancel, orders, target);
    }
}
