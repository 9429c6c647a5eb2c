//! Events of a futures run, and the positions and orders that they name.

use std::fmt;

use domain::orders::PositionSide;
use domain::orders::external::ForcedCause;
use domain::orders::reason::Mode;
use domain::trading::futures::income::IncomeKind;
use domain::trading::futures::settings::PositionMode;

use crate::desk_file::Limits;
use crate::step::Canceler;
use crate::terms::{
    Account, Amount, DAY_MS, LOT, Label, Lease, Place, Price, START_MS, Scope, Side, Strategy, Symbol, Table,
};

/// Minimum notional of an order. One lot is below it at any price of a run, and the usual quantities are
/// above it.
pub(super) const NOTIONAL_MIN: Amount = 1_000 * LOT;

/// Distance of every trailing stop, in basis points.
pub(super) const TRAILING_BPS: u32 = 100;

/// Date of every order that has one. No run lasts that long.
pub(super) const EXPIRY_MS: i64 = START_MS + DAY_MS;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    // The leader.
    Tick,
    Reconcile,
    Mark(Symbol, Price),
    /// Begins the day that is so many days after the first.
    RollDay(i64),
    /// Position that the first comparison finds.
    OpenPosition {
        position: Position,
        quantity: Amount,
        entry_price: Price,
    },
    OpenWallet(Amount),
    Income(Income),
    /// The log has all income before this log time.
    IncomeReadTo(i64),
    /// Quantity that the exchange shows; `None`: it equals the log's again.
    Difference(Position, Option<Amount>),
    TradesLost(Symbol),
    /// Whether a setting of a symbol, or of the account, differs from the desk file.
    SettingDiffers(Option<Symbol>, bool),
    /// No order of a mass cancel is being sent any more.
    Drain(Scope),
    /// Market order of a flatten.
    Close {
        scope: Scope,
        request: Request,
        round: u32,
    },
    /// Ends a flatten, perhaps with one position left.
    EndFlatten {
        scope: Scope,
        residual: Option<Position>,
    },

    // Bots and the exchange.
    Acquire {
        lease: Lease,
        ttl_ms: i64,
    },
    Release(Lease),
    Submit(Request),
    Amend(Amendment),
    Cancel(Label, Canceler),
    Report(Report),

    // The operator.
    Configure {
        mode: PositionMode,
        cancel_after_ms: Option<i64>,
        protects_positions: bool,
    },
    SetLimits(Table, Limits),
    Kill(Scope),
    MassCancel {
        scope: Scope,
        flatten: bool,
    },
    Unkill(Scope),
    Mode(Scope, Mode),
    Accept(Finding),
    /// Gives an external order to the owner of its symbol.
    Adopt(Label),
}

/// Position of the account. `trend` owns BTCUSDT, and `maker` ETHUSDT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(super) symbol: Symbol,
    pub(super) side: PositionSide,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(super) label: Label,
    pub(super) origin: Origin,
    pub(super) position: Position,
    pub(super) side: Side,
    /// Zero with `close_position`.
    pub(super) quantity: Amount,
    pub(super) price: Option<Price>,
    pub(super) stop_price: Option<Price>,
    pub(super) reduce_only: bool,
    pub(super) close_position: bool,
    pub(super) extra: Option<Extra>,
    /// Whether it comes from a former holder of the lease.
    pub(super) is_fenced: bool,
}

/// A further field of an order. None of them may change the class of an order, or a limit on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extra {
    /// The stop trails at once, and its stop price is not sent.
    Trails,
    /// The stop price is an activation price.
    TrailsFromPrice,
    PriceProtect,
    ExpiresWithPosition,
    ExpiresAtDate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Bot,
    Flatten,
    /// A trader at the exchange, or the exchange itself.
    External,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Amendment {
    /// Number of the amendment, from the series of the orders.
    pub(super) label: Label,
    pub(super) order: Label,
    pub(super) quantity: Amount,
    pub(super) price: Price,
}

/// Report of the exchange.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    /// Order with the terms that it had at the exchange then.
    pub(super) order: Request,
    /// Whether the report has the id of the stop, and not that of the triggered order.
    pub(super) has_stop_id: bool,
    /// Log time of the fact at the exchange.
    pub(super) at_ms: i64,
    pub(super) fact: Fact,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Fact {
    Acknowledged,
    Trade(Trade),
    Filled {
        filled: Amount,
    },
    Canceled {
        filled: Amount,
    },
    Expired {
        filled: Amount,
    },
    /// The exchange no longer knows the order.
    Ended,
    Rejected,
    NotSent,
    Triggered,
    TriggerFailed,
    Forced(ForcedCause),
    /// Outcome of an amendment; `None`: its answer was lost.
    Amended {
        amendment: Label,
        is_applied: Option<bool>,
    },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Trade {
    pub(super) id: Label,
    pub(super) quantity: Amount,
    pub(super) price: Price,
    /// Fee in USDT. A rebate is below zero.
    pub(super) fee: Amount,
    /// Profit that the exchange reports for the closed part of the position.
    pub(super) realized: Amount,
}

/// Change of the wallet that is no trade: funding, a liquidation fee or a transfer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Income {
    pub(super) kind: IncomeKind,
    /// Unique only within its kind.
    pub(super) id: usize,
    pub(super) at_ms: i64,
    pub(super) symbol: Symbol,
    pub(super) amount: Amount,
}

