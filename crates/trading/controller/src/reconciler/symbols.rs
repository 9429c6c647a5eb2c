//! The symbols of an account in one take-over: whose trades must be read, in which order, and why a symbol is
//! blocked.
//!
//! ```text
//!              differs            trades read               earlier orders queried
//! compared ─────────────▶ Unread ─────────────▶ Read ──────────────────────────────────▶ Open
//!     └─────────────────── as logged ────────────▲
//! ```
//!
//! A symbol never goes back a stage. An open one is read again whenever it differs, but only the exchange
//! blocks it: by a halt, or by removing it. Nothing here does I/O.
//!
//! The *sweep* reads idle symbols in turn, although nothing suggests a change in them.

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
    /// Set while the exchange has halted the symbol, or does not know it.
    exchange_block: Option<TradingBlock>,
    /// Whether the exchange's last list of symbols lacked it.
    lacks_rules: bool,
    /// Priority of a read that was requested and has not begun.
    requested: Option<Priority>,
    /// Start and priority of the read in progress.
    reading: Option<(Instant, Priority)>,
    /// Time of the next attempt after a failed read, and the pause before it.
    retry: Option<(Instant, Duration)>,
    /// Reason why the symbol is not read yet.
    pub(super) obstacle: String,
    /// Start of the last complete read.
    pub(super) read_at: Option<Instant>,
    /// Serial of the last change of an order, at the last comparison; 0 if there is none in memory.
    pub(super) last_used: Serial,
    /// The same for orders with fills.
    pub(super) last_traded: Serial,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    #[default]
    Unread,
    Read,
    Open,
}

/// Result of a complete read: whether the exchange knows the symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listing {
    Known,
    Unknown,
}

/// Returns the symbols to read now: by priority, then those not read for longest, then those most recently
/// used.
pub(super) fn due(symbols: &mut Symbols) -> Vec<(Priority, &Symbol, &mut SymbolState)> {
    let now = Instant::now();
    let mut due = Vec::new();
    for (symbol, state) in symbols {
        let is_ready = state.reading.is_none() && state.retry.is_none_or(|(retry_at, _)| retry_at <= now);
        if is_ready && let Some(priority) = state.requested {
            due.push((priority, symbol, state));
        }
    }

    due.sort_by_key(|(priority, _, state)| (Reverse(*priority), state.read_at, Reverse(state.last_used)));
    due
}

/// Requests a read of the idle symbol that was not read for longest. Among equals it takes the first from
/// index `turn` on, so that a new leader does not begin with the same symbols as the last one.
pub(super) fn sweep(symbols: &mut Symbols, turn: usize) {
    let count = symbols.len();
    let idle = symbols.values_mut().enumerate().filter(|(_, state)| state.is_idle());
    // `None` and `false` sort first: a symbol that was never read, and an index from `turn` on.
    let oldest = idle.min_by_key(|(index, state)| (state.read_at, *index < turn % count));
    if let Some((_, state)) = oldest {
        state.request_read(Priority::Sweep);
    }
}

impl SymbolState {
    /// Creates the state of a symbol at its first comparison. `logged` is the block that the last leader
    /// left.
    pub(super) fn new(is_as_logged: bool, logged: Option<&TradingBlock>) -> Self {
        let stage = if is_as_logged { Stage::Read } else { Stage::Unread };

        // A block by the exchange outlasts a change of leader. Any other is derived anew.
        let exchange_block = logged
            .filter(|block| matches!(block.cause, BlockCause::Halted | BlockCause::UnknownSymbol))
            .cloned();
        Self { stage, exchange_block, ..Self::default() }
    }

    /// Requests a read of the symbol's trades. The highest requested priority counts.
    pub(super) fn request_read(&mut self, priority: Priority) {
        self.requested = self.requested.max(Some(priority));
    }

    pub(super) fn is_unread(&self) -> bool {
        self.stage == Stage::Unread
    }

    /// Returns whether no read is requested, and the last one is old enough for the sweep.
    fn is_idle(&self) -> bool {
        self.requested.is_none() && self.read_at.is_none_or(|read_at| read_at.elapsed() >= SWEEP_AGE_MIN)
    }

    /// Returns whether a read is about to answer for all orders that the exchange has shown.
    pub(super) fn is_being_read(&self) -> bool {
        self.retry.is_none() && (self.reading.is_some() || self.requested >= Some(Priority::Urgent))
    }

    /// Notes why a read cannot begin, unless an earlier reason is known.
    pub(super) fn explain_delay(&mut self, error: &ReadError) {
        if self.obstacle.is_empty() {
            self.obstacle = error.message.clone();
        }
    }

    pub(super) fn begin_read(&mut self) {
        self.reading = self.requested.take().map(|priority| (Instant::now(), priority));
    }

    /// Takes the result of the read in progress. A failed read is retried with backoff, at routine priority
    /// at most.
    pub(super) fn end_read(&mut self, result: Result<Listing, ReadError>) {
        let Some((began, priority)) = self.reading.take() else { return };
        match result {
            Ok(listing) => {
                self.stage = self.stage.max(Stage::Read);
                self.read_at = Some(began);
                self.retry = None;
                self.obstacle.clear();

                // A read shows whether the exchange knows the symbol. It says nothing about a halt.
                if listing == Listing::Unknown {
                    self.exchange_block = Some(TradingBlock::new(BlockCause::UnknownSymbol, ""));
                } else if self.is_unknown() {
                    self.exchange_block = None;
                }
            }
            Err(error) => {
                let last_pause = self.retry.map_or(Duration::ZERO, |(_, pause)| pause);
                let pause = backoff(last_pause, RETRY_PAUSE_MAX);
                self.retry = Some((Instant::now() + pause, pause));
                self.obstacle = error.message;
                self.request_read(priority.min(Priority::Routine));
            }
        }
    }

    /// Takes the beginning or the end of a halt from the exchange's list of symbols. `rules` is `None` if the
    /// list lacks the symbol.
    ///
    /// That list omits symbols with special permissions, so only a read decides whether the exchange knows a
    /// symbol.
    pub(super) fn apply_rules(&mut self, rules: Option<&SymbolRules>) {
        match rules {
            // A symbol that the exchange did not know is listed again. Only a read ends its block.
            Some(_) if self.is_unknown() => self.request_read(Priority::Routine),
            Some(rules) => {
                self.exchange_block =
                    rules.halted.as_ref().map(|status| TradingBlock::new(BlockCause::Halted, status));
            }
            // The symbol has just left the list, and may have been removed.
            None if !self.is_unknown() && !self.lacks_rules => self.request_read(Priority::Routine),
            None => {}
        }
        self.lacks_rules = rules.is_none();
    }

    fn is_unknown(&self) -> bool {
        self.exchange_block.as_ref().is_some_and(|block| block.cause == BlockCause::UnknownSymbol)
    }

    /// Opens the symbol if it was read and waits for no `unresolved` order from before the take-over. Returns
    /// its block, if it has one. A block by the exchange comes first.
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
        self.exchange_block.clone().or(block)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reconciler::local_error;

    #[test]
    fn successful_read_ends_the_obstacle() {
        let mut state = SymbolState::default();
        for (result, obstacle) in [(Err(local_error("timeout")), "timeout"), (Ok(Listing::Known), "")] {
            state.request_read(Priority::Routine);
            state.begin_read();
            state.end_read(result);
            assert_eq!(state.obstacle, obstacle);
        }
    }
}
