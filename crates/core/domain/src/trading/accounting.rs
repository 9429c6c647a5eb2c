//! Accounting: counts each fill into positions, profits and balances, values positions at the market, and
//! applies the adjustments of operators.
//!
//! A position belongs to one holder in one symbol of an account: a strategy, the trades by hand, or the
//! restored orders. Its quantity is in the counters; its cost, fees and price are its [`PositionSums`]. A
//! sale by hand is *covered* as far as the holdings had the coins, and then neither gains nor loses with the
//! market.
//!
//! A fill must never count twice, and an adjustment must never change a balance or the profit of the day.
//! Below feature level 5 a fill changes only the counters.
//!
//! A *third asset* is neither the base nor the quote asset of a symbol.

use crate::limits::FEE_ASSETS_MAX;
use crate::orders::intent::PositionSide;
use crate::trading::command::Adjustment;
use crate::trading::configuration::Configuration;
use crate::trading::counters::NotionalKey;
use crate::trading::execution::{Execution, ExecutionChange};
use crate::trading::exposure::update_or_remove;
use crate::trading::profit::PositionSums;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, Owner, PositionKey};
use crate::trading::total::Total;
use crate::trading::venue::{Instrument, Market};
use crate::{AccountId, Asset, Decimal, FeatureLevel, Symbol, VenueId, level};

impl Trading {
    /// Counts an execution, or takes it back.
    pub(crate) fn count_execution(&mut self, change: &ExecutionChange, level: FeatureLevel) {
        // The product never has this bug, which the checkers must find.
        if change.is_undone && planted::is_active(planted::Bug::FillCountedTwice) {
            return;
        }

        if level >= level::POSITIONS {
            self.count_profit(change, level);
            self.count_balances(change, level);
        }
        self.counters.count(&self.configuration, change);
    }

    /// Counts an execution into the cost and the fees of its position, and into the profit of the day.
    ///
    /// Must run before the counters and the balances have the change: it reads the position and the holdings
    /// from before it.
    fn count_profit(&mut self, change: &ExecutionChange, level: FeatureLevel) {
        let Execution { key, price, .. } = &change.execution;
        let covered_after = self.covered_quantity(key, change.bought(), level);
        let covered_before = self.covered_quantity(key, Total::ZERO, level);
        let newly_covered = covered_after.minus(covered_before);

        if level >= level::JOURNAL && key.holder.strategy().is_none() {
            self.profits.unassigned_today.entry(key.clone()).or_default();
        }

        // The day gets the difference between the profits before and after the execution, both at the same
        // price.
        let Self { profits, counters, configuration, .. } = self;
        let instrument = configuration.instrument_of(&key.account, &key.symbol);
        let quantity = counters.position(key);
        let sums = profits.sums.entry(key.clone()).or_insert_with(|| PositionSums::at(*price, quantity));
        sums.set_first_price(*price);
        let profit_before = instrument.map(|instrument| sums.profit(quantity, instrument));

        sums.cost = sums.cost.plus(change.cost());
        if let Some((asset, fee)) = change.fee() {
            sums.add_fee(asset, fee);
        }

        // Covered coins are carried at the position's price, so that their sale is neither a profit nor a
        // loss.
        sums.cost = sums.cost.plus(newly_covered.times(*price)).minus(newly_covered.times(sums.price));

        // A symbol outside the desk has no known quote asset, and so no profit.
        let Some((instrument, profit_before)) = instrument.zip(profit_before) else { return };
        let profit_after = sums.profit(quantity.plus(change.bought()), instrument);

        // A fee in a third asset is pending until that asset has a price, and then counts for the day. A
        // rebate is left out: the fill does not bound its worth, and it would lower the loss of the day. The
        // limit on the assets of a position's fees also bounds the pending ones.
        if let Some((asset, fee)) = change.fee()
            && level >= level::RISK_RULES
            && !change.is_rebate()
            && instrument.is_third_asset(asset)
            && (sums.fees.len() < FEE_ASSETS_MAX || sums.fees.contains_key(asset))
        {
            update_or_remove(&mut profits.unpriced_fees, (key.clone(), asset.clone()), |sum| sum.plus(fee));
        }

        profits.add_to_day(key, &instrument.quote, profit_after.minus(profit_before));
    }

