//! The sums and the prices of an account now, and their record at the end of each trading day and at a
//! restore.

use std::collections::BTreeMap;

use super::writing::book;
use crate::desk::{DeskMut, DeskView};
use crate::limits::MARKET_PRICE_AGE_MS_MAX;
use crate::trading::Total;
use crate::trading::journal::Movement;
use crate::trading::journal::books::Restore;
use crate::trading::journal::entry::{Closing, Sums};
use crate::{AccountId, Asset, Decimal, Symbol};

/// Records the sums of every account, after a new trading day has begun.
pub(crate) fn close_day(desk: &mut DeskMut<'_>) {
    let venue_ms = desk.trading.configuration.start_of(desk.trading.counters.day);

    // A cluster that was down at the day's end has only prices of another time.
    let delay_ms = desk.clock.wall_ms().unwrap_or(venue_ms).saturating_sub(venue_ms);
    let has_prices = delay_ms <= MARKET_PRICE_AGE_MS_MAX.cast_signed();

    for account in Vec::from_iter(desk.trading.journal.books.keys().cloned()) {
        let sums = present_sums(desk.view(), &account);
        let prices =
            if has_prices { closing_prices(desk.view(), &account, venue_ms) } else { BTreeMap::new() };
        book(desk, &account, Movement::Closing(Closing { venue_ms, sums, prices }));
    }
}

/// Records how far the books of every account had come when a restore or a recovery began a new epoch.
pub(crate) fn note_restore(desk: &mut DeskMut<'_>, wall_ms: i64) {
    for account in Vec::from_iter(desk.trading.journal.books.keys().cloned()) {
        let journal = &mut desk.trading.journal;
        let books = journal.books.get_mut(&account).expect("the books were just listed");
        let restore = Restore { wall_ms, final_ms: books.final_ms, last_number: journal.last_number };
        books.restores.insert(desk.clock.epoch, restore);
    }
}

/// Returns the sums over all entries of an account.
pub fn present_sums(desk: DeskView<'_>, account: &AccountId) -> Sums {
    let Some(books) = desk.trading.journal.books.get(account) else { return Sums::default() };
    Sums {
        balances: expected_balances(desk, account),
        suspense: books.suspense.clone(),
        lots: books.lots.clone(),
    }
}

/// Returns the market prices that a statement needs at this time: those of the symbols that the account has
/// traded, and those that value its fees. An old price is left out, such as that of a backup.
pub fn closing_prices(desk: DeskView<'_>, account: &AccountId, wall_ms: i64) -> BTreeMap<Symbol, Decimal> {
    let trading = desk.trading;
    let Some(venue) = trading.configuration.venue_of(account) else { return BTreeMap::new() };

    let mut symbols = trading.fee_symbols(&venue.id);
    symbols
        .extend(trading.position_keys().filter(|key| key.account == *account).map(|key| key.symbol.clone()));

    let with_price = |symbol: Symbol| {
        let age_ms = trading.account_price(account, &symbol, wall_ms)?.age_ms?;
        let price = trading.market_price(account, &symbol, wall_ms)?;
        (age_ms <= MARKET_PRICE_AGE_MS_MAX).then_some((symbol, price))
    };
    symbols.into_iter().filter_map(with_price).collect()
}

/// Returns the balances that the log expects, without those that are zero.
pub(super) fn expected_balances(desk: DeskView<'_>, account: &AccountId) -> BTreeMap<Asset, Total> {
    let assets = desk.trading.balances.get(account).into_iter().flat_map(|balances| &balances.assets);
    let expected = assets.map(|(asset, balance)| (asset.clone(), balance.expected()));
    expected.filter(|(_, amount)| !amount.is_zero()).collect()
}
