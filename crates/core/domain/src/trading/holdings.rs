//! The holdings of an account, and the sales by hand that they cover.
//!
//! *Holdings* are the coins of an account that are in no position. If an account had 5 BTC before its bot
//! bought 1, the position is 1 and the holdings are 5.
//!
//! An owner who sells long-term coins at the exchange is not short afterwards. Such a sale stays in the
//! position `by hand` until an operator assigns it, but it must neither use `position_max` nor gain or lose
//! with the market.
//!
//! A trade *by hand* is one that was not placed through this cluster.

use std::collections::BTreeMap;

use planted::Bug;

use crate::trading::records::Trading;
use crate::trading::scope::{Holder, PositionKey};
use crate::trading::total::Total;
use crate::{AccountId, Asset};

impl Trading {
    /// Returns the part of a quantity sold by hand that the holdings cover. `key` is the position `by hand`.
    pub(crate) fn covered_sale(&self, key: &PositionKey, sold: Total) -> Total {
        if sold <= Total::ZERO || planted::is_active(Bug::SaleByHandIsShort) {
            return Total::ZERO;
        }
        sold.min(self.holdings(key)).max(Total::ZERO)
    }

    /// Returns the holdings in the base asset of a position `by hand`, as they were before its trades.
    fn holdings(&self, by_hand: &PositionKey) -> Total {
        let Some(balances) = self.balances.get(&by_hand.account) else { return Total::ZERO };
        let Some(base) = self.base_of(by_hand) else { return Total::ZERO };

        // The holdings are the balance without the positions in this asset. Taking off a sale adds its coins
        // back.
        let mut holdings = balances.of(base).expected();

        // An accepted finding can stand for trades that have not arrived yet, and whose coins are no
        // holdings.
        if let Some(books) = self.journal.books.get(&by_hand.account) {
            holdings = holdings.minus(books.accepted_balances.open(base));
        }

        for key in self.position_keys() {
            if key.account != by_hand.account || self.base_of(key) != Some(base) {
                continue;
            }

            // Symbols with the same base asset use the holdings in the order of their names. So the coins
            // that were sold by hand in an earlier symbol are not added back: they must not cover two sales.
            let quantity = self.quantity(key);
            let is_earlier_sale =
                key.holder == Holder::ByHand && key.symbol < by_hand.symbol && quantity < Total::ZERO;
            if !is_earlier_sale {
                holdings = holdings.minus(quantity);
            }
        }
        holdings
    }

    /// Returns the sum of the strategies' long positions in each asset of each account.
    pub fn long_positions(&self) -> BTreeMap<(&AccountId, &Asset), Total> {
        let mut sums = BTreeMap::new();
        for key in self.position_keys().filter(|key| key.holder.strategy().is_some()) {
            let quantity = self.quantity(key);
            if quantity > Total::ZERO
                && let Some(base) = self.base_of(key)
            {
                let sum: &mut Total = sums.entry((&key.account, base)).or_default();
                *sum = sum.plus(quantity);
            }
        }
        sums
    }
}