/// Fact that limits a symbol to reducing orders until an operator accepts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Finding {
    /// The exchange shows another quantity than the log.
    Difference(Position),
    /// The exchange has liquidated or deleveraged a position.
    Forced(Symbol),
    TradesLost(Symbol),
}

impl Position {
    /// Returns the positions that an account has in a mode.
    pub(super) fn all(mode: PositionMode) -> impl Iterator<Item = Self> {
        let sides: &[PositionSide] = match mode {
            PositionMode::OneWay => &[PositionSide::Both],
            PositionMode::Hedge => &[PositionSide::Long, PositionSide::Short],
        };
        let of_symbol = move |symbol| sides.iter().map(move |side| Self { symbol, side: *side });
        Symbol::TRADED.into_iter().flat_map(of_symbol)
    }

    pub(super) fn place(self) -> Place {
        place_of(self.symbol)
    }

    pub(super) fn lease(self) -> Lease {
        owner_of(self.symbol).lease()
    }

    /// Returns the side of the orders that can only close the position; `None` in one-way mode.
    pub(super) fn closing_side(self) -> Option<Side> {
        match self.side {
            PositionSide::Both => None,
            PositionSide::Long => Some(Side::Sell),
            PositionSide::Short => Some(Side::Buy),
        }
    }
}

impl Request {
    pub(super) fn market(label: Label, position: Position, side: Side, quantity: Amount) -> Self {
        Self {
            label,
            origin: Origin::Bot,
            position,
            side,
            quantity,
            price: None,
            stop_price: None,
            reduce_only: false,
            close_position: false,
            extra: None,
            is_fenced: false,
        }
    }

    /// Returns a market order that the exchange lets only reduce a position, whose present quantity is
    /// `held`. In hedge mode its side ensures that, and in one-way mode `reduce_only`.
    pub(super) fn reducing(label: Label, position: Position, held: Amount, quantity: Amount) -> Self {
        let side = position.closing_side().unwrap_or(Side::closing(held));
        Self {
            reduce_only: position.side == PositionSide::Both,
            ..Self::market(label, position, side, quantity)
        }
    }

    /// Returns whether the exchange enforces that the order reduces its position.
    pub(super) fn is_reducing(&self) -> bool {
        self.reduce_only || self.close_position || self.position.closing_side() == Some(self.side)
    }

    pub(super) fn is_stop(&self) -> bool {
        self.stop_price.is_some()
    }
}

impl Extra {
    pub(super) const ALL: [Self; 5] = [
        Self::Trails,
        Self::TrailsFromPrice,
        Self::PriceProtect,
        Self::ExpiresWithPosition,
        Self::ExpiresAtDate,
    ];

    /// Returns whether an order of this type can have the field.
    pub(super) fn fits(self, request: &Request) -> bool {
        let has_limit = request.price.is_some();
        match self {
            Self::Trails | Self::TrailsFromPrice => {
                request.is_stop() && !has_limit && !request.close_position
            }
            Self::PriceProtect | Self::ExpiresWithPosition => request.is_stop(),
            Self::ExpiresAtDate => (request.is_stop() || has_limit) && !request.close_position,
        }
    }
}

impl Report {
    /// Returns whether it comes from an answer or an event that has the order, with its id and its terms.
    pub(super) fn shows_order(&self) -> bool {
        // These facts are the leader's own conclusions, drawn from a lost answer, a refusal or a query that
        // found nothing.
        let is_conclusion =
            matches!(self.fact, Fact::Amended { is_applied: None | Some(false), .. } | Fact::Ended);
        !is_conclusion && !matches!(self.fact, Fact::Rejected | Fact::NotSent)
    }
}

impl Income {
    /// Returns its id in the log.
    pub(super) fn name(&self) -> String {
        let kind = match self.kind {
            IncomeKind::Funding => "FUNDING_FEE",
            IncomeKind::LiquidationFee => "INSURANCE_CLEAR",
            IncomeKind::Other => "TRANSFER",
        };
        format!("{kind}:{}", self.id)
    }
}

/// Returns the strategy that owns a symbol. On futures each symbol has exactly one.
pub(super) fn owner_of(symbol: Symbol) -> Strategy {
    if symbol == Symbol::Btc { Strategy::Trend } else { Strategy::Maker }
}

/// Returns the account, the symbol and its owner: the key by which limits and switches apply.
pub(super) fn place_of(symbol: Symbol) -> Place {
    Place { account: Account::Main, symbol, strategy: Some(owner_of(symbol)) }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.symbol.name(), self.side)
    }
}
