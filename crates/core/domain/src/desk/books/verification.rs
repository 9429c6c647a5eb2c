//! Applies the results of the verification: its progress, its corrections and its doubts.
//!
//! A correction counts like a fill or a payment of the fast path, but it belongs to no order. A command that
//! names no account with books changes nothing.

use std::collections::BTreeSet;

use super::{assignment, prices};
use crate::desk::{DeskMut, DeskView, journal, order_store};
use crate::trading::command::TradingAnswer;
use crate::trading::day_loss::count_in_its_day;
use crate::trading::journal::comparison::Period;
use crate::trading::journal::progress::{Compared, Delay, Doubt, Progress};
use crate::trading::journal::{Books, JournalAction, List, Payment, Trade, Verified};
use crate::trading::{SwitchResult, Total, Trading};
use crate::{AccountId, Audit, Refusal, Serial};

const CHANGED: TradingAnswer = TradingAnswer::Switched(SwitchResult::Changed);

/// Applies a command on the journal of an account.
pub(crate) fn apply_journal(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    action: JournalAction,
) -> Result<TradingAnswer, Refusal> {
    if !desk.trading.journal.books.contains_key(account) {
        return Ok(TradingAnswer::Unknown);
    }

    Ok(match action {
        JournalAction::Compared { compared, ends_run } => {
            record_comparison(desk, account, compared, ends_run)
        }
        JournalAction::Begin { from_ms } => begin_lists(desk, account, from_ms),
        JournalAction::Verified(verified) => record_verified(desk, account, *verified),
        JournalAction::Run { from_ms, audit } => request_run(desk, account, from_ms, *audit)?,
        JournalAction::Assign { assignment, audit } => assignment::assign(desk, account, assignment, *audit)?,
    })
}

/// Returns the lists of an account whose verification has not begun.
pub fn lists_to_begin(desk: DeskView<'_>, account: &AccountId) -> Vec<List> {
    let configuration = &desk.trading.configuration;
    let Some((books, venue)) = desk.trading.journal.books.get(account).zip(configuration.venue_of(account))
    else {
        return Vec::new();
    };

    let lists = venue.symbols.keys().cloned().map(List::Trades).chain([List::Wallet]);
    lists.filter(|list| !books.lists.contains_key(list)).collect()
}

/// Begins the verification of each list that has none.
pub(crate) fn begin_lists(desk: &mut DeskMut<'_>, account: &AccountId, from_ms: i64) -> TradingAnswer {
    for list in lists_to_begin(desk.view(), account) {
        let books = books_of(desk, account);
        books.lists.insert(list, Progress::beginning_at(from_ms, books.run.is_some()));
    }
    CHANGED
}

/// Ends the verification of the symbols that the desk no longer has. Their trades get no entries, so one that
/// returns must begin anew.
pub(crate) fn drop_removed_lists(desk: &mut DeskMut<'_>) {
    let Trading { journal, configuration, .. } = &mut **desk.trading;
    for (account, books) in &mut journal.books {
        books.lists.retain(|list, _| match list {
            List::Trades(symbol) => configuration.instrument_of(account, symbol).is_some(),
            List::Wallet => true,
        });
    }
}

/// Ends the doubt with an id on an operator's word, and leaves the entries as they are. Returns the subject
/// for the audit history.
pub(super) fn accept_doubt(desk: &mut DeskMut<'_>, id: Serial) -> Option<String> {
    for (account, books) in &mut desk.trading.journal.books {
        for (list, progress) in &mut books.lists {
            if let Some(doubt @ Doubt { from_ms, to_ms, .. }) = progress.doubt.filter(|doubt| doubt.id == id)
            {
                progress.accept(doubt);
                return Some(format!(
                    "finding {id} of account {account}: {list} from {from_ms} to {to_ms} ms"
                ));
            }
        }
    }
    None
}

fn record_comparison(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    compared: Compared,
    ends_run: Option<Serial>,
) -> TradingAnswer {
    let books = books_of(desk, account);
    books.compared = Some(compared);
    books.run = books.run.filter(|run| Some(*run) != ends_run);
    advance_final(desk, account);
    CHANGED
}

fn request_run(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    from_ms: Option<i64>,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    desk.audit(audit)?;

    let id = desk.clock.serial;
    let books = books_of(desk, account);
    books.run = Some(id);
    for progress in books.lists.values_mut() {
        progress.is_requested = true;
        progress.rewind(from_ms.unwrap_or(i64::MAX));
    }
    Ok(CHANGED)
}

