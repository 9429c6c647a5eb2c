//! Applies the replacement of an order: both the cancel and the new order are authorised, or neither.
//!
//! As a rule both orders count, because the old one can be filled before its cancel arrives. Where that would
//! refuse the request, and for a protective stop, a gateway account gets a conditional replacement instead:
//! the venue places the new order only if the old one has no fills. So a stop over a whole position can be
//! moved, and is never lost to a replacement that was not sent.
//!
//! An [`Overlap`] is the rule by which the two orders count towards limits: `Both`, only the `Greater`, or
//! `None` beside a held order, which was never sent. On a *gateway* account the cluster sends the orders.

use super::State;
use super::orders::refused;
use crate::orders::command::{BotState, OrderAnswer, Replace, Submit};
use crate::orders::id::OrderId;
use crate::orders::intent::Intent;
use crate::orders::order::{Chain, Order, Sender};
use crate::orders::reason::{Field, Reason};
use crate::orders::status::Status;
use crate::orders::table::Row;
use crate::orders::transition::OrderRequest;
use crate::trading::check::Checked;
use crate::trading::protection::StopEnd;
use crate::trading::{Market, Overlap};
use crate::{Answer, Position, Refusal, Serial, level};

impl State {
    /// Authorises the cancel of an order together with its successor. A retry under the successor's key gets
    /// that order.
    pub(super) fn replace_order(&mut self, at: Position, replace: Replace) -> Result<Answer, Refusal> {
        let Replace { cancel: id, submit: Submit { intent, sender, wall_ms, state, .. } } = replace;
        let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
        // An order that names an amount to spend gets its estimated quantity.
        let mut intent = self.desk().sized(intent, wall_ms);

        // A known key is a retry, or an error if its order has other content.
        match self.known(&intent) {
            Some(Err(reason)) => return Ok(refused(vec![reason])),
            Some(Ok(order)) => return Ok(Answer::Order(Box::new(OrderAnswer::Existing { order }))),
            None => {}
        }

        let Some(mut old) = self.orders.get(id).map(|row| (**row).clone()) else {
            return Ok(refused(vec![Reason::Unknown(Field::Order)]));
        };
        if self.intent_of(&old).is_none() {
            return Ok(refused(vec![Reason::NotPermitted(Field::Order)]));
        }

        // A futures order that closes a position gets `reduce_only` if it would be refused without it.
        if self.can_be_made_reducing(&intent) {
            let (_, as_entry) = self.check_replacement(at, &old, &intent, (sender, wall_ms), &state);
            intent.options.made_reducing = as_entry.is_err();
        }

        let (overlap, checked) = self.check_replacement(at, &old, &intent, (sender, wall_ms), &state);
        let valuation = match checked {
            Ok(valuation) => valuation,
            Err(reasons) => {
                self.note_refused_exit(&intent, overlap, &reasons);
                return Ok(refused(reasons));
            }
        };

        // A stop that gives way to a sale is canceled without a next stop, which the bot may place later.
        let replaces_stop = self.is_standing_stop(&old);
        if replaces_stop && self.places_stop(&intent) {
            self.end_reservation(&old);
        } else if replaces_stop {
            self.reserve_successor(&old, &intent.lease);
        }

        let mut new = self.new_order(intent, wall_ms);
        let new_id = new.id;

        // Link the orders of a conditional replacement: the venue fills at most one order of a chain.
        if let Overlap::Greater { .. } = overlap {
            let first = old.first_alternative().unwrap_or(id);
            old.chain.get_or_insert_with(|| Box::new(Chain { first, replaces: None }));
            new.chain = Some(Box::new(Chain { first, replaces: Some(id) }));
        }

        // Nothing is sent about a held order: it is withdrawn.
        self.learn_wall_time(at, wall_ms);
        let is_withdrawn = self.cancel_with_other_leg(at, old, StopEnd::ByBot);
        // This message is the cancel. `authorize` counts that of the new order.
        if !is_withdrawn {
            self.count_messages(&new, 1);
        }

        let answer = match self.authorize(at, new, sender, wall_ms, valuation) {
            OrderAnswer::Authorized { order, signing } if !is_withdrawn => {
                OrderAnswer::Replacing { canceled: id, order, signing }
            }
            authorized => authorized,
        };

        if !replaces_stop {
            self.use_reservation(new_id);
        }
        Ok(Answer::Order(Box::new(answer)))
    }

