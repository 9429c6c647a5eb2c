//! Numbers the entries of a command, and appends them to the history.

use crate::desk::DeskMut;
use crate::limits::TRADE_TIME_SKEW_MS_MAX;
use crate::trading::configuration::Day;
use crate::trading::exposure::update_or_remove;
use crate::trading::journal::lot::Lot;
use crate::trading::journal::row::Unit;
use crate::trading::journal::{Entry, Kind, List, Movement};
use crate::{AccountId, HistoryEvent, Serial};

/// Books a movement on an account that has books. The caller changes its positions and balances.
pub(crate) fn book(desk: &mut DeskMut<'_>, account: &AccountId, movement: Movement) {
    let journal = &mut desk.trading.journal;
    let Some(books) = journal.books.get_mut(account) else { return };

    // An entry without a row takes a number too, so that the numbers order all entries.
    let number = journal.last_number + 1;
    journal.last_number += movement.rows().count().max(1) as u64;

    if let Some((position, effect)) = movement.effect() {
        update_or_remove(&mut books.lots, position.clone(), |lot: Lot| lot.plus(effect));
    }
    for row in movement.rows().filter(|row| row.kind == Kind::Suspense) {
        if let Unit::Asset(asset) = row.unit {
            update_or_remove(&mut books.suspense, asset.clone(), |sum| sum.plus(row.amount));
        }
    }
    if let Some(progress) = movement.list().and_then(|list| books.lists.get_mut(&list)) {
        progress.note_entry(movement.at_ms());
    }

    let booked_ms = desk.clock.wall_ms().unwrap_or(movement.at_ms());
    let entry = Entry { number, account: account.clone(), booked_ms, final_ms: books.final_ms, movement };
    desk.entries.push(entry);
}

/// Appends the entries of the running command to the history. Must be its last step, because it can take a
/// serial.
pub(crate) fn write_entries(desk: &mut DeskMut<'_>) {
    if desk.entries.is_empty() {
        return;
    }

    let entries = std::mem::take(&mut desk.entries);
    let open_file = desk.trail.history().sealed_count() + 1;
    for entry in &entries {
        let day = day_of_span(desk, entry);
        desk.trading.journal.spans.add(day, open_file, entry.at_ms());
    }

    // Each record has a serial of its own, and an operator's command has an audit record already.
    if desk.trail.history().last_serial() >= desk.clock.serial {
        desk.clock.next_serial();
    }
    desk.trail.append(desk.clock, desk.at.term, HistoryEvent::Journal(entries.into()));
}

/// Returns whether a list may have got an entry before or near `to_ms` since its journal was read.
pub(crate) fn has_changed_since(
    desk: &DeskMut<'_>,
    account: &AccountId,
    list: &List,
    read_at: Serial,
    to_ms: i64,
) -> bool {
    // The records of a sealed file are no longer at hand.
    let history = desk.trail.history();
    if history.sealed().last().is_some_and(|file| file.last > read_at) {
        return true;
    }

    let until_ms = to_ms.saturating_add(TRADE_TIME_SKEW_MS_MAX);
    let mut newer = history.tail().iter().rev().take_while(|record| record.serial > read_at);
    newer.any(|record| {
        let HistoryEvent::Journal(entries) = &record.event else { return false };
        entries.iter().any(|entry| {
            entry.account == *account
                && entry.at_ms() < until_ms
                && entry.movement.list().as_ref() == Some(list)
        })
    })
}

/// Returns the day under which the time of an entry is kept. A bot can report any time, so it is a day since
/// the opening of the books, or else the spans would have no limit.
fn day_of_span(desk: &DeskMut<'_>, entry: &Entry) -> Day {
    let trading = &desk.trading;
    let opened_ms =
        trading.journal.books.get(&entry.account).map_or(entry.booked_ms, |books| books.opened_ms);

    let day = trading.configuration.day_at(entry.at_ms().max(opened_ms));
    day.min(Day(trading.counters.day.0.saturating_add(1)))
}
