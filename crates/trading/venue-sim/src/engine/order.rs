//! Orders: their types, states and fields.
//!
//! The endpoints and the market maker create a [`NewOrder`], and the engine stores it as an [`Order`]. The
//! words of each enum are Binance's and appear on the wire and in journals, so they must not change. An
//! exchange does not start from a journal with an unknown word.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::account::HOUSE;
use super::forced::Forced;
use super::position::PositionSide;
use crate::amount::{add, sub, text};
use crate::wire_enum::words;

words! {
    /// The side of an order.
    Side {
        Buy = "BUY",
        Sell = "SELL",
    }
}

impl Side {
    /// Returns the opposite side.
    pub fn other(self) -> Side {
        match self {
            Side::Buy => Side::Sell,
            Side::Sell => Side::Buy,
        }
    }
}

words! {
    /// The order types of Binance Spot.
    OrderType {
        Limit = "LIMIT",
        Market = "MARKET",
        LimitMaker = "LIMIT_MAKER",
        StopLoss = "STOP_LOSS",
        StopLossLimit = "STOP_LOSS_LIMIT",
        TakeProfit = "TAKE_PROFIT",
        TakeProfitLimit = "TAKE_PROFIT_LIMIT",
    }
}

impl OrderType {
    /// Returns whether the order has a limit price and can rest in the book.
    pub fn has_price(self) -> bool {
        !matches!(self, OrderType::Market | OrderType::StopLoss | OrderType::TakeProfit)
    }

    /// Returns whether the order stays inactive until the market reaches its stop price.
    pub fn has_stop(self) -> bool {
        !matches!(self, OrderType::Limit | OrderType::Market | OrderType::LimitMaker)
    }

    /// Returns whether the caller sets the time in force.
    pub fn has_time_in_force(self) -> bool {
        matches!(self, OrderType::Limit | OrderType::StopLossLimit | OrderType::TakeProfitLimit)
    }
}

words! {
    /// The time in force.
    TimeInForce {
        Gtc = "GTC",
        Ioc = "IOC",
        Fok = "FOK",
        /// Post-only, for futures: the order never takes liquidity.
        Gtx = "GTX",
        /// Futures: the order expires at [`Terms::good_till_ms`].
        Gtd = "GTD",
        /// Futures: the algo order needs a position, and expires with it.
        GteGtc = "GTE_GTC",
    }
}

words! {
    /// Self-trade prevention: what happens when two orders of one account would trade with each other. The
    /// taker's mode applies.
    SelfTradePrevention {
        None = "NONE",
        ExpireTaker = "EXPIRE_TAKER",
        ExpireMaker = "EXPIRE_MAKER",
        ExpireBoth = "EXPIRE_BOTH",
        /// Spot: both orders lose the quantity that they would have traded.
        Decrement = "DECREMENT",
    }
}

words! {
    /// The status of an order.
    OrderStatus {
        New = "NEW",
        PartiallyFilled = "PARTIALLY_FILLED",
        Filled = "FILLED",
        Canceled = "CANCELED",
        Rejected = "REJECTED",
        Expired = "EXPIRED",
        ExpiredInMatch = "EXPIRED_IN_MATCH",
    }
}

impl OrderStatus {
    /// Returns whether the order can still trade.
    pub fn is_open(self) -> bool {
        matches!(self, OrderStatus::New | OrderStatus::PartiallyFilled)
    }
}

words! {
    /// The reason why an order expired.
    ExpiryReason {
        Rejected = "REJECTED",
        ExchangeCanceled = "EXCHANGE_CANCELED",
        /// The other leg of the list has traded, triggered or expired.
        OcoTrigger = "OCO_TRIGGER",
        UnfilledIoc = "UNFILLED_IOC_QUANTITY_EXPIRED",
        UnfilledFok = "UNFILLED_FOK_ORDER_EXPIRED",
        InsufficientLiquidity = "INSUFFICIENT_LIQUIDITY",
        /// Futures: a reduce-only order exceeded the position.
        NothingToReduce = "NOTHING_TO_REDUCE",
        /// Futures: a position of the account was liquidated.
        Liquidation = "LIQUIDATION",
        /// Futures: its `goodTillDate` has come.
        GoodTillDate = "GOOD_TILL_DATE",
    }
}

