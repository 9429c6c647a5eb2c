//! Exposure: quantity, notional and number of the open orders, summed by every key that a limit may count.
//!
//! The sums follow from the orders in memory and are rebuilt from them, so they are in no digest and no
//! snapshot. The caller removes an order as it was before a change, and adds it as it is after the change. It
//! must never remove an open order that was not added: that panics, which ends the process.
//!
//! The venue fills at most one of several alternatives, so they count with the greatest of them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::orders::id::OrderId;
use crate::orders::intent::{PositionSide, Side};
use crate::orders::order::Order;
use crate::trading::scope::{Holder, LimitKey, PositionKey, SymbolSide};
use crate::trading::total::Total;
use crate::trading::venue::{Market, Valuation};
use crate::{Asset, Decimal, LogTime, Serial, VenueOrderId};

/// Part of an order that may still be filled, from its authorisation on.
#[derive(Clone, Debug)]
pub struct OrderExposure<'a> {
    pub key: PositionKey,
    pub side: Side,
    /// Quantity that is not in the positions yet: the order's quantity, or the quantity filled once the order
    /// is known to be closed, less the fills that have been counted. Never below zero.
    pub remaining: Decimal,
    /// Whether the venue may still fill the order. A closed order counts until all its fills are known, but
    /// not as an open order.
    pub is_open: bool,
    /// Whether the venue keeps the order from opening or enlarging a position. Its quantity then counts
    /// towards no limit.
    pub is_reducing: bool,
    /// Valuation from its authorisation. `None`: it has none, and no notional.
    pub valuation: Option<&'a Valuation>,
    /// Notional of an order by amount: the part of the amount that `remaining` stands for.
    pub amount: Option<Decimal>,
}

/// Sum of open orders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenTotals {
    pub buy: Total,
    pub sell: Total,
    pub orders: u64,
}

/// Sums of all orders that may still be filled.
///
/// Invariants: every row has an order; removing an order undoes adding it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exposures {
    /// Sums for each position.
    own: BTreeMap<PositionKey, OpenTotals>,
    /// Sums for limits, which never net one position side against the other.
    open: BTreeMap<(LimitKey, PositionSide), OpenTotals>,
    /// Restored orders alone, by the keys of their account.
    restored: BTreeMap<LimitKey, OpenTotals>,
    /// Remaining quantities of the reducing orders in one-way mode, which `open` leaves out.
    reducing: BTreeMap<SymbolSide, Total>,
    /// Remaining quantities of the orders on one side of which only one can be filled.
    alternatives: Greatest<Group>,
    /// Notionals of the same orders, by their quote asset.
    alternative_notionals: Greatest<(Group, Asset)>,
    /// Fills that bots have reported beyond their authorisations, and that nothing confirms. No row counts
    /// orders.
    unauthorized: BTreeMap<PositionKey, OpenTotals>,
    /// The part of `own` in sales whose cancel only their bot has confirmed.
    canceled_sales: BTreeMap<PositionKey, Total>,
    /// Notionals for limits, by their quote asset.
    notional: BTreeMap<(LimitKey, Asset), Total>,
    /// Orders in memory by their terms and the time of their authorisation, for the duplicate check.
    authorised: BTreeSet<(u128, LogTime, OrderId)>,
}

/// *Alternatives* are orders of which the venue fills at most one: the legs of an OCO list, or an order with
/// its conditional replacements.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Alternatives {
    /// Legs of an external order list.
    External(VenueOrderId),
    /// Orders of the cluster, by the first of them.
    Own(OrderId),
}

/// Alternatives on one side of a position.
type Group = (PositionKey, Side, Alternatives);

/// Groups of amounts, each of which counts with its greatest.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Greatest<K>(BTreeMap<K, BTreeMap<OrderId, Total>>);

/// Amounts with which one order counts in the sums of its position and of its limits.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Share {
    quantity: Total,
    notional: Total,
    /// 1 for an open order, and 0 for a closed one whose fills are missing.
    orders: u64,
}

