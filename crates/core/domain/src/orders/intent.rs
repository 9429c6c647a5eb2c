//! The [`Intent`] of an order, from symbol and side to price and time in force.
//!
//! An intent must never be rounded or corrected: the log records it unchanged, and exactly these numbers are
//! sent to the venue. Only an order by amount has a quantity that is not sent: the estimate with which it
//! counts towards limits.
//!
//! An order with an invalid field is refused, and the bot gets every such fault as a reason.
//!
//! The code under `planted::is_active` is a deliberate bug that the checkers must find. It is absent from the
//! product.

use planted::Bug;

use crate::digest::Hasher;
use crate::orders::options::Options;
use crate::orders::reason::{Fault, Field, Reason};
use crate::orders::tombstone::StrategyKey;
use crate::trading::venue::Market;
use crate::words::words;
use crate::{AccountId, AlgorithmId, Decimal, LeaseName, OrderKey, StrategyId, Symbol, Token, TraderId};

/// Side of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Buy = 0,
    Sell = 1,
}

/// Position that an order trades. A futures account in hedge mode has two in each symbol, and any other
/// account has one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PositionSide {
    /// The only position, which can be long or short.
    #[default]
    Both = 0,
    /// Never below zero.
    Long = 1,
    /// Never above zero.
    Short = 2,
}

words! {
    PositionSide {
        Both => "BOTH",
        Long => "LONG",
        Short => "SHORT",
    }
}

/// Type of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OrderType {
    /// At `price` or better.
    Limit = 0,
    /// Post-only: at `price` or better, and never by taking resting orders.
    LimitMaker = 1,
    /// At any price.
    Market = 2,
    /// A market order as soon as the market is at `stop_price` or worse.
    StopLoss = 3,
    /// A limit order as soon as the market is at `stop_price` or worse.
    StopLossLimit = 4,
    /// A market order as soon as the market is at `stop_price` or better.
    TakeProfit = 5,
    /// A limit order as soon as the market is at `stop_price` or better.
    TakeProfitLimit = 6,
}

/// Time in force: handling of the quantity that is not traded at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimeInForce {
    /// Good till canceled: the quantity rests until it is canceled.
    Gtc = 0,
    /// Immediate or cancel: the quantity expires.
    Ioc = 1,
    /// Fill or kill: the whole order expires.
    Fok = 2,
}

/// An *intent* is an order as a bot requested it. Exactly this is sent to the venue, to the digit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Intent {
    pub key: OrderKey,
    pub account: AccountId,
    pub strategy: StrategyId,
    pub algorithm: AlgorithmId,
    pub trader: TraderId,
    pub symbol: Symbol,
    pub side: Side,
    pub order_type: OrderType,
    /// Set for types that can rest; `None` for the others.
    pub time_in_force: Option<TimeInForce>,
    /// For an order by amount an estimate, or zero. The state raises it before it checks and records the
    /// order. Zero for a stop that closes the whole position.
    pub quantity: Decimal,
    pub price: Option<Decimal>,
    pub stop_price: Option<Decimal>,
    /// Whether the order may only make a position smaller.
    pub reduce_only: bool,
    pub options: Options,
    /// Lease under which the bot trades.
    pub lease: LeaseName,
    pub token: Token,
}

impl Intent {
    /// Returns the hash by which a retry is distinguished from another order under the same key. It leaves
    /// out lease and token, because a successor that holds the lease under another token means the same order
    /// by the same key.
    pub fn payload(&self) -> u128 {
        // Every field is named, here and in `terms`, so that a new one does not compile until it is hashed or
        // left out on purpose. Except for the lease, the fields ignored here enter through `terms`.
        let Self {
            key,
            algorithm,
            trader,
            token,
            options,
            lease: _,
            account: _,
            strategy: _,
            symbol: _,
            side: _,
            order_type: _,
            time_in_force: _,
            quantity: _,
            price: _,
            stop_price: _,
            reduce_only: _,
        } = self;

        let mut hasher = Hasher::new("intent");
        for name in [key.as_str(), algorithm.as_str(), trader.as_str()] {
            hasher.bytes(name.as_bytes());
        }
        if planted::is_active(Bug::PayloadHoldsToken) {
            hasher.u64(token.as_u64());
        }
        options.feed_labels(&mut hasher);
        hasher.u128(self.terms()).finish()
    }

