//! Accounting: counts each fill into positions, profits and balances, values positions at the market, and applies the adjustments
//! of operators.
//!
//! `state/orders.rs` calls it whenever an order changes, and `state/trading.rs` for prices and adjustments. Below feature level 5
//! only the counters change. Nothing can fail here.

use crate::orders::fill::{Fill, FillKey};
use crate::orders::order::Order;
use crate::orders::reason::PriceSource;
use crate::trading::command::Adjustment;
use crate::trading::execution::ExecutionChange;
use crate::trading::profit::PositionSums;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, Owner, PositionKey};
use crate::trading::total::Total;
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
        for change in ExecutionChange::between(before, after, trades) {
            if level >= level::POSITIONS {
                self.count_profit(&change);
                self.count_balances(&change);
            }
            self.counters.count(&self.configuration, &change);
        }
    }

    /// Must run before the counters have the change.
    fn count_profit(&mut self, change: &ExecutionChange) {
        let Self { profits, counters, configuration, .. } = self;
        let key = &change.execution.key;
        let quantity = counters.position(key);
        let first = || PositionSums::at(change.execution.price, quantity);
        let sums = profits.sums.entry(key.clone()).or_insert_with(first);
        sums.price_once(change.execution.price);
        let instrument = configuration.instrument_of(&key.account, &key.symbol);
        let before = instrument.map(|it| sums.profit(quantity, it));
        sums.cost = sums.cost.plus(change.cost());
        if let Some((asset, fee)) = change.fee() {
            sums.add_fee(asset, fee);
        }
        if let Some((instrument, before)) = instrument.zip(before) {
            let after = sums.profit(quantity.plus(change.bought()), instrument);
            profits.add_to_day(key, &instrument.quote, after.minus(before));
        }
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

    /// Returns the last price of the market or of the desk's fills. A configured price is none: it may be months old.
    pub fn market_price(&self, venue: &VenueId, symbol: &Symbol, wall_ms: i64) -> Option<Decimal> {
        let reference = self.reference_price(venue, symbol, wall_ms)?;
        (reference.source != PriceSource::Configuration).then_some(reference.price)
    }

    /// Values all positions in a symbol of a venue at a price.
    pub(crate) fn revalue(&mut self, venue: &VenueId, symbol: &Symbol, price: Decimal) {
        let Self { profits, counters, configuration, .. } = self;
        let Some(instrument) = configuration.instrument(venue, symbol) else { return };
        let mut days = Vec::new();
        for account in configuration.accounts().filter(|it| it.venue == *venue) {
            for (key, quantity) in PositionKey::rows_in(&counters.positions, &account.id, symbol) {
                profits.sums.entry(key.clone()).or_insert_with(|| PositionSums::at(price, *quantity));
            }
            let keys = PositionKey::rows_in(&profits.sums, &account.id, symbol).map(|(key, _)| key.clone());
            for key in keys.collect::<Vec<_>>() {
                let (quantity, sums) =
                    (counters.position(&key), profits.sums.get_mut(&key).expect("it was listed"));
                sums.price_once(price);
                let before = sums.profit(quantity, instrument);
                sums.price = price;
                let change = sums.profit(quantity, instrument).minus(before);
                days.extend(profits.add_to_day(&key, &instrument.quote, change));
            }
        }
        // Only now: the loss of one strategy may be the gain of another on the same account.
        for key in days {
            profits.today.entry(key).and_modify(|day| day.lowest = day.lowest.min(day.now));
        }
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
        let instrument = self.configuration.instrument_of(&key.account, &key.symbol);
        self.counters.position(key).minus(instrument.map_or(Total::ZERO, |it| self.fee(key, &it.base)))
    }
}
