//! The [`Exchange`] adapter for one account at Binance Spot.
//!
//! In the crate `controller`, `sending.rs` calls it for orders and cancels, and `reconciler.rs` for queries. A new order carries
//! the timestamp of its authorisation, so Binance refuses it after its window. An order or a cancel is sent once: without a
//! certain answer its outcome is [`Outcome::Unknown`], and `resolve` queries the order, then the open orders, recent orders and
//! trades. Queries are retried.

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
use super::message::{InvalidMessage, OrderMessage};
use super::order_count::OrderLimits;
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
const TEST_ORDER: &str = "/api/v3/order/test";

/// The window of cancels and queries. A late one does no harm and is repeated.
const WINDOW_MS: u64 = 5_000;

/// An account at Binance Spot.
pub struct Account {
    pub(super) id: AccountId,
    pub(super) key: KeySlot,
    pub(super) transport: Arc<Transport>,
    order_limits: OrderLimits,
    pub(super) standby: Standby,
    pub(super) balance_events: broadcast::Sender<BalanceEvent>,
}

impl Account {
    pub fn new(id: AccountId, key: impl Into<KeySlot>, transport: Arc<Transport>) -> Self {
        let (order_limits, standby) = Default::default();
        let balance_events = broadcast::Sender::new(BALANCE_EVENTS_QUEUED_MAX);
        Self { id, key: key.into(), transport, order_limits, standby, balance_events }
    }

    async fn send_order(&self, placement: &Placement, gate: &Gate<'_>) -> Answer {
        let make = || {
            let mut query = new_order(placement);
            if planted::is_active(Bug::SignedAtSending) {
                let timestamp_ms = self.now_ms().unwrap_or(placement.timestamp_ms);
                query = new_order(&Placement { timestamp_ms, ..placement.clone() });
            }
            let request = request(Method::POST, ORDER, &query, Some(&self.key))?;
            gate()?;
            Ok(request)
        };
        let way = self.transport.routes.in_use();
        let mut sent = self.transport.send(Purpose::Order, make).await;
        let repeats = planted::is_active(Bug::ResentWithoutAnswer)
            || (planted::is_active(Bug::RepeatedAtFallback) && self.transport.routes.in_use() != way);
        if repeats && matches!(sent, Err(Failure::Unknown(_))) {
            sent = self.transport.send(Purpose::Order, make).await;
        }
        self.answer(sent, |message| message.reports(&self.id))
    }

    async fn send_cancel(&self, order: &OrderRef, attempt: Serial, gate: &Gate<'_>) -> Answer {
        // In a pause nothing else measures the clock. A doubtful reading is better than none.
        if self.transport.clock.age().is_none()
            && let Err(ReadError { message, signal }) = self.transport.measure_clock(Purpose::Cancel).await
            && self.transport.clock.estimate_ms().is_none()
        {
            return Answer { outcome: Outcome::NotSent(NotSentReason(message)), signal };
        }
        let make = || {
            let query = with_timestamp(identify(order)?, self.transport.clock.estimate_ms())?;
            let request = request(Method::DELETE, ORDER, &query, Some(&self.key))?;
            gate()?;
            Ok(request)
        };
        let sent = self.transport.send(Purpose::Cancel, make).await;
        self.answer(sent, |message| {
            let done = Fact::Cancel { cancel: attempt, outcome: CancelOutcome::Done };
            let mut reports = message.reports(&self.id)?;
            reports.push(message.report(&self.id, done)?);
            Ok(reports)
        })
    }

    /// Sends a test order. Binance checks the key first, so a refusal of the order's terms shows that the key may trade.
    async fn send_test_order(&self, symbol: &Symbol) -> Result<(), ReadError> {
        let terms = [("symbol", symbol.as_str()), ("side", "BUY"), ("type", "MARKET"), ("quantity", "1")];
        let terms = terms.map(|(name, value)| (name, value.to_owned())).to_vec();
        let make = || request(Method::POST, TEST_ORDER, &self.timed(terms)?, Some(&self.key));
        match Refusal::of(&self.transport.ask_once(Purpose::Question, make).await?) {
            Some(refusal) if !matches!(refusal.signal(), Signal::Healthy | Signal::OrderCount(_)) => {
                Err(refusal.into())
            }
            _ => Ok(()),
        }
    }

