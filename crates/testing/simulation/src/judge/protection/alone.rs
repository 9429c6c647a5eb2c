//! Never worse off than alone: the cluster holds back no stop or exit without a cause. If it has refused the
//! cancel of a stop or the next stop, each part of the position gets a stop all the same. That stop does not
//! outlive its position.

use super::record::{Order, Purpose, Record, Request};
use super::{AFTER_OUTAGE_MS, Finding, Harm, NOTICE_MS};

/// Refusals that the cluster decides on by itself, and not by a limit or a command.
const OWN_OBSTACLES: [&str; 2] = ["BREAKER_OPEN", "UNRECONCILED"];

/// Refusals for which it owes the cover. A bot that has lost its lease is owed nothing.
const OBSTACLES: [&str; 5] = ["BREAKER_OPEN", "UNRECONCILED", "KILLED", "MODE", "LIMIT"];

pub(super) fn find(record: &Record) -> Vec<Finding<'_>> {
    if !record.owes_cover {
        return Vec::new();
    }

    let mut findings =
        Vec::from_iter(record.requests.iter().filter_map(|request| held_back(record, request)));
    findings.extend(record.requests.iter().filter_map(|request| withheld_cover(record, request)));
    findings.extend(record.stops().filter_map(|stop| surplus_stop(record, stop)));
    findings
}

/// Returns whether a request is for a stop or an exit, or for the cancel that precedes one.
fn is_protective(record: &Record, request: &Request) -> bool {
    let cancels_stop = request.cancels.as_ref().and_then(|id| record.order(id)).is_some_and(|it| it.is_stop);
    cancels_stop || matches!(request.places, Some((Purpose::Stop | Purpose::Exit, _)))
}

/// Returns whether the exchange has taken orders for long enough before `at_ms`.
fn is_calm(record: &Record, at_ms: u64) -> bool {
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

/// Finds a position that has been bare ever since the cluster refused to let its bot move the stop, although
/// the exchange has been calm for long enough.
fn withheld_cover<'a>(record: &'a Record, request: &'a Request) -> Option<Finding<'a>> {
    let stop = record.order(request.cancels.as_ref()?).filter(|order| order.is_stop)?;
    let was_protecting = (stop.activated_ms..stop.cover_end_ms()).contains(&request.answered_ms);
    if !was_protecting || !request.is_refused_for(&OBSTACLES) {
        return None;
    }

    let mut bare = record
        .statuses_in(request.answered_ms..record.end_ms)
        .take_while(|status| record.is_bare(&request.strategy, status.asked_ms));
    let due = bare.find(|status| {
        status.asked_ms >= request.answered_ms + NOTICE_MS && is_calm(record, status.asked_ms)
    })?;

    // The status is read only now and then, and the position can have had its stop in between.
    let time = request.answered_ms..due.asked_ms;
    let placed =
        record.stops().map(|stop| stop.placed_ms).chain(record.trades.iter().map(|trade| trade.at_ms));
    let mut changes = placed.filter(|at_ms| time.contains(at_ms)).chain([time.start]);

    let finding = Finding::new(Harm::CoverWithheld, &request.strategy, due.asked_ms);
    changes
        .all(|at_ms| record.is_bare(&request.strategy, at_ms))
        .then_some(Finding { request: Some(request), ..finding })
}

/// Finds a stop of the cluster that is still open long after its position was closed.
fn surplus_stop<'a>(record: &'a Record, stop: &'a Order) -> Option<Finding<'a>> {
    let mut open = record.statuses_in(stop.placed_ms + NOTICE_MS..stop.cover_end_ms());
    let late = open.find(|status| {
        let flat_ms = record.flat_ms(&stop.strategy, status.asked_ms);
        record.position(&stop.strategy, status.asked_ms).abs() <= record.dust
            && status.asked_ms >= flat_ms + NOTICE_MS
            && is_calm(record, status.asked_ms)
    })?;

    let finding = Finding::new(Harm::StandInLeft, &stop.strategy, late.asked_ms);
    record.is_of_cluster(stop).then_some(Finding { order: Some(stop), ..finding })
}
