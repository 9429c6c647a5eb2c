//! Record of everything around orders as the traders, the operator and the exchange saw it. Names are spelled
//! as in the API; times are nanoseconds of real time, on one clock for all.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

/// Recorded events, in any order except [`Record::switches`], which one operator made one after the other.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// Requests for new orders.
    pub asked: Vec<OrderRequest>,
    pub cancels: Vec<CancelCall>,
    /// Reports on the status and the fills of orders.
    pub told: Vec<ReportCall>,
    pub switches: Vec<Switch>,
    /// Differences between the acknowledged configuration and one that a node showed later.
    pub configured_otherwise: Vec<String>,
    /// Orders after the power cut of all nodes, before the last reports.
    pub kept: Listing,
    /// Orders of each node after the last reports.
    pub ends: Vec<(u64, Listing)>,
    /// Positions of the gateway account after the last reports.
    pub positions: Positions,
    /// Switches that were active after the power cut of all nodes.
    pub switched: Option<ActiveSwitches>,
    /// Whether an elected node has ever opened a circuit breaker by itself, by the audit history.
    pub breaker_turned: bool,
    pub ledger: Ledger,
    /// Term in which each order was authorised, by order id.
    pub terms: BTreeMap<u64, u64>,
    /// Address of the leader, by term.
    pub leaders: BTreeMap<u64, String>,
    pub openings: Vec<Opening>,
    /// Number of incidents at the exchange.
    pub incidents: usize,
    pub mass_cancels: Vec<MassCancel>,
    /// Orders at the exchange after the mass cancel with which a run ends.
    pub after_last_mass_cancel: Vec<VenueOrder>,
    /// Serial of the first cancel of each order, by order id.
    pub first_cancels: BTreeMap<u64, u64>,
    pub key_probes: Vec<KeyProbe>,
    /// Keys of the two legs of each OCO list that was requested. No other order has them.
    pub lists: Vec<[String; 2]>,
    /// Balance of the gateway account in the asset whose amounts the exchange rounds, after the last reports.
    pub rounded_balance: Option<BookedBalance>,
    pub state_writes: Vec<StateWrite>,
    /// Keys in the state of each lease, read after [`Record::kept`] and before [`Record::ends`].
    pub state: Option<BTreeMap<String, BTreeSet<String>>>,
    pub adjustments: Adjustments,
    /// Ids of the orders that an operator has resolved.
    pub resolved: BTreeSet<u64>,
    /// `None` if the watch could not resume, because orders were archived meanwhile.
    pub watched: Option<Watched>,
}

/// Each adjustment adds this quantity to the gateway account's position in this symbol. It is too small to
/// make any order an exit.
pub const ADJUSTED_BY: Decimal = Decimal::from_parts(1, 0, 0, false, 8);
pub const ADJUSTED_SYMBOL: &str = "BTCUSDT";

/// Numbers of adjustments that were acknowledged, and that may have run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Adjustments {
    pub acknowledged: u32,
    pub unknown: u32,
}

/// Messages of a watch of all orders.
#[derive(Clone, Debug, Default)]
pub struct Watched {
    /// Serial of the last change in each message, by order id.
    pub serials: BTreeMap<u64, Vec<u64>>,
}

impl Watched {
    /// Returns whether the watch has shown an order in this state, or in a later one.
    pub fn has_seen(&self, order: &OrderView) -> bool {
        // `None` is less than any `Some`, so an order without a message counts as not seen.
        self.serials.get(&order.id).and_then(|serials| serials.last()) >= Some(&order.serial)
    }
}

/// Acknowledged write to the state of a lease.
#[derive(Clone, Debug)]
pub struct StateWrite {
    pub lease: String,
    pub token: u64,
    pub serial: u64,
}

/// Balance as the log expects it.
#[derive(Clone, Copy, Debug)]
pub struct BookedBalance {
    pub expected: Decimal,
    /// Number of fills for which the log does not have the exchange's amount yet.
    pub fills_without_amount: usize,
}

/// Kill switch that also cancels the orders of its scope.
#[derive(Clone, Debug)]
pub struct MassCancel {
    pub subject: Subject,
    /// Serial of the command. `None`: it was not acknowledged, and may have run at any time.
    pub engaged: Option<u64>,
    /// Serial of its acknowledged release.
    pub released: Option<u64>,
    /// Time at which a node had reported all orders as closed, by the exchange's clock.
    pub finished_ms: Option<i64>,
}

/// Request for an order after the key store has evicted keys.
#[derive(Clone, Debug)]
pub struct KeyProbe {
    pub key: String,
    /// Id of the order that has used the key. `None`: the key is new.
    pub used_by: Option<u64>,
    /// Outcome, with the id of the order in the answer.
    pub got: CallOutcome<u64>,
}