/// Direction in which an order changes the sums.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Add,
    Remove,
}

impl Exposures {
    /// Adds an order to the sums with its whole remaining quantity, as one without alternatives.
    pub fn add(&mut self, order: &OrderExposure<'_>) {
        self.change_sums(order, Share::default(), order.share());
    }

    /// Removes an order, which must be given as it was when it was added.
    pub fn remove(&mut self, order: &OrderExposure<'_>) {
        self.change_sums(order, order.share(), Share::default());
    }

    /// Has the effect of removing `old` and adding `new`, but searches each sum at most once.
    fn replace(&mut self, old: &OrderExposure<'_>, new: &OrderExposure<'_>) {
        if old.has_same_sums(new) {
            self.change_sums(new, old.share(), new.share());
        } else {
            self.remove(old);
            self.add(new);
        }
    }

    /// Adds an order to the sums, and its terms to the duplicate check.
    pub(crate) fn add_order(&mut self, order: &Order) {
        self.count_order(order, Change::Add);
        if let (Some(authorization), Some(intent)) = (&order.authorization, order.intent()) {
            self.remember(intent.terms(), authorization.at, order.id);
        }
    }

    /// Removes an order and its terms. The order must be given as it was when it was added.
    pub(crate) fn remove_order(&mut self, order: &Order) {
        self.count_order(order, Change::Remove);
        if let (Some(authorization), Some(intent)) = (&order.authorization, order.intent()) {
            self.forget(intent.terms(), authorization.at, order.id);
        }
    }

    /// Replaces an order, given as it was when it was added, by its next version.
    pub(crate) fn replace_order(&mut self, before: &Order, after: &Order) {
        // Most changes are reports, which leave the entry in the duplicate check as it is.
        if before.authorization != after.authorization || before.origin != after.origin {
            self.remove_order(before);
            self.add_order(after);
            return;
        }
        if has_further_sums(before) || has_further_sums(after) {
            self.count_order(before, Change::Remove);
            self.count_order(after, Change::Add);
            return;
        }

        match (before.exposure(), after.exposure()) {
            (Some(old), Some(new)) => self.replace(&old, &new),
            (Some(old), None) => self.remove(&old),
            (None, Some(new)) => self.add(&new),
            (None, None) => {}
        }
    }

    /// Adds an order to all sums, or removes it from them. [`has_further_sums`] must name each case in which
    /// this does more than [`Self::add`] or [`Self::remove`].
    fn count_order(&mut self, order: &Order, change: Change) {
        if let Some((side, quantity)) = order.unauthorized_fills() {
            // These are fills, so they add no open order.
            let fills = OpenTotals::on_side(side, quantity.into(), 0);
            update_or_remove(&mut self.unauthorized, order.position_key(), |sum| {
                change.apply_to_orders(sum, fills)
            });
        }

        let Some(exposure) = order.exposure() else { return };
        let mut share = exposure.share();

        if let Some(quantity) = order.unconfirmed_cancel().filter(|_| exposure.side == Side::Sell) {
            update_or_remove(&mut self.canceled_sales, order.position_key(), |sum| {
                change.apply_to_total(sum, quantity.into())
            });
        }

        if exposure.is_reducing
            && let Some(side) = symbol_side_of(order)
        {
            // An order without a quantity of its own can close any position.
            let is_unbounded = exposure.is_open && order.quantity(&order.venue).is_none();
            let closable = if is_unbounded { Total::TOO_LARGE } else { share.quantity };
            update_or_remove(&mut self.reducing, side, |sum| change.apply_to_total(sum, closable));
        }

        // An order that has alternatives counts only with the amount by which it changes the greatest of
        // them.
        if let Some(group) = group_of(order, &exposure) {
            share.quantity = self.alternatives.change(group.clone(), order.id, share.quantity, change);

            // Alternatives can have different prices, so the greatest notional need not be that of the
            // greatest quantity.
            if let Some(valuation) = exposure.valuation {
                let group = (group, valuation.quote.clone());
                share.notional = self.alternative_notionals.change(group, order.id, share.notional, change);
            }
        }

        match change {
            Change::Add => self.change_sums(&exposure, Share::default(), share),
            Change::Remove => self.change_sums(&exposure, share, Share::default()),
        }
    }

