//! Reasons against an order. Every reason is returned at once, so that a bot does not fix one only to hear of
//! the next.
//!
//! Programs switch on [`Reason::code`], so a released code must never change. People read the `Display` text,
//! which may.
//!
//! Some controls let exits pass, so that a limit does not trap a trader in a position.

use crate::orders::id::OrderId;
use crate::trading::block::{BlockCause, TradingBlock};
use crate::words::words;
use crate::{Decimal, LeaseName, Token};

/// Reason against an order, or against a request about one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// A field is invalid.
    Invalid(Field, Fault),
    /// There is no such account, strategy, symbol or order.
    Unknown(Field),
    /// The strategy may not trade on this account, or not this symbol.
    NotPermitted(Field),
    /// The request is for the other account mode: gateway accounts submit, direct ones authorise.
    AccountMode,
    /// This account and strategy are traded under another lease.
    WrongLease { expected: LeaseName },
    /// The lease is free: it has expired, or was never acquired.
    LeaseFree,
    /// The lease is held under another token.
    Fenced { current: Token },
    /// A kill switch is engaged.
    Killed(Scope),
    /// The trading mode does not allow the order.
    Mode(Scope, Mode),
    /// The circuit breaker of the venue is open.
    BreakerOpen,
    /// The account has not been reconciled in the current term.
    Unreconciled,
    /// The account, or the order's symbol on it, takes no new orders.
    Closed(TradingBlock),
    /// The states of nodes differ, and no majority decides which one is right.
    NodesDiffer,
    /// A limit would be exceeded.
    Limit { limit: Limit, scope: LimitScope, allowed: Decimal, found: Decimal },
    /// The sale would make the strategy short, and `long_only` is set. `sellable` is the greatest quantity
    /// that would not.
    LongOnly { scope: LimitScope, sellable: Decimal },
    /// The price is outside the price collar. `allowed` is the farthest price on its side.
    Collar { scope: LimitScope, allowed: Decimal, found: Decimal, reference: ReferencePrice },
    /// The message rate is exceeded. The order passes after `retry_ms`, if nothing else is sent until then.
    MessageRate { scope: LimitScope, count: u32, per_ms: u64, retry_ms: u64 },
    /// An identical order was authorised `age_ms` ago, under another key.
    Duplicate { scope: LimitScope, window_ms: u64, age_ms: u64 },
    /// A limit needs a price, and there is neither a reference price nor a trade.
    NoReferencePrice,
    /// Another order has this key, with another payload.
    DuplicateKey(OrderId),
    /// The key is older than the time for which keys are kept.
    KeyExpired,
    /// Keys of the strategy up to this timestamp were evicted, so it is unknown whether this one was used.
    KeyTooOld { watermark_ms: i64 },
    /// The status of the order does not allow the request.
    NotInState,
    /// The orders in memory are at their limit, or the key store is full and cannot evict a key for this one.
    Full,
    /// The strategy has this order in the symbol, and the bot may not know it.
    Unclaimed(OrderId),
    /// The bot's state files have changes that its successor would lack.
    StateUnsaved,
    /// The state of leases has no room for the change that the order carries.
    StateFull,
}

/// Field that a reason is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    Key,
    Account,
    Strategy,
    Symbol,
    OrderType,
    TimeInForce,
    Quantity,
    Price,
    StopPrice,
    /// Quantity times price.
    Notional,
    ReduceOnly,
    Order,
    /// Filled quantity that a venue reports.
    Cumulative,
    /// Trades of a report.
    Trades,
    /// Commission of a reported trade.
    Commission,
    TrailingDelta,
    QuoteQuantity,
    PositionSide,
    WorkingType,
    ClosePosition,
    /// Order list of which the order is a leg.
    List,
    /// Labels that the venue keeps with the order.
    Label,
    PriceProtect,
    ExpiresWithPosition,
    ExpiresAt,
}

/// A *fault* is the reason why a field of an order or a report is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Missing,
    /// Orders of this type do not have this field.
    NotOfThisType,
    NotPositive,
    Negative,
    /// Not a multiple of the symbol's increment.
    Precision {
        step: Decimal,
    },
    BelowMinimum {
        minimum: Decimal,
    },
    AboveMaximum {
        maximum: Decimal,
    },
    /// The timestamp in the key is in the future.
    InTheFuture,
    /// The venue does not take such orders.
    NotOfThisVenue,
    /// The reduce-only order would not make the position smaller.
    WouldNotReduce,
    /// Differs from the replaced order, and must not.
    NotAsReplaced,
    /// A sale cannot have this field.
    OnlyForBuys,
    /// The leg of an OCO list cannot have this type.
    NotOfThisLeg,
    /// Equals that of the other leg of its list, and must not.
    AsOtherLeg,
    /// Contradicts the position mode of the futures account.
    NotInPositionMode,
    /// A stop that closes the whole position cannot have this field.
    NotWithClosePosition,
    /// The order is no limit order of a futures account.
    NotAmendable,
    /// The order has IOC, FOK or another expiry too.
    SecondTimeInForce,
    /// The desk file does not give the symbol isolated margin.
    NotIsolated,
}