    /// Returns the part of a position that is a covered sale by hand, once the position has changed by
    /// `bought`. It is zero for any other holder.
    fn covered_quantity(&self, key: &PositionKey, bought: Total, level: FeatureLevel) -> Total {
        if key.holder != Holder::ByHand || level < level::RISK_RULES {
            return Total::ZERO;
        }

        let sold = self.quantity(key).plus(bought).negated();
        self.covered_sale(key, sold)
    }

    /// Counts an execution into the balances that the log expects, if it keeps any for the account.
    fn count_balances(&mut self, change: &ExecutionChange, level: FeatureLevel) {
        let PositionKey { account, symbol, .. } = &change.execution.key;
        let Some(balances) = self.balances.get_mut(account) else { return };

        // The assets of a symbol outside the desk are unknown, so its trades show up as differences from the
        // venue's balances.
        let Some(instrument) = self.configuration.instrument_of(account, symbol) else { return };

        for (asset, amount) in change.flows(instrument) {
            balances.change(asset, |balance| balance.fills = balance.fills.plus(amount));
        }
        if let Some((asset, fee)) = change.fee() {
            balances.change(asset, |balance| balance.fees = balance.fees.plus(fee));
        }

        // The venue rounds the quote amount of such a fill, so each one widens the tolerance for its balance.
        // The count saturates: a fill from before this level, or from before the opening, is taken back
        // without having counted.
        if level >= level::QUOTE_QUANTITIES && change.is_unrounded() {
            let step = if change.is_undone { -1 } else { 1 };
            balances.change(&instrument.quote, |balance| {
                balance.unrounded_fills = balance.unrounded_fills.saturating_add_signed(step);
            });
        }
    }

