//! The sums and the prices of an account now, and their record at the end of each trading day.

use std::collections::BTreeMap;

use super::writing::book;
use crate::desk::{DeskMut, DeskView};
use crate::limits::MARKET_PRICE_AGE_MS_MAX;
use crate::trading::Total;
use crate::trading::journal::Movement;
use crate::trading::journal::entry::{Closing, Sums};
use crate::{AccountId, Asset, Decimal, Symbol};

/// Records the sums of every account, after a new trading day has begun.
pub(crate) fn close_day(desk: &mut DeskMut<'_>) {
    let venue_ms = desk.trading.configuration.start_of(desk.trading.counters.day);
    for account in Vec::from_iter(desk.trading.journal.books.keys().cloned()) {
        let sums = present_sums(desk.view(), &account);
        let prices = closing_prices(desk.view(), &account, venue_ms);
        book(desk, &account, Movement::Closing(Closing { venue_ms, sums, prices }));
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
