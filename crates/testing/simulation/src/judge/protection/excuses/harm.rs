//! Excuses for harm: a canceled stop, a refused order, or a position that has grown.

use std::ops::Range;

use rust_decimal::Decimal;

use super::is_narrow;
use crate::judge::protection::record::{Act, Answer, Control, NEVER, Order, Record, Request};
use crate::judge::protection::{Finding, Harm, IN_FLIGHT_MS, NOTICE_MS, Obstacle, RECOVERY_MS};

/// Time that the cluster needs to prove that the exchange never had an order.
const PROOF_MS: u64 = 24_000;

/// Excuses the cancel of a stop that an operator has asked for: with `--all-stops`, or with `--force`. One
/// who has forced a cancel and acknowledges that lets the position go without a stop, so a pending cancel of
/// its bot goes on too.
pub(super) fn cancel_on_request(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let mut commands = record.in_force(&finding.subject, finding.at_ms);
    let is_of_all = commands.any(|command| command.act == Act::MassCancel { keeps_stops: false });

    let forced = Act::ForceCancel(finding.order?.id.clone());
    let is_forced =
        record.commands.iter().any(|command| command.act == forced && command.sent_ms <= finding.at_ms);
    let is_given_up =
        matches!(finding.harm, Harm::NextStopRefused(_)) && was_given_up(record, finding.order?);
    Some(is_any_cancel(finding.harm) && (is_of_all || is_forced) || is_given_up)
}

/// Returns whether an operator has forced a cancel in the position of a stop, and has acknowledged that while
/// the bot's cancel of this stop was pending.
fn was_given_up(record: &Record, stop: &Order) -> bool {
    let mut accepted =
        record.requests.iter().filter(|request| request.answer == Answer::Accepted(stop.id.clone()));
    let Some(cancel) = accepted.find(|request| request.cancels.is_some()) else { return false };

    let opened_ms = record.flat_ms(&stop.strategy, cancel.sent_ms);
    let mut earlier = record.commands_in(&stop.strategy, opened_ms..cancel.sent_ms);
    let mut later = record.commands_in(&stop.strategy, cancel.sent_ms..stop.closed_ms);
    let is_own = |id: &str| record.order(id).is_some_and(|order| order.strategy == stop.strategy);
    earlier.any(|command| matches!(&command.act, Act::ForceCancel(id) if is_own(id)))
        && later.any(|command| command.act == Act::AcknowledgeLostStop && command.sent_ms >= cancel.sent_ms)
}

/// Excuses the cancel of a Spot stop that would have sold the holdings, and the smaller stop in its place. An
/// operator has assigned a sale by hand to its position, or it is for twice that position or more.
pub(super) fn oversized_stop(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order.filter(|order| order.is_stop && !record.is_futures)?;
    let position = record.position(&stop.strategy, finding.at_ms).abs();

    let assignment = record.assignment_to(&stop.strategy);
    let is_resized = |old: &Order| {
        let is_assigned = assignment
            .is_some_and(|it| it.sent_ms <= old.closed_ms && old.placed_ms < it.confirmed_ms + IN_FLIGHT_MS);
        let is_beside = |other: &&Order| {
            other.strategy == old.strategy && (other.placed_ms..=other.closed_ms).contains(&old.closed_ms)
        };
        let earlier = record.stops().filter(is_beside).filter(|other| other.placed_ms < old.closed_ms);
        let offered: Decimal = earlier.map(|other| other.quantity.abs()).sum();
        old.strategy == stop.strategy && old.is_canceled && is_assigned && offered > position
    };
    let follows = |old: &Order| (old.closed_ms..=old.closed_ms + IN_FLIGHT_MS).contains(&stop.placed_ms);

    Some(match finding.harm {
        Harm::LateOrder => record.stops().any(|old| is_resized(old) && follows(old)),
        Harm::LateCancel => is_resized(stop),
        Harm::StopCanceled if is_resized(stop) => {
            record.bare_after(stop).is_some_and(|bare| bare.end - bare.start <= IN_FLIGHT_MS)
        }
        harm => is_cancel(harm) && stop.quantity.abs() + record.dust >= position * Decimal::TWO,
    })
}

/// Excuses a larger position of the account if a flatten has closed that of one strategy, as it was asked to.
/// Another strategy must have the opposite position, which that one has offset.
pub(super) fn narrow_flatten(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    record.symbols.get(&finding.subject).filter(|_| finding.harm == Harm::PositionEnlarged)?;
    let mut commands = record.in_force(&finding.subject, finding.at_ms);
    let is_asked = commands.any(|command| command.act == Act::Flatten && is_narrow(command));
    let is_closed = record.position(&finding.subject, finding.at_ms).abs() <= record.dust;

    let before_ms = finding.at_ms.checked_sub(1)?;
    let own = record.position(&finding.subject, before_ms);
    let was_hedge = own * (record.account_position(&finding.subject, before_ms) - own) < Decimal::ZERO;
    Some(is_asked && is_closed && was_hedge)
}