    /// Checks a replacement, and returns how the two orders count. One that passes with both is made
    /// conditional only for a protective stop, because a conditional one fails at the venue after the
    /// smallest fill.
    fn check_replacement(
        &self,
        at: Position,
        old: &Order,
        intent: &Intent,
        (sender, wall_ms): (Sender, i64),
        state: &BotState,
    ) -> (Overlap, Checked) {
        let replaced = self.intent_of(old).expect("only the order of a strategy is replaced");
        let lease = self.lease_of(&intent.lease);
        let request = self.request(self.present(at), sender, lease.as_ref(), wall_ms);

        let check = |overlap| {
            let checked = self.check_with_waivers((intent, overlap), Some(old), &request, |request| {
                self.desk().replace(&replaced, overlap, intent, request)
            });
            // Each `with_…` adds the reasons of one more check: the bot's state, the room for the order and
            // its key, and the agreement of the nodes.
            let checked = self.with_saved_state((intent, overlap), state, checked);
            let valuation = self.with_agreement(self.with_key_store(intent, overlap, checked))?;

            // Unless the replacement is conditional, its cancel goes ahead whatever becomes of the new order.
            let reasons = if overlap == Overlap::Both {
                self.reasons_to_keep_stop(old, &intent.lease, &request)
            } else {
                Vec::new()
            };
            if reasons.is_empty() { Ok(valuation) } else { Err(reasons) }
        };

        match old.status_after(OrderRequest::Replace, self.present(at)) {
            // The old order is held, and is withdrawn.
            Ok(Status::Denied) => (Overlap::None, check(Overlap::None)),
            Ok(_) => match (check(Overlap::Both), self.conditional_overlap(old, intent)) {
                (checked, Some(greater)) if checked.is_err() || self.is_protective_stop(old) => {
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

    /// Returns how a conditional replacement would count; `None` if the order cannot have one. The cluster
    /// must send it itself, to be sure of the condition, and only a spot market has it.
    pub(super) fn conditional_overlap(&self, old: &Order, intent: &Intent) -> Option<Overlap> {
        let is_possible = self.level >= level::RISK_RULES
            && old.market == Market::Spot
            && (old.is_sent_by(Sender::Cluster) || (old.is_adopted() && old.list().is_none()))
            && self.is_gateway_order(old)
            && old.side() == Some(intent.side)
            && old.filled_quantity().is_zero()
            && self.other_leg(old).is_none_or(|leg| leg.filled_quantity().is_zero());

        // Each alternative counts until its cancel is reported, and may be greater than this order.
        let (quantity, notional) = self.exposures.with_alternatives(old).filter(|_| is_possible)?;
        Some(Overlap::Greater { quantity, notional })
    }

    /// Takes back the cancel of an order whose conditional replacement was never placed. If the venue has
    /// canceled the order all the same, its reports will say so.
    pub(super) fn keep_replaced_order(&mut self, replacement: &Order) {
        let Some(old) = replacement.chain.as_ref().and_then(|chain| self.orders.get(chain.replaces?)) else {
            return;
        };
        let has_failed = replacement.end_at_venue().is_some() && !replacement.venue.is_alive();
        if !has_failed {
            return;
        }

        // The cancel of a leg is that of its list.
        for id in std::iter::once(old.id).chain(old.other_leg()) {
            // Its serial is the id of the replacement, because one command has authorised both.
            let is_canceling =
                |leg: &&Row| leg.end_at_venue().is_none() && leg.cancels.contains(&replacement.id.0);
            let Some(mut leg) = self.orders.get(id).filter(is_canceling).map(|row| (**row).clone()) else {
                continue;
            };

            leg.cancels.retain(|cancel| *cancel != replacement.id.0);
            leg.changed(self.serial, self.now);
            self.put_order(leg);
        }
    }

    /// Returns whether an order has a cancel that must be repeated until the order is closed. The cancel of a
    /// conditional replacement is none until the venue shows the new order, nor is one that lifts a stop.
    pub fn has_firm_cancel(&self, order: &Order) -> bool {
        // A replacement and its cancel are authorised under one serial.
        let is_conditional = |cancel: &Serial| {
            let replacement = self.orders.get(OrderId(*cancel));
            replacement
                .is_some_and(|replacement| replacement.is_conditional() && !replacement.venue.is_alive())
        };

        // `all` also holds for an order without any cancel.
        !order.cancels.iter().all(is_conditional) && !self.is_lifted(order)
    }
}
