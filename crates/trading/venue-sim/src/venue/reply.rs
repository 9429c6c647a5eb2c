//! Builds the answers to requests, for HTTP and for the WebSocket API.
//!
//! It is the last step of each request. A fault can replace the real answer here. The ledger still records
//! the real one.

use serde_json::{Value, json};

use super::Venue;
use super::call::Call;
use crate::api::Json;
use crate::engine::Product;
use crate::fault::{Answer, Signal};
use crate::limits::BAN_MS_MIN;
use crate::rate;
use crate::refusal::Refusal;

/// The HTTP status of an answer to a banned address.
pub(crate) const BANNED: u16 = 418;

/// An HTTP answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The HTTP headers; names in lower case.
    pub headers: Vec<(&'static str, String)>,
    /// JSON, or the HTML of a proxy in front of the exchange.
    pub body: Body,
}

/// See [`Reply::body`].
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    Json(String),
    Html(String),
}

/// An answer before it is formatted for HTTP or the WebSocket API.
pub(super) enum RawAnswer {
    /// An answer of the exchange.
    Exchange(Result<Json, Refusal>),
    /// An answer of a proxy in front of the exchange.
    Proxy { status: u16, text: String, retry_at_ms: Option<i64> },
}

impl Venue {
    /// Returns the false answer of a fault. A 418 bans the address, as a real one would.
    pub(super) fn forge(&mut self, call: &Call, answer: &Answer) -> RawAnswer {
        let meaning = answer.signal.map(Signal::meaning);
        let status = meaning.as_ref().map(|meaning| meaning.status).or(answer.status).unwrap_or(500);
        let retry_at_ms = self.retry_at(status, answer);
        let until_ms = retry_at_ms.unwrap_or_default();
        if status == BANNED {
            self.segment_mut(call.product).usage.ban(&call.address, until_ms);
        }

        // The script's own code and message override those of its signal, which is a predefined answer.
        let error = meaning.and_then(|meaning| meaning.error);
        let code = answer.code.or(error.map(|(code, _)| code));
        let known_text =
            || error.map_or(String::new(), |(_, text)| text.replace("%s", &until_ms.to_string()));
        let text = answer.msg.clone().unwrap_or_else(known_text);

        // An answer without a code stands for one of a proxy in front of the exchange.
        match code {
            Some(code) => {
                RawAnswer::Exchange(Err(Refusal { retry_at_ms, ..Refusal::new(status, code, text) }))
            }
            None => RawAnswer::Proxy { status, text, retry_at_ms },
        }
    }

    /// Returns the time after which the caller may retry. Every 429 and 418 has one.
    fn retry_at(&self, status: u16, answer: &Answer) -> Option<i64> {
        if let Some(seconds) = answer.retry_after_s {
            return Some(self.now_ms.saturating_add(seconds.saturating_mul(1000)));
        }
        match (status, answer.signal) {
            (BANNED, _) => Some(self.now_ms + BAN_MS_MIN),
            (429, Some(Signal::TooManyOrders)) => Some(rate::next(self.now_ms, 10_000)),
            (429, _) => Some(rate::next(self.now_ms, rate::MINUTE_MS)),
            _ => None,
        }
    }

    /// Returns the header `Retry-After`, in seconds rounded up. Futures omit it if their setting
    /// `retry_after` is off.
    fn retry_after(&self, call: &Call, retry_at_ms: Option<i64>) -> Option<(&'static str, String)> {
        if call.product == Product::Futures && !self.futures_rules().retry_after {
            return None;
        }
        let wait_ms = retry_at_ms?.saturating_sub(self.now_ms).max(0);
        Some(("retry-after", (wait_ms.saturating_add(999) / 1000).to_string()))
    }

    /// Closes the WebSocket API connections of a banned client. The server closes the connection of the
    /// request itself after the answer.
    fn close_if_banned(&mut self, status: u16, call: &Call) {
        if status == BANNED {
            self.sessions.close_address(call.product, &call.address, call.session);
        }
    }

