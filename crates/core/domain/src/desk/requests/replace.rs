//! Applies the replacement of an order: both the cancel and the new order are authorised, or neither.
//!
//! As a rule both orders count, because the old one can be filled before its cancel arrives. Where that would
//! refuse the request, and for a protective stop, a gateway account gets a conditional replacement instead:
//! the venue places the new order only if the old one has no fills. So a stop over a whole position can be
//! moved, and is never lost to a replacement that was not sent.

use super::{authorization, cancel, cut, lift};
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView, bots, order_store};
use crate::orders::command::{BotState, OrderAnswer, Replace, Submit};
use crate::orders::order::{Chain, Sender};
use crate::orders::reason::Field;
use crate::orders::{Intent, Order, OrderRequest, Reason, Status, TermAndTime};
use crate::trading::check::Checked;
use crate::trading::protection::StopEnd;
use crate::trading::{CheckContext, Overlap, PositionKey};
use crate::{Answer, Refusal};

/// Authorises the cancel of an order together with its successor. A retry under the successor's key gets
/// that order.
pub(crate) fn replace_order(desk: &mut DeskMut<'_>, replace: Replace) -> Result<Answer, Refusal> {
    let Replace { cancel: id, submit: Submit { intent, sender, wall_ms, state, .. } } = replace;
    let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
    // An order that names an amount to spend gets its estimated quantity.
    let intent = desk.risk().sized(intent, wall_ms);

    // A known key is a retry, or an error if its order has other content.
    match desk.view().order_with_key(&intent) {
        Some(Err(reason)) => return Ok(Answer::order_refused(vec![reason])),
        Some(Ok(order)) => return Ok(Answer::Order(Box::new(OrderAnswer::Existing { order }))),
        None => {}
    }

    let Some(old) = desk.orders.get(id).map(|row| (**row).clone()) else {
        return Ok(Answer::order_refused(vec![Reason::Unknown(Field::Order)]));
    };
    if desk.view().intent_of(&old).is_none() || protection::is_safety_stop(&old) {
        return Ok(Answer::order_refused(vec![Reason::NotPermitted(Field::Order)]));
    }

    let mut intent = cut::cut_to_position(desk.view(), intent, Some(&old));

    // A futures order that closes a position gets `reduce_only` if it would be refused without it.
    if protection::can_be_made_reducing(desk.view(), &intent) {
        let (_, as_entry) =
            check_replacement(desk.view(), desk.present(), &old, &intent, (sender, wall_ms), &state);
        intent.options.made_reducing = as_entry.is_err();
    }

    // A stop that grows can need the coins of a stand-in. Whatever keeps a stop from its bot's cancel also
    // keeps that one.
    let key = PositionKey::of(&intent);
    let stops = lift::stops_in_the_way(desk.view(), &intent, Some(&old));
    if !stops.is_empty() {
        let lease = desk.view().lease_of(&intent.lease);
        let request = CheckContext::new(desk.present(), sender, lease.as_ref(), wall_ms);
        let obstacles = desk.view().risk().obstacles_to_exit(&key, Some(&intent.trader), &request);
        if !obstacles.is_empty() {
            let (overlap, _) =
                check_replacement(desk.view(), desk.present(), &old, &intent, (sender, wall_ms), &state);
            protection::on(desk, Event::Refused { intent: &intent, overlap, reasons: &obstacles });
            return Ok(Answer::order_refused(obstacles));
        }
    }

    let replaces_stop = protection::is_standing_stop(desk.view(), &old);
    let answer = lift::submit_past_stops(desk, (&key, stops), |desk| {
        check_and_authorize(desk, old, intent, (sender, wall_ms), &state)
    });

    if let OrderAnswer::Authorized { order, .. } | OrderAnswer::Replacing { order, .. } = &answer
        && !replaces_stop
    {
        protection::on(desk, Event::Added(*order));
    }
    Ok(Answer::Order(Box::new(answer)))
}

