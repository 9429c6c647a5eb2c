//! Commands that change the trading records (configuration, switches, breakers, prices, ledgers).
//!
//! They come through the log, from an operator or from the leader. A rejected command must change nothing.

use std::collections::BTreeMap;

use crate::Audit;
use crate::digest::Hasher;
use crate::limits::{BLOCK_DETAIL_BYTES_MAX, ELEMENT_BYTES, NAME_BYTES_MAX};
use crate::orders::id::{OrderId, Tag};
use crate::orders::intent::PositionSide;
use crate::orders::reason::Mode;
use crate::orders::report::Text;
pub use crate::trading::answer::TradingAnswer;
use crate::trading::balance::BalanceEntry;
use crate::trading::block::TradingBlock;
use crate::trading::breaker::{BreakerTransition, Phase};
use crate::trading::configuration::{Day, Draft, Revision};
use crate::trading::counters::NotionalKey;
use crate::trading::delayed_switch::DelayedSwitch;
use crate::trading::flatten::Residual;
use crate::trading::futures::books::FuturesEntry;
use crate::trading::journal::JournalAction;
use crate::trading::ledger::LedgerEntry;
use crate::trading::market::MarketPrice;
use crate::trading::mass_cancel::Stage;
use crate::trading::reconciled::Gaps;
use crate::trading::scope::{Holder, PositionKey, Subject, Unassigned};
use crate::trading::suspension::Severity;
use crate::trading::total::Total;
use crate::{AccountId, Decimal, OrderKey, Serial, StrategyId, Symbol, VenueId};

/// Upper bound of a sum as text, with its framing.
const TOTAL_BYTES: usize = 68;

/// Command on the trading records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TradingAction {
    /// Replaces all venues, accounts and strategies. The first tag that is set stays. With an `expected`
    /// revision, the command applies only if it is the current one, so that an operator who saw an older
    /// configuration does not overwrite a newer one.
    Configure { draft: Draft, expected: Option<Revision>, tag: Tag, audit: Box<Audit> },
    /// Engages or releases a kill switch. While it is engaged, it rejects every order.
    SetKillSwitch { subject: Subject, engaged: bool, audit: Box<Audit> },
    /// Engages a kill switch, and has the leader cancel the open orders of its scope.
    KillAndCancel {
        subject: Subject,
        /// Whether protective stops stay. Those of futures accounts stay anyway, unless `all_stops` is set.
        keep_stops: bool,
        /// Whether the protective stops of futures accounts are canceled too. Never with `keep_stops`.
        all_stops: bool,
        /// Whether the positions of the scope are closed after the cancels. That overrides `keep_stops`.
        flatten: bool,
        audit: Box<Audit>,
    },
    /// Records that the mass cancel of a kill switch has reached a stage. Sent by the leader.
    AdvanceMassCancel { subject: Subject, stage: Stage, audit: Box<Audit> },
    /// Records that a kill switch has closed the positions of an account, but for `residuals`. Sent by the
    /// leader.
    EndFlatten { subject: Subject, account: AccountId, residuals: Vec<Residual>, audit: Box<Audit> },
    /// Sets how much trading is allowed. A mode that allows more than the current one needs a reason.
    SetMode { subject: Subject, mode: Mode, audit: Box<Audit> },
    /// Stops trading in a scope as `tenure stop` does. It never loosens a control.
    Suspend { subject: Subject, severity: Severity, audit: Box<Audit> },
    /// Takes back the suspension of a scope, and leaves every control that it does not own.
    Resume { subject: Subject, audit: Box<Audit> },
    /// Forces the circuit breaker of a venue open, or resets it.
    SetBreaker { venue: VenueId, forced_open: bool, audit: Box<Audit> },
    /// Changes the phase of a venue's circuit breaker. Sent by the leader. Applies only if `expected` is the
    /// serial of the breaker's last change; 0: it has no record.
    TurnBreaker { venue: VenueId, expected: Serial, turn: BreakerTransition, audit: Box<Audit> },
    /// Tells the breaker of a direct account that a read of the leader has failed; without a `failure`, that
    /// its reads are answered again.
    RecordReads { account: AccountId, failure: Option<Text> },
    /// Records a fact that the leader has learned about an account at its venue.
    RecordLedger { account: AccountId, entry: LedgerEntry },
    /// Records the price of a symbol, for which the leader has asked the venue.
    RecordPrice { venue: VenueId, symbol: Symbol, price: MarketPrice },
    /// Records that an account was reconciled with its venue in this term.
    RecordReconciled { account: AccountId, term: u64 },
    /// Sets or removes the trading block of a symbol of a gateway account, or without `symbol` that of the
    /// account. Applies only in this term.
    SetBlock { account: AccountId, symbol: Option<Symbol>, block: Option<TradingBlock>, term: u64 },
    /// Records a fact that the leader has learned about the balances of an account.
    RecordBalance { account: AccountId, entry: BalanceEntry },
    /// Records a fact that the leader has learned about the positions, income or settings of a futures
    /// account.
    RecordFutures { account: AccountId, entry: FuturesEntry },
    /// Records a comparison or a verification of an account, or what an operator asks of its journal.
    Journal { account: AccountId, action: JournalAction },
    /// Ends a finding. That of a balance or a position is booked as an adjustment.
    AcceptFinding { id: Serial, audit: Box<Audit> },
    /// Moves a quantity between two holders of an account. With an idempotency key it does so only once.
    AdjustPosition { adjustment: Adjustment, key: Option<OrderKey>, audit: Box<Audit> },
    /// Engages a kill switch that a node could not log when it got the request.
    EngageDelayed(DelayedSwitch),
    /// Records one reading of a venue's prices, and values the positions at all of them together. `venue_ms`
    /// is its time.
    RecordPrices { venue: VenueId, venue_ms: i64, prices: BTreeMap<Symbol, Decimal> },
    /// Replaces the gaps of a venue. Sent by the leader. Applies only in this term.
    RecordGaps { venue: VenueId, gaps: Gaps, term: u64 },
    /// Records a loss that a limit had on this trading day, as restored trades show. Sent by the leader.
    RecordLoss { key: NotionalKey, day: Day, loss: Total },
    /// Counts the venue's rejection of an order as a failure that is not the bot's. Sent by the leader, whose
    /// adapter knows the codes.
    CountRejection(OrderId),
    /// Accepts that a position has lost its stop, which ends that problem.
    AcknowledgeLostStop { position: PositionKey, audit: Box<Audit> },
    /// Begins a trading day.
    RollDay(Day),
    /// Sets the trading day after a fault of the clocks. An earlier day keeps the counters of the day.
    SetDay { day: Day, audit: Box<Audit> },
}

