//! [`Summed`]: a collection with its size and digest, computed only when it changes. The digest is needed at
//! every change of the key's expiry, and the size before every command.
//!
//! Each collection is wrapped in it, and each command on one goes through `change`.

use std::ops::Deref;

use crate::digest::Hasher;

/// Common interface of hashes, lists, sets and sorted sets.
pub trait Elements {
    /// Returns the size that counts against [`limits::VALUE_BYTES_MAX`](crate::limits::VALUE_BYTES_MAX).
    fn bytes(&self) -> usize;

    fn digest(&self) -> u128;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summed<E> {
    // First, so that comparisons of different collections end here.
    digest: u128,
    bytes: usize,
    elements: E,
}

impl<E: Elements> Summed<E> {
    pub fn new(elements: E) -> Self {
        Self { digest: elements.digest(), bytes: elements.bytes(), elements }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn digest(&self) -> u128 {
        self.digest
    }

    /// Runs a change on the elements, and then computes their digest and size anew.
    pub(super) fn change<T>(&mut self, change: impl FnOnce(&mut E) -> T) -> T {
        let result = change(&mut self.elements);
        (self.digest, self.bytes) = (self.elements.digest(), self.elements.bytes());
        result
    }
}

impl<E: Elements + Default> Default for Summed<E> {
    fn default() -> Self {
        Self::new(E::default())
    }
}

impl<E> Deref for Summed<E> {
    type Target = E;

    fn deref(&self) -> &E {
        &self.elements
    }
}

/// Returns the digest of elements in their order. `each` feeds one element.
pub(super) fn digest_of<T>(
    kind: &str,
    elements: impl ExactSizeIterator<Item = T>,
    each: impl Fn(&mut Hasher, T),
) -> u128 {
    let mut hasher = Hasher::new(kind);
    hasher.u64(elements.len() as u64);
    for element in elements {
        each(&mut hasher, element);
    }
    hasher.finish()
}
