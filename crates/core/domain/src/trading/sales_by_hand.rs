//! Unassigned sales by hand on Spot, and the part of each position that they put in *doubt*.
//!
//! A bot holds 1 BTC, and the owner sells 0.4 on the exchange's website. That can have been the bot's coins or
//! the holdings, so the bot certainly has only 0.6. A sale counts only against what was held at its time: if
//! the bot buys another coin, it certainly has 1.6. A purchase by hand offsets nothing, because its coins are
//! the owner's.

use std::collections::BTreeMap;

use crate::FeatureLevel;
use crate::level;
use crate::orders::Side;
use crate::trading::command::Adjustment;
use crate::trading::execution::ExecutionChange;
use crate::trading::exposure::update_or_remove;
use crate::trading::protection::SalesByHand;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, PositionKey};
use crate::trading::total::Total;
use crate::trading::venue::Market;

// Questions.
impl Trading {
    /// Returns the part of a position that sales by hand may have closed; `None` if the log keeps no such
    /// record for it.
    pub(crate) fn doubt(&self, key: &PositionKey, level: FeatureLevel) -> Option<Total> {
        let is_kept = key.holder != Holder::ByHand && self.keeps_doubts(key, level);
        is_kept.then(|| self.protection.doubts.get(key).copied().unwrap_or_default())
    }

    /// Returns the sum of the unassigned sales by hand in the symbol of a position.
    pub fn sold_by_hand(&self, key: &PositionKey) -> Total {
        let sales = self.protection.sales_by_hand.get(&key.held_by(Holder::ByHand));
        sales.map_or(Total::ZERO, |sales| sales.quantity)
    }

    fn keeps_doubts(&self, key: &PositionKey, level: FeatureLevel) -> bool {
        level >= level::DOUBTS && self.configuration.market_of(&key.account) == Market::Spot
    }
}

// Trades.
impl Trading {
    /// Follows trades that have counted already, each with its time at the exchange.
    pub(crate) fn follow_sales_by_hand<'a>(
        &mut self,
        trades: impl Iterator<Item = (&'a ExecutionChange, i64)>,
        level: FeatureLevel,
    ) {
        // A fill can be taken back and added again with more details, so only the sums count.
        let mut sales = BTreeMap::<&PositionKey, SalesByHand>::new();
        let mut earlier_purchases = BTreeMap::<&PositionKey, Total>::new();

        for (change, venue_ms) in trades {
            let key = &change.execution.key;
            match (key.holder == Holder::ByHand, change.execution.side) {
                (true, Side::Sell) if self.keeps_doubts(key, level) => {
                    let sum = sales.entry(key).or_default();
                    sum.quantity = sum.quantity.minus(change.bought());
                    sum.last_ms = sum.last_ms.max(venue_ms);
                }
                // The log can learn of a purchase after it has learned of a later sale.
                (false, Side::Buy) if self.precedes_sale_by_hand(key, venue_ms) => {
                    let sum = earlier_purchases.entry(key).or_default();
                    *sum = sum.plus(change.bought());
                }
                _ => {}
            }
        }

        for (key, bought) in earlier_purchases {
            self.change_doubt(key, bought.max(Total::ZERO));
        }
        for (by_hand, sum) in sales {
            self.count_sales_by_hand(by_hand, sum);
        }
    }

    /// Takes over the sales by hand from before [`level::DOUBTS`], of which only the sum with the purchases is
    /// known.
    pub(crate) fn count_earlier_sales_by_hand(&mut self) {
        let is_by_hand =
            |key: &&PositionKey| key.holder == Holder::ByHand && self.keeps_doubts(key, level::DOUBTS);
        for by_hand in Vec::from_iter(self.position_keys().filter(is_by_hand).cloned()) {
            let quantity = self.quantity(&by_hand).negated();
            self.count_sales_by_hand(&by_hand, SalesByHand { quantity, last_ms: 0 });
        }
    }

    /// Keeps a doubt within its position, so that it does not count against a later purchase.
    pub(crate) fn limit_doubt(&mut self, key: &PositionKey) {
        if self.protection.doubts.contains_key(key) {
            self.change_doubt(key, Total::ZERO);
        }
    }

    fn precedes_sale_by_hand(&self, key: &PositionKey, venue_ms: i64) -> bool {
        let sales = &self.protection.sales_by_hand;
        !sales.is_empty() && sales.get(&key.held_by(Holder::ByHand)).is_some_and(|it| venue_ms < it.last_ms)
    }

    /// Adds sales to those of a symbol, and to the doubt of each position in it. A quantity below zero takes
    /// sales away, and lowers a doubt only as far as the remaining ones no longer explain it.
    fn count_sales_by_hand(&mut self, by_hand: &PositionKey, added: SalesByHand) {
        let before = self.protection.sales_by_hand.remove(by_hand).unwrap_or_default();
        let quantity = before.quantity.plus(added.quantity);
        if quantity > Total::ZERO {
            let sales = SalesByHand { quantity, last_ms: before.last_ms.max(added.last_ms) };
            self.protection.sales_by_hand.insert(by_hand.clone(), sales);
        }

        let PositionKey { account, symbol, .. } = by_hand;
        let open = PositionKey::rows_in(&self.counters.positions, account, symbol);
        let in_doubt = PositionKey::rows_in(&self.protection.doubts, account, symbol);
        let keys = BTreeMap::from_iter(open.chain(in_doubt)).into_keys().filter(|key| *key != by_hand);
        for key in Vec::from_iter(keys.cloned()) {
            self.change_doubt(&key, added.quantity.max(Total::ZERO));
        }
    }

    /// Changes a doubt, which exceeds neither its position nor the unassigned sales.
    fn change_doubt(&mut self, key: &PositionKey, change: Total) {
        let greatest = self.held(key).min(self.sold_by_hand(key));
        update_or_remove(&mut self.protection.doubts, key.clone(), |doubt| {
            doubt.plus(change).min(greatest).max(Total::ZERO)
        });
    }
}

// An operator's word.
impl Trading {
    /// Follows an adjustment that has moved its quantity already.
    pub(crate) fn follow_assigned_sales(&mut self, adjustment: &Adjustment) {
        let Some(source) = adjustment.source().filter(|key| !self.sold_by_hand(key).is_zero()) else {
            return;
        };
        let quantity = Total::from(adjustment.quantity);

        // Restored purchases take their doubt along to their strategy.
        if source.holder == Holder::Restored {
            let doubt = self.protection.doubts.get(&source).copied().unwrap_or_default();
            if let Some(target) = adjustment.target() {
                self.change_doubt(&target, doubt.min(quantity).max(Total::ZERO));
            }
            self.limit_doubt(&source);
            return;
        }

        let sold = quantity.negated().max(Total::ZERO);
        if let Some(target) = adjustment.target() {
            self.resolve_doubt(&target, sold);
        }
        if self.quantity(&source).is_zero() {
            self.forget_sales_by_hand(&source);
        } else {
            self.count_sales_by_hand(&source, SalesByHand { quantity: sold.negated(), last_ms: 0 });
        }
    }

    /// Ends the doubt about coins that an operator has confirmed as sold from this position.
    pub(crate) fn resolve_doubt(&mut self, key: &PositionKey, sold: Total) {
        self.change_doubt(key, sold.negated());
    }

    /// Ends all doubts in a symbol whose trades by hand are all assigned.
    pub(crate) fn forget_sales_by_hand(&mut self, by_hand: &PositionKey) {
        let quantity = self.sold_by_hand(by_hand).negated();
        self.count_sales_by_hand(by_hand, SalesByHand { quantity, last_ms: 0 });
    }
}
