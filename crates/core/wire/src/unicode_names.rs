//! Finds symbols and assets beyond ASCII in commands that exist in formats before 5, whose readers cannot
//! decode such a name.
//!
//! The result decides the format of an entry.

use domain::orders::command::OrderAction;
use domain::trading::command::TradingAction;
use domain::trading::scope::Subject;
use domain::trading::{Draft, LedgerEntry};
use domain::{Action, Symbol};

/// Returns whether the action names a symbol or an asset beyond ASCII, and so needs at least format 5. It
/// does not look into a transaction, nor into commands that need that format anyway.
pub(crate) fn has_unicode_name(action: &Action) -> bool {
    match action {
        Action::Order(order) => !is_order_ascii(order),
        Action::Trading(trading) => !is_trading_ascii(trading),
        _ => false,
    }
}

fn is_order_ascii(action: &OrderAction) -> bool {
    match action {
        OrderAction::Report(report) => report.has_ascii_names(),
        _ => action.submit().is_none_or(|submit| submit.intent.symbol.is_ascii()),
    }
}

fn is_trading_ascii(action: &TradingAction) -> bool {
    match action {
        TradingAction::Configure { draft, .. } => is_draft_ascii(draft),
        TradingAction::SetKillSwitch { subject: Subject::Symbol(symbol), .. }
        | TradingAction::SetMode { subject: Subject::Symbol(symbol), .. }
        | TradingAction::RecordLedger { entry: LedgerEntry::ReadTo { symbol, .. }, .. }
        | TradingAction::RecordPrice { symbol, .. } => symbol.is_ascii(),
        _ => true,
    }
}

/// Returns whether all symbols and assets of a desk configuration are ASCII: in its instruments, its limits,
/// and the symbols of its strategies.
fn is_draft_ascii(Draft { venues, accounts, strategies, .. }: &Draft) -> bool {
    let mut instruments = venues.iter().flat_map(|venue| &venue.symbols);
    let of_accounts = accounts.iter().flat_map(|account| account.symbol_limits.keys());
    let of_strategies =
        strategies.iter().flat_map(|strategy| strategy.symbols.iter().chain(strategy.symbol_limits.keys()));

    let are_instruments_ascii = instruments.all(|(symbol, instrument)| {
        symbol.is_ascii() && instrument.base.is_ascii() && instrument.quote.is_ascii()
    });
    are_instruments_ascii && of_accounts.chain(of_strategies).all(Symbol::is_ascii)
}
