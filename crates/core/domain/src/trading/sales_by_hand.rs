//! Unassigned sales by hand on Spot, and the part of each position that they put in *doubt*.
//!
//! A bot holds 1 BTC, and the owner sells 0.4 on the exchange's website. That can have been the bot's coins
//! or the holdings, so the bot certainly has only 0.6. A sale counts only against what was held at its time:
//! if the bot buys another coin, it certainly has 1.6. A purchase by hand offsets nothing, because its coins
//! are the owner's.

use std::collections::{BTreeMap, BTreeSet};

use crate::limits::ORDERS_AFTER_SALE_BY_HAND_MAX;
use crate::orders::Side;
use crate::orders::table::Orders;
use crate::trading::command::Adjustment;
use crate::trading::execution::ExecutionChange;
use crate::trading::protection::{Doubt, SalesByHand};
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, PositionKey};
use crate::trading::total::Total;
use crate::trading::venue::Market;
use crate::{FeatureLevel, LogTime, Serial, level};

// Questions.
impl Trading {
    /// Returns the part of a position that sales by hand may have closed; `None` if the log keeps no such
    /// record for it.
    pub(crate) fn doubt(&self, key: &PositionKey, level: FeatureLevel) -> Option<Total> {
        let is_kept = key.holder != Holder::ByHand && self.keeps_doubts(key, level);
        is_kept.then(|| self.protection.doubts.get(key).map_or(Total::ZERO, |doubt| doubt.quantity))
    }

    /// Returns the part of a doubt that open sales from before it offer already. It must not count against a
    /// later purchase a second time.
    pub(crate) fn offered_doubt(&self, key: &PositionKey) -> Total {
        let Some(&Doubt { quantity, exposed, offered }) = self.protection.doubts.get(key) else {
            return Total::ZERO;
        };
        offered.minus(exposed.minus(quantity)).min(quantity).max(Total::ZERO)
    }

    /// Returns the sum of the unassigned sales by hand in the symbol of a position.
    pub fn sold_by_hand(&self, key: &PositionKey) -> Total {
        let sales = self.protection.sales_by_hand.get(&key.held_by(Holder::ByHand));
        sales.map_or(Total::ZERO, |sales| sales.quantity)
    }

    /// Returns the quantity that may have come from the holdings, because a stop or an exit has sold coins
    /// that the unassigned sales by hand may have sold already.
    pub fn sold_twice(&self, by_hand: &PositionKey) -> Total {
        let sales = self.protection.sales_by_hand.get(by_hand);
        sales.map_or(Total::ZERO, |sales| sales.sold_again.min(sales.quantity))
    }

    pub(crate) fn keeps_doubts(&self, key: &PositionKey, level: FeatureLevel) -> bool {
        level >= level::DOUBTS && self.configuration.market_of(&key.account) == Market::Spot
    }
}

