//! Keeps the [`MassCancel`] of each kill switch in step with the orders in its scope.
//!
//! The leader finds the orders there, and `apply` checks each cancel again, so that one from a leader with an
//! old view is refused. Orders that were placed by hand are among them only once they are adopted.

use std::collections::BTreeSet;

use super::{flatten, kept_stops, lifted_stops, residuals, scope};
use crate::desk::DeskMut;
use crate::desk::protection::{self, Event};
use crate::orders::{Order, OrderId};
use crate::trading::command::TradingAnswer;
use crate::trading::mass_cancel::{MassCancel, Stage, StopChoice};
use crate::trading::{Market, Subject, SwitchResult, Trading};
use crate::{Audit, Refusal, level};

/// Begins the mass cancel of an engaged kill switch. One that is under way goes on with its counts, and
/// loses those of its kept stops that the new choice cancels. A flatten begins anew.
pub(crate) fn begin_mass_cancel(desk: &mut DeskMut<'_>, subject: Subject, stops: StopChoice, flatten: bool) {
    // Only the legs of a restored list have the venue's id of it. They need a second pass to stay
    // together.
    let list_legs = scope::unsettled_in(desk.view(), &subject).filter(|order| order.list().is_some());
    let symbols: BTreeSet<_> =
        list_legs.map(|order| (order.account().clone(), order.symbol().clone())).collect();

    list_orders_to_cancel(desk, subject, stops, flatten);
    for (account, symbol) in &symbols {
        kept_stops::keep_restored_lists_whole(desk, account, symbol);
    }
    protection::on(desk, Event::MassCancelBegun);
}

/// Creates the record of a mass cancel with its orders and its kept stops, or updates the one that is
/// running.
fn list_orders_to_cancel(desk: &mut DeskMut<'_>, subject: Subject, stops: StopChoice, flatten: bool) {
    // A flatten lifts each stop right before its sale. Below this level it cancels them all first.
    let stops = if flatten { StopChoice::of(desk.clock.level >= level::PROTECTION, false) } else { stops };
    // The record stores that choice only from feature level 7 on.
    let keeps_stops = stops == StopChoice::Keep && desk.clock.level >= level::PROTECTION;
    let cancels_all_stops = stops == StopChoice::CancelAll;
    let flatten = flatten.then(|| flatten::new_flatten(desk.view(), &subject));

    // A stop that is to be canceled must not be placed again by an earlier flatten. It lifts only Spot stops.
    if stops.cancels_on(Market::Spot) {
        let lifted = desk.trading.switches.lifted_stops.keys().filter_map(|stop| desk.orders.get(*stop));
        let in_scope = lifted.filter(|stop| {
            stop.market == Market::Spot && scope::covers(&desk.trading.configuration, &subject, stop)
        });
        for stop in Vec::from_iter(in_scope.map(|stop| stop.id)) {
            lifted_stops::abandon_lifted_stop(desk, stop);
        }
    }

    let orders = &*desk.orders;
    let is_canceled = |stop: &OrderId| orders.get(*stop).is_some_and(|stop| stops.cancels_on(stop.market));

    // A running mass cancel has its orders already.
    let mass_cancels = &mut desk.trading.switches.mass_cancels;
    if let Some(running) = mass_cancels.get_mut(&subject).filter(|running| !running.is_finished()) {
        for stop in running.kept_stops.clone().into_iter().filter(is_canceled) {
            kept_stops::give_up_stop(running, orders, stop);
        }
        running.keeps_stops = keeps_stops;
        running.cancels_all_stops = cancels_all_stops;
        running.flatten = flatten.or(running.flatten.take());
        return;
    }

    // The residuals of an earlier flatten stay a problem, and their retries go on.
    let has_residuals =
        desk.clock.level >= level::PROTECTION && !residuals::open_residuals(desk.view(), &subject).is_empty();
    let flatten =
        flatten.or_else(|| desk.trading.switches.flatten_of(&subject).filter(|_| has_residuals).cloned());

    let (canceled, kept_stops): (BTreeSet<_>, _) =
        kept_stops::protective_stops_in(desk.view(), &subject).into_iter().partition(is_canceled);
    let mut mass_cancel = MassCancel {
        keeps_stops,
        cancels_all_stops,
        kept_stops,
        canceled_stops: canceled.len() as u64,
        flatten,
        ..MassCancel::default()
    };

    for order in
        scope::unsettled_in(desk.view(), &subject).filter(|order| desk.view().is_gateway_order(order))
    {
        kept_stops::note(&mut mass_cancel, desk.orders, order);
    }
    desk.trading.switches.mass_cancels.insert(subject, mass_cancel);
}

