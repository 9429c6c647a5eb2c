//! Reads the state of an engine for the journal, and restores it after a restart.
//!
//! The recorder of the journal reads the ids, prices and countdowns after each change. `venue::segment`
//! restores them once, before the first command. Data about an unknown symbol is an error, and the exchange
//! does not start.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::account::Account;
use super::{AlgoOrder, Balance, Engine, HOUSE, Market, Modes, Order, OrderList, Positions, Product};
use crate::amount::{sub, text};

/// The balances, positions and modes of an account. Stored in journals: a new field needs
/// `#[serde(default)]`, and no field may be renamed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Holdings {
    pub(crate) updated_ms: i64,
    pub(crate) balances: BTreeMap<String, Balance>,
    /// Positions by symbol.
    pub(crate) positions: BTreeMap<String, Positions>,
    #[serde(default, skip_serializing_if = "Modes::are_default")]
    pub(crate) modes: Modes,
}

/// *Marks* are the values from which an engine continues after a restart, apart from orders, balances and
/// positions: the highest id, the prices and the countdowns.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct EngineMarks {
    /// An upper bound of all ids used so far, of any kind.
    pub(crate) ids: u64,
    /// The state of each market by symbol.
    pub(crate) markets: BTreeMap<String, MarketMarks>,
}

/// The journaled state of one market.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct MarketMarks {
    #[serde(with = "text")]
    pub(crate) last_price: Decimal,
    /// Countdowns by account.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) countdowns: BTreeMap<String, i64>,
    /// Zero while the mark price follows the last price.
    #[serde(default, with = "text", skip_serializing_if = "Decimal::is_zero")]
    pub(crate) pinned_mark: Decimal,
}

impl EngineMarks {
    /// Returns whether both have the same countdowns and pinned mark prices.
    pub(crate) fn has_same_settings(&self, other: &EngineMarks) -> bool {
        let is_same = |(one, other): (&MarketMarks, &MarketMarks)| {
            one.countdowns == other.countdowns && one.pinned_mark == other.pinned_mark
        };
        self.markets.len() == other.markets.len()
            && self.markets.values().zip(other.markets.values()).all(is_same)
    }
}

/// The error for journaled data about a symbol that the engine does not have.
#[derive(Debug, Error)]
#[error("unknown symbol {0:?}")]
pub struct UnknownSymbol(String);

impl Engine {
    /// Returns the current marks, for the journal.
    pub(crate) fn marks(&self) -> EngineMarks {
        let of_market = |market: &Market| MarketMarks {
            last_price: market.last_price,
            countdowns: market.countdowns.clone(),
            pinned_mark: market.pinned_mark.unwrap_or_default(),
        };
        EngineMarks {
            ids: self.highest_id(),
            markets: self.markets.iter().map(|(name, market)| (name.clone(), of_market(market))).collect(),
        }
    }

    /// Returns the highest value of the id counters, on any market. The id of an algo order counts without
    /// `ALGO_IDS_BASE`.
    pub(crate) fn highest_id(&self) -> u64 {
        self.markets
            .values()
            .map(|market| market.highest_id())
            .fold(self.report_ids.max(self.algo_ids), u64::max)
    }

    /// Continues with ids above the used ones, and with the earlier prices and countdowns.
    pub(crate) fn resume(&mut self, marks: &EngineMarks) -> Result<(), UnknownSymbol> {
        self.report_ids = marks.ids;
        self.list_ids = marks.ids;
        self.algo_ids = marks.ids;
        for market in self.markets.values_mut() {
            market.skip_ids(marks.ids);
        }

        for (symbol, marks) in &marks.markets {
            let market = self.journaled_market(symbol)?;
            market.last_price = marks.last_price;
            market.countdowns = marks.countdowns.clone();
            market.pinned_mark = Some(marks.pinned_mark).filter(|price| !price.is_zero());
        }
        Ok(())
    }

    /// Restores an open order. At the same price, the order restored first has priority.
    pub(crate) fn resume_order(&mut self, order: &Order) -> Result<(), UnknownSymbol> {
        let market = self.journaled_market(&order.symbol)?;
        if order.is_working {
            market.book.insert(order);
        } else {
            market.stops.insert(order.id);
        }
        market.admit(order.clone());
        Ok(())
    }

    /// Restores an algo order whose status is not final.
    pub(crate) fn resume_algo(&mut self, algo: &AlgoOrder) -> Result<(), UnknownSymbol> {
        self.journaled_market(&algo.stop.symbol)?.algos.insert(algo.stop.id, algo.clone());
        Ok(())
    }

    /// Restores a list that has an open leg.
    pub(crate) fn resume_list(&mut self, list: &OrderList) -> Result<(), UnknownSymbol> {
        self.journaled_market(&list.symbol)?.lists.insert(list.id, list.clone());
        Ok(())
    }

    /// Restores an account. The market maker gets the other side of every position, but its balances start
    /// anew.
    pub(crate) fn resume_account(&mut self, name: &str, restored: &Holdings) -> Result<(), UnknownSymbol> {
        let may_owe = self.product == Product::Futures;
        let account = self.accounts.entry(name.to_owned()).or_insert_with(|| Account::new(may_owe));
        account.resume(restored);
        for (symbol, positions) in &restored.positions {
            let market = self.journaled_market(symbol)?;
            market.positions.insert(name.to_owned(), *positions);

            // The journal omits the market maker, but the positions in a contract must add up to zero.
            let house = &mut market.positions.entry(HOUSE.into()).or_default().both;
            let net = positions.net();
            house.quantity = sub(house.quantity, net.quantity);
            house.cost = sub(house.cost, net.cost);
        }
        Ok(())
    }

    /// Returns the market of a symbol that the journal names.
    fn journaled_market(&mut self, symbol: &str) -> Result<&mut Market, UnknownSymbol> {
        self.markets.get_mut(symbol).ok_or_else(|| UnknownSymbol(symbol.to_owned()))
    }
}
