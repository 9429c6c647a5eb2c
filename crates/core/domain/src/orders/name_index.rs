//! Index of orders by a name within a *scope*: a key within its strategy, or a venue's id within its account
//! and symbol.
//!
//! Many orders share a scope, so it is stored once and compared once in a search. A scope must leave the
//! index with its last order.

use std::collections::{BTreeMap, BTreeSet};

use crate::Serial;
use crate::orders::id::OrderId;

/// Ids of orders by scope `S` and name `N`. Several orders can have one name.
#[derive(Clone, Debug)]
pub(super) struct NameIndex<S, N>(BTreeMap<S, BTreeSet<(N, OrderId)>>);

impl<S, N> Default for NameIndex<S, N> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<S: Ord, N: Ord + Clone> NameIndex<S, N> {
    /// Returns the orders with a name, the oldest first.
    pub(super) fn get(&self, scope: &S, name: &N) -> impl Iterator<Item = OrderId> + use<'_, S, N> {
        // A scope is sorted by name and then by id, so this range has every id under the name.
        let first = (name.clone(), OrderId(Serial(0)));
        let last = (name.clone(), OrderId(Serial(u64::MAX)));
        let entries = self.0.get(scope).map(|names| names.range(first..=last)).unwrap_or_default();
        entries.map(|(_, id)| *id)
    }

    pub(super) fn insert(&mut self, scope: S, name: N, id: OrderId) {
        self.0.entry(scope).or_default().insert((name, id));
    }

    /// Removes an order's name, if it is there.
    pub(super) fn remove(&mut self, scope: &S, name: N, id: OrderId) {
        let Some(names) = self.0.get_mut(scope) else { return };

        names.remove(&(name, id));
        if names.is_empty() {
            self.0.remove(scope);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn index_behaves_like_flat_set(
            changes in prop::collection::vec((0..2_u8, 0..2_u8, 0..3_u64, any::<bool>()), 1..30),
        ) {
            let mut index = NameIndex::<u8, u8>::default();
            let mut flat = BTreeSet::<(u8, u8, OrderId)>::new();
            for (scope, name, serial, is_removal) in changes {
                let id = OrderId(Serial(serial));
                if is_removal {
                    index.remove(&scope, name, id);
                    flat.remove(&(scope, name, id));
                } else {
                    index.insert(scope, name, id);
                    flat.insert((scope, name, id));
                }

                for wanted in [(0, 0), (0, 1), (1, 0), (1, 1)] {
                    let entries = flat.iter().filter(|(scope, name, _)| (*scope, *name) == wanted);
                    let expected: Vec<OrderId> = entries.map(|(_, _, id)| *id).collect();
                    prop_assert_eq!(index.get(&wanted.0, &wanted.1).collect::<Vec<_>>(), expected);
                }
                prop_assert!(!index.0.values().any(BTreeSet::is_empty));
            }
        }
    }
}
