//! Never worse off than alone: the cluster holds back no stop or exit without a cause. If it keeps a bot
//! from moving its stop, each part of the position gets a stop all the same. So it does if its bot has
//! failed, or has only stated a price. That stop does not outlive its position.

use std::ops::Range;

use super::record::{Answer, Control, NEVER, Order, Purpose, Record, Request, StopKind};
use super::{AFTER_OUTAGE_MS, Finding, Harm, IN_FLIGHT_MS, NOTICE_MS};

/// Refusals that the cluster decides on by itself, and not by a limit or a command.
const OWN_OBSTACLES: [&str; 2] = ["BREAKER_OPEN", "UNRECONCILED"];

/// Refusals for which it owes the cover. A bot that has lost its lease is owed nothing.
const OBSTACLES: [&str; 5] = ["BREAKER_OPEN", "UNRECONCILED", "KILLED", "MODE", "LIMIT"];

/// Time after its cancel of a stop in which a bot still means to place the next one.
const NEXT_STOP_MS: u64 = 30_000;

/// Time without a stop after which a position gets a safety stop.
const SAFETY_STOP_MS: u64 = 15_000;

/// Interval at which the leader compares the open orders with the exchange's, without any cause.
const COMPARED_EVERY_MS: u64 = 30_000;

pub(super) fn find(record: &Record) -> Vec<Finding<'_>> {
    if !record.owes_cover {
        return Vec::new();
    }

    let mut findings =
        Vec::from_iter(record.requests.iter().filter_map(|request| held_back(record, request)));
    findings.extend(record.requests.iter().filter_map(|request| withheld_cover(record, request)));
    findings.extend(record.views.iter().filter_map(|view| missing_safety_stop(record, view)));
    findings.extend(record.stops().filter_map(|stop| surplus_stop(record, stop)));
    findings
}

/// Returns whether a request is for a stop or an exit, or for the cancel that precedes one.
pub(super) fn is_protective(record: &Record, request: &Request) -> bool {
    let cancels_stop = request.cancels.as_ref().and_then(|id| record.order(id)).is_some_and(|it| it.is_stop);
    cancels_stop || matches!(request.places, Some((Purpose::Stop | Purpose::Exit, _)))
}

/// Returns whether the exchange has taken orders for long enough before `at_ms`.
pub(super) fn is_calm(record: &Record, at_ms: u64) -> bool {
    !record.has_outage_in(at_ms.saturating_sub(AFTER_OUTAGE_MS)..at_ms)
}

/// Finds a refusal by the breaker or a trading block, although the exchange would have taken the order.
fn held_back<'a>(record: &'a Record, request: &'a Request) -> Option<Finding<'a>> {
    let is_held_back = request.is_refused_for(&OWN_OBSTACLES)
        && is_protective(record, request)
        && is_calm(record, request.sent_ms)
        && is_calm(record, request.answered_ms);

    let finding = Finding::new(Harm::OrderHeldBack, &request.strategy, request.answered_ms);
    is_held_back.then_some(Finding { request: Some(request), ..finding })
}

/// Returns the time from which the cluster owes the cover for a bot's cancel of a stop. It has refused that
/// cancel, or has let it pass and then kept the bot from placing the next stop or the exit.
fn owed_since(record: &Record, cancel: &Request) -> Option<u64> {
    let stop = record.order(cancel.cancels.as_ref()?).filter(|order| order.is_stop)?;
    if cancel.is_refused_for(&OBSTACLES) {
        let was_protecting = (stop.activated_ms..stop.cover_end_ms()).contains(&cancel.answered_ms);
        return was_protecting.then_some(cancel.answered_ms);
    }

    // The time after this cancel in which the bot is expected to place its next stop.
    record.cancel_by_bot(stop).filter(|first| std::ptr::eq(*first, cancel))?;
    let next = record.stops_and_exits(&stop.strategy).find(|next| next.sent_ms >= stop.closed_ms);
    let turn = record.bare_after(stop)?.start..next.map_or(NEVER, |next| next.sent_ms);
    let turn = turn.start.max(cancel.sent_ms)..turn.end.min(cancel.sent_ms + NEXT_STOP_MS);

    let switch = record.commands.iter().find(|command| {
        let is_switch = command.act.control() == Some(Control::KillSwitch);
        is_switch && turn.contains(&command.confirmed_ms) && record.is_in_scope(command, &stop.strategy)
    });
    let refusal = next.filter(|next| next.sent_ms == turn.end && next.is_refused_for(&OBSTACLES));
    switch.map(|switch| switch.confirmed_ms).or(refusal.map(|next| next.answered_ms))
}

