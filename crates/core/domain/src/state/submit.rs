//! Applies the submission of an order, or of an OCO list: authorises it, holds it, denies it or refuses it.
//!
//! A submission has one *leg*, or two. They must never part: all get the same handling, and the answer names
//! the first.
//!
//! A *held* order is recorded, and a retry under its key can still authorise it. A *denied* order is recorded
//! in the history, and a *refused* one nowhere. An OCO list has a stop leg and a target leg, in that order.
//!
//! The *valuation* of a leg is the price at which it counts towards limits on notionals.

use std::sync::Arc;

use super::State;
use crate::history::HistoryEvent;
use crate::limits::HOLD_MS_MAX;
use crate::orders::command::{BotState, OrderAnswer, Submit, SubmitOco};
use crate::orders::id::OrderId;
use crate::orders::intent::Intent;
use crate::orders::oco::Oco;
use crate::orders::order::{Denial, Order, Sender, TermAndTime};
use crate::orders::reason::Reason;
use crate::orders::status::Status;
use crate::trading::check::{Checked, Overlap};
use crate::trading::records::Trading;
use crate::trading::scope::PositionKey;
use crate::trading::venue::Valuation;
use crate::{Answer, Position, Refusal, level};

/// Request for one order, or for the two legs of a list.
struct Submission {
    legs: Vec<Intent>,
    sender: Sender,
    wall_ms: i64,
    state: BotState,
    /// Whether its authorisation cancels stops that its bot does not know.
    displaces_stops: bool,
}

/// Valuation of each leg, or every reason against any of them.
type CheckedLegs = Result<Vec<Option<Valuation>>, Vec<Reason>>;

/// Handling of an order that has reasons against it.
enum Handling {
    /// Hold it: every reason passes by itself.
    Hold,
    /// Deny it and record that: a risk control rejected it.
    Deny,
    /// Refuse it without a record: nobody could place such an order.
    Refuse,
}

impl State {
    pub(super) fn submit_order(&mut self, at: Position, submit: &Submit) -> Result<Answer, Refusal> {
        self.submit(at, vec![submit.intent.clone()], submit)
    }

    pub(super) fn submit_oco(&mut self, at: Position, oco: &SubmitOco) -> Result<Answer, Refusal> {
        self.submit(at, oco.legs().into(), &oco.stop)
    }

    /// Returns the reasons against an order if it were submitted now. Its key is not looked up, and nothing
    /// is recorded.
    pub fn reasons_against(
        &self,
        intent: Intent,
        sender: Sender,
        present: TermAndTime,
        wall_ms: i64,
    ) -> Vec<Reason> {
        let submission = self.prepared(
            present,
            Submission {
                legs: vec![intent],
                sender,
                wall_ms,
                state: BotState::default(),
                displaces_stops: false,
            },
        );
        self.check_new(present, &submission).err().unwrap_or_default()
    }

    /// Applies the submission of these legs, with the sender, the time and the bot's state from `submit`.
    fn submit(&mut self, at: Position, legs: Vec<Intent>, submit: &Submit) -> Result<Answer, Refusal> {
        let wall_ms = submit.wall_ms.ok_or(Refusal::WallClock)?;
        if submit.hold_ms > HOLD_MS_MAX {
            return Err(Refusal::TooLarge);
        }

        let state = submit.state.clone();
        let submission = Submission { legs, sender: submit.sender, wall_ms, state, displaces_stops: false };
        let mut submission = self.prepared(self.present(at), submission);

        // A sale can need the coins of stops that its bot does not know, and so would never cancel.
        let stops = self.stops_in_the_way(&submission.legs[0]);
        submission.displaces_stops = !stops.is_empty();

        // The closure runs as if those stops were gone. They are canceled if it authorises the order.
        let key = PositionKey::of(&submission.legs[0]);
        let answer =
            self.submit_past_stops(at, (&key, stops), |state| match state.known_legs(&submission.legs) {
                Err(reason) => OrderAnswer::Refused { reasons: vec![reason] },
                Ok(ids) if ids.is_empty() => state.submit_new(at, submission, submit.hold_ms),
                Ok(ids) => state.submit_again(at, &ids, submission),
            });

        if let OrderAnswer::Authorized { order, .. } = &answer {
            self.use_reservation(*order);
        }
        Ok(Answer::Order(Box::new(answer)))
    }