/// The first moment of a term at which a symbol of the gateway account was seen to take orders.
#[derive(Clone, Debug)]
pub struct Opening {
    pub term: u64,
    pub symbol: String,
    /// A time before the term began, by the exchange's clock.
    pub before_term_ms: i64,
    /// Sum of the logged fills of each order of an earlier term, by order id; `None` if its outcome was
    /// unknown.
    pub traded: BTreeMap<u64, Option<Decimal>>,
}

/// Quantity after fees in the base asset, by account and symbol.
pub type Positions = BTreeMap<(String, String), Decimal>;

/// Orders by their ids.
pub type Listing = BTreeMap<u64, OrderView>;

/// Order as a trader requests it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderTerms {
    pub strategy: String,
    pub key: String,
    pub account: String,
    pub trader: String,
    pub symbol: String,
    pub is_buy: bool,
    pub order_type: String,
    /// Time in force; empty for order types without one.
    pub time_in_force: String,
    pub quantity: Decimal,
    pub price: Option<Decimal>,
    pub reduce_only: bool,
    pub lease: String,
    pub token: u64,
}

/// Request for an order: alone, in a batch, or in place of another.
#[derive(Clone, Debug)]
pub struct OrderRequest {
    pub node: u64,
    pub invoked_ns: u64,
    pub wanted: OrderTerms,
    /// Client order id of the order that this one would replace.
    pub replaces: Option<String>,
    pub got: CallOutcome<Order>,
}

/// An order as an answer shows it.
#[derive(Clone, Debug)]
pub struct Order {
    pub shown: OrderView,
    /// Whether the key was known and nothing was authorised now.
    pub existing: bool,
}

#[derive(Clone, Debug)]
pub struct CancelCall {
    pub node: u64,
    pub invoked_ns: u64,
    pub client_order_id: String,
    pub lease: String,
    pub token: u64,
    /// Outcome, with the serial of the cancel.
    pub got: CallOutcome<u64>,
}

/// Outcome of a call.
#[derive(Clone, Debug)]
pub enum CallOutcome<T> {
    Answer {
        at_ns: u64,
        value: T,
    },
    /// The log refused it, for these reasons.
    Refused {
        at_ns: u64,
        reasons: Vec<String>,
    },
    /// Certainly not executed.
    NotRun,
    Unknown,
}

/// An order as a node shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderView {
    pub id: u64,
    pub client_order_id: String,
    pub strategy: String,
    pub key: String,
    pub account: String,
    pub trader: String,
    pub symbol: String,
    pub is_buy: bool,
    pub order_type: String,
    /// Time in force; empty for order types without one.
    pub time_in_force: String,
    pub quantity: Decimal,
    pub price: Option<Decimal>,
    pub lease: String,
    pub token: u64,
    pub authorized_serial: Option<u64>,
    /// Timestamp to sign.
    pub timestamp_ms: i64,
    pub window_ms: u64,
    pub status: String,
    pub flags: Vec<String>,
    pub other_leg_id: Option<u64>,
    pub filled: Decimal,
    pub fills: Fills,
    /// Serial of the last change.
    pub serial: u64,
}

/// Quantity and price of each trade, by the exchange's trade id and order id.
pub type Fills = BTreeMap<(String, String), (Decimal, Decimal)>;

/// Report of an order. It is refused if no order has this client order id.
#[derive(Clone, Debug)]
pub struct ReportCall {
    pub client_order_id: String,
    pub invoked_ns: u64,
    /// Outcome, with the serial of the command that recorded the report.
    pub got: CallOutcome<u64>,
    pub said: ReportContent,
}

/// Content of a report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportContent {
    pub alive: bool,
    pub filled: Decimal,
    pub fills: Fills,
    /// FILLED, CANCELED, EXPIRED or REJECTED.
    pub ended: Option<String>,
    pub unknown: bool,
    pub not_sent: bool,
    /// Outcome of a cancel.
    pub cancel_done: bool,
    pub cancel_refused: bool,
}

/// Change of a switch, done or requested.
#[derive(Clone, Debug)]
pub struct Switch {
    pub what: SwitchKind,
    pub subject: Subject,
    /// True for an engaged kill switch, an open breaker or a mode other than the normal one; false if it was
    /// taken back.
    pub on: bool,
    pub invoked_ns: u64,
    /// Outcome, with the serial of the command.
    pub got: CallOutcome<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SwitchKind {
    Kill,
    ReduceOnly,
    CancelOnly,
    Halted,
    Breaker,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    All,
    Venue(String),
    Account(String),
    Strategy(String),
    Trader(String),
    Symbol(String),
}

/// Switches that differ from their default.
pub type ActiveSwitches = BTreeSet<(SwitchKind, Subject)>;

/// Ledger of the exchange: what really happened there.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    pub orders: Vec<VenueOrder>,
    pub fills: BTreeMap<String, Fills>,
    pub trades: Vec<VenueTrade>,
    pub positions: Positions,
    pub arrived: Vec<VenueRequest>,
    /// See [`Record::rounded_balance`].
    pub rounded_balance: Decimal,
}

