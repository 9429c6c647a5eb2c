//! Rare situations that a run has reached. The outcomes prove nothing about one that no seed reaches.
//!
//! They are read from the record, so a situation that was only planned does not count.

use std::collections::BTreeMap;

use super::record::{Act, NEVER, Order, Record, StopKind};
use super::silence::NO_EVENTS;

/// Returns every situation by name, and whether the run has reached it.
pub fn reached(record: &Record) -> BTreeMap<&'static str, bool> {
    [
        of_stops(record),
        of_adoptions(record),
        of_silent_streams(record),
        of_own_coins(record),
        of_shortages(record),
    ]
    .concat()
    .into_iter()
    .collect()
}

fn of_stops(record: &Record) -> Vec<(&'static str, bool)> {
    let of_kind = |kind: StopKind| record.stops().filter(move |stop| stop.stop_kind == kind);
    let has = |kind: StopKind| of_kind(kind).next().is_some();

    let mut waiting = of_kind(StopKind::TrailingAfterGain);
    let mut trailing = of_kind(StopKind::Trailing).chain(of_kind(StopKind::TrailingAfterGain));
    let mut expiring = of_kind(StopKind::WithPosition).chain(of_kind(StopKind::ClosingPosition));
    vec![
        ("trailing_stop", has(StopKind::Trailing)),
        ("trailing_stop_after_gain", has(StopKind::TrailingAfterGain)),
        ("trailing_stop_activated", waiting.any(|stop| stop.activated_ms < stop.cover_end_ms())),
        ("trailing_stop_triggered", trailing.any(|stop| stop.triggered_ms < NEVER)),
        ("stop_price_protect", has(StopKind::PriceProtected)),
        ("stop_gte_gtc", has(StopKind::WithPosition)),
        ("stop_gtd", has(StopKind::Dated)),
        ("stop_close_position", has(StopKind::ClosingPosition)),
        ("stop_expired_with_position", expiring.any(|stop| has_expired_with_position(record, stop))),
    ]
}

fn has_expired_with_position(record: &Record, stop: &Order) -> bool {
    let has_expired = stop.closed_ms < NEVER && stop.triggered_ms == NEVER && !stop.is_canceled;
    has_expired && record.position(&stop.strategy, stop.closed_ms).is_zero()
}

fn of_adoptions(record: &Record) -> Vec<(&'static str, bool)> {
    let stops = Vec::from_iter(record.stops().filter(|stop| record.adopted_ms(stop) < stop.closed_ms));
    let is_canceled_by_bot = |stop: &Order| record.cancel_by_bot(stop).is_some();
    let meets_control = |stop: &Order| {
        let mut controls = record.commands.iter().filter(|command| command.act.control().is_some());
        controls.any(|command| {
            let is_while_open = (record.adopted_ms(stop)..stop.closed_ms).contains(&command.sent_ms);
            is_while_open && record.is_in_scope(command, &stop.strategy)
        })
    };

    vec![
        ("adopted_stop_by_hand", stops.iter().any(|stop| stop.is_by_hand)),
        ("adopted_stop_after_restore", stops.iter().any(|stop| !stop.is_by_hand)),
        ("adopted_stop_under_control", stops.iter().copied().any(meets_control)),
        ("adopted_stop_triggered", stops.iter().any(|stop| stop.triggered_ms < NEVER)),
        ("adopted_stop_canceled_by_bot", stops.iter().copied().any(is_canceled_by_bot)),
        (
            "adopted_stop_canceled_by_cluster",
            stops.iter().any(|stop| stop.is_canceled && !is_canceled_by_bot(stop)),
        ),
    ]
}

fn of_own_coins(record: &Record) -> Vec<(&'static str, bool)> {
    let sale = record.sale_by_hand.as_ref().filter(|sale| sale.seen_ms < NEVER);
    let assigned = sale.filter(|sale| sale.assigned_ms() < NEVER).and_then(|sale| sale.assignment.as_ref());
    let is_in_doubt = |strategy: &str, at_ms| {
        record
            .sale_by_hand_of(strategy)
            .is_some_and(|sale| (sale.seen_ms..sale.assigned_ms()).contains(&at_ms))
    };

    let mut flattens = record.commands.iter().filter(|command| command.act == Act::Flatten);
    let mut requests =
        record.requests.iter().filter(|request| is_in_doubt(&request.strategy, request.sent_ms));
    let outlasts_assignment = |stop: &Order| {
        let assignment = record.assignment_to(&stop.strategy);
        assignment.is_some_and(|assignment| (stop.placed_ms..stop.closed_ms).contains(&assignment.sent_ms))
    };
    vec![
        ("sale_by_hand_never_assigned", sale.is_some() && assigned.is_none()),
        ("sale_by_hand_of_holdings", assigned.is_some_and(|assignment| assignment.strategy.is_empty())),
        ("sale_by_hand_assigned_under_stop", record.stops().any(outlasts_assignment)),
        ("sale_by_hand_and_refusal", requests.any(|request| request.is_refused_for(&["LIMIT"]))),
        (
            "sale_by_hand_and_trigger",
            record
                .stops()
                .any(|stop| stop.triggered_ms < NEVER && is_in_doubt(&stop.strategy, stop.triggered_ms)),
        ),
        (
            "sale_by_hand_and_flatten",
            flattens.any(|flatten| {
                record.long_only.iter().any(|strategy| is_in_doubt(strategy, flatten.sent_ms))
            }),
        ),
    ]
}

fn of_shortages(record: &Record) -> Vec<(&'static str, bool)> {
    let is_low = |at_ms: u64| {
        let last = record.statuses_in(0..at_ms).last();
        last.is_some_and(|status| status.shows(&["disk_low"]))
    };
    vec![("low_disk_and_new_stop", record.stops().any(|stop| is_low(stop.placed_ms)))]
}

fn of_silent_streams(record: &Record) -> Vec<(&'static str, bool)> {
    let is_silent = |at_ms: u64| record.silent_streams.iter().any(|time| time.contains(&at_ms));
    let mut statuses = record.statuses.iter().filter(|status| is_silent(status.asked_ms));
    vec![
        ("silent_stream", !record.silent_streams.is_empty()),
        ("silent_stream_reported", statuses.any(|status| status.shows(&NO_EVENTS))),
        ("silent_stream_and_trigger", record.stops().any(|stop| is_silent(stop.triggered_ms))),
    ]
}