    /// Gives an order by amount its quantity, and adds `reduce_only` to a futures exit that would be refused
    /// for the lack of it.
    fn prepared(&self, present: TermAndTime, mut submission: Submission) -> Submission {
        let wall_ms = submission.wall_ms;
        submission.legs = submission.legs.into_iter().map(|leg| self.desk().sized(leg, wall_ms)).collect();

        if self.can_be_made_reducing(&submission.legs[0]) {
            submission.legs[0].options.made_reducing = self.check_new(present, &submission).is_err();
        }
        submission
    }

    /// Returns the orders that the legs repeat, by their idempotency keys; none if all keys are free. Fails
    /// if a key belongs to another order.
    fn known_legs(&self, legs: &[Intent]) -> Result<Vec<OrderId>, Reason> {
        let ids: Vec<_> = legs.iter().filter_map(|leg| self.known(leg)).collect::<Result<_, _>>()?;

        // Each leg of a list can equal that of another list with the same name. So known legs are a retry
        // only if they are the two legs of one list.
        match ids.first() {
            Some(&stop) if legs.len() > 1 && ids != (Oco { stop }).legs() => Err(Reason::DuplicateKey(stop)),
            _ => Ok(ids),
        }
    }

    /// Applies a retry. Held legs are checked again, under the lease of the current caller. For any others
    /// the answer is the existing order.
    fn submit_again(&mut self, at: Position, ids: &[OrderId], submission: Submission) -> OrderAnswer {
        let present = self.present(at);
        let held = |id: &OrderId| {
            let row = self.orders.get(*id).filter(|row| row.status(present) == Status::Intent)?;
            Some((**row).clone())
        };
        let Some(mut orders) = ids.iter().map(held).collect::<Option<Vec<Order>>>() else {
            return OrderAnswer::Existing { order: ids[0] };
        };

        // The orders have their place in the key store already, so that is not checked again.
        let valuations = match self.check_legs(present, &submission, |_, checked| checked) {
            Ok(valuations) => valuations,
            // It remains held: a later attempt may still authorise it. So a hold is allowed (`true`), and no
            // reason denies the order.
            Err(reasons) => {
                self.note_refused_exit(&submission.legs[0], submission.overlap(), &reasons);
                return match Handling::from_reasons(&reasons, true) {
                    Handling::Hold => OrderAnswer::Held { order: ids[0], reasons },
                    Handling::Deny | Handling::Refuse => OrderAnswer::Refused { reasons },
                };
            }
        };

        let Submission { legs, sender, wall_ms, .. } = submission;
        // The orders take the lease and the token of the retry.
        for (order, leg) in orders.iter_mut().zip(legs) {
            order.renew(leg);
        }

        // All legs are authorised, and the first gives the answer.
        let mut answer = None;
        for (order, valuation) in orders.into_iter().zip(valuations) {
            let authorized = self.authorize(at, order, sender, wall_ms, valuation);
            answer.get_or_insert(authorized);
        }
        answer.expect("a submission has a leg")
    }

    /// Checks legs with new keys, and authorises, holds, denies or refuses them. With `hold_ms` 0 they are
    /// never held.
    fn submit_new(&mut self, at: Position, submission: Submission, hold_ms: u64) -> OrderAnswer {
        let id = OrderId(self.serial);
        let Submission { sender, wall_ms, .. } = submission;

        let reasons = match self.check_new(self.present(at), &submission) {
            Ok(valuations) => {
                let mut valuations = valuations.into_iter();
                return self.record_legs(submission, |state, order| {
                    state.authorize(at, order, sender, wall_ms, valuations.next().flatten())
                });
            }
            Err(reasons) => reasons,
        };
        self.note_refused_exit(&submission.legs[0], submission.overlap(), &reasons);

        match Handling::from_reasons(&reasons, hold_ms > 0) {
            Handling::Hold => {
                self.learn_wall_time(at, wall_ms);
                self.record_legs(submission, |state, order| state.hold(order, hold_ms));
                OrderAnswer::Held { order: id, reasons }
            }
            Handling::Deny if self.has_room_for_denial(&submission.legs[0]) => {
                self.record_legs(submission, |state, order| state.deny(at, order, &reasons));
                OrderAnswer::Denied { order: id, reasons }
            }
            Handling::Deny | Handling::Refuse => OrderAnswer::Refused { reasons },
        }
    }

    /// Makes an order of each leg, each under a serial of its own, and passes it to `record`. Returns the
    /// result for the first.
    fn record_legs<T>(&mut self, submission: Submission, mut record: impl FnMut(&mut Self, Order) -> T) -> T {
        let oco = (submission.legs.len() > 1).then_some(Oco { stop: OrderId(self.serial) });

        let mut first = None;
        for leg in submission.legs {
            if first.is_some() {
                self.serial = self.serial.next();
            }
            let order = Order { oco, ..self.new_order(leg, submission.wall_ms) };
            let result = record(self, order);
            first.get_or_insert(result);
        }
        first.expect("a submission has a leg")
    }

