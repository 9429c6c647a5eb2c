//! Copy-on-write map of the fills of an order.
//!
//! Most orders have no fill or one, and a node keeps 100,000 closed orders. So the map is a single pointer,
//! and only a second fill creates a [`FillTree`]. Every result must equal that of a tree with the same fills.

use std::sync::Arc;

use crate::Decimal;
use crate::orders::fill::{FillKey, KeptFill};
use crate::orders::fill_tree::FillTree;

/// Fills by their keys.
#[derive(Clone, Debug, Default)]
pub(super) struct FillMap(Option<Arc<Rows>>);

#[derive(Clone, Debug)]
enum Rows {
    One(FillKey, KeptFill),
    Many(FillTree),
}

// Fills.
impl FillMap {
    pub(super) fn len(&self) -> usize {
        self.sum(FillTree::len, |_, _| 1)
    }

    pub(super) fn get(&self, key: &FillKey) -> Option<&KeptFill> {
        match self.0.as_deref()? {
            Rows::One(kept_key, kept) => (kept_key == key).then_some(kept),
            Rows::Many(tree) => tree.get(key),
        }
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (&FillKey, &KeptFill)> {
        let of_tree = self.tree().into_iter().flat_map(FillTree::iter);
        self.single().into_iter().chain(of_tree)
    }

    /// Returns the fill if there has never been another.
    pub(super) fn single(&self) -> Option<(&FillKey, &KeptFill)> {
        match self.0.as_deref()? {
            Rows::One(key, kept) => Some((key, kept)),
            Rows::Many(_) => None,
        }
    }

    fn tree(&self) -> Option<&FillTree> {
        match self.0.as_deref()? {
            Rows::One(..) => None,
            Rows::Many(tree) => Some(tree),
        }
    }

    /// Inserts or replaces a fill.
    pub(super) fn insert(&mut self, key: FillKey, kept: KeptFill) {
        let Some(shared) = &mut self.0 else {
            self.0 = Some(Arc::new(Rows::One(key, kept)));
            return;
        };

        // `make_mut` copies the rows if another version of the order shares them.
        let rows = Arc::make_mut(shared);
        match rows {
            Rows::One(first_key, first) if *first_key == key => *first = kept,
            Rows::One(first_key, first) => {
                let mut tree = FillTree::default();
                tree.insert(first_key.clone(), first.clone());
                tree.insert(key, kept);
                *rows = Rows::Many(tree);
            }
            Rows::Many(tree) => tree.insert(key, kept),
        }
    }

    /// Removes the fill with the greatest key, and returns that key.
    pub(super) fn pop_last(&mut self) -> Option<FillKey> {
        match Arc::make_mut(self.0.as_mut()?) {
            Rows::One(key, _) => {
                let key = key.clone();
                self.0 = None;
                Some(key)
            }
            Rows::Many(tree) => tree.pop_last(),
        }
    }
}

// Sums.
impl FillMap {
    /// Returns the quantity of all trades, including busted ones.
    pub(super) fn traded(&self) -> Decimal {
        self.sum(
            FillTree::traded,
            |_, kept| if kept.fill.is_bust { Decimal::ZERO } else { kept.fill.quantity },
        )
    }

    /// Returns the quantity of all busts.
    pub(super) fn busted(&self) -> Decimal {
        self.sum(
            FillTree::busted,
            |_, kept| if kept.fill.is_bust { kept.fill.quantity } else { Decimal::ZERO },
        )
    }

    /// Returns the number of busts.
    pub(super) fn busts(&self) -> usize {
        self.sum(FillTree::busts, |_, kept| usize::from(kept.fill.is_bust))
    }

    /// Returns the number of fills that were reported with different values.
    pub(super) fn disputed(&self) -> usize {
        self.sum(FillTree::disputed, |_, kept| usize::from(kept.is_disputed))
    }

    /// Returns an estimate of the memory that the fills take.
    pub(super) fn bytes(&self) -> usize {
        self.sum(FillTree::bytes, |key, kept| kept.fill.bytes(key))
    }

    /// Returns the sum of the hashes of all fills.
    pub(super) fn hash(&self) -> u128 {
        self.sum(FillTree::hash, |key, kept| kept.hash(key))
    }

    /// Returns a running sum of the tree, or the summand of a single fill, or zero.
    fn sum<T: Default>(
        &self,
        of_tree: impl FnOnce(&FillTree) -> T,
        of_fill: impl FnOnce(&FillKey, &KeptFill) -> T,
    ) -> T {
        match self.0.as_deref() {
            None => T::default(),
            Some(Rows::One(key, kept)) => of_fill(key, kept),
            Some(Rows::Many(tree)) => of_tree(tree),
        }
    }
}

/// Compares the fills, however they are kept.
impl PartialEq for FillMap {
    fn eq(&self, other: &Self) -> bool {
        match self.tree().zip(other.tree()) {
            // Trees that share their root are not read.
            Some((tree, other_tree)) => tree == other_tree,
            None => self.len() == other.len() && self.iter().eq(other.iter()),
        }
    }
}

impl Eq for FillMap {}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::orders::fill::Fill;

    /// Returns a fill of one of three trades. Two of its quantities differ only in their trailing zeros.
    fn any_fill() -> impl Strategy<Value = (FillKey, KeptFill)> {
        let fields = (0..3_u8, prop::sample::select(vec!["2", "2.00", "0.5"]), any::<bool>(), any::<bool>());

        fields.prop_map(|(trade, quantity, is_bust, is_disputed)| {
            let trade = trade.to_string().parse().unwrap();
            let key = FillKey { trade, venue_order_id: "v1".parse().unwrap() };
            let fill = Fill {
                quantity: quantity.parse().unwrap(),
                price: Decimal::ONE,
                quote_quantity: None,
                realized_profit: None,
                is_bust,
                commission: None,
                maker: None,
                venue_ms: None,
            };
            (key, KeptFill { fill, is_disputed })
        })
    }

    fn assert_same(map: &FillMap, tree: &FillTree) {
        assert!(map.iter().eq(tree.iter()));
        assert!(map.iter().rev().eq(tree.iter().rev()));
        assert_eq!((map.len(), map.busts(), map.disputed()), (tree.len(), tree.busts(), tree.disputed()));
        assert_eq!((map.bytes(), map.hash()), (tree.bytes(), tree.hash()));

        // Clients and tombstones get the trailing zeros, too.
        assert_eq!(map.traded().to_string(), tree.traded().to_string());
        assert_eq!(map.busted().to_string(), tree.busted().to_string());
    }

    proptest! {
        #[test]
        fn map_behaves_like_tree(
            changes in prop::collection::vec((any_fill(), prop::bool::weighted(0.2)), 1..10),
        ) {
            let mut map = FillMap::default();
            let mut tree = FillTree::default();
            for ((key, kept), is_removal) in changes {
                let map_before = map.clone();
                let tree_before = tree.clone();
                prop_assert_eq!(map.get(&key), tree.get(&key));

                if is_removal {
                    prop_assert_eq!(map.pop_last(), tree.pop_last());
                } else {
                    map.insert(key.clone(), kept.clone());
                    tree.insert(key, kept);
                }

                assert_same(&map, &tree);
                assert_same(&map_before, &tree_before);
                prop_assert_eq!(map == map_before, tree == tree_before);
            }
        }
    }
}
