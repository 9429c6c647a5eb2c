//! The exchange interface: one trait, [`Exchange`], with the calls that the leader makes for one account.
//!
//! A request that changes something must never be sent twice, not even after a timeout: its outcome is then
//! [`Outcome::Unknown`], and [`Queries::resolve`] finds out what happened to the order. A read that fails
//! returns [`ReadError`] and has changed nothing.
//!
//! A *standby* here is a node that does not lead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use domain::orders::amendment::Size;
use domain::orders::id::ClientOrderId;
use domain::orders::intent::{Intent, Side};
use domain::orders::report::{OrderName, Rejection, Report, UnknownCause};
use domain::trading::MarginAddition;
use domain::trading::balance::Transfer;
use domain::trading::futures::PositionName;
use domain::trading::venue::Market;
use domain::{Decimal, Serial, Symbol, VenueOrderId};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;

use crate::adapter::Venue;
use crate::breaker::Purpose;
use crate::queries::{Queries, ReadKind};
use crate::relay::Relay;
use crate::settings::SettingChange;

/// One account at an exchange.
///
/// Calls that change something take a [`Gate`] and run it right before the first byte leaves. A call that the
/// market does not offer returns [`Outcome::NotSent`] with the reason.
pub trait Exchange: Queries + Relay {
    /// Returns the exchange of this account. All its accounts share the clock, the circuit breaker and the
    /// rate limit.
    fn venue(&self) -> &dyn Venue;

    /// Returns the market that the adapter trades.
    fn market(&self) -> Market;

    /// Sends a new order, at most once.
    fn place<'a>(&'a self, placement: &'a Placement, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer>;

    /// Sends an OCO list in one request, at most once. Its legs have the same symbol, side, quantity,
    /// timestamp and window. The outcome is that of both.
    fn place_oco<'a>(&'a self, legs: &'a [Placement; 2], gate: &'a Gate<'a>) -> BoxFuture<'a, Answer>;

    /// Sends a cancel. `attempt` is the serial of its authorisation. A cancel may be sent again under a new
    /// serial. That of a leg cancels its whole list, and reports on every leg. That of a stop that has
    /// triggered cancels the triggered order.
    fn cancel<'a>(
        &'a self,
        order: &'a OrderRef,
        attempt: Serial,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, Answer>;

    /// Cancels an order and places a new one in its stead (cancel-replace). The two orders are never open
    /// together: if the cancel fails, the new order is not sent. An adapter that needs two requests runs the
    /// gate before each. It places a reducing stop first where it can, and then keeps the old stop if that
    /// fails.
    fn replace<'a>(
        &'a self,
        canceled: &'a OrderRef,
        attempt: Serial,
        placement: &'a Placement,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, ReplaceAnswer>;

    /// Changes the quantity and the price of a limit order, at most once. An accepted amendment reports its
    /// own outcome, then the status of the order.
    fn amend<'a>(&'a self, amendment: &'a AmendRequest, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer>;

    /// Has the exchange cancel all orders of a symbol after `span`, unless this call is repeated before. Zero
    /// ends the countdown.
    fn set_countdown<'a>(
        &'a self,
        symbol: &'a Symbol,
        span: Duration,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, Answer>;

    /// Moves funds from the wallet to the margin of an isolated position, at most once. The exchange refuses
    /// the request if it arrives more than `window_ms` after it was signed. No query can resolve an unknown
    /// outcome, because the request has no id.
    fn add_margin<'a>(
        &'a self,
        addition: &'a MarginAddition,
        window_ms: u64,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, Answer>;

    /// Changes a setting of the account. A setting that has this value already counts as accepted.
    fn change_setting<'a>(&'a self, change: &'a SettingChange, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer>;

    /// Returns the price of each symbol that the exchange has one for: the last price on Spot, the mark price
    /// of a contract. Prices are the same for all accounts.
    fn prices<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> BoxFuture<'a, Result<Prices, ReadError>>;

    /// Subscribes to the transfers and order events of the account, including orders that others placed.
    fn events(&self) -> BoxFuture<'_, Result<Events, ReadError>>;

    /// Subscribes once in each form that the exchange has, so that a drill can see which of them deliver. The
    /// first is the one that a new leader tries first.
    fn events_in_each_form(&self) -> BoxFuture<'_, Vec<StreamOfForm>>;

    /// Notes that the last subscription was accepted, but has brought no events. The next one is made in
    /// another form, if the exchange has one.
    fn note_silent_stream(&self);

    /// Keeps what lets [`Exchange::events`] subscribe sooner: an open connection, or a listen key. A standby
    /// calls it every few seconds, and it reaches the exchange only every few minutes.
    fn stand_by(&self) -> BoxFuture<'_, ()>;

    /// Opens the connections for the first queries and the first order of a take-over. Sends no request.
    fn open_connections(&self) -> BoxFuture<'_, ()>;

    /// Returns whether this node has an API key for the account. Without one, no signed request is sent.
    fn has_key(&self) -> bool;

    /// Checks that the API key may trade, and places nothing. Fails with [`Signal::Unauthorized`] if it is
    /// revoked or read-only.
    fn check_key<'a>(&'a self, symbol: &'a Symbol) -> BoxFuture<'a, Result<(), ReadError>>;