    /// Stores an order without authorising it. It is denied after `hold_ms`, unless a retry has passed by
    /// then.
    fn hold(&mut self, mut order: Order, hold_ms: u64) {
        order.held_until = Some(self.now.plus_ms(hold_ms));
        self.count_messages(&order, 1);
        self.put_order(order);
    }

    /// Denies a new order. It is archived at once: it takes no memory, and its key stays free.
    fn deny(&mut self, at: Position, mut order: Order, reasons: &[Reason]) {
        self.count_messages(&order, 1);
        order.deny(Denial::Refused(reasons.to_vec()), self.serial, self.now);
        self.record(at, HistoryEvent::Order(Arc::new(order)));
    }

    /// Returns whether a denied order may be recorded. Without a limit, the history could grow without end.
    fn has_room_for_denial(&self, intent: &Intent) -> bool {
        let Trading { counters, configuration, .. } = &self.trading;
        let names = (&intent.account, &intent.strategy, &intent.symbol);
        self.level < level::CANCELS_HAVE_ROOM || counters.has_room_for_denial(configuration, names, self.now)
    }

    /// Checks legs whose keys are unknown, and so need room in the stores.
    fn check_new(&self, present: TermAndTime, submission: &Submission) -> CheckedLegs {
        self.check_legs(present, submission, |leg, checked| {
            self.with_key_store(leg, submission.overlap(), checked)
        })
    }

    /// Checks each leg against the desk, and then with `check_more`.
    fn check_legs(
        &self,
        present: TermAndTime,
        submission: &Submission,
        check_more: impl Fn(&Intent, Checked) -> Checked,
    ) -> CheckedLegs {
        let Submission { legs, sender, wall_ms, state, displaces_stops } = submission;
        let lease = self.lease_of(&legs[0].lease);
        let request = self.request(present, *sender, lease.as_ref(), *wall_ms);

        // The checks that follow that of the desk: displaced stops, the bot's state, and the agreement of the
        // nodes.
        let check_beyond_desk = |leg: &Intent, mut checked: Checked| {
            // Whatever keeps a stop from its bot's cancel also keeps it from this one, although a waiver may
            // let the order pass.
            if *displaces_stops && checked.is_ok() {
                let obstacles =
                    self.desk().obstacles_to_exit(&PositionKey::of(leg), Some(&leg.trader), &request);
                checked = if obstacles.is_empty() { checked } else { Err(obstacles) };
            }

            let checked = self.with_saved_state((leg, submission.overlap()), state, checked);
            check_more(leg, self.with_agreement(checked))
        };

        // A single order.
        let [stop, target] = legs.as_slice() else {
            let order = &legs[0];
            let checked = self.check_with_waivers((order, Overlap::None), None, &request, |request| {
                self.desk().submit(order, request)
            });
            return Ok(vec![check_beyond_desk(order, checked)?]);
        };

        // An OCO list passes only if both legs pass, and fit each other.
        let check = |leg, other| {
            let checked = self.check_with_waivers((leg, submission.overlap()), None, &request, |request| {
                self.desk().submit_leg(leg, other, request)
            });
            check_beyond_desk(leg, checked)
        };
        let faults = Oco::faults(stop, target);
        match [check(stop, target), check(target, stop)] {
            [Ok(of_stop), Ok(of_target)] if faults.is_empty() => Ok(vec![of_stop, of_target]),
            checked => {
                // Most reasons hold for both legs.
                let mut reasons = Vec::new();
                for reason in checked.into_iter().filter_map(Result::err).flatten().chain(faults) {
                    if !reasons.contains(&reason) {
                        reasons.push(reason);
                    }
                }
                Err(reasons)
            }
        }
    }
}

impl Submission {
    /// Returns how the first leg counts.
    fn overlap(&self) -> Overlap {
        self.legs.get(1).map_or(Overlap::None, |target| Overlap::Leg { other_terms: target.terms() })
    }
}

impl Handling {
    /// Returns the handling for these reasons. `may_wait`: the submitter allows a hold.
    fn from_reasons(reasons: &[Reason], may_wait: bool) -> Self {
        if may_wait && reasons.iter().all(Reason::is_temporary) {
            Self::Hold
        } else if reasons.iter().all(Reason::is_risk_control) {
            Self::Deny
        } else {
            Self::Refuse
        }
    }
}
