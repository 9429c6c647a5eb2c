//! Events that the engine emits: what each command changed, in order.
//!
//! They are taken after each command; streams, queries and the journal are built from them.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::algo::AlgoOrder;
use super::income::Income;
use super::isolated::MarginChange;
use super::list::OrderList;
use super::order::{Order, Side};
use super::position::{Modes, PositionSide, Positions};
use super::rejection::Rejection;
use crate::amount::text;
use crate::wire_enum::words;

words! {
    /// The kind of an order report, as in Binance's execution type.
    Execution {
        New = "NEW",
        Canceled = "CANCELED",
        Replaced = "REPLACED",
        /// Futures: price or quantity have changed.
        Amendment = "AMENDMENT",
        Rejected = "REJECTED",
        Trade = "TRADE",
        Expired = "EXPIRED",
        TradePrevention = "TRADE_PREVENTION",
    }
}

/// One change. The engine emits events in the order in which things happen.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    Report(Box<Report>),
    /// A list was placed, or has ended.
    List(Box<OrderList>),
    /// A trailing stop has followed the price. Queries show that; no stream reports it.
    Trailed(Box<Order>),
    /// The balances and positions of an account that a command may have changed.
    Account {
        account: String,
        at_ms: i64,
        cause: Cause,
        balances: Vec<(String, Balance)>,
        /// Futures positions by symbol.
        positions: Vec<(String, Positions)>,
    },
    /// A change of an account's leverage on a symbol.
    Leverage {
        account: String,
        at_ms: i64,
        symbol: String,
        leverage: u32,
    },
    /// A change of an account's position mode or asset mode.
    Modes {
        account: String,
        at_ms: i64,
        before: Modes,
        modes: Modes,
    },
    /// An algo order has a new status, or a trailing one has become active.
    Algo(Box<AlgoOrder>),
    /// An active trailing algo order has followed the price. No stream reports it.
    AlgoTrailed(Box<AlgoOrder>),
    /// Margin was added to an isolated position, or taken from it.
    Margin(Box<MarginChange>),
    Income(Box<Income>),
    /// A deposit into an account or a withdrawal from it.
    Transfer {
        account: String,
        at_ms: i64,
        asset: String,
        change: Decimal,
    },
    /// A trade between two orders, as the public market data shows it.
    Trade(Trade),
}

impl Event {
    /// Returns the account that the event concerns; `None` for public market data.
    pub(crate) fn account(&self) -> Option<&str> {
        match self {
            Event::Report(report) => Some(&report.order.account),
            Event::List(list) => Some(&list.account),
            Event::Trailed(order) => Some(&order.account),
            Event::Algo(algo) | Event::AlgoTrailed(algo) => Some(&algo.stop.account),
            Event::Margin(change) => Some(&change.account),
            Event::Income(income) => Some(&income.account),
            Event::Account { account, .. }
            | Event::Modes { account, .. }
            | Event::Leverage { account, .. }
            | Event::Transfer { account, .. } => Some(account),
            Event::Trade(_) => None,
        }
    }
}

/// The cause of a change in an account.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Cause {
    Order,
    /// A deposit of this amount, or a withdrawal if it is negative.
    Transfer(Decimal),
    Funding(Decimal),
    /// The fee of a liquidation, or a payment of the insurance fund.
    InsuranceClear(Decimal),
    /// Income of any other type.
    Adjustment(Decimal),
    MarginType,
    /// A move of margin between the cross wallet and an isolated position.
    MarginTransfer,
}

/// A report about one order.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Increases by one with every report about any order.
    pub id: u64,
    pub at_ms: i64,
    pub execution: Execution,
    /// The order right after the event.
    pub order: Order,
    /// Set for a trade.
    pub fill: Option<Fill>,
    /// Set for a cancel: the client id of the cancel itself.
    pub cancel_id: Option<String>,
    /// Set for an amendment.
    pub previous_client_order_id: Option<String>,
    /// The label of a futures amendment, if it has one.
    pub modify_id: Option<u64>,
    /// Set for a rejection.
    pub rejection: Option<Rejection>,
    /// Set for a prevented self-trade.
    pub prevention: Option<Prevention>,
}

/// One side of a trade. A self-trade has two fills with the same trade id.
///
/// Stored in journals: a new field needs `#[serde(default)]`, and no field may be renamed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fill {
    pub trade_id: u64,
    /// Set for a fill by smart order routing (SOR). Clients then see this id instead of the trade id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocation_id: Option<u64>,
    pub order_id: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub list_id: Option<u64>,
    pub account: String,
    pub symbol: String,
    #[serde(with = "text")]
    pub price: Decimal,
    #[serde(with = "text")]
    pub quantity: Decimal,
    #[serde(with = "text")]
    pub quote: Decimal,
    #[serde(with = "text")]
    pub commission: Decimal,
    /// Empty if the fee was waived.
    pub commission_asset: String,
    /// Realized profit of the position that this fill closed; futures only.
    #[serde(with = "text")]
    pub realized: Decimal,
    #[serde(default, skip_serializing_if = "PositionSide::is_both")]
    pub position_side: PositionSide,
    /// Whether the exchange has placed the order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_forced: bool,
    pub at_ms: i64,
    pub is_buyer: bool,
    pub is_maker: bool,
}

impl Fill {
    /// Creates a fill without commission and realized profit.
    pub(crate) fn of(order: &Order, trade: &Trade, is_maker: bool) -> Fill {
        Fill {
            trade_id: trade.id,
            allocation_id: None,
            order_id: order.id,
            list_id: order.list_id,
            account: order.account.clone(),
            symbol: order.symbol.clone(),
            price: trade.price,
            quantity: trade.quantity,
            quote: trade.quote,
            commission: Decimal::ZERO,
            commission_asset: String::new(),
            realized: Decimal::ZERO,
            position_side: order.terms.position_side,
            is_forced: order.forced.is_some(),
            at_ms: trade.at_ms,
            is_buyer: order.side == Side::Buy,
            is_maker,
        }
    }
}

/// A trade in the public market data.
#[derive(Clone, Debug, PartialEq)]
pub struct Trade {
    /// Unique within its symbol; increases by one.
    pub id: u64,
    pub symbol: String,
    pub price: Decimal,
    pub quantity: Decimal,
    pub quote: Decimal,
    pub at_ms: i64,
    pub is_buyer_maker: bool,
}

/// A self-trade that the exchange prevented.
#[derive(Clone, Debug, PartialEq)]
pub struct Prevention {
    pub match_id: u64,
    pub counter_order_id: u64,
    pub price: Decimal,
    /// The quantity of this order that expired.
    pub quantity: Decimal,
}

/// The balance of an asset in an account. Stored in journals, as [`Fill`] is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Balance {
    #[serde(with = "text")]
    pub free: Decimal,
    /// Locked for open orders.
    #[serde(with = "text")]
    pub locked: Decimal,
}