/// Kind of scope that a switch or a mode covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    All = 0,
    Venue = 1,
    Account = 2,
    Strategy = 3,
    Trader = 4,
    Symbol = 5,
}

/// Trading mode: how much trading is allowed. Each mode allows less than the one before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    #[default]
    Normal = 0,
    /// Cancels, and orders that make a position smaller.
    ReduceOnly = 1,
    /// Cancels only.
    CancelOnly = 2,
    /// Nothing.
    Halted = 3,
}

/// Scope of a limit: an account or a strategy, for all that it trades or for one symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LimitScope {
    Account = 0,
    AccountSymbol = 1,
    Strategy = 2,
    StrategySymbol = 3,
}

/// Price that an order's price is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReferencePrice {
    pub price: Decimal,
    pub source: PriceSource,
    /// Age of the price; `None` if it is unknown.
    pub age_ms: Option<u64>,
}

/// Source of a reference price.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PriceSource {
    /// Reported by the venue.
    Venue = 0,
    /// Last fill of the desk.
    Fill = 1,
    /// Configured `reference_price` of the symbol.
    Configuration = 2,
    /// Stop price of the order itself.
    Stop = 3,
}

/// Kind of limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// Price collar; the allowed price is the farthest from the reference price on the order's side.
    PriceCollar = 0,
    Quantity = 1,
    Notional = 2,
    /// Position, if every open order on the same side is filled.
    Position = 3,
    OpenOrders = 4,
    /// Notional of a day, including open orders.
    DailyNotional = 5,
    /// Greatest loss of the day so far.
    DailyLoss = 6,
}

impl Limit {
    /// Returns whether this limits the size or number of orders. The setting `limit_exits` decides if such
    /// limits apply to exits.
    pub fn is_size_limit(self) -> bool {
        matches!(self, Self::Quantity | Self::Notional | Self::DailyNotional | Self::OpenOrders)
    }
}

impl Reason {
    /// All results of [`Reason::code`].
    pub const CODES: [&str; 19] = [
        "INVALID_ORDER",
        "UNKNOWN_ORDER",
        "UNKNOWN_NAME",
        "NOT_PERMITTED",
        "ACCOUNT_MODE",
        "WRONG_LEASE",
        "EXPIRED",
        "FENCED",
        "KILLED",
        "MODE",
        "BREAKER_OPEN",
        "UNRECONCILED",
        "NODES_DIFFER",
        "LIMIT",
        "DUPLICATE_KEY",
        "KEY_EXPIRED",
        "KEY_TOO_OLD",
        "ORDER_STATE",
        "FULL",
    ];

    /// Returns a reason for each check that has failed. A check is whether the order has the fault, the
    /// field, and the fault.
    pub(crate) fn of_failed(checks: &[(bool, Field, Fault)]) -> Vec<Self> {
        let failed = checks.iter().filter(|(is_wrong, ..)| *is_wrong);
        failed.map(|&(_, field, fault)| Self::Invalid(field, fault)).collect()
    }