// Trades.
impl Trading {
    /// Follows trades that have counted already, each with its time at the exchange. `orders` show what was
    /// bought after a sale of which the log learns late.
    pub(crate) fn follow_sales_by_hand<'a>(
        &mut self,
        trades: impl Iterator<Item = (&'a ExecutionChange, i64)>,
        orders: &Orders,
        level: FeatureLevel,
        serial: Serial,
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
                    (sum.last_ms, sum.serial) = (sum.last_ms.max(venue_ms), serial);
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
            let later = self.bought_since(orders, by_hand, sum.last_ms);
            self.count_sales_by_hand(by_hand, sum, &later);
        }
    }

    /// Returns the coins of each position in a symbol that were bought after a time at the exchange, and are
    /// still held.
    fn bought_since(
        &self,
        orders: &Orders,
        by_hand: &PositionKey,
        venue_ms: i64,
    ) -> BTreeMap<PositionKey, Total> {
        let coin = self.base_of(by_hand);
        let recent = orders.changed_since(LogTime::ZERO).take(ORDERS_AFTER_SALE_BY_HAND_MAX);

        let mut changes = Vec::new();
        for order in
            recent.filter(|order| *order.account() == by_hand.account && *order.symbol() == by_hand.symbol)
        {
            let evidence = order.evidence();
            for (_, fill) in evidence.fills.iter() {
                let Some(at_ms) =
                    evidence.traded_ms(fill).or(order.submitted_ms()).filter(|at_ms| *at_ms > venue_ms)
                else {
                    continue;
                };
                let fee =
                    fill.commission.as_ref().filter(|fee| Some(&fee.asset) == coin).map(|fee| fee.amount);
                let is_purchase = order.side() == Some(Side::Buy) && !fill.is_bust;
                let bought =
                    if is_purchase { fill.quantity.into() } else { Total::from(fill.quantity).negated() };
                changes.push((at_ms, order.position_key(), bought.minus(fee.unwrap_or_default().into())));
            }
        }

        // A sale takes the later coins first, because the earlier ones may be gone.
        changes.sort();
        let mut later = BTreeMap::new();
        for (_, key, change) in changes {
            let held: &mut Total = later.entry(key).or_default();
            *held = held.plus(change).max(Total::ZERO);
        }
        later
    }

    /// Takes over the sales by hand from before [`level::DOUBTS`], of which only the sum with the purchases
    /// is known.
    pub(crate) fn count_earlier_sales_by_hand(&mut self, serial: Serial) {
        let is_by_hand =
            |key: &&PositionKey| key.holder == Holder::ByHand && self.keeps_doubts(key, level::DOUBTS);
        for by_hand in Vec::from_iter(self.position_keys().filter(is_by_hand).cloned()) {
            let quantity = self.quantity(&by_hand).negated();
            self.count_sales_by_hand(
                &by_hand,
                SalesByHand { quantity, serial, ..SalesByHand::default() },
                &BTreeMap::new(),
            );
        }
    }

    /// Keeps a doubt within its position, so that it does not count against a later purchase. `offered` is
    /// the open quantity of the sales from before it.
    pub(crate) fn update_doubt(&mut self, key: &PositionKey, offered: Total) {
        self.edit_doubt(key, |doubt| Doubt { offered, ..doubt });
    }

    /// Follows the fill of a sale from before a doubt.
    pub(crate) fn sell_exposed_coins(&mut self, key: &PositionKey, sold: Total) {
        let in_doubt =
            |trading: &Self| trading.protection.doubts.get(key).map_or(Total::ZERO, |it| it.quantity);
        let before = in_doubt(self);
        self.edit_doubt(key, |doubt| Doubt { exposed: doubt.exposed.minus(sold), ..doubt });

        let sold_again = before.minus(in_doubt(self)).max(Total::ZERO);
        if let Some(sales) = self.protection.sales_by_hand.get_mut(&key.held_by(Holder::ByHand)) {
            sales.sold_again = sales.sold_again.plus(sold_again);
        }
    }

    fn precedes_sale_by_hand(&self, key: &PositionKey, venue_ms: i64) -> bool {
        let sales = &self.protection.sales_by_hand;
        !sales.is_empty() && sales.get(&key.held_by(Holder::ByHand)).is_some_and(|it| venue_ms < it.last_ms)
    }

    /// Adds sales to those of a symbol, and to the doubt of each position in it. A quantity below zero takes
    /// sales away, and lowers a doubt only as far as the remaining ones no longer explain it. `later` has the
    /// coins that were bought after the added sales.
    fn count_sales_by_hand(
        &mut self,
        by_hand: &PositionKey,
        added: SalesByHand,
        later: &BTreeMap<PositionKey, Total>,
    ) {
        let before = self.protection.sales_by_hand.remove(by_hand).unwrap_or_default();
        let quantity = before.quantity.plus(added.quantity);
        if quantity > Total::ZERO {
            let serial = if added.quantity > Total::ZERO { added.serial } else { before.serial };
            let sales =
                SalesByHand { quantity, last_ms: before.last_ms.max(added.last_ms), serial, ..before };
            self.protection.sales_by_hand.insert(by_hand.clone(), sales);
        }

        let PositionKey { account, symbol, .. } = by_hand;
        let open = PositionKey::rows_in(&self.counters.positions, account, symbol).map(|(key, _)| key);
        let in_doubt = PositionKey::rows_in(&self.protection.doubts, account, symbol).map(|(key, _)| key);
        for key in BTreeSet::from_iter(open.chain(in_doubt).filter(|key| *key != by_hand).cloned()) {
            let exposed = self.held(&key);
            let earlier = exposed.minus(later.get(&key).copied().unwrap_or_default());
            self.edit_doubt(&key, |doubt| {
                let is_sale = added.quantity > Total::ZERO;
                if is_sale {
                    let quantity = doubt.quantity.plus(added.quantity).min(earlier).max(doubt.quantity);
                    Doubt { quantity, exposed, ..doubt }
                } else {
                    doubt
                }
            });
        }
    }

    /// Adds coins that were held at the time of the sales by hand, or takes such coins away.
    fn change_doubt(&mut self, key: &PositionKey, change: Total) {
        self.edit_doubt(key, |doubt| Doubt {
            quantity: doubt.quantity.plus(change),
            exposed: doubt.exposed.plus(change),
            ..doubt
        });
    }

    /// Changes a doubt, which exceeds neither the coins that were exposed nor the unassigned sales.
    fn edit_doubt(&mut self, key: &PositionKey, edit: impl FnOnce(Doubt) -> Doubt) {
        let edited = edit(self.protection.doubts.remove(key).unwrap_or_default());
        let exposed = edited.exposed.min(self.held(key));
        let quantity = edited.quantity.min(exposed).min(self.sold_by_hand(key));
        if quantity > Total::ZERO {
            self.protection.doubts.insert(key.clone(), Doubt { quantity, exposed, ..edited });
        }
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
            let doubt = self.protection.doubts.get(&source).map_or(Total::ZERO, |doubt| doubt.quantity);
            if let Some(target) = adjustment.target() {
                self.change_doubt(&target, doubt.min(quantity).max(Total::ZERO));
            }
            return;
        }

        let sold = quantity.negated().max(Total::ZERO);
        if let Some(target) = adjustment.target() {
            self.resolve_doubt(&target, sold);
        }
        if self.quantity(&source).is_zero() {
            self.forget_sales_by_hand(&source);
        } else {
            self.take_sales_by_hand_away(&source, sold);
        }
    }

    /// Ends the doubt about coins that an operator has confirmed as sold from this position. A flatten has
    /// not left those coins either.
    pub(crate) fn resolve_doubt(&mut self, key: &PositionKey, sold: Total) {
        self.change_doubt(key, sold.negated());

        let confirmed = sold.min(self.sold_by_hand(key));
        if confirmed > Total::ZERO {
            self.switches.reduce_residuals(key, key.holder.strategy(), Side::Sell, confirmed);
        }
    }

    /// Ends all doubts in a symbol whose trades by hand are all assigned.
    pub(crate) fn forget_sales_by_hand(&mut self, by_hand: &PositionKey) {
        self.take_sales_by_hand_away(by_hand, self.sold_by_hand(by_hand));
    }

    fn take_sales_by_hand_away(&mut self, by_hand: &PositionKey, sold: Total) {
        let sales = SalesByHand { quantity: sold.negated(), ..SalesByHand::default() };
        self.count_sales_by_hand(by_hand, sales, &BTreeMap::new());
    }
}
