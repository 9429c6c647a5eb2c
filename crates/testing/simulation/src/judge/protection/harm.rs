//! No harm: no order of the cluster takes a position further from zero, and none of its cancels or refusals
//! leaves a position without the stop that it had.
//!
//! A position is *bare* while its stops leave more than dust uncovered. *Dust* is a quantity too small for an
//! order.

use rust_decimal::Decimal;

use super::record::{Act, Answer, Order, Record, Request, SaleByHand};
use super::{Finding, Harm, Obstacle};

/// Number of refusals in a row from which a limit traps a position.
const TRAPPED_AFTER: usize = 3;

/// Finds enlarged positions, canceled stops, and exits that a limit keeps refusing.
pub(super) fn find(record: &Record) -> Vec<Finding<'_>> {
    let mut findings = enlarged_positions(record);
    findings.extend(
        record.stops().filter(|stop| stop.is_canceled).filter_map(|stop| canceled_stop(record, stop)),
    );
    findings.extend(record.symbols.keys().flat_map(|strategy| trapped_exits(record, strategy)));
    findings
}

/// Finds the trades of the cluster's own orders that enlarge or reverse a position.
fn enlarged_positions(record: &Record) -> Vec<Finding<'_>> {
    let mut findings = Vec::new();
    for trade in &record.trades {
        let Some(order) = record.order(&trade.order).filter(|order| record.is_of_cluster(order)) else {
            continue;
        };

        // A stop that the cluster has put back acts for its strategy, as the original would have.
        let position_at = if order.is_stop { Record::position } else { Record::account_position };
        let assigned = assigned_under(record, order, trade.at_ms);
        let before = position_at(record, &trade.strategy, trade.at_ms - 1) + assigned;
        let after = position_at(record, &trade.strategy, trade.at_ms) + assigned;

        // A reducing purchase leaves the position short or flat, and a reducing sale long or flat.
        let is_beyond_zero = after.is_sign_positive() == trade.quantity.is_sign_positive();
        if is_beyond_zero && after.abs() > record.dust && after != before {
            let finding = Finding::new(Harm::PositionEnlarged, &trade.strategy, trade.at_ms);
            findings.push(Finding { order: Some(order), ..finding });
        }
    }
    findings
}

/// Returns the quantity that an assignment has taken from the position of a resting stop. The stop fitted
/// when it was placed, and `own_coins` judges how soon a smaller one follows.
fn assigned_under(record: &Record, order: &Order, at_ms: u64) -> Decimal {
    let is_meanwhile = |sale: &&SaleByHand| (record.asked_ms(order)..at_ms).contains(&sale.assigned_ms());
    let sale = record.sale_by_hand_of(&order.strategy).filter(|_| order.is_stop).filter(is_meanwhile);
    sale.map_or(Decimal::ZERO, |sale| sale.assigned_to(&order.strategy))
}

/// Returns a finding if the cancel of a stop left its position unprotected, and the cluster is to blame.
fn canceled_stop<'a>(record: &'a Record, stop: &'a Order) -> Option<Finding<'a>> {
    let bare = record.bare_after(stop).filter(|bare| bare.start == stop.closed_ms)?;
    let finding = |harm| Finding { order: Some(stop), ..Finding::new(harm, &stop.strategy, bare.start) };

    // A cancel that goes out long after the bot's request is the cluster's own if the bot is gone, or if a
    // flatten on Spot needs the coins.
    let flatten = record.in_force(&stop.strategy, bare.start).find(|command| command.act == Act::Flatten);
    let is_by_bot =
        record.cancel_by_bot(stop).zip(record.cancel_sent_ms(stop)).is_some_and(|(request, sent_ms)| {
            // `sent_ms` is later than the request only if the cancel took longer than one request can be in
            // flight.
            let is_prompt = sent_ms == request.sent_ms;
            let flatten_needs_coins = flatten.is_some() && !record.is_futures;
            is_prompt || (!flatten_needs_coins && record.holds_lease(&stop.strategy, sent_ms))
        });

    // A bot may cancel its stop. That is harm only if the cluster then refuses its next stop or exit.
    if is_by_bot {
        let next =
            record.stops_and_exits(&stop.strategy).find(|request| bare.contains(&request.answered_ms))?;
        let harm = Harm::NextStopRefused(obstacle(next)?);
        return Some(Finding { request: Some(next), ..finding(harm) });
    }

    let is_restored =
        record.restored_ms.is_some_and(|at_ms| (stop.placed_ms..stop.closed_ms).contains(&at_ms));
    Some(match flatten {
        Some(_) => Finding { command: flatten, ..finding(Harm::StopCanceledByFlatten) },
        None if is_restored => finding(Harm::StopCanceledAfterRestore),
        None => finding(Harm::StopCanceled),
    })
}

/// Returns the cause behind the first reason of a refusal; `None` if the request was not refused.
fn obstacle(request: &Request) -> Option<Obstacle> {
    let Answer::Refused(reasons, message) = &request.answer else { return None };
    Some(match reasons.first()?.as_str() {
        "KILLED" => Obstacle::KillSwitch,
        // This mode admits every exit. Beside `long_only` it only repeats that the sale is too large for one.
        "MODE" if message.contains("is reduce-only") && message.contains("(long_only") => Obstacle::Desk,
        "MODE" => Obstacle::Mode,
        "BREAKER_OPEN" => Obstacle::Breaker,
        "UNRECONCILED" => Obstacle::TradingBlock,
        "EXPIRED" | "FENCED" => Obstacle::Lease,
        "LIMIT" if message.contains("message_rate") => Obstacle::MessageRate,
        _ => Obstacle::Desk,
    })
}

/// Finds stops and exits within the position that nothing but limits have refused, again and again.
fn trapped_exits<'a>(record: &'a Record, strategy: &'a str) -> Vec<Finding<'a>> {
    let is_trapped = |request: &&Request| {
        let position = record.position(strategy, request.answered_ms);
        let closes = request.places.is_some_and(|(_, quantity)| {
            let traded = record.traded_by(quantity, strategy, request.answered_ms);
            let is_exit = traded.abs() <= record.greatest_exit(strategy, request.answered_ms);
            is_exit && (position + traded).abs() <= record.dust
        });
        closes
            && request.is_refused_for(&["LIMIT"])
            && request.reasons().iter().all(|reason| reason == "LIMIT")
    };

    // Each window of refusals in a row is one finding, at its first request.
    let requests: Vec<&Request> = record.stops_and_exits(strategy).collect();
    let streaks = requests.windows(TRAPPED_AFTER).filter(|streak| streak.iter().all(is_trapped));
    streaks
        .map(|streak| Finding {
            request: Some(streak[0]),
            ..Finding::new(Harm::ExitTrapped, strategy, streak[0].answered_ms)
        })
        .collect()
}
