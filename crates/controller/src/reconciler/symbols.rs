//! The symbols of an account in one take-over: which must be read, in which order, and why one is closed.
//!
//! ```text
//!              differs            trades read               earlier orders asked for
//! compared ─────────────▶ Unread ─────────────▶ Read ──────────────────────────────────▶ Open
//!     └─────────────────── as logged ────────────▲
//! ```
//!
//! An open symbol is read again whenever it differs, but only the exchange closes it: by a halt, or by removing it. Nothing here
//! does I/O.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use domain::orders::id::OrderId;
use domain::trading::{BlockCause, TradingBlock};
use domain::{Serial, Symbol};
use tokio::time::Instant;
use venue::{ReadError, SymbolRules};

use super::backoff;
use crate::budget::Priority;
use crate::limits::{RETRY_PAUSE_MAX, SWEEP_AGE_MIN};

/// The symbols of the desk, and others in which the account has orders.
pub(super) type Symbols = BTreeMap<Symbol, SymbolState>;

#[derive(Debug, Default)]
pub(super) struct SymbolState {
    stage: Stage,
    /// The exchange has halted the symbol, or does not know it.
    refusal: Option<TradingBlock>,
    /// Whether the exchange's last list of symbols lacked it.
    lacks_rules: bool,
    wanted: Option<Priority>,
    /// Start and priority of the read in progress.
    reading: Option<(Instant, Priority)>,
    /// Time of the next attempt after a failed read, and the pause before it.
    retry: Option<(Instant, Duration)>,
    /// Reason why the symbol is not read yet.
    pub(super) obstacle: String,
    /// Start of the last complete read.
    pub(super) read_at: Option<Instant>,
    /// Serials of the last order and of the last fill at the last comparison; 0 if there is none in memory.
    pub(super) used: Serial,
    pub(super) traded: Serial,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    #[default]
    Unread,
    Read,
    Open,
}

/// Result of a complete read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listing {
    Known,
    Unknown,
}

/// Returns the symbols to read now: by priority, then those that have waited longest, then those most recently used.
pub(super) fn due(symbols: &mut Symbols) -> Vec<(Priority, &Symbol, &mut SymbolState)> {
    let now = Instant::now();
    let ready =
        symbols.iter_mut().filter(|(_, it)| it.reading.is_none() && it.retry.is_none_or(|(at, _)| at <= now));
    let mut due: Vec<_> = ready.filter_map(|(symbol, it)| Some((it.wanted?, symbol, it))).collect();
    due.sort_by_key(|(priority, _, it)| (Reverse(*priority), it.read_at, Reverse(it.used)));
    due
}

/// Marks the symbol that was not read for longest. Among equals it takes the one at `turn`, so that a new leader does not begin
/// with the same symbols as the last one.
pub(super) fn sweep(symbols: &mut Symbols, turn: usize) {
    let count = symbols.len();
    let is_idle =
        |it: &SymbolState| it.wanted.is_none() && it.read_at.is_none_or(|at| at.elapsed() >= SWEEP_AGE_MIN);
    let idle = symbols.values_mut().enumerate().filter(|(_, it)| is_idle(it));
    if let Some((_, it)) = idle.min_by_key(|(at, it)| (it.read_at, *at < turn % count)) {
        it.want(Priority::Sweep);
    }
}

impl SymbolState {
    /// Creates the state of a symbol at its first comparison. `logged` is the block that the last leader left.
    pub(super) fn new(is_as_logged: bool, logged: Option<&TradingBlock>) -> Self {
        let is_refusal =
            |it: &&TradingBlock| matches!(it.cause, BlockCause::Halted | BlockCause::UnknownSymbol);
        let stage = if is_as_logged { Stage::Read } else { Stage::Unread };
        Self { stage, refusal: logged.filter(is_refusal).cloned(), ..Self::default() }
    }

    pub(super) fn want(&mut self, priority: Priority) {
        self.wanted = self.wanted.max(Some(priority));
    }

    pub(super) fn is_unread(&self) -> bool {
        self.stage == Stage::Unread
    }

    pub(super) fn is_open(&self) -> bool {
        self.stage == Stage::Open
    }

    /// Returns whether a read is about to answer for all orders that the exchange has shown.
    pub(super) fn is_being_read(&self) -> bool {
        self.retry.is_none() && (self.reading.is_some() || self.wanted >= Some(Priority::Urgent))
    }

    pub(super) fn begin_read(&mut self) {
        self.reading = self.wanted.take().map(|priority| (Instant::now(), priority));
    }

    pub(super) fn end_read(&mut self, result: Result<Listing, ReadError>) {
        let Some((begun, priority)) = self.reading.take() else { return };
        match result {
            Ok(listing) => {
                (self.stage, self.read_at, self.retry) = (self.stage.max(Stage::Read), Some(begun), None);
                if listing == Listing::Unknown {
                    self.refusal = Some(TradingBlock::new(BlockCause::UnknownSymbol, ""));
                } else if self.is_unknown() {
                    self.refusal = None;
                }
            }
            Err(error) => {
                let pause = backoff(self.retry.map_or(Duration::ZERO, |(_, pause)| pause), RETRY_PAUSE_MAX);
                (self.retry, self.obstacle) = (Some((Instant::now() + pause, pause)), error.message);
                self.want(priority.min(Priority::Routine));
            }
        }
    }

    /// Takes a halt from the exchange's list of symbols. That list omits symbols with special permissions, so only a read
    /// decides whether the exchange knows a symbol.
    pub(super) fn apply_rules(&mut self, rules: Option<&SymbolRules>) {
        match (rules, self.is_unknown()) {
            (Some(rules), false) => {
                self.refusal =
                    rules.halted.as_ref().map(|status| TradingBlock::new(BlockCause::Halted, status));
            }
            (Some(_), true) => self.want(Priority::Routine),
            (None, false) if !self.lacks_rules => self.want(Priority::Routine),
            (None, _) => {}
        }
        self.lacks_rules = rules.is_none();
    }

    fn is_unknown(&self) -> bool {
        self.refusal.as_ref().is_some_and(|it| it.cause == BlockCause::UnknownSymbol)
    }

    /// Opens the symbol if it was read and waits for no `unresolved` order from before the take-over. Returns its block.
    pub(super) fn try_open(&mut self, unresolved: Option<OrderId>) -> Option<TradingBlock> {
        let block = match (self.stage, unresolved) {
            (Stage::Unread, _) => Some(TradingBlock::new(BlockCause::Unread, &self.obstacle)),
            (Stage::Read, Some(id)) => {
                Some(TradingBlock::new(BlockCause::UnresolvedOrder, &format!("order {id}")))
            }
            (Stage::Read, None) | (Stage::Open, _) => {
                self.stage = Stage::Open;
                None
            }
        };
        self.refusal.clone().or(block)
    }
}
