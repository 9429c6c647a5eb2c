//! [`Entry`]: one movement in the journal.
//!
//! An entry never changes. A wrong one stays, and a *reversal* takes it back: the same entry with the
//! opposite effect, dated at the same time.

use std::collections::BTreeMap;

use super::lot::{Effect, Lot};
use super::progress::List;
use crate::limits::{ENTRY_BYTES, SAME_TRADE_MS, SUM_BYTES, TRADE_TIME_SKEW_MS_MAX};
use crate::orders::OrderId;
use crate::trading::execution::ExecutionChange;
use crate::trading::futures::income::Income;
use crate::trading::scope::{Holder, PositionKey};
use crate::trading::total::Total;
use crate::words::words;
use crate::{AccountId, Asset, Decimal, Symbol};

/// An *entry* is one movement on an account, such as a fill. It has a [row](super::row) for each asset that
/// it changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Number of its first row. Rows are numbered in the order in which they are booked.
    pub number: u64,
    pub account: AccountId,
    /// The cluster's wall clock at the booking.
    pub booked_ms: i64,
    /// Time up to which the account had been final by then. An entry before it revises a final statement.
    pub final_ms: i64,
    pub movement: Movement,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Movement {
    Trade(BookedTrade),
    Payment(BookedPayment),
    Balance(BalanceChange),
    Position(PositionChange),
    /// Moves nothing. A statement of that day need not read the later ones.
    Closing(Closing),
}

/// Kind of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Balance or position with which the journal of an account begins.
    Opening = 0,
    Trade = 1,
    Fee = 2,
    Funding = 3,
    Transfer = 4,
    /// *Suspense* is what was booked without evidence: an accepted finding, or a quantity without its fills.
    /// The real rows replace it when they arrive.
    Suspense = 5,
    /// Move of a position between two holders.
    Assignment = 6,
}

words! {
    Kind {
        Opening => "opening",
        Trade => "trade",
        Fee => "fee",
        Funding => "funding",
        Transfer => "transfer",
        Suspense => "suspense",
        Assignment => "assignment",
    }
}

/// A fill, a quantity that is booked in the place of fills, or the reversal of either.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trade {
    pub venue_ms: i64,
    pub change: ExecutionChange,
    /// `None` if no order in the log explains it.
    pub order: Option<OrderId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BookedTrade {
    pub trade: Trade,
    /// `None` for a contract.
    pub base: Option<Asset>,
    pub quote: Asset,
    pub effect: Effect,
}

/// Income of a futures wallet, or its reversal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payment {
    pub income: Income,
    pub is_reversal: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BookedPayment {
    pub payment: Payment,
    /// Position in whose profit it counts.
    pub position: Option<PositionKey>,
}

/// Change of a balance that is no trade and no payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BalanceChange {
    pub venue_ms: i64,
    pub kind: Kind,
    pub asset: Asset,
    pub amount: Total,
}

/// Change of a position that is no trade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PositionChange {
    pub venue_ms: i64,
    pub kind: Kind,
    pub position: PositionKey,
    /// `None` for a contract.
    pub base: Option<Asset>,
    pub price: Decimal,
    pub effect: Effect,
}

/// The sums over all entries that were booked before it, at the end of a trading day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closing {
    pub venue_ms: i64,
    pub sums: Sums,
    /// Market prices of the open positions, and of the assets in which fees are paid.
    pub prices: BTreeMap<Symbol, Decimal>,
}

/// Sums over the entries of an account. None of them is zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sums {
    pub balances: BTreeMap<Asset, Total>,
    /// Part of the balances that is suspense.
    pub suspense: BTreeMap<Asset, Total>,
    pub lots: BTreeMap<PositionKey, Lot>,
}

impl Entry {
    /// Returns the time by which the journal is read.
    pub fn at_ms(&self) -> i64 {
        self.movement.at_ms()
    }