words! {
    /// The price that triggers a futures stop.
    WorkingType {
        ContractPrice = "CONTRACT_PRICE",
        MarkPrice = "MARK_PRICE",
    }
}

/// The fields that only some orders have: those of futures, and the trailing delta. Stored in journals, as
/// [`Order`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The order may only reduce a position. In hedge mode that is every order that closes.
    pub reduce_only: bool,
    /// The stop closes the whole position when it triggers. It has no quantity before.
    pub close_position: bool,
    pub working_type: WorkingType,
    /// An algo order does not trigger while the last price is far from the mark price.
    pub price_protect: bool,
    /// Makes a stop trail the price at this distance, in basis points. A futures trailing stop is a
    /// take-profit whose stop price is its activation price.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trailing_delta: Option<i64>,
    /// The time at which the order expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub good_till_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "PositionSide::is_both")]
    pub position_side: PositionSide,
}

impl Default for Terms {
    fn default() -> Terms {
        Terms {
            reduce_only: false,
            close_position: false,
            working_type: WorkingType::ContractPrice,
            price_protect: false,
            trailing_delta: None,
            good_till_ms: None,
            position_side: PositionSide::Both,
        }
    }
}

/// A new order for the engine.
#[derive(Clone, Debug)]
pub struct NewOrder {
    pub account: String,
    pub symbol: String,
    pub client_order_id: String,
    pub side: Side,
    pub order_type: OrderType,
    /// GTC if the type has no time in force.
    pub time_in_force: TimeInForce,
    /// Zero if the type has no price.
    pub price: Decimal,
    /// Quantity in the base asset; zero for a market order with a quote quantity.
    pub quantity: Decimal,
    /// Amount that a market order spends or receives, in the quote asset; otherwise zero.
    pub quote_quantity: Decimal,
    /// Zero if the type has no stop price, and for a trailing stop that tracks the price at once.
    pub stop_price: Decimal,
    pub self_trade_prevention: SelfTradePrevention,
    /// A label that the caller chooses.
    pub strategy_id: Option<i64>,
    /// A label that the caller chooses.
    pub strategy_type: Option<i64>,
    pub terms: Terms,
}

impl NewOrder {
    /// Returns a limit order of the market maker, without a client id.
    pub(crate) fn of_house(symbol: &str, side: Side, price: Decimal, quantity: Decimal) -> NewOrder {
        NewOrder {
            account: HOUSE.into(),
            symbol: symbol.into(),
            client_order_id: String::new(),
            side,
            order_type: OrderType::Limit,
            time_in_force: TimeInForce::Gtc,
            price,
            quantity,
            quote_quantity: Decimal::ZERO,
            stop_price: Decimal::ZERO,
            self_trade_prevention: SelfTradePrevention::None,
            strategy_id: None,
            strategy_type: None,
            terms: Terms::default(),
        }
    }

    /// Returns whether the order has a stop price. A trailing stop needs none.
    pub(crate) fn has_stop_price(&self) -> bool {
        self.order_type.has_stop() && !(self.terms.trailing_delta.is_some() && self.stop_price.is_zero())
    }
}

