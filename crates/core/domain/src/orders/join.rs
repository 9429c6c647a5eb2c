//! Join functions, which merge two pieces of evidence about an order field by field. Each returns whether
//! `mine` has changed.
//!
//! Reports come late, twice and in any order, and that must never change the result. So each function is
//! commutative, associative and idempotent.

/// Joins two flags: true if either is.
pub(super) fn either(mine: &mut bool, other: bool) -> bool {
    let changed = other && !*mine;
    *mine |= other;
    changed
}

/// Keeps the greater value. `None` is less than any value.
pub(super) fn greatest<T: Ord + Clone>(mine: &mut Option<T>, other: &Option<T>) -> bool {
    let changed = *other > *mine;
    if changed {
        mine.clone_from(other);
    }
    changed
}

/// Keeps the lesser value. `None` is greater than any value.
pub(super) fn least<T: Ord + Clone>(mine: &mut Option<T>, other: &Option<T>) -> bool {
    let changed = other.is_some() && (mine.is_none() || *other < *mine);
    if changed {
        mine.clone_from(other);
    }
    changed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_changes_only_to_true() {
        let mut flag = false;
        assert!(either(&mut flag, true));
        assert!(!either(&mut flag, true));
        assert!(!either(&mut flag, false));
        assert!(flag);
    }

    #[test]
    fn least_changes_only_for_lesser_value() {
        let mut low = Some(5);
        assert!(least(&mut low, &Some(4)));
        assert!(!least(&mut low, &Some(4)));
        assert!(!least(&mut low, &None));
        assert_eq!(low, Some(4));
    }

    #[test]
    fn greatest_changes_only_for_greater_value() {
        let mut high = Some(5);
        assert!(greatest(&mut high, &Some(6)));
        assert!(!greatest(&mut high, &None));
        assert!(!greatest(&mut high, &Some(5)));
        assert_eq!(high, Some(6));
    }
}
