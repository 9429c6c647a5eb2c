//! Books of the futures model: positions, the wallet, and the profit of the day.
//!
//! The profit is a running sum of gains: of each trade against the mark price, of each position when that
//! price moves, and of funding and liquidation fees. The wallet takes the realised profit as the exchange
//! reports it.

use std::collections::{BTreeMap, BTreeSet};

use domain::trading::futures::income::IncomeKind;

use crate::futures::step::{Income, Position, Trade, place_of};
use crate::terms::{Amount, Price, Side, Symbol, Table};

#[derive(Clone, Debug, Default)]
pub(in crate::futures) struct Books {
    quantities: BTreeMap<Position, Amount>,
    marks: BTreeMap<Symbol, Price>,
    /// `None` before its opening balance.
    pub(in crate::futures) wallet: Option<Amount>,
    booked_income: BTreeSet<String>,
    /// Log time before which the log has all income.
    pub(in crate::futures) income_read_to_ms: i64,
    today: BTreeMap<Table, Day>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Day {
    profit: Amount,
    /// Greatest loss so far. A loss limit holds even if the market recovers.
    loss: Amount,
}

impl Books {
    pub(in crate::futures) fn quantity(&self, position: Position) -> Amount {
        self.quantities.get(&position).copied().unwrap_or(0)
    }

    pub(in crate::futures) fn mark(&self, symbol: Symbol) -> Option<Price> {
        self.marks.get(&symbol).copied()
    }

    /// Returns the greatest loss that a table of limits has had today, which `daily_loss_max` is compared
    /// with.
    pub(in crate::futures) fn loss(&self, table: Table) -> Amount {
        self.today.get(&table).map_or(0, |day| day.loss)
    }

    pub(in crate::futures) fn has_booked(&self, income: &Income) -> bool {
        self.booked_income.contains(&income.name())
    }

    pub(in crate::futures) fn begin_day(&mut self) {
        self.today.clear();
    }

    /// Records a mark price. The positions in its symbol gain or lose by the move.
    pub(in crate::futures) fn record_mark(&mut self, symbol: Symbol, mark: Price) {
        let before = self.marks.insert(symbol, mark).unwrap_or(mark);
        let in_symbol = self.quantities.iter().filter(|(position, _)| position.symbol == symbol);
        let net: Amount = in_symbol.map(|(_, quantity)| quantity).sum();
        self.gain(symbol, net * (mark - before));
    }

    /// Adds a quantity that no trade in the log explains. The profit of the day stays.
    pub(in crate::futures) fn adjust(&mut self, position: Position, quantity: Amount) {
        *self.quantities.entry(position).or_default() += quantity;
    }

    /// Books a row of income once. Funding and liquidation fees count for the day's profit, and a transfer
    /// does not.
    pub(in crate::futures) fn record_income(&mut self, income: &Income) {
        // The log has all income before `income_read_to_ms`, so an earlier row is a repetition.
        if income.at_ms < self.income_read_to_ms || !self.booked_income.insert(income.name()) {
            return;
        }

        self.pay(income.amount);
        if income.kind != IncomeKind::Other {
            self.gain(income.symbol, income.amount);
        }
    }

    /// Books a new trade in the position, the wallet and the day's profit.
    pub(super) fn book(&mut self, position: Position, side: Side, trade: &Trade) {
        let bought = side.sign() * trade.quantity;
        let mark = self.marks[&position.symbol];

        self.adjust(position, bought);
        self.pay(trade.realized - trade.fee);
        self.gain(position.symbol, bought * (mark - trade.price) - trade.fee);
    }

    fn pay(&mut self, amount: Amount) {
        self.wallet = self.wallet.map(|wallet| wallet + amount);
    }

    /// Adds a gain, or below zero a loss, to today's profit of the account and of the symbol's owner.
    fn gain(&mut self, symbol: Symbol, gain: Amount) {
        for table in place_of(symbol).tables() {
            let day = self.today.entry(table).or_default();
            day.profit += gain;
            day.loss = day.loss.max(-day.profit);
        }
    }
}