/// Excuses a flatten on Spot that left a position unprotected for at most [`NOTICE_MS`]. A stop locks the
/// coins there, so it must be canceled before the sale.
pub(super) fn prompt_sale(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let bare = record.bare_after(finding.order?)?;
    let is_prompt = bare.end - bare.start <= NOTICE_MS;
    Some(finding.harm == Harm::StopCanceledByFlatten && !record.is_futures && is_prompt)
}

/// Excuses a flatten on Spot that canceled a stop just before an outage that the cluster could not know of,
/// if the position was sold or protected again within [`RECOVERY_MS`] after the outage. If the outcome of the
/// sale is unknown, that time begins with its proof.
pub(super) fn surprised_flatten(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let bare = record.bare_after(finding.order?)?;
    let outages_end_ms = end_of_outages(record, bare.start)?;

    let is_surprised = !was_blocked(record, &finding.subject, bare.start..bare.start);
    let unproven = record.statuses_in(bare.clone()).take_while(|status| status.shows(&["orders_unresolved"]));
    let proven_ms = unproven.last().map_or(0, |status| status.answered_ms.min(outages_end_ms + PROOF_MS));
    let has_recovered = bare.end <= outages_end_ms.max(proven_ms) + RECOVERY_MS;
    Some(finding.harm == Harm::StopCanceledByFlatten && !record.is_futures && is_surprised && has_recovered)
}

/// Returns the time from which orders could reach the exchange again. Returns `None` unless an outage or a
/// tripped breaker kept them away within [`NOTICE_MS`] after `at_ms`.
fn end_of_outages(record: &Record, at_ms: u64) -> Option<u64> {
    let trips = record.commands.iter().filter(|command| command.act == Act::Restrict(Control::Breaker));
    let mut outages = Vec::from_iter(trips.map(|trip| trip.sent_ms..record.taken_back_ms(trip)));
    outages.extend(record.outages.iter().cloned());
    // A restore ends every flatten, so the loss of all nodes counts as an outage without an end.
    outages.extend(record.restored_ms.map(|restored_ms| restored_ms..NEVER));

    // An outage counts if it ends after `at_ms`. One without an end must not have begun before.
    outages.retain(|outage| outage.end > at_ms && (outage.end < NEVER || outage.start >= at_ms));
    outages.sort_by_key(|outage| outage.start);

    // An outage that begins before the cluster had time to recover continues the previous one.
    let mut outages_end_ms = outages.first().filter(|first| first.start < at_ms + NOTICE_MS)?.end;
    for outage in outages {
        if outage.start < outages_end_ms + RECOVERY_MS {
            outages_end_ms = outages_end_ms.max(outage.end);
        }
    }
    Some(outages_end_ms)
}

/// Excuses the cancel of a stop that the cluster had put back, if the bot's request for a stop or an exit was
/// under way while it was open, and was not refused.
pub(super) fn stop_gave_way(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order?;
    let has_successor = record.stops_and_exits(&stop.strategy).any(|request| {
        let is_meanwhile = request.sent_ms <= stop.closed_ms && stop.placed_ms <= request.answered_ms;
        is_meanwhile && request.reasons().is_empty()
    });
    Some(is_cancel(finding.harm) && record.is_of_cluster(stop) && has_successor)
}

/// Excuses a refused stop or exit if its obstacle may have begun after the cancel of the previous stop. A
/// message rate is excused only by a restore, which may have lost that cancel.
pub(super) fn later_obstacle(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let Harm::NextStopRefused(obstacle) = finding.harm else { return None };
    let between = record.cancel_sent_ms(finding.order?)?..finding.request?.answered_ms;

    // The operator may have set the obstacle between the cancel and the refusal.
    let is_commanded = record.commands.iter().any(|command| {
        let restricts = match obstacle {
            Obstacle::Desk => command.act == Act::ChangeDesk,
            // The allowance for exits holds whatever the rate is.
            Obstacle::MessageRate => false,
            _ => command.act.control().is_some(),
        };
        let is_between = command.sent_ms < between.end && between.start <= command.confirmed_ms;
        restricts && is_between && record.is_in_scope(command, &finding.subject)
    });
    let is_restored = record.restored_ms.is_some_and(|at_ms| between.contains(&at_ms));

    // So may the owner, by a sale.
    let is_sold = record.sale_by_hand_of(&finding.subject).is_some_and(|sale| {
        obstacle == Obstacle::Desk && sale.sold_ms < between.end && between.start <= sale.seen_ms
    });

    let began_by_itself = match obstacle {
        Obstacle::Breaker | Obstacle::TradingBlock => {
            !was_blocked(record, &finding.subject, between.start..finding.at_ms)
        }
        // The cancel has needed the lease too.
        Obstacle::Lease => true,
        Obstacle::Desk => has_left_collar(record, finding.request?, &between),
        Obstacle::KillSwitch | Obstacle::Mode | Obstacle::MessageRate => false,
    };
    Some(is_commanded || is_restored || is_sold || began_by_itself)
}

