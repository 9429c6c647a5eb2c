//! Positions, profit and use of limits of each account, in a number of series that does not grow with its symbols.
//!
//! The state is locked for a few symbols at a time, so that a large desk does not hold up the log.

use std::collections::BTreeMap;

use access::Sight;
use consensus::Replica;
use domain::orders::reason::Limit;
use domain::trading::Total;
use domain::trading::position::Position;
use domain::{AccountId, Asset, Symbol};

/// Maximum number of positions of an account that have a series of their own: those of the greatest value.
const POSITION_SERIES_MAX: usize = 100;

/// Maximum number of symbols that are read under one lock.
const SYMBOLS_PER_LOCK_MAX: usize = 100;

#[derive(Default)]
pub(super) struct AccountFigures {
    /// Open positions: symbol, quantity, and value in the quote asset.
    open: Vec<(Symbol, f64, f64)>,
    pub(super) profit: BTreeMap<Asset, f64>,
    /// The greatest used share of each kind of limit.
    pub(super) limits: BTreeMap<Limit, f64>,
}

/// Returns the figures of each account of the desk that is in sight.
pub(super) fn read(replica: &Replica, sight: &Sight) -> BTreeMap<AccountId, AccountFigures> {
    let (mut figures, mut symbols): (BTreeMap<_, AccountFigures>, Vec<_>) = {
        let state = replica.local();
        let accounts = state.trading().configuration.accounts().filter(|it| sight.has_account(&it.id));
        (
            accounts.map(|it| (it.id.clone(), Default::default())).collect(),
            Vec::from_iter(state.desk().traded_symbols()),
        )
    };
    symbols.retain(|(account, _)| figures.contains_key(account));
    for part in symbols.chunks(SYMBOLS_PER_LOCK_MAX) {
        let state = replica.local();
        let is_wanted = |account: &_, symbol: &_| {
            part.binary_search_by(|it| (&it.0, &it.1).cmp(&(account, symbol))).is_ok()
        };
        for position in state.desk().positions(is_wanted) {
            let instrument = state.trading().configuration.instrument_of(&position.account, &position.symbol);
            figures
                .entry(position.account.clone())
                .or_default()
                .add(position, instrument.map(|it| &it.quote));
        }
    }
    for account in figures.values_mut() {
        account.open.sort_by(|a, b| b.2.total_cmp(&a.2));
    }
    figures
}

impl AccountFigures {
    pub(super) fn open_count(&self) -> u64 {
        self.open.len() as u64
    }

    pub(super) fn largest(&self) -> impl Iterator<Item = (&Symbol, f64)> {
        self.open.iter().take(POSITION_SERIES_MAX).map(|(symbol, quantity, _)| (symbol, *quantity))
    }

    fn add(&mut self, position: Position, quote: Option<&Asset>) {
        for usage in &position.limits {
            let share = float(usage.used) / float(usage.allowed.into());
            let greatest = self.limits.entry(usage.limit).or_default();
            // A limit of zero is used up by anything.
            *greatest = greatest.max(if share.is_infinite() { share.signum() } else { share });
        }
        // The row of the whole account contains those of its strategies.
        if position.strategy.is_some() {
            return;
        }
        if let Some((value, quote)) = position.value.zip(quote) {
            *self.profit.entry(quote.clone()).or_default() += float(value.profit);
        }
        if !position.quantity.is_zero() {
            let (quantity, price) =
                (float(position.quantity), position.value.map_or(0.0, |it| float(it.price.into())));
            self.open.push((position.symbol, quantity, (quantity * price).abs()));
        }
    }
}

fn float(amount: Total) -> f64 {
    amount.to_string().parse().unwrap_or_default()
}