/// Move of a quantity between two holders of an account. `None` is its holdings, which are in no position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Adjustment {
    pub account: AccountId,
    pub symbol: Symbol,
    pub position_side: PositionSide,
    pub from: Option<Unassigned>,
    pub to: Option<StrategyId>,
    /// Added to the position of `to`, and subtracted from that of `from`.
    pub quantity: Decimal,
    /// Cost of one unit; `None`: the market price.
    pub price: Option<Decimal>,
}

impl TradingAction {
    /// Returns whether the command stops trading: it engages a switch, sets a mode that allows less than
    /// everything, or opens a breaker.
    pub fn stops(&self) -> bool {
        match self {
            Self::SetKillSwitch { engaged, .. } => *engaged,
            Self::KillAndCancel { .. } | Self::EngageDelayed(_) | Self::Suspend { .. } => true,
            Self::SetMode { mode, .. } => *mode != Mode::Normal,
            Self::SetBreaker { forced_open, .. } => *forced_open,
            Self::TurnBreaker { turn, .. } => !matches!(turn.phase, Phase::Closed | Phase::HalfOpen),
            Self::Configure { .. }
            | Self::Resume { .. }
            | Self::RecordReads { .. }
            | Self::RecordLedger { .. }
            | Self::RecordPrice { .. }
            | Self::RecordReconciled { .. }
            | Self::SetBlock { .. }
            | Self::AdvanceMassCancel { .. }
            | Self::EndFlatten { .. }
            | Self::RecordBalance { .. }
            | Self::RecordFutures { .. }
            | Self::Journal { .. }
            | Self::AcceptFinding { .. }
            | Self::AdjustPosition { .. }
            | Self::AcknowledgeLostStop { .. }
            | Self::SetDay { .. }
            | Self::RecordPrices { .. }
            | Self::RecordGaps { .. }
            | Self::RecordLoss { .. }
            | Self::CountRejection(_)
            | Self::RollDay(_) => false,
        }
    }

    /// Returns whether an operator sets or releases a kill switch, a mode or a breaker with the command.
    pub(crate) fn sets_switch(&self) -> bool {
        matches!(
            self,
            Self::SetKillSwitch { .. }
                | Self::KillAndCancel { .. }
                | Self::EngageDelayed(_)
                | Self::SetMode { .. }
                | Self::Suspend { .. }
                | Self::Resume { .. }
                | Self::SetBreaker { .. }
        )
    }

