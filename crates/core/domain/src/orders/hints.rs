//! Hints: the evidence of untrusted bots about one order. Most orders have none, so it takes memory only from
//! its first change.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, LazyLock};

use crate::Digest;
use crate::orders::evidence::Evidence;

/// *Hints* are the reports of bots that the account does not trust. Clients see them, but they never end an
/// order's exposure or settle it.
///
/// They are copy-on-write and empty by default, and must behave like a plain [`Evidence`].
#[derive(Clone, Default)]
pub struct Hints(Option<Arc<Evidence>>);

impl Hints {
    /// Returns whether no bot has reported anything.
    pub fn is_empty(&self) -> bool {
        self.0.as_deref().is_none_or(Evidence::is_empty)
    }

    /// Returns the digest of the evidence. That of empty hints is computed only once.
    pub fn digest(&self) -> Digest {
        static OF_EMPTY: LazyLock<Digest> = LazyLock::new(|| Evidence::default().digest());
        match &self.0 {
            Some(evidence) => evidence.digest(),
            None => *OF_EMPTY,
        }
    }
}

impl From<Evidence> for Hints {
    fn from(evidence: Evidence) -> Self {
        Self(Some(Arc::new(evidence)))
    }
}

impl Deref for Hints {
    type Target = Evidence;

    fn deref(&self) -> &Evidence {
        static EMPTY: LazyLock<Evidence> = LazyLock::new(Evidence::default);
        match &self.0 {
            Some(evidence) => evidence,
            None => &EMPTY,
        }
    }
}

impl DerefMut for Hints {
    fn deref_mut(&mut self) -> &mut Evidence {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

/// Compares the evidence: empty hints are equal, whether they are allocated or not.
impl PartialEq for Hints {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Hints {}

impl fmt::Debug for Hints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allocated_empty_hints_equal_default() {
        let allocated = Hints::from(Evidence::default());

        assert!(allocated.is_empty());
        assert_eq!(allocated, Hints::default());
        assert_eq!(allocated.digest(), Hints::default().digest());
    }

    #[test]
    fn change_leaves_copy_alone() {
        let mut hints = Hints::from(Evidence { acknowledged: true, ..Evidence::default() });
        let copy = hints.clone();
        hints.absent = true;

        assert!(hints.acknowledged && hints.absent);
        assert!(!copy.absent && !copy.is_empty());
    }
}
