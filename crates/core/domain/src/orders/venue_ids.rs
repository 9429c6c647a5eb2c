//! Ids of one order at its venue: a sorted set that holds a single id without an allocation.
//!
//! Nearly every order has one id, and each report copies it. Which ids are kept must never depend on the
//! order of the reports.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;

use crate::VenueOrderId;
use crate::limits::VENUE_ORDER_IDS_MAX;

/// Ascending ids of an order at its venue, the [`VENUE_ORDER_IDS_MAX`] least of all that were reported.
#[derive(Clone, PartialEq, Eq)]
pub struct VenueIds(Ids);

/// Invariant: a single id is always `One`, so equal sets are equal values.
#[derive(Clone, PartialEq, Eq)]
enum Ids {
    One(VenueOrderId),
    Other(Vec<VenueOrderId>),
}

impl VenueIds {
    /// Adds an id, and drops the greatest beyond the limit. Returns whether the set has changed.
    pub fn insert(&mut self, id: VenueOrderId) -> bool {
        if self.is_empty() {
            self.0 = Ids::One(id);
            return true;
        }

        // An id that would be dropped at once must not count as a change.
        let free_place = self.binary_search(&id).err().filter(|at| *at < VENUE_ORDER_IDS_MAX);
        let Some(at) = free_place else { return false };

        let mut ids = self.to_vec();
        ids.insert(at, id);
        ids.truncate(VENUE_ORDER_IDS_MAX);
        self.0 = Ids::Other(ids);
        true
    }

    /// Adds the ids of `other`. Returns whether anything was new.
    pub(super) fn join(&mut self, other: &Self) -> bool {
        let mut changed = false;
        for id in other.iter() {
            changed |= self.insert(id.clone());
        }
        changed
    }
}

impl Default for VenueIds {
    fn default() -> Self {
        Self(Ids::Other(Vec::new()))
    }
}

/// Restores stored ids, whatever the limit.
impl From<BTreeSet<VenueOrderId>> for VenueIds {
    fn from(ids: BTreeSet<VenueOrderId>) -> Self {
        match ids.first() {
            Some(id) if ids.len() == 1 => Self(Ids::One(id.clone())),
            _ => Self(Ids::Other(ids.into_iter().collect())),
        }
    }
}

impl Deref for VenueIds {
    type Target = [VenueOrderId];

    fn deref(&self) -> &[VenueOrderId] {
        match &self.0 {
            Ids::One(id) => std::slice::from_ref(id),
            Ids::Other(ids) => ids,
        }
    }
}

impl fmt::Debug for VenueIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ids_are_kept_like_a_union(numbers in prop::collection::vec(0_u8..20, 0..30)) {
            let mut ids = VenueIds::default();
            let mut expected = BTreeSet::<VenueOrderId>::new();
            for number in numbers {
                let id: VenueOrderId = number.to_string().parse().unwrap();
                let before = expected.clone();
                expected.insert(id.clone());
                if expected.len() > VENUE_ORDER_IDS_MAX {
                    expected.pop_last();
                }

                prop_assert_eq!(ids.insert(id), expected != before);
                prop_assert!(ids.iter().eq(&expected));
                prop_assert_eq!(&ids, &VenueIds::from(expected.clone()));
            }
        }
    }
}
