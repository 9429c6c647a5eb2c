//! Positions as people and bots read them: one for each strategy in a symbol of an account, and one for the whole account.
//!
//! `api/src/account` lists them. They are computed from the counters, the profits and the open orders. Nothing can fail here.

use std::collections::{BTreeMap, BTreeSet};

use crate::trading::check::Usage;
use crate::trading::desk::DeskView;
use crate::trading::exposure::OpenTotals;
use crate::trading::scope::{Holder, Owner, PositionKey};
use crate::trading::total::Total;
use crate::{AccountId, Asset, Decimal, StrategyId, Symbol};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub account: AccountId,
    pub symbol: Symbol,
    /// `None`: the whole account.
    pub strategy: Option<StrategyId>,
    /// Quantity after fees in the base asset.
    pub quantity: Total,
    /// Parts of the account's quantity that no operator has assigned yet.
    pub by_hand: Total,
    pub restored: Total,
    pub open: OpenTotals,
    pub fees: BTreeMap<Asset, Total>,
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

impl DeskView<'_> {
    /// Returns the accounts and symbols that have a row in [`DeskView::positions`].
    pub fn traded_symbols(&self) -> BTreeSet<(AccountId, Symbol)> {
        self.position_keys().map(|key| (key.account.clone(), key.symbol.clone())).collect()
    }

    fn position_keys(&self) -> impl Iterator<Item = &PositionKey> {
        self.trading.position_keys().chain(self.exposures.positions())
    }

    /// Returns the wanted positions that were ever traded or have open orders, each account's row before those of its strategies.
    pub fn positions(&self, is_wanted: impl Fn(&AccountId, &Symbol) -> bool) -> Vec<Position> {
        let keys: BTreeSet<_> =
            self.position_keys().filter(|it| is_wanted(&it.account, &it.symbol)).collect();
        let mut positions = Vec::new();
        for keys in Vec::from_iter(keys).chunk_by(|a, b| (&a.account, &a.symbol) == (&b.account, &b.symbol)) {
            positions.push(self.sum_of(keys, None));
            positions.extend(
                keys.iter().filter_map(|key| Some(self.sum_of(&[key], Some(key.holder.strategy()?)))),
            );
        }
        positions
    }

    /// Sums positions in one symbol of one account.
    fn sum_of(&self, keys: &[&PositionKey], strategy: Option<&StrategyId>) -> Position {
        let (trading, PositionKey { account, symbol, .. }) = (self.trading, keys[0]);
        let instrument = trading.configuration.instrument_of(account, symbol);
        let quantity_of = |holder: Holder| {
            keys.iter().filter(|it| it.holder == holder).map(|it| trading.quantity(it)).sum()
        };
        let (mut fees, mut value) = (BTreeMap::<Asset, Total>::new(), None::<Value>);
        for (key, sums) in keys.iter().filter_map(|key| Some((key, trading.profits.sums.get(key)?))) {
            for (asset, fee) in &sums.fees {
                let sum = fees.entry(asset.clone()).or_default();
                *sum = sum.plus(*fee);
            }
            if let Some(instrument) = instrument.filter(|_| sums.price.is_positive()) {
                let sum =
                    value.get_or_insert(Value { price: sums.price, cost: Total::ZERO, profit: Total::ZERO });
                sum.cost = sum.cost.plus(sums.cost.times(instrument.contract_size));
                sum.profit = sum.profit.plus(sums.profit(trading.counters.position(key), instrument));
            }
        }
        let owner = strategy.cloned().map_or_else(|| Owner::Account(account.clone()), Owner::Strategy);
        Position {
            account: account.clone(),
            symbol: symbol.clone(),
            strategy: strategy.cloned(),
            quantity: keys.iter().map(|key| trading.quantity(key)).sum(),
            by_hand: quantity_of(Holder::ByHand),
            restored: quantity_of(Holder::Restored),
            open: keys
                .iter()
                .map(|key| self.exposures.own(key))
                .fold(OpenTotals::default(), OpenTotals::plus),
            fees,
            value,
            limits: instrument.map(|it| self.usage(&owner, symbol, it)).unwrap_or_default(),
        }
    }
}
