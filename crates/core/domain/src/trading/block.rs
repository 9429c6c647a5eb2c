//! Trading blocks: why a gateway account, or one symbol of it, takes no new orders.
//!
//! A block must never hold back a cancel.
//!
//! A fault stops the smallest thing that it concerns:
//!
//! | fault | stops | by |
//! |---|---|---|
//! | an order is unknown, or reports contradict each other | that order | its status and flags |
//! | a symbol differs from the log after a take-over | that symbol | [`BlockCause::Unread`] |
//! | an unresolved order of an earlier term was not queried yet, or its account has `close_on_unknown` | that symbol, except orders that reduce | [`BlockCause::UnresolvedOrder`] |
//! | the exchange does not know a symbol, or has halted it | that symbol | [`BlockCause::UnknownSymbol`], [`BlockCause::Halted`] |
//! | the account-wide reads of a take-over fail | that account | [`BlockCause::TakeOver`] |
//! | the exchange rejects order after order for its timestamp | that account, for 5 s | [`BlockCause::TooLate`] |
//! | the order count is used up | that account | [`BlockCause::OrderCount`] |
//! | a key is missing, refused, read-only, or of another account | that account | [`BlockCause::Key`] |
//! | the desk file and the node's adapter disagree about spot or futures | that account | [`BlockCause::Futures`] |
//! | the exchange has closed a futures position by force | that symbol, except orders that reduce | [`BlockCause::Liquidation`] |
//! | a futures position differs from the log | the same | [`BlockCause::PositionDifference`] |
//! | leverage, margin type or position mode differ from the desk file | the same | [`BlockCause::Settings`] |
//! | the desk misnames an asset | the accounts of that venue, except orders that reduce | [`BlockCause::Assets`] |
//! | a position or a fee has no price | the entries under its loss limits | [`BlockCause::NoPrice`] |
//! | a balance differs from the log | nothing, or that account by its `on_difference` | [`BlockCause::Difference`] |
//! | the event stream is refused | nothing | a warning, and polling |
//! | a node has no route to the exchange | that node | a leadership transfer |
//! | the exchange fails, throttles or bans | that exchange | its circuit breaker |

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::Symbol;
use crate::digest::Hasher;
use crate::limits::BLOCK_DETAIL_BYTES_MAX;
use crate::words::words;

/// Trading blocks of one account: that of the whole account, and those of single symbols.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TradingBlocks {
    pub account: Option<TradingBlock>,
    pub symbols: BTreeMap<Symbol, TradingBlock>,
}

/// A *block* is the logged cause for which a gateway account, or one of its symbols, takes no new orders, or
/// for some causes only reducing ones. The leader finds the cause, such as a symbol that the exchange has
/// halted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TradingBlock {
    pub cause: BlockCause,
    /// Details for people, such as the exchange's answer; at most [`BLOCK_DETAIL_BYTES_MAX`] bytes.
    detail: Arc<str>,
    /// Exchange's time at which the leader ends it, in milliseconds since 1970.
    pub until_ms: Option<i64>,
}

/// Kind of fault behind a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BlockCause {
    Unread,
    UnresolvedOrder,
    UnknownSymbol,
    Halted,
    TakeOver,
    OrderCount,
    Key,
    Futures,
    Difference,
    TooLate,
    Liquidation,
    PositionDifference,
    Settings,
    Assets,
    NoPrice,
}

words! {
    BlockCause {
        Unread => "unread",
        UnresolvedOrder => "unresolved_order",
        UnknownSymbol => "unknown_symbol",
        Halted => "halted",
        TakeOver => "take_over",
        OrderCount => "order_count",
        Key => "key",
        Futures => "futures",
        Difference => "difference",
        TooLate => "too_late",
        Liquidation => "liquidation",
        PositionDifference => "position_difference",
        Settings => "settings",
        Assets => "assets",
        NoPrice => "no_price",
    }
}

impl BlockCause {
    /// Returns whether an order passes that reduces the position even if every unknown order was filled.
    pub fn allows_reducing(self) -> bool {
        self == Self::UnresolvedOrder || self.is_restriction()
    }

    /// Returns whether it acts as the trading mode `reduce-only`. Waiting is not known to end it, so a bot is
    /// not asked to retry.
    pub fn is_restriction(self) -> bool {
        matches!(
            self,
            Self::Liquidation | Self::PositionDifference | Self::Settings | Self::Assets | Self::NoPrice
        )
    }

    /// Returns whether it is a pause, which ends at its time or by a reset of the venue's breaker.
    pub fn is_pause(self) -> bool {
        matches!(self, Self::OrderCount | Self::TooLate)
    }

