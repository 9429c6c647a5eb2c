//! Decides about the cancel of an order, and about its repetition. That depends on who asks:
//!
//! | authority | may cancel |
//! |---|---|
//! | an operator | any order |
//! | the cluster | the orders of a mass cancel, a lost lease or a suspension, but none that these keep |
//! | a bot | those under its lease but a safety stop, unless the mode is `halted` or it [must keep it][keep] |
//!
//! A cancel can fail, and reach the exchange minutes later. So while a protected position depends on a stop,
//! its bot's cancel must pass the check at every repetition, whether the bot or the cluster makes it. A kill
//! switch's cancel of such a stop is taken back when the switch is released.
//!
//! [keep]: protection::reasons_to_keep_stop

use super::authorization;
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView, kill_switch, order_store};
use crate::orders::command::{Authority, Cancel, OrderAnswer};
use crate::orders::order::Sender;
use crate::orders::reason::Field;
use crate::orders::table::Row;
use crate::orders::{Order, OrderId, OrderRequest, Reason, Status, TermAndTime};
use crate::trading::protection::StopEnd;
use crate::trading::{CheckContext, CheckedCancel};
use crate::{Answer, Refusal};

/// Decision about the cancel of an order that is still open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CancelRepetition {
    /// The cluster repeats it until the order is closed.
    Unconditional,
    /// The cluster repeats it under the lease of the bot, which can place the next stop.
    ForBot(Authority),
    /// The stop stays until its bot could replace it. After an operator's acknowledgement the bot must ask
    /// again.
    Deferred,
}

/// Authorises the cancel of an order, or withdraws it if it is held. `by` is the authority: a bot's
/// lease, an operator, or the cluster itself.
pub(crate) fn cancel_order(desk: &mut DeskMut<'_>, cancel: Cancel) -> Result<Answer, Refusal> {
    let Cancel { order: id, sender, by, wall_ms } = cancel;
    let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;

    // An operator's attempt is audited even if it is refused below.
    if let Authority::Operator(audit) = &by {
        desk.audit((**audit).clone())?;
    }

    let Some(order) = desk.orders.get(id).cloned() else {
        return Ok(Answer::order_refused(vec![Reason::Unknown(Field::Order)]));
    };

    let mut reasons = reasons_against_cancel(desk.view(), desk.present(), &order, sender, &by, wall_ms);
    reasons.extend(order.status_after(OrderRequest::Cancel, desk.present()).err());
    if !reasons.is_empty() {
        if matches!(by, Authority::Lease { .. }) {
            protection::on(desk, Event::CancelRefused { order: &order, reasons: &reasons });
        }
        return Ok(Answer::order_refused(reasons));
    }

    let signing = desk.view().signing(&order, wall_ms);
    desk.learn_wall_time(wall_ms);
    let end = match by {
        Authority::Lease { .. } => StopEnd::ByBot,
        Authority::Operator(_) => StopEnd::ByOperator,
        Authority::Cluster => StopEnd::ByCluster,
    };

    if let Authority::Lease { lease, .. } = &by {
        protection::on(desk, Event::BotCancels { order: &order, lease });
    }
    let is_withdrawn = cancel_with_other_leg(desk, (*order).clone(), end);
    if is_withdrawn {
        return Ok(Answer::Order(Box::new(OrderAnswer::Withdrawn { order: id })));
    }

    // Only a bot's cancel counts towards the message rates. An operator's cancel is marked as forced, so that
    // its repetitions never wait for a new stop.
    match by {
        Authority::Lease { .. } => authorization::count_messages(desk, &order, 1),
        Authority::Operator(_) => protection::on(desk, Event::CancelForced(id)),
        Authority::Cluster => {}
    }
    Ok(Answer::Order(Box::new(OrderAnswer::Canceling { order: id, attempt: desk.clock.serial, signing })))
}

/// Returns the reasons against a cancel. An operator needs no lease, so that the orders of a halted desk
/// can still be canceled.
fn reasons_against_cancel(
    desk: DeskView<'_>,
    present: TermAndTime,
    order: &Order,
    sender: Sender,
    by: &Authority,
    wall_ms: i64,
) -> Vec<Reason> {
    let (name, token) = match by {
        Authority::Lease { .. } if order.is_closing && protection::is_safety_stop(order) => {
            return vec![Reason::NotPermitted(Field::Order)];
        }
        Authority::Lease { lease, token } => (lease, token),
        Authority::Cluster if !is_for_cluster_to_cancel(desk, order) => {
            return vec![Reason::NotPermitted(Field::Order)];
        }
        Authority::Cluster | Authority::Operator(_) => return Vec::new(),
    };

    let lease = desk.lease_of(name);
    let request = CheckContext::new(present, sender, lease.as_ref(), wall_ms);

    let reasons = if order.is_restored() {
        // Its strategy is unknown, so the lease of any strategy on its account serves.
        desk.risk().cancel_restored(order.account(), name, *token, &request)
    } else if let Some(intent) = desk.intent_of(order) {
        let cancel = CheckedCancel { order: &intent, lease: name, token: *token };
        desk.risk().cancel(&cancel, &request).err().unwrap_or_default()
    } else {
        // An order that was placed by hand belongs to no strategy, so no lease covers it.
        vec![Reason::NotPermitted(Field::Order)]
    };

    // A permitted cancel is still refused if the position would be left without its stop.
    if reasons.is_empty() { protection::reasons_to_keep_stop(desk, order, name, &request) } else { reasons }
}

