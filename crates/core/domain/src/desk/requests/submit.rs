//! Applies the submission of an order, or of an OCO list: authorises it, holds it, denies it or refuses it.
//!
//! A submission has one leg, or two: the stop and then the target. They must never part, so all get the same
//! [`Handling`], and the answer names the first.

use super::{authorization, cut, lift};
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView, bots, order_store};
use crate::limits::{HOLD_MS_MAX, HOLDS_ENDED_PER_COMMAND_MAX};
use crate::orders::command::{BotState, OrderAnswer, Submit, SubmitOco};
use crate::orders::oco::Oco;
use crate::orders::order::{Denial, Sender};
use crate::orders::table::Row;
use crate::orders::{Intent, Order, OrderId, Reason, Status, TermAndTime};
use crate::trading::check::Checked;
use crate::trading::venue::Valuation;
use crate::trading::{CheckContext, Overlap, PositionKey, Trading};
use crate::{Answer, Refusal, level};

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

pub(crate) fn submit_order(desk: &mut DeskMut<'_>, submit: &Submit) -> Result<Answer, Refusal> {
    submit_legs(desk, vec![submit.intent.clone()], submit)
}

pub(crate) fn submit_oco(desk: &mut DeskMut<'_>, oco: &SubmitOco) -> Result<Answer, Refusal> {
    submit_legs(desk, oco.legs().into(), &oco.stop)
}

/// Returns the reasons against an order if it were submitted now. Its key is not looked up, and nothing
/// is recorded.
pub fn reasons_against(
    desk: DeskView<'_>,
    intent: Intent,
    sender: Sender,
    present: TermAndTime,
    wall_ms: i64,
) -> Vec<Reason> {
    let submission = prepared(
        desk,
        present,
        Submission {
            legs: vec![intent],
            sender,
            wall_ms,
            state: BotState::default(),
            displaces_stops: false,
        },
    );
    check_new(desk, present, &submission).err().unwrap_or_default()
}

/// Applies the submission of these legs, with the sender, the time and the bot's state from `submit`.
fn submit_legs(desk: &mut DeskMut<'_>, legs: Vec<Intent>, submit: &Submit) -> Result<Answer, Refusal> {
    let wall_ms = submit.wall_ms.ok_or(Refusal::WallClock)?;
    if submit.hold_ms > HOLD_MS_MAX {
        return Err(Refusal::TooLarge);
    }

    let state = submit.state.clone();
    let submission = Submission { legs, sender: submit.sender, wall_ms, state, displaces_stops: false };
    let mut submission = prepared(desk.view(), desk.present(), submission);

    // A sale can need the coins of stops that its bot does not know, and so would never cancel.
    let stops = lift::stops_in_the_way(desk.view(), &submission.legs[0], None);
    submission.displaces_stops = !stops.is_empty();

    // The closure runs as if those stops were gone. They are canceled if it authorises the order.
    let key = PositionKey::of(&submission.legs[0]);
    let answer = lift::submit_past_stops(desk, (&key, stops), |desk| {
        match known_legs(desk.view(), &submission.legs) {
            Err(reason) => OrderAnswer::Refused { reasons: vec![reason] },
            Ok(ids) if ids.is_empty() => submit_new(desk, submission, submit.hold_ms),
            Ok(ids) => submit_again(desk, &ids, submission),
        }
    });

    if let OrderAnswer::Authorized { order, .. } = &answer {
        protection::on(desk, Event::Added(*order));
    }
    Ok(Answer::Order(Box::new(answer)))
}

/// Gives an order by amount its quantity, cuts a Spot sale to its position, and adds `reduce_only` to a
/// futures exit that would be refused for the lack of it.
fn prepared(desk: DeskView<'_>, present: TermAndTime, mut submission: Submission) -> Submission {
    let wall_ms = submission.wall_ms;
    let sized = submission.legs.into_iter().map(|leg| desk.risk().sized(leg, wall_ms));
    submission.legs = sized.map(|leg| cut::cut_to_position(desk, leg, None)).collect();

    if protection::can_be_made_reducing(desk, &submission.legs[0]) {
        submission.legs[0].options.made_reducing = check_new(desk, present, &submission).is_err();
    }
    submission
}

