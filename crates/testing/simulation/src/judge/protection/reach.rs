//! Rare situations that a run has reached. The outcomes prove nothing about one that no seed reaches.
//!
//! They are read from the record, so a situation that was only planned does not count.

use std::collections::BTreeMap;

use super::record::{NEVER, Order, Record, StopKind};
use super::silence::NO_EVENTS;

/// Returns every situation by name, and whether the run has reached it.
pub fn reached(record: &Record) -> BTreeMap<&'static str, bool> {
    [of_stops(record), of_adoptions(record), of_silent_streams(record)].concat().into_iter().collect()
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

fn of_silent_streams(record: &Record) -> Vec<(&'static str, bool)> {
    let is_silent = |at_ms: u64| record.silent_streams.iter().any(|time| time.contains(&at_ms));
    let mut statuses = record.statuses.iter().filter(|status| is_silent(status.asked_ms));
    vec![
        ("silent_stream", !record.silent_streams.is_empty()),
        ("silent_stream_reported", statuses.any(|status| status.shows(&NO_EVENTS))),
        ("silent_stream_and_trigger", record.stops().any(|stop| is_silent(stop.triggered_ms))),
    ]
}
