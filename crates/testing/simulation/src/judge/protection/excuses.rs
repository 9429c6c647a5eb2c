//! Everything that the judge excuses.
//!
//! An excuse is a command or a setting that asks for the result, or a fact that no cluster could have known.
//! It must never describe a mistake of the product.
//!
//! A position is *bare* while its stops leave more than dust uncovered, and *dust* is a quantity too small
//! for an order. Each function of an excuse returns `Some(true)` if it applies, and `None` if the finding
//! lacks the order, request or command that it needs.

use std::ops::Range;

use rust_decimal::Decimal;

use super::record::{Act, Answer, Command, Control, NEVER, Purpose, Record, Status};
use super::{Finding, Harm, IN_FLIGHT_MS, NOTICE_MS, Obstacle, RECOVERY_MS};

/// Problems with which the cluster reports that it does not know the state at the exchange.
const BLIND: [&str; 6] = [
    "no_commits",
    "leader_not_active",
    "exchange_down",
    "account_closed",
    "comparison_failed",
    "orders_unresolved",
];

/// Exception under which a finding is no violation.
#[derive(Debug)]
pub struct Excuse {
    pub name: &'static str,
    /// Returns `None` if the finding lacks the evidence.
    applies: fn(&Record, &Finding<'_>) -> Option<bool>,
}

impl Excuse {
    pub const ALL: &[Self] = &[
        // No harm.
        Self { name: "a mass cancel without --keep-stops cancels stops on Spot", applies: stops_not_kept },
        Self { name: "an operator canceled the order with --force", applies: forced_cancel },
        Self { name: "a Spot stop would have taken its position further from zero", applies: oversized_stop },
        Self {
            name: "a flatten of one strategy can take away the hedge of another",
            applies: narrow_flatten,
        },
        Self {
            name: "a flatten on Spot sold, or put the stop back, within 10 s of its cancel",
            applies: prompt_sale,
        },
        Self {
            name: "a flatten on Spot met a new fault after its cancel, and ended within 30 s of it",
            applies: surprised_flatten,
        },
        Self {
            name: "a stop that a flatten put back gave way to the bot's next order",
            applies: stop_gave_way,
        },
        Self { name: "the obstacle began after the bot's cancel", applies: later_obstacle },
        Self {
            name: "a limit refused an order for more than the position and its stop",
            applies: oversized_successor,
        },
        Self {
            name: "a Spot sale was refused while an outage had left the outcome of another unknown",
            applies: behind_unknown_sale,
        },
        // No silence.
        Self {
            name: "within the last 10 s status said that the cluster cannot see the exchange",
            applies: blind,
        },
        Self { name: "an operator acknowledged the lost stop", applies: acknowledged },
        Self {
            name: "the stop was lost before a restore, whose backup does not know that",
            applies: lost_with_log,
        },
        Self { name: "an outage or a restore hid that an order had no event", applies: silence_in_outage },
        // Success means done.
        Self {
            name: "stops stay with --keep-stops, on futures, and with a reported rest",
            applies: kept_stop,
        },
        Self {
            name: "a restored order is in the scope of no strategy or trader until it is adopted",
            applies: restored_without_owner,
        },
        Self {
            name: "an adopted order, or a stop that a flatten put back, is not of the bot's trader",
            applies: of_other_trader,
        },
        // The last decision wins.
        Self {
            name: "a stop that a flatten canceled is put back, also after the release",
            applies: stop_put_back,
        },
        Self { name: "a stand-in stop followed a refusal, for a bare position", applies: stand_in },
        Self { name: "a stop of the cluster went when no position needed it", applies: surplus_stand_in },
        Self {
            name: "a delayed command that no node had confirmed still restricts trading",
            applies: delayed_switch,
        },
        Self {
            name: "a restore engages the kill switch, and has the controls of its backup",
            applies: restored_control,
        },
        Self {
            name: "a cancel that began before the release went on, and took no position's stop",
            applies: pending_cancel,
        },
        Self { name: "the desk cancels the entries of a bot without its lease", applies: lost_lease },
        Self { name: "`tenure stop` cancels the entries", applies: stopped_entry },
        // Never worse off than alone.
        Self { name: "an operator has tripped the breaker, or changed the desk", applies: operator_acts },
        Self { name: "an unknown outcome adds the time of its proof", applies: awaits_proof },
        Self { name: "an operator's command or a restore admits no stand-in stop", applies: no_stand_in },
    ];

