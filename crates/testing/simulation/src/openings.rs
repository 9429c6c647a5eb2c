//! Watches which symbols of the gateway account take orders. `run` shows it every running node between two
//! steps.
//!
//! It records the first opening of each symbol in each term for the judge, and reports whether anything is
//! still closed that must be open.

use std::collections::BTreeMap;

use consensus::{Replica, Role};
use domain::Symbol;
use domain::desk::status::{self, GatewayAccount};
use domain::orders::order::{Order, TermAndTime};
use domain::orders::status::is_unresolved;
use domain::trading::block::BlockCause;
use rust_decimal::Decimal;

use crate::judge::orders::record::Opening;
use crate::plan::{LastingFault, Trading};

pub(crate) struct Openings {
    symbols: Vec<Symbol>,
    lasting: Option<LastingFault>,
    closes_on_unknown: bool,
    /// For each term, the last time at which no node led in it yet.
    before_term_ms: BTreeMap<u64, i64>,
    opened: BTreeMap<(u64, Symbol), Opening>,
    /// The account as the leader of the newest term last had it.
    latest: Option<GatewayAccount>,
}

impl Openings {
    pub(crate) fn new(plan: &Trading) -> Self {
        let symbols = crate::exchange::symbols(&plan.exchange);
        Self {
            symbols: symbols.iter().map(|symbol| symbol.name.parse().expect("the name is valid")).collect(),
            lasting: plan.exchange.lasting,
            closes_on_unknown: plan.closes_on_unknown,
            before_term_ms: BTreeMap::new(),
            opened: BTreeMap::new(),
            latest: None,
        }
    }

    /// Observes a node. All nodes were last observed at `previous_ms` or later. Only the leader of the newest
    /// term counts.
    pub(crate) fn observe(&mut self, replica: &Replica, previous_ms: i64) {
        let status = replica.status();
        let is_deposed = self.before_term_ms.last_key_value().is_some_and(|(term, _)| status.term < *term);
        if status.role != Role::Leader || is_deposed {
            return;
        }

        let term = status.term;
        let state = replica.local();
        let before_term_ms = *self.before_term_ms.entry(term).or_insert(previous_ms);
        let present = TermAndTime { term, now: state.now() };
        self.latest = status::gateway_accounts(state.desk(), present).pop();

        // A symbol is open once its account is reconciled and it has no block. Only its first opening in a
        // term is kept.
        let Some(account) = self.latest.as_ref().filter(|account| account.is_reconciled) else { return };
        for symbol in self.symbols.iter().filter(|symbol| !account.blocks.symbols.contains_key(*symbol)) {
            self.opened.entry((term, symbol.clone())).or_insert_with(|| {
                let earlier = state.orders().iter().filter(|order| {
                    let is_earlier =
                        order.authorization.is_some_and(|authorization| authorization.term < term);
                    is_earlier && *order.account() == account.id && order.symbol() == symbol
                });
                // An order that the log has not closed counts at its worst, so only `close_on_unknown` waits
                // for it.
                let awaited = earlier.filter(|order| self.closes_on_unknown || is_complete(order, present));
                let traded = awaited.map(|order| (order.id.0.0, traded(order, present))).collect();
                Opening { term, symbol: symbol.to_string(), before_term_ms, traded }
            });
        }
    }

    /// Returns a block that no lasting fault explains.
    pub(crate) fn unexplained_block(&self) -> Option<String> {
        let Some(account) = self.latest.as_ref().filter(|account| account.is_reconciled) else {
            return Some(format!("the gateway account is closed: {:?}", self.latest));
        };

        // A lasting fault explains only its own kind of block on its own symbol. An unresolved order may
        // close a symbol only with `close_on_unknown`.
        let is_explained = |symbol: &Symbol, cause| {
            symbol.as_str() == LastingFault::SYMBOL
                && self.lasting.map(cause_of) == Some(cause)
                && (self.closes_on_unknown || cause != BlockCause::UnresolvedOrder)
        };
        let (symbol, block) =
            account.blocks.symbols.iter().find(|(symbol, block)| !is_explained(symbol, block.cause))?;
        Some(format!("{symbol} is closed: {block}; the lasting fault is {:?}", self.lasting))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Opening> {
        self.opened.values().cloned()
    }
}

/// Returns the sum of an order's logged fills; `None` if the log does not show whether the exchange has the
/// order.
fn traded(order: &Order, present: TermAndTime) -> Option<Decimal> {
    let is_known = order.venue.is_alive() || order.status(present).is_terminal();
    is_known.then(|| order.venue.fills.traded().to_string().parse().expect("a quantity is a decimal"))
}

/// Returns whether the log claims to have the end of an order and all of its fills.
fn is_complete(order: &Order, present: TermAndTime) -> bool {
    order.status(present).is_terminal() && !is_unresolved(order, &order.venue, present)
}

fn cause_of(fault: LastingFault) -> BlockCause {
    match fault {
        LastingFault::Halted => BlockCause::Halted,
        LastingFault::Delisted => BlockCause::UnknownSymbol,
        LastingFault::Wiped => BlockCause::UnresolvedOrder,
    }
}
