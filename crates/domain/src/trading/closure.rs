//! Closures: why a gateway account, or one symbol of it, takes no new orders.
//!
//! The elected node logs them (`controller/src/reconciler/opening.rs`), the pre-trade check refuses orders with them, and `tenure
//! status` shows them. No closure holds back a cancel.
//!
//! A fault stops the smallest thing that it concerns:
//!
//! | fault | stops | by |
//! |---|---|---|
//! | an order is unknown, or reports contradict each other | that order | its status and flags |
//! | a symbol differs from the log after a take-over | that symbol | [`ClosureCause::Unread`] |
//! | an unresolved order of an earlier term was not queried yet, or its account has `close_on_unknown` | that symbol, except orders that reduce | [`ClosureCause::UnresolvedOrder`] |
//! | the exchange does not know a symbol, or has halted it | that symbol | [`ClosureCause::UnknownSymbol`], [`ClosureCause::Halted`] |
//! | the account-wide reads of a take-over fail | that account | [`ClosureCause::TakeOver`] |
//! | the exchange rejects order after order for its timestamp | that account, for 5 s | [`ClosureCause::TooLate`] |
//! | the order count is used up | that account | [`ClosureCause::OrderCount`] |
//! | a key is missing, refused, read-only, or of another account | that account | [`ClosureCause::Key`] |
//! | the venue's kind names futures | its gateway accounts | [`ClosureCause::Futures`] |
//! | a balance differs from the log | nothing, or that account by its `on_difference` | [`ClosureCause::Difference`] |
//! | the event stream is refused | nothing | a warning, and polling |
//! | a node has no way to the exchange | that node | a leadership transfer |
//! | the exchange fails, throttles or bans | that exchange | its circuit breaker |

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::Symbol;
use crate::digest::Feed;
use crate::limits::CLOSURE_DETAIL_BYTES_MAX;
use crate::words::words;

/// Closures of one account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Closures {
    pub account: Option<Closure>,
    pub symbols: BTreeMap<Symbol, Closure>,
}

/// Reason why an account or a symbol takes no new orders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closure {
    pub cause: ClosureCause,
    /// Details for people, such as the exchange's answer; at most [`CLOSURE_DETAIL_BYTES_MAX`] bytes.
    detail: Arc<str>,
    /// Exchange's time at which the elected node ends it, in milliseconds since 1970.
    pub until_ms: Option<i64>,
}

/// Kind of fault behind a closure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClosureCause {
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
}

words! {
    ClosureCause {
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
    }
}

impl ClosureCause {
    /// Returns whether an order passes that reduces the position even if every unknown order was filled.
    pub fn allows_reducing(self) -> bool {
        self == Self::UnresolvedOrder
    }

    /// Returns whether it is a pause, which ends at its time or by a reset of the venue's breaker.
    pub fn is_pause(self) -> bool {
        matches!(self, Self::OrderCount | Self::TooLate)
    }

    pub fn meaning(self) -> &'static str {
        match self {
            Self::Unread => "the symbol is not reconciled yet",
            Self::UnresolvedOrder => "an order in the symbol is unresolved since the last leader election",
            Self::UnknownSymbol => "the exchange does not know the symbol",
            Self::Halted => "the exchange has halted the symbol",
            Self::TakeOver => "the account is not reconciled yet",
            Self::OrderCount => "the account has reached its order count at the exchange",
            Self::Key => "the leader has no API key that can trade on the account",
            Self::Futures => "the venue's kind names futures, and the only adapter trades on Spot",
            Self::Difference => "a balance of the account differs from the exchange's",
            Self::TooLate => "the exchange rejects the account's orders for their timestamps",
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
            Self::Futures => "set the account's mode to direct, or correct the kind in the desk file",
            Self::Difference => "see `tenure reconcile findings`, then `tenure reconcile accept`",
            Self::TooLate => "raise the account's window_ms above the round trip; see `tenure venue check`",
        }
    }
}

impl Closure {
    /// Keeps the beginning of a detail that is longer than the limit.
    pub fn new(cause: ClosureCause, detail: &str) -> Self {
        let detail = detail[..detail.floor_char_boundary(CLOSURE_DETAIL_BYTES_MAX)].into();
        Self { cause, detail, until_ms: None }
    }

    #[must_use]
    pub fn until(self, until_ms: Option<i64>) -> Self {
        Self { until_ms, ..self }
    }

    pub fn detail(&self) -> &str {
        &self.detail
    }

    fn feed(&self, feed: &mut Feed) {
        feed.bytes(self.cause.as_str().as_bytes()).bytes(self.detail.as_bytes());
        feed.option(self.until_ms.map(i64::cast_unsigned));
    }
}

impl fmt::Display for Closure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.cause.meaning())?;
        if self.detail.is_empty() { Ok(()) } else { write!(f, " ({})", self.detail) }
    }
}

impl Closures {
    pub fn is_empty(&self) -> bool {
        self.account.is_none() && self.symbols.is_empty()
    }

    /// Sets or removes the closure of a symbol, or without one that of the account. Returns whether it has changed.
    pub fn set(&mut self, symbol: Option<Symbol>, closure: Option<Closure>) -> bool {
        let before = match (symbol, closure.clone()) {
            (None, closure) => std::mem::replace(&mut self.account, closure),
            (Some(symbol), Some(closure)) => self.symbols.insert(symbol, closure),
            (Some(symbol), None) => self.symbols.remove(&symbol),
        };
        before != closure
    }

    pub(crate) fn feed(&self, feed: &mut Feed) {
        feed.u64(self.account.is_some().into()).u64(self.symbols.len() as u64);
        self.account.iter().for_each(|closure| closure.feed(feed));
        for (symbol, closure) in &self.symbols {
            closure.feed(feed.bytes(symbol.as_str().as_bytes()));
        }
    }
}
