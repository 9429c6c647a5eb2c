//! Obstacles: everything in the state that keeps valid orders within their limits from being authorised.
//!
//! The pre-trade check judges one order. These types answer the wider question whether an account, a symbol
//! or a strategy can trade. An obstacle that does more than limit trading is a halt, and is recorded with
//! its [`HaltCause`].

use crate::orders::reason::Mode;
use crate::trading::{BlockCause, DirectBreaker, LimitKey, Phase, Subject, SwitchNote, TradingBlock};
use crate::words::words;
use crate::{AccountId, VenueId};

/// Condition that halts or limits trading, with the record that causes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle<'a> {
    KillSwitch(&'a Subject, &'a SwitchNote),
    Mode(&'a Subject, Mode, &'a SwitchNote),
    /// An operator has forced a circuit breaker open.
    TrippedBreaker(&'a VenueId, &'a SwitchNote),
    Breaker(&'a VenueId, Phase, &'a SwitchNote),
    /// The account's own circuit breaker is open or half-open.
    DirectBreaker(&'a AccountId, &'a DirectBreaker),
    TradingBlock(TradingBlock),
    /// A finding restricts the account to this mode.
    Difference(Mode, TradingBlock),
    /// A futures account, or a symbol of it, takes only reducing orders.
    Restriction(TradingBlock),
    /// No majority of the voters has disk space.
    DiskLow,
    OrderStoreFull,
    /// Only keys that begin with a timestamp are accepted.
    KeyStoreFull,
    LossLimit(&'a LimitKey),
}

/// Cause of a halt of trading. The names are stored, and programs match on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HaltCause {
    KillSwitch,
    Mode,
    BreakerTripped,
    /// The reconciliation after a planned change of leader, for as long as orders wait for it.
    HandOver,
    TakeOver,
    UnresolvedOrder,
    ExchangeFailing,
    Throttled,
    Banned,
    Halted,
    UnknownSymbol,
    OrderCount,
    Key,
    Futures,
    Difference,
    OrderStoreFull,
    DiskLow,
    TooLate,
    /// The desk does not have the account any more.
    Removed,
    /// Valid orders have kept failing, and none of the other causes explains it.
    OrdersFailing,
}

words! {
    HaltCause {
        KillSwitch => "kill_switch",
        Mode => "mode",
        BreakerTripped => "breaker_tripped",
        HandOver => "hand_over",
        TakeOver => "take_over",
        UnresolvedOrder => "unresolved_order",
        ExchangeFailing => "exchange_failing",
        Throttled => "throttled",
        Banned => "banned",
        Halted => "halted",
        UnknownSymbol => "unknown_symbol",
        OrderCount => "order_count",
        Key => "key",
        Futures => "futures",
        Difference => "difference",
        OrderStoreFull => "order_store_full",
        DiskLow => "disk_low",
        TooLate => "too_late",
        Removed => "removed",
        OrdersFailing => "orders_failing",
    }
}

impl Obstacle<'_> {
    /// Returns the cause of the halt; `None` if the obstacle only limits trading, as the mode `reduce-only`
    /// does.
    pub fn halt_cause(&self) -> Option<HaltCause> {
        match self {
            Self::KillSwitch(..) => Some(HaltCause::KillSwitch),
            Self::Mode(_, mode, _) => (*mode > Mode::ReduceOnly).then_some(HaltCause::Mode),
            Self::TrippedBreaker(..) => Some(HaltCause::BreakerTripped),
            Self::Breaker(_, phase, _) => HaltCause::of_phase(*phase),
            Self::DirectBreaker(_, breaker) => HaltCause::of_phase(breaker.phase),
            Self::TradingBlock(block) => Some(block.cause.into()),
            Self::Difference(mode, _) => (*mode > Mode::ReduceOnly).then_some(HaltCause::Difference),
            Self::OrderStoreFull => Some(HaltCause::OrderStoreFull),
            Self::DiskLow => Some(HaltCause::DiskLow),
            Self::Restriction(_) | Self::KeyStoreFull | Self::LossLimit(_) => None,
        }
    }

    /// Returns whether an operator has ordered it.
    pub fn is_planned(&self) -> bool {
        matches!(self, Self::KillSwitch(..) | Self::Mode(..) | Self::TrippedBreaker(..))
    }
}

impl HaltCause {
    /// Parses the name that [`Self::as_str`] returns.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|cause| cause.as_str() == name)
    }

    /// Returns whether an operator has ordered the halt. Every other halt counts against the service level
    /// objective.
    pub fn is_planned(self) -> bool {
        matches!(self, Self::KillSwitch | Self::Mode | Self::BreakerTripped | Self::HandOver | Self::Removed)
    }

    /// Returns whether the exchange has caused the halt, or the route to it.
    pub fn is_of_exchange(self) -> bool {
        matches!(self, Self::ExchangeFailing | Self::Throttled | Self::Banned | Self::Halted)
    }

    /// Returns whether the halt is a part of a change of leader.
    pub fn is_of_failover(self) -> bool {
        matches!(self, Self::HandOver | Self::TakeOver | Self::UnresolvedOrder)
    }

    /// Returns the cause as a clause for people, in the past tense.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::KillSwitch => "a kill switch was engaged",
            Self::Mode => "the mode was cancel-only or halted",
            Self::BreakerTripped => "an operator had opened the circuit breaker",
            Self::HandOver => "a new leader reconciled the account after a hand-over",
            Self::TakeOver => "the account was not reconciled yet",
            Self::UnresolvedOrder => "an order from before the failover was unresolved",
            Self::ExchangeFailing => "the exchange failed or could not be reached",
            Self::Throttled => "the exchange throttled the cluster",
            Self::Banned => "the exchange had banned the cluster",
            Self::Halted => "the exchange had halted the symbol",
            Self::UnknownSymbol => "the exchange did not know the symbol",
            Self::OrderCount => "the account had reached its order count at the exchange",
            Self::Key => "the API key was missing or refused",
            Self::Futures => "the account and its venue were not set up for the same market",
            Self::Difference => "a balance differed from the exchange's",
            Self::OrderStoreFull => "the order store was full",
            Self::DiskLow => "no majority of the nodes had free disk space",
            Self::TooLate => "the exchange rejected the orders for their timestamps",
            Self::Removed => "the account was removed from the desk",
            Self::OrdersFailing => "valid orders kept failing",
        }
    }

    /// Returns the cause for a phase of a circuit breaker; `None` if orders pass in it.
    fn of_phase(phase: Phase) -> Option<Self> {
        match phase {
            Phase::Closed | Phase::HalfOpen => None,
            Phase::Open => Some(Self::ExchangeFailing),
            Phase::Throttled => Some(Self::Throttled),
            Phase::Banned => Some(Self::Banned),
            Phase::Unauthorized => Some(Self::Key),
        }
    }
}

impl From<BlockCause> for HaltCause {
    fn from(cause: BlockCause) -> Self {
        match cause {
            BlockCause::Unread | BlockCause::TakeOver => Self::TakeOver,
            BlockCause::UnresolvedOrder => Self::UnresolvedOrder,
            BlockCause::UnknownSymbol => Self::UnknownSymbol,
            BlockCause::Halted => Self::Halted,
            BlockCause::OrderCount => Self::OrderCount,
            BlockCause::Key => Self::Key,
            BlockCause::Futures => Self::Futures,
            BlockCause::Difference
            | BlockCause::Liquidation
            | BlockCause::PositionDifference
            | BlockCause::Settings
            | BlockCause::Assets
            | BlockCause::NoPrice => Self::Difference,
            BlockCause::TooLate => Self::TooLate,
        }
    }
}
