//! Books of the model: positions, the coins of the gateway account, and the counters of the day.
//!
//! The profit of the day is a running sum of gains: of each trade against the price at which its position is
//! valued, and of each position when that price moves.
//!
//! A *place* is the key of a position, and a *table* the key of a set of limits and their counters. The
//! *holdings* are the coins of the gateway account that belong to no position. *Old fees* are fees in the
//! base asset of round trips that are closed: a bot that buys 1, gets 0.999 and sells 1 is flat, although its
//! quantity is −0.001.

use std::collections::BTreeMap;

use super::prices::Prices;
use crate::desk_file::DeskFile;
use crate::step::{FeeAsset, Trade};
use crate::terms::{Account, Amount, BALANCE_UNIT, Owner, Place, Price, Side, Strategy, Symbol, Table};

#[derive(Clone, Debug, Default)]
pub(crate) struct Books {
    pub(crate) positions: BTreeMap<Place, Position>,
    /// Coins of the gateway account for each of [`Symbol::ALL`]; `None` before its opening balance.
    pub(crate) balances: Option<[Amount; 3]>,
    /// Money that the trades of the gateway account have moved since then.
    pub(crate) cash: Cash,
    today: BTreeMap<Table, Day>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cash {
    /// Sum before fees: as the exchange has booked it, where that is known.
    pub(crate) received: Amount,
    /// Number of trades that the exchange has rounded to an amount that is not known yet.
    pub(crate) unrounded_trades: i64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Position {
    /// Quantity after fees.
    pub(crate) quantity: Amount,
    pub(crate) base_fees: Amount,
    /// Part of the base fees that exits have taken from the holdings.
    pub(crate) old_fees: Amount,
    /// Part of the base fees that was paid since the last sale.
    pub(crate) open_fees: Amount,
    /// Today's fees in BNB that have no price yet.
    pub(crate) unpriced_fees: Amount,
    /// Price up to which the profit of the day includes the moves of this position.
    valued_at: Option<Price>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Day {
    pub(crate) notional: Amount,
    profit: Amount,
    /// Greatest loss so far. A loss limit holds even if the market recovers.
    pub(crate) loss: Amount,
}

impl Books {
    pub(crate) fn position(&self, place: Place) -> Amount {
        self.positions.get(&place).map_or(0, |position| position.quantity)
    }

    /// Returns a position with its old fees added back.
    pub(crate) fn held(&self, place: Place) -> Amount {
        self.positions.get(&place).map_or(0, |position| position.quantity + position.old_fees)
    }

    /// Counts the amount by which a completed sale has exceeded its position as old fees, as far as fees
    /// explain it. An excess above a tenth of `sold` counts only if the position would be flat without all
    /// its fees.
    pub(super) fn write_off_fees(&mut self, place: Place, sold: Amount) {
        let deficit = -self.held(place);
        let Some(position) = self.positions.get_mut(&place) else { return };

        let is_within_a_tenth = 10 * deficit <= sold;
        let is_flat_without_fees = position.quantity + position.base_fees == 0;
        if is_within_a_tenth || is_flat_without_fees {
            let recent_fees = position.base_fees - position.old_fees;
            position.old_fees += deficit.min(recent_fees).max(0);
        }
    }

    pub(super) fn forget_old_fees_if_flat(&mut self, place: Place) {
        if let Some(position) = self.positions.get_mut(&place).filter(|position| position.quantity == 0) {
            position.old_fees = 0;
        }
    }

    pub(crate) fn today(&self, table: Table) -> Day {
        self.today.get(&table).copied().unwrap_or_default()
    }

    /// Returns the part of a position by hand that sold coins from the holdings. `quantity` is the position
    /// to assume.
    pub(crate) fn sold_from_holdings(&self, place: Place, quantity: Amount) -> Amount {
        let is_by_hand = place.strategy.is_none() && place.account == Account::Main;
        let Some(balances) = self.balances.filter(|_| is_by_hand && quantity < 0) else { return 0 };

        // The holdings are the balance less all positions of the account in this symbol.
        let on_account = self.positions.iter().filter(|(other, _)| other.by_hand() == place);
        let in_positions: Amount = on_account.map(|(_, position)| position.quantity).sum();
        let holdings = balances[place.symbol as usize] - in_positions;
        holdings.clamp(0, -quantity)
    }

    pub(super) fn begin_day(&mut self) {
        self.today.clear();
        self.positions.values_mut().for_each(|position| position.unpriced_fees = 0);
    }

    /// Gives the losses of the day to the new name of a strategy. Its gains stay behind.
    pub(super) fn pass_loss(&mut self, from: Strategy, to: Strategy) {
        for (table, old) in self.today.clone() {
            if table.owner == Owner::Strategy(from) {
                let new = self.today.entry(Table { owner: Owner::Strategy(to), ..table }).or_default();
                new.profit = new.profit.min(old.profit);
                new.loss = new.loss.max(old.loss);
            }
        }
    }

    /// Books a trade, or with `times` −1 takes it back.
    pub(super) fn book(&mut self, desk: &DeskFile, (place, side): (Place, Side), trade: &Trade, times: i64) {
        let bought = times * side.sign() * trade.quantity;
        let [base_fee, quote_fee, bnb_fee] =
            [FeeAsset::Base, FeeAsset::Quote, FeeAsset::Bnb].map(|asset| times * trade.fee_in(asset));

        // Coins from the holdings were never at risk, so their sale gains and loses nothing.
        let before = self.position(place);
        let from_holdings_after = self.sold_from_holdings(place, before + bought);
        let from_holdings_before = self.sold_from_holdings(place, before);
        let at_risk = bought + from_holdings_after - from_holdings_before;

        let position = self.positions.entry(place).or_default();
        position.quantity += bought - base_fee;
        position.base_fees += base_fee;
        position.open_fees = if side == Side::Buy { position.open_fees + base_fee } else { 0 };
        let valued_at = *position.valued_at.get_or_insert(trade.price);

        // Without its symbol a trade has no known assets, and moves only the position.
        if !desk.describes(place) {
            return;
        }
        position.unpriced_fees += bnb_fee;

        if let Some(balances) = self.balances.as_mut().filter(|_| place.account == Account::Main) {
            balances[place.symbol as usize] += bought - base_fee;

            // The exchange rounds the amount of a trade. Until it reports that amount, the balance is
            // uncertain by one unit.
            let exact = trade.quantity * trade.price;
            self.cash.received -= times * side.sign() * trade.amount.unwrap_or(exact);
            if trade.amount.is_none() && exact % BALANCE_UNIT != 0 {
                self.cash.unrounded_trades = (self.cash.unrounded_trades + times).max(0);
            }
        }

        // The counters of the day: the gain against the price of the valuation, less the fees, and the
        // notional.
        self.gain(place, at_risk * (valued_at - trade.price) - base_fee * valued_at - quote_fee);
        for table in place.tables() {
            self.today.entry(table).or_default().notional += times * trade.quantity * trade.price;
        }
    }

    /// Values the positions in a symbol at the prices of their accounts. `own_fill` values one position that
    /// has no such price.
    pub(super) fn revalue(
        &mut self,
        desk: &DeskFile,
        prices: &Prices,
        symbol: Symbol,
        own_fill: Option<(Place, Price)>,
    ) {
        let places: Vec<Place> =
            self.positions.keys().copied().filter(|place| desk.describes(*place)).collect();

        for &place in places.iter().filter(|place| place.symbol == symbol) {
            let fill_price = own_fill.filter(|(filled, _)| *filled == place).map(|(_, price)| price);
            let Some(price) = prices.for_account(desk, place.account, symbol).or(fill_price) else {
                continue;
            };

            let quantity = self.position(place);
            let at_risk = quantity + self.sold_from_holdings(place, quantity);
            let old_price = self.positions.entry(place).or_default().valued_at.replace(price);
            self.gain(place, at_risk * (price - old_price.unwrap_or(price)));
        }
        self.record_greatest_losses();

        // Fees in BNB enter the profit as soon as BNB has a price.
        for place in places {
            if let Some(price) = prices.for_account(desk, place.account, Symbol::Bnb) {
                let fees = std::mem::take(&mut self.positions.entry(place).or_default().unpriced_fees);
                self.gain(place, -fees * price);
            }
        }
        self.record_greatest_losses();
    }

    /// Moves a quantity to a position, from another or from the holdings. The profit of the day stays.
    pub(super) fn adjust(
        &mut self,
        source: Option<Place>,
        target: Place,
        quantity: Amount,
        market: Option<Price>,
    ) {
        let valued_at = |place: Place| self.positions.get(&place)?.valued_at;
        // A position that has never been valued needs a price from which its later moves count.
        let price = market.or(source.and_then(valued_at)).or(valued_at(target));

        let debit = source.map(|source| (source, -quantity));
        let credit = (target, quantity);
        for (place, change) in debit.into_iter().chain([credit]) {
            let position = self.positions.entry(place).or_default();
            position.quantity += change;
            position.valued_at = position.valued_at.or(price);
        }
        self.positions.retain(|_, position| position.quantity != 0 || position.valued_at.is_some());
    }

    /// Adds a gain, or below zero a loss, to today's profit of each table that covers the position.
    fn gain(&mut self, place: Place, gain: Amount) {
        if gain != 0 {
            place.tables().for_each(|table| self.today.entry(table).or_default().profit += gain);
        }
    }

    fn record_greatest_losses(&mut self) {
        self.today.values_mut().for_each(|day| day.loss = day.loss.max(-day.profit));
    }
}
