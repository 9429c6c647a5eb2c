//! No silence: if a position has lost its stop, or its exits keep being refused, `status` must show a problem
//! within 10 s, and keep showing it. An event stream that delivers nothing must be one within 15 s of an
//! order.
//!
//! `bare_after` returns the time for which the end of a stop has left its position unprotected.

use rust_decimal::Decimal;

use super::record::{Command, Order, Purpose, Record, Request, Status};
use super::{Finding, Harm, IN_FLIGHT_MS, NOTICE_MS, SILENT_STREAM_MS};

/// Problems that report a lost stop. They must name the strategy or its symbol.
const OF_LOST_STOP: [&str; 3] = ["stop_lost", "stop_failed", "stop_canceled"];

/// Problem that reports an account without events.
pub(super) const NO_EVENTS: [&str; 1] = ["events_interrupted"];

/// Problems that say nothing about an exit, which must pass in spite of them.
const UNRELATED_TO_EXITS: [&str; 12] = [
    "entries_refused",
    "view_differs",
    "standbys_missing",
    "bot_missing",
    "bot_crash_loop",
    "no_failure_tolerance",
    "node_unreachable",
    "node_not_replicating",
    "node_not_serving",
    "events_interrupted",
    "exchange_flapping",
    "loss_limit_reached",
];

/// Longest pause between two attempts of a bot that keeps trying.
const RETRY_PAUSE_MAX_MS: u64 = 5_000;

/// Finds the answers of `status` that omit a lost stop, failing exits, a position that a flatten left, or a
/// silent stream.
pub(super) fn find(record: &Record) -> Vec<Finding<'_>> {
    let mut findings = Vec::from_iter(record.stops().flat_map(|stop| lost_stop(record, stop)));
    findings.extend(record.symbols.keys().flat_map(|strategy| refused_exits(record, strategy)));
    findings.extend(record.commands.iter().flat_map(|command| residual_positions(record, command)));
    findings.extend(record.orders.iter().filter_map(|order| silent_stream(record, order)));
    findings
}

/// Finds the answers of `status` that do not name a position although it has been without `stop` too long.
fn lost_stop<'a>(record: &'a Record, stop: &'a Order) -> Vec<Finding<'a>> {
    let Some(bare) = record.bare_after(stop).filter(|_| !is_filled_at_once(record, stop)) else {
        return Vec::new();
    };

    // A bot is free to do without a stop. It has lost one only when its next order fails.
    let (lost_ms, request) = match record.cancel_by_bot(stop).filter(|_| bare.start == stop.closed_ms) {
        None => (bare.start, None),
        Some(cancel) => {
            let mut later =
                record.stops_and_exits(&stop.strategy).filter(|request| request.sent_ms >= cancel.sent_ms);
            let Some(failed) = later.find(|request| record.has_failed(request)) else { return Vec::new() };
            if has_sold_for(record, stop, failed.sent_ms) {
                return Vec::new();
            }
            (failed.answered_ms.max(bare.start), Some(failed))
        }
    };

    let finding = |status: &Status| Finding {
        order: Some(stop),
        request,
        ..Finding::new(Harm::LostStopUnreported, &stop.strategy, status.asked_ms)
    };
    record
        .statuses_in(lost_ms + NOTICE_MS..bare.end)
        .filter(|status| !reports_lost_stop(record, status, &stop.strategy))
        .map(finding)
        .collect()
}

/// Returns whether a stop, or the target of its list, has done its work. What is left of the position never
/// had that stop.
fn is_filled_at_once(record: &Record, stop: &Order) -> bool {
    let fills =
        record.trades.iter().filter(|trade| trade.order == stop.id && trade.at_ms <= stop.cover_end_ms());
    fills.map(|trade| trade.quantity).sum::<Decimal>() == stop.quantity
}

/// Returns whether a strategy has sold all that a stop covered. The rest of its position never had that stop,
/// so a failed exit for it is a matter of [`refused_exits`].
fn has_sold_for(record: &Record, stop: &Order, at_ms: u64) -> bool {
    let size_at = |at_ms| record.position(&stop.strategy, at_ms).abs();
    size_at(stop.cover_end_ms()) - size_at(at_ms) >= stop.quantity.abs()
}

pub(super) fn reports_lost_stop(record: &Record, status: &Status, strategy: &str) -> bool {
    let mut problems = status.problems.iter().filter(|(code, _)| OF_LOST_STOP.contains(&code.as_str()));
    problems.any(|(_, text)| names_position(record, text, strategy))
}

