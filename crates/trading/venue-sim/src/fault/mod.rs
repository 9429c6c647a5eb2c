//! Fault injection: scripted faults that change how the exchange treats requests and events.
//!
//! Tests set the script over the control API before they act. Every request and event is checked against the
//! list, and only the first fault that applies takes effect. The same script, seed and requests give the same
//! faults.

mod rewrite;
mod script;
mod signal;

use rust_decimal::Decimal;
use serde::Serialize;

pub use rewrite::Rewrite;
pub use script::{
    Answer, CutBody, Delay, EngineDelay, EventAct, EventDelay, EventMatch, Fault, Hang, Redirect, RequestAct,
    RequestMatch, Rule,
};
pub use signal::Signal;

use crate::amount;
use crate::limits::FAULTS_MAX;
use crate::params::Params;
use crate::random::Random;

/// A fault in the list, with its counters.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct FaultEntry {
    pub(crate) id: u64,
    #[serde(flatten)]
    pub(crate) fault: Fault,
    /// Requests or events that matched.
    pub(crate) seen: u64,
    /// Matches that the fault affected.
    pub(crate) met: u64,
}

/// All faults in the order in which they were added. Only the first one that applies takes effect.
#[derive(Clone, Debug)]
pub(crate) struct Faults {
    armed: Vec<FaultEntry>,
    ids: u64,
    rng: Random,
}

/// The properties of a request that a fault can match.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RequestFacts<'a> {
    pub(crate) method: Option<&'a str>,
    pub(crate) path: Option<&'a str>,
    pub(crate) ws_method: Option<&'a str>,
    pub(crate) symbol: Option<&'a str>,
    pub(crate) client_order_id: Option<&'a str>,
    pub(crate) leg_client_order_ids: &'a [String],
    pub(crate) params: Option<&'a Params>,
    pub(crate) account: Option<&'a str>,
    pub(crate) address: &'a str,
}

/// The properties of an event that a fault can match.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EventFacts<'a> {
    pub(crate) event: &'a str,
    pub(crate) execution: Option<&'a str>,
    pub(crate) symbol: Option<&'a str>,
    pub(crate) client_order_id: Option<&'a str>,
}

impl Faults {
    pub(crate) fn new(rng: Random) -> Faults {
        Faults { armed: Vec::new(), ids: 0, rng }
    }

    /// Adds faults, all or none. Returns their ids.
    pub(crate) fn arm(&mut self, faults: Vec<Fault>) -> Result<Vec<u64>, String> {
        if self.armed.len() + faults.len() > FAULTS_MAX {
            return Err(format!(
                "too many faults: the limit is {FAULTS_MAX}; remove all with DELETE /faults"
            ));
        }
        let first = self.ids + 1;
        for fault in faults {
            self.ids += 1;
            self.armed.push(FaultEntry { id: self.ids, fault, seen: 0, met: 0 });
        }
        Ok((first..=self.ids).collect())
    }

    /// Removes all faults, or those with this name. Returns their number.
    pub(crate) fn disarm(&mut self, name: Option<&str>) -> usize {
        let before = self.armed.len();
        self.armed.retain(|armed| name.is_some_and(|name| armed.fault.name() != name));
        before - self.armed.len()
    }

    pub(crate) fn list(&self) -> &[FaultEntry] {
        &self.armed
    }

    /// Returns the name and the effect of the fault that applies to a request.
    pub(crate) fn effect_on_request(&mut self, facts: &RequestFacts<'_>) -> Option<(String, RequestAct)> {
        for armed in &mut self.armed {
            let Fault::Request(rule) = &armed.fault else { continue };
            if rule.matched.matches(facts) && rule.count_match(&mut armed.seen, &mut armed.met, &mut self.rng)
            {
                return Some((rule.name.clone(), rule.act.clone()));
            }
        }
        None
    }

    /// Returns the effect of the fault that applies to an event.
    pub(crate) fn effect_on_event(&mut self, facts: &EventFacts<'_>) -> Option<EventAct> {
        for armed in &mut self.armed {
            let Fault::Event(rule) = &armed.fault else { continue };
            if rule.matched.matches(facts) && rule.count_match(&mut armed.seen, &mut armed.met, &mut self.rng)
            {
                return Some(rule.act.clone());
            }
        }
        None
    }
}

impl<M, A> Rule<M, A> {
    /// Counts a match in `seen`, and returns whether the fault applies to it. If so, it also counts in `met`.
    fn count_match(&self, seen: &mut u64, met: &mut u64, rng: &mut Random) -> bool {
        *seen += 1;
        let is_in_range = *seen >= self.nth && self.count.is_none_or(|count| *met < count);
        let applies = is_in_range && self.is_drawn(rng);
        *met += u64::from(applies);
        applies
    }

    /// Returns true with the fault's probability. A fault without one always applies, and draws no random
    /// number.
    fn is_drawn(&self, rng: &mut Random) -> bool {
        let Some(probability) = self.chance.as_deref().and_then(amount::parse) else { return true };
        let millionths = i64::try_from(rng.below(1_000_000)).expect("below a million");
        Decimal::new(millionths, 6) < probability
    }
}