/// Returns the orders that the legs repeat, by their idempotency keys; none if all keys are free. Fails
/// if a key belongs to another order.
fn known_legs(desk: DeskView<'_>, legs: &[Intent]) -> Result<Vec<OrderId>, Reason> {
    let ids: Vec<_> = legs.iter().filter_map(|leg| desk.order_with_key(leg)).collect::<Result<_, _>>()?;

    // Each leg of a list can equal that of another list with the same name. So known legs are a retry
    // only if they are the two legs of one list.
    match ids.first() {
        Some(&stop) if legs.len() > 1 && ids != (Oco { stop }).legs() => Err(Reason::DuplicateKey(stop)),
        _ => Ok(ids),
    }
}

/// Applies a retry. Held legs are checked again, under the lease of the current caller. For any others
/// the answer is the existing order.
fn submit_again(desk: &mut DeskMut<'_>, ids: &[OrderId], submission: Submission) -> OrderAnswer {
    let present = desk.present();
    let held = |id: &OrderId| {
        let row = desk.orders.get(*id).filter(|row| row.status(present) == Status::Intent)?;
        Some((**row).clone())
    };
    let Some(mut orders) = ids.iter().map(held).collect::<Option<Vec<Order>>>() else {
        return OrderAnswer::Existing { order: ids[0] };
    };

    // The orders have their place in the key store already, so that is not checked again.
    let valuations = match check_legs(desk.view(), present, &submission, |_, checked| checked) {
        Ok(valuations) => valuations,
        // It remains held: a later attempt may still authorise it. So a hold is allowed (`true`), and no
        // reason denies the order.
        Err(reasons) => {
            protection::on(desk, submission.refusal(&reasons));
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
        let authorized = authorization::authorize(desk, order, sender, wall_ms, valuation);
        answer.get_or_insert(authorized);
    }
    answer.expect("a submission has a leg")
}

/// Checks legs with new keys, and authorises, holds, denies or refuses them. With `hold_ms` 0 they are
/// never held.
fn submit_new(desk: &mut DeskMut<'_>, submission: Submission, hold_ms: u64) -> OrderAnswer {
    let id = OrderId(desk.clock.serial);
    let Submission { sender, wall_ms, .. } = submission;

    let reasons = match check_new(desk.view(), desk.present(), &submission) {
        Ok(valuations) => {
            let mut valuations = valuations.into_iter();
            return record_legs(desk, submission, |desk, order| {
                authorization::authorize(desk, order, sender, wall_ms, valuations.next().flatten())
            });
        }
        Err(reasons) => reasons,
    };
    protection::on(desk, submission.refusal(&reasons));

    match Handling::from_reasons(&reasons, hold_ms > 0) {
        Handling::Hold => {
            desk.learn_wall_time(wall_ms);
            record_legs(desk, submission, |desk, order| hold(desk, order, hold_ms));
            OrderAnswer::Held { order: id, reasons }
        }
        Handling::Deny if has_room_for_denial(desk.view(), &submission.legs[0]) => {
            record_legs(desk, submission, |desk, order| deny(desk, order, &reasons));
            OrderAnswer::Denied { order: id, reasons }
        }
        Handling::Deny | Handling::Refuse => OrderAnswer::Refused { reasons },
    }
}

/// Makes an order of each leg, each under a serial of its own, and passes it to `record`. Returns the
/// result for the first.
fn record_legs<T>(
    desk: &mut DeskMut<'_>,
    submission: Submission,
    mut record: impl FnMut(&mut DeskMut<'_>, Order) -> T,
) -> T {
    let oco = (submission.legs.len() > 1).then_some(Oco { stop: OrderId(desk.clock.serial) });

    let mut first = None;
    for leg in submission.legs {
        if first.is_some() {
            desk.clock.next_serial();
        }
        let order = Order { oco, ..desk.view().new_order(leg, submission.wall_ms) };
        let result = record(desk, order);
        first.get_or_insert(result);
    }
    first.expect("a submission has a leg")
}

/// Stores an order without authorising it. It is denied after `hold_ms`, unless a retry has passed by
/// then.
fn hold(desk: &mut DeskMut<'_>, mut order: Order, hold_ms: u64) {
    order.held_until = Some(desk.clock.now.plus_ms(hold_ms));
    authorization::count_messages(desk, &order, 1);
    order_store::put_order(desk, order);
}

/// Denies held orders whose deadline is over, a limited number at a time, each under a serial of its own.
pub(crate) fn deny_expired_holds(desk: &mut DeskMut<'_>) {
    for _ in 0..HOLDS_ENDED_PER_COMMAND_MAX {
        let Some((until, id)) = desk.orders.next_hold_end() else { return };
        if until > desk.clock.now {
            return;
        }

        desk.clock.next_serial();
        let mut order = (**desk.orders.get(id).expect("a held order is in the table")).clone();
        order.deny(Denial::Expired, desk.clock.serial, desk.clock.now);
        order_store::put_order(desk, order);
    }
}

/// Denies a new order. It is archived at once: it takes no memory, and its key stays free.
fn deny(desk: &mut DeskMut<'_>, mut order: Order, reasons: &[Reason]) {
    authorization::count_messages(desk, &order, 1);
    order.deny(Denial::Refused(reasons.to_vec()), desk.clock.serial, desk.clock.now);
    desk.add_to_history(Row::new(order));
}

/// Returns whether a denied order may be recorded. Without a limit, the history could grow without end.
fn has_room_for_denial(desk: DeskView<'_>, intent: &Intent) -> bool {
    let Trading { counters, configuration, .. } = desk.trading;
    let names = (&intent.account, &intent.strategy, &intent.symbol);
    desk.clock.level < level::CANCELS_HAVE_ROOM
        || counters.has_room_for_denial(configuration, names, desk.clock.now)
}

/// Checks legs whose keys are unknown, and so need room in the stores.
fn check_new(desk: DeskView<'_>, present: TermAndTime, submission: &Submission) -> CheckedLegs {
    check_legs(desk, present, submission, |leg, checked| {
        order_store::with_room(desk, leg, submission.overlap(), checked)
    })
}

/// Checks each leg against the desk, and then with `check_more`.
fn check_legs(
    desk: DeskView<'_>,
    present: TermAndTime,
    submission: &Submission,
    check_more: impl Fn(&Intent, Checked) -> Checked,
) -> CheckedLegs {
    let Submission { legs, sender, wall_ms, state, displaces_stops } = submission;
    let lease = desk.lease_of(&legs[0].lease);
    let request = CheckContext::new(present, *sender, lease.as_ref(), *wall_ms);

    // The checks that follow that of the desk: displaced stops, the bot's state, and the agreement of the
    // nodes.
    let check_beyond_desk = |leg: &Intent, mut checked: Checked| {
        // Whatever keeps a stop from its bot's cancel also keeps it from this one, although a waiver may
        // let the order pass.
        if *displaces_stops && checked.is_ok() {
            let obstacles = desk.risk().obstacles_to_exit(&PositionKey::of(leg), Some(&leg.trader), &request);
            checked = if obstacles.is_empty() { checked } else { Err(obstacles) };
        }

        let checked = bots::with_saved_state(desk, (leg, submission.overlap()), state, checked);
        check_more(leg, desk.with_agreement(checked))
    };

    // A single order.
    let [stop, target] = legs.as_slice() else {
        let order = &legs[0];
        let checked =
            protection::check_with_waivers(desk, (order, Overlap::None), None, &request, |request| {
                desk.risk().submit(order, request)
            });
        return Ok(vec![check_beyond_desk(order, checked)?]);
    };

    // An OCO list passes only if both legs pass, and fit each other.
    let check = |leg, other| {
        let checked =
            protection::check_with_waivers(desk, (leg, submission.overlap()), None, &request, |request| {
                desk.risk().submit_leg(leg, other, request)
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

impl Submission {
    /// Returns how the first leg counts.
    fn overlap(&self) -> Overlap {
        self.legs.get(1).map_or(Overlap::None, |target| Overlap::Leg { other_terms: target.terms() })
    }

    fn refusal<'a>(&'a self, reasons: &'a [Reason]) -> Event<'a> {
        Event::Refused { intent: &self.legs[0], overlap: self.overlap(), reasons }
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