    /// Remembers the terms of an order ([`Intent::terms`](crate::orders::intent::Intent::terms)) and when it
    /// was authorised, as long as it is in memory.
    pub fn remember(&mut self, terms: u128, at: LogTime, order: OrderId) {
        self.authorised.insert((terms, at, order));
    }

    /// Reverses [`Self::remember`].
    pub fn forget(&mut self, terms: u128, at: LogTime, order: OrderId) {
        self.authorised.remove(&(terms, at, order));
    }

    /// Returns the open orders of one strategy on one account, in one symbol.
    pub fn own(&self, key: &PositionKey) -> OpenTotals {
        self.own.get(key).copied().unwrap_or_default()
    }

    /// Returns the open orders of an account or a strategy, in all symbols or in one.
    pub fn open(&self, key: &LimitKey) -> OpenTotals {
        // `Both` is the first position side and `Short` the last, so the range has all three.
        let sides = (key.clone(), PositionSide::Both)..=(key.clone(), PositionSide::Short);
        self.open.range(sides).fold(OpenTotals::default(), |sum, (_, open)| sum.plus(*open))
    }

    /// Returns the open orders of an account or a strategy that trade one position side.
    pub fn open_on(&self, key: LimitKey, position_side: PositionSide) -> OpenTotals {
        self.open.get(&(key, position_side)).copied().unwrap_or_default()
    }

    /// Returns the quantity that the reducing orders on a side can have closed without the log's knowledge.
    pub(crate) fn reducing(&self, side: &SymbolSide) -> Total {
        self.reducing.get(side).copied().unwrap_or_default()
    }

    /// Returns the restored orders of an account, in all symbols or in one.
    pub fn restored(&self, key: &LimitKey) -> OpenTotals {
        self.restored.get(key).copied().unwrap_or_default()
    }

    /// Returns the quantities of a position that only untrusted reports show, beyond the authorised
    /// quantities of its orders.
    pub fn unauthorized(&self, key: &PositionKey) -> OpenTotals {
        self.unauthorized.get(key).copied().unwrap_or_default()
    }

    /// Returns the quantity of a position's open sales whose cancel only their bot has confirmed.
    pub(crate) fn canceled_sales(&self, key: &PositionKey) -> Total {
        self.canceled_sales.get(key).copied().unwrap_or_default()
    }

    /// Returns the quantity and the notional, in this order, with which an order counts together with its
    /// alternatives: the greatest of each. Returns `None` if the order has no exposure.
    pub(crate) fn with_alternatives(&self, order: &Order) -> Option<(Total, Total)> {
        let exposure = order.exposure()?;
        let Some(group) = group_of(order, &exposure) else {
            return Some((exposure.remaining.into(), exposure.notional()));
        };

        let notional = match exposure.valuation {
            Some(valuation) => {
                self.alternative_notionals.greatest_in(&(group.clone(), valuation.quote.clone()))
            }
            None => Total::ZERO,
        };
        Some((self.alternatives.greatest_in(&group), notional))
    }

    /// Returns the keys of all positions with open orders.
    pub fn positions(&self) -> impl Iterator<Item = &PositionKey> {
        self.own.keys()
    }

