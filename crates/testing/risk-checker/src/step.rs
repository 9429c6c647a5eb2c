//! Steps of a run: the events that reach the log, each with its time.
//!
//! A step names orders by label and carries its own time, so any selection of the steps of a run is a run
//! too.

use domain::orders::reason::Mode;
use domain::trading::BlockCause;

use crate::desk_file::Edit;
use crate::terms::{Amount, Label, Lease, Place, Price, Scope, Side, Symbol};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Step<E = Event> {
    /// Log time.
    pub(crate) at_ms: i64,
    pub(crate) event: E,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    // The leader.
    Tick,
    Reconcile,
    Price(Symbol, Price),
    /// Proposes the day that its clock shows.
    RollDay {
        clock_ahead_days: i64,
    },
    /// Closes a symbol of the gateway account, or with `None` opens it again.
    TradingBlock(Symbol, Option<BlockCause>),
    /// Opening balance of the gateway account in BTC.
    Opening(Amount),
    /// Deposit of the symbol's base asset on the gateway account; a withdrawal if it is below zero.
    Transfer(Symbol, Amount),

    // Bots and the exchange.
    Acquire {
        lease: Lease,
        ttl_ms: i64,
    },
    Release {
        lease: Lease,
        is_failure: bool,
    },
    Submit(Request),
    Cancel(Label, Canceler),
    /// The exchange shows an order that a trader has placed there.
    ByHand(Request),
    Report(Report),

    // The operator.
    Edit(Edit),
    SetDay,
    Kill(Scope),
    MassCancel {
        scope: Scope,
        keep_stops: bool,
    },
    Unkill(Scope),
    Mode(Scope, Mode),
    Breaker {
        is_open: bool,
    },
    /// Adds a quantity to a strategy's position, from the trades by hand or else from the holdings.
    Adjust {
        place: Place,
        quantity: Amount,
        is_from_hand: bool,
    },

    // A flatten of everything. Only its probe has these, on a copy of the state.
    Flatten,
    Drain,
    /// Sells a quantity of a position.
    Close(Place, Amount),

    /// Lowers the capacity of the key store, so that a short run fills it.
    LimitKeys(usize),
}

/// Request for an order, or for an OCO list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) label: Label,
    pub(crate) place: Place,
    pub(crate) side: Side,
    pub(crate) quantity: Amount,
    pub(crate) pricing: Pricing,
    /// Price of the target, if the order is a leg of a list. The target has the label after that of the stop.
    pub(crate) target: Option<Price>,
    pub(crate) reduce_only: bool,
    /// Order that is canceled in favour of this one.
    pub(crate) replaces: Option<Label>,
    /// Whether it comes from a former holder of the lease.
    pub(crate) is_fenced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pricing {
    Market,
    Limit(Price),
    Stop(Price),
    /// Stop that trails the market by [`TRAILING_PERCENT`].
    Trailing,
    /// Post-only order. Only the target of a list is one.
    Maker(Price),
    /// Market buy that spends this sum. The quantity of its request is an estimate, or zero.
    Amount(Amount),
}

pub(crate) const TRAILING_PERCENT: i64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Canceler {
    Bot,
    Operator,
    Cluster,
}

/// Report of the exchange or of a bot about one order.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    pub(crate) order: Label,
    pub(crate) source: Source,
    pub(crate) fact: Fact,
    /// Whether it names a symbol other than the order's.
    pub(crate) has_wrong_symbol: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Exchange,
    Bot,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fact {
    Acknowledged,
    Trade(Trade),
    Filled {
        filled: Amount,
    },
    Canceled {
        filled: Amount,
    },
    /// The exchange has refused the order.
    Rejected,
    NotSent,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Trade {
    /// Log time of the trade at the exchange. No two trades have the same, so it is their id too.
    pub(crate) at_ms: i64,
    pub(crate) quantity: Amount,
    pub(crate) price: Price,
    /// Sum that the exchange has booked for it, if the report has that.
    pub(crate) amount: Option<Amount>,
    pub(crate) fee: Amount,
    pub(crate) fee_asset: FeeAsset,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FeeAsset {
    Base,
    Quote,
    Bnb,
}

impl Request {
    /// Returns the request for a market order.
    pub(crate) fn market(label: Label, place: Place, side: Side, quantity: Amount) -> Self {
        let pricing = Pricing::Market;
        Self {
            label,
            place,
            side,
            quantity,
            pricing,
            target: None,
            reduce_only: false,
            replaces: None,
            is_fenced: false,
        }
    }

    /// Returns the order itself, and then the target if it is the stop of a list.
    pub(crate) fn legs(self) -> impl Iterator<Item = Self> {
        let target =
            self.target.map(|price| Self { label: self.label + 1, pricing: Pricing::Maker(price), ..self });
        std::iter::once(self).chain(target)
    }

    /// Returns the label of the other order of its OCO list; `None` for a single order.
    pub(crate) fn other_leg(&self) -> Option<Label> {
        let is_target = matches!(self.pricing, Pricing::Maker(_));
        self.target.map(|_| if is_target { self.label - 1 } else { self.label + 1 })
    }
}

impl Pricing {
    pub(crate) fn is_stop(self) -> bool {
        matches!(self, Self::Stop(_) | Self::Trailing)
    }
}

impl Trade {
    /// Returns the fee if it was paid in this asset, and else zero.
    pub(crate) fn fee_in(&self, asset: FeeAsset) -> Amount {
        if self.fee_asset == asset { self.fee } else { 0 }
    }
}

impl FeeAsset {
    pub(crate) fn name(self, symbol: Symbol) -> &'static str {
        match self {
            Self::Base => symbol.base(),
            Self::Quote => "USDT",
            Self::Bnb => "BNB",
        }
    }
}
