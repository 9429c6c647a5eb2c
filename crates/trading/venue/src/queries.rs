//! The queries by which an account is reconciled: the trait [`Queries`] and its results.
//!
//! To *reconcile* is to compare the log with the exchange's orders, trades and balances. A query must never
//! place or cancel an order, so a failed one can be repeated. Long lists come a page at a time, and the
//! caller checks the rate limit before each page.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use domain::orders::PositionSide;
use domain::orders::fill::{Fill, FillKey};
use domain::orders::intent::Side;
use domain::orders::report::Report;
use domain::trading::Total;
use domain::trading::balance::Transfer;
use domain::trading::futures::PositionName;
use domain::trading::futures::books::ShownPosition;
use domain::trading::futures::income::Income;
use domain::trading::futures::margin::Margins;
use domain::trading::venue::Instrument;
use domain::{AccountNumber, Asset, Decimal, ListName, Symbol, TradeCursor, VenueOrderId};
use futures_util::future::BoxFuture;

use crate::exchange::{OrderRef, ReadError};
use crate::settings::Settings;
use crate::unreadable::UnreadableRow;

/// The pending result of a query.
pub type Read<'a, T> = BoxFuture<'a, Result<T, ReadError>>;

/// Queries about one account. Their results include orders and trades of other programs and of people.
pub trait Queries: Send + Sync + 'static {
    /// Returns the number, the balances and the positions of the account that the API key belongs to.
    fn holdings(&self) -> Read<'_, Holdings>;

    /// Returns the number by which an old log can know the key's account, whose [`Holdings`] have `number`.
    /// Other accounts can have the same. `None` if that version read the same number as this one.
    fn former_number<'a>(&'a self, number: &'a AccountNumber) -> Read<'a, Option<AccountNumber>>;

    /// Returns every open order, stops included.
    fn open_orders(&self) -> Read<'_, OpenOrders>;

    /// Returns a page of the trades in a symbol; `None` if the exchange does not know the symbol.
    fn trades<'a>(&'a self, symbol: &'a Symbol, from: &'a TradesFrom) -> Read<'a, Option<Trades>>;

    /// Looks up as many of these orders as one round trip allows, and at least one. An id can be that of a
    /// stop.
    fn orders<'a>(&'a self, symbol: &'a Symbol, ids: &'a BTreeSet<VenueOrderId>) -> Read<'a, OrderLookup>;

    /// Finds out whether an order with an unknown outcome exists, and its state. The adapter decides how to
    /// ask, and what proves that the order was never placed.
    fn resolve<'a>(&'a self, query: &'a OrderQuery) -> Read<'a, Resolution>;

    /// Returns the rules of those symbols that the exchange lists; of all its symbols if `symbols` is empty.
    fn symbol_rules<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> Read<'a, BTreeMap<Symbol, SymbolRules>>;

    /// Returns the deposits, withdrawals and other changes of balances since this time of the exchange that
    /// it keeps a history of. Uses none of the request weight of other queries.
    fn wallet_history(&self, since_ms: i64) -> BoxFuture<'_, WalletHistory>;

    /// Returns a page of the changes of the wallet other than realised profit and fees, from this time of the
    /// exchange on. It is empty in a market without such a list.
    fn income(&self, from_ms: i64) -> Read<'_, IncomePage>;

    /// Returns the settings of a futures account; `None` in a market without any.
    fn settings(&self) -> Read<'_, Option<Settings>>;

    /// Queries the account's limits of orders. The answer to an order that reaches one then has
    /// [`Signal::OrderCount`](crate::Signal::OrderCount).
    fn learn_order_limits(&self) -> Read<'_, ()>;

    /// Returns the *read lag*: the longest time by which queries lag behind the matching engine. For that
    /// long after a fill, a query can still show the old balance.
    fn read_lag(&self) -> Duration;

    /// Returns the longest time after its deadline at which the matching engine can still get an order.
    fn engine_delay(&self) -> Duration;

    /// Returns the age from which an order can vanish from all queries at the moment when it closes; `None`
    /// if none does.
    fn order_memory(&self, has_fills: bool) -> Option<Duration>;
}

/// A request whose weight [`Exchange::cost`](crate::Exchange::cost) estimates.
#[derive(Clone, Copy, Debug)]
pub enum ReadKind<'a> {
    Holdings,
    OpenOrders,
    Trades,
    /// A lookup of this many orders.
    Orders(usize),
    /// See [`Queries::resolve`].
    Order(&'a OrderQuery),
    SymbolRules,
    Prices,
    OrderLimits,
    Income,
    Settings,
    /// See [`Exchange::set_countdown`](crate::Exchange::set_countdown).
    Countdown,
}

/// The identity, the balances and the positions of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holdings {
    /// The exchange's own number of the account.
    pub number: AccountNumber,
    /// Free and locked together; for futures the wallet, without unrealised profit. A missing balance is
    /// unknown, not zero.
    pub balances: BTreeMap<Asset, Decimal>,
    /// The part of each balance that new orders can use.
    pub free: BTreeMap<Asset, Decimal>,
    /// The open positions in contracts. A missing one is zero, unless it [is unknown](Self::is_unknown).
    pub positions: BTreeMap<PositionName, ShownPosition>,
    /// `None` in a market without margin.
    pub margins: Option<Margins>,
    /// Exchange's time of the last change that balances and positions show, if it reports one.
    pub updated_ms: Option<i64>,
    pub unreadable: Vec<UnreadableRow>,
    /// The things that cannot be read of this account at all, such as its transfers.
    pub not_listed: BTreeSet<ListName>,
}

