//! The routes of REST and of the WebSocket API. Each dialect has a table of them. A route or a parameter that
//! it does not list is refused, and never forwarded.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use venue::RawAnswer;

use crate::cluster::Deadline;
use crate::dialect::Dialect;
use crate::key::Proof;
use crate::params::Params;
use crate::refusal::{Refusal, quoted, shortened};
use crate::{Port, now_ms, spot, usdm};

/// The names of some parameters.
pub(crate) type Names = &'static [&'static str];

/// The name of a parameter that an order does not have. No route takes it.
pub(crate) const NO_FIELD: &str = "";

/// The parameters that concern only the hop from the bot to the port. Every route takes them, and none is
/// forwarded.
const OF_TRANSPORT: Names = &["apiKey", "signature", "timestamp", "recvWindow", "returnRateLimits"];

/// HTTP method, path, method of the WebSocket API, handling, and parameters. A route that the WebSocket API
/// lacks has an empty method there.
pub(crate) struct Route(
    pub(crate) &'static str,
    pub(crate) &'static str,
    pub(crate) &'static str,
    pub(crate) Handling,
    pub(crate) &'static [Names],
);

/// Routes of the exchange that the port does not serve, unless the table of routes has them under the
/// request's method.
pub(crate) struct Refused {
    /// Paths, or methods of the WebSocket API. A path that ends with a slash stands for all that begin with
    /// it.
    pub(crate) names: &'static [&'static str],
    /// The reason, and the alternative if there is one.
    pub(crate) reason: &'static str,
}

#[derive(Clone, Copy)]
pub(crate) enum Handling {
    /// The port answers with its own clock, because it checks the timestamps.
    Time,
    /// The port forwards the request to the exchange.
    Public,
    /// The port forwards the request, and puts the desk's rules into the answer.
    Rules,
    Spot(spot::Handling),
    Usdm(usdm::Handling),
}

/// The proof that a route demands of the bot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Security {
    /// None, and any parameter passes: the exchange itself checks those of a forwarded request.
    Forwarded,
    /// None, but only the listed parameters pass.
    Open,
    ApiKey,
    Signature,
}

/// A request that has passed the checks of its route.
pub(crate) struct Request<'a> {
    pub(crate) path: &'static str,
    pub(crate) params: &'a Params,
    pub(crate) deadline: Deadline,
    pub(crate) accepts_gzip: bool,
}

/// The answer to a request that the port has not refused.
pub(crate) enum Reply {
    Json(Value),
    /// An answer of the exchange, which may be an error.
    Raw(RawAnswer),
    /// No answer, because the outcome of an order is unknown. Bots would take any error for a refusal.
    Nothing,
}

impl From<Value> for Reply {
    fn from(value: Value) -> Self {
        Self::Json(value)
    }
}

impl Refused {
    fn covers(&self, name: &str) -> bool {
        self.names.iter().any(|listed| *listed == name || (listed.ends_with('/') && name.starts_with(listed)))
    }
}

impl Handling {
    fn security(self) -> Security {
        match self {
            Self::Time => Security::Open,
            Self::Public | Self::Rules => Security::Forwarded,
            Self::Spot(handling) => handling.security(),
            Self::Usdm(handling) => handling.security(),
        }
    }
}

impl Dialect {
    /// Returns the route of a REST request, or the refusal of one that the table does not list.
    pub(crate) fn rest_route(&self, method: &str, path: &str) -> Result<&'static Route, Refusal> {
        for route @ Route(route_method, route_path, ..) in self.routes {
            if *route_method == method && *route_path == path {
                return Ok(route);
            }
        }

        let reason = self.reason_against(path).unwrap_or("the exchange port has no such route");
        Err(Refusal::unsupported(format_args!("{}: {reason}", quoted(&format!("{method} {path}")))))
    }

    /// Returns the route of a method of the WebSocket API, or the refusal of one that the table does not
    /// list.
    pub(crate) fn socket_route(&self, method: &str) -> Result<&'static Route, Refusal> {
        for route @ Route(_, _, socket_method, ..) in self.routes {
            if *socket_method == method && !method.is_empty() {
                return Ok(route);
            }
        }

        let reason = self.reason_against(method).unwrap_or("the exchange port has no such method");
        Err(Refusal::unsupported(format_args!("{}: {reason}", quoted(method))))
    }

    /// Returns the reason why a path or a method of the WebSocket API is refused, if the port knows it.
    fn reason_against(&self, name: &str) -> Option<&'static str> {
        self.refused.iter().find(|refused| refused.covers(name)).map(|refused| refused.reason)
    }
}

/// Refuses a parameter that is neither listed nor one of the transport.
pub(crate) fn check_names(params: &Params, listed: &[Names]) -> Result<(), Refusal> {
    for (name, _) in own_parameters(params) {
        // Some lists contain `NO_FIELD` as a placeholder, so an empty name would pass as listed.
        if name == NO_FIELD || !listed.iter().any(|names| names.contains(&name)) {
            return Err(Refusal::unsupported(format_args!(
                "the exchange port does not take the parameter {}",
                quoted(name)
            )));
        }
    }
    Ok(())
}

