//! The JSON format of fault scripts: the condition and the effect of each fault.
//!
//! [`Fault::parse`] reads each fault of `POST /faults`. It rejects unknown fields and values that contradict
//! each other, with a message for the author of the script. Then none of the faults in the request is added.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::rewrite::Rewrite;
use super::signal::Signal;
use crate::amount;

/// A fault for requests, or for events of the user data stream.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "on", rename_all = "snake_case")]
pub enum Fault {
    Request(Rule<RequestMatch, RequestAct>),
    Event(Rule<EventMatch, EventAct>),
}

/// The condition of a fault and its effect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule<M, A> {
    /// A label for people and for the ledger.
    #[serde(default)]
    pub name: String,
    #[serde(rename = "match", default)]
    pub matched: M,
    /// The first match that the fault affects, counted from 1.
    #[serde(default = "one")]
    pub nth: u64,
    /// The number of matches that the fault affects; null for all.
    #[serde(default = "only_one")]
    pub count: Option<u64>,
    /// The probability with which a match is affected, from `"0"` to `"1"`. The seed decides.
    #[serde(default)]
    pub chance: Option<String>,
    #[serde(rename = "do")]
    pub act: A,
}

/// The conditions for a request. A missing field matches everything.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RequestMatch {
    /// The HTTP method, in upper case.
    pub method: Option<String>,
    pub path: Option<String>,
    /// A method of the WebSocket API.
    pub ws_method: Option<String>,
    pub symbol: Option<String>,
    /// `newClientOrderId` of a new order, `origClientOrderId` of a cancel or a query; the id of a list or of
    /// either leg; `clientAlgoId`; any id in a batch.
    pub client_order_id: Option<String>,
    /// The name of a parameter that the request has, or its name and value, as in `type=MARKET`.
    pub parameter: Option<String>,
    /// The account of the API key.
    pub account: Option<String>,
    /// The address of the client.
    pub address: Option<String>,
}

/// The conditions for an event. A missing field matches everything.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EventMatch {
    /// `executionReport`, `listStatus`, `outboundAccountPosition` or `balanceUpdate`; for futures
    /// `ORDER_TRADE_UPDATE`, `ALGO_UPDATE`, `ACCOUNT_UPDATE` or `ACCOUNT_CONFIG_UPDATE`.
    pub event: Option<String>,
    /// The execution type of an order event: `NEW`, `TRADE`, `CANCELED` …; the status of an algo order.
    pub execution: Option<String>,
    pub symbol: Option<String>,
    pub client_order_id: Option<String>,
}

/// The effect of a fault on a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestAct {
    /// Never executes the request, and closes the connection without an answer.
    DropRequest,
    /// Executes the request, and closes the connection without an answer.
    DropResponse,
    /// Sends no answer for some time, then closes the connection.
    Hang(Hang),
    /// Executes the request, sends only a part of the answer's body, then closes the connection. Over
    /// WebSocket the same as `drop_response`.
    CutBody(CutBody),
    /// Executes the request and answers late.
    Delay(Delay),
    /// Sends another answer than the real one.
    Answer(Answer),
    /// Checks the request now, sends another answer than the real one, and executes the request late.
    EngineDelay(EngineDelay),
    /// Executes and answers the request, then closes the connection.
    Close,
    /// Never executes the request, and answers with a redirect. Over WebSocket the same as `drop_request`.
    Redirect(Redirect),
    /// Executes the request, and changes fields of a successful answer.
    Rewrite(Rewrite),
}

/// See [`RequestAct::Hang`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hang {
    pub ms: u64,
    /// Whether the request is executed all the same.
    pub executed: bool,
}

/// See [`RequestAct::CutBody`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CutBody {
    /// The number of bytes of the body that are sent.
    pub after_bytes: usize,
}

/// See [`RequestAct::Delay`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Delay {
    /// Delay between arrival and execution. The timestamp is checked before and after it.
    pub before_ms: u64,
    /// Delay between execution and answer.
    pub after_ms: u64,
}

