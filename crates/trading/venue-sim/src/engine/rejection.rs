//! The reasons why the engine rejects a command, with Binance's messages.
//!
//! The client gets them as an error answer, in the format of spot or of futures. Clients compare these
//! messages, so they must stay exactly as Binance writes them.

use rust_decimal::Decimal;
use thiserror::Error;

/// The way in which an order breaks a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breach {
    /// Below this minimum.
    Below(Decimal),
    /// Above this maximum.
    Above(Decimal),
    /// Not a multiple of the step.
    OffStep,
}

/// The reason why a command changed nothing. Its text is the `msg` of the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Rejection {
    #[error("Invalid symbol.")]
    NoSuchSymbol,
    #[error("Filter failure: {0}")]
    Filter(&'static str, Breach),
    #[error("Market is closed.")]
    MarketClosed,
    #[error("Duplicate order sent.")]
    DuplicateOrder,
    #[error("Account has insufficient balance for requested action.")]
    InsufficientBalance,
    #[error("Margin is insufficient.")]
    InsufficientMargin,
    #[error("ReduceOnly Order is rejected.")]
    NothingToReduce,
    #[error("Order would trigger immediately.")]
    WouldTriggerImmediately,
    #[error("Order would immediately match and take.")]
    WouldMatchImmediately,
    #[error("The relationship of the prices for the orders is not correct.")]
    BadListPrices,
    #[error("Order book liquidity is less than `LOT_SIZE` filter minimum quantity.")]
    LiquidityTooLow,
    #[error("Unknown order sent.")]
    UnknownOrder,
    #[error("Unknown order list sent.")]
    UnknownList,
    #[error("Order was not canceled due to cancel restrictions.")]
    CancelRestricted,
    #[error("Order's position side does not match user's setting.")]
    WrongPositionSide,
    #[error("Only limit orders can be modified, and not their side.")]
    NotAmendable,
    #[error("The original order is not a reduce-only order")]
    NotReduceOnly,
    #[error("No need to change.")]
    NoChange,
    #[error("The account has open orders.")]
    OpenOrders,
    #[error("The account has an open position.")]
    OpenPosition,
    #[error(
        "Time in Force (TIF) GTE can only be used with open positions. Please ensure that positions are \
         available."
    )]
    NoPositionForStop,
    #[error("An open stop or take profit order with GTE and closePosition in the direction is existing.")]
    SecondClosingStop,
    #[error("Add margin only support for isolated position.")]
    NotIsolated,
    #[error("Cannot add position margin: position is 0.")]
    NoPositionForMargin,
    #[error("Cross balance insufficient.")]
    InsufficientCrossBalance,
    #[error("Isolated balance insufficient.")]
    InsufficientIsolatedBalance,
    #[error("Credits Trading Mode supports only the multi-assets mode.")]
    CreditsMode,
}