    /// Returns an upper bound of the encoded size.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Configure { draft, audit, .. } => draft.bytes() + size_of::<Revision>() + audit.bytes(),
            Self::SetKillSwitch { audit, .. }
            | Self::KillAndCancel { audit, .. }
            | Self::AdvanceMassCancel { audit, .. }
            | Self::AcceptFinding { audit, .. }
            | Self::SetDay { audit, .. }
            | Self::SetMode { audit, .. }
            | Self::Suspend { audit, .. }
            | Self::Resume { audit, .. }
            | Self::SetBreaker { audit, .. }
            | Self::TurnBreaker { audit, .. } => 2 * NAME_BYTES_MAX + audit.bytes(),
            Self::AdjustPosition { key: Some(_), audit, .. } => 9 * NAME_BYTES_MAX + audit.bytes(),
            Self::AdjustPosition { audit, .. } | Self::AcknowledgeLostStop { audit, .. } => {
                7 * NAME_BYTES_MAX + audit.bytes()
            }
            Self::RecordBalance {
                entry: BalanceEntry::Opening { assets, .. } | BalanceEntry::Actual(assets),
                ..
            } => {
                let rows: usize = assets.keys().map(|asset| asset.as_str().len() + TOTAL_BYTES).sum();
                2 * NAME_BYTES_MAX + rows
            }
            Self::RecordBalance { .. } => 3 * NAME_BYTES_MAX + 2 * TOTAL_BYTES,
            Self::RecordFutures { entry, .. } => entry.bytes(),
            Self::Journal { action, .. } => 2 * NAME_BYTES_MAX + action.bytes(),
            Self::EndFlatten { residuals, audit, .. } => {
                3 * NAME_BYTES_MAX + residuals.iter().map(Residual::bytes).sum::<usize>() + audit.bytes()
            }
            Self::SetBlock { .. } => 3 * NAME_BYTES_MAX + BLOCK_DETAIL_BYTES_MAX,
            Self::RecordReads { failure, .. } => {
                2 * NAME_BYTES_MAX + failure.as_ref().map_or(0, |cause| cause.as_str().len())
            }
            Self::RecordLedger { .. } | Self::RecordPrice { .. } => 3 * NAME_BYTES_MAX,
            Self::RecordReconciled { account, .. } => account.as_str().len(),
            Self::EngageDelayed(switch) => 3 * NAME_BYTES_MAX + switch.audit.bytes(),
            Self::RecordPrices { prices, .. } => {
                2 * NAME_BYTES_MAX + prices.len() * (NAME_BYTES_MAX + TOTAL_BYTES)
            }
            Self::RecordGaps { gaps, .. } => {
                (1 + gaps.unpriced.len() + gaps.misnamed.len()) * (NAME_BYTES_MAX + ELEMENT_BYTES)
            }
            Self::RecordLoss { .. } => 4 * NAME_BYTES_MAX + TOTAL_BYTES,
            Self::CountRejection(_) => ELEMENT_BYTES,
            Self::RollDay(_) => 0,
        }
    }

    /// Returns whether the command runs even if disk space is low. Commands that stop trading must, and so
    /// must those of the cluster itself. Only a new configuration is refused then.
    pub fn frees_space(&self) -> bool {
        !matches!(self, Self::Configure { .. })
    }
}

impl Adjustment {
    /// Returns the position that the quantity leaves; `None` for the holdings.
    pub fn source(&self) -> Option<PositionKey> {
        self.from.map(|holder| self.position_of(holder.into()))
    }

    /// Returns the position that gets the quantity; `None` for the holdings.
    pub fn target(&self) -> Option<PositionKey> {
        self.to.clone().map(|strategy| self.position_of(Holder::Strategy(strategy)))
    }

    /// Returns its source and its target, if it gives restored trades to a strategy.
    pub(crate) fn restored_to_strategy(&self) -> Option<(PositionKey, PositionKey)> {
        self.source().filter(|source| source.holder == Holder::Restored).zip(self.target())
    }

    /// Returns a hash of its fields.
    pub fn payload(&self) -> u64 {
        let Self { account, symbol, position_side, from, to, quantity, price } = self;
        let mut hasher = Hasher::new("adjustment");
        for name in [account.as_str(), symbol.as_str(), to.as_ref().map_or("", StrategyId::as_str)] {
            hasher.bytes(name.as_bytes());
        }
        hasher.u64(*position_side as u64).option(from.map(|from| from as u64));

        // A sum has one form, so 0.5 and 0.50 are the same. No price is zero.
        for number in [*quantity, price.unwrap_or_default()] {
            Total::from(number).feed(&mut hasher);
        }
        hasher.finish() as u64
    }

    /// Returns the position of a holder in the account, the symbol and the position side of the adjustment.
    fn position_of(&self, holder: Holder) -> PositionKey {
        let Self { account, symbol, position_side, .. } = self;
        PositionKey {
            account: account.clone(),
            symbol: symbol.clone(),
            position_side: *position_side,
            holder,
        }
    }
}
