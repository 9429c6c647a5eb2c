//! Records the balances that the leader has read, and books the findings that an operator accepts.
//!
//! A command that names no followed account, or no open finding, changes nothing.

use super::{futures, verification};
use crate::desk::{DeskMut, journal};
use crate::trading::SwitchResult;
use crate::trading::balance::BalanceEntry;
use crate::trading::command::TradingAnswer;
use crate::{AccountId, Audit, Refusal, Serial};

/// Records a fact that the leader has read about the balances of an account. Answers
/// [`TradingAnswer::Stale`] for an entry that is out of order.
pub(crate) fn record_balance(
    desk: &mut DeskMut<'_>,
    account: AccountId,
    entry: BalanceEntry,
) -> TradingAnswer {
    if !desk.trading.configuration.account(&account).is_some_and(|configured| configured.is_followed()) {
        return TradingAnswer::Unknown;
    }

    // The opening balances come first, and only once.
    let has_opened = desk.trading.balances.contains_key(&account);
    let is_opening = matches!(entry, BalanceEntry::Opening { .. });
    if has_opened == is_opening {
        return TradingAnswer::Stale;
    }

    let balances = desk.trading.balances.entry(account.clone()).or_default();
    let new_transfer = match &entry {
        BalanceEntry::Transfer(transfer) => balances.counts(transfer).then(|| transfer.clone()),
        _ => None,
    };
    balances.record(entry, desk.clock.serial);

    if let Some(transfer) = new_transfer {
        journal::book_transfer(desk, &account, transfer);
    }
    TradingAnswer::Switched(SwitchResult::Changed)
}

/// Books the finding with this id on an operator's word. Answers [`TradingAnswer::Unknown`] if none is
/// open. The audit records the amounts, which the command does not contain.
pub(crate) fn accept_finding(
    desk: &mut DeskMut<'_>,
    id: Serial,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    audit.check()?;
    let accepted = accept_balance_finding(desk, id)
        .or_else(|| futures::accept_symbol_finding(desk, id))
        .or_else(|| verification::accept_doubt(desk, id));
    let Some(subject) = accepted else { return Ok(TradingAnswer::Unknown) };

    desk.audit(Audit { subject, ..audit })?;
    Ok(TradingAnswer::Switched(SwitchResult::Changed))
}

/// Books the finding of a balance with an id. Returns the subject for the audit history.
fn accept_balance_finding(desk: &mut DeskMut<'_>, id: Serial) -> Option<String> {
    let (account, (asset, finding)) = desk
        .trading
        .balances
        .iter_mut()
        .find_map(|(account, balances)| Some((account, balances.accept(id)?)))?;

    let expected = finding.difference.expected;
    let actual = finding.difference.actual;
    Some(format!("finding {id}: {asset} of account {account}, expected {expected}, actual {actual}"))
}