    /// Returns the first excuse that applies to a finding.
    pub(super) fn of(record: &Record, finding: &Finding<'_>) -> Option<&'static Self> {
        Self::ALL.iter().find(|excuse| (excuse.applies)(record, finding) == Some(true))
    }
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

/// Returns whether a command is for one strategy or one trader only.
fn is_narrow(command: &Command) -> bool {
    command.scope.starts_with("strategy:") || command.scope.starts_with("trader:")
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
    has_lasted("breaker_open", "") || has_lasted("symbols_closed", &record.symbols[strategy]) || is_closed
}

/// Excuses the cancel of a Spot stop while a mass cancel without `--keep-stops` was in force.
fn stops_not_kept(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let mut commands = record.in_force(&finding.subject, finding.at_ms);
    let is_asked = commands.any(|command| command.act == Act::MassCancel { keeps_stops: false });
    Some(is_any_cancel(finding.harm) && !record.is_futures && is_asked)
}

/// Excuses the cancel of an order after an operator has forced it.
fn forced_cancel(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let forced = Act::ForceCancel(finding.order?.id.clone());
    let command = record.commands.iter().find(|command| command.act == forced)?;
    Some(is_any_cancel(finding.harm) && command.sent_ms <= finding.at_ms)
}

/// Excuses the cancel of a Spot stop for twice its position or more: its fill would leave an opposite
/// position that is at least as large.
fn oversized_stop(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let position = record.position(&finding.subject, finding.at_ms).abs();
    let is_oversized = finding.order?.quantity.abs() + record.dust >= position * Decimal::TWO;
    Some(is_cancel(finding.harm) && finding.harm != Harm::LateCancel && !record.is_futures && is_oversized)
}

/// Excuses a larger position of the account if a flatten has closed that of one strategy, as it was asked to.
fn narrow_flatten(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let mut commands = record.in_force(&finding.subject, finding.at_ms);
    let is_asked = commands.any(|command| command.act == Act::Flatten && is_narrow(command));
    let is_closed = record.position(&finding.subject, finding.at_ms).abs() <= record.dust;
    Some(finding.harm == Harm::PositionEnlarged && is_asked && is_closed)
}

/// Excuses a flatten on Spot that left a position unprotected for at most [`NOTICE_MS`]. A stop locks the
/// coins there, so it must be canceled before the sale.
fn prompt_sale(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let bare = record.bare_after(finding.order?)?;
    Some(
        finding.harm == Harm::StopCanceledByFlatten
            && !record.is_futures
            && bare.end - bare.start <= NOTICE_MS,
    )
}

/// Excuses a flatten on Spot that canceled a stop just before an outage that the cluster could not know of,
/// if the position was sold or protected again within [`RECOVERY_MS`] after the outage.
fn surprised_flatten(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let bare = record.bare_after(finding.order?)?;
    let outages_end_ms = end_of_outages(record, bare.start)?;

    let is_surprised = !was_blocked(record, &finding.subject, bare.start..bare.start);
    let has_recovered = bare.end <= outages_end_ms + RECOVERY_MS;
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

/// Excuses the cancel of a stop that the cluster had put back, if the bot requested a stop or an exit while
/// it was open, and was not refused.
fn stop_gave_way(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order?;
    let has_successor = record.stops_and_exits(&stop.strategy).any(|request| {
        (stop.placed_ms..=stop.closed_ms).contains(&request.sent_ms) && request.reasons().is_empty()
    });
    Some(is_cancel(finding.harm) && record.is_of_cluster(stop) && has_successor)
}

/// Excuses a refused stop or exit if its obstacle may have begun after the cancel of the previous stop. A
/// message rate is excused only by a restore, which may have lost that cancel.
fn later_obstacle(record: &Record, finding: &Finding<'_>) -> Option<bool> {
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

    let began_by_itself = match obstacle {
        Obstacle::Breaker | Obstacle::TradingBlock => {
            !was_blocked(record, &finding.subject, between.start..finding.at_ms)
        }
        // The cancel has needed the lease too.
        Obstacle::Lease => true,
        Obstacle::KillSwitch | Obstacle::Mode | Obstacle::MessageRate | Obstacle::Desk => false,
    };
    Some(is_commanded || is_restored || began_by_itself)
}

/// Excuses a limit that refused an order larger than both the canceled stop and the position. When the
/// cluster allowed the cancel, it could not know the size of the next order.
fn oversized_successor(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let (_, quantity) = finding.request?.places?;
    let position = record.position(&finding.subject, finding.at_ms).abs();

    // An exit can exceed its position by a tenth, for the fees.
    let size = |quantity: Decimal| record.traded_by(quantity, &finding.subject, finding.at_ms).abs();
    let greatest = size(finding.order?.quantity).max(position * Decimal::new(11, 1));
    Some(finding.harm == Harm::NextStopRefused(Obstacle::Desk) && size(quantity) > greatest)
}

/// Excuses a sale that was refused because an earlier sale had an unknown outcome. That one may have traded,
/// and both together would exceed the position. Its proof of absence can outlast the outage that caused it,
/// but by no more than [`RECOVERY_MS`].
fn behind_unknown_sale(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let Answer::Refused(_, message) = &finding.request?.answer else { return None };
    let is_unknown = record.statuses_in(0..finding.at_ms).last()?.shows(&["orders_unresolved"]);
    let until_proof = |outage: &Range<u64>| outage.start..outage.end.saturating_add(RECOVERY_MS);
    let is_near_outage = record.outages.iter().any(|outage| until_proof(outage).contains(&finding.at_ms));

    let is_behind_sale = message.contains("counts against the position");
    Some(finding.harm == Harm::ExitTrapped && is_behind_sale && is_unknown && is_near_outage)
}

/// Excuses a missing problem if, within the last [`NOTICE_MS`], `status` showed no leader or reported that
/// the cluster cannot see the exchange.
fn blind(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_silence = matches!(
        finding.harm,
        Harm::LostStopUnreported | Harm::RefusedExitsUnreported | Harm::RestUnreported
    );

    let is_recent =
        |status: &&Status| (status.asked_ms..status.answered_ms + NOTICE_MS).contains(&finding.at_ms);
    let mut recent_statuses = record.statuses.iter().filter(is_recent);
    Some(is_silence && recent_statuses.any(|status| !status.has_leader || status.shows(&BLIND)))
}

/// Excuses an unreported lost stop if an operator has acknowledged it since its loss.
fn acknowledged(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let lost_ms = finding.order?.cover_end_ms();
    let mut commands = record.in_force(&finding.subject, finding.at_ms + IN_FLIGHT_MS);
    let is_acknowledged =
        commands.any(|command| command.act == Act::AcknowledgeLostStop && command.confirmed_ms >= lost_ms);
    Some(finding.harm == Harm::LostStopUnreported && is_acknowledged)
}

/// Excuses an unreported lost stop if a restore lies between its loss and the finding.
fn lost_with_log(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_across = (finding.order?.cover_end_ms()..finding.at_ms).contains(&record.restored_ms?);
    Some(finding.harm == Harm::LostStopUnreported && is_across)
}

/// Excuses an unreported silent stream if an outage or a restore was near its order. The leader may have
/// missed the exchange's answer then, or another leader has subscribed since.
fn silence_in_outage(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let time = finding.order?.placed_ms.saturating_sub(NOTICE_MS)..finding.at_ms;
    let has_outage = record.has_outage_in(time.clone());
    let is_restored = record.restored_ms.is_some_and(|at_ms| time.contains(&at_ms));
    Some(finding.harm == Harm::SilentStreamUnreported && (has_outage || is_restored))
}

/// Excuses a stop that stays open after a mass cancel that keeps stops, or after a flatten that has reported
/// a residual position in its symbol.
fn kept_stop(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let (order, command) = (finding.order?, finding.command?);
    let is_kept = match command.act {
        Act::MassCancel { keeps_stops } => keeps_stops || record.is_futures,
        _ => command.completion.as_ref()?.rests.contains_key(&record.symbols[&order.strategy]),
    };
    Some(finding.harm == Harm::OrderLeftOpen && order.is_stop && is_kept)
}

/// Excuses an order from before a restore that a command for one strategy or trader has left open. The
/// restored log may not know the owner of that order, unless an operator has named it by an adoption.
fn restored_without_owner(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let order = finding.order?;
    let is_restored = (order.placed_ms..finding.at_ms).contains(&(record.restored_ms? + IN_FLIGHT_MS));
    let has_no_owner = is_restored && record.adopted_ms(order) > finding.at_ms;
    Some(finding.harm == Harm::OrderLeftOpen && has_no_owner && is_narrow(finding.command?))
}

/// Excuses an order of the cluster's own, or an adopted one, that a command for the bot's trader has left
/// open. An adoption names only a strategy.
fn of_other_trader(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let order = finding.order?;
    let is_of_trader = finding.command?.scope.starts_with("trader:");
    let has_no_trader = record.is_of_cluster(order) || record.adopted_ms(order) <= finding.at_ms;
    Some(finding.harm == Harm::OrderLeftOpen && is_of_trader && has_no_trader)
}

/// Excuses a stop that the cluster placed on Spot without a flatten in force, if the position had none.
fn stop_put_back(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order.filter(|order| order.is_stop)?;
    Some(
        finding.harm == Harm::LateOrder
            && !record.is_futures
            && record.is_bare(&stop.strategy, stop.placed_ms - 1),
    )
}

/// Excuses a stop that the cluster placed for a bare position. Since the position was opened, a request of
/// its bot about a stop or an exit must have failed, or an entry must have been filled during an obstacle.
fn stand_in(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order.filter(|order| order.is_stop)?;
    let flat_ms = record.flat_ms(&stop.strategy, stop.placed_ms);

    // The cluster can learn of a fill later than the exchange has made it.
    let was_obstructed = record.trades.iter().any(|trade| {
        let is_entry = trade.strategy == stop.strategy && trade.quantity * stop.quantity < Decimal::ZERO;
        let time = trade.at_ms.saturating_sub(RECOVERY_MS)..stop.placed_ms;
        let has_control = [trade.at_ms, stop.placed_ms].into_iter().any(|at_ms| {
            record.in_force(&stop.strategy, at_ms).any(|command| command.act.control().is_some())
        });
        is_entry
            && (flat_ms..stop.placed_ms).contains(&trade.at_ms)
            && (has_control || record.has_outage_in(time))
    });

    let was_refused = record.requests.iter().any(|request| {
        let is_entry = matches!(request.places, Some((Purpose::Entry, _)));
        let is_in_time = (flat_ms..stop.placed_ms).contains(&request.sent_ms);
        let has_failed = record.has_failed(request) || request.answer == Answer::Unknown;
        request.strategy == stop.strategy && !is_entry && is_in_time && has_failed
    });

    // A stop with an unconfirmed cancel can go at any moment. A second futures stop cannot sell too much.
    let has_doubtful_stop = record.stops().any(|other| {
        let is_open = (other.placed_ms..other.closed_ms).contains(&stop.placed_ms);
        let is_canceled = record.cancel_by_bot(other).is_some_and(|cancel| cancel.sent_ms < stop.placed_ms);
        other.strategy == stop.strategy && is_open && is_canceled
    });

    let lacks_stop =
        record.is_bare(&stop.strategy, stop.placed_ms - 1) || (record.is_futures && has_doubtful_stop);
    let is_owed = (was_refused || was_obstructed) && lacks_stop;
    Some(finding.harm == Harm::LateOrder && is_owed)
}

/// Excuses the cancel of a stop that the cluster had placed, if that left no position bare.
fn surplus_stand_in(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order.filter(|order| order.is_stop)?;
    Some(finding.harm == Harm::LateCancel && record.is_of_cluster(stop) && record.bare_after(stop).is_none())
}

/// Excuses a control that returned if its release followed a command that no node had confirmed. That command
/// may have run after the release.
fn delayed_switch(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let release = finding.command?;
    let is_delayed = record.commands.iter().any(|command| {
        command.confirmed_ms == NEVER
            && record.releases(command).any(|later| later.sent_ms == release.sent_ms)
    });
    Some(finding.harm == Harm::ControlReturned && is_delayed)
}

/// Excuses a control that returned if a restore lies between its release and the finding.
fn restored_control(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_across = (finding.command?.sent_ms..finding.at_ms).contains(&record.restored_ms?);
    Some(finding.harm == Harm::ControlReturned && is_across)
}

/// Excuses a cancel after the release of a mass cancel or flatten that covered the order, if an outage has
/// delayed it and it left no position unprotected.
fn pending_cancel(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let order = finding.order?;
    let was_covered = record.commands.iter().any(|command| {
        let is_while_open =
            command.sent_ms < order.closed_ms && order.placed_ms < record.taken_back_ms(command);
        command.act.cancels_all() && is_while_open && record.is_in_scope(command, &order.strategy)
    });

    // Only an outage can keep a cancel from the exchange for so long.
    let was_delayed = record
        .outages
        .iter()
        .any(|outage| (outage.start..outage.end + RECOVERY_MS).contains(&order.closed_ms));
    Some(finding.harm == Harm::LateCancel && was_covered && was_delayed && record.bare_after(order).is_none())
}

/// Excuses a cancel without a command, unless the bot certainly held its lease at that time.
fn lost_lease(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    // A cancel that was authorised before the bot returned can still be on its way.
    let mut leases = record.leases.iter().filter(|(strategy, _)| *strategy == finding.subject);
    let is_held =
        leases.any(|(_, time)| (time.start + IN_FLIGHT_MS..time.end - IN_FLIGHT_MS).contains(&finding.at_ms));
    Some(finding.harm == Harm::LateCancel && !is_held)
}

/// Excuses the cancel of an order that `tenure stop` has covered, if it left no position bare. Only an outage
/// can delay it beyond the end of the command.
fn stopped_entry(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let order = finding.order?;
    let is_delayed = record.has_outage_in(order.closed_ms.saturating_sub(RECOVERY_MS)..order.closed_ms);

    let was_covered = record.commands.iter().any(|command| {
        let taken_back_ms = record.taken_back_ms(command);
        let is_while_open =
            command.sent_ms < order.closed_ms && order.placed_ms < taken_back_ms + IN_FLIGHT_MS;
        let is_in_time = is_delayed || order.closed_ms < taken_back_ms + IN_FLIGHT_MS;
        command.act == Act::StopEntries
            && record.is_in_scope(command, &order.strategy)
            && is_while_open
            && is_in_time
    });
    Some(finding.harm == Harm::LateCancel && was_covered && record.bare_after(order).is_none())
}

/// Returns the commands that have acted on the strategy of a finding within the last [`NOTICE_MS`].
fn recent_commands<'a>(record: &'a Record, finding: &'a Finding<'_>) -> impl Iterator<Item = &'a Command> {
    record.commands.iter().filter(|command| {
        let time = command.sent_ms..record.taken_back_ms(command) + NOTICE_MS;
        record.is_in_scope(command, &finding.subject) && time.contains(&finding.at_ms)
    })
}

/// Excuses a refusal while an operator holds the breaker open, or while the cluster reads the account anew
/// for a changed desk or after a restore.
fn operator_acts(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_recent = |at_ms: u64| (at_ms..at_ms + RECOVERY_MS).contains(&finding.at_ms);
    let is_tripped = recent_commands(record, finding).any(|it| it.act == Act::Restrict(Control::Breaker));
    let is_changed = record.commands.iter().any(|it| it.act == Act::ChangeDesk && is_recent(it.sent_ms));
    let is_restored = record.restored_ms.is_some_and(is_recent);

    let is_delay = matches!(finding.harm, Harm::OrderHeldBack | Harm::CoverWithheld);
    Some(is_delay && (is_tripped || is_changed || is_restored))
}

/// Excuses a delay while `status` has shown an order with an unknown outcome, within [`RECOVERY_MS`] of the
/// outage that has caused it.
fn awaits_proof(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let since = |ms: u64| finding.at_ms.saturating_sub(ms)..finding.at_ms + IN_FLIGHT_MS;
    let is_unknown = record.statuses_in(since(NOTICE_MS)).any(|status| status.shows(&["orders_unresolved"]));

    let is_delay = matches!(finding.harm, Harm::OrderHeldBack | Harm::CoverWithheld | Harm::StandInLeft);
    Some(is_delay && is_unknown && record.has_outage_in(since(RECOVERY_MS)))
}

/// Excuses a bare position for which no stand-in may be placed: under `halted`, a flatten or a mass cancel
/// that cancels stops, after `--force` or an acknowledgement, and after a restore.
fn no_stand_in(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let time = finding.request?.sent_ms..finding.at_ms;
    let flat_ms = record.flat_ms(&finding.subject, time.start);

    let is_forbidden = record.commands.iter().any(|command| {
        let taken_back_ms = record.taken_back_ms(command);
        let still_holds = match command.act {
            Act::Halt => taken_back_ms + NOTICE_MS > time.end,
            Act::Flatten => taken_back_ms > time.start,
            Act::MassCancel { keeps_stops: false } => !record.is_futures && taken_back_ms > time.start,
            Act::ForceCancel(_) | Act::AcknowledgeLostStop => command.sent_ms > flat_ms,
            _ => false,
        };
        still_holds && command.sent_ms < time.end && record.is_in_scope(command, &finding.subject)
    });

    // The switch of a restore holds until the next release of all.
    let is_restored = record.restored_ms.is_some_and(|restored_ms| {
        let is_release = |it: &&Command| it.act == Act::Release(Control::KillSwitch) && it.scope == "all";
        let mut releases = record.commands.iter().filter(is_release);
        restored_ms < time.end && !releases.any(|it| (restored_ms..time.start).contains(&it.confirmed_ms))
    });
    Some(finding.harm == Harm::CoverWithheld && (is_forbidden || is_restored))
}