/// Returns whether the price collar has refused a request, and the market has jumped in `time`.
fn has_left_collar(record: &Record, request: &Request, time: &Range<u64>) -> bool {
    let Answer::Refused(_, message) = &request.answer else { return false };
    let has_jumped = record.gaps.iter().any(|gap| gap.start < time.end && time.start < gap.end);
    message.contains("price_collar_bps") && has_jumped
}

/// Excuses a limit that refused an order larger than both the canceled stop and the position. When the
/// cluster allowed the cancel, it could not know the size of the next order.
pub(super) fn oversized_successor(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let (_, quantity) = finding.request?.places?;

    let size = |quantity: Decimal| record.traded_by(quantity, &finding.subject, finding.at_ms).abs();
    let greatest = size(finding.order?.quantity).max(record.greatest_exit(&finding.subject, finding.at_ms));
    Some(finding.harm == Harm::NextStopRefused(Obstacle::Desk) && size(quantity) > greatest)
}

/// Excuses a sale that was refused because an earlier sale had an unknown outcome. That one may have traded,
/// and both together would exceed the position. Its proof of absence can outlast the outage that caused it,
/// but by no more than [`RECOVERY_MS`].
pub(super) fn behind_unknown_sale(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let Answer::Refused(_, message) = &finding.request?.answer else { return None };
    let is_unknown = record.statuses_in(0..finding.at_ms).last()?.shows(&["orders_unresolved"]);
    let until_proof = |outage: &Range<u64>| outage.start..outage.end.saturating_add(RECOVERY_MS);
    let is_near_outage = record.outages.iter().any(|outage| until_proof(outage).contains(&finding.at_ms));

    let is_behind_sale = message.contains("counts against the position");
    Some(finding.harm == Harm::ExitTrapped && is_behind_sale && is_unknown && is_near_outage)
}

fn is_cancel(harm: Harm) -> bool {
    matches!(
        harm,
        Harm::StopCanceled | Harm::StopCanceledByFlatten | Harm::StopCanceledAfterRestore | Harm::LateCancel
    )
}

/// Includes the cancel of a bot, which can overtake the one that an operator has ordered.
fn is_any_cancel(harm: Harm) -> bool {
    is_cancel(harm) || matches!(harm, Harm::NextStopRefused(_))
}

/// Returns whether the cluster knew throughout `time` that it could send no order of a strategy: `status`
/// showed the same obstacle right before and right after it.
fn was_blocked(record: &Record, strategy: &str, time: Range<u64>) -> bool {
    let before = record.statuses_in(0..time.start).last();
    let after = record.statuses_in(time.end..NEVER).find(|status| status.has_leader);
    let Some((before, after)) = before.zip(after) else { return false };

    // A closed account takes no order at all. One that passed shows that a pause has ended, and another has
    // begun. It can also be an order of a flatten, which no bot has requested.
    let has_accepted = record.requests.iter().any(|request| {
        let is_placed = request.places.is_some() && matches!(request.answer, Answer::Accepted(_));
        is_placed && request.answered_ms > before.asked_ms && request.sent_ms < after.answered_ms
    });
    let has_sent =
        record.rejected_ms.iter().any(|at_ms| (before.asked_ms..after.answered_ms).contains(at_ms));
    let has_opened = has_accepted || has_sent;

    let has_lasted = |code: &str, subject: &str| {
        let is_match = |(shown, text): &(String, String)| shown == code && text.contains(subject);
        before.problems.iter().any(is_match) && after.problems.iter().any(is_match)
    };

    // Pauses of different lengths are two, also if a restore has lost the order between them.
    let mut closures = before.problems.iter().filter(|(code, _)| code == "account_closed");
    let is_closed = closures.any(|closure| after.problems.contains(closure)) && !has_opened;

    // A cluster that owes cover lets a bot cancel its stop while the breaker is half-open.
    let is_on_trial = record.owes_cover && before.problems.iter().any(|(_, text)| text.contains("half open"));
    // A breaker with another cause has had a trial in between.
    let mut breakers =
        before.problems.iter().filter(|(code, text)| code == "breaker_open" && text.contains("is open"));
    let has_reopened = breakers.any(|breaker| !after.problems.contains(breaker));
    let is_broken = has_lasted("breaker_open", "") && !is_on_trial && !has_reopened;

    is_broken || has_lasted("symbols_closed", &record.symbols[strategy]) || is_closed
}
