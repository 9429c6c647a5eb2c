//! The [`Exchange`] adapter for one account at Binance Spot.
//!
//! Binance refuses a signed request that arrives more than its *window* after its timestamp. A new order carries the timestamp of
//! its *authorisation*, the log entry that allowed it, so the log shows until when the order can be accepted. The *gate* is the
//! caller's last check, right before the first byte of a request.
//!
//! An order or a cancel must never be sent twice: without a certain answer its outcome is [`Outcome::Unknown`], and the caller
//! queries the order. Only queries are retried.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use domain::orders::report::{CancelOutcome, Fact, Report, UnknownCause};
use domain::{AccountId, Serial, Symbol};
use futures_util::future::BoxFuture;
use hyper::Method;
use planted::Bug;
use tokio::sync::broadcast;

use super::events::{self, Standby};
use super::list::orders_in;
use super::message::{InvalidMessage, OrderMessage};
use super::order_count::OrderLimits;
use super::placement::{oco_query, order_query};
use super::refusal::Refusal;
use super::signature::{KeySlot, query};
use super::transport::{Transport, request};
use super::weight;
use crate::breaker::{Breaker, Purpose};
use crate::connect::Endpoint;
use crate::exchange::{
    Answer, Events, Exchange, Gate, NotSentReason, OrderRef, Outcome, Placement, Prices, ReadError,
    ReplaceAnswer, Signal, WeightBudget,
};
use crate::limits::BALANCE_EVENTS_QUEUED_MAX;
use crate::pool::{Failure, Reply};
use crate::queries::ReadKind;
use crate::relay::BalanceEvent;

pub(super) const ORDER: &str = "/api/v3/order";
const OCO: &str = "/api/v3/orderList/oco";
const TEST_ORDER: &str = "/api/v3/order/test";

/// The window of cancels and queries. A late one does no harm and is repeated.
const WINDOW_MS: u64 = 5_000;

/// An account at Binance Spot.
pub struct Account {
    pub(super) id: AccountId,
    pub(super) key: KeySlot,
    pub(super) transport: Arc<Transport>,
    pub(super) order_limits: OrderLimits,
    pub(super) standby: Standby,
    pub(super) balance_events: broadcast::Sender<BalanceEvent>,
}

impl Account {
    pub fn new(id: AccountId, key: impl Into<KeySlot>, transport: Arc<Transport>) -> Self {
        let order_limits = OrderLimits::default();
        let standby = Standby::default();
        let balance_events = broadcast::Sender::new(BALANCE_EVENTS_QUEUED_MAX);
        Self { id, key: key.into(), transport, order_limits, standby, balance_events }
    }

    /// Sends a new order once, with the timestamp of its authorisation.
    async fn send_order(&self, placement: &Placement, gate: &Gate<'_>) -> Answer {
        // Runs when a connection is open. The gate comes after the signature, so that nothing delays the request after it.
        let build = || {
            let mut query = order_query(placement);
            if planted::is_active(Bug::SignedAtSending) {
                let timestamp_ms = self.now_ms().unwrap_or(placement.timestamp_ms);
                query = order_query(&Placement { timestamp_ms, ..placement.clone() });
            }
            let request = request(Method::POST, ORDER, &query, Some(&self.key))?;
            gate()?;
            Ok(request)
        };

        let route = self.transport.routes.in_use();
        let mut sent = self.transport.send(Purpose::Order, build).await;

        // Only planted bugs, which the simulation must find, send an order again. In the product this is always false.
        let resends = planted::is_active(Bug::ResentWithoutAnswer)
            || (planted::is_active(Bug::RepeatedAtFallback) && self.transport.routes.in_use() != route);
        if resends && matches!(sent, Err(Failure::Unknown(_))) {
            sent = self.transport.send(Purpose::Order, build).await;
        }

        self.classify(sent, |message| message.reports(&self.id))
    }

    /// Sends both legs of an OCO list in one request, once.
    async fn send_oco(&self, legs: &[Placement; 2], gate: &Gate<'_>) -> Answer {
        let build = || {
            let request = request(Method::POST, OCO, &oco_query(legs), Some(&self.key))?;
            gate()?;
            Ok(request)
        };
        let sent = self.transport.send(Purpose::Order, build).await;

        self.classify(sent, |message| message.reports(&self.id))
    }

