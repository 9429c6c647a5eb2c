//! Reasons why the outcome of a submission is unknown, as a set of bits. Nearly every order has none.
//!
//! The set must list its causes in ascending order: digests and stored rows depend on that.

use std::fmt;

use crate::orders::report::UnknownCause;

const _: () = assert!(UnknownCause::ALL.len() <= u8::BITS as usize, "each cause has a bit");

/// Set of causes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct UnknownCauses(u8);

impl UnknownCauses {
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the causes in ascending order.
    pub fn iter(self) -> impl Iterator<Item = &'static UnknownCause> {
        let all: &'static [UnknownCause] = &UnknownCause::ALL;
        all.iter().filter(move |cause| self.0 & Self::from(**cause).0 != 0)
    }

    /// Adds the causes of `other`. Returns whether anything was new.
    pub(super) fn join(&mut self, other: Self) -> bool {
        let before = self.0;
        self.0 |= other.0;
        self.0 != before
    }
}

impl From<UnknownCause> for UnknownCauses {
    fn from(cause: UnknownCause) -> Self {
        Self(1 << (cause as u8))
    }
}

impl FromIterator<UnknownCause> for UnknownCauses {
    fn from_iter<I: IntoIterator<Item = UnknownCause>>(causes: I) -> Self {
        let mut set = Self::default();
        for cause in causes {
            set.join(cause.into());
        }
        set
    }
}

impl fmt::Debug for UnknownCauses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn causes_join_like_plain_set(
            reported in prop::collection::vec(prop::sample::select(UnknownCause::ALL.to_vec()), 0..12),
        ) {
            let mut causes = UnknownCauses::default();
            let mut expected = BTreeSet::<UnknownCause>::new();
            for cause in reported {
                prop_assert_eq!(causes.join(cause.into()), expected.insert(cause));
                prop_assert!(causes.iter().eq(&expected));
                prop_assert_eq!(causes.len(), expected.len());
                prop_assert_eq!(causes, expected.iter().copied().collect::<UnknownCauses>());
            }
        }
    }
}
