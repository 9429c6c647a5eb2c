//! Amends an order, and waits for the exchange's answer.
//!
//! A refusal by the log is an error. Once the amendment is authorised the call succeeds, and its reply has
//! the state: an amendment without an outcome must never look applied or refused.
//!
//! An amendment is identified by the serial of its authorisation. An order keeps only its last amendment.

use std::time::Duration;

use domain::orders::amendment::{AmendOutcome, Amendment};
use domain::orders::command::{Amend, OrderAction, OrderAnswer};
use domain::orders::id::OrderId;
use domain::orders::order::TermAndTime;
use domain::{Answer, Decimal, Serial, State};
use tokio::time::timeout;
use tonic::Status;
use wire::v1;

use crate::call::{header, propose, reused_request_id};
use crate::faults::RequestErrors;
use crate::limits::{AMEND_WAIT_DEFAULT, AMEND_WAIT_MAX};
use crate::order::request::{self, OrderRef};
use crate::order::{Found, Orders, action, order};
use crate::refusal::{Reason, from_reasons};
use crate::write_id::WriteId;

impl Orders {
    pub(super) async fn amend_order(
        &self,
        write_id: &WriteId,
        request: v1::AmendRequest,
    ) -> Result<v1::AmendResponse, Status> {
        let v1::AmendRequest { which, quantity, price, lease, token, request_id: _, wait_ms } = request;
        let mut faults = RequestErrors::default();
        let name = match which {
            Some(v1::amend_request::Which::OrderId(id)) => Some(OrderRef::id(id)),
            Some(v1::amend_request::Which::ClientOrderId(text)) => OrderRef::client(&text, &mut faults),
            None => OrderRef::missing(&mut faults),
        };
        if quantity.is_none() && price.is_none() {
            faults.add_error("quantity", "missing; set quantity, price or both");
        }
        let quantity = faults.optional("quantity", quantity.as_ref());
        let price = faults.optional("price", price.as_ref());
        let authority = request::authority(&lease, token, &mut faults);
        let wait = parse_wait(wait_ms, &mut faults);
        faults.into_result(Reason::InvalidOrder)?;
        let (name, (lease, token)) = name.zip(authority).expect("the request has no errors");

        let Found { row, .. } = self.find_or_refuse(&name).await?;

        let amend = Amend {
            order: row.id,
            account: row.account().clone(),
            quantity,
            price,
            lease: lease.clone(),
            token,
            // The leader sets the time that is signed.
            wall_ms: None,
        };
        let outcome = propose(&self.replica, write_id, action(OrderAction::Amend(amend))).await?;
        let Answer::Order(answer) = &outcome.answer else { return Err(reused_request_id()) };
        let serial = match &**answer {
            OrderAnswer::Amending { attempt, .. } => *attempt,
            OrderAnswer::Refused { reasons } => {
                let refused = from_reasons(reasons, None, outcome.repeated);
                // This adds a hint if the token is that of a lease in another Redis database.
                return Err(self.with_database(refused, reasons, &lease, token).await);
            }
            _ => return Err(reused_request_id()),
        };

        // After the timeout the reply shows the amendment as pending or unknown.
        let _ = timeout(wait, self.until_decided(row.id, serial)).await;

        // The key finds the order's tombstone if it has moved to the history by now.
        let key = row.strategy_key();
        let order = self.read_after_write(&outcome, |view| order(view, row.id, key.as_ref())).await?;
        let amendment = order.amendment.clone().filter(|last| last.serial == serial.0);
        Ok(v1::AmendResponse {
            header: Some(header(&self.replica, &outcome)),
            amendment: Some(amendment.unwrap_or_else(|| no_longer_known(serial, quantity, price))),
            order: Some(order),
        })
    }

    /// Waits until this node knows the outcome of the amendment with this serial.
    async fn until_decided(&self, id: OrderId, serial: Serial) {
        let mut watch = self.replica.watch();
        while !is_decided(&self.replica.local(), id, serial) {
            watch.changed().await;
        }
    }
}

/// Parses the time for which the call waits for the exchange's answer.
fn parse_wait(wait_ms: Option<u32>, faults: &mut RequestErrors) -> Duration {
    let wait = wait_ms.map_or(AMEND_WAIT_DEFAULT, |ms| Duration::from_millis(ms.into()));
    if wait > AMEND_WAIT_MAX {
        faults.add_error("wait_ms", format!("must be at most {}", AMEND_WAIT_MAX.as_millis()));
    }
    wait
}

/// Whether a state has the amendment with this serial, and no longer waits for its outcome.
fn is_decided(state: &State, id: OrderId, serial: Serial) -> bool {
    let last = state.orders().get(id).and_then(|order| order.amendment.as_deref());
    let awaited = last.filter(|last| last.authorization.serial == serial);

    // Outcomes are ordered by their evidence: only "applied" and "not applied" are greater than "unknown". An
    // amendment that is gone from a state which has applied it was followed by another, or archived.
    state.serial() >= serial && awaited.is_none_or(|awaited| awaited.outcome > Some(AmendOutcome::Unknown))
}

/// Returns an amendment that the order no longer has: a repeated call can come after the next one.
fn no_longer_known(serial: Serial, quantity: Option<Decimal>, price: Option<Decimal>) -> v1::Amendment {
    v1::Amendment {
        serial: serial.0,
        state: v1::AmendmentState::Unknown.into(),
        quantity: quantity.map(|quantity| quantity.to_string()).unwrap_or_default(),
        price: price.map(|price| price.to_string()).unwrap_or_default(),
        reason: Some("the order was amended again or archived since".into()),
        ..v1::Amendment::default()
    }
}

pub(super) fn to_wire(amendment: &Amendment, present: TermAndTime) -> v1::Amendment {
    let (state, reason) = match &amendment.outcome {
        Some(AmendOutcome::Applied) => (v1::AmendmentState::Applied, None),
        Some(AmendOutcome::NotApplied(reason)) => {
            (v1::AmendmentState::NotApplied, Some(reason.as_str().to_owned()))
        }
        Some(AmendOutcome::Unknown) => (v1::AmendmentState::Unknown, None),
        // No answer is expected any more, so only a query can find the outcome.
        None if amendment.is_in_doubt(present) => (v1::AmendmentState::Unknown, None),
        None => (v1::AmendmentState::Pending, None),
    };

    v1::Amendment {
        serial: amendment.authorization.serial.0,
        state: state.into(),
        quantity: amendment.asked.quantity.to_string(),
        price: amendment.asked.price.to_string(),
        previous_quantity: amendment.before.quantity.to_string(),
        previous_price: amendment.before.price.to_string(),
        reason,
    }
}