    /// Formats an answer for HTTP.
    pub(super) fn reply(&mut self, call: &Call, answered: RawAnswer) -> Reply {
        let result = match answered {
            RawAnswer::Exchange(result) => result,
            RawAnswer::Proxy { status, text, retry_at_ms } => {
                self.close_if_banned(status, call);
                let headers = self.retry_after(call, retry_at_ms).into_iter().collect();
                let body = Body::Html(format!("<html><body><h1>{status}</h1>{text}</body></html>\n"));
                return Reply { status, headers, body };
            }
        };

        let mut headers = self.headers(call);
        match result {
            Ok(body) => Reply { status: 200, headers, body: Body::Json(body.into_text()) },
            Err(refusal) => {
                self.close_if_banned(refusal.status, call);
                headers.extend(self.retry_after(call, refusal.retry_at_ms));
                let body = Body::Json(self.reworded(&refusal).body().to_string());
                Reply { status: refusal.status, headers, body }
            }
        }
    }

    /// Applies the setting `reworded_refusals`.
    fn reworded(&self, refusal: &Refusal) -> Refusal {
        let Some((code, msg)) = self.reworded_refusals.get(&refusal.code) else { return refusal.clone() };
        Refusal { code: *code, msg: msg.replace("%s", &refusal.msg), ..refusal.clone() }
    }

    /// Formats an answer in the envelope of the WebSocket API.
    pub(super) fn envelope(&mut self, call: &Call, answered: RawAnswer, id: &Value) -> Value {
        let result = match answered {
            RawAnswer::Exchange(result) => result,
            // A WebSocket cannot carry the HTML page of a proxy, so it becomes an unknown error.
            RawAnswer::Proxy { status, retry_at_ms, .. } => {
                let msg = "An unknown error occurred while processing the request.";
                Err(Refusal { retry_at_ms, ..Refusal::new(status, -1000, msg) })
            }
        };

        let mut envelope = match result {
            Ok(result) => json!({"id": id, "status": 200, "result": result.into_tree()}),
            Err(refusal) => {
                self.close_if_banned(refusal.status, call);
                let mut error = refusal.body();
                if let Some(retry_at_ms) = refusal.retry_at_ms {
                    error["data"] = json!({"serverTime": self.now_ms, "retryAfter": retry_at_ms});
                }
                json!({"id": id, "status": refusal.status, "error": error})
            }
        };

        if self.returns_rate_limits(call) {
            envelope["rateLimits"] = self.rate_limits(call);
        }
        envelope
    }

    /// Returns the rate limit headers of an HTTP answer: the address's used weight and, for a request that
    /// places orders, the account's order counts.
    fn headers(&mut self, call: &Call) -> Vec<(&'static str, String)> {
        let now_ms = self.now_ms;
        let used = self.segment_mut(call.product).usage.weight(&call.address, now_ms).to_string();
        let mut headers = vec![("x-mbx-used-weight", used.clone()), ("x-mbx-used-weight-1m", used)];

        let counts_orders = matches!(call.endpoint, Some(endpoint) if endpoint.operation.counts_orders());
        if counts_orders && let Some(account) = self.account_of(call) {
            let limits = self.allowance(call.product).orders();
            let counts = self.order_counts(call.product, account);
            let by_interval = limits.iter().zip(counts);
            headers.extend(by_interval.map(|((interval, _), count)| (interval.header, count.to_string())));
        }
        headers
    }

    /// Returns whether a WebSocket answer contains `rateLimits`. The request's parameter overrides the choice
    /// of its session.
    fn returns_rate_limits(&self, call: &Call) -> bool {
        match call.raw(&["returnRateLimits"]) {
            Some(text) => text == "true",
            None => call
                .session
                .and_then(|session| self.sessions.get(session))
                .is_none_or(|session| session.returns_rate_limits),
        }
    }

    /// Returns `rateLimits` of a WebSocket answer: the account's order counts if the request places orders,
    /// then the address's used weight.
    fn rate_limits(&mut self, call: &Call) -> Value {
        let counts_orders = matches!(call.endpoint, Some(endpoint) if endpoint.operation.counts_orders());
        let mut rows = match self.account_of(call) {
            Some(account) if counts_orders => crate::api::order_limits(self, call.product, account),
            _ => Vec::new(),
        };

        let limit = self.allowance(call.product).weight_per_minute;
        let now_ms = self.now_ms;
        rows.push(json!({
            "rateLimitType": "REQUEST_WEIGHT",
            "interval": "MINUTE",
            "intervalNum": 1,
            "limit": limit,
            "count": self.segment_mut(call.product).usage.weight(&call.address, now_ms),
        }));
        Value::Array(rows)
    }
}
