//! [`Survey`]: the nodes' answers to a status request, and the choice between answers that differ.
//!
//! An answer is *proven* if its node has made a quorum round, which confirms the leader. The *newest* answer
//! is that of the node which has applied the most of the log.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use wire::v1;

/// The answers of the nodes that could be reached, in any order.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub answers: Vec<v1::StatusResponse>,
}

impl From<Vec<v1::StatusResponse>> for Survey {
    fn from(answers: Vec<v1::StatusResponse>) -> Self {
        Self { answers }
    }
}

impl Survey {
    /// Returns the members of the cluster that have not answered.
    pub fn silent_members(&self) -> impl Iterator<Item = &v1::Member> {
        self.members().iter().filter(|member| self.answer_of(member.id).is_none())
    }

    /// Drops the state of trading from each answer but the newest of its cluster. The diagnosis uses no
    /// other.
    pub fn drop_older_trading(&mut self) {
        self.answers.sort_by_key(|answer| Reverse(applied(answer)));

        let mut seen_clusters = BTreeSet::new();
        for answer in &mut self.answers {
            let is_newest = seen_clusters.insert(cluster_id(answer).to_owned());
            if !is_newest {
                answer.accounts = Vec::new();
                answer.findings = Vec::new();
                answer.breakers = Vec::new();
                answer.kill_switches = Vec::new();
                answer.modes = Vec::new();
                answer.verdicts = Vec::new();
            }
        }
    }

    /// Removes and returns the answers of nodes outside the cluster, and sorts the others by node id.
    pub(crate) fn remove_outsiders(&mut self) -> Vec<v1::StatusResponse> {
        self.answers.sort_by_key(id_of);

        let own_cluster = self.main_cluster().to_owned();
        self.answers.extract_if(.., |answer| cluster_id(answer) != own_cluster).collect()
    }

    /// Returns the id of the cluster to diagnose: the one with a confirmed leader, else the one with the most
    /// nodes.
    fn main_cluster(&self) -> &str {
        // The rank of a cluster: whether it has a confirmed leader, then the number of its nodes that have
        // answered.
        let mut ranks: BTreeMap<&str, (bool, usize)> = BTreeMap::new();
        for answer in &self.answers {
            let (has_leader, nodes) = ranks.entry(cluster_id(answer)).or_default();
            *has_leader |= answer.proven_term.is_some();

            // Nodes that belong to no cluster must not outnumber a real one.
            if !cluster_id(answer).is_empty() {
                *nodes += 1;
            }
        }

        let (id, _) = ranks.into_iter().max_by_key(|(_, rank)| *rank).unwrap_or_default();
        id
    }

    pub(crate) fn answer_of(&self, id: u64) -> Option<&v1::StatusResponse> {
        self.answers.iter().find(|answer| id_of(answer) == id)
    }

    /// Returns the answer with the quorum round of the highest term.
    pub(crate) fn proven(&self) -> Option<&v1::StatusResponse> {
        self.answers
            .iter()
            .filter(|answer| answer.proven_term.is_some())
            .max_by_key(|answer| answer.proven_term)
    }

    /// Returns the answer of the confirmed leader.
    pub(crate) fn leader(&self) -> Option<&v1::StatusResponse> {
        self.answer_of(self.proven()?.proven_leader?)
    }

    /// Returns the answer of the node that has applied the most. Among equals it is one that still has the
    /// state of trading: see [`Self::drop_older_trading`].
    pub(crate) fn newest(&self) -> Option<&v1::StatusResponse> {
        self.answers.iter().max_by_key(|answer| (applied(answer), trading_rows(answer)))
    }

    /// Returns the verdicts of the newest answer that has any.
    pub(crate) fn verdicts(&self) -> Vec<v1::Verdict> {
        let with_verdicts = self.answers.iter().filter(|answer| !answer.verdicts.is_empty());
        with_verdicts
            .max_by_key(|answer| applied(answer))
            .map(|answer| answer.verdicts.clone())
            .unwrap_or_default()
    }

    /// Returns the leader's records of safeguards, so that they are judged by its clock. Without them,
    /// returns the newest.
    pub(crate) fn safeguards(&self) -> Option<&v1::SafeguardRecords> {
        let has_records = |answer: &&v1::StatusResponse| answer.safeguards.is_some();
        let newest = self.answers.iter().filter(has_records).max_by_key(|answer| applied(answer));
        self.leader().filter(has_records).or(newest)?.safeguards.as_ref()
    }

    /// Returns each node's records of safeguards.
    pub(crate) fn all_safeguards(&self) -> impl Iterator<Item = &v1::SafeguardRecords> {
        self.answers.iter().filter_map(|answer| answer.safeguards.as_ref())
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

/// Returns the size of the state of trading in an answer.
fn trading_rows(answer: &v1::StatusResponse) -> usize {
    let v1::StatusResponse { accounts, findings, breakers, kill_switches, modes, .. } = answer;
    accounts.len() + findings.len() + breakers.len() + kill_switches.len() + modes.len()
}

/// Returns the index of the last log entry that the sender has applied.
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

/// Returns the name of a node.
pub(crate) fn name(node: &v1::DiagnosedNode) -> &str {
    node.member.as_ref().map_or("", |member| &member.name)
}