/// Returns the names and values of the parameters, without those of the transport.
fn own_parameters(params: &Params) -> impl Iterator<Item = (&str, &str)> {
    let all = params.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    all.filter(|(name, _)| !OF_TRANSPORT.contains(name))
}

/// Returns the parameters that the leader sends to the exchange.
pub(crate) fn relayed(params: &Params) -> HashMap<String, String> {
    own_parameters(params).map(|(name, value)| (name.into(), value.into())).collect()
}

impl Port {
    /// Authenticates a request, and executes it.
    pub(crate) async fn handle(
        self: &Arc<Self>,
        route: &Route,
        params: &Params,
        proof: &Proof<'_>,
        accepts_gzip: bool,
    ) -> Result<Reply, Refusal> {
        let Route(method, path, _, handling, listed) = *route;
        let security = handling.security();
        let deadline = self.authenticate(security, params, proof)?;
        if security != Security::Forwarded {
            check_names(params, listed)?;
        }

        // The bot's watchdog must not take a bot that waits for an answer, or sleeps after an error, for one
        // that hangs.
        let request = Request { path, params, deadline, accepts_gzip };
        let mut pending = self.traffic.begin_request();
        let reply = self.execute(handling, &request).await;
        pending.is_temporary_error = is_temporary_error(&reply);

        // The bot now knows the orders that its query shows, also those that an earlier bot has left without
        // a record.
        if let ("GET", Ok(Reply::Json(answer))) = (method, &reply) {
            self.claim_shown(answer, deadline).await;
        }
        reply
    }

    /// Answers an authenticated request as its route prescribes.
    async fn execute(self: &Arc<Self>, handling: Handling, request: &Request<'_>) -> Result<Reply, Refusal> {
        let Request { path, params, accepts_gzip, .. } = *request;
        match handling {
            Handling::Time => Ok(json!({"serverTime": now_ms()}).into()),
            Handling::Public => self.forward(request).await.map(Reply::Raw),
            Handling::Rules => {
                self.exchange_info(path, own_parameters(params), accepts_gzip).await.map(Reply::Raw)
            }
            Handling::Spot(handling) => handling.answer(self, request).await,
            Handling::Usdm(handling) => handling.answer(self, request).await,
        }
    }

    /// Sends a request to the exchange, without a key.
    pub(crate) async fn forward(&self, request: &Request<'_>) -> Result<RawAnswer, Refusal> {
        self.exchange.read(request.path, own_parameters(request.params), request.accepts_gzip).await
    }

    /// Checks the proof that a route demands. Returns the deadline of the request, which the `recvWindow` of
    /// a signed one can shorten.
    fn authenticate(
        &self,
        security: Security,
        params: &Params,
        proof: &Proof<'_>,
    ) -> Result<Deadline, Refusal> {
        match security {
            Security::Forwarded | Security::Open => {}
            Security::ApiKey => self.key.check_api_key(proof)?,
            Security::Signature => {
                let window_left_ms = self.key.check(proof, params, now_ms())?;
                return Ok(Deadline::within(Duration::from_millis(window_left_ms)));
            }
        }
        Ok(Deadline::from_now())
    }
}

/// Returns whether a bot would sleep after this reply, and try again.
fn is_temporary_error(reply: &Result<Reply, Refusal>) -> bool {
    // A timeout, a ban, a rate limit, or a failure of the exchange.
    let is_temporary = |status: u16| matches!(status, 408 | 418 | 429 | 500..);
    match reply {
        Ok(Reply::Json(_)) => false,
        Ok(Reply::Raw(answer)) => is_temporary(answer.status),
        Ok(Reply::Nothing) => true,
        // Freqtrade takes a missing order for a lag of the exchange, and retries for 35 s.
        Err(refusal) if *refusal == Refusal::no_such_order() => true,
        Err(refusal) => refusal.is_temporary() || is_temporary(refusal.status),
    }
}

/// Logs a refusal, with the route or the method that the bot has named, unless it is part of ordinary
/// trading.
pub(crate) fn log(request: &str, refusal: &Refusal) {
    if !refusal.is_routine() {
        let Refusal { code, msg, cause, .. } = refusal;
        tracing::warn!(request = shortened(request), code, msg, cause, "refused a request of the bot");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A listed path covers no longer one, and a route that is served goes before a refusal of its path.
    #[test]
    fn known_route_is_refused_with_reason() {
        let refusal = |method, path| usdm::DIALECT.rest_route(method, path).err().map(|refusal| refusal.msg);
        assert_eq!(refusal("GET", "/fapi/v1/feeBurn"), None);

        for (method, path, reason) in [
            ("POST", "/fapi/v1/feeBurn", "whole account"),
            ("POST", "/fapi/v1/convert/getQuote", "only orders"),
            ("GET", "/fapi/v1/account", "retired"),
            ("GET", "/fapi/v1/accounts", "no such route"),
        ] {
            assert!(refusal(method, path).unwrap().contains(reason), "{method} {path}");
        }
    }
}
