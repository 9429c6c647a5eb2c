//! Accounting: counts each fill into positions, profits and balances, values positions at the market, and applies the adjustments
//! of operators.
//!
//! `state/orders.rs` calls it whenever an order changes, and `state/trading.rs` for prices and adjustments. Below feature level 5
//! only the counters change. Nothing can fail here.

use std::collections::BTreeSet;

use crate::limits::FEE_ASSETS_MAX;
use crate::orders::fill::{Fill, FillKey};
use crate::orders::order::Order;
use crate::trading::command::Adjustment;
use crate::trading::configuration::Configuration;
use crate::trading::execution::{Execution, ExecutionChange};
use crate::trading::exposure::update_or_remove;
use crate::trading::profit::PositionSums;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, Owner, PositionKey};
use crate::trading::total::Total;
use crate::trading::venue::Instrument;
use crate::{Asset, Decimal, FeatureLevel, Symbol, VenueId, level};

impl Trading {
    /// Counts the difference between two versions of an order, to which `trades` were added.
    pub(crate) fn count_order(
        &mut self,
        before: Option<&Order>,
        after: &Order,
        trades: &[(FillKey, Fill)],
        level: FeatureLevel,
    ) {
        for change in ExecutionChange::between(before, after, trades, level) {
            if level >= level::POSITIONS {
                self.count_profit(&change, level);
                self.count_balances(&change);
            }
            self.counters.count(&self.configuration, &change);
        }
    }

    /// Must run before the counters and the balances have the change.
    fn count_profit(&mut self, change: &ExecutionChange, level: FeatureLevel) {
        let Execution { key, price, .. } = &change.execution;
        let newly_covered = self.covered_after(key, change.bought(), level).minus(self.covered_after(
            key,
            Total::ZERO,
            level,
        ));

        let Self { profits, counters, configuration, .. } = self;
        let instrument = configuration.instrument_of(&key.account, &key.symbol);
        let quantity = counters.position(key);
        let sums = profits.sums.entry(key.clone()).or_insert_with(|| PositionSums::at(*price, quantity));
        sums.price_once(*price);
        let before = instrument.map(|instrument| sums.profit(quantity, instrument));

        // Covered coins are carried at the position's price, so that their sale is neither a profit nor a loss.
        sums.cost = sums.cost.plus(change.cost());
        sums.cost = sums.cost.plus(newly_covered.times(*price)).minus(newly_covered.times(sums.price));
        if let Some((asset, fee)) = change.fee() {
            sums.add_fee(asset, fee);
        }

        let Some((instrument, before)) = instrument.zip(before) else { return };
        let after = sums.profit(quantity.plus(change.bought()), instrument);

        // The assets of a position's fees are limited in number, and so are those that wait for a price. A rebate is left out:
        // the fill does not bound its worth, and it would lower the loss of the day.
        if let Some((asset, fee)) = change.fee()
            && level >= level::RISK_RULES
            && !change.is_rebate()
            && instrument.is_third_asset(asset)
            && (sums.fees.len() < FEE_ASSETS_MAX || sums.fees.contains_key(asset))
        {
            update_or_remove(&mut profits.unpriced_fees, (key.clone(), asset.clone()), |sum| sum.plus(fee));
        }
        profits.add_to_day(key, &instrument.quote, after.minus(before));
    }

    /// Returns the part of a position that is a covered sale by hand, once it has changed by `bought`.
    fn covered_after(&self, key: &PositionKey, bought: Total, level: FeatureLevel) -> Total {
        if key.holder != Holder::ByHand || level < level::RISK_RULES {
            return Total::ZERO;
        }
        self.covered_sale(key, self.quantity(key).plus(bought).negated())
    }

    /// The assets of a symbol outside the desk are unknown, so its trades become findings.
    fn count_balances(&mut self, change: &ExecutionChange) {
        let PositionKey { account, symbol, .. } = &change.execution.key;
        let Some(balances) = self.balances.get_mut(account) else { return };
        let Some(instrument) = self.configuration.instrument_of(account, symbol) else { return };
        for (asset, amount) in change.flows(instrument) {
            balances.change(asset, |it| it.fills = it.fills.plus(amount));
        }
        if let Some((asset, fee)) = change.fee() {
            balances.change(asset, |it| it.fees = it.fees.plus(fee));
        }
    }

    /// Values the positions in a symbol of a venue, each at the market price of its account. One that has none is valued at the
    /// price that `fallback` returns for it.
    pub(crate) fn revalue(
        &mut self,
        (venue, symbol): (&VenueId, &Symbol),
        fallback: impl Fn(&PositionKey) -> Option<Decimal>,
        level: FeatureLevel,
        wall_ms: i64,
    ) {
        let configuration = self.configuration.clone();
        let Some(instrument) = configuration.instrument(venue, symbol) else { return };

        let mut days = Vec::new();
        for account in configuration.accounts().filter(|account| account.venue == *venue) {
            let traded =
                PositionKey::rows_in(&self.counters.positions, &account.id, symbol).map(|(key, _)| key);
            let valued = PositionKey::rows_in(&self.profits.sums, &account.id, symbol).map(|(key, _)| key);
            let keys: BTreeSet<PositionKey> = traded.chain(valued).cloned().collect();
            if keys.is_empty() {
                continue;
            }

            let market = self.market_price(&account.id, symbol, wall_ms);
            for key in keys {
                let Some(price) = market.or_else(|| fallback(&key)) else { continue };
                let change = self.set_price(&key, price, instrument, level);
                days.extend(self.profits.add_to_day(&key, &instrument.quote, change));
            }
        }

        // Only now: the loss of one strategy may be the gain of another on the same account.
        self.profits.keep_lowest(days);
    }