impl Holdings {
    /// Returns whether a position is missing, and a row that cannot be read may have it.
    pub fn is_unknown(&self, name: &PositionName) -> bool {
        !self.positions.contains_key(name)
            && self.unreadable.iter().any(|row| row.may_be_position_in(&name.0))
    }
}

/// The result of [`Queries::open_orders`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenOrders {
    pub reports: Vec<Report>,
    pub unreadable: Vec<UnreadableRow>,
}

/// The result of [`Queries::wallet_history`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WalletHistory {
    /// The oldest first.
    pub entries: Vec<WalletEntry>,
    /// The reason, for people, why entries may be missing that a later read can find.
    pub failure: Option<String>,
    /// The names of the histories that were read, and of those that the host or the key does not allow. Both
    /// are empty in a market or on a network without a wallet.
    pub read: BTreeSet<&'static str>,
    pub refused: BTreeSet<&'static str>,
}

/// A change of one balance in a history. Its time can differ from that of its event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WalletEntry {
    pub transfer: Transfer,
    /// The history does not show whether the amount contains this fee. The balance has changed by the amount,
    /// or by the amount minus the fee.
    pub fee: Total,
    /// The earliest time at which it can have changed the balance. `None` if it may concern another wallet of
    /// the account, as Convert and rewards do: such an entry proves nothing without a difference of its
    /// amount.
    pub certain_since_ms: Option<i64>,
}

/// A page of [`Queries::income`], oldest first. Pages overlap, so a row can come twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IncomePage {
    pub income: Vec<Income>,
    /// The number of rows that cannot be parsed, and are left out.
    pub unreadable: usize,
    /// With this page the caller has all income before this time. It allows for the read lag.
    pub read_to_ms: i64,
    /// The start of the next page; `None` after the last.
    pub next_ms: Option<i64>,
}

/// The start of a list of trades.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TradesFrom {
    /// The trades after this cursor. Its text means something to the adapter alone.
    After(TradeCursor),
    /// The trades from this time of the exchange on, in milliseconds since 1970.
    Time(i64),
    /// No trades, only a cursor for the later ones.
    Now,
}

/// A page of trades, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trades {
    pub trades: Vec<Trade>,
    /// The number of rows that cannot be parsed, and are left out.
    pub unreadable: usize,
    /// The cursor after this page; `None` if the start stays the same.
    pub read_to: Option<TradeCursor>,
    pub has_more: bool,
    /// The time before this page whose trades the exchange no longer keeps. The cursor skips it.
    pub lost: Option<LostTrades>,
}

/// A span of the exchange's time, in milliseconds since 1970, whose trades cannot be read any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostTrades {
    pub from_ms: i64,
    pub to_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trade {
    pub key: FillKey,
    pub fill: Fill,
    pub side: Option<Side>,
    pub position_side: PositionSide,
}

/// The reports on each order that was looked up, without its trades; none if the exchange does not find the
/// order. The first report names the order. Those of a stop that has triggered include the triggered order.
pub type OrderLookup = BTreeMap<VenueOrderId, Vec<Report>>;

/// A query for an order with an unknown outcome, see [`Queries::resolve`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderQuery {
    pub order: OrderRef,
    /// The exchange's time after which it no longer accepts the order; `None` if the order certainly reached
    /// the exchange.
    pub deadline_ms: Option<i64>,
    /// The exchange's time of its latest report on the order. An order that was created later is another one.
    pub seen_ms: Option<i64>,
    /// The filled quantity whose trades are already known.
    pub known_fills: Decimal,
    /// The exchange's time of the first valid "not found", as [`Resolution::NotYet`] returned it.
    pub not_found_ms: Option<i64>,
}

/// The result of [`Queries::resolve`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// The exchange has the order, or had it.
    Found(Vec<Report>),
    /// The exchange never had the order, and no longer accepts it.
    Absent(AbsenceProof),
    /// Nothing is proven yet. Ask again after `ask_after`, and pass `not_found_ms` back in the next
    /// [`OrderQuery`].
    NotYet { ask_after: Duration, not_found_ms: Option<i64> },
    /// The exchange no longer keeps the order: it is too old, or its symbol was removed. A person must
    /// decide.
    BeyondMemory,
    /// A stop has triggered, and no query leads to its order any more. The reports are those of the stop
    /// alone. If the log has both as one order, a person must decide.
    TriggeredOrderLost(Vec<Report>),
}

/// The proof that an order was never placed: exchange times in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbsenceProof {
    /// After this time the order could neither be accepted nor still be missing from a query.
    pub settled_ms: i64,
    /// The times of two "not found" answers after `settled_ms`.
    pub not_found_ms: [i64; 2],
}

/// The rules of a symbol at the exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SymbolRules {
    /// The exchange's word for the status of a symbol that takes no orders; `None` while it trades.
    pub halted: Option<String>,
    /// `None` if the exchange's description is incomplete, or the symbol is unsupported.
    pub instrument: Option<Instrument>,
    /// The largest quantity of a market order, if the exchange has such a limit.
    pub market_quantity_max: Option<Decimal>,
    /// The reason, for people, why Tenure cannot trade the symbol.
    pub unsupported: Option<String>,
}