    /// Returns the hash of what would be traded, without key, algorithm and trader: two intents with the same
    /// terms are duplicates of each other.
    pub fn terms(&self) -> u128 {
        let Self {
            key: _,
            algorithm: _,
            trader: _,
            lease: _,
            token: _,
            account,
            strategy,
            symbol,
            side,
            order_type,
            time_in_force,
            quantity,
            price,
            stop_price,
            reduce_only,
            options,
        } = self;

        let mut hasher = Hasher::new("terms");
        for name in [account.as_str(), strategy.as_str(), symbol.as_str()] {
            hasher.bytes(name.as_bytes());
        }

        hasher.u64(*side as u64).u64(*order_type as u64);
        hasher.option(time_in_force.map(|time_in_force| time_in_force as u64)).u64((*reduce_only).into());

        // An estimate changes with the market, and a retry must stay the same order.
        if !self.is_by_amount() {
            options.asked_quantity.unwrap_or(*quantity).feed(&mut hasher);
        }
        for number in [price, stop_price] {
            Decimal::feed_option(*number, &mut hasher);
        }
        options.feed_terms(&mut hasher);
        hasher.finish()
    }

    /// Returns whether the order is *by amount*: it spends an amount of the quote asset, such as 100 USDT,
    /// for whatever quantity that buys.
    pub fn is_by_amount(&self) -> bool {
        self.options.quote_quantity.is_some()
    }

    /// Returns whether the venue chooses the quantity. No sum of fills completes such an order, and none is
    /// too much.
    pub fn has_open_size(&self) -> bool {
        self.is_by_amount() || self.options.close_position
    }

    /// Returns whether the order is *reducing*: the venue itself keeps it from opening or enlarging a
    /// position. No spot market does.
    pub fn is_reducing(&self, market: Market) -> bool {
        let Options { position_side, close_position, .. } = self.options;
        let closes_its_side = position_side.closing_side() == Some(self.side);
        market == Market::Linear && (self.is_sent_reduce_only() || close_position || closes_its_side)
    }

    /// Returns whether the order has the flag `reduce_only`, from its bot or from the cluster.
    pub fn is_sent_reduce_only(&self) -> bool {
        self.reduce_only || self.options.made_reducing
    }

    /// Returns the part of the amount that belongs to `quantity`, a part of the estimated quantity: half of
    /// the estimate stands for half of the amount. Returns `None` unless the order is by amount.
    pub(crate) fn amount_for(&self, quantity: Decimal) -> Option<Decimal> {
        let amount = self.options.quote_quantity?;
        amount.times(quantity.min(self.quantity))?.divided_by(self.quantity)
    }

    /// Returns the price at which a stop order triggers if the market turns against it at once; `None` for
    /// any other order, and for a trailing stop with neither a stop price nor a `market` price.
    pub(crate) fn trigger_price(&self, market: Option<Decimal>) -> Option<Decimal> {
        let Some(delta_bps) = self.options.trailing_delta_bps else { return self.stop_price };

        // Trailing begins at the stop price, or without one at the market price. A buy triggers above it, and
        // a sale below.
        let share_bps = match self.side {
            Side::Buy => 10_000 + u64::from(delta_bps),
            Side::Sell => 10_000_u64.saturating_sub(delta_bps.into()),
        };
        self.stop_price.or(market)?.basis_points(share_bps)
    }

    /// Returns the idempotency key: strategy and order key.
    pub fn strategy_key(&self) -> StrategyKey {
        (self.strategy.clone(), self.key.clone())
    }

