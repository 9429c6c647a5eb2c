//! The signed requests of one account, in either market.
//!
//! Binance refuses a signed request that arrives after its window. A new order carries the timestamp of its
//! authorisation, so the log shows until when the order can be accepted.
//!
//! A request that changes something must never be sent twice: without a certain answer its outcome is
//! [`Outcome::Unknown`], and the caller queries the order. Only queries are retried.

use std::sync::Arc;

use domain::orders::report::{Report, UnknownCause};
use domain::{AccountId, Symbol};
use hyper::Method;
use planted::Bug;
use serde::de::DeserializeOwned;
use tokio::sync::broadcast;

use super::message::InvalidMessage;
use super::order_count::OrderLimits;
use super::refusal::{Refusal, is_refused_with};
use super::shared_lists::SharedLists;
use super::signature::query;
use super::transport::{Transport, request};
use super::venue::Binance;
use crate::breaker::Purpose;
use crate::credentials::KeySlot;
use crate::exchange::{Answer, Gate, NotSentReason, OrderRef, Outcome, Placement, ReadError, Signal};
use crate::limits::BALANCE_EVENTS_QUEUED_MAX;
use crate::pool::{Failure, Reply};
use crate::relay::BalanceEvent;

/// The window of cancels and queries. A late one does no harm and is repeated.
const WINDOW_MS: u64 = 5_000;

const NO_CLOCK: &str = "the exchange's time is unknown: its clock was not measured lately";

