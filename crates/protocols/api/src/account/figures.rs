//! Profit and exposure of accounts and strategies, by quote asset. Amounts in different assets must never be
//! added.
//!
//! The state is locked for a few positions at a time, and other tasks run in between, so that a large desk
//! does not hold up the log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use access::ReadScope;
use consensus::Replica;
use domain::desk::protection::PositionStops;
use domain::limits::MARKET_PRICE_AGE_MS_MAX;
use domain::trading::counters::NotionalKey;
use domain::trading::venue::Instrument;
use domain::trading::{Day, Owner, PositionKey, Total, Trading};
use domain::{Asset, State};
use tokio::task::yield_now;
use wire::v1;

use crate::limits::ROWS_PER_LOCK_MAX;

/// Figures of the symbols with one quote asset. `proto/tenure/v1/overview.proto` describes them.
#[derive(Clone, Default)]
pub(super) struct Figures {
    pub(super) profit_today: Total,
    profit_total: Total,
    pub(super) exposure: Total,
    exposure_without_stop: Total,
    positions: u32,
    unpriced: u32,
    is_outdated: bool,
    fees: BTreeMap<Asset, Total>,
}

pub(super) type ByAsset = BTreeMap<Asset, Figures>;

/// Figures of all accounts and strategies that have traded.
#[derive(Default)]
pub(super) struct DeskFigures {
    pub(super) day: Day,
    by_owner: BTreeMap<Owner, ByAsset>,
}

/// Returns the positions in the caller's scope that were ever traded or have open orders, sorted.
pub(super) async fn position_keys(replica: &Replica, read_scope: &ReadScope) -> Vec<PositionKey> {
    let with_orders: Vec<_> = replica.local().desk().exposures.positions().cloned().collect();

    let mut keys = BTreeSet::from_iter(with_orders);
    keys.extend(keys_of(replica, |trading| trading.figures().position_sums()).await);
    keys.extend(keys_of(replica, |trading| trading.figures().positions()).await);
    keys.into_iter().filter(|key| read_scope.has_account(&key.account)).collect()
}

/// Returns the keys of a table of the state. It reads a few of them under each lock.
async fn keys_of<K: Ord + Clone, V>(replica: &Replica, table: fn(&Trading) -> &BTreeMap<K, V>) -> Vec<K> {
    let mut keys: Vec<K> = Vec::new();
    loop {
        let after = keys.last().cloned().map_or(Bound::Unbounded, Bound::Excluded);
        let count_before = keys.len();
        {
            let state = replica.local();
            let rest = table(state.trading()).range((after, Bound::Unbounded));
            keys.extend(rest.take(ROWS_PER_LOCK_MAX).map(|(key, _)| key.clone()));
        }

        // Fewer keys than the limit mean that the table has ended.
        if keys.len() - count_before < ROWS_PER_LOCK_MAX {
            return keys;
        }
        yield_now().await;
    }
}

/// Calls `visit` for each item with the locked state. After a few items it unlocks the state and yields.
pub(super) async fn visit_all<T>(replica: &Replica, items: &[T], mut visit: impl FnMut(&State, &T)) {
    for part in items.chunks(ROWS_PER_LOCK_MAX) {
        {
            let state = replica.local();
            for item in part {
                visit(&state, item);
            }
        }
        yield_now().await;
    }
}

impl DeskFigures {
    /// Reads the figures of sorted positions.
    pub(super) async fn read(replica: &Replica, keys: &[PositionKey]) -> Self {
        let mut figures = Self::default();

        // Keys that differ only in their holder are one position of the account. LONG and SHORT are two
        // positions, which must not offset each other.
        let is_same_position =
            |one: &PositionKey, next: &PositionKey| one.held_by(next.holder.clone()) == *next;
        let symbols = Vec::from_iter(keys.chunk_by(is_same_position));
        visit_all(replica, &symbols, |state, holders| figures.add_symbol(state, holders)).await;

        // One lock covers the day and its profits, so that they belong together at midnight too.
        let mut day_keys = keys_of(replica, |trading| trading.figures().day_profits()).await;
        // The row without a symbol is an owner's sum over all symbols.
        day_keys.retain(|key| key.limit.symbol.is_none());
        figures.add_today(replica.local().trading(), day_keys);
        figures
    }

    /// Removes and returns the figures of an owner.
    pub(super) fn take(&mut self, owner: &Owner) -> ByAsset {
        self.by_owner.remove(owner).unwrap_or_default()
    }

    /// Adds the positions on one side of one symbol of one account: together to the account, and each to its
    /// strategy.
    fn add_symbol(&mut self, state: &State, holders: &[PositionKey]) {
        let PositionKey { account, symbol, .. } = &holders[0];
        let Some(instrument) = state.trading().configuration.instrument_of(account, symbol) else { return };

        self.of(Owner::Account(account.clone()), &instrument.quote).add_position(state, holders, instrument);
        for key in holders {
            if let Some(strategy) = key.holder.strategy() {
                let figures = self.of(Owner::Strategy(strategy.clone()), &instrument.quote);
                figures.add_position(state, std::slice::from_ref(key), instrument);
            }
        }
    }

