//! Applies the [`Amendment`] of an order. It is checked like a new order of that size, beside which the
//! present size does not count.

use super::authorization;
use crate::desk::{DeskMut, DeskView, order_store, protection};
use crate::orders::amendment::{Amendment, Size};
use crate::orders::command::{Amend, OrderAnswer};
use crate::orders::order::Sender;
use crate::orders::reason::{Fault, Field};
use crate::orders::{Authorization, Intent, Order, OrderType, Reason, Status, TermAndTime};
use crate::trading::check::Checked;
use crate::trading::venue::Valuation;
use crate::trading::{CheckContext, Market, Total, Waivers};
use crate::{Answer, Refusal};

/// Authorises an amendment, and answers with the data to sign its request. The order keeps its present
/// size until the venue reports the outcome.
pub(crate) fn amend_order(desk: &mut DeskMut<'_>, amend: Amend) -> Result<Answer, Refusal> {
    let Amend { order: id, account, quantity, price, lease, token, wall_ms } = amend;
    let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
    let Some(row) = desk.orders.get(id).filter(|row| *row.account() == account) else {
        return Ok(Answer::order_refused(vec![Reason::Unknown(Field::Order)]));
    };

    let mut order = (**row).clone();
    let (intent, before) = match amendable(&order) {
        Ok(amendable) => amendable,
        Err(reason) => return Ok(Answer::order_refused(vec![reason])),
    };

    let size = Size { quantity: quantity.unwrap_or(before.quantity), price: price.unwrap_or(before.price) };
    let amended = intent.amended(size, lease, token);
    let valuation = match check_amendment(desk.view(), desk.present(), &order, &amended, before, wall_ms) {
        Ok(valuation) => valuation,
        Err(reasons) => return Ok(Answer::order_refused(reasons)),
    };

    // Until the outcome is known the order can rest at either price, so the greater one counts.
    order.valuation = valuation.map(|new| Valuation { price: new.price.max(before.price), ..new });

    let signing = desk.view().signing(&order, wall_ms);
    let serial = desk.clock.serial;
    let window_ms = signing.window_ms;
    order.amendment = Some(Box::new(Amendment {
        authorization: Authorization {
            serial,
            term: desk.at.term,
            at: desk.clock.now,
            sender: Sender::Cluster,
            wall_ms,
            window_ms,
        },
        lease: amended.lease,
        token,
        before,
        asked: size,
        outcome: None,
        // Only what the venue reports after this time overrides the sizes above.
        as_of_ms: order.venue.venue_ms,
    }));
    order.changed(serial, desk.clock.now);

    // The request counts towards the message rates, and as a trial of a half-open circuit breaker.
    authorization::count_messages(desk, &order, 1);
    desk.trading.count_trial(&account);
    desk.learn_wall_time(wall_ms);
    order_store::put_order(desk, order);
    Ok(Answer::Order(Box::new(OrderAnswer::Amending { order: id, attempt: serial, signing })))
}

/// Checks the new size against the desk, and that the order is in a state to get it.
fn check_amendment(
    desk: DeskView<'_>,
    present: TermAndTime,
    order: &Order,
    amended: &Intent,
    before: Size,
    wall_ms: i64,
) -> Checked {
    let lease = desk.lease_of(&amended.lease);
    let request = CheckContext::new(present, Sender::Cluster, lease.as_ref(), wall_ms);

    // The limits already count the order with this quantity and notional.
    let counted = order.quantity(&order.evidence()).unwrap_or(before.quantity);
    let notional = order.valuation.as_ref().map_or(Total::ZERO, |valuation| valuation.notional(counted));

    // An amendment has only the waivers that concern limits: the order rests, so the position has its exit.
    let protected = desk.protects(&order.position_key());
    let waivers = Waivers {
        protected,
        no_stop: protection::reverses_without_stop(desk, amended),
        ..Waivers::default()
    };
    let request = CheckContext { waivers, ..request };
    // `with_agreement` adds a reason while the states of the nodes differ without a majority.
    let checked = desk.with_agreement(desk.risk().amend(amended, (counted.into(), notional), &request));

    let mut faults = Vec::new();
    let is_resting = matches!(order.status(present), Status::Open | Status::PartiallyFilled);
    if !is_resting || order.pending_amendment().is_some() {
        faults.push(Reason::NotInState);
    }

    // The venue would cancel an order whose new quantity is not above its fills.
    let filled = order.filled_quantity();
    if is_resting && filled.is_positive() && amended.quantity <= filled {
        let instrument = desk.trading.configuration.instrument_of(&amended.account, &amended.symbol);
        let minimum = instrument.map_or(filled, |instrument| filled.saturating_plus(instrument.step));
        faults.push(Reason::Invalid(Field::Quantity, Fault::BelowMinimum { minimum }));
    }

    if faults.is_empty() { checked } else { Err([checked.err().unwrap_or_default(), faults].concat()) }
}

/// Returns the intent and the present size of an order that can be amended.
fn amendable(order: &Order) -> Result<(&Intent, Size), Reason> {
    // The venue finds the order to amend by the cluster's client order id, which an adopted order lacks.
    if order.is_adopted() {
        return Err(Reason::Invalid(Field::Order, Fault::NotAmendable));
    }
    let intent = order.intent().ok_or(Reason::NotPermitted(Field::Order))?;

    let is_limit = matches!(intent.order_type, OrderType::Limit | OrderType::LimitMaker);
    let size = order.size().filter(|_| is_limit && order.market == Market::Linear);
    Ok((intent, size.ok_or(Reason::Invalid(Field::Order, Fault::NotAmendable))?))
}
