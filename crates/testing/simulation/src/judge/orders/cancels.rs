//! Checks the cancels that the cluster makes by itself on the gateway account.
//!
//! A mass cancel that is reported as finished has left no order of its scope at the exchange. Once the faults
//! have ended, a mass cancel and a lost lease close every order that can be canceled. No other order is
//! canceled without a request. A *serial* is the sequence number of a command in the log.

use std::collections::BTreeMap;

use super::authorization::{covers, order_names};
use super::record::{CallOutcome, Ledger, Listing, MassCancel, OrderView, Record, VenueOrder};
use super::{DeskConfiguration, Gateway, OrderRule, OrderViolation};
use crate::judge::history::serial_of_token;

/// Returns the orders that the cluster left open although it had to cancel them, or canceled without a cause.
pub(super) fn examine(record: &Record, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let Some(gateway) = &desk.gateway else { return Vec::new() };
    let orders = record.orders();

    let mut violations = abandoned(&record.ledger, &orders, gateway);
    for mass_cancel in &record.mass_cancels {
        violations.extend(open_when_finished(mass_cancel, &record.ledger, &orders, desk, gateway));
    }

    for entered in cancelable(&record.after_last_mass_cancel, gateway).filter(|entered| entered.is_open()) {
        violations.push(left_open(entered, "a mass cancel of all orders"));
    }

    for (order, serial) in unrequested(record, &orders, desk) {
        if !may_have_lost_lease(&orders, order, serial, gateway) {
            let detail = format!("canceled at serial {serial} without a request, mass cancel or lost lease");
            violations.push(OrderViolation::new(
                OrderRule::CanceledWithoutReason,
                &order.client_order_id,
                detail,
            ));
        }
    }
    violations
}

/// Returns the number of cancels that only a lost lease explains.
pub(super) fn after_lease_loss(record: &Record, desk: &DeskConfiguration) -> usize {
    unrequested(record, &record.orders(), desk).len()
}

/// Returns the orders whose first cancel came neither from a trader nor from a mass cancel, each with the
/// serial of that cancel.
fn unrequested<'a>(
    record: &Record,
    orders: &'a Listing,
    desk: &DeskConfiguration,
) -> Vec<(&'a OrderView, u64)> {
    let mut unrequested = Vec::new();
    for (id, &serial) in &record.first_cancels {
        let Some(order) = orders.get(id) else { continue };
        let is_of_gateway = desk.gateway.as_ref().is_some_and(|gateway| gateway.account == order.account);

        // The cancel of one leg of an OCO list cancels the other leg too.
        let other_leg =
            record.other_leg(&order.key).and_then(|key| orders.values().find(|other| other.key == key));
        let by_trader = [order].into_iter().chain(other_leg).any(|leg| may_be_requested(record, leg, serial));
        let by_mass_cancel =
            record.mass_cancels.iter().any(|mass_cancel| may_cover(mass_cancel, order, serial, desk));

        if is_of_gateway && !order.is_of_cluster() && !by_trader && !by_mass_cancel {
            unrequested.push((order, serial));
        }
    }
    unrequested
}

/// Returns the orders that are open at the end although their strategy has `cancel_after_lease_loss_ms`. No
/// trader runs then. A stop may stay, with the target of its list.
pub(super) fn abandoned(ledger: &Ledger, orders: &Listing, gateway: &Gateway) -> Vec<OrderViolation> {
    let is_stop = |order: &OrderView| order.order_type.starts_with("STOP_LOSS");

    let mut violations = Vec::new();
    for (entered, order) in at_the_exchange(ledger, orders, gateway) {
        let is_guarded = gateway.guarded_strategy.as_ref() == Some(&order.strategy);
        let other_leg = order.other_leg_id.and_then(|id| orders.get(&id));
        if is_guarded && entered.is_open() && !is_stop(order) && !other_leg.is_some_and(is_stop) {
            violations.push(left_open(entered, "its strategy has lost the lease"));
        }
    }
    violations
}

