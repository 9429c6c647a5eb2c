//! Excuses for an order, a cancel or a control that no command in force has asked for.

use std::ops::Range;

use rust_decimal::Decimal;

use crate::judge::protection::record::{Act, Answer, NEVER, Order, Purpose, Record, Trade};
use crate::judge::protection::{Finding, Harm, IN_FLIGHT_MS, RECOVERY_MS};

/// Excuses a stop that the cluster placed for a bare position. Since the position was opened, a flatten on
/// Spot must have taken its stop, or its bot must have been kept from placing one. A bot that has stated a
/// price has asked for it, and for its moves.
pub(super) fn stand_in(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order.filter(|order| order.is_stop)?;
    let needed_ms = last_need_ms(record, stop);

    // A sale by hand has not closed the position if it was one of the holdings.
    let flat_ms = record.flat_ms(&stop.strategy, needed_ms);
    let is_only_doubt = !record.doubt_at(&stop.strategy, flat_ms).is_zero();
    let time = if is_only_doubt { record.flat_ms(&stop.strategy, flat_ms) } else { flat_ms }..needed_ms;

    let has_cause = was_flattened(record, &stop.strategy, &time)
        || was_refused(record, &stop.strategy, &time)
        || was_obstructed(record, stop, &time);

    // A stop with an unconfirmed cancel can go at any moment. A second futures stop cannot sell too much.
    let has_doubtful_stop = record.stops().any(|other| {
        let is_open = (other.placed_ms..other.closed_ms).contains(&stop.placed_ms);
        let is_canceled = record.cancel_by_bot(other).is_some_and(|cancel| cancel.sent_ms < stop.placed_ms);
        other.strategy == stop.strategy && is_open && is_canceled
    });
    let lacks_stop = record.may_need(stop, needed_ms - 1) || (record.is_futures && has_doubtful_stop);

    let has_view = record.views.iter().any(|view| view.strategy == stop.strategy && view.sent_ms < needed_ms);
    let is_open = record.position(&stop.strategy, needed_ms - 1).abs() > record.dust;

    Some(finding.harm == Harm::LateOrder && (has_cause && lacks_stop || has_view && (lacks_stop || is_open)))
}

/// Returns the time at which a stand-in must have been needed: when it was placed, or when an exit closed its
/// position while it was in flight. Only a futures stop may cross an exit, because it cannot sell too much.
fn last_need_ms(record: &Record, stop: &Order) -> u64 {
    let closed_ms = record.flat_ms(&stop.strategy, stop.placed_ms);
    let is_flat = record.position(&stop.strategy, stop.placed_ms).abs() <= record.dust;
    let has_crossed = is_flat && closed_ms > 0 && stop.placed_ms <= closed_ms + IN_FLIGHT_MS;

    if record.is_futures && has_crossed { closed_ms } else { stop.placed_ms }
}

/// Returns whether a flatten on Spot was in force at some moment of `time`.
fn was_flattened(record: &Record, strategy: &str, time: &Range<u64>) -> bool {
    !record.is_futures && record.commands_in(strategy, time.clone()).any(|it| it.act == Act::Flatten)
}

/// Returns whether a request about a stop or an exit has failed in `time`.
fn was_refused(record: &Record, strategy: &str, time: &Range<u64>) -> bool {
    record.requests.iter().any(|request| {
        let is_entry = matches!(request.places, Some((Purpose::Entry, _)));
        let has_failed = record.has_failed(request) || request.answer == Answer::Unknown;
        request.strategy == strategy && !is_entry && time.contains(&request.sent_ms) && has_failed
    })
}

/// Returns whether an obstacle came between `stop` and an entry or a cancel in `time`, after which the bot
/// was to place its next stop: a control, an outage, a sale by hand, or the end of its lease or its strategy.
fn was_obstructed(record: &Record, stop: &Order, time: &Range<u64>) -> bool {
    let is_entry =
        |trade: &&Trade| trade.strategy == stop.strategy && trade.quantity * stop.quantity < Decimal::ZERO;
    let entries = record.trades.iter().filter(is_entry).map(|trade| trade.at_ms);
    let own_stops = record.stops().filter(|other| other.strategy == stop.strategy);
    let cancels = own_stops.filter_map(|other| record.cancel_by_bot(other)).map(|cancel| cancel.sent_ms);

    entries.chain(cancels).filter(|at_ms| time.contains(at_ms)).any(|at_ms| {
        let mut commands = record.commands_in(&stop.strategy, at_ms..time.end);

        // The cluster takes a while to recover from an outage.
        commands.any(|command| command.act.control().is_some())
            || record.has_outage_in(at_ms.saturating_sub(RECOVERY_MS)..time.end)
            || has_lease_lapsed(record, &stop.strategy, at_ms..time.end + IN_FLIGHT_MS)
            || !record.leases.iter().any(|(holder, held)| *holder == stop.strategy && held.contains(&at_ms))
            || record
                .sale_by_hand_of(&stop.strategy)
                .is_some_and(|it| it.sold_ms < time.end && at_ms < it.assigned_ms())
            || record.was_removed(&stop.strategy, at_ms..time.end)
    })
}