    /// Returns the code that clients switch on: one of the closed list of `google.rpc.ErrorInfo` reasons.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Invalid(..) => "INVALID_ORDER",
            Self::Unknown(Field::Order) => "UNKNOWN_ORDER",
            Self::Unknown(_) => "UNKNOWN_NAME",
            Self::NotPermitted(_) => "NOT_PERMITTED",
            Self::AccountMode => "ACCOUNT_MODE",
            Self::WrongLease { .. } => "WRONG_LEASE",
            Self::LeaseFree => "EXPIRED",
            Self::Fenced { .. } => "FENCED",
            Self::Killed(_) => "KILLED",
            Self::Mode(..) | Self::Unclaimed(_) | Self::StateUnsaved => "MODE",
            Self::Closed(block) if block.cause.is_restriction() => "MODE",
            Self::BreakerOpen => "BREAKER_OPEN",
            Self::Unreconciled | Self::Closed(_) => "UNRECONCILED",
            Self::NodesDiffer => "NODES_DIFFER",
            Self::Limit { .. }
            | Self::LongOnly { .. }
            | Self::Collar { .. }
            | Self::MessageRate { .. }
            | Self::Duplicate { .. }
            | Self::NoReferencePrice => "LIMIT",
            Self::DuplicateKey(_) => "DUPLICATE_KEY",
            Self::KeyExpired => "KEY_EXPIRED",
            Self::KeyTooOld { .. } => "KEY_TOO_OLD",
            Self::NotInState => "ORDER_STATE",
            Self::Full | Self::StateFull => "FULL",
        }
    }

    /// Returns the name of the setting whose limit refuses the order, as the desk file spells it.
    pub fn limit_name(&self) -> Option<&'static str> {
        match self {
            Self::Limit { limit, .. } => Some(limit.as_str()),
            Self::LongOnly { .. } => Some("long_only"),
            Self::Collar { .. } => Some(Limit::PriceCollar.as_str()),
            Self::MessageRate { .. } => Some("message_rate"),
            Self::Duplicate { .. } => Some("duplicate_window_ms"),
            _ => None,
        }
    }

    /// Returns the field of the request that the reason is about.
    pub fn field(&self) -> Option<Field> {
        match self {
            Self::Invalid(field, _) | Self::Unknown(field) | Self::NotPermitted(field) => Some(*field),
            _ => None,
        }
    }

    /// Returns whether the caller does not hold the lease that its request needs.
    pub(crate) fn is_about_lease(&self) -> bool {
        matches!(self, Self::LeaseFree | Self::Fenced { .. } | Self::WrongLease { .. })
    }

    /// Returns whether a risk control of the desk rejects a valid order of a bot that may trade. Rules
    /// require a record of that. Rejections by the message rate are not recorded: their number has no limit.
    pub fn is_risk_control(&self) -> bool {
        matches!(
            self,
            Self::Killed(_)
                | Self::Mode(..)
                | Self::BreakerOpen
                | Self::Unreconciled
                | Self::Closed(_)
                | Self::NodesDiffer
                | Self::Limit { .. }
                | Self::LongOnly { .. }
                | Self::Collar { .. }
                | Self::Duplicate { .. }
                | Self::NoReferencePrice
        )
    }

    /// Returns whether the order might have passed this control as an exit.
    pub fn spares_exits(&self) -> bool {
        match self {
            Self::Limit { .. } | Self::LongOnly { .. } | Self::Unclaimed(_) | Self::StateUnsaved => true,
            Self::Mode(_, Mode::ReduceOnly) | Self::Invalid(Field::ReduceOnly, _) => true,
            Self::Closed(block) => block.cause.allows_reducing() || block.cause == BlockCause::Difference,
            _ => false,
        }
    }

    /// Returns the wait time after which the same order passes this control; `None` if waiting alone is not
    /// known to help.
    pub fn retry_ms(&self) -> Option<u64> {
        match self {
            Self::MessageRate { retry_ms, .. } => Some(*retry_ms),
            Self::Duplicate { window_ms, age_ms, .. } => Some(window_ms.saturating_sub(*age_ms)),
            _ => None,
        }
    }

    /// Returns whether the reason may go away without a change of the order, so that the order can be held
    /// until then.
    pub fn is_temporary(&self) -> bool {
        matches!(
            self,
            Self::Killed(_)
                | Self::Mode(..)
                | Self::BreakerOpen
                | Self::Unreconciled
                | Self::Closed(_)
                | Self::NodesDiffer
        )
    }
}

words! {
    Field {
        Key => "key",
        Account => "account",
        Strategy => "strategy",
        Symbol => "symbol",
        OrderType => "type",
        TimeInForce => "time_in_force",
        Quantity => "quantity",
        Price => "price",
        StopPrice => "stop_price",
        Notional => "notional",
        ReduceOnly => "reduce_only",
        Order => "order",
        Cumulative => "filled_quantity",
        Trades => "trades",
        Commission => "commission",
        TrailingDelta => "trailing_delta_bps",
        QuoteQuantity => "quote_quantity",
        PositionSide => "position_side",
        WorkingType => "working_type",
        ClosePosition => "close_position",
        List => "list",
        Label => "venue_strategy_id",
        PriceProtect => "price_protect",
        ExpiresWithPosition => "expires_with_position",
        ExpiresAt => "expires_at_ms",
    }
    Scope {
        All => "all",
        Venue => "venue",
        Account => "account",
        Strategy => "strategy",
        Trader => "trader",
        Symbol => "symbol",
    }
    LimitScope {
        Account => "account",
        AccountSymbol => "account_symbol",
        Strategy => "strategy",
        StrategySymbol => "strategy_symbol",
    }
    Mode {
        Normal => "normal",
        ReduceOnly => "reduce-only",
        CancelOnly => "cancel-only",
        Halted => "halted",
    }
    PriceSource {
        Venue => "the exchange",
        Fill => "the desk's last fill",
        Configuration => "the desk's configuration",
        Stop => "the order's stop price",
    }
    Limit {
        PriceCollar => "price_collar_bps",
        Quantity => "quantity_max",
        Notional => "notional_max",
        Position => "position_max",
        OpenOrders => "open_orders_max",
        DailyNotional => "daily_notional_max",
        DailyLoss => "daily_loss_max",
    }
}
