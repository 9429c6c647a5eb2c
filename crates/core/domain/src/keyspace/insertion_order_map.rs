//! [`InsertionOrderMap`]: a map that keeps insertion order. Finding an element by name is a binary search.
//! Hashes and sets use it. An absent element is `None`. The keyspace refuses a value that becomes too large.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::limits::ELEMENT_BYTES;

/// Map in insertion order. Two maps with the same elements in another order differ, because clients see the
/// order.
#[derive(Clone, Debug)]
pub struct InsertionOrderMap<V> {
    elements: Vec<(Arc<[u8]>, V)>,
    /// Indexes into `elements`, sorted by name.
    by_name: Vec<usize>,
}

impl<V> InsertionOrderMap<V> {
    pub fn len(&self) -> usize {
        self.elements.len()
    }

    pub fn is_empty(&self) -> bool {
        self.elements.is_empty()
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Arc<[u8]>, &V)> {
        self.elements.iter().map(|(name, value)| (name, value))
    }

    pub fn get(&self, name: &[u8]) -> Option<&V> {
        self.rank(name).ok().map(|rank| &self.elements[self.by_name[rank]].1)
    }

    /// Appends an element, or replaces the value of an existing one. Returns whether the element is new.
    pub(crate) fn put(&mut self, name: Arc<[u8]>, value: V) -> bool {
        match self.rank(&name) {
            Ok(rank) => {
                self.elements[self.by_name[rank]].1 = value;
                false
            }
            Err(rank) => {
                self.by_name.insert(rank, self.elements.len());
                self.elements.push((name, value));
                true
            }
        }
    }

    /// Removes elements in one pass, however many there are. Returns the number of removed ones.
    pub(crate) fn remove_all(&mut self, names: &[Arc<[u8]>]) -> usize {
        let place = |name: &Arc<[u8]>| self.rank(name).ok().map(|rank| self.by_name[rank]);
        let gone: BTreeSet<usize> = names.iter().filter_map(place).collect();
        if gone.is_empty() {
            return 0;
        }

        // Find the index that each element has afterwards; `None` for a removed one.
        let mut new_indexes: Vec<Option<usize>> = Vec::with_capacity(self.elements.len());
        let mut kept_count = 0;
        for index in 0..self.elements.len() {
            let stays = !gone.contains(&index);
            new_indexes.push(stays.then_some(kept_count));
            kept_count += usize::from(stays);
        }

        // `retain` visits the elements in order. The order by name stays, so `by_name` only gets the new
        // indexes.
        let mut places = new_indexes.iter();
        self.elements.retain(|_| places.next().is_some_and(Option::is_some));
        self.by_name = self.by_name.iter().filter_map(|place| new_indexes[*place]).collect();
        gone.len()
    }

    /// Returns the size of all elements. `of` gives the size of a value.
    pub(crate) fn bytes_with(&self, of: impl Fn(&V) -> usize) -> usize {
        self.iter().map(|(name, value)| ELEMENT_BYTES + name.len() + of(value)).sum()
    }

    /// Searches `by_name`. Returns the position of the name there, or as the error the position at which it
    /// would be inserted.
    fn rank(&self, name: &[u8]) -> Result<usize, usize> {
        self.by_name.binary_search_by(|place| (*self.elements[*place].0).cmp(name))
    }
}

impl<V> Default for InsertionOrderMap<V> {
    fn default() -> Self {
        Self { elements: Vec::new(), by_name: Vec::new() }
    }
}

impl<V: PartialEq> PartialEq for InsertionOrderMap<V> {
    fn eq(&self, other: &Self) -> bool {
        self.elements == other.elements
    }
}

impl<V: Eq> Eq for InsertionOrderMap<V> {}

/// If a name occurs twice, the second value replaces the first in its position.
impl<V> FromIterator<(Arc<[u8]>, V)> for InsertionOrderMap<V> {
    fn from_iter<I: IntoIterator<Item = (Arc<[u8]>, V)>>(elements: I) -> Self {
        let mut map = Self::default();
        for (name, value) in elements {
            map.put(name, value);
        }
        map
    }
}
