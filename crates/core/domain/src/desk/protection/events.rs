//! The events that protection follows, and the records that each one changes.

use std::collections::BTreeSet;

use super::{allowance, doubts, failed_exits, fills, incidents, oversold, owed_stops, stop_habits, watches};
use crate::desk::DeskMut;
use crate::orders::command::StopDecision;
use crate::orders::{Intent, Order, OrderId, Reason};
use crate::trading::incident::IgnoredPrice;
use crate::trading::protection::StopEnd;
use crate::trading::{Configuration, Overlap, PositionKey};
use crate::{Key, LeaseName};

/// Change elsewhere in the desk that can concern the stops or the exits of a position.
pub(crate) enum Event<'a> {
    /// The checks have refused a new order.
    Refused {
        intent: &'a Intent,
        overlap: Overlap,
        reasons: &'a [Reason],
    },
    /// An order is about to be authorised. Its message does not count yet.
    Authorizing(&'a Order),
    /// An order, or one leg of a list, is authorised and stored.
    Authorized(OrderId),
    /// A bot's request has added an order or a whole list, and has replaced no standing stop.
    Added(OrderId),
    /// The holder of a lease is about to cancel an order. Once it has its cancel, a stop no longer shows
    /// whether it gave cover.
    BotCancels {
        order: &'a Order,
        lease: &'a LeaseName,
    },
    /// The checks have refused a bot's cancel.
    CancelRefused {
        order: &'a Order,
        reasons: &'a [Reason],
    },
    /// A bot is about to replace a standing stop.
    BotReplacesStop {
        stop: &'a Order,
        successor: &'a Intent,
    },
    /// An authorised order gets a cancel, which is not stored yet. `is_first`: it has no firm one so far.
    Canceling {
        order: &'a Order,
        end: StopEnd,
        is_first: bool,
    },
    /// An operator's cancel is stored.
    CancelForced(OrderId),
    /// The new version of an order is stored, and its fills are booked.
    OrderChanged {
        before: Option<&'a Order>,
        order: &'a Order,
    },
    /// The venue has refused the order of a stop at its trigger.
    TriggerFailed(OrderId),
    /// A position or one of its orders may have changed.
    PositionChanged(&'a PositionKey),
    /// A bot has reported a price that the exchange's refutes.
    PriceIgnored {
        position: &'a PositionKey,
        price: IgnoredPrice,
    },
    /// Another strategy has adopted a restored stop that this position relied on.
    RestoredStopTaken(&'a PositionKey),
    /// The cluster will not put back a stop that it has lifted for a sale.
    LiftAbandoned(&'a PositionKey),
    /// An operator accepts that a position has lost its stop.
    LossAcknowledged(&'a PositionKey),
    /// The leader has decided which stop of the cluster a position needs.
    Decided(&'a PositionKey, StopDecision),
    /// The leader makes an attempt to place the stop that a position is owed.
    PlacingStandIn(&'a PositionKey),
    /// A command may have engaged a switch, set a mode, opened a breaker or blocked trading.
    ControlsChanged,
    MassCancelBegun,
    /// The log has lost its end, by a restore or a recovery.
    Recovering,
    /// An operator has released the kill switch that followed.
    Recovered,
    /// These leases have another holder, or none.
    BotsEnded(&'a BTreeSet<Key>),
    /// They have expired, or their holders have released them after a failure. The holders can have been dead
    /// for `silent_ms` by then.
    BotsFailed {
        leases: &'a BTreeSet<Key>,
        silent_ms: u64,
    },
    /// The exchange port has refused a read of the bot that holds this lease.
    BotHeldBack(&'a LeaseName),
    /// An operator has lowered a position: by giving it unassigned trades, or by a plain adjustment.
    PositionLowered {
        position: &'a PositionKey,
        is_assignment: bool,
    },
    /// An operator has given trades of this unassigned position to a strategy, or to the holdings.
    Assigned(&'a PositionKey),
    /// The desk has changed, and this was its configuration before.
    Reconfigured(&'a Configuration),
    /// The feature level has reached [`level::PROTECTION`](crate::level::PROTECTION).
    Enabled,
    /// It has reached [`level::SAFE_DEFAULTS`](crate::level::SAFE_DEFAULTS).
    MadeDefault,
}

/// Follows an event.
pub(crate) fn on(desk: &mut DeskMut<'_>, event: Event<'_>) {
    match event {
        // An exit that fails with a safety stop beside it is sent again alone.
        Event::Refused { intent, .. } if intent.is_in_safety_list() => {}
        Event::Refused { intent, overlap, reasons } => {
            failed_exits::note_refusal(desk, intent, overlap, reasons);
            incidents::note_refused_exit(desk, intent, overlap, reasons);
            incidents::note_excess_sale(desk, intent, reasons);
            owed_stops::note_refused_order(desk, intent, overlap, reasons);
        }
        Event::Authorizing(order) => allowance::use_allowance(desk, order),
        Event::Authorized(order) => {
            incidents::note_authorized(desk, order);
            owed_stops::note_authorized(desk, order);
        }
        Event::Added(order) => allowance::use_pass(desk, order),

        Event::BotCancels { order, lease } => allowance::grant_pass(desk, order, lease),
        Event::CancelRefused { order, reasons } => owed_stops::note_refused_cancel(desk, order, reasons),
        Event::BotReplacesStop { stop, successor } => {
            // A stop that gives way to a sale is canceled without a next stop, which the bot may place
            // later.
            if allowance::places_stop(desk.view(), successor) {
                allowance::end_pass(desk, stop);
            } else {
                allowance::grant_pass(desk, stop, &successor.lease);
            }
        }
        Event::Canceling { order, end, is_first } => {
            if end == StopEnd::ByCluster {
                incidents::note_canceled_stop(desk, order);
            }
            if is_first {
                watches::note_ended_order(desk, order, end);
            }
            owed_stops::note_cancel(desk, order, end);
        }
        Event::CancelForced(order) => watches::note_forced_cancel(desk, order),

        Event::OrderChanged { before, order } => {
            fills::count_entered(desk, before, order);
            stop_habits::note_stop(desk, order);
            let Some(before) = before else { return };
            doubts::note_fills(desk, before, order);
            fills::follow_sale(desk, before, order);
            owed_stops::note_fills(desk, before, order);

            // An order that was closed before has been judged then.
            let is_sent_again = super::is_in_safety_list(order) && !order.venue.is_alive();
            if before.end_at_venue().is_none()
                && !is_sent_again
                && desk.view().is_under_protection(order.account())
            {
                watches::note_closed_order(desk, order);
                failed_exits::note_outcome(desk, before, order);
                owed_stops::note_unsent_order(desk, order);
                owed_stops::note_failed_stop(desk, order);
                owed_stops::note_canceled_resized_stop(desk, order);
                owed_stops::note_canceled_exit(desk, order);
            }
        }
        Event::TriggerFailed(order) => incidents::note_failed_stop(desk, order),
        Event::PositionChanged(position) => {
            doubts::follow_position(desk, position);
            oversold::follow_position(desk, position);
            stop_habits::follow_position(desk, position);
            incidents::note_position(desk, position);
            watches::follow_watches(desk, position);
            owed_stops::review(desk, position);
        }
        Event::PriceIgnored { position, price } => {
            incidents::change_incidents(desk, position.clone(), |record| record.ignored_price = Some(price));
        }

        Event::RestoredStopTaken(position) => watches::note_stop_not_moved(desk, position),
        Event::LiftAbandoned(position) => watches::note_abandoned_lift(desk, position),
        Event::LossAcknowledged(position) => {
            watches::note_acknowledgement(desk, position);
            owed_stops::review(desk, position);
        }
        Event::Decided(position, StopDecision { terms }) => owed_stops::note_decision(desk, position, terms),
        Event::PlacingStandIn(position) => owed_stops::count_attempt(desk, position),
        Event::ControlsChanged => owed_stops::note_obstacles(desk),
        Event::MassCancelBegun => owed_stops::review_all(desk),
        Event::Recovering => owed_stops::forget_all(desk),
        Event::Recovered => {
            watches::note_recovered(desk);
            owed_stops::note_recovered(desk);
        }
        Event::BotsEnded(leases) => watches::note_ended_bots(desk, leases),
        Event::BotsFailed { leases, silent_ms } => owed_stops::note_failed_bots(desk, leases, silent_ms),
        Event::BotHeldBack(lease) => owed_stops::note_held_back_bot(desk, lease),
        Event::PositionLowered { position, is_assignment } => {
            if desk.risk().sells_only_own_coins(position) {
                oversold::note_lowered(desk, position, is_assignment);
                watches::note_lowered(desk, position);
            }
        }
        Event::Assigned(source) => owed_stops::note_assigned(desk, source),
        Event::Reconfigured(before) => {
            let moved = owed_stops::moved_before_their_stop(desk.view());
            watches::follow_all_watches(desk);
            watches::note_departed_strategies(desk, before);
            owed_stops::note_moved_positions(desk, &moved);
            owed_stops::review_all(desk);
        }
        Event::Enabled => fills::write_off_earlier_fees(desk),
        Event::MadeDefault => {
            desk.trading.count_earlier_sales_by_hand(desk.clock.serial);
            for key in Vec::from_iter(desk.trading.protection.doubts.keys().cloned()) {
                doubts::follow_position(desk, &key);
            }
            stop_habits::note_resting_stops(desk);
        }
    }
}