fn is_for_cluster_to_cancel(desk: DeskView<'_>, order: &Order) -> bool {
    desk.is_in_mass_cancel(order)
        || kill_switch::is_abandoned(desk, order)
        || kill_switch::is_suspended_entry(desk, order)
}

/// Cancels an order whose status allows it, and the other leg of its list unless that is closed. Returns
/// whether the order was held, and is withdrawn. `end` is recorded if a position loses its stop by that.
///
/// The venue cancels a whole list for either leg. But the named leg may just have expired, and the cancel
/// fail for that. So the other leg gets the cancel too, which is repeated until that leg is closed.
pub(super) fn cancel_with_other_leg(desk: &mut DeskMut<'_>, order: Order, end: StopEnd) -> bool {
    let other_leg = desk.view().other_leg(&order).or_else(|| desk.view().stop_of_adopted_target(&order));
    let other_leg = other_leg.map(|row| (**row).clone());
    let is_withdrawn = order.status_after(OrderRequest::Cancel, desk.present()) == Ok(Status::Denied);

    for mut leg in std::iter::once(order).chain(other_leg) {
        let is_first = !desk.view().has_firm_cancel(&leg);
        // This fails for a closed leg.
        let Ok(status) = leg.cancel(desk.clock.serial, desk.present()) else { continue };

        // A withdrawn order (`Denied`) never reached the venue, so no position loses a stop by it.
        if status != Status::Denied {
            protection::on(desk, Event::Canceling { order: &leg, end, is_first });
        }
        order_store::put_order(desk, leg);
    }
    is_withdrawn
}

/// Returns whether, and under which authority, the cancel of an open order is repeated now.
pub fn cancel_repetition(desk: DeskView<'_>, order: &Order, present: TermAndTime) -> CancelRepetition {
    if !protection::awaits_successor(desk, order) || kill_switch::is_abandoned(desk, order) {
        return CancelRepetition::Unconditional;
    }

    if awaits_own_replacement(desk, order) || protection::is_acknowledged_since_cancel(desk, order) {
        return CancelRepetition::Deferred;
    }

    // A restored stop has no strategy, so any lease on its account can be the one.
    let wall_ms = desk.clock.wall_ms().unwrap_or_default();
    for strategy in desk.trading.configuration.strategies() {
        let Some(lease) = desk.lease_of(&strategy.lease) else { continue };

        let by = Authority::Lease { lease: strategy.lease.clone(), token: lease.token };
        if reasons_against_cancel(desk, present, order, Sender::Cluster, &by, wall_ms).is_empty() {
            return CancelRepetition::ForBot(by);
        }
    }
    CancelRepetition::Deferred
}

/// Returns whether the cancel of a stop is part of a replacement that the venue has not shown. Only the node
/// that has sent the cancel would send the new order, so a repetition could only take the stop away.
fn awaits_own_replacement(desk: DeskView<'_>, stop: &Order) -> bool {
    // A replacement and its cancel are authorised under one serial.
    let mut replacements = stop.cancels.iter().filter_map(|cancel| desk.orders.get(OrderId(*cancel)));
    replacements.any(|replacement| replacement.end_at_venue().is_none() && !replacement.venue.is_alive())
}

/// Takes back the cancels of the stops among the open orders of a released mass cancel. The other cancels
/// that it has sent go on: bots have seen them as pending, and count those orders as gone.
pub(crate) fn spare_stops(desk: &mut DeskMut<'_>, orders: impl Iterator<Item = OrderId>) {
    let is_spared = |order: &&Row| {
        let is_by_cluster =
            matches!(protection::position_losing_stop(desk.view(), order), Some((_, StopEnd::ByCluster)));
        // The release can come before the mass cancel has reached a stop.
        order.cancels.is_empty() || is_by_cluster && !kill_switch::is_abandoned(desk.view(), order)
    };
    let spared = orders.filter_map(|id| desk.orders.get(id)).filter(is_spared).map(|order| order.id);

    for order in Vec::from_iter(spared) {
        order_store::take_back_cancels(desk, order);
    }
}