/// Books the corrections of a period, or without any records its progress. Answers [`TradingAnswer::Stale`]
/// if they were computed from entries that have changed since.
fn record_verified(desk: &mut DeskMut<'_>, account: &AccountId, verified: Verified) -> TradingAnswer {
    if !books_of(desk, account).lists.contains_key(&verified.list) || !is_of_list(account, &verified) {
        return TradingAnswer::Unknown;
    }
    if journal::has_changed_since(desk, account, &verified.list, verified.read_at, verified.to_ms) {
        return TradingAnswer::Stale;
    }

    let Verified { list, from_ms, to_ms, trades, payments, event_only, doubt, run, .. } = verified;
    if !trades.is_empty() || !payments.is_empty() {
        book_corrections(desk, account, trades, payments);
        return CHANGED;
    }

    let serial = desk.clock.serial;
    let configuration = desk.trading.configuration.clone();
    let books = books_of(desk, account);
    if list == List::Wallet {
        books.event_only = event_only;
    }

    let progress = books.lists.get_mut(&list).expect("the list was just read");
    let waiting_ms = progress.waiting_ms;

    // A late entry can have opened an earlier time again, and a period after a gap verifies nothing. The
    // comparison has also judged the rows of a while before its period.
    let period = Period { begun_ms: progress.from_ms, from_ms, to_ms };
    if period.proven().start <= progress.to_ms {
        progress.advance(to_ms);
    }
    let proven = period.proven();
    progress.review_doubt(proven.start, proven.end, doubt.map(|doubt| Doubt { id: serial, ..doubt }));
    if run.is_some() && run == books.run && progress.to_ms >= to_ms {
        progress.is_requested = false;
    }

    // The last comparison gives the present time, which can be long after the period.
    if let Some(from_ms) = waiting_ms.filter(|waiting_ms| *waiting_ms < progress.to_ms) {
        let now_ms = books.compared.as_ref().map_or(to_ms, |compared| compared.venue_ms.max(to_ms));
        books.note_delay(configuration.day_at(now_ms), Delay { from_ms, to_ms: now_ms });
    }

    advance_final(desk, account);
    CHANGED
}

/// Makes the verified time final, as far as the totals have agreed after it. A trade outside the desk's
/// symbols or a reward is on no list, and only they show that it is missing.
fn advance_final(desk: &mut DeskMut<'_>, account: &AccountId) {
    let has_findings = desk.trading.balances.get(account).is_some_and(|it| !it.findings.is_empty());
    let books = books_of(desk, account);
    let is_settled = |it: &&Compared| it.pending_assets.is_empty() && it.pending_symbols.is_empty();

    if let Some(compared) = books.compared.as_ref().filter(is_settled).filter(|_| !has_findings) {
        books.final_ms = books.final_ms.max(books.verified_ms().unwrap_or_default().min(compared.venue_ms));
    }
}

/// Returns whether every correction belongs to the list that the command names.
fn is_of_list(account: &AccountId, Verified { list, trades, payments, .. }: &Verified) -> bool {
    match list {
        List::Wallet => trades.is_empty(),
        List::Trades(symbol) => {
            let is_in_symbol =
                |trade: &Trade| (&trade.position().account, &trade.position().symbol) == (account, symbol);
            payments.is_empty() && trades.iter().all(is_in_symbol)
        }
    }
}

fn book_corrections(desk: &mut DeskMut<'_>, account: &AccountId, trades: Vec<Trade>, payments: Vec<Payment>) {
    let has_reversal =
        trades.iter().any(|it| it.change.is_undone) || payments.iter().any(|it| it.is_reversal);
    let positions = BTreeSet::from_iter(trades.iter().map(|trade| trade.position().clone()));
    let day_before = desk.trading.profits.today.clone();
    let level = desk.clock.level;

    for trade in &trades {
        count_in_its_day(desk.trading, trade.venue_ms, |trading| {
            trading.count_execution(&trade.change, level)
        });
    }
    journal::book_trades(desk, trades);

    for payment in payments {
        let position = desk.trading.position_paying(account, &payment.income);
        count_in_its_day(desk.trading, payment.income.venue_ms, |trading| {
            trading.count_payment(account, &payment)
        });
        journal::book_payment(desk, account, payment, position);
    }

    // A loss that a reversal has taken back never was, so it leaves the low of the day too.
    for (key, day) in &mut desk.trading.profits.today {
        let before = day_before.get(key).copied().unwrap_or_default();
        let refund = if has_reversal { day.now.minus(before.now).max(Total::ZERO) } else { Total::ZERO };
        day.lowest = before.lowest.plus(refund).min(day.now).min(Total::ZERO);
    }

    for position in &positions {
        prices::revalue_after_late_trades(desk, position);
        order_store::follow_position(desk, position);
    }
}

fn books_of<'a>(desk: &'a mut DeskMut<'_>, account: &AccountId) -> &'a mut Books {
    desk.trading.journal.books.get_mut(account).expect("the account has books")
}
