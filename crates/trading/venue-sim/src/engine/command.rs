//! The commands of the engine, and their result.
//!
//! The endpoints, the control API and the market maker create them, and `Engine::apply` executes them.

use rust_decimal::Decimal;

use super::{AlgoOrder, Fill, FuturesCommand, ListSelector, NewList, NewOrder, Order, SymbolStatus};
use crate::wire_enum::words;

words! {
    /// The status that an order must have for a cancel to apply.
    CancelRestriction {
        OnlyNew = "ONLY_NEW",
        OnlyPartiallyFilled = "ONLY_PARTIALLY_FILLED",
    }
}

/// A reference to an order of an account. If both ids are set, they must belong to the same order.
#[derive(Clone, Debug, Default)]
pub struct OrderSelector {
    pub order_id: Option<u64>,
    pub client_order_id: Option<String>,
}

/// A change that the engine can make.
#[derive(Clone, Debug)]
pub enum Command {
    Place(NewOrder),
    /// Places an order whose request has cancelled another one. Only for such an order does the account's
    /// stream report a rejection, as at Binance (enums.md, execution type `REJECTED`).
    Replace(NewOrder),
    PlaceList(Box<NewList>),
    /// Cancels the open legs of a list.
    CancelList {
        account: String,
        symbol: String,
        which: ListSelector,
        cancel_id: String,
    },
    /// Cancels an order, and with a leg its whole list.
    Cancel {
        account: String,
        symbol: String,
        which: OrderSelector,
        /// The client id of the cancel itself.
        cancel_id: String,
        restriction: Option<CancelRestriction>,
    },
    /// Cancels every open order of an account on a symbol.
    CancelAll {
        account: String,
        symbol: String,
        cancel_id: String,
    },
    /// Fills a resting order at its own price, with the market maker as the other side.
    Fill {
        symbol: String,
        order_id: u64,
        quantity: Decimal,
    },
    /// Fills a resting spot order like [`Command::Fill`], but as an allocation of smart order routing (SOR).
    Allocate {
        symbol: String,
        order_id: u64,
        quantity: Decimal,
    },
    /// Lets the market trade at this price: fills the resting orders up to it, and triggers stops.
    MovePrice {
        symbol: String,
        price: Decimal,
    },
    /// Reduces a resting spot order to `quantity`. It keeps its id and its priority, and gets a new client
    /// order id.
    Amend {
        symbol: String,
        order_id: u64,
        quantity: Decimal,
        client_order_id: String,
    },
    /// Expires one open order.
    Expire {
        symbol: String,
        order_id: u64,
    },
    /// Starts the ids of a symbol without open orders from the beginning.
    RestartIds {
        symbol: String,
    },
    /// Cancels all open orders of an account on a symbol at `until_ms`, unless another countdown replaces
    /// this one. `None` stops the countdown.
    Countdown {
        account: String,
        symbol: String,
        until_ms: Option<i64>,
    },
    /// Advances the time: expires orders at their `goodTillDate`, and fires countdowns that are due. A halted
    /// market accepts no cancels, so its countdowns fire later.
    Elapse,
    /// Sets the leverage of an account on a symbol.
    SetLeverage {
        account: String,
        symbol: String,
        leverage: u32,
    },
    /// Expires every order on a symbol, including those of the market maker.
    ExpireAll {
        symbol: String,
    },
    SetStatus {
        symbol: String,
        status: SymbolStatus,
    },
    /// Deposits into an account, or withdraws if `change` is negative.
    Transfer {
        account: String,
        asset: String,
        change: Decimal,
    },
    Futures(Box<FuturesCommand>),
}

impl From<FuturesCommand> for Command {
    fn from(command: FuturesCommand) -> Command {
        Command::Futures(Box::new(command))
    }
}

/// The result of a command: the affected orders in their final state, and their fills during the command.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outcome {
    pub orders: Vec<Order>,
    pub fills: Vec<Fill>,
    /// Every state that an algo order has entered during the command, in order.
    pub algo_orders: Vec<AlgoOrder>,
}