/// Moves a mass cancel to a later stage. Answers [`TradingAnswer::Stale`] if it is gone or cannot enter
/// that stage.
pub(crate) fn advance_mass_cancel(
    desk: &mut DeskMut<'_>,
    subject: &Subject,
    stage: Stage,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    audit.check()?;
    let mass_cancel = desk.trading.switches.mass_cancels.get_mut(subject);
    let has_advanced = mass_cancel.is_some_and(|mass_cancel| mass_cancel.advance(stage));
    if !has_advanced {
        return Ok(TradingAnswer::Stale);
    }
    desk.audit(audit)?;
    Ok(TradingAnswer::Switched(SwitchResult::Changed))
}

/// Notes which mass cancels from before feature level 7 keep stops.
pub(crate) fn note_keeping_mass_cancels(desk: &mut DeskMut<'_>) {
    for mass_cancel in desk.trading.switches.mass_cancels.values_mut() {
        let mut kept = mass_cancel.kept_stops.iter().filter_map(|id| desk.orders.get(*id));
        mass_cancel.keeps_stops = kept.any(|stop| stop.market == Market::Spot);
    }
}

/// Updates the mass cancels for an order that has changed.
pub(crate) fn note_in_mass_cancels(desk: &mut DeskMut<'_>, order: &Order) {
    if desk.trading.switches.mass_cancels.is_empty() {
        return;
    }

    residuals::follow_fills(desk, order);

    let is_lift_done = desk.view().is_lifted(order) && order.end_at_venue().is_some();
    let is_gateway_order = desk.view().is_gateway_order(order);
    let is_open_stop = desk.clock.level >= level::PROTECTION
        && order.stop_kind().is_some()
        && order.end_at_venue().is_none();
    let Trading { configuration, switches, .. } = &mut **desk.trading;
    for (subject, mass_cancel) in &mut switches.mass_cancels {
        // A stop that is lifted, which means canceled for a sale, counts as kept until the venue has
        // canceled it.
        if is_lift_done && mass_cancel.kept_stops.contains(&order.id) {
            kept_stops::give_up_stop(mass_cancel, desk.orders, order.id);
        }

        let is_listed = mass_cancel.contains(order.account(), order.id)
            || mass_cancel.kept_stops.contains(&order.stop_leg());
        let is_added = !is_listed && is_gateway_order && scope::covers(configuration, subject, order);

        // A stop can appear later: it has passed the switch, or was found after a restore.
        // `judge_kept_stops` follows.
        if is_added && is_open_stop && !mass_cancel.cancels_stops_on(order.market) {
            mass_cancel.kept_stops.insert(order.id);
        } else if is_listed || is_added {
            kept_stops::note(mass_cancel, desk.orders, order);
        }
    }
}

/// Takes an order out of the mass cancels whose scope it has left, because it has another owner.
pub(crate) fn leave_mass_cancels(desk: &mut DeskMut<'_>, order: &Order) {
    let Trading { configuration, switches, .. } = &mut **desk.trading;
    for (subject, mass_cancel) in &mut switches.mass_cancels {
        if !scope::covers(configuration, subject, order) {
            mass_cancel.kept_stops.remove(&order.id);
            mass_cancel.spare(order.account(), order.id);
        }
    }
}