/// Returns the time at which an entry has outgrown the stop of a bot that had lost its lease, and did not
/// return before the cluster knew.
fn filled_without_bot(record: &Record, entry: &Request) -> Option<u64> {
    let (Answer::Accepted(id), Some((Purpose::Entry, _))) = (&entry.answer, entry.places) else {
        return None;
    };
    let filled_ms = record.trades.iter().rfind(|trade| trade.order == *id)?.at_ms;
    let known_ms = filled_ms.max(fills_known_ms(record, &entry.strategy, filled_ms)) + NOTICE_MS;

    let had_stop = record.stops().any(|stop| {
        let is_active = stop.placed_ms.max(stop.activated_ms) < filled_ms && known_ms < stop.cover_end_ms();
        stop.strategy == entry.strategy && is_active && stop.stop_kind != StopKind::TrailingAfterGain
    });
    let mut moments = (filled_ms.saturating_sub(IN_FLIGHT_MS)..known_ms).step_by(1_000);
    let is_gone = moments.all(|at_ms| !record.holds_lease(&entry.strategy, at_ms));
    (record.covers_failed_bots && had_stop && is_gone).then_some(filled_ms)
}

/// Finds a position that has been bare for too long since its bot has stated a price.
fn missing_safety_stop<'a>(record: &'a Record, view: &'a Request) -> Option<Finding<'a>> {
    let strategy = &view.strategy;
    let known_ms = view.answered_ms.max(fills_known_ms(record, strategy, view.answered_ms));
    let time = view.sent_ms..known_ms + SAFETY_STOP_MS + NOTICE_MS;

    // A view does not outlast the loss of the log, or of its strategy.
    let is_kept = record.restored_ms.is_none_or(|at_ms| !time.contains(&at_ms))
        && !record.was_removed(strategy, time.clone());
    let is_due = matches!(view.answer, Answer::Accepted(_))
        && time.end < record.end_ms
        && !record.has_outage_in(time.start.saturating_sub(AFTER_OUTAGE_MS)..time.end);

    let finding = Finding::new(Harm::CoverWithheld, strategy, time.end);
    (is_due && is_kept && stays_bare(record, strategy, time))
        .then_some(Finding { request: Some(view), ..finding })
}

/// Returns whether a position is bare after each change in `time`.
fn stays_bare(record: &Record, strategy: &str, time: Range<u64>) -> bool {
    let placed = record.stops().map(|stop| stop.placed_ms).chain(record.changes_ms(strategy));
    let mut changes = placed.filter(|at_ms| time.contains(at_ms)).chain([time.start]);
    changes.all(|at_ms| record.is_bare(strategy, at_ms))
}

/// Finds a position that has been bare ever since the cluster came to owe its cover, although the exchange
/// has been calm for long enough.
fn withheld_cover<'a>(record: &'a Record, request: &'a Request) -> Option<Finding<'a>> {
    let owed_ms = owed_since(record, request).or_else(|| filled_without_bot(record, request))?;

    let mut bare = record
        .statuses_in(owed_ms..record.end_ms)
        .take_while(|status| record.is_bare(&request.strategy, status.asked_ms));
    let known_ms = owed_ms.max(fills_known_ms(record, &request.strategy, owed_ms));
    let due =
        bare.find(|status| status.asked_ms >= known_ms + NOTICE_MS && is_calm(record, status.asked_ms))?;

    // The status is read only now and then, and the position can have had its stop in between.
    let finding = Finding::new(Harm::CoverWithheld, &request.strategy, due.asked_ms);
    stays_bare(record, &request.strategy, owed_ms..due.asked_ms)
        .then_some(Finding { request: Some(request), ..finding })
}

/// Returns the time by which the cluster must know the fills before `at_ms` that a silent stream has
/// withheld.
fn fills_known_ms(record: &Record, strategy: &str, at_ms: u64) -> u64 {
    let fills = record.trades_of(strategy).map(|trade| trade.at_ms).filter(|filled_ms| *filled_ms <= at_ms);
    let withheld =
        fills.filter(|filled_ms| record.silent_streams.iter().any(|time| time.contains(filled_ms)));
    withheld.max().map_or(0, |filled_ms| filled_ms + COMPARED_EVERY_MS)
}

/// Finds a stop of the cluster that is still open long after its position was certainly closed.
fn surplus_stop<'a>(record: &'a Record, stop: &'a Order) -> Option<Finding<'a>> {
    let mut open = record.statuses_in(stop.placed_ms + NOTICE_MS..stop.cover_end_ms());
    let late = open.find(|status| {
        let flat_ms = record.flat_ms(&stop.strategy, status.asked_ms);
        let doubt = record.doubt_at(&stop.strategy, status.asked_ms);
        record.position(&stop.strategy, status.asked_ms).abs() + doubt <= record.dust
            && status.asked_ms >= flat_ms + NOTICE_MS
            && is_calm(record, status.asked_ms)
    })?;

    let finding = Finding::new(Harm::StandInLeft, &stop.strategy, late.asked_ms);
    record.is_of_cluster(stop).then_some(Finding { order: Some(stop), ..finding })
}