    /// Values a position at a price, and returns the change of its profit.
    fn set_price(
        &mut self,
        key: &PositionKey,
        price: Decimal,
        instrument: &Instrument,
        level: FeatureLevel,
    ) -> Total {
        let quantity = self.counters.position(key);
        let covered = self.covered_after(key, Total::ZERO, level);
        let sums = self.profits.sums.entry(key.clone()).or_insert_with(|| PositionSums::at(price, quantity));
        sums.price_once(price);
        let before = sums.profit(quantity, instrument);

        // The proceeds of covered coins follow the price, which takes their part out of the profit.
        sums.cost = sums.cost.plus(covered.times(sums.price)).minus(covered.times(price));
        sums.price = price;
        sums.profit(quantity, instrument).minus(before)
    }

    /// Moves a quantity to a strategy or to the holdings. The profit of the day stays as it is.
    pub(crate) fn adjust(&mut self, adjustment: &Adjustment, market_price: Option<Decimal>) {
        let Adjustment { account, symbol, from, to, quantity, price } = adjustment.clone();
        let quantity = Total::from(quantity);
        let key = PositionKey { account, symbol, holder: Holder::ByHand };
        let source = from.map(|holder| (key.held_by(holder.into()), quantity.negated()));
        let target = to.map(|strategy| (key.held_by(Holder::Strategy(strategy)), quantity));
        let valued = |(key, _): &(PositionKey, Total)| {
            self.profits.sums.get(key).map(|it| it.price).filter(|it| it.is_positive())
        };
        let market_price = market_price.or_else(|| source.iter().chain(&target).find_map(valued));
        for (key, quantity) in source.into_iter().chain(target) {
            if let Some(cost) = price.or(market_price) {
                let first = PositionSums::at(market_price.unwrap_or(cost), self.counters.position(&key));
                let first = PositionSums { price: market_price.unwrap_or_default(), ..first };
                let sums = self.profits.sums.entry(key.clone()).or_insert(first);
                sums.cost = sums.cost.plus(quantity.times(cost));
            }
            self.counters.adjust(key, quantity);
        }
    }

    /// Returns the fees that a position has paid in an asset.
    pub fn fee(&self, key: &PositionKey, asset: &Asset) -> Total {
        self.profits.sums.get(key).map_or(Total::ZERO, |it| it.fee(asset))
    }

    /// Returns the same for an account or a strategy.
    pub fn fee_of(&self, owner: &Owner, symbol: &Symbol, asset: &Asset) -> Total {
        self.configuration.rows_of(&self.profits.sums, owner, symbol).iter().map(|it| it.fee(asset)).sum()
    }

    /// Returns the quantity of a position after its fees in the base asset.
    pub fn quantity(&self, key: &PositionKey) -> Total {
        self.counters.position(key).minus(self.base_fee(key))
    }

    pub(crate) fn base_fee(&self, key: &PositionKey) -> Total {
        self.base_of(key).map_or(Total::ZERO, |base| self.fee(key, base))
    }

    /// Returns the base asset of a position, also after its symbol or its account has left the desk.
    pub fn base_of(&self, key: &PositionKey) -> Option<&Asset> {
        match self.configuration.instrument_of(&key.account, &key.symbol) {
            Some(instrument) => Some(&instrument.base),
            None => self.profits.former_bases.get(&(key.account.clone(), key.symbol.clone())),
        }
    }

    /// Remembers the base assets of the positions that a new configuration no longer describes. `open` are the positions that
    /// have open orders.
    pub(crate) fn keep_former_bases<'a>(
        &mut self,
        before: &Configuration,
        open: impl Iterator<Item = &'a PositionKey>,
    ) {
        let mut bases = std::mem::take(&mut self.profits.former_bases);
        let mut keep = |PositionKey { account, symbol, .. }: &PositionKey| {
            if let Some(instrument) = before.instrument_of(account, symbol) {
                bases.insert((account.clone(), symbol.clone()), instrument.base.clone());
            }
        };
        self.position_keys().for_each(&mut keep);
        open.for_each(keep);

        bases.retain(|(account, symbol), _| self.configuration.instrument_of(account, symbol).is_none());
        self.profits.former_bases = bases;
    }

    /// Moves the fills that were booked under a wrong name of an asset to the name that a new configuration gives it.
    pub(crate) fn correct_asset_names(&mut self, before: &Configuration) {
        for (account, balances) in &mut self.balances {
            let venues = before.venue_of(account).zip(self.configuration.venue_of(account));
            let Some((old, new)) = venues else { continue };

            for (wrong, right) in new.renamed_assets(old) {
                balances.rename(wrong, right);
            }
        }
    }

    /// Returns the key of each position that was ever traded or adjusted, once.
    pub fn position_keys(&self) -> impl Iterator<Item = &PositionKey> {
        let unvalued = self.counters.positions.keys().filter(|key| !self.profits.sums.contains_key(key));
        self.profits.sums.keys().chain(unvalued)
    }
}
