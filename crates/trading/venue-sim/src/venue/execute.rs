//! The path of a request: arrival, faults, rate limits, authentication, execution, answer.
//!
//! A request passes [`Venue::arrive`] first, and is then executed. A request that fails a check gets
//! Binance's error as its answer. The ledger records the real result of each order request, whatever a fault
//! tells the caller. An `engine_delay` fault splits the path: the checks run at once, the engine executes the
//! request later. While [`LATE_REQUESTS_MAX`] requests are delayed, further ones are refused.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Venue;
use super::call::{Call, RequestContext};
use super::reply::{RawAnswer, Reply};
use crate::api::{EngineStep, Handled, Json, Security, is_path, run};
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
        if call.endpoint.is_some() {
            *self.ledger.counts.entry(call.name.clone()).or_default() += 1;
        }

        let account = self.account_of(call);
        // A banned address always gets the answer of the ban; a fault must not replace it.
        let fault = if is_banned { None } else { self.faults.effect_on_request(&call.facts(account)) };
        let (fault_name, act) = fault.unzip();

        // The ledger has a row only for requests that change orders.
        let is_of_orders = call.endpoint.is_some_and(|endpoint| endpoint.operation.is_of_orders());
        let number = is_of_orders.then(|| self.ledger.arrived(call.row(self.now_ms, account, fault_name)));
        Arrival { arrived_ms: self.now_ms, number, act }
    }

    /// Executes a request and returns the HTTP answer. A fault that changes the answer applies here; the
    /// caller applies its effect on the connection.
    pub fn execute(&mut self, now_ms: i64, arrival: &Arrival, call: &Call) -> Reply {
        let answered = self.answer(now_ms, arrival, call);
        self.reply(call, answered)
    }

    /// Executes a request and returns the answer in the envelope of the WebSocket API.
    pub fn execute_ws(&mut self, now_ms: i64, arrival: &Arrival, call: &Call, id: &Value) -> Value {
        let answered = self.answer(now_ms, arrival, call);
        self.envelope(call, answered, id)
    }

    /// Returns the answer that the client gets: the real one, or the one that the request's fault puts in its
    /// place. The fault also decides whether and when the request is executed.
    fn answer(&mut self, now_ms: i64, arrival: &Arrival, call: &Call) -> RawAnswer {
        self.advance(now_ms);
        // Binance's test network has neither the wallet's paths nor those of futures.
        if self.is_test_network && call.path.as_deref().is_some_and(|path| !path.starts_with(SPOT_PATH)) {
            return RawAnswer::Proxy { status: 404, text: "Not Found".into(), retry_at_ms: None };
        }

        match &arrival.act {
            Some(RequestAct::Answer(answer)) => {
                if answer.executed == Some(true) {
                    let _true_answer = self.charge_and_execute(arrival, call);
                }
                self.forge(call, answer)
            }
            Some(RequestAct::EngineDelay(delay)) => self.delay_execution(arrival, call, delay),
            Some(RequestAct::Rewrite(rewrite)) => {
                let mut result = self.charge_and_execute(arrival, call).map(Json::into_tree);
                if let Ok(answer) = &mut result {
                    rewrite.apply(answer);
                }
                RawAnswer::Exchange(result.map(Json::Tree))
            }
            // There is no fault, or one that the server applies to the connection.
            _ => RawAnswer::Exchange(self.charge_and_execute(arrival, call)),
        }
    }

    /// Charges a request to the rate limits, checks it and executes it. Returns its real result, which the
    /// ledger also records.
    fn charge_and_execute(&mut self, arrival: &Arrival, call: &Call) -> Result<Json, Refusal> {
        let result = self.charge(call).and_then(|()| {
            let result = self.check_request(arrival, call).and_then(|handled| handled.finish(self));
            self.charge_refused(call, result.is_err());
            result
        });
        self.record_result(arrival.number, &result);
        result
    }

    /// Checks a request now and lets the engine execute it later. A request that is refused by the checks, or
    /// does not need the engine, is answered as without the fault.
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
            // The client gets the script's answer now. The ledger gets the result when the step has run.
            Ok(Handled::ForEngine(step)) => {
                let delay_ms = i64::try_from(delay.ms).unwrap_or(i64::MAX);
                self.late.numbers += 1;
                let queue_key = (self.now_ms.saturating_add(delay_ms), self.late.numbers);
                self.late.waiting.insert(queue_key, LateRequest { step, number: arrival.number });
                return self.forge(call, &delay.answer);
            }
            Ok(Handled::Answered(answer)) => Ok(answer),
            Err(refusal) => Err(refusal),
        };
        self.record_result(arrival.number, &result);
        RawAnswer::Exchange(result)
    }

    /// Executes the delayed requests that are due.
    pub(super) fn execute_due_requests(&mut self) {
        while let Some(first) = self.late.waiting.first_entry() {
            let (due_ms, _) = *first.key();
            if due_ms > self.now_ms {
                return;
            }
            let LateRequest { step, number } = first.remove();
            let result = step(self);
            self.record_result(number, &result);
        }
    }

    /// Records the real result of a request in the ledger.
    fn record_result<T>(&mut self, number: Option<u64>, result: &Result<T, Refusal>) {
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

    /// Checks endpoint, API key and parameter names, then runs the handler. A request that changes orders
    /// comes back as a step that the engine has yet to execute.
    fn check_request(&mut self, arrival: &Arrival, call: &Call) -> Result<Handled, Refusal> {
        let endpoint = call.endpoint.ok_or_else(|| no_such_endpoint(call))?;
        if self.in_maintenance && !endpoint.operation.is_of_status() {
            return Err(Refusal::shutting_down());
        }
        let params = call.params.as_ref().map_err(Clone::clone)?;

        let key = match endpoint.security {
            Security::Public | Security::Session => None,
            Security::Keyed => Some(self.logged_on(call, params).map_or_else(|| self.key_of(call), Ok)?),
            Security::Signed => Some(self.authenticate(arrival.arrived_ms, call, endpoint, params)?),
        };
        if let Some(key) = key {
            key.permit(endpoint.operation)?;
        }

        // As at Binance, a parameter that the endpoint does not read is an error.
        let sent = params.names().count();
        let read = params.names().filter(|name| endpoint.reads(name)).count();
        if read < sent {
            return Err(Refusal::unread(read, sent));
        }

        let request = RequestContext { product: call.product, params, key, session: call.session };
        run(self, endpoint.operation, &request)
    }
}

/// Returns the refusal of a request without an endpoint: 400 over WebSocket, 405 for a known path with
/// another method, and otherwise 404.
fn no_such_endpoint(call: &Call) -> Refusal {
    match &call.path {
        None => Refusal::new(400, -1020, "This operation is not supported."),
        Some(path) if is_path(path) => Refusal::new(405, -1020, "This operation is not supported."),
        Some(_) => Refusal::new(404, -1020, "This operation is not supported."),
    }
}