/// Returns the orders of a mass cancel that were open at the exchange after a node had reported all as
/// closed.
fn open_when_finished(
    mass_cancel: &MassCancel,
    ledger: &Ledger,
    orders: &Listing,
    desk: &DeskConfiguration,
    gateway: &Gateway,
) -> Vec<OrderViolation> {
    let MassCancel { subject, engaged: Some(engaged), finished_ms: Some(finished_ms), .. } = mass_cancel
    else {
        return Vec::new();
    };

    let mut violations = Vec::new();
    for (entered, order) in at_the_exchange(ledger, orders, gateway) {
        let is_older = order.authorized_serial.is_some_and(|serial| serial < *engaged);
        // The ledger has only the final state. An order that changed after the report was open until then.
        let was_open = entered.is_open() || entered.updated_ms > *finished_ms;
        if is_older && was_open && covers(subject, &order_names(order), desk) {
            let after = format!("the mass cancel of {subject:?} had finished at {finished_ms}");
            violations.push(left_open(entered, &after));
        }
    }
    violations
}

/// Whether a trader may have made the cancel, alone or as a part of a replacement.
fn may_be_requested(record: &Record, order: &OrderView, serial: u64) -> bool {
    let name = &order.client_order_id;

    let mut cancels = record.cancels.iter().filter(|cancel| cancel.client_order_id == *name);
    let may_be_canceled = cancels
        .any(|cancel| matches!(cancel.got, CallOutcome::Unknown) || cancel.got.answer() == Some(&serial));

    let mut replacements = record.asked.iter().filter(|request| request.replaces.as_ref() == Some(name));
    let may_be_replaced =
        replacements.any(|request| matches!(request.got, CallOutcome::Unknown | CallOutcome::Answer { .. }));

    may_be_canceled || may_be_replaced
}

/// Whether the mass cancel may have been in force for `order` at `serial`.
fn may_cover(mass_cancel: &MassCancel, order: &OrderView, serial: u64, desk: &DeskConfiguration) -> bool {
    // An unacknowledged one may have run at any time: a node without a quorum keeps it and proposes it later.
    let may_be_engaged = mass_cancel.engaged.is_none_or(|engaged| {
        engaged < serial && mass_cancel.released.is_none_or(|released| serial < released)
    });
    may_be_engaged && covers(&mass_cancel.subject, &order_names(order), desk)
}

/// Whether the loss of its lease may explain that `order` was canceled at `serial`.
fn may_have_lost_lease(orders: &Listing, order: &OrderView, serial: u64, gateway: &Gateway) -> bool {
    // A token that was granted before the cancel, and still had an order authorised after it, was valid in
    // between.
    let proves_holder = |other: &OrderView| {
        other.lease == order.lease
            && !other.is_of_cluster()
            && serial_of_token(other.token) < serial
            && other.authorized_serial.is_some_and(|authorized| serial < authorized)
    };
    gateway.guarded_strategy.as_ref() == Some(&order.strategy) && !orders.values().any(proves_holder)
}

/// Returns each order that can be canceled, as the exchange and as the log have it.
fn at_the_exchange<'a>(
    ledger: &'a Ledger,
    orders: &'a Listing,
    gateway: &'a Gateway,
) -> impl Iterator<Item = (&'a VenueOrder, &'a OrderView)> {
    let by_name: BTreeMap<&str, &OrderView> =
        orders.values().map(|order| (order.client_order_id.as_str(), order)).collect();
    cancelable(&ledger.orders, gateway)
        .filter_map(move |entered| Some((entered, *by_name.get(entered.client_order_id.as_str())?)))
}

/// Returns the orders of the gateway account, except those in the symbol whose cancels always fail.
fn cancelable<'a>(orders: &'a [VenueOrder], gateway: &'a Gateway) -> impl Iterator<Item = &'a VenueOrder> {
    orders.iter().filter(|entered| {
        entered.account == gateway.account && gateway.stuck_symbol.as_ref() != Some(&entered.symbol)
    })
}

fn left_open(entered: &VenueOrder, after: &str) -> OrderViolation {
    let detail = format!("it was open at the exchange after {after}: {entered:?}");
    OrderViolation::new(OrderRule::LeftOpen, &entered.client_order_id, detail)
}