    /// Returns those of them that share the account and the symbol of a position.
    pub(crate) fn positions_beside<'a>(
        &'a self,
        key: &'a PositionKey,
    ) -> impl Iterator<Item = &'a PositionKey> {
        PositionKey::rows_in(&self.own, &key.account, &key.symbol).map(|(other, _)| other)
    }

    /// Returns the notional of open orders in the asset `quote`.
    pub fn notional(&self, key: &LimitKey, quote: &Asset) -> Total {
        self.notional.get(&(key.clone(), quote.clone())).copied().unwrap_or_default()
    }

    /// Returns when the last order with these terms was authorised.
    pub fn last_authorised(&self, terms: u128) -> Option<LogTime> {
        let first = (terms, LogTime::ZERO, OrderId(Serial(0)));
        let last = (terms, LogTime::MAX, OrderId(Serial(u64::MAX)));
        self.authorised.range(first..=last).next_back().map(|(_, at, _)| *at)
    }

    /// Replaces an order's share in the sums of its position, and of every limit that covers it.
    fn change_sums(&mut self, order: &OrderExposure<'_>, old: Share, new: Share) {
        if old == new {
            return;
        }

        let position = &order.key;
        let for_position = |share: Share| OpenTotals::on_side(order.side, share.quantity, share.orders);
        update_or_remove(&mut self.own, position.clone(), |open| {
            open.minus(for_position(old)).plus(for_position(new))
        });

        // A reducing order cannot enlarge a position, so limits count it as an open order, but not its
        // quantity.
        let for_limits = |share: Share| {
            let quantity = if order.is_reducing { Total::ZERO } else { share.quantity };
            OpenTotals::on_side(order.side, quantity, share.orders)
        };
        let replace_share = |open: OpenTotals| open.minus(for_limits(old)).plus(for_limits(new));

        for key in LimitKey::all(&position.account, position.holder.strategy(), &position.symbol) {
            if position.holder == Holder::Restored {
                update_or_remove(&mut self.restored, key.clone(), replace_share);
            }
            if let Some(valuation) = order.valuation
                && old.notional != new.notional
            {
                let key = (key.clone(), valuation.quote.clone());
                update_or_remove(&mut self.notional, key, |sum| sum.minus(old.notional).plus(new.notional));
            }
            update_or_remove(&mut self.open, (key, position.position_side), replace_share);
        }
    }
}

impl OrderExposure<'_> {
    /// Returns the notional of the remaining quantity; zero if the order has neither an amount nor a
    /// valuation.
    pub fn notional(&self) -> Total {
        match self.amount {
            Some(amount) => amount.into(),
            None => self.valuation.map_or(Total::ZERO, |valuation| valuation.notional(self.remaining)),
        }
    }

    /// Returns the share of an order without alternatives.
    fn share(&self) -> Share {
        Share { quantity: self.remaining.into(), notional: self.notional(), orders: self.is_open.into() }
    }

    /// Returns whether two exposures count in the same sums, whatever their amounts.
    fn has_same_sums(&self, other: &Self) -> bool {
        let quote = self.valuation.map(|valuation| &valuation.quote);
        let other_quote = other.valuation.map(|valuation| &valuation.quote);
        (&self.key, self.side, self.is_reducing, quote)
            == (&other.key, other.side, other.is_reducing, other_quote)
    }
}

impl<K> Default for Greatest<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Greatest<K> {
    /// Returns the greatest amount of a group; zero if it has none.
    fn greatest_in(&self, group: &K) -> Total {
        self.0.get(group).and_then(|amounts| amounts.values().copied().max()).unwrap_or_default()
    }

    /// Adds or removes the amount of an order. Returns by how much the greatest amount of its group has risen
    /// or fallen.
    fn change(&mut self, group: K, order: OrderId, amount: Total, change: Change) -> Total {
        let mut amounts = self.0.remove(&group).unwrap_or_default();
        amounts.remove(&order);
        let greatest_other = amounts.values().copied().max().unwrap_or_default();

        if change == Change::Add {
            amounts.insert(order, amount);
        }
        if !amounts.is_empty() {
            self.0.insert(group, amounts);
        }

        // Added or removed, the order matters only by what it has beyond the greatest of the others.
        amount.minus(greatest_other).max(Total::ZERO)
    }
}