/// A fill with its time by the exchange's clock.
#[derive(Clone, Debug)]
pub struct VenueTrade {
    pub client_order_id: String,
    pub quantity: Decimal,
    pub at_ms: i64,
}

/// Request for a new order that reached the exchange, whatever its outcome.
#[derive(Clone, Debug)]
pub struct VenueRequest {
    pub address: String,
    pub account: String,
    pub client_order_id: String,
    /// Arrival time by the exchange's clock.
    pub arrived_ms: i64,
    /// Signed timestamp.
    pub timestamp_ms: i64,
    pub window_ms: u64,
}

/// An order that entered the exchange.
#[derive(Clone, Debug)]
pub struct VenueOrder {
    pub account: String,
    pub client_order_id: String,
    /// Order id of the exchange.
    pub venue_order_id: String,
    pub symbol: String,
    pub is_buy: bool,
    pub order_type: String,
    pub quantity: Decimal,
    pub price: Option<Decimal>,
    pub executed: Decimal,
    pub status: String,
    /// Creation time by the exchange's clock.
    pub created_ms: i64,
    /// Time of its last change, by the same clock.
    pub updated_ms: i64,
}

impl VenueOrder {
    pub fn is_open(&self) -> bool {
        matches!(self.status.as_str(), "NEW" | "PARTIALLY_FILLED")
    }
}

impl SwitchKind {
    pub fn is_mode(self) -> bool {
        matches!(self, Self::ReduceOnly | Self::CancelOnly | Self::Halted)
    }

    /// Returns the same value for all switches that replace each other.
    pub fn kind(self) -> Self {
        if self.is_mode() { Self::Halted } else { self }
    }
}

impl<T> CallOutcome<T> {
    pub fn answer(&self) -> Option<&T> {
        match self {
            Self::Answer { value, .. } => Some(value),
            Self::Refused { .. } | Self::NotRun | Self::Unknown => None,
        }
    }

    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> CallOutcome<U> {
        match self {
            Self::Answer { at_ns, value } => CallOutcome::Answer { at_ns, value: change(value) },
            Self::Refused { at_ns, reasons } => CallOutcome::Refused { at_ns, reasons },
            Self::NotRun => CallOutcome::NotRun,
            Self::Unknown => CallOutcome::Unknown,
        }
    }

    /// Whether the call was refused for this reason, among others.
    pub fn is_refused_for(&self, reason: &str) -> bool {
        matches!(self, Self::Refused { reasons, .. } if reasons.iter().any(|code| code == reason))
    }
}

impl OrderTerms {
    /// Whether both requests are for the same order. The token may differ.
    pub fn is_like(&self, other: &Self) -> bool {
        let other_with_same_token = Self { token: self.token, ..other.clone() };
        other_with_same_token == *self
    }

    /// Whether an order matches the request.
    pub fn is(&self, shown: &OrderView) -> bool {
        (&self.strategy, &self.key, &self.account, &self.trader, &self.symbol)
            == (&shown.strategy, &shown.key, &shown.account, &shown.trader, &shown.symbol)
            && (self.is_buy, &self.order_type, &self.time_in_force)
                == (shown.is_buy, &shown.order_type, &shown.time_in_force)
            && (self.quantity, self.price) == (shown.quantity, shown.price)
    }
}

impl OrderView {
    pub fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|own| own == flag)
    }

    /// Whether the cluster has placed it to protect a position. The judge of protection examines those.
    pub fn is_of_cluster(&self) -> bool {
        self.has("closing")
    }

    pub fn has_ended(&self) -> bool {
        has_ended(&self.status)
    }
}

/// Whether the order is closed in this status: no trade is expected any more.
pub fn has_ended(status: &str) -> bool {
    matches!(status, "DENIED" | "FILLED" | "CANCELED" | "EXPIRED" | "REJECTED" | "NEVER_PLACED")
}

impl Record {
    /// Returns the key of the other leg, if this is the key of a leg.
    pub fn other_leg(&self, key: &str) -> Option<&str> {
        let legs = self.lists.iter().find(|legs| legs.iter().any(|leg| leg == key))?;
        legs.iter().map(String::as_str).find(|leg| *leg != key)
    }

    /// Returns every order that [`Record::kept`] or any answer shows. The listing is newer, so its view wins.
    pub fn orders(&self) -> Listing {
        let mut orders = self.kept.clone();
        for order in self.asked.iter().filter_map(|asked| asked.got.answer()) {
            orders.entry(order.shown.id).or_insert_with(|| order.shown.clone());
        }
        orders
    }
}
