//! [`Survey`]: the answers of the nodes, and the choice between answers that differ.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use wire::v1;

/// The answers of the nodes that could be reached, in any order.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub answers: Vec<v1::StatusResponse>,
    /// Members that reported only their version.
    pub builds: Vec<v1::MemberBuild>,
}

impl From<Vec<v1::StatusResponse>> for Survey {
    fn from(answers: Vec<v1::StatusResponse>) -> Self {
        Self { answers, builds: Vec::new() }
    }
}

impl Survey {
    /// Returns the members that the answers name, and that have given none.
    pub fn silent_members(&self) -> impl Iterator<Item = &v1::Member> {
        self.members().iter().filter(|member| self.answer_of(member.id).is_none())
    }

    /// Drops the state of trading from each answer but the newest of its cluster. The diagnosis uses no other.
    pub fn drop_older_trading(&mut self) {
        self.answers.sort_by_key(|answer| Reverse(applied(answer)));
        let mut clusters = BTreeSet::new();
        for answer in self.answers.iter_mut().filter(|answer| !clusters.insert(cluster_id(answer).to_owned()))
        {
            let v1::StatusResponse { accounts, findings, breakers, kill_switches, modes, verdicts, .. } =
                answer;
            (*accounts, *findings, *breakers, *kill_switches, *modes, *verdicts) = Default::default();
        }
    }

    /// Removes and returns the answers of nodes outside the cluster. The cluster is the one with a confirmed leader, else the one with
    /// the most nodes.
    pub(crate) fn remove_strangers(&mut self) -> Vec<v1::StatusResponse> {
        self.answers.sort_by_key(id_of);
        let mut clusters: BTreeMap<&str, (bool, usize)> = BTreeMap::new();
        for answer in &self.answers {
            let (has_leader, nodes) = clusters.entry(cluster_id(answer)).or_default();
            *has_leader |= answer.proven_term.is_some();
            *nodes += usize::from(!cluster_id(answer).is_empty());
        }
        let ours = clusters.into_iter().max_by_key(|(_, weight)| *weight).unwrap_or_default().0.to_owned();
        self.answers.extract_if(.., |answer| cluster_id(answer) != ours).collect()
    }

    pub(crate) fn answer_of(&self, id: u64) -> Option<&v1::StatusResponse> {
        self.answers.iter().find(|answer| id_of(answer) == id)
    }

    /// Returns the answer with the quorum round of the highest term.
    pub(crate) fn proven(&self) -> Option<&v1::StatusResponse> {
        self.answers.iter().filter(|answer| answer.proven_term.is_some()).max_by_key(|it| it.proven_term)
    }

    /// Returns the answer of the confirmed leader.
    pub(crate) fn leader(&self) -> Option<&v1::StatusResponse> {
        self.answer_of(self.proven()?.proven_leader?)
    }

    /// Returns the answer of the node that has applied the most. Among equals it is one that has the state of trading.
    pub(crate) fn newest(&self) -> Option<&v1::StatusResponse> {
        self.answers.iter().max_by_key(|it| {
            (
                applied(it),
                it.accounts.len()
                    + it.findings.len()
                    + it.breakers.len()
                    + it.kill_switches.len()
                    + it.modes.len(),
            )
        })
    }

    /// Returns the verdicts of the newest answer that has any. A node before 0.4.0 has none.
    pub(crate) fn verdicts(&self) -> Vec<v1::Verdict> {
        let with_verdicts = self.answers.iter().filter(|answer| !answer.verdicts.is_empty());
        with_verdicts
            .max_by_key(|answer| applied(answer))
            .map(|answer| answer.verdicts.clone())
            .unwrap_or_default()
    }

    /// Returns the members as the leader lists them. Without its answer, as the newest node lists them.
    pub(crate) fn members(&self) -> &[v1::Member] {
        self.leader().or_else(|| self.newest()).map_or(&[], |answer| &answer.members)
    }
}

/// Returns the node that gave the answer, as it describes itself.
pub(crate) fn sender(answer: &v1::StatusResponse) -> Option<&v1::Member> {
    answer.node.as_ref()?.member.as_ref()
}

fn applied(answer: &v1::StatusResponse) -> u64 {
    answer.node.as_ref().map_or(0, |node| node.applied)
}

fn id_of(answer: &v1::StatusResponse) -> u64 {
    sender(answer).map_or(0, |member| member.id)
}

/// Returns the cluster id. Empty for a node that belongs to no cluster.
pub(crate) fn cluster_id(answer: &v1::StatusResponse) -> &str {
    answer.header.as_ref().map_or("", |header| &header.cluster_id)
}
