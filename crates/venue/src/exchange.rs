//! The exchange interface: one trait, [`Exchange`], with the calls that the elected node makes for one account.
//!
//! A request that changes something must never be sent twice, not even after a timeout: its outcome is then
//! [`Outcome::Unknown`], and [`Queries::resolve`] finds out what happened to the order. A read that fails returns [`ReadError`] and
//! has changed nothing.
//!
//! An *authorisation* is the log entry that allows an order or a cancel, and its *serial* is its sequence number. A *standby* is a
//! node that does not lead, and a *take-over* is the work with which a new leader opens the accounts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;
use std::time::Duration;

use domain::orders::id::ClientOrderId;
use domain::orders::intent::Intent;
use domain::orders::report::{Rejection, Report, UnknownCause};
use domain::trading::balance::Transfer;
use domain::{Decimal, Serial, Symbol, VenueOrderId};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;

use crate::breaker::Breaker;
use crate::connect::Endpoint;
use crate::queries::{Queries, ReadKind};
use crate::relay::Relay;

/// One account at an exchange.
///
/// Calls that change something take a [`Gate`] and run it right before the first byte leaves.
pub trait Exchange: Queries + Relay {
    /// Sends a new order, at most once.
    fn place<'a>(&'a self, placement: &'a Placement, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer>;

    /// Sends an OCO list in one request, at most once. Its legs have the same symbol, side, quantity, timestamp and window. The
    /// outcome is that of both.
    fn place_oco<'a>(&'a self, legs: &'a [Placement; 2], gate: &'a Gate<'a>) -> BoxFuture<'a, Answer>;

    /// Sends a cancel. `attempt` is the serial of its authorisation. A cancel may be sent again under a new serial. That of a leg
    /// cancels its whole list, and reports on every leg.
    fn cancel<'a>(
        &'a self,
        order: &'a OrderRef,
        attempt: Serial,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, Answer>;

    /// Cancels an order and places a new one in its stead (cancel-replace). The two orders are never open together: if the cancel
    /// fails, the new order is not sent.
    fn replace<'a>(
        &'a self,
        canceled: &'a OrderRef,
        attempt: Serial,
        placement: &'a Placement,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, ReplaceAnswer>;

    /// Returns the last market price of each symbol that the exchange has one for. Prices are the same for all accounts.
    fn prices<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> BoxFuture<'a, Result<Prices, ReadError>>;

    /// Subscribes to the transfers and order events of the account, including orders that others placed.
    fn events(&self) -> BoxFuture<'_, Result<Events, ReadError>>;

    /// Keeps a connection open on which [`Exchange::events`] can subscribe at once. A standby calls it every few seconds, and it
    /// opens a connection only every few minutes.
    fn stand_by(&self) -> BoxFuture<'_, ()>;

    /// Opens the connections for the first queries and the first order of a take-over. Sends no request.
    fn open_connections(&self) -> BoxFuture<'_, ()>;

    /// Returns whether this node has an API key for the account. Without one, no signed request is sent.
    fn has_key(&self) -> bool;

    /// Checks that the API key may trade, and places nothing. Fails with [`Signal::Unauthorized`] if it is revoked or read-only.
    fn check_key<'a>(&'a self, symbol: &'a Symbol) -> BoxFuture<'a, Result<(), ReadError>>;

    /// Puts the requests of all accounts at this exchange under a circuit breaker. Without one, every request is sent.
    fn set_breaker(&self, breaker: Weak<dyn Breaker>);

    /// Returns the address to which requests go now: the exchange's URL, or a fallback.
    fn endpoint(&self) -> Endpoint;

    /// Measures the offset to the exchange's clock, with one request. Regular calls also keep connections open.
    fn measure_clock(&self) -> BoxFuture<'_, Result<(), ReadError>>;

    /// Returns the exchange's time in milliseconds since 1970; `None` without a recent clock measurement.
    fn now_ms(&self) -> Option<i64>;

    /// Estimates the request weight of a query, in the exchange's own unit.
    fn cost(&self, kind: ReadKind<'_>) -> u32;

    /// Returns the rate limit for this address and the weight used so far.
    fn weight_budget(&self) -> WeightBudget;

    /// Returns the time since the last clock measurement, suspension of the machine included; `None` if the clock must be
    /// measured now.
    fn clock_age(&self) -> Option<Duration>;
}

/// Events of an account, in the exchange's order, until the first error. They are an early hint only: any event may be missing.
pub type Events = BoxStream<'static, Result<Event, ReadError>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Order(Vec<Report>),
    Transfer(Transfer),
    /// All legs of an order list are closed. Each has an event of its own, before or after this one.
    ListClosed {
        symbol: Symbol,
        legs: Vec<VenueOrderId>,
    },
}

/// The last check before the first byte of a request leaves the process. If it fails, the request is not sent.
pub type Gate<'a> = dyn Fn() -> Result<(), NotSentReason> + Send + Sync + 'a;

/// The reason, for people, why a request was not sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotSentReason(pub String);

/// A new order with the values that were authorised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    pub client_order_id: ClientOrderId,
    pub intent: Intent,
    /// The exchange's time at the authorisation, in milliseconds since 1970.
    pub timestamp_ms: i64,
    /// The exchange refuses the order if it arrives more than this long after the timestamp.
    pub window_ms: u64,
    /// Only in a replacement: the exchange must refuse both halves if the old order has any fill.
    pub only_if_unfilled: bool,
}

/// A reference to an order at the exchange. At least one of the two ids is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderRef {
    pub symbol: Symbol,
    pub client_order_id: Option<ClientOrderId>,
    pub venue_order_id: Option<VenueOrderId>,
}

/// Last market prices, all above zero.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prices {
    /// The exchange's time at the query, in milliseconds since 1970.
    pub asked_ms: i64,
    pub by_symbol: BTreeMap<Symbol, Decimal>,
}

/// The rate limit of an address: request weight per minute of the exchange's clock, in the exchange's own unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WeightBudget {
    pub weight_per_minute: u32,
    /// The weight used in the current minute, as the exchange's answers last reported it.
    pub used: u32,
}

/// The result of a request that changes something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    pub outcome: Outcome,
    pub signal: Signal,
}

/// The result of a cancel-replace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaceAnswer {
    pub cancel: Outcome,
    pub order: Outcome,
    pub signal: Signal,
}

/// The outcome of a request that changes something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// No byte of the request left this process.
    NotSent(NotSentReason),
    /// The exchange answered that it did not execute the request.
    Refused(Rejection),
    /// The exchange executed the request, or at least received it.
    Accepted(Vec<Report>),
    /// Every other case: the exchange may or may not have executed the request.
    Unknown(UnknownCause),
}

/// The health of the exchange, as its last answer shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Healthy,
    /// The exchange failed, did not answer, or took no connection.
    Failing,
    /// Too many requests: send none for this long.
    Throttled(Duration),
    /// A firewall refused the request, the exchange's or one on this node's route: send none for this long.
    Blocked(Duration),
    /// The account has reached its count of orders: send no new order of this account for this long. Also comes with an accepted
    /// order.
    OrderCount(Duration),
    /// This address is banned: send no request at all for this long, because each one lengthens the ban.
    Banned(Duration),
    /// The API key is unknown, or lacks the permission.
    Unauthorized,
    /// The timestamp was outside the window: measure the clock again.
    ClockWrong,
    /// No request was sent.
    None,
}

/// A query that failed. It has changed nothing at the exchange.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ReadError {
    pub message: String,
    pub signal: Signal,
}