    /// Sends a cancel once. `attempt` is the sequence number of its authorisation.
    async fn send_cancel(&self, order: &OrderRef, attempt: Serial, gate: &Gate<'_>) -> Answer {
        // While the circuit breaker pauses requests, nothing else measures the clock. If this measurement fails, a doubtful
        // reading is better than none: the cancel is given up only if there is no reading at all.
        if self.transport.clock.age().is_none()
            && let Err(ReadError { message, signal }) = self.transport.measure_clock(Purpose::Cancel).await
            && self.transport.clock.estimate_ms().is_none()
        {
            return Answer { outcome: Outcome::NotSent(NotSentReason(message)), signal };
        }

        let build = || {
            let query = with_timestamp(identify(order)?, self.transport.clock.estimate_ms())?;
            let request = request(Method::DELETE, ORDER, &query, Some(&self.key))?;
            gate()?;
            Ok(request)
        };
        let sent = self.transport.send(Purpose::Cancel, build).await;

        self.classify(sent, |message| self.cancel_reports(message, attempt))
    }

    /// Reports the last status of a cancelled order, and that the cancel `attempt` has succeeded.
    pub(super) fn cancel_reports(
        &self,
        message: &OrderMessage,
        attempt: Serial,
    ) -> Result<Vec<Report>, InvalidMessage> {
        let done = Fact::Cancel { cancel: attempt, outcome: CancelOutcome::Done };
        let mut reports = message.reports(&self.id)?;

        // A leg of a list can have ended otherwise, before the cancel of the other.
        if message.is_canceled() || !message.is_leg() {
            reports.push(message.report(&self.id, done)?);
        }
        Ok(reports)
    }

    /// Checks the API key with a test order, which Binance validates and does not place.
    async fn send_test_order(&self, symbol: &Symbol) -> Result<(), ReadError> {
        let terms = [("symbol", symbol.as_str()), ("side", "BUY"), ("type", "MARKET"), ("quantity", "1")];
        let terms = terms.map(|(name, value)| (name, value.to_owned())).to_vec();
        let build = || request(Method::POST, TEST_ORDER, &self.query_with_time(terms)?, Some(&self.key));
        let reply = self.transport.read_once(Purpose::Query, build).await?;

        // Binance checks the key first, so a refusal for the order's terms or for the order count shows that the key may trade.
        let Some(refusal) = Refusal::of(&reply) else { return Ok(()) };
        match refusal.signal() {
            Signal::Healthy | Signal::OrderCount(_) => Ok(()),
            _ => Err(refusal.into()),
        }
    }

    /// Classifies the answer to a request that changes something. `reports` converts each order of a successful answer for the log.
    pub(super) fn classify(
        &self,
        sent: Result<Reply, Failure>,
        reports: impl Fn(&OrderMessage) -> Result<Vec<Report>, InvalidMessage>,
    ) -> Answer {
        let reply = match sent {
            Ok(reply) => reply,
            Err(failure) => return Answer { outcome: failure.outcome(), signal: failure.signal() },
        };

        // An error answer does not always prove that the request was not executed.
        if let Some(refusal) = Refusal::of(&reply) {
            let outcome = match refusal.unknown_cause() {
                Some(cause) => Outcome::Unknown(cause),
                None => Outcome::Refused(refusal.rejection()),
            };
            return Answer { outcome, signal: refusal.signal() };
        }

        // If a successful answer cannot be read, only a query can find out what became of the order.
        let by_order: Result<Vec<_>, _> =
            orders_in(&reply.body).and_then(|orders| orders.iter().map(reports).collect());
        let outcome = match by_order {
            Ok(by_order) => Outcome::Accepted(by_order.into_iter().flatten().collect()),
            Err(InvalidMessage) => Outcome::Unknown(UnknownCause::NotUnderstood),
        };

        // This order may have been the last that the account's order limit allows.
        let now_ms = self.transport.clock.estimate_ms().unwrap_or_default();
        let signal = self.order_limits.pause(&reply, now_ms).map_or(Signal::Healthy, Signal::OrderCount);
        Answer { outcome, signal }
    }

