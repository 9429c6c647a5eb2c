//! Cost, fees and profit of positions, and the profit of the trading day.
//!
//! Fills arrive in any order, so a position keeps sums and no running average. Its quantity is in the
//! counters. Example in BTCUSDT:
//!
//! | event | quantity after fees | cost | fees | price | profit |
//! |---|---|---|---|---|---|
//! | buy 2 at 100, fee 0.002 BTC | 1.998 | 200 | 0.002 BTC | 100 | −0.2 |
//! | the market rises | 1.998 | 200 | 0.002 BTC | 110 | 19.78 |
//! | sell 1 at 110, fee 0.11 USDT | 0.998 | 90 | 0.002 BTC, 0.11 USDT | 110 | 19.67 |

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::FEE_ASSETS_MAX;
use crate::trading::counters::NotionalKey;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;
use crate::trading::venue::Instrument;
use crate::{AccountId, Asset, Decimal, Symbol};

/// Profits of a desk: of each position since it was first traded, and of each limit since the trading day
/// began.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profits {
    /// A position has no sums until it has a price: one from before feature level 5, or one that an operator
    /// has assigned.
    pub sums: BTreeMap<PositionKey, PositionSums>,
    pub today: BTreeMap<NotionalKey, DayProfit>,
    /// Today's profit of each position whose trades belong to no strategy, from feature level 8 on. Only a
    /// position that has a row is followed.
    pub unassigned_today: BTreeMap<PositionKey, Total>,
    /// Today's fees in a third asset that has no price yet. Never zero.
    pub unpriced_fees: BTreeMap<(PositionKey, Asset), Total>,
    /// Base assets of traded symbols that the desk no longer has. Without them a closed position would show
    /// its fees as coins.
    pub former_bases: BTreeMap<(AccountId, Symbol), Asset>,
}

/// Sums from which the profit of a position is computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PositionSums {
    /// Quantity times price of all buys, less that of all sales.
    pub cost: Total,
    /// Never zero.
    pub fees: BTreeMap<Asset, Total>,
    /// Price at which the position is valued; zero while it has only the cost that an operator has given it.
    pub price: Decimal,
    /// Funding and liquidation fees of a futures position, in the quote asset. Below zero they were paid.
    pub income: Total,
}

/// Change of profit since the trading day began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DayProfit {
    pub now: Total,
    /// Lowest value of the day. A loss limit holds until the next day, even if the market recovers.
    pub lowest: Total,
}

impl PositionSums {
    /// Returns the sums of a quantity that has no history: it costs what it is worth.
    pub fn at(price: Decimal, quantity: Total) -> Self {
        Self { cost: quantity.times(price), fees: BTreeMap::new(), price, income: Total::ZERO }
    }

    /// Sets the price if there is none yet. That changes no profit of the day.
    pub(crate) fn set_first_price(&mut self, price: Decimal) {
        if !self.price.is_positive() {
            self.price = price;
        }
    }

    /// Returns the fees that the position has paid in an asset.
    pub fn fee(&self, asset: &Asset) -> Total {
        self.fees.get(asset).copied().unwrap_or_default()
    }

    /// Adds a fee. One in a further asset is left out once the position has fees in [`FEE_ASSETS_MAX`]
    /// assets.
    pub(crate) fn add_fee(&mut self, asset: &Asset, amount: Total) {
        let sum = self.fee(asset).plus(amount);

        // The row is removed first, so that a known asset always has room, and a sum of zero leaves no row.
        self.fees.remove(asset);
        if !sum.is_zero() && self.fees.len() < FEE_ASSETS_MAX {
            self.fees.insert(asset.clone(), sum);
        }
    }

    /// Returns the realised and unrealised profit in the quote asset, for a quantity before fees. Fees in a
    /// third asset have no price here, and are left out.
    pub fn profit(&self, quantity: Total, instrument: &Instrument) -> Total {
        let base_fee = instrument.held_asset().map_or(Total::ZERO, |base| self.fee(base));
        let value = quantity.minus(base_fee).times(self.price);

        let from_trades = value.minus(self.cost).times(instrument.contract_size);
        from_trades.minus(self.fee(&instrument.quote)).plus(self.income)
    }
}

impl DayProfit {
    /// Returns the greatest loss of the day, or zero.
    pub fn loss(self) -> Total {
        self.now.min(self.lowest).negated()
    }
}

impl Profits {
    /// Adds a change of a position's profit to the day of every limit that covers it. The day's lowest profit
    /// stays until `Trading::keep_lowest`.
    pub(crate) fn add_to_day(&mut self, position: &PositionKey, quote: &Asset, change: Total) {
        if change.is_zero() {
            return;
        }

        for key in NotionalKey::all(position, quote) {
            let day = self.today.entry(key).or_default();
            day.now = day.now.plus(change);
        }
        if let Some(profit) = self.unassigned_today.get_mut(position) {
            *profit = profit.plus(change);
        }
    }

    /// Adds every row to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        // Builds without profits compute the same digest while there is no row.
        for (key, PositionSums { cost, fees, price, income }) in &self.sums {
            key.feed(hasher.bytes(b"position sums"));
            cost.feed(hasher);
            price.feed(hasher.u64(fees.len() as u64));
            for (asset, fee) in fees {
                fee.feed(hasher.bytes(asset.as_str().as_bytes()));
            }
            if !income.is_zero() {
                income.feed(hasher.bytes(b"income"));
            }
        }

        for (NotionalKey { limit, quote }, DayProfit { now, lowest }) in &self.today {
            limit.feed(hasher.bytes(b"day profit").bytes(quote.as_str().as_bytes()));
            now.feed(hasher);
            lowest.feed(hasher);
        }

        for (key, profit) in &self.unassigned_today {
            key.feed(hasher.bytes(b"unassigned profit"));
            profit.feed(hasher);
        }

        for ((key, asset), fee) in &self.unpriced_fees {
            key.feed(hasher.bytes(b"unpriced fee").bytes(asset.as_str().as_bytes()));
            fee.feed(hasher);
        }

        for ((account, symbol), base) in &self.former_bases {
            hasher.bytes(b"former base").bytes(account.as_str().as_bytes());
            hasher.bytes(symbol.as_str().as_bytes()).bytes(base.as_str().as_bytes());
        }
    }
}