fn check_and_authorize(
    desk: &mut DeskMut<'_>,
    mut old: Order,
    intent: Intent,
    (sender, wall_ms): (Sender, i64),
    state: &BotState,
) -> OrderAnswer {
    let id = old.id;
    let (overlap, checked) =
        check_replacement(desk.view(), desk.present(), &old, &intent, (sender, wall_ms), state);
    let valuation = match checked {
        Ok(valuation) => valuation,
        Err(reasons) => {
            protection::on(desk, Event::Refused { intent: &intent, overlap, reasons: &reasons });
            return OrderAnswer::Refused { reasons };
        }
    };

    if protection::is_standing_stop(desk.view(), &old) {
        protection::on(desk, Event::BotReplacesStop { stop: &old, successor: &intent });
    }

    let mut new = desk.view().new_order(intent, wall_ms);

    // Link the orders of a conditional replacement: the venue fills at most one order of a chain.
    if let Overlap::Greater { .. } = overlap {
        let first = old.first_alternative().unwrap_or(id);
        old.chain.get_or_insert_with(|| Box::new(Chain { first, replaces: None }));
        new.chain = Some(Box::new(Chain { first, replaces: Some(id) }));
    }

    // Nothing is sent about a held order: it is withdrawn.
    desk.learn_wall_time(wall_ms);
    let is_withdrawn = cancel::cancel_with_other_leg(desk, old, StopEnd::ByBot);
    // This message is the cancel. `authorize` counts that of the new order.
    if !is_withdrawn {
        authorization::count_messages(desk, &new, 1);
    }

    match authorization::authorize(desk, new, sender, wall_ms, valuation) {
        OrderAnswer::Authorized { order, signing } if !is_withdrawn => {
            OrderAnswer::Replacing { canceled: id, order, signing }
        }
        authorized => authorized,
    }
}

/// Checks a replacement, and returns how the two orders count. One that passes with both is made
/// conditional only for a protective stop, because a conditional one fails at the venue after the
/// smallest fill.
fn check_replacement(
    desk: DeskView<'_>,
    present: TermAndTime,
    old: &Order,
    intent: &Intent,
    (sender, wall_ms): (Sender, i64),
    state: &BotState,
) -> (Overlap, Checked) {
    let replaced = desk.intent_of(old).expect("only the order of a strategy is replaced");
    let lease = desk.lease_of(&intent.lease);
    let request = CheckContext::new(present, sender, lease.as_ref(), wall_ms);

    let check = |overlap| {
        let checked =
            protection::check_with_waivers(desk, (intent, overlap), Some(old), &request, |request| {
                desk.risk().replace(&replaced, overlap, intent, request)
            });
        // Each `with_…` adds the reasons of one more check: the bot's state, the room for the order and
        // its key, and the agreement of the nodes.
        let checked = bots::with_saved_state(desk, (intent, overlap), state, checked);
        let valuation = desk.with_agreement(order_store::with_room(desk, intent, overlap, checked))?;

        // Unless the replacement is conditional, its cancel goes ahead whatever becomes of the new order.
        let reasons = if overlap == Overlap::Both {
            protection::reasons_to_keep_stop(desk, old, &intent.lease, &request)
        } else {
            Vec::new()
        };
        if reasons.is_empty() { Ok(valuation) } else { Err(reasons) }
    };

    match old.status_after(OrderRequest::Replace, present) {
        // The old order is held, and is withdrawn.
        Ok(Status::Denied) => (Overlap::None, check(Overlap::None)),
        Ok(_) => match (check(Overlap::Both), desk.conditional_overlap(old, intent)) {
            (checked, Some(greater)) if checked.is_err() || protection::is_protective_stop(desk, old) => {
                (greater, check(greater))
            }
            (checked, _) => (Overlap::Both, checked),
        },
        // The check runs all the same, so that the refusal has all reasons.
        Err(not_in_state) => {
            let mut reasons = check(Overlap::Both).err().unwrap_or_default();
            reasons.push(not_in_state);
            (Overlap::Both, Err(reasons))
        }
    }
}