    /// Values the positions in symbols of a venue, each at the market price of its account, and counts the
    /// change into the profit of the day. A position without a market price is valued at the price that
    /// `fallback` returns for it.
    pub(crate) fn revalue<'a>(
        &mut self,
        venue: &VenueId,
        symbols: impl IntoIterator<Item = &'a Symbol>,
        fallback: impl Fn(&PositionKey) -> Option<Decimal>,
        level: FeatureLevel,
        wall_ms: i64,
    ) {
        // This copies only a pointer, so that the configuration can be read while the positions change.
        let configuration = self.configuration.clone();

        let mut day_keys = Vec::new();
        for symbol in symbols {
            let Some(instrument) = configuration.instrument(venue, symbol) else { continue };
            for account in configuration.accounts().filter(|account| account.venue == *venue) {
                let keys = self.position_keys_in(&account.id, symbol);
                if keys.is_empty() {
                    continue;
                }

                let market_price = self.market_price(&account.id, symbol, wall_ms);
                for key in keys {
                    let Some(price) = market_price.or_else(|| fallback(&key)) else { continue };
                    let change = self.set_price(&key, price, instrument, level);
                    self.profits.add_to_day(&key, &instrument.quote, change);
                    day_keys.extend(NotionalKey::all(&key, &instrument.quote));
                }
            }
        }

        // The day's low is taken only now: the loss of one strategy or symbol may be the gain of another
        // under the same limit.
        self.keep_lowest(day_keys);
    }

    /// Returns the positions in a symbol of an account. A closed one has only sums, and one without a price
    /// only a quantity.
    fn position_keys_in(&self, account: &AccountId, symbol: &Symbol) -> Vec<PositionKey> {
        let with_quantity =
            PositionKey::rows_in(&self.counters.positions, account, symbol).map(|(key, _)| key);
        let with_sums = PositionKey::rows_in(&self.profits.sums, account, symbol).map(|(key, _)| key);

        let mut keys: Vec<_> = with_quantity.chain(with_sums).cloned().collect();
        keys.sort();
        keys.dedup();
        keys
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
        let covered = self.covered_quantity(key, Total::ZERO, level);

        let sums = self.profits.sums.entry(key.clone()).or_insert_with(|| PositionSums::at(price, quantity));
        sums.set_first_price(price);

        // Each report of a fill values all positions in its symbol, also if the price has not moved.
        if sums.price.is_identical_to(price) {
            return Total::ZERO;
        }
        let before = sums.profit(quantity, instrument);

        // The proceeds of covered coins follow the price, which takes their part out of the profit.
        sums.cost = sums.cost.plus(covered.times(sums.price)).minus(covered.times(price));
        sums.price = price;
        sums.profit(quantity, instrument).minus(before)
    }

    /// Moves a quantity from the holdings or from unassigned trades to a strategy or to the holdings,
    /// together with its cost. The account's profit of the day stays as it is.
    pub(crate) fn adjust(
        &mut self,
        adjustment: &Adjustment,
        market_price: Option<Decimal>,
        level: FeatureLevel,
    ) {
        let quantity = Total::from(adjustment.quantity);

        // `None` is the holdings. They are in no position, so nothing is booked for them.
        let source = adjustment.source();
        let target = adjustment.target();

        let unit_cost = self.price_of_adjustment(adjustment, market_price);
        let market_price = market_price.or_else(|| self.last_valuation(adjustment));
        self.take_back_false_loss(adjustment);

        if let Some((source, unit_cost)) = source.as_ref().zip(unit_cost)
            && level >= level::ASSIGNED_SALES_KEEP_NO_PROFIT
        {
            // A strategy's coins were sold for what the exchange has paid, whatever price the strategy gets.
            let sale_price = target.as_ref().and_then(|_| self.average_price(source));
            self.uncover_sale(source, quantity.negated(), sale_price.unwrap_or(unit_cost), level);
        }

        for (key, change) in [(source, quantity.negated()), (target, quantity)] {
            if let Some(key) = key {
                self.change_position(key.clone(), change, unit_cost, market_price);
                self.forget_old_fees_if_flat(&key);
            }
        }
        self.follow_assigned_sales(adjustment);
    }

    /// Returns the one price at which an adjustment moves its quantity out of its source and into its target.
    /// Restored trades were the strategy's own, so it gets them for what they have cost.
    pub(crate) fn price_of_adjustment(
        &self,
        adjustment: &Adjustment,
        market_price: Option<Decimal>,
    ) -> Option<Decimal> {
        let restored_cost = || self.average_price(&adjustment.restored_to_strategy()?.0);
        adjustment.price.or_else(restored_cost).or(market_price).or_else(|| self.last_valuation(adjustment))
    }

    /// Returns the price at which the source of an adjustment, or else its target, was last valued. It takes
    /// the place of a missing market price.
    fn last_valuation(&self, adjustment: &Adjustment) -> Option<Decimal> {
        adjustment.source().iter().chain(&adjustment.target()).find_map(|key| self.valued_at(key))
    }

    /// Returns the average price of an open position by the journal, if the account has one.
    pub fn average_price(&self, key: &PositionKey) -> Option<Decimal> {
        let unit_cost = self.journal.books.get(&key.account)?.lots.get(key)?.average()?;
        unit_cost.divided_by(self.configuration.instrument_of(&key.account, &key.symbol)?.contract_size)
    }

    /// Carries the covered coins that a `change` of their position buys back at its `unit_cost` instead of
    /// the position's price, so that they leave neither a profit nor a loss behind.
    fn uncover_sale(&mut self, key: &PositionKey, change: Total, unit_cost: Decimal, level: FeatureLevel) {
        let uncovered =
            self.covered_quantity(key, Total::ZERO, level).minus(self.covered_quantity(key, change, level));
        if let Some(sums) = self.profits.sums.get_mut(key) {
            sums.cost = sums.cost.plus(uncovered.times(sums.price)).minus(uncovered.times(unit_cost));
        }
    }

    /// Changes a position without a fill, at a cost for each unit. The profit of the day stays as it is.
    pub(crate) fn change_position(
        &mut self,
        key: PositionKey,
        change: Total,
        unit_cost: Option<Decimal>,
        market_price: Option<Decimal>,
    ) {
        // Without any price only the quantity moves. A position that has no sums gets its cost from its first
        // price.
        if let Some(unit_cost) = unit_cost {
            let sums = self.sums_to_adjust(&key, unit_cost, market_price);
            sums.cost = sums.cost.plus(change.times(unit_cost));
        }
        self.counters.adjust(key, change);
    }

    /// Returns the price at which a position was last valued; `None` if it never was.
    pub(crate) fn valued_at(&self, key: &PositionKey) -> Option<Decimal> {
        let price = self.profits.sums.get(key)?.price;
        price.is_positive().then_some(price)
    }

    /// Returns the sums of a position, and creates them if it has none. Must run before the counters have the
    /// adjustment.
    fn sums_to_adjust(
        &mut self,
        key: &PositionKey,
        unit_cost: Decimal,
        market_price: Option<Decimal>,
    ) -> &mut PositionSums {
        // The cost of the quantity that the position has already is unknown, so it costs what it is worth.
        let quantity = self.counters.position(key);
        let mut first_sums = PositionSums::at(market_price.unwrap_or(unit_cost), quantity);

        // An operator's cost is no market price. Zero leaves the position unvalued until it gets one.
        first_sums.price = market_price.unwrap_or_default();

        self.profits.sums.entry(key.clone()).or_insert(first_sums)
    }

    /// Returns the fees that a position has paid in an asset.
    pub fn fee(&self, key: &PositionKey, asset: &Asset) -> Total {
        self.profits.sums.get(key).map_or(Total::ZERO, |sums| sums.fee(asset))
    }

    /// Returns the fees in a base asset that have made the positions of an account or a strategy smaller.
    /// `name` is their symbol and position side. A fee never changes a futures position, and old fees are
    /// left out.
    pub fn fee_of(&self, owner: &Owner, name: (&Symbol, PositionSide), base: &Asset) -> Total {
        let is_linear = |key: &PositionKey| {
            let instrument = self.configuration.instrument_of(&key.account, &key.symbol);
            instrument.is_some_and(|instrument| instrument.market == Market::Linear)
        };

        let positions = self.configuration.rows_of(&self.profits.sums, owner, name);
        let spot_positions = positions.into_iter().filter(|(key, _)| !is_linear(key));
        spot_positions.map(|(key, sums)| sums.fee(base).minus(self.old_fees(key))).sum()
    }

    /// Returns the quantity of a position after its fees in the base asset.
    pub fn quantity(&self, key: &PositionKey) -> Total {
        self.counters.position(key).minus(self.base_fee(key))
    }

    /// Returns the fees that a position has paid in its base asset.
    pub(crate) fn base_fee(&self, key: &PositionKey) -> Total {
        // The base asset takes several look-ups, and most positions of unassigned trades do not exist.
        let Some(sums) = self.profits.sums.get(key).filter(|sums| !sums.fees.is_empty()) else {
            return Total::ZERO;
        };
        self.base_of(key).map_or(Total::ZERO, |base| sums.fee(base))
    }

    /// Returns the base asset of a spot position, also after its symbol or its account has left the desk.
    pub fn base_of(&self, key: &PositionKey) -> Option<&Asset> {
        match self.configuration.instrument_of(&key.account, &key.symbol) {
            Some(instrument) => instrument.held_asset(),
            None => self.profits.former_bases.get(&(key.account.clone(), key.symbol.clone())),
        }
    }

    /// Remembers the base assets of the positions that a new configuration no longer describes. `open` are
    /// the positions that have open orders.
    pub(crate) fn keep_former_bases<'a>(
        &mut self,
        before: &Configuration,
        open: impl Iterator<Item = &'a PositionKey>,
    ) {
        let mut bases = std::mem::take(&mut self.profits.former_bases);

        let mut remember_base = |PositionKey { account, symbol, .. }: &PositionKey| {
            if let Some(base) = before.instrument_of(account, symbol).and_then(Instrument::held_asset) {
                bases.insert((account.clone(), symbol.clone()), base.clone());
            }
        };
        self.position_keys().for_each(&mut remember_base);
        open.for_each(remember_base);

        // A symbol that the desk still has, or has again, names its base asset itself.
        bases.retain(|(account, symbol), _| self.configuration.instrument_of(account, symbol).is_none());
        self.profits.former_bases = bases;
    }

    /// Moves the fills that were booked under a wrong name of an asset to the name that a new configuration
    /// gives it.
    pub(crate) fn correct_asset_names(&mut self, before: &Configuration) {
        for (account, balances) in &mut self.balances {
            let Some(old_venue) = before.venue_of(account) else { continue };
            let Some(new_venue) = self.configuration.venue_of(account) else { continue };

            for (wrong, right) in new_venue.renamed_assets(old_venue) {
                balances.rename(wrong, right);
            }
        }
    }

    /// Returns the key of each position that was ever traded or adjusted, once.
    pub fn position_keys(&self) -> impl Iterator<Item = &PositionKey> {
        // A closed position has only sums, and one that never had a price only a quantity.
        let unvalued = self.counters.positions.keys().filter(|key| !self.profits.sums.contains_key(key));
        self.profits.sums.keys().chain(unvalued)
    }
}