impl Change {
    /// Returns a sum of open orders with one order's part added or subtracted.
    fn apply_to_orders(self, sum: OpenTotals, part: OpenTotals) -> OpenTotals {
        if self == Self::Add { sum.plus(part) } else { sum.minus(part) }
    }

    /// Returns a sum of notionals or quantities with one order's part added or subtracted.
    fn apply_to_total(self, sum: Total, part: Total) -> Total {
        if self == Self::Add { sum.plus(part) } else { sum.minus(part) }
    }
}

impl OpenTotals {
    /// Returns the sums of `orders` orders that have a remaining quantity on one side.
    fn on_side(side: Side, remaining: Total, orders: u64) -> Self {
        match side {
            Side::Buy => Self { buy: remaining, sell: Total::ZERO, orders },
            Side::Sell => Self { buy: Total::ZERO, sell: remaining, orders },
        }
    }

    /// Returns the open quantity on one side.
    pub fn on(self, side: Side) -> Total {
        match side {
            Side::Buy => self.buy,
            Side::Sell => self.sell,
        }
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            buy: self.buy.plus(other.buy),
            sell: self.sell.plus(other.sell),
            orders: self.orders + other.orders,
        }
    }

    fn minus(self, other: Self) -> Self {
        Self {
            buy: self.buy.minus(other.buy),
            sell: self.sell.minus(other.sell),
            orders: self.orders.checked_sub(other.orders).expect("a removed order was added"),
        }
    }
}

/// Returns whether an order can count in more sums than those of its position and its limits: an untrusted
/// bot has reported on it, it is reducing, or it has alternatives.
fn has_further_sums(order: &Order) -> bool {
    let has_alternatives = order.list().is_some() || order.first_alternative().is_some();
    !order.hints.is_empty() || order.is_reducing() || has_alternatives
}

/// Returns the group of an order's alternatives; `None` if it has none. Only an external order has the
/// venue's id of its list.
fn group_of(order: &Order, exposure: &OrderExposure<'_>) -> Option<Group> {
    let alternatives = match order.list() {
        Some(list) => Alternatives::External(list.clone()),
        None => Alternatives::Own(order.first_alternative()?),
    };
    Some((exposure.key.clone(), exposure.side, alternatives))
}

/// Returns the account, the symbol and the side of a futures order in one-way mode; `None` for any other.
pub(crate) fn symbol_side_of(order: &Order) -> Option<SymbolSide> {
    if order.market != Market::Linear || order.position_side() != PositionSide::Both {
        return None;
    }
    Some((order.account().clone(), order.symbol().clone(), order.side()?))
}

