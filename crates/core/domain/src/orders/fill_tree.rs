//! Copy-on-write tree of fills, with running sums.
//!
//! Each change of an order copies the order, hashes it and sums its fills, on Raft's thread. So copies share
//! their fills, and an insertion updates the sums without reading the other fills.
//!
//! A sum must never depend on the order of the insertions: a node that loads the fills from a snapshot must
//! get the same one.

use rpds::RedBlackTreeMapSync;

use crate::Decimal;
use crate::digest::Sum;
use crate::orders::fill::{Fill, FillKey, KeptFill};

/// Fills by their keys.
#[derive(Clone, Debug, Default)]
pub(super) struct FillTree {
    rows: RedBlackTreeMapSync<FillKey, KeptFill>,
    /// Sum of the quantities of the trades.
    traded: Decimal,
    /// Sum of the quantities of the busts.
    busted: Decimal,
    /// Whether a sum of quantities has outgrown its digits. It depends on the order of its summands then, and
    /// is not used.
    is_rounded: bool,
    /// Number of busts.
    busts: usize,
    /// Number of fills that were reported with different values.
    disputed: usize,
    /// Estimate of the memory that the fills take.
    bytes: usize,
    /// Sum of the hashes of the fills, for the digest of the order.
    hashes: Sum,
}

impl FillTree {
    pub(super) fn len(&self) -> usize {
        self.rows.size()
    }

    pub(super) fn get(&self, key: &FillKey) -> Option<&KeptFill> {
        self.rows.get(key)
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (&FillKey, &KeptFill)> {
        self.rows.iter()
    }

    /// Inserts or replaces a fill.
    pub(super) fn insert(&mut self, key: FillKey, kept: KeptFill) {
        // A replaced fill must leave the sums first.
        self.remove(&key);

        self.add_quantity(kept.fill.is_bust, kept.fill.quantity);
        self.busts += usize::from(kept.fill.is_bust);
        self.disputed += usize::from(kept.is_disputed);
        self.bytes += kept.fill.bytes(&key);
        self.hashes.add(kept.hash(&key));

        self.rows.insert_mut(key, kept);
    }

    /// Removes the fill with the greatest key, and returns that key.
    pub(super) fn pop_last(&mut self) -> Option<FillKey> {
        let key = self.rows.last()?.0.clone();
        self.remove(&key);
        Some(key)
    }

    /// Removes a fill, if it is there, and subtracts it from every sum.
    fn remove(&mut self, key: &FillKey) {
        let Some(kept) = self.rows.get(key).cloned() else { return };

        self.add_quantity(kept.fill.is_bust, kept.fill.quantity.negated());
        self.busts -= usize::from(kept.fill.is_bust);
        self.disputed -= usize::from(kept.is_disputed);
        self.bytes -= kept.fill.bytes(key);
        self.hashes.remove(kept.hash(key));

        self.rows.remove_mut(key);
    }

    /// Adds a quantity to the running sum of busts or of trades. If the result is not exact, neither running
    /// sum is used any more, and each read sums the fills anew.
    fn add_quantity(&mut self, is_bust: bool, quantity: Decimal) {
        let sum = if is_bust { &mut self.busted } else { &mut self.traded };
        match sum.plus_unrounded(quantity) {
            Some(exact) => *sum = exact,
            None => self.is_rounded = true,
        }
    }

    /// Returns the quantity of all trades, including busted ones.
    pub(super) fn traded(&self) -> Decimal {
        if self.is_rounded { self.sum(|fill| !fill.is_bust) } else { self.traded }
    }

    /// Returns the quantity of all busts.
    pub(super) fn busted(&self) -> Decimal {
        if self.is_rounded { self.sum(|fill| fill.is_bust) } else { self.busted }
    }

    /// Sums quantities in the order of the keys, so that a sum too long for its digits is rounded alike on
    /// every node.
    fn sum(&self, is_counted: impl Fn(&Fill) -> bool) -> Decimal {
        let mut sum = Decimal::ZERO;
        for kept in self.rows.values() {
            if is_counted(&kept.fill) {
                sum = sum.saturating_plus(kept.fill.quantity);
            }
        }
        sum
    }

    /// Returns the number of busts.
    pub(super) fn busts(&self) -> usize {
        self.busts
    }

    /// Returns the number of fills that were reported with different values.
    pub(super) fn disputed(&self) -> usize {
        self.disputed
    }

    /// Returns an estimate of the memory that the fills take.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the sum of the hashes of all fills.
    pub(super) fn hash(&self) -> u128 {
        self.hashes.get()
    }
}

/// Compares only the fills: the sums are derived from them.
impl PartialEq for FillTree {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows
    }
}

impl Eq for FillTree {}