/// An order in the engine.
///
/// Invariants: `executed + prevented <= quantity` (a closed market order with a quote quantity has its
/// executed quantity as `quantity`); `locked` is zero once the order is closed.
///
/// Stored in journals: a new field needs `#[serde(default)]`, and no field may be renamed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Order {
    /// Unique within its symbol, and increasing.
    pub id: u64,
    pub account: String,
    pub symbol: String,
    pub client_order_id: String,
    pub side: Side,
    pub order_type: OrderType,
    pub time_in_force: TimeInForce,
    #[serde(with = "text")]
    pub price: Decimal,
    #[serde(with = "text")]
    pub quantity: Decimal,
    #[serde(with = "text")]
    pub quote_quantity: Decimal,
    #[serde(with = "text")]
    pub stop_price: Decimal,
    pub self_trade_prevention: SelfTradePrevention,
    pub strategy_id: Option<i64>,
    pub strategy_type: Option<i64>,
    pub terms: Terms,
    pub status: OrderStatus,
    /// Filled quantity, in the base asset.
    #[serde(with = "text")]
    pub executed: Decimal,
    /// Filled amount, in the quote asset.
    #[serde(with = "text")]
    pub executed_quote: Decimal,
    /// Quantity that expired through self-trade prevention.
    #[serde(with = "text")]
    pub prevented: Decimal,
    pub prevented_match_id: Option<u64>,
    pub expiry_reason: Option<ExpiryReason>,
    /// Balance locked for the order: quote asset for a buy, base asset for a sell, nothing for futures.
    #[serde(with = "text")]
    pub locked: Decimal,
    /// Whether the order is or was active in the market; false for a pending stop.
    pub is_working: bool,
    /// Whether smart order routing (SOR) has filled a part of the order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub used_sor: bool,
    /// The list of which the order is a leg.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub list_id: Option<u64>,
    /// The algo order that has placed this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algo_id: Option<u64>,
    /// Set if the exchange has placed the order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<Forced>,
    /// The time since which a trailing stop tracks the price.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trailing_ms: Option<i64>,
    /// The best price that a trailing stop has tracked; zero before its first trade.
    #[serde(default, with = "text", skip_serializing_if = "Decimal::is_zero")]
    pub trailed_price: Decimal,
    pub created_ms: i64,
    pub updated_ms: i64,
    pub working_ms: Option<i64>,
}

impl Order {
    /// Creates an order in the status `NEW`. It has no locked balance and is not working yet.
    pub(crate) fn new(id: u64, new: NewOrder, at_ms: i64) -> Order {
        let trails_at_once = new.terms.trailing_delta.is_some() && !new.has_stop_price();
        Order {
            id,
            account: new.account,
            symbol: new.symbol,
            client_order_id: new.client_order_id,
            side: new.side,
            order_type: new.order_type,
            time_in_force: new.time_in_force,
            price: new.price,
            quantity: new.quantity,
            quote_quantity: new.quote_quantity,
            stop_price: new.stop_price,
            self_trade_prevention: new.self_trade_prevention,
            strategy_id: new.strategy_id,
            strategy_type: new.strategy_type,
            terms: new.terms,
            status: OrderStatus::New,
            executed: Decimal::ZERO,
            executed_quote: Decimal::ZERO,
            prevented: Decimal::ZERO,
            prevented_match_id: None,
            expiry_reason: None,
            locked: Decimal::ZERO,
            is_working: false,
            used_sor: false,
            list_id: None,
            algo_id: None,
            forced: None,
            trailing_ms: trails_at_once.then_some(at_ms),
            trailed_price: Decimal::ZERO,
            created_ms: at_ms,
            updated_ms: at_ms,
            working_ms: None,
        }
    }

    /// Returns a new order with the same terms.
    pub(crate) fn as_new(&self) -> NewOrder {
        NewOrder {
            account: self.account.clone(),
            symbol: self.symbol.clone(),
            client_order_id: self.client_order_id.clone(),
            side: self.side,
            order_type: self.order_type,
            time_in_force: self.time_in_force,
            price: self.price,
            quantity: self.quantity,
            quote_quantity: self.quote_quantity,
            stop_price: self.stop_price,
            self_trade_prevention: self.self_trade_prevention,
            strategy_id: self.strategy_id,
            strategy_type: self.strategy_type,
            terms: self.terms,
        }
    }

    /// Moves all its times into the past.
    pub(crate) fn age(&mut self, ms: i64) {
        self.created_ms -= ms;
        self.updated_ms -= ms;
        self.working_ms = self.working_ms.map(|at_ms| at_ms - ms);
    }

    /// Returns whether the order is post-only.
    pub fn only_makes(&self) -> bool {
        self.order_type == OrderType::LimitMaker || self.time_in_force == TimeInForce::Gtx
    }

    /// Returns the quantity that can still trade, in the base asset.
    pub fn remaining(&self) -> Decimal {
        sub(self.quantity, add(self.executed, self.prevented))
    }
}
