//! Opens and closes accounts and symbols, as the leader reconciles them. Only the leader of the present term
//! can, because a former one does not know what has been sent since.

use crate::desk::{DeskMut, kill_switch};
use crate::trading::command::TradingAnswer;
use crate::trading::{SwitchResult, Trading, TradingBlock};
use crate::{AccountId, Symbol};

/// Opens an account that the leader of `term` has reconciled.
pub(crate) fn record_reconciled(desk: &mut DeskMut<'_>, account: &AccountId, term: u64) -> TradingAnswer {
    if desk.trading.configuration.account(account).is_none() {
        return TradingAnswer::Unknown;
    }
    if term != desk.at.term {
        return TradingAnswer::Switched(SwitchResult::Unchanged);
    }

    desk.trading.reconciled.record(account.clone(), term);
    kill_switch::follow_recovery(desk, account);
    TradingAnswer::Switched(SwitchResult::Changed)
}

/// Sets or lifts the block of a symbol, or without one of the whole account.
pub(crate) fn set_block(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    symbol: Option<Symbol>,
    block: Option<TradingBlock>,
    term: u64,
) -> TradingAnswer {
    if term != desk.at.term {
        return TradingAnswer::Stale;
    }

    let Trading { reconciled, configuration, .. } = &mut **desk.trading;
    let is_changed = reconciled.set_block(configuration, (account.clone(), symbol), block);
    kill_switch::follow_recovery(desk, account);
    match is_changed {
        Some(true) => TradingAnswer::Switched(SwitchResult::Changed),
        Some(false) => TradingAnswer::Switched(SwitchResult::Unchanged),
        // The desk has no such gateway account or symbol.
        None => TradingAnswer::Unknown,
    }
}