    /// Sets the trading day, and today's profit for each of the keys.
    fn add_today(&mut self, trading: &Trading, keys: Vec<NotionalKey>) {
        self.day = trading.figures().day();
        for key in keys {
            let Some(profit) = trading.figures().day_profits().get(&key) else { continue };
            self.of(key.limit.owner, &key.quote).profit_today = profit.now;
        }
    }

    fn of(&mut self, owner: Owner, quote: &Asset) -> &mut Figures {
        self.by_owner.entry(owner).or_default().entry(quote.clone()).or_default()
    }
}

impl Figures {
    /// Returns whether every open position is valued at a recent market price.
    pub(super) fn is_current(&self) -> bool {
        self.unpriced == 0 && !self.is_outdated
    }

    /// Adds the holders of one position of an account. Their quantities offset each other, as they do at the
    /// exchange.
    fn add_position(&mut self, state: &State, holders: &[PositionKey], instrument: &Instrument) {
        let trading = state.trading();
        let mut quantity = Total::ZERO;
        let mut value = Total::ZERO;
        let mut value_without_stop = Total::ZERO;
        let mut lacks_price = false;

        for key in holders {
            let held = trading.quantity(key);
            quantity = quantity.plus(held);

            let sums = trading.figures().position_sums().get(key);
            if let Some(sums) = sums {
                self.add_fees(&sums.fees);
            }

            // Without a price a quantity has neither value nor profit.
            let Some(sums) = sums.filter(|sums| sums.price.is_positive()) else {
                lacks_price |= !held.is_zero();
                continue;
            };

            let profit = sums.profit(trading.figures().position(key), instrument);
            self.profit_total = self.profit_total.plus(profit);
            value = value.plus(held.times(sums.price).times(instrument.contract_size));

            let uncovered = uncovered_quantity(state, key).min(held.absolute());
            value_without_stop =
                value_without_stop.plus(uncovered.times(sums.price).times(instrument.contract_size));
        }

        let absolute_value = value.max(value.negated());
        self.exposure = self.exposure.plus(absolute_value);
        self.exposure_without_stop = self.exposure_without_stop.plus(value_without_stop.min(absolute_value));
        self.positions += u32::from(lacks_price || !quantity.is_zero());
        self.unpriced += u32::from(lacks_price);

        // The leader keeps no price current for a closed position, of which only the fees in its base asset
        // remain.
        let is_open = holders.iter().any(|key| !trading.figures().position(key).is_zero());
        self.is_outdated |= is_open && !has_current_price(state, &holders[0]);
    }

    /// Adds the figures of another account in the same asset.
    pub(super) fn add(&mut self, other: &Self) {
        let Self {
            profit_today,
            profit_total,
            exposure,
            exposure_without_stop,
            positions,
            unpriced,
            is_outdated,
            fees,
        } = other;
        self.profit_today = self.profit_today.plus(*profit_today);
        self.profit_total = self.profit_total.plus(*profit_total);
        self.exposure = self.exposure.plus(*exposure);
        self.exposure_without_stop = self.exposure_without_stop.plus(*exposure_without_stop);
        self.positions += positions;
        self.unpriced += unpriced;
        self.is_outdated |= is_outdated;
        self.add_fees(fees);
    }

    fn add_fees(&mut self, fees: &BTreeMap<Asset, Total>) {
        for (asset, fee) in fees {
            let sum = self.fees.entry(asset.clone()).or_default();
            *sum = sum.plus(*fee);
        }
    }
}

/// Returns the part of a position that no confirmed stop would close. Dust cannot have a stop, so it does not
/// count.
fn uncovered_quantity(state: &State, key: &PositionKey) -> Total {
    let uncovered = PositionStops::of(state.desk(), key).cover().uncovered;
    if state.desk().is_dust(key, uncovered) { Total::ZERO } else { uncovered }
}

fn has_current_price(state: &State, key: &PositionKey) -> bool {
    let price = state.trading().account_price(&key.account, &key.symbol, state.wall_ms().unwrap_or_default());
    price.and_then(|price| price.age_ms).is_some_and(|age_ms| age_ms <= MARKET_PRICE_AGE_MS_MAX)
}

pub(super) fn to_wire(by_asset: ByAsset) -> Vec<v1::Figures> {
    let row = |(asset, figures): (Asset, Figures)| {
        let Figures {
            profit_today,
            profit_total,
            exposure,
            exposure_without_stop,
            positions,
            unpriced,
            is_outdated,
            fees,
        } = figures;

        // A sum that lacks a position is not shown.
        let known = |amount: Total| (unpriced == 0).then(|| amount.to_string());
        v1::Figures {
            asset: asset.to_string(),
            profit_today: known(profit_today),
            profit_total: known(profit_total),
            exposure: known(exposure),
            exposure_without_stop: known(exposure_without_stop),
            positions,
            unpriced,
            outdated: is_outdated,
            fees: fees.iter().map(|(asset, fee)| (asset.to_string(), fee.to_string())).collect(),
        }
    };
    by_asset.into_iter().map(row).collect()
}