/// See [`RequestAct::Answer`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answer {
    /// Whether the request is executed all the same. An engine delay does not need it, because it always
    /// executes the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executed: Option<bool>,
    /// A predefined answer, instead of `status`.
    #[serde(default)]
    pub signal: Option<Signal>,
    #[serde(default)]
    pub status: Option<u16>,
    /// Without a code the answer is HTML, as from a proxy in front of the exchange.
    #[serde(default)]
    pub code: Option<i64>,
    #[serde(default)]
    pub msg: Option<String>,
    #[serde(default)]
    pub retry_after_s: Option<i64>,
}

/// See [`RequestAct::EngineDelay`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EngineDelay {
    /// Delay between the checks and the engine. The timestamp of the request is not checked again.
    pub ms: u64,
    pub answer: Answer,
    /// Delay between the checks and the answer.
    #[serde(default)]
    pub answer_after_ms: u64,
}

/// See [`RequestAct::Redirect`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Redirect {
    /// One of 301, 302, 303, 307 and 308.
    pub status: u16,
    pub location: String,
}

/// The effect of a fault on an event of the user data stream.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventAct {
    /// Drops the event; the stream continues.
    Lose,
    /// Sends the event twice.
    Duplicate,
    /// Sends the event after the next one.
    Reorder,
    /// Sends the event later, without delaying the events after it.
    Delay(EventDelay),
    /// Drops the event and closes the connections of its subscribers.
    CloseStream,
    /// Changes fields of the event.
    Rewrite(Rewrite),
}

/// See [`EventAct::Delay`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventDelay {
    pub ms: u64,
}

fn one() -> u64 {
    1
}

fn only_one() -> Option<u64> {
    Some(1)
}

impl Fault {
    /// Parses a fault. The error describes what is wrong with it.
    pub fn parse(value: &Value) -> Result<Fault, String> {
        let fault: Fault = serde_json::from_value(value.clone()).map_err(|error| error.to_string())?;
        match &fault {
            Fault::Request(rule) => {
                rule.check()?;
                rule.matched.check()?;
                rule.act.check()?;
            }
            Fault::Event(rule) => rule.check()?,
        }
        Ok(fault)
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Fault::Request(rule) => &rule.name,
            Fault::Event(rule) => &rule.name,
        }
    }
}

impl<M, A> Rule<M, A> {
    /// Checks that `nth` counts from 1, and that `chance` is a probability.
    fn check(&self) -> Result<(), String> {
        if self.nth == 0 {
            return Err("nth must be at least 1".into());
        }
        let is_probability =
            |chance: &String| amount::parse(chance).is_some_and(|chance| chance <= Decimal::ONE);
        match &self.chance {
            Some(chance) if !is_probability(chance) => {
                Err(format!("chance {chance:?} is not a decimal between \"0\" and \"1\""))
            }
            _ => Ok(()),
        }
    }
}

impl RequestMatch {
    fn check(&self) -> Result<(), String> {
        if self.ws_method.is_some() && (self.path.is_some() || self.method.is_some()) {
            return Err("match must not combine ws_method with method or path".into());
        }
        Ok(())
    }
}

impl RequestAct {
    /// Checks that the effect is complete and does not contradict itself.
    fn check(&self) -> Result<(), String> {
        match self {
            RequestAct::Answer(answer) if answer.executed.is_none() => {
                Err("missing field `executed`: set whether the request is executed".into())
            }
            RequestAct::Answer(answer) => answer.check(),
            RequestAct::EngineDelay(EngineDelay { answer, .. }) if answer.executed == Some(false) => {
                Err("executed must not be false: engine_delay always executes the request".into())
            }
            RequestAct::EngineDelay(delay) => delay.answer.check(),
            RequestAct::Redirect(Redirect { status: 301 | 302 | 303 | 307 | 308, .. }) => Ok(()),
            RequestAct::Redirect(redirect) => {
                Err(format!("status {} is not a redirect; use 301, 302, 303, 307 or 308", redirect.status))
            }
            _ => Ok(()),
        }
    }
}

impl Answer {
    /// Checks that the answer has either a signal or a valid HTTP status, and not both.
    fn check(&self) -> Result<(), String> {
        match (self.signal, self.status) {
            (Some(_), None) | (None, Some(200..=599)) => Ok(()),
            (None, Some(status)) => Err(format!("status {status} is not between 200 and 599")),
            _ => Err("an answer needs either a signal or a status".into()),
        }
    }
}
