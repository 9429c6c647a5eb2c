//! The path of a request: arrival, faults, rate limits, authentication, execution, answer.
//!
//! A request passes [`Venue::arrive`] first, and is then executed. A request that fails a check gets Binance's error as its
//! answer. The ledger records the real result of each order request, whatever a fault tells the caller. An `engine_delay` fault
//! splits the path: the checks run at once, the engine executes the request later. While [`LATE_REQUESTS_MAX`] requests are
//! delayed, further ones are refused.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Venue;
use super::call::{Call, RequestContext};
use super::reply::{RawAnswer, Reply};
use crate::api::{EngineStep, Handled, Security, is_path, run};
use crate::fault::{EngineDelay, RequestAct};
use crate::limits::LATE_REQUESTS_MAX;
use crate::refusal::Refusal;

/// The prefix of all REST paths that Binance's test network serves.
const SPOT_PATH: &str = "/api/";

/// A request that has arrived and is recorded.
#[derive(Clone, Debug)]
pub struct Arrival {
    pub(super) arrived_ms: i64,
    /// The number of the request in the ledger.
    number: Option<u64>,
    /// The effect of the fault that applies to the request.
    pub act: Option<RequestAct>,
}

/// Requests that are already checked and answered, but reach the engine later.
#[derive(Default)]
pub(super) struct LateRequests {
    /// Requests by the time at which they reach the engine, then by number.
    waiting: BTreeMap<(i64, u64), LateRequest>,
    numbers: u64,
}

struct LateRequest {
    step: EngineStep,
    /// The number of the request in the ledger.
    number: Option<u64>,
}

impl std::fmt::Debug for LateRequests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.waiting.keys()).finish()
    }
}

impl Venue {
    /// Records a request in the ledger and finds the fault that applies to it.
    pub fn arrive(&mut self, now_ms: i64, call: &Call) -> Arrival {
        self.advance(now_ms);
        let is_banned = self.segment(call.product).usage.is_banned(&call.address, self.now_ms);
        self.ledger.requests_while_banned += u64::from(is_banned);
        if call.door.is_some() {
            *self.ledger.counts.entry(call.name.clone()).or_default() += 1;
        }
        let account = self.account_of(call);
        // A banned address always gets the answer of the ban; a fault must not replace it.
        let met = if is_banned { None } else { self.faults.meet_request(&call.facts(account)) };
        let (name, act) = met.map_or((None, None), |(name, act)| (Some(name), Some(act)));
        let is_of_orders = call.door.is_some_and(|door| door.operation.is_of_orders());
        let number = is_of_orders.then(|| self.ledger.arrived(call.row(self.now_ms, account, name)));
        Arrival { arrived_ms: self.now_ms, number, act }
    }

    /// Executes a request and returns the HTTP answer. A fault that changes the answer applies here; the caller applies its
    /// effect on the connection.
    pub fn execute(&mut self, now_ms: i64, arrival: &Arrival, call: &Call) -> Reply {
        let answered = self.answer(now_ms, arrival, call);
        self.reply(call, answered)
    }

    /// Executes a request and returns the answer in the envelope of the WebSocket API.
    pub fn execute_ws(&mut self, now_ms: i64, arrival: &Arrival, call: &Call, id: &Value) -> Value {
        let answered = self.answer(now_ms, arrival, call);
        self.envelope(call, answered, id)
    }

    fn answer(&mut self, now_ms: i64, arrival: &Arrival, call: &Call) -> RawAnswer {
        self.advance(now_ms);
        if self.is_test_network && call.path.as_deref().is_some_and(|path| !path.starts_with(SPOT_PATH)) {
            return RawAnswer::Machine { status: 404, text: "Not Found".into(), retry_at_ms: None };
        }
        match &arrival.act {
            Some(RequestAct::Answer(answer)) => {
                if answer.executed == Some(true) {
                    let _true_answer = self.carry_out(arrival, call);
                }
                self.forge(call, answer)
            }
            Some(RequestAct::EngineDelay(delay)) => self.delay_execution(arrival, call, delay),
            Some(RequestAct::Rewrite(rewrite)) => {
                let mut result = self.carry_out(arrival, call);
                if let Ok(answer) = &mut result {
                    rewrite.apply(answer);
                }
                RawAnswer::Exchange(result)
            }
            _ => RawAnswer::Exchange(self.carry_out(arrival, call)),
        }
    }