    /// Returns whether the API key can withdraw funds. It is false where the exchange does not tell.
    fn may_withdraw(&self) -> BoxFuture<'_, Result<bool, ReadError>> {
        Box::pin(async { Ok(false) })
    }

    /// Estimates the request weight of a query, in the exchange's own unit.
    fn cost(&self, kind: ReadKind<'_>) -> u32;

    /// Returns whether the first fill of an order lowers the count behind [`Signal::OrderCount`], and so ends
    /// its pause early.
    fn fills_lower_order_count(&self) -> bool;

    /// Returns the room in the account's count of orders, as the last answers have shown it.
    fn order_room(&self) -> OrderRoom;

    /// Returns whether the bot has caused the rejection of its order: by its terms, or by a lack of funds.
    /// Any other rejection counts against the health of the account, so an unknown one must return false.
    fn is_fault_of_bot(&self, rejection: &Rejection) -> bool;
}

/// Events of an account, in the exchange's order, until the first error. They are an early hint only: any
/// event may be missing.
pub type Events = BoxStream<'static, Result<Event, ReadError>>;

/// The name of one form of a subscription, for people, and its events.
pub type StreamOfForm = (&'static str, Result<Events, ReadError>);

/// A change of an account, as the exchange announces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Order(Vec<Report>),
    Transfer(Transfer),
    /// All legs of an order list are closed. Each has an event of its own, before or after this one.
    ListClosed {
        symbol: Symbol,
        legs: Vec<VenueOrderId>,
    },
    /// A balance has changed without a trade. [`Queries::income`] has the amount and its id.
    IncomeBooked,
    /// A setting has changed. [`Queries::settings`] has the values.
    SettingsChanged,
    /// The exchange warns that these positions are near their liquidation.
    MarginCall(Vec<PositionName>),
}

/// The *gate* is the caller's last check before the first byte of a request leaves the process. If it fails,
/// the request is not sent.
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
    /// [`Purpose::Order`] or [`Purpose::Exit`].
    pub purpose: Purpose,
}

/// An amendment with the values that were authorised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AmendRequest {
    pub order: OrderRef,
    /// The serial of its authorisation.
    pub serial: Serial,
    /// The order's side and flag, which never change.
    pub side: Side,
    pub reduce_only: bool,
    /// The new price, and the new quantity including fills.
    pub size: Size,
    /// The timestamp and the window, as in a [`Placement`].
    pub timestamp_ms: i64,
    pub window_ms: u64,
}

/// A reference to an order at the exchange. At least one of the ids is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderRef {
    pub symbol: Symbol,
    pub client_order_id: Option<ClientOrderId>,
    /// Never the id of a stop. Where stops have ids of their own, a stop has this one only after its trigger.
    pub venue_order_id: Option<VenueOrderId>,
    /// The id of a stop, where the exchange numbers stops apart from orders.
    pub venue_stop_id: Option<VenueOrderId>,
    /// Whether the order was placed as a stop. Such an exchange has it at other routes.
    pub is_stop: bool,
}

impl OrderRef {
    /// Returns the reference to the order that the exchange has reported on.
    pub fn of_report(report: &Report) -> Self {
        let client_order_id = match report.order {
            OrderName::Client(id) => Some(id),
            OrderName::Id(_) | OrderName::Venue(_) => None,
        };

        // A report has one id of the exchange, whose form shows whether it is that of a stop.
        let id = report.venue_order_id.clone();
        let is_stop = id.as_ref().is_some_and(|id| id.as_stop().is_some());
        let (venue_order_id, venue_stop_id) = if is_stop { (None, id) } else { (id, None) };
        Self { symbol: report.symbol.clone(), client_order_id, venue_order_id, venue_stop_id, is_stop }
    }
}

/// Market prices, all above zero.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prices {
    /// The exchange's time at the query, in milliseconds since 1970.
    pub asked_ms: i64,
    pub by_symbol: BTreeMap<Symbol, Decimal>,
}

/// The rate limit of an address, per minute of the exchange's clock. Its unit is *request weight*: the cost
/// that the exchange assigns to each request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WeightBudget {
    pub weight_per_minute: u32,
    /// The weight used in the current minute, as the exchange's answers last reported it.
    pub used: u32,
    /// The length of the "minute": the exchange begins a new count at each multiple of it.
    pub window: Duration,
}

/// The result of a request that changes something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    pub outcome: Outcome,
    pub signal: Signal,
}

impl Answer {
    pub fn not_sent(reason: impl Into<String>) -> Self {
        Self { outcome: Outcome::NotSent(NotSentReason(reason.into())), signal: Signal::None }
    }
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
    /// The account has reached its count of orders: send no new order of this account for this long. Also
    /// comes with an accepted order.
    OrderCount(Duration),
    /// The exchange sheds load, and refuses orders that add exposure. Cancels and reducing orders must not be
    /// held back for it.
    Overloaded,
    /// This address is banned: send no request at all for this long, because each one lengthens the ban.
    Banned(Duration),
    /// The API key is unknown, or lacks the permission.
    Unauthorized,
    /// The timestamp was outside the window: measure the clock again.
    ClockWrong,
    /// Nothing is known about the exchange: no request was sent, or the error is not the exchange's.
    None,
}

/// A query that failed. It has changed nothing at the exchange.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ReadError {
    pub message: String,
    pub signal: Signal,
}

impl From<NotSentReason> for ReadError {
    fn from(NotSentReason(message): NotSentReason) -> Self {
        Self { message, signal: Signal::None }
    }
}

/// The room in an account's count of orders at the exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderRoom {
    /// The count is far below any limit.
    Ample,
    /// The account is busy, and its limits are unknown until [`Queries::learn_order_limits`] has run.
    NeedsLimits,
    /// The exchange takes `left` more orders. The last `reserve` of them are for exits and stops.
    Limited { left: u32, reserve: u32 },
}