    /// Returns the length of all its texts.
    pub(crate) fn text_bytes(&self) -> usize {
        // Every field is named, so that a new text does not compile until it is counted.
        let Self {
            key,
            account,
            strategy,
            algorithm,
            trader,
            symbol,
            lease,
            options,
            side: _,
            order_type: _,
            time_in_force: _,
            quantity: _,
            price: _,
            stop_price: _,
            reduce_only: _,
            token: _,
        } = self;

        let names = [
            key.as_str(),
            account.as_str(),
            strategy.as_str(),
            algorithm.as_str(),
            trader.as_str(),
            symbol.as_str(),
            lease.as_str(),
        ];
        let list_name = options.list_name.as_ref().map_or(0, |name| name.as_str().len());
        names.iter().map(|name| name.len()).sum::<usize>() + list_name
    }

    /// Returns every fault that depends neither on the venue nor on the account or the time.
    pub fn faults(&self) -> Vec<Reason> {
        let Self { side, order_type, time_in_force, quantity, price, stop_price, options, .. } = self;
        let mut faults = Vec::new();
        let mut add_fault = |field, fault| faults.push(Reason::Invalid(field, fault));

        // The size is a quantity, or an amount for a market buy, or the whole position. The quantity of an
        // order by amount is only an estimate, and can be zero.
        match options.quote_quantity {
            None if options.close_position => {}
            None if !quantity.is_positive() => add_fault(Field::Quantity, Fault::NotPositive),
            Some(_) if *order_type != OrderType::Market => {
                add_fault(Field::QuoteQuantity, Fault::NotOfThisType)
            }
            Some(_) if *side != Side::Buy => add_fault(Field::QuoteQuantity, Fault::OnlyForBuys),
            Some(amount) if !amount.is_positive() => add_fault(Field::QuoteQuantity, Fault::NotPositive),
            Some(_) if *quantity < Decimal::ZERO => add_fault(Field::Quantity, Fault::Negative),
            _ => {}
        }

        // The order type decides which of these fields are allowed. A stop needs its stop price unless it
        // trails. Columns: the field, its value, whether it is allowed, and whether it is then required.
        let delta = options.trailing_delta_bps.map(|delta_bps| Decimal::from(u64::from(delta_bps)));
        let numbers = [
            (Field::Price, *price, order_type.has_price(), true),
            (Field::StopPrice, *stop_price, order_type.has_stop(), delta.is_none()),
            (Field::TrailingDelta, delta, order_type.has_stop(), false),
        ];
        for (field, value, is_allowed, is_required) in numbers {
            match value {
                None if is_allowed && is_required => add_fault(field, Fault::Missing),
                Some(_) if !is_allowed => add_fault(field, Fault::NotOfThisType),
                Some(value) if !value.is_positive() => add_fault(field, Fault::NotPositive),
                _ => {}
            }
        }

        match time_in_force {
            None if order_type.has_time_in_force() => add_fault(Field::TimeInForce, Fault::Missing),
            Some(_) if !order_type.has_time_in_force() => add_fault(Field::TimeInForce, Fault::NotOfThisType),
            _ => {}
        }

        if options.working_type.is_some() && !order_type.has_stop() {
            add_fault(Field::WorkingType, Fault::NotOfThisType);
        }
        if options.close_position {
            faults.extend(self.close_position_faults());
        }
        if options.needs_level_7() {
            faults.extend(self.protection_and_expiry_faults());
        }
        faults
    }

    /// Returns the faults of a stop that closes the whole position. It triggers a market order, whose
    /// quantity the venue sets.
    fn close_position_faults(&self) -> Vec<Reason> {
        let is_market_stop = self.order_type.has_stop() && !self.order_type.has_price();
        let opens_its_side = self.options.position_side.closing_side() == Some(self.side.opposite());

        Reason::of_failed(&[
            (!is_market_stop, Field::ClosePosition, Fault::NotOfThisType),
            (opens_its_side, Field::ClosePosition, Fault::WouldNotReduce),
            (!self.quantity.is_zero(), Field::Quantity, Fault::NotWithClosePosition),
            (self.reduce_only, Field::ReduceOnly, Fault::NotWithClosePosition),
        ])
    }

