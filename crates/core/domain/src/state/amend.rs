//! Applies the amendment of an order. It is checked like a new order of that size, beside which the present
//! size does not count.
//!
//! An amendment gives a resting limit order on futures a new price or quantity, which together are its
//! *size*.
//!
//! The *valuation* of an order is the price at which it counts towards limits on notionals. A *waiver* lets
//! an exit of a strategy with `protect_positions` pass a control.

use super::State;
use super::orders::refused;
use crate::orders::amendment::{Amendment, Size};
use crate::orders::command::{Amend, OrderAnswer};
use crate::orders::intent::{Intent, OrderType};
use crate::orders::order::{Authorization, Order, Sender, TermAndTime};
use crate::orders::reason::{Fault, Field, Reason};
use crate::orders::status::Status;
use crate::trading::Total;
use crate::trading::check::{CheckContext, Checked, Waivers};
use crate::trading::venue::{Market, Valuation};
use crate::{Answer, Position, Refusal};

impl State {
    /// Authorises an amendment, and answers with the data to sign its request. The order keeps its present
    /// size until the venue reports the outcome.
    pub(super) fn amend_order(&mut self, at: Position, amend: Amend) -> Result<Answer, Refusal> {
        let Amend { order: id, account, quantity, price, lease, token, wall_ms } = amend;
        let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
        let Some(row) = self.orders.get(id).filter(|row| *row.account() == account) else {
            return Ok(refused(vec![Reason::Unknown(Field::Order)]));
        };

        let mut order = (**row).clone();
        let (intent, before) = match amendable(&order) {
            Ok(amendable) => amendable,
            Err(reason) => return Ok(refused(vec![reason])),
        };

        let size =
            Size { quantity: quantity.unwrap_or(before.quantity), price: price.unwrap_or(before.price) };
        let amended = intent.amended(size, lease, token);
        let valuation = match self.check_amendment(self.present(at), &order, &amended, before, wall_ms) {
            Ok(valuation) => valuation,
            Err(reasons) => return Ok(refused(reasons)),
        };

        // Until the outcome is known the order can rest at either price, so the greater one counts.
        order.valuation = valuation.map(|new| Valuation { price: new.price.max(before.price), ..new });

        let signing = self.signing(&order, wall_ms);
        let serial = self.serial;
        let window_ms = signing.window_ms;
        order.amendment = Some(Box::new(Amendment {
            authorization: Authorization {
                serial,
                term: at.term,
                at: self.now,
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
        order.changed(serial, self.now);

        // The request counts towards the message rates, and as a trial of a half-open circuit breaker.
        self.count_messages(&order, 1);
        self.trading.count_trial(&account);
        self.learn_wall_time(at, wall_ms);
        self.put_order(order);
        Ok(Answer::Order(Box::new(OrderAnswer::Amending { order: id, attempt: serial, signing })))
    }

    /// Checks the new size against the desk, and that the order is in a state to get it.
    fn check_amendment(
        &self,
        present: TermAndTime,
        order: &Order,
        amended: &Intent,
        before: Size,
        wall_ms: i64,
    ) -> Checked {
        let lease = self.lease_of(&amended.lease);
        let request = self.request(present, Sender::Cluster, lease.as_ref(), wall_ms);

        // The limits already count the order with this quantity and notional.
        let counted = order.quantity(&order.evidence()).unwrap_or(before.quantity);
        let notional = order.valuation.as_ref().map_or(Total::ZERO, |valuation| valuation.notional(counted));

        // An amendment has no waivers but that of the collar: the order rests, so the position has its exit.
        let waivers = Waivers { better_price: self.protects(&order.position_key()), ..Waivers::default() };
        let request = CheckContext { waivers, ..request };
        // `with_agreement` adds a reason while the states of the nodes differ without a majority.
        let checked = self.with_agreement(self.desk().amend(amended, (counted.into(), notional), &request));

        let mut faults = Vec::new();
        let is_resting = matches!(order.status(present), Status::Open | Status::PartiallyFilled);
        if !is_resting || order.pending_amendment().is_some() {
            faults.push(Reason::NotInState);
        }

        // The venue would cancel an order whose new quantity is not above its fills.
        let filled = order.filled_quantity();
        if is_resting && filled.is_positive() && amended.quantity <= filled {
            let instrument = self.trading.configuration.instrument_of(&amended.account, &amended.symbol);
            let minimum = instrument.map_or(filled, |instrument| filled.saturating_plus(instrument.step));
            faults.push(Reason::Invalid(Field::Quantity, Fault::BelowMinimum { minimum }));
        }

        if faults.is_empty() { checked } else { Err([checked.err().unwrap_or_default(), faults].concat()) }
    }

    /// Returns the reasons against an authorised amendment that have come up since, as
    /// [`State::reasons_against_sending`] does for an order.
    pub fn reasons_against_amending(&self, order: &Order, present: TermAndTime) -> Vec<Reason> {
        let Some((intent, amendment)) = order.intent().zip(order.pending_amendment()) else {
            return vec![Reason::NotInState];
        };

        let amended = intent.amended(amendment.asked, amendment.lease.clone(), amendment.token);
        self.reasons_since(order.id, &amended, &amendment.authorization, present)
    }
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