    /// Returns the query string that looks up the order, with the exchange's current time.
    pub(super) fn lookup_query(&self, order: &OrderRef) -> Result<String, NotSentReason> {
        self.query_with_time(identify(order)?)
    }

    /// Returns the parameters as a query string, with the exchange's current time. Fails without a recent clock measurement.
    pub(super) fn query_with_time(&self, parameters: Vec<(&str, String)>) -> Result<String, NotSentReason> {
        with_timestamp(parameters, self.transport.clock.now_ms())
    }

    /// Sends a signed GET request, with retries. Each attempt gets a fresh timestamp.
    pub(super) async fn get(&self, path: &str, parameters: Vec<(&str, String)>) -> Result<Reply, ReadError> {
        self.transport.get(path, &|| self.query_with_time(parameters.clone()), Some(&self.key)).await
    }
}

/// Returns the parameters that name an order. The exchange's id goes first: an amendment changes the client order id.
fn identify(order: &OrderRef) -> Result<Vec<(&'static str, String)>, NotSentReason> {
    let id = match (&order.venue_order_id, &order.client_order_id) {
        (Some(venue), _) => ("orderId", venue.to_string()),
        (None, Some(client)) => ("origClientOrderId", client.to_string()),
        (None, None) => return Err(NotSentReason("the order has no id that the exchange knows".into())),
    };
    Ok(vec![("symbol", order.symbol.to_string()), id])
}

/// Returns the parameters as a query string, with the window and the timestamp that a signed request needs.
fn with_timestamp(mut parameters: Vec<(&str, String)>, now_ms: Option<i64>) -> Result<String, NotSentReason> {
    let Some(now_ms) = now_ms else {
        return Err(NotSentReason(
            "the exchange's time is unknown: its clock was not measured lately".into(),
        ));
    };

    parameters.extend([("recvWindow", WINDOW_MS.to_string()), ("timestamp", now_ms.to_string())]);
    Ok(query(&parameters))
}

impl Exchange for Account {
    fn place<'a>(&'a self, placement: &'a Placement, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_order(placement, gate))
    }

    fn place_oco<'a>(&'a self, legs: &'a [Placement; 2], gate: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_oco(legs, gate))
    }

    fn cancel<'a>(
        &'a self,
        order: &'a OrderRef,
        attempt: Serial,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_cancel(order, attempt, gate))
    }

    fn replace<'a>(
        &'a self,
        canceled: &'a OrderRef,
        attempt: Serial,
        placement: &'a Placement,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, ReplaceAnswer> {
        Box::pin(self.send_replacement(canceled, attempt, placement, gate))
    }

    fn prices<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> BoxFuture<'a, Result<Prices, ReadError>> {
        Box::pin(self.transport.read_prices(symbols))
    }

    fn events(&self) -> BoxFuture<'_, Result<Events, ReadError>> {
        Box::pin(events::subscribe(self))
    }

    fn stand_by(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.standby.keep(&self.transport))
    }

    fn open_connections(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.transport.open_connections())
    }

    fn has_key(&self) -> bool {
        self.key.get().is_ok()
    }

    fn check_key<'a>(&'a self, symbol: &'a Symbol) -> BoxFuture<'a, Result<(), ReadError>> {
        Box::pin(self.send_test_order(symbol))
    }

    fn set_breaker(&self, breaker: Weak<dyn Breaker>) {
        self.transport.set_breaker(breaker);
    }

    fn endpoint(&self) -> Endpoint {
        self.transport.routes.endpoint(self.transport.routes.in_use()).clone()
    }

    fn measure_clock(&self) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(self.transport.measure_clock(Purpose::Probe))
    }

    fn now_ms(&self) -> Option<i64> {
        self.transport.clock.now_ms()
    }

    fn cost(&self, kind: ReadKind<'_>) -> u32 {
        weight::cost(kind)
    }

    fn weight_budget(&self) -> WeightBudget {
        self.transport.weight_budget()
    }

    fn clock_age(&self) -> Option<Duration> {
        self.transport.clock.age()
    }
}