/// Returns whether a grant or a renewal has ended in `time`, and the bot had not certainly renewed it.
fn has_lease_lapsed(record: &Record, strategy: &str, time: Range<u64>) -> bool {
    let held = || record.leases.iter().filter(|(holder, _)| holder == strategy).map(|(_, held)| held);
    let is_renewed = |end_ms: u64| held().any(|next| next.start + IN_FLIGHT_MS < end_ms && next.end > end_ms);
    held().any(|last| time.contains(&last.end) && !is_renewed(last.end))
}

/// Excuses the cancel of a stop that the cluster had placed, if that left no position bare. After a restore
/// it cannot tell its own stops from those of a bot, and cancels each that has outlived its position.
pub(super) fn surplus_stand_in(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let stop = finding.order.filter(|order| order.is_stop)?;
    let is_restored =
        record.restored_ms.is_some_and(|at_ms| (stop.placed_ms..stop.closed_ms).contains(&at_ms));
    let is_left = is_restored && record.flat_ms(&stop.strategy, stop.closed_ms) > stop.placed_ms;

    // A stop that the market has passed goes once a later one covers its position.
    let leaves_cover = record
        .bare_after(stop)
        .is_none_or(|bare| bare.end <= stop.closed_ms && !record.is_bare(&stop.strategy, stop.closed_ms));

    // A stand-in can copy the terms of a request that got no answer. Only the log then tells the two apart.
    let is_surplus = (record.is_of_cluster(stop) || stop.is_logged_as_own || is_left) && leaves_cover;
    Some(finding.harm == Harm::LateCancel && (is_surplus || has_made_room(record, stop)))
}

/// Returns whether a Spot stop-limit that the market had passed gave its coins to another stop or to an exit,
/// after its bot was kept from moving it. A sale by hand at that moment may have closed the position.
fn has_made_room(record: &Record, stop: &Order) -> bool {
    let before = record.flat_ms(&stop.strategy, stop.closed_ms)..stop.closed_ms;
    let has_cause = was_refused(record, &stop.strategy, &before) || was_obstructed(record, stop, &before);

    let after = stop.closed_ms..stop.closed_ms + RECOVERY_MS;
    let has_successor = record.orders.iter().any(|next| {
        next.strategy == stop.strategy && next.quantity < Decimal::ZERO && after.contains(&next.placed_ms)
    });
    let sale = record.sale_by_hand_of(&stop.strategy);
    let is_overtaken = sale.is_some_and(|sale| sale.sold_ms.abs_diff(stop.closed_ms) <= IN_FLIGHT_MS);
    !record.is_futures && stop.triggered_ms < stop.closed_ms && has_cause && (has_successor || is_overtaken)
}

/// Excuses a control that returned if its release followed a command that no node had confirmed. That command
/// may have run after the release.
pub(super) fn delayed_switch(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let release = finding.command?;
    let is_delayed = record.commands.iter().chain(&record.refused_commands).any(|command| {
        command.confirmed_ms == NEVER
            && record.releases(command).any(|later| later.sent_ms == release.sent_ms)
    });
    Some(finding.harm == Harm::ControlReturned && is_delayed)
}

/// Excuses a control that returned if a restore lies between its release and the finding.
pub(super) fn restored_control(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let is_across = (finding.command?.sent_ms..finding.at_ms).contains(&record.restored_ms?);
    Some(finding.harm == Harm::ControlReturned && is_across)
}

/// Excuses a cancel after the release of a mass cancel or flatten that covered the order, if an outage has
/// delayed it and it left no position unprotected.
pub(super) fn pending_cancel(record: &Record, finding: &Finding<'_>) -> Option<bool> {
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

/// Excuses a cancel by a dead-man switch, unless the bot certainly held its lease at that time.
pub(super) fn lost_lease(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    // A cancel that was authorised before the bot returned can still be on its way.
    let mut leases = record.leases.iter().filter(|(strategy, _)| *strategy == finding.subject);
    let is_held =
        leases.any(|(_, time)| (time.start + IN_FLIGHT_MS..time.end - IN_FLIGHT_MS).contains(&finding.at_ms));

    // An outage can keep that cancel from the exchange for longer.
    let is_delayed = record.outages.iter().any(|outage| {
        (outage.start..outage.end + RECOVERY_MS).contains(&finding.at_ms)
            && has_lease_lapsed(record, &finding.subject, outage.start..finding.at_ms)
            && finding.order.is_some_and(|order| order.placed_ms < outage.start && !order.is_stop)
    });
    Some(finding.harm == Harm::LateCancel && record.has_dead_man_switch && (!is_held || is_delayed))
}

/// Excuses the cancel of an order that `tenure stop` has covered, if it left no position bare. Only an outage
/// can delay it beyond the end of the command.
pub(super) fn stopped_entry(record: &Record, finding: &Finding<'_>) -> Option<bool> {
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
