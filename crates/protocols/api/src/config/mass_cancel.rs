//! Converts the progress of a kill switch that cancels orders.

use domain::State;
use domain::desk::{kill_switch, protection};
use domain::trading::Subject;
use domain::trading::mass_cancel::{MassCancel, Stage};
use wire::v1;

use super::flatten;
use crate::limits::NOT_CANCELED_LISTED_MAX;

/// Returns the progress in a scope; `None` unless its kill switch cancels orders.
pub(super) fn progress(state: &State, subject: &Subject) -> Option<v1::MassCancel> {
    let MassCancel {
        stage,
        ref open,
        canceled,
        filled,
        never_placed,
        keeps_stops: _,
        cancels_all_stops: _,
        ref kept_stops,
        canceled_stops,
        ref flatten,
    } = *state.trading().controls().mass_cancel(subject)?;

    // The planted bug reports the end as soon as no order is being sent any more.
    let is_early = stage == Stage::Drained && planted::is_active(planted::Bug::DrainedIsCanceled);
    let stage = if is_early { Stage::Canceled } else { stage };

    // An order counts as open only if it is known to rest at the exchange. Otherwise its outcome is unknown.
    let orders = state.orders();
    // The flag `forgotten` means that the exchange no longer finds an order that was last reported as open.
    let is_known =
        |id| orders.get(id).is_some_and(|order| orders.is_resting(order) && !order.flags().forgotten);
    let (resting, unknown): (Vec<_>, Vec<_>) = open.values().flatten().copied().partition(|id| is_known(*id));

    // A stop that may never have arrived protects nothing for certain.
    let confirmed_stops = kept_stops.iter().filter(|id| is_known(**id)).count();
    let unknown_stops = kept_stops.len() - confirmed_stops;

    let confirmed = kept_stops.iter().filter(|id| is_known(**id)).filter_map(|id| orders.get(*id));
    let unguarded_stops = confirmed.filter(|stop| protection::is_unguarded(state.desk(), stop)).count();

    // The cluster sends no cancels for direct accounts. The first of their orders are listed, and all are
    // counted.
    let mut direct = kill_switch::direct_orders_in(state.desk(), subject).map(|order| order.id.0.0);
    let not_canceled_orders: Vec<u64> = direct.by_ref().take(NOT_CANCELED_LISTED_MAX).collect();
    Some(v1::MassCancel {
        stage: stage.to_string(),
        canceled,
        filled,
        never_placed,
        open: resting.len() as u64,
        unknown: (unknown.len() + unknown_stops) as u64,
        not_canceled: (not_canceled_orders.len() + direct.count()) as u64,
        not_canceled_orders,
        stops_kept: confirmed_stops as u64,
        stops_canceled: canceled_stops,
        stops_unguarded: unguarded_stops as u64,
        flatten: flatten.as_ref().map(|progress| flatten::progress(state, subject, progress)),
    })
}

/// Returns the progress for a node that has not applied the command yet.
pub(super) fn begun(flattens: bool) -> v1::MassCancel {
    let flatten = flattens.then(v1::Flatten::default);
    v1::MassCancel { stage: Stage::Engaged.to_string(), flatten, ..v1::MassCancel::default() }
}
