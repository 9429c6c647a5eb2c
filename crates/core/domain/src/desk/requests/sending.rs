//! Last check of an order, an amendment or an addition of margin before it is sent. It changes nothing.
//!
//! An order with a reason against it is not sent, and is recorded as not sent.

use crate::desk::{DeskView, kill_switch, protection};
use crate::orders::{Authorization, Intent, Order, OrderId, Reason, TermAndTime};
use crate::trading::{CheckContext, MarginAddition};

/// Returns the reasons against an authorised order that have come up since: a lost lease, a kill switch,
/// a mode, a breaker, a change of leadership.
pub fn reasons_against_sending(desk: DeskView<'_>, order: &Order, present: TermAndTime) -> Vec<Reason> {
    let Some((intent, authorization)) = order.intent().zip(order.authorization) else {
        return vec![Reason::NotInState];
    };
    if order.is_closing {
        return kill_switch::reasons_against_closing_order(desk, order, intent, present);
    }
    reasons_since(desk, order.id, intent, &authorization, present)
}

/// Returns the reasons against an authorised amendment that have come up since, as
/// [`reasons_against_sending`] does for an order.
pub fn reasons_against_amending(desk: DeskView<'_>, order: &Order, present: TermAndTime) -> Vec<Reason> {
    let Some((intent, amendment)) = order.intent().zip(order.pending_amendment()) else {
        return vec![Reason::NotInState];
    };

    let amended = intent.amended(amendment.asked, amendment.lease.clone(), amendment.token);
    reasons_since(desk, order.id, &amended, &amendment.authorization, present)
}

/// Returns the reasons against a request of a bot that have come up since its authorisation.
fn reasons_since(
    desk: DeskView<'_>,
    order: OrderId,
    intent: &Intent,
    authorization: &Authorization,
    present: TermAndTime,
) -> Vec<Reason> {
    let lease = desk.lease_of(&intent.lease);
    let request = CheckContext::new(present, authorization.sender, lease.as_ref(), authorization.wall_ms);

    // An exit of a protected position can pass some controls. Its waivers are computed only if a control
    // objects.
    let mut reasons = desk.risk().send(intent, &request);
    if !reasons.is_empty() {
        let waivers = protection::waivers(desk, intent, Some(order), &request);
        reasons = desk.risk().send(intent, &CheckContext { waivers, ..request });
    }

    reasons.extend(desk.disagreement());
    reasons
}

/// Returns the reasons against an addition of margin now.
pub fn reasons_against_margin(desk: DeskView<'_>, addition: &MarginAddition) -> Vec<Reason> {
    let lease = desk.lease_of(&addition.lease);
    let mut reasons = desk.risk().add_margin(addition, lease.as_ref());
    reasons.extend(desk.disagreement());
    reasons
}