/// The names and values of a query string.
pub(super) type Parameters = Vec<(&'static str, String)>;

/// An account with its API key.
pub(crate) struct Session {
    pub(super) id: AccountId,
    pub(super) key: KeySlot,
    pub(super) transport: Arc<Transport>,
    /// The same transport, as callers see it.
    pub(super) venue: Binance,
    pub(super) order_limits: OrderLimits,
    pub(super) shared_lists: SharedLists,
    /// Passes the exchange's balance events on to the subscribers that relay them to bots.
    pub(super) balance_events: broadcast::Sender<BalanceEvent>,
}

impl Session {
    pub(super) fn new(id: AccountId, key: KeySlot, transport: Arc<Transport>) -> Self {
        let balance_events = broadcast::Sender::new(BALANCE_EVENTS_QUEUED_MAX);
        let venue = Binance(transport.clone());
        Self {
            id,
            key,
            transport,
            venue,
            order_limits: OrderLimits::default(),
            shared_lists: SharedLists::default(),
            balance_events,
        }
    }

    /// Sends a new order once, with the timestamp of its authorisation. `order_query` returns its query
    /// string.
    pub(super) async fn send_order(
        &self,
        path: &str,
        placement: &Placement,
        order_query: fn(&Placement) -> String,
        gate: &Gate<'_>,
    ) -> Result<Reply, Failure> {
        let query = || {
            if planted::is_active(Bug::SignedAtSending) {
                let timestamp_ms = self.transport.clock.now_ms().unwrap_or(placement.timestamp_ms);
                return Ok(order_query(&Placement { timestamp_ms, ..placement.clone() }));
            }
            Ok(order_query(placement))
        };

        // Only a planted bug below needs the route.
        let route = self.transport.routes.in_use();
        let sent = self.send(placement.purpose, Method::POST, path, query, gate).await;

        // Two more planted bugs send an order again. In the product this is always false.
        let resends = planted::is_active(Bug::ResentWithoutAnswer)
            || (planted::is_active(Bug::RepeatedAtFallback) && self.transport.routes.in_use() != route);
        if resends && matches!(sent, Err(Failure::Unknown(_))) {
            return self.send(placement.purpose, Method::POST, path, query, gate).await;
        }
        sent
    }

    /// Sends a cancel, or another change that has no timestamp from an authorisation, once. `reports` is as
    /// in [`Self::classify`].
    pub(super) async fn send_now(
        &self,
        purpose: Purpose,
        (method, path): (Method, &str),
        parameters: Parameters,
        gate: &Gate<'_>,
        reports: impl FnOnce(&[u8]) -> Result<Vec<Report>, InvalidMessage>,
    ) -> Answer {
        // While the circuit breaker pauses requests, nothing else measures the clock. If this measurement
        // fails, a doubtful reading is better than none: the request is given up only if there is no reading
        // at all. `age` is `None` without a reading, or after a rejected timestamp.
        let clock = &self.transport.clock;
        if clock.age().is_none()
            && let Err(ReadError { message, signal }) = self.transport.measure_clock(purpose).await
            && clock.estimate_ms().is_none()
        {
            return Answer { outcome: Outcome::NotSent(NotSentReason(message)), signal };
        }

        let query = || with_timestamp(parameters, clock.estimate_ms());
        let sent = self.send(purpose, method, path, query, gate).await;
        self.classify(sent, reports)
    }

    /// Signs and sends a request that changes something, once. `query` returns its query string when a
    /// connection is open.
    pub(super) async fn send(
        &self,
        purpose: Purpose,
        method: Method,
        path: &str,
        query: impl FnOnce() -> Result<String, NotSentReason>,
        gate: &Gate<'_>,
    ) -> Result<Reply, Failure> {
        // The gate comes after the signature, so that nothing delays the request after it.
        let build = || {
            let request = request(method, path, &query()?, Some(&self.key))?;
            gate()?;
            Ok(request)
        };
        self.transport.send(purpose, build).await
    }

    /// Classifies the answer to a request that changes something. `reports` converts the body of a successful
    /// one for the log.
    pub(super) fn classify(
        &self,
        sent: Result<Reply, Failure>,
        reports: impl FnOnce(&[u8]) -> Result<Vec<Report>, InvalidMessage>,
    ) -> Answer {
        let reply = match sent {
            Ok(reply) => reply,
            Err(failure) => return Answer { outcome: failure.outcome(), signal: failure.signal() },
        };

        // An error answer does not always prove that the request was not executed.
        if let Some(refusal) = Refusal::from_reply(&reply) {
            let outcome = match self.transport.api.unknown_cause(&refusal) {
                Some(cause) => Outcome::Unknown(cause),
                None => Outcome::Refused(refusal.rejection()),
            };
            return Answer { outcome, signal: self.transport.error(&refusal).signal };
        }

        // If a successful answer cannot be read, only a query can find out what became of the order.
        let outcome = match reports(&reply.body) {
            Ok(reports) => Outcome::Accepted(reports),
            Err(InvalidMessage) => Outcome::Unknown(UnknownCause::NotUnderstood),
        };

        // This order may have been the last that the account's order limit allows.
        let now_ms = self.transport.clock.estimate_ms().unwrap_or_default();
        self.order_limits.note_counts(&reply, now_ms);
        let signal = self.order_limits.pause(&reply, now_ms).map_or(Signal::Healthy, Signal::OrderCount);
        Answer { outcome, signal }
    }

    /// Checks the API key with a test order, which Binance validates and does not place.
    pub(super) async fn send_test_order(&self, path: &str, symbol: &Symbol) -> Result<(), ReadError> {
        let terms = [("symbol", symbol.as_str()), ("side", "BUY"), ("type", "MARKET"), ("quantity", "1")];
        let terms = terms.map(|(name, value)| (name, value.to_owned())).to_vec();
        let build = || request(Method::POST, path, &self.query_with_time(terms)?, Some(&self.key));
        let reply = self.transport.read_once(Purpose::Query, build).await?;

        // Binance checks the key first, so a refusal for the order's terms or for the order count shows that
        // the key may trade.
        match Refusal::from_reply(&reply).map(|refusal| self.transport.error(&refusal)) {
            None | Some(ReadError { signal: Signal::Healthy | Signal::OrderCount(_), .. }) => Ok(()),
            Some(error) => Err(error),
        }
    }

    /// Sends a signed query, and parses its result.
    pub(super) async fn read<T: DeserializeOwned>(
        &self,
        path: &str,
        parameters: Parameters,
    ) -> Result<T, ReadError> {
        self.transport.parse(&self.get(path, parameters).await?)
    }

    /// Sends a signed query, and parses its result; `None` if the exchange refuses it with one of the codes
    /// `missing`.
    pub(super) async fn find<T: DeserializeOwned>(
        &self,
        path: &str,
        parameters: Parameters,
        missing: &[i64],
    ) -> Result<Option<T>, ReadError> {
        let reply = self.get(path, parameters).await?;
        if is_refused_with(&reply, missing) {
            return Ok(None);
        }
        self.transport.parse(&reply).map(Some)
    }

    /// Sends a signed GET request, with retries. Each attempt gets a fresh timestamp.
    pub(super) async fn get(&self, path: &str, parameters: Parameters) -> Result<Reply, ReadError> {
        self.transport.get(path, &|| self.query_with_time(parameters.clone()), Some(&self.key)).await
    }

    /// Returns the parameters as a query string, with the exchange's current time. Fails without a recent
    /// clock measurement.
    pub(super) fn query_with_time(&self, parameters: Vec<(&str, String)>) -> Result<String, NotSentReason> {
        with_timestamp(parameters, self.transport.clock.now_ms())
    }

    /// Returns the exchange's current time. Fails without a recent clock measurement.
    pub(super) fn now_ms(&self) -> Result<i64, ReadError> {
        self.transport.clock.now_ms().ok_or_else(|| NotSentReason(NO_CLOCK.into()).into())
    }
}

/// Returns the parameters that name an order. The exchange's id goes first: an amendment on Spot changes the
/// client order id.
pub(super) fn identify(order: &OrderRef) -> Result<Parameters, NotSentReason> {
    let id = match (&order.venue_order_id, &order.client_order_id) {
        (Some(venue), _) => ("orderId", venue.to_string()),
        (None, Some(client)) => ("origClientOrderId", client.to_string()),
        (None, None) => return Err(NotSentReason("the order has no id that the exchange knows".into())),
    };
    Ok(vec![("symbol", order.symbol.to_string()), id])
}

/// Returns the parameters as a query string, with the window and the timestamp that a signed request needs.
fn with_timestamp(mut parameters: Vec<(&str, String)>, now_ms: Option<i64>) -> Result<String, NotSentReason> {
    let now_ms = now_ms.ok_or_else(|| NotSentReason(NO_CLOCK.into()))?;
    parameters.extend([("recvWindow", WINDOW_MS.to_string()), ("timestamp", now_ms.to_string())]);
    Ok(query(&parameters))
}