    /// Classifies the answer to a request that changes something. `reports` reads the result.
    pub(super) fn answer(
        &self,
        sent: Result<Reply, Failure>,
        reports: impl FnOnce(&OrderMessage) -> Result<Vec<Report>, InvalidMessage>,
    ) -> Answer {
        let reply = match sent {
            Ok(reply) => reply,
            Err(failure) => return Answer { outcome: failure.outcome(), signal: failure.signal() },
        };
        let now_ms = self.transport.clock.estimate_ms().unwrap_or_default();
        if let Some(refusal) = Refusal::of(&reply) {
            self.order_limits.learn(&refusal.message(), now_ms);
            let outcome = match refusal.unknown_cause() {
                Some(cause) => Outcome::Unknown(cause),
                None => Outcome::Refused(refusal.rejection()),
            };
            return Answer { outcome, signal: refusal.signal() };
        }
        let read = serde_json::from_slice(&reply.body).map_err(|_| InvalidMessage);
        let outcome = match read.and_then(|message: OrderMessage| reports(&message)) {
            Ok(reports) => Outcome::Accepted(reports),
            Err(InvalidMessage) => Outcome::Unknown(UnknownCause::NotUnderstood),
        };
        let signal = self.order_limits.pause(&reply, now_ms).map_or(Signal::Healthy, Signal::OrderCount);
        Answer { outcome, signal }
    }

    /// Returns the signed parameters of a query for the order, with the exchange's current time.
    pub(super) fn query_of(&self, order: &OrderRef) -> Result<String, NotSentReason> {
        self.timed(identify(order)?)
    }

    pub(super) fn timed(&self, parameters: Vec<(&str, String)>) -> Result<String, NotSentReason> {
        with_timestamp(parameters, self.transport.clock.now_ms())
    }

    pub(super) async fn ask(&self, path: &str, parameters: Vec<(&str, String)>) -> Result<Reply, ReadError> {
        self.transport.ask(path, &|| self.timed(parameters.clone()), Some(&self.key)).await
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

fn with_timestamp(mut parameters: Vec<(&str, String)>, now_ms: Option<i64>) -> Result<String, NotSentReason> {
    let now_ms = now_ms.ok_or_else(|| {
        NotSentReason("the exchange's time is unknown: its clock was not measured lately".into())
    })?;
    parameters.extend([("recvWindow", WINDOW_MS.to_string()), ("timestamp", now_ms.to_string())]);
    Ok(query(&parameters))
}

/// Returns the parameters of a new order: the authorised values, to the digit, with the timestamp of the authorisation.
pub(super) fn new_order(placement: &Placement) -> String {
    let Placement { client_order_id, intent, timestamp_ms, window_ms, only_if_unfilled: _ } = placement;
    let mut parameters = vec![
        ("symbol", intent.symbol.to_string()),
        ("side", intent.side.as_str().to_owned()),
        ("type", intent.order_type.as_str().to_owned()),
    ];
    let optional = [
        ("timeInForce", intent.time_in_force.map(|it| it.as_str().to_owned())),
        ("quantity", Some(intent.quantity.to_string())),
        ("price", intent.price.map(|it| it.to_string())),
        ("stopPrice", intent.stop_price.map(|it| it.to_string())),
    ];
    parameters.extend(optional.into_iter().filter_map(|(name, value)| Some((name, value?))));
    parameters.extend([
        ("newClientOrderId", client_order_id.to_string()),
        ("newOrderRespType", "FULL".into()),
        ("recvWindow", window_ms.to_string()),
        ("timestamp", timestamp_ms.to_string()),
    ]);
    query(&parameters)
}

impl Exchange for Account {
    fn place<'a>(&'a self, placement: &'a Placement, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_order(placement, gate))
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

    fn obey(&self, breaker: Weak<dyn Breaker>) {
        self.transport.obey(breaker);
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

    fn cost(&self, ask: ReadKind<'_>) -> u32 {
        weight::cost(ask)
    }

    fn allowance(&self) -> WeightBudget {
        self.transport.allowance()
    }

    fn clock_age(&self) -> Option<Duration> {
        self.transport.clock.age()
    }
}