impl RequestMatch {
    /// Returns whether a request meets every condition that is set. The client order id can also be that of a
    /// leg, or of an order in a batch.
    fn matches(&self, facts: &RequestFacts<'_>) -> bool {
        let names_order = satisfies(&self.client_order_id, facts.client_order_id)
            || facts.leg_client_order_ids.iter().any(|id| satisfies(&self.client_order_id, Some(id)));
        let has_parameter = |wanted: &String| {
            facts.params.is_some_and(|params| match wanted.split_once('=') {
                Some((name, value)) => params.raw(name) == Some(value),
                None => params.raw(wanted).is_some(),
            })
        };
        satisfies(&self.method, facts.method)
            && satisfies(&self.path, facts.path)
            && satisfies(&self.ws_method, facts.ws_method)
            && satisfies(&self.symbol, facts.symbol)
            && names_order
            && self.parameter.as_ref().is_none_or(has_parameter)
            && satisfies(&self.account, facts.account)
            && satisfies(&self.address, Some(facts.address))
    }
}

impl EventMatch {
    fn matches(&self, facts: &EventFacts<'_>) -> bool {
        satisfies(&self.event, Some(facts.event))
            && satisfies(&self.execution, facts.execution)
            && satisfies(&self.symbol, facts.symbol)
            && satisfies(&self.client_order_id, facts.client_order_id)
    }
}

/// Returns whether a value meets a condition. A missing condition matches everything.
fn satisfies(wanted: &Option<String>, actual: Option<&str>) -> bool {
    wanted.is_none() || wanted.as_deref() == actual
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn faults(script: &[Value]) -> Faults {
        let mut faults = Faults::new(Random::new(7, 0));
        faults.arm(script.iter().map(|fault| Fault::parse(fault).unwrap()).collect()).unwrap();
        faults
    }

    fn order_request<'a>(client_order_id: &'a str) -> RequestFacts<'a> {
        RequestFacts {
            method: Some("POST"),
            path: Some("/api/v3/order"),
            client_order_id: Some(client_order_id),
            ..RequestFacts::default()
        }
    }

    /// The first fault drops the second and the third request for the order `a`. Every other order request
    /// falls through to the second fault, a delay.
    #[test]
    fn fault_applies_from_nth_match_on() {
        let mut faults = faults(&[
            json!({"on": "request", "match": {"method": "POST", "client_order_id": "a"}, "nth": 2, "count": 2, "do": "drop_request"}),
            json!({"on": "request", "match": {"path": "/api/v3/order"}, "count": null, "do": {"delay": {"before_ms": 5}}}),
        ]);
        let mut met = |id| faults.effect_on_request(&order_request(id)).map(|(_, act)| act);
        let delay = Some(RequestAct::Delay(Delay { before_ms: 5, after_ms: 0 }));
        assert_eq!(met("a"), delay);
        assert_eq!(met("b"), delay);
        assert_eq!(met("a"), Some(RequestAct::DropRequest));
        assert_eq!(met("a"), Some(RequestAct::DropRequest));
        assert_eq!(met("a"), delay);
        assert_eq!(faults.effect_on_request(&RequestFacts::default()), None);
    }

    #[test]
    fn same_seed_draws_same_faults() {
        let script = [json!({"on": "event", "count": null, "chance": "0.5", "do": "lose"})];
        let draw = || {
            let mut faults = faults(&script);
            (0..100).map(|_| faults.effect_on_event(&EventFacts::default()).is_some()).collect::<Vec<_>>()
        };
        assert_eq!(draw(), draw());
        assert!((30..70).contains(&draw().iter().filter(|lost| **lost).count()));
    }

    #[test]
    fn invalid_fault_is_rejected_with_reason() {
        for (script, words) in [
            (json!({"do": "drop_request"}), "missing field `on`"),
            (json!({"on": "request"}), "missing field `do`"),
            (json!({"on": "request", "do": "explode"}), "unknown variant `explode`"),
            (json!({"on": "request", "match": {"pth": "/"}, "do": "close"}), "unknown field `pth`"),
            (json!({"on": "request", "nth": 0, "do": "close"}), "nth must be at least 1"),
            (json!({"on": "request", "chance": "2", "do": "close"}), "chance \"2\""),
            (json!({"on": "request", "do": {"answer": {"executed": true}}}), "either a signal or a status"),
            (
                json!({"on": "request", "do": {"redirect": {"status": 200, "location": "/"}}}),
                "is not a redirect",
            ),
            (json!({"on": "request", "do": {"answer": {"signal": "banned"}}}), "missing field `executed`"),
            (json!({"on": "request", "do": {"engine_delay": {"ms": 1}}}), "missing field `answer`"),
            (
                json!({"on": "request", "do": {"engine_delay": {"ms": 1, "answer": {"signal": "banned", "executed": false}}}}),
                "always executes the request",
            ),
            (json!({"on": "event", "do": "drop_request"}), "unknown variant `drop_request`"),
            (json!({"on": "request", "do": "close", "often": true}), "unknown field `often`"),
        ] {
            let error = Fault::parse(&script).unwrap_err();
            assert!(error.contains(words), "{script}: {error}");
        }
    }
}
