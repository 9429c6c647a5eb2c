//! Positions as people and bots read them: one for each strategy in a symbol of an account, and one for the
//! whole account. In hedge mode each position side has its own rows.
//!
//! They are never stored, but computed from the counters, the profits and the open orders. The account's row
//! also contains the trades that belong to no strategy: those by hand, and those of orders that the log has
//! lost in a restore.

use std::collections::{BTreeMap, BTreeSet};

use crate::orders::intent::PositionSide;
use crate::trading::check::Usage;
use crate::trading::exposure::OpenTotals;
use crate::trading::futures::margin::MarginView;
use crate::trading::risk_view::RiskView;
use crate::trading::scope::{Holder, Owner, PositionKey};
use crate::trading::total::Total;
use crate::{AccountId, Asset, Decimal, StrategyId, Symbol};

/// Row of the list of positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub account: AccountId,
    pub symbol: Symbol,
    pub position_side: PositionSide,
    /// `None`: the whole account.
    pub strategy: Option<StrategyId>,
    /// Quantity after fees in the base asset.
    pub quantity: Total,
    /// Parts of the account's quantity that no operator has assigned yet.
    pub by_hand: Total,
    pub restored: Total,
    pub open: OpenTotals,
    pub fees: BTreeMap<Asset, Total>,
    /// Funding and liquidation fees of a futures position. Below zero they were paid.
    pub income: Total,
    /// Set for an open futures position that the venue has shown.
    pub margin: Option<MarginView>,
    /// `None` without a price, and in a symbol outside the desk.
    pub value: Option<Value>,
    pub limits: Vec<Usage>,
}

/// Value of a position in its quote asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Value {
    pub price: Decimal,
    pub cost: Total,
    pub profit: Total,
}

impl RiskView<'_> {
    /// Returns the accounts and symbols that have a row in [`RiskView::positions`].
    pub fn traded_symbols(&self) -> BTreeSet<(AccountId, Symbol)> {
        self.position_keys().map(|key| (key.account.clone(), key.symbol.clone())).collect()
    }

    /// Returns the positions that were ever traded or have open orders. A key can come twice.
    fn position_keys(&self) -> impl Iterator<Item = &PositionKey> {
        self.trading.position_keys().chain(self.exposures.positions())
    }

    /// Returns the wanted positions that were ever traded or have open orders, each account's row before
    /// those of its strategies.
    pub fn positions(&self, is_wanted: impl Fn(&AccountId, &Symbol) -> bool) -> Vec<Position> {
        // The set drops repeated keys, and sorts the holders of one position of an account next to each
        // other.
        let wanted: BTreeSet<_> =
            self.position_keys().filter(|key| is_wanted(&key.account, &key.symbol)).collect();
        let wanted = Vec::from_iter(wanted);

        // Each chunk has the keys that differ only in their holder. Together they are the row of the account.
        let mut positions = Vec::new();
        for keys in wanted.chunk_by(|one, next| one.held_by(next.holder.clone()) == **next) {
            positions.push(self.sum_of(keys, None));
            for key in keys {
                if let Some(strategy) = key.holder.strategy() {
                    positions.push(self.sum_of(&[key], Some(strategy)));
                }
            }
        }
        positions
    }

    /// Sums the holders of one position into the row of a strategy, or without one of the account. `keys`
    /// must not be empty.
    fn sum_of(&self, keys: &[&PositionKey], strategy: Option<&StrategyId>) -> Position {
        let PositionKey { account, symbol, position_side, .. } = keys[0];
        let mut row = Position {
            account: account.clone(),
            symbol: symbol.clone(),
            position_side: *position_side,
            strategy: strategy.cloned(),
            quantity: Total::ZERO,
            by_hand: Total::ZERO,
            restored: Total::ZERO,
            open: OpenTotals::default(),
            fees: BTreeMap::new(),
            income: Total::ZERO,
            margin: self.trading.margin_of(account, &(symbol.clone(), *position_side)),
            value: None,
            limits: Vec::new(),
        };

        for key in keys {
            self.add_quantities(&mut row, key);
            self.add_fees_and_value(&mut row, key);
        }

        if let Some(instrument) = self.trading.configuration.instrument_of(account, symbol) {
            let owner = match strategy {
                Some(strategy) => Owner::Strategy(strategy.clone()),
                None => Owner::Account(account.clone()),
            };
            row.limits = self.usage(&owner, (symbol, *position_side), instrument);
        }
        row
    }

    /// Adds the quantity and the open orders of a position to a row.
    fn add_quantities(&self, row: &mut Position, key: &PositionKey) {
        let quantity = self.trading.quantity(key);
        row.quantity = row.quantity.plus(quantity);
        match key.holder {
            Holder::ByHand => row.by_hand = row.by_hand.plus(quantity),
            Holder::Restored => row.restored = row.restored.plus(quantity),
            Holder::Strategy(_) => {}
        }

        row.open = row.open.plus(self.exposures.own(key));
    }

    /// Adds the fees, the cost and the profit of a position to a row. The row shows the price of its first
    /// position that has one.
    fn add_fees_and_value(&self, row: &mut Position, key: &PositionKey) {
        let trading = self.trading;
        let Some(sums) = trading.profits.sums.get(key) else { return };

        row.income = row.income.plus(sums.income);
        for (asset, fee) in &sums.fees {
            let sum = row.fees.entry(asset.clone()).or_default();
            *sum = sum.plus(*fee);
        }

        if sums.price.is_positive()
            && let Some(instrument) = trading.configuration.instrument_of(&key.account, &key.symbol)
        {
            let value =
                row.value.get_or_insert(Value { price: sums.price, cost: Total::ZERO, profit: Total::ZERO });
            value.cost = value.cost.plus(sums.cost.times(instrument.contract_size));
            value.profit = value.profit.plus(sums.profit(trading.counters.position(key), instrument));
        }
    }
}