    fn carry_out(&mut self, arrival: &Arrival, call: &Call) -> Result<Value, Refusal> {
        let result = self.charge(call).and_then(|()| {
            let result = self.check_request(arrival, call).and_then(|handled| handled.finish(self));
            self.charge_refused(call, result.is_err());
            result
        });
        self.write_down(arrival.number, &result);
        result
    }

    /// Checks a request now and lets the engine execute it later. A request that is refused by the checks, or does not need the
    /// engine, is answered as without the fault.
    fn delay_execution(&mut self, arrival: &Arrival, call: &Call, delay: &EngineDelay) -> RawAnswer {
        let handled = self.charge(call).and_then(|()| {
            // The answer is not a success, whatever the engine does later, so the request has its weight.
            self.charge_refused(call, true);
            self.check_request(arrival, call)
        });
        let result = match handled {
            Ok(Handled::ForEngine(_)) if self.late.waiting.len() >= LATE_REQUESTS_MAX => {
                Err(Refusal::overloaded())
            }
            Ok(Handled::ForEngine(step)) => {
                let delay_ms = i64::try_from(delay.ms).unwrap_or(i64::MAX);
                self.late.numbers += 1;
                let place = (self.now_ms.saturating_add(delay_ms), self.late.numbers);
                self.late.waiting.insert(place, LateRequest { step, number: arrival.number });
                return self.forge(call, &delay.answer);
            }
            Ok(Handled::Answered(value)) => Ok(value),
            Err(refusal) => Err(refusal),
        };
        self.write_down(arrival.number, &result);
        RawAnswer::Exchange(result)
    }

    /// Executes the delayed requests that are due.
    pub(super) fn carry_out_late(&mut self) {
        while let Some(first) = self.late.waiting.first_entry() {
            if first.key().0 > self.now_ms {
                return;
            }
            let LateRequest { step, number } = first.remove();
            let result = step(self);
            self.write_down(number, &result);
        }
    }

    /// Records the real result of a request in the ledger.
    fn write_down(&mut self, number: Option<u64>, result: &Result<Value, Refusal>) {
        let Some(number) = number else { return };
        let (status, code) = match result {
            Ok(_) => (200, None),
            Err(refusal) => (refusal.status, Some(refusal.code)),
        };
        self.ledger.executed(number, self.now_ms, status, code);
    }

    /// Charges a request to its address, with the weight that does not depend on the result.
    fn charge(&mut self, call: &Call) -> Result<(), Refusal> {
        let weight = if call.weighs_only_if_refused() { 0 } else { call.weight() };
        let now_ms = self.now_ms;
        self.segment_mut(call.product).usage.charge(&call.address, now_ms, weight)
    }

    /// Adds the weight of a request that counts only if it is refused.
    fn charge_refused(&mut self, call: &Call, is_refused: bool) {
        if is_refused && call.weighs_only_if_refused() {
            let now_ms = self.now_ms;
            self.segment_mut(call.product).usage.add_weight(&call.address, now_ms, call.weight());
        }
    }

    fn check_request(&mut self, arrival: &Arrival, call: &Call) -> Result<Handled, Refusal> {
        let door = call.door.ok_or_else(|| no_such_door(call))?;
        if self.in_maintenance && !door.operation.is_of_status() {
            return Err(Refusal::shutting_down());
        }
        let params = call.params.as_ref().map_err(Clone::clone)?;
        let key = match door.security {
            Security::Anybody | Security::Session => None,
            Security::Keyed => Some(self.key_of(call)?),
            Security::Signed => Some(self.authenticate(arrival.arrived_ms, call, door, params)?),
        };
        if let Some(key) = key {
            key.permit(door.operation)?;
        }
        let sent = params.names().count();
        let read = params.names().filter(|name| door.reads(name)).count();
        if read < sent {
            return Err(Refusal::unread(read, sent));
        }
        let visitor = RequestContext { product: call.product, params, key, session: call.session };
        run(self, door.operation, &visitor)
    }
}

fn no_such_door(call: &Call) -> Refusal {
    match &call.path {
        None => Refusal::new(400, -1020, "This operation is not supported."),
        Some(path) if is_path(path) => Refusal::new(405, -1020, "This operation is not supported."),
        Some(_) => Refusal::new(404, -1020, "This operation is not supported."),
    }
}
