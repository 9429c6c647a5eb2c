//! Chooses the successor of a suspected leader from the answers of the voters. All voters with the same
//! answers choose the same node, so the vote does not split. A node is *fit* if it would stand for election.
//! During a change of members there are two *configurations* of voters, and a candidate needs a majority of
//! each.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use wire::peer::SuspectResponse;

use crate::types::is_majority;

/// Returns the fit node with the longest log, then the lowest id, if it can win: it and a majority of each
/// configuration suspect the leader, and no log of that majority is longer.
pub(super) fn successor(configs: &[BTreeSet<u64>], answers: &BTreeMap<u64, SuspectResponse>) -> Option<u64> {
    // Logs compare as in Raft's elections: by the term of the last entry, then by its index.
    let log_end = |answer: &SuspectResponse| answer.last_log.as_ref().map(|id| (id.term, id.index));
    let fit = answers.iter().filter(|(_, answer)| answer.fit);
    let (candidate, best) = fit.max_by_key(|(node, answer)| (log_end(answer), Reverse(**node)))?;
    if !best.suspects {
        return None;
    }

    // A voter refuses a candidate with a shorter log than its own, even if that voter is unfit itself.
    let would_vote =
        |voter| answers.get(&voter).is_some_and(|answer| answer.suspects && log_end(answer) <= log_end(best));
    is_majority(configs, would_vote).then_some(*candidate)
}

#[cfg(test)]
mod tests {
    use wire::peer::LogId;

    use super::*;

    /// A fit node that suspects the leader, and whose log ends at this term and index.
    fn at(term: u64, index: u64) -> SuspectResponse {
        SuspectResponse { suspects: true, last_log: Some(LogId { term, index }), fit: true }
    }

    /// Chooses among voters whose ids begin at 2. Node 1 is the leader.
    fn choose(configs: &[&[u64]], answers: &[SuspectResponse]) -> Option<u64> {
        let configs: Vec<_> = configs.iter().map(|config| config.iter().copied().collect()).collect();
        successor(&configs, &(2..).zip(answers.iter().copied()).collect())
    }

    const THREE_VOTERS: &[&[u64]] = &[&[1, 2, 3]];

    #[test]
    fn longest_log_then_lowest_id_wins() {
        assert_eq!(choose(THREE_VOTERS, &[at(1, 7), at(1, 7)]), Some(2));
        assert_eq!(choose(THREE_VOTERS, &[at(1, 7), at(1, 8)]), Some(3));
        assert_eq!(choose(THREE_VOTERS, &[at(1, 9), at(2, 8)]), Some(3), "the term counts first");
    }

    #[test]
    fn minority_chooses_no_successor() {
        let trusts = SuspectResponse { suspects: false, ..at(1, 6) };
        assert_eq!(choose(THREE_VOTERS, &[at(1, 7)]), None);
        assert_eq!(choose(THREE_VOTERS, &[at(1, 7), trusts]), None);
        assert_eq!(choose(&[&[1, 2, 3, 4, 5]], &[at(1, 7), at(1, 7), trusts]), None);
        assert_eq!(choose(&[&[1, 2, 3, 4, 5]], &[at(1, 7), at(1, 7), trusts, at(1, 7)]), Some(2));
    }

    #[test]
    fn unfit_node_only_votes() {
        let unfit = |index| SuspectResponse { fit: false, ..at(1, index) };
        assert_eq!(choose(THREE_VOTERS, &[unfit(7), at(1, 7)]), Some(3));
        assert_eq!(choose(THREE_VOTERS, &[unfit(8), at(1, 7)]), None, "it would refuse a shorter log");
        assert_eq!(choose(THREE_VOTERS, &[unfit(7), unfit(7)]), None);
    }

    #[test]
    fn joint_configuration_needs_both_majorities() {
        let joint: &[&[u64]] = &[&[1, 2, 3], &[1, 2, 3, 4]];
        assert_eq!(choose(joint, &[at(1, 7), at(1, 7)]), None);
        assert_eq!(choose(joint, &[at(1, 7), at(1, 7), at(1, 7)]), Some(2));
    }
}