    /// Returns the size that the entry counts for in its history file.
    pub(crate) fn bytes(&self) -> usize {
        let Movement::Closing(Closing { sums, prices, .. }) = &self.movement else { return ENTRY_BYTES };
        let Sums { balances, suspense, lots } = sums;
        ENTRY_BYTES + SUM_BYTES * (balances.len() + suspense.len() + lots.len() + prices.len())
    }
}

impl Movement {
    pub fn at_ms(&self) -> i64 {
        match self {
            Self::Trade(booked) => booked.trade.venue_ms,
            Self::Payment(booked) => booked.payment.income.venue_ms,
            Self::Balance(BalanceChange { venue_ms, .. })
            | Self::Position(PositionChange { venue_ms, .. })
            | Self::Closing(Closing { venue_ms, .. }) => *venue_ms,
        }
    }

    /// Returns the list of the exchange that must have this movement, if any does.
    pub fn list(&self) -> Option<List> {
        match self {
            Self::Trade(booked) => Some(List::Trades(booked.trade.position().symbol.clone())),
            Self::Payment(_) | Self::Balance(BalanceChange { kind: Kind::Transfer, .. }) => {
                Some(List::Wallet)
            }
            Self::Balance(_) | Self::Position(_) | Self::Closing(_) => None,
        }
    }

    /// Returns the position that it changes, and how.
    pub fn effect(&self) -> Option<(&PositionKey, Effect)> {
        match self {
            Self::Trade(booked) => Some((booked.trade.position(), booked.effect)),
            Self::Position(change) => Some((&change.position, change.effect)),
            Self::Payment(_) | Self::Balance(_) | Self::Closing(_) => None,
        }
    }

    pub fn is_reversal(&self) -> bool {
        match self {
            Self::Trade(booked) => booked.trade.change.is_undone,
            Self::Payment(booked) => booked.payment.is_reversal,
            Self::Balance(_) | Self::Position(_) | Self::Closing(_) => false,
        }
    }

    /// Returns whether one of the two movements is the reversal of the other.
    pub fn cancels(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Trade(one), Self::Trade(other)) => one.trade.cancels(&other.trade),
            (Self::Payment(one), Self::Payment(other)) => one.payment == other.payment.reversed(),
            _ => false,
        }
    }
}

impl Trade {
    pub fn position(&self) -> &PositionKey {
        &self.change.execution.key
    }

    #[must_use]
    pub fn reversed(&self) -> Self {
        let change = ExecutionChange { is_undone: !self.change.is_undone, ..self.change.clone() };
        Self { change, ..self.clone() }
    }

    #[must_use]
    pub fn held_by(mut self, holder: Holder) -> Self {
        self.change.execution.key.holder = holder;
        self
    }

    /// Returns whether the two have the same ids, at times that are close enough for one trade. The ids alone
    /// prove nothing, because an exchange that was reset uses them again. With two quantities the times must
    /// be closer still.
    pub fn is_same_trade(&self, other: &Self) -> bool {
        let has_same_quantity = self.change.execution.quantity == other.change.execution.quantity;
        let skew_ms = if has_same_quantity { TRADE_TIME_SKEW_MS_MAX.unsigned_abs() } else { SAME_TRADE_MS };
        self.change.fill == other.change.fill && self.venue_ms.abs_diff(other.venue_ms) <= skew_ms
    }

    /// Returns whether one of the two is the reversal of the other.
    pub fn cancels(&self, other: &Self) -> bool {
        self.change.is_undone != other.change.is_undone
            && self.is_same_trade(other)
            && self.position() == other.position()
            && self.change.has_same_amounts(&other.change)
    }
}

impl Payment {
    #[must_use]
    pub fn reversed(&self) -> Self {
        Self { income: self.income.clone(), is_reversal: !self.is_reversal }
    }

    /// Returns the change of the wallet.
    pub fn amount(&self) -> Total {
        if self.is_reversal { self.income.amount.negated() } else { self.income.amount }
    }
}
