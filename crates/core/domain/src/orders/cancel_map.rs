//! Evidence about the cancels of one order, in a sorted vector: most orders have at most one cancel, and a
//! B-tree would reserve memory for eleven.
//!
//! Which cancels are kept must never depend on the order of the reports.

use std::collections::BTreeMap;
use std::ops::Deref;

use crate::Serial;
use crate::limits::CANCELS_PER_ORDER_MAX;
use crate::orders::evidence::CancelEvidence;

/// Evidence about each cancel, ascending by the serial of its authorisation; the [`CANCELS_PER_ORDER_MAX`]
/// greatest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CancelMap(Vec<(Serial, CancelEvidence)>);

impl CancelMap {
    /// Returns the evidence about a cancel; `None` if nothing was reported.
    pub fn get(&self, serial: &Serial) -> Option<&CancelEvidence> {
        self.search(*serial).ok().map(|at| &self.0[at].1)
    }

    /// Returns the evidence about a cancel for a change, and adds empty evidence if there is none.
    pub(super) fn get_or_insert(&mut self, serial: Serial) -> &mut CancelEvidence {
        let at = match self.search(serial) {
            Ok(at) => at,
            Err(at) => {
                self.0.reserve_exact(1);
                self.0.insert(at, (serial, CancelEvidence::default()));
                at
            }
        };
        &mut self.0[at].1
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut CancelEvidence> {
        self.0.iter_mut().map(|(_, evidence)| evidence)
    }

    /// Drops the evidence about all cancels but the `authorized` ones.
    pub(super) fn keep_only(&mut self, authorized: &[Serial]) {
        self.0.retain(|(serial, _)| authorized.contains(serial));
    }

    /// Joins the outcomes of cancels, and keeps the newest cancels up to the limit. Returns whether anything
    /// was new.
    pub(super) fn join(&mut self, other: &Self) -> bool {
        let mut changed = false;
        for (serial, outcome) in &other.0 {
            // A cancel that would be dropped at once must not count as a change.
            let is_full = self.len() == CANCELS_PER_ORDER_MAX;
            if is_full && self.first().is_some_and(|(oldest, _)| oldest > serial) {
                continue;
            }

            changed |= self.get(serial).is_none();
            changed |= self.get_or_insert(*serial).join(outcome);

            if self.len() > CANCELS_PER_ORDER_MAX {
                self.0.remove(0);
            }
        }
        changed
    }

    /// Returns the index of a cancel, or else the index at which it belongs.
    fn search(&self, serial: Serial) -> Result<usize, usize> {
        self.0.binary_search_by_key(&serial, |(kept, _)| *kept)
    }
}

/// Restores stored cancels, whatever the limit.
impl From<BTreeMap<Serial, CancelEvidence>> for CancelMap {
    fn from(cancels: BTreeMap<Serial, CancelEvidence>) -> Self {
        // `collect` would reserve memory for at least four.
        let mut rows = Vec::with_capacity(cancels.len());
        rows.extend(cancels);
        Self(rows)
    }
}

impl Deref for CancelMap {
    type Target = [(Serial, CancelEvidence)];

    fn deref(&self) -> &[(Serial, CancelEvidence)] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn cancels_join_like_plain_map(reports in prop::collection::vec((0_u64..24, any::<bool>()), 0..60)) {
            let mut cancels = CancelMap::default();
            let mut expected = BTreeMap::<Serial, CancelEvidence>::new();
            for (serial, done) in reports {
                let serial = Serial(serial);
                let outcome = CancelEvidence { unknown: !done, refused: None, done };

                let before = expected.clone();
                expected.entry(serial).or_default().join(&outcome);
                if expected.len() > CANCELS_PER_ORDER_MAX {
                    expected.pop_first();
                }

                let reported = CancelMap(vec![(serial, outcome)]);
                prop_assert_eq!(cancels.join(&reported), expected != before);
                prop_assert_eq!(cancels.get(&serial), expected.get(&serial));
                prop_assert_eq!(&cancels, &CancelMap::from(expected.clone()));
            }
        }
    }
}