/// Changes a row of a map. Removes the row if its value becomes the default.
pub(crate) fn update_or_remove<K: Ord, V: Copy + Default + PartialEq>(
    rows: &mut BTreeMap<K, V>,
    key: K,
    change: impl FnOnce(V) -> V,
) {
    match rows.entry(key) {
        Entry::Occupied(mut row) => {
            let value = change(*row.get());
            if value == V::default() {
                row.remove();
            } else {
                row.insert(value);
            }
        }
        Entry::Vacant(row) => {
            let value = change(V::default());
            if value != V::default() {
                row.insert(value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_undoes_addition() {
        let account = "main".parse().unwrap();
        let strategy = "mm".parse().unwrap();
        let symbol = "BTCUSDT".parse().unwrap();
        let decimal = |text: &str| text.parse::<Decimal>().unwrap();
        let valuation =
            Valuation { price: decimal("0.1"), contract_size: Decimal::ONE, quote: "USDT".parse().unwrap() };
        let key = PositionKey {
            account,
            symbol,
            holder: Holder::Strategy(strategy),
            position_side: PositionSide::Both,
        };
        let order = |side, remaining: &str, valuation| OrderExposure {
            key: key.clone(),
            side,
            remaining: decimal(remaining),
            is_open: true,
            valuation,
            amount: None,
            is_reducing: false,
        };

        // A very large and a very small quantity: a sum that rounded would not return to zero.
        let mut exposures = Exposures::default();
        let orders = [
            order(Side::Buy, "99999999999999999999", Some(&valuation)),
            order(Side::Sell, "0.000000000000000001", Some(&valuation)),
            order(Side::Buy, "0", None),
        ];
        for order in &orders {
            exposures.add(order);
        }

        // The account and the strategy each count the orders for all symbols, and for this one.
        let all: Vec<_> = LimitKey::all(&key.account, key.holder.strategy(), &key.symbol).collect();
        assert_eq!(all.len(), 4);
        for key in &all {
            assert_eq!(exposures.open(key).orders, 3);
            assert_eq!(exposures.open(key).on(Side::Sell), decimal("0.000000000000000001").into());
            let notional = exposures.notional(key, &valuation.quote);
            // Both quantities at the price 0.1. The small notional is 10^-19, and a sum has 18 decimal
            // places.
            assert_eq!(notional.to_string(), "9999999999999999999.900000000000000001", "rounded up");
        }

        for order in &orders {
            exposures.remove(order);
        }
        assert_eq!(exposures, Exposures::default());
    }

    /// Each version differs from the first in one field. Every pair of them is tried.
    #[test]
    fn replacement_equals_adding_new_version() {
        let valuation = |price: u64, quote: &str| Valuation {
            price: price.into(),
            contract_size: Decimal::ONE,
            quote: quote.parse().unwrap(),
        };
        let valuations = [valuation(100, "USDT"), valuation(101, "USDT"), valuation(100, "USDC")];
        let key = PositionKey {
            account: "main".parse().unwrap(),
            symbol: "BTCUSDT".parse().unwrap(),
            holder: Holder::Restored,
            position_side: PositionSide::Both,
        };
        let first = OrderExposure {
            key: key.clone(),
            side: Side::Buy,
            remaining: Decimal::from(2),
            is_open: true,
            is_reducing: false,
            valuation: Some(&valuations[0]),
            amount: None,
        };
        let versions = [
            OrderExposure { key: key.held_by(Holder::ByHand), ..first.clone() },
            OrderExposure { side: Side::Sell, ..first.clone() },
            OrderExposure { remaining: Decimal::ONE, ..first.clone() },
            OrderExposure { is_open: false, ..first.clone() },
            OrderExposure { is_reducing: true, ..first.clone() },
            OrderExposure { valuation: Some(&valuations[1]), ..first.clone() },
            OrderExposure { valuation: Some(&valuations[2]), ..first.clone() },
            OrderExposure { valuation: None, ..first.clone() },
            OrderExposure { amount: Some(Decimal::ONE), ..first.clone() },
            first,
        ];

        for old in &versions {
            for new in &versions {
                let mut replaced = Exposures::default();
                replaced.add(old);
                replaced.replace(old, new);

                let mut expected = Exposures::default();
                expected.add(new);
                assert_eq!(replaced, expected, "{old:?} to {new:?}");
            }
        }
    }

    #[test]
    fn last_order_with_same_terms_counts() {
        const TERMS: u128 = 7;
        const OTHER_TERMS: u128 = 8;
        const UNUSED_TERMS: u128 = 6;
        let early = LogTime::from_ms(1);
        let late = LogTime::from_ms(2);

        let mut exposures = Exposures::default();
        exposures.remember(TERMS, late, OrderId(Serial(2)));
        exposures.remember(TERMS, early, OrderId(Serial(1)));
        exposures.remember(OTHER_TERMS, LogTime::MAX, OrderId(Serial(3)));
        assert_eq!(exposures.last_authorised(TERMS), Some(late));

        exposures.forget(TERMS, late, OrderId(Serial(2)));
        assert_eq!(exposures.last_authorised(TERMS), Some(early));
        assert_eq!(exposures.last_authorised(UNUSED_TERMS), None);
    }
}
