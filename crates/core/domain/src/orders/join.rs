//! Join functions, which merge two pieces of evidence about an order field by field. Each returns whether
//! `mine` has changed.
//!
//! Reports come late, twice and in any order, and that must never change the result. So each function is
//! commutative, associative and idempotent.

use std::collections::BTreeSet;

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

/// Joins two sets, and keeps the `max` least members: unlike the first ones, they are the same in any order
/// of arrival.
pub(super) fn union<T: Ord + Clone>(mine: &mut BTreeSet<T>, other: &BTreeSet<T>, max: usize) -> bool {
    let mut changed = false;
    for member in other {
        if mine.contains(member) {
            continue;
        }

        // A member that would be dropped at once must not count as a change.
        let is_full = mine.len() == max;
        if is_full && mine.last().is_some_and(|last| last < member) {
            continue;
        }

        mine.insert(member.clone());
        if is_full {
            mine.pop_last();
        }
        changed = true;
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

    #[test]
    fn union_keeps_least_in_any_order() {
        const MEMBERS_MAX: usize = 3;
        let all = [3, 1, 2, 5, 4];

        let mut forward = BTreeSet::new();
        let mut backward = BTreeSet::new();
        for number in all {
            union(&mut forward, &BTreeSet::from([number]), MEMBERS_MAX);
        }
        for number in all.into_iter().rev() {
            union(&mut backward, &BTreeSet::from([number]), MEMBERS_MAX);
        }

        assert_eq!(forward, BTreeSet::from([1, 2, 3]));
        assert_eq!(forward, backward);
        assert!(!union(&mut forward, &BTreeSet::from(all), MEMBERS_MAX));
    }
}