    /// Returns the faults of `price_protect` and of the two expiries. At the venue each expiry is a time in
    /// force, of which an order has one.
    fn protection_and_expiry_faults(&self) -> Vec<Reason> {
        let Options { price_protect, expires_with_position, expires_at_ms, close_position, .. } =
            self.options;
        let is_stop = self.order_type.has_stop();
        let is_immediate = matches!(self.time_in_force, Some(TimeInForce::Ioc | TimeInForce::Fok));
        let has_date = expires_at_ms.is_some();

        Reason::of_failed(&[
            (price_protect && !is_stop, Field::PriceProtect, Fault::NotOfThisType),
            (expires_with_position && !is_stop, Field::ExpiresWithPosition, Fault::NotOfThisType),
            (expires_with_position && is_immediate, Field::ExpiresWithPosition, Fault::SecondTimeInForce),
            (
                has_date && !is_stop && self.order_type != OrderType::Limit,
                Field::ExpiresAt,
                Fault::NotOfThisType,
            ),
            (has_date && (is_immediate || expires_with_position), Field::ExpiresAt, Fault::SecondTimeInForce),
            (has_date && close_position, Field::ExpiresAt, Fault::NotWithClosePosition),
        ])
    }
}

impl PositionSide {
    /// Returns the side of the orders that make this position smaller; `None` if that depends on its sign.
    pub fn closing_side(self) -> Option<Side> {
        match self {
            Self::Both => None,
            Self::Long => Some(Side::Sell),
            Self::Short => Some(Side::Buy),
        }
    }

    /// Adds the position side to a digest. A record from before there were two sides keeps its digest.
    pub(crate) fn feed(self, hasher: &mut Hasher) {
        if self != Self::Both {
            hasher.bytes(b"position side").u64(self as u64);
        }
    }
}

impl Side {
    pub const ALL: [Self; 2] = [Self::Buy, Self::Sell];

    #[must_use]
    pub fn opposite(self) -> Self {
        if self == Self::Buy { Self::Sell } else { Self::Buy }
    }

    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Buy => "BUY",
            Self::Sell => "SELL",
        }
    }
}

impl OrderType {
    pub const ALL: [Self; 7] = [
        Self::Limit,
        Self::LimitMaker,
        Self::Market,
        Self::StopLoss,
        Self::StopLossLimit,
        Self::TakeProfit,
        Self::TakeProfitLimit,
    ];

    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Limit => "LIMIT",
            Self::LimitMaker => "LIMIT_MAKER",
            Self::Market => "MARKET",
            Self::StopLoss => "STOP_LOSS",
            Self::StopLossLimit => "STOP_LOSS_LIMIT",
            Self::TakeProfit => "TAKE_PROFIT",
            Self::TakeProfitLimit => "TAKE_PROFIT_LIMIT",
        }
    }

    /// Returns whether orders of this type require a limit price. The others must not have one.
    pub fn has_price(self) -> bool {
        matches!(self, Self::Limit | Self::LimitMaker | Self::StopLossLimit | Self::TakeProfitLimit)
    }

    /// Returns whether orders of this type require a stop price or a trailing delta. The others must have
    /// neither.
    pub fn has_stop(self) -> bool {
        matches!(self, Self::StopLoss | Self::StopLossLimit | Self::TakeProfit | Self::TakeProfitLimit)
    }

    pub fn is_stop_loss(self) -> bool {
        matches!(self, Self::StopLoss | Self::StopLossLimit)
    }

    pub fn is_take_profit(self) -> bool {
        matches!(self, Self::TakeProfit | Self::TakeProfitLimit)
    }

    /// Returns whether orders of this type require a time in force. The others must not have one.
    pub fn has_time_in_force(self) -> bool {
        matches!(self, Self::Limit | Self::StopLossLimit | Self::TakeProfitLimit)
    }
}

impl TimeInForce {
    pub const ALL: [Self; 3] = [Self::Gtc, Self::Ioc, Self::Fok];

    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Gtc => "GTC",
            Self::Ioc => "IOC",
            Self::Fok => "FOK",
        }
    }
}