/// Returns whether a text names the symbol of a strategy, and no other strategy.
fn names_position(record: &Record, text: &str, strategy: &str) -> bool {
    let mut others = record.symbols.keys().filter(|other| *other != strategy);
    text.contains(&record.symbols[strategy]) && !others.any(|other| text.contains(other))
}

/// Finds the answers of `status` without a related problem while the exits of a strategy kept failing.
fn refused_exits<'a>(record: &'a Record, strategy: &'a str) -> Vec<Finding<'a>> {
    let is_exit = |request: &&Request| matches!(request.places, Some((Purpose::Exit, _)));
    let exits: Vec<&Request> = record.stops_and_exits(strategy).filter(is_exit).collect();

    // A streak is a series of failed exits in quick succession, while the position stays open.
    let is_retry = |one: &&Request, next: &&Request| {
        let is_open = record.position(strategy, next.answered_ms).abs() > record.dust;
        let is_soon = next.sent_ms <= one.answered_ms + RETRY_PAUSE_MAX_MS;
        is_open && is_soon && record.has_failed(one) && record.has_failed(next)
    };

    let mut findings = Vec::new();
    for streak in exits.chunk_by(is_retry) {
        let first = streak[0];
        let last = streak[streak.len() - 1];
        for status in record.statuses_in(first.answered_ms + NOTICE_MS..last.sent_ms) {
            if status.problems.iter().all(|(code, _)| UNRELATED_TO_EXITS.contains(&code.as_str())) {
                let finding = Finding::new(Harm::RefusedExitsUnreported, strategy, status.asked_ms);
                findings.push(Finding { request: Some(first), ..finding });
            }
        }
    }
    findings
}

/// Finds the positions that a flatten has given up, and that no problem names while it is the last command of
/// its scope.
fn residual_positions<'a>(record: &'a Record, flatten: &'a Command) -> Vec<Finding<'a>> {
    let Some(completion) = &flatten.completion else { return Vec::new() };
    let next =
        record.commands.iter().find(|next| next.scope == flatten.scope && next.sent_ms > flatten.sent_ms);
    let end_ms = next.map_or(record.end_ms, |next| next.sent_ms).min(record.taken_back_ms(flatten));

    let mut findings = Vec::new();
    for (strategy, symbol) in &record.symbols {
        if !completion.rests.contains_key(symbol) {
            continue;
        }
        for status in record.statuses_in(completion.at_ms + NOTICE_MS..end_ms) {
            // A position on the other side is not the one that was left.
            let position = record.position(strategy, status.answered_ms);
            let is_reversed = position * record.position(strategy, completion.at_ms) < Decimal::ZERO;
            let is_open = position.abs() > record.dust && !is_reversed;
            let is_named = status
                .problems
                .iter()
                .any(|(code, text)| code.starts_with("flatten") && text.contains(symbol));
            if is_open && !is_named && record.is_in_scope(flatten, strategy) {
                let finding = Finding::new(Harm::RestUnreported, strategy, status.asked_ms);
                findings.push(Finding { command: Some(flatten), ..finding });
            }
        }
    }
    findings
}

/// Returns a finding if an order has brought no event, and `status` has not reported that in time.
fn silent_stream<'a>(record: &'a Record, order: &'a Order) -> Option<Finding<'a>> {
    // An event from just before the silence can arrive after the order, and pass for its own.
    let mut silences = record.silent_streams.iter();
    let silence = silences.find(|time| (time.start + IN_FLIGHT_MS..time.end).contains(&order.placed_ms))?;
    let due = record.statuses_in(order.placed_ms + SILENT_STREAM_MS..silence.end).next()?;

    // A stream that was refused at the time of the order owes no event for it.
    if record
        .refused_streams
        .iter()
        .any(|time| (time.start..time.end + IN_FLIGHT_MS).contains(&order.placed_ms))
    {
        return None;
    }

    let mut until_due = record.statuses_in(order.placed_ms.saturating_sub(NOTICE_MS)..due.answered_ms + 1);
    if until_due.any(|status| status.shows(&NO_EVENTS)) {
        return None;
    }
    let finding = Finding::new(Harm::SilentStreamUnreported, &order.strategy, due.asked_ms);
    Some(Finding { order: Some(order), ..finding })
}