    /// Returns the cause as a clause for people, which begins the message of a refused order.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Unread => "the symbol is not reconciled yet",
            Self::UnresolvedOrder => "an order in the symbol is unresolved since the last leader election",
            Self::UnknownSymbol => "the exchange does not know the symbol",
            Self::Halted => "the exchange has halted the symbol",
            Self::TakeOver => "the account is not reconciled yet",
            Self::OrderCount => "the account has reached its order count at the exchange",
            Self::Key => "the leader has no API key that can trade on the account",
            Self::Futures => "the account and its venue are not set up for the same market, spot or futures",
            Self::Difference => "a balance of the account differs from the exchange's",
            Self::TooLate => "the exchange rejects the account's orders for their timestamps",
            Self::Liquidation => {
                "only reducing orders pass, because the exchange has closed a position by force"
            }
            Self::PositionDifference => {
                "only reducing orders pass, because the log may not have the exchange's position"
            }
            Self::Settings => {
                "only reducing orders pass, because the exchange's settings differ from the desk file"
            }
            Self::Assets => {
                "only reducing orders pass, because the desk file and the exchange name an asset differently"
            }
            Self::NoPrice => "only reducing orders pass, because daily_loss_max lacks a market price",
        }
    }

    /// Returns the operator's next step.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::Unread | Self::TakeOver => "wait; if it lasts, run `tenure venue check`",
            Self::UnresolvedOrder => {
                "wait 30 s, then see `tenure order unresolved` and `tenure reconcile resolve`"
            }
            Self::UnknownSymbol => "correct or remove it in the desk file; see `tenure desk symbols VENUE`",
            Self::Halted => "wait for the exchange, or remove the symbol from the desk file",
            Self::OrderCount => "wait, or end the pause with `tenure breaker reset VENUE`",
            Self::Key => "store a key that may trade, and send SIGHUP to each node",
            Self::Futures => {
                "a futures account needs position_mode in the desk file, and the kind binance-usdm there and in each node's config file; a spot account needs the kind binance-spot"
            }
            Self::Difference => "see `tenure reconcile findings`, then `tenure reconcile accept`",
            Self::TooLate => "raise the account's window_ms above the round trip; see `tenure venue check`",
            Self::Liquidation => {
                "check the account's margin, then end the limit with `tenure reconcile accept ID`"
            }
            Self::PositionDifference => "see `tenure reconcile findings`, then `tenure reconcile accept ID`",
            Self::Settings => {
                "correct the desk file, or change the exchange with `tenure venue configure VENUE --account ACCOUNT`"
            }
            Self::Assets => "correct base and quote in the desk file; see `tenure desk symbols VENUE`",
            Self::NoPrice => "wait; if it lasts, see `tenure status`",
        }
    }
}

impl TradingBlock {
    /// Keeps the beginning of a detail that is longer than the limit.
    pub fn new(cause: BlockCause, detail: &str) -> Self {
        let detail = detail[..detail.floor_char_boundary(BLOCK_DETAIL_BYTES_MAX)].into();
        Self { cause, detail, until_ms: None }
    }

    /// Returns the block with an end, by the exchange's clock.
    #[must_use]
    pub fn until(self, until_ms: Option<i64>) -> Self {
        Self { until_ms, ..self }
    }

    pub fn detail(&self) -> &str {
        &self.detail
    }

    /// Adds the block to the digest, the hash by which nodes compare their states.
    fn feed(&self, hasher: &mut Hasher) {
        hasher.bytes(self.cause.as_str().as_bytes()).bytes(self.detail.as_bytes());
        hasher.option(self.until_ms.map(i64::cast_unsigned));
    }
}

impl fmt::Display for TradingBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.cause.meaning())?;
        if self.detail.is_empty() { Ok(()) } else { write!(f, " ({})", self.detail) }
    }
}

impl TradingBlocks {
    pub fn is_empty(&self) -> bool {
        self.account.is_none() && self.symbols.is_empty()
    }

    /// Sets or removes the block of a symbol, or without one that of the account. Returns whether it has
    /// changed.
    pub fn set(&mut self, symbol: Option<Symbol>, block: Option<TradingBlock>) -> bool {
        let before = match (symbol, block.clone()) {
            (None, block) => std::mem::replace(&mut self.account, block),
            (Some(symbol), Some(block)) => self.symbols.insert(symbol, block),
            (Some(symbol), None) => self.symbols.remove(&symbol),
        };
        before != block
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.account.is_some().into()).u64(self.symbols.len() as u64);
        if let Some(block) = &self.account {
            block.feed(hasher);
        }
        for (symbol, block) in &self.symbols {
            block.feed(hasher.bytes(symbol.as_str().as_bytes()));
        }
    }
}
