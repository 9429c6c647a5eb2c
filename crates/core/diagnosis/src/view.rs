//! Combines the answers of one cluster's nodes into its *view*: the nodes, the quorum, the failure tolerance
//! and the state of trading.
//!
//! A node counts as the leader only if a quorum round has confirmed it, never because it claims to lead.

use std::collections::BTreeMap;

use domain::trading::BlockCause;
use wire::v1;

use crate::survey::{Survey, cluster_id, sender};
use crate::{decisions, self_checks};

/// Returns the diagnosis without its problems.
pub(crate) fn of(survey: &Survey, now_ms: i64) -> v1::Diagnosis {
    let statuses = || survey.answers.iter().filter_map(|answer| answer.node.as_ref());
    let nodes = nodes(survey);
    let proven = survey.proven();

    // The state of trading comes from the node that has applied the most of the log.
    let newest = survey.newest().cloned().unwrap_or_default();

    v1::Diagnosis {
        cluster_id: cluster_id(&newest).into(),
        cluster_name: String::new(),
        term: statuses().map(|node| node.term).max().unwrap_or(0),
        leader: proven.and_then(|answer| answer.proven_leader),
        active: proven.and_then(|answer| answer.proven_active),
        level: statuses().map(|node| node.level).max().unwrap_or(0),
        failure_tolerance: failure_tolerance(&nodes),
        problems: Vec::new(),
        nodes,
        accounts: newest.accounts.into_iter().map(with_block).collect(),
        findings: newest.findings,
        breakers: newest.breakers,
        kill_switches: newest.kill_switches,
        modes: newest.modes,
        notes: [leader_notes(survey), newest.risk_notes, node_notes(survey), decisions::notes(survey)]
            .concat(),
        at_unix_ms: now_ms,
        verdicts: survey.verdicts(),
    }
}

/// Returns how many more voters can fail before the cluster loses its quorum.
fn failure_tolerance(nodes: &[v1::DiagnosedNode]) -> u32 {
    let mut voters: Vec<&v1::DiagnosedNode> = nodes.iter().filter(|node| is_voter(node)).collect();
    let quorum = voters.len() / 2 + 1;

    // A node that has just failed still counts as up for some seconds, so it must also have answered: only
    // then is its version known.
    voters.retain(|node| node.version.is_some() && node.up != Some(false));

    // A voter that cannot open new connections may be of no use in the next election.
    let connected = voters.len() - self_checks::unconnected(&voters).len();
    u32::try_from(connected.saturating_sub(quorum)).unwrap_or(u32::MAX)
}

/// Returns the leader's notes about trading, or those of all nodes if no leader has answered. The others' are
/// otherwise ignored: a deposed leader that is cut off still has notes, and they are stale.
fn leader_notes(survey: &Survey) -> Vec<v1::TradingNote> {
    match survey.leader() {
        Some(leader) => leader.notes.clone(),
        None => survey.answers.iter().flat_map(|answer| answer.notes.clone()).collect(),
    }
}

/// Returns the notes of all nodes about their own clients, each with the name of its node in front.
fn node_notes(survey: &Survey) -> Vec<v1::TradingNote> {
    let mut notes = Vec::new();
    for answer in &survey.answers {
        let name = sender(answer).map_or("", |member| &member.name);
        for note in &answer.node_notes {
            notes.push(v1::TradingNote { what: format!("{name}: {}", note.what), ..note.clone() });
        }
    }
    notes
}

pub(crate) fn is_voter(node: &v1::DiagnosedNode) -> bool {
    node.member.as_ref().is_some_and(|member| member.voter)
}

/// Returns the node that a quorum round has confirmed as the leader.
pub(crate) fn leader(view: &v1::Diagnosis) -> Option<&v1::DiagnosedNode> {
    view.nodes.iter().find(|node| node.member.as_ref().is_some_and(|member| Some(member.id) == view.leader))
}

/// Returns the members, then the other nodes that have answered. Each group is sorted by id.
fn nodes(survey: &Survey) -> Vec<v1::DiagnosedNode> {
    let members: BTreeMap<u64, &v1::Member> =
        survey.members().iter().map(|member| (member.id, member)).collect();
    let mut unlisted = BTreeMap::new();
    for sender in survey.answers.iter().filter_map(sender) {
        if !members.contains_key(&sender.id) {
            unlisted.insert(sender.id, sender);
        }
    }

    let mut nodes: Vec<_> = members.into_values().map(|member| node(survey, member.clone())).collect();

    // Only the leader's list proves that a node was removed. The node itself can still report that it is a
    // voter.
    let removed = survey.leader().is_some();
    for sender in unlisted.into_values() {
        let member = v1::Member { voter: sender.voter && !removed, ..sender.clone() };
        nodes.push(v1::DiagnosedNode { removed, ..node(survey, member) });
    }
    nodes
}

/// Combines a member's own answer, if it has given one, with the leader's observations of it.
fn node(survey: &Survey, member: v1::Member) -> v1::DiagnosedNode {
    let id = member.id;
    let no_answer = v1::StatusResponse::default();
    let answer = survey.answer_of(id).unwrap_or(&no_answer);
    let (version, newest_level) =
        answer.node.as_ref().map(|node| (node.version.clone(), node.newest_level)).unzip();

    let statuses = survey.answers.iter().filter_map(|answer| answer.node.as_ref());
    let longest_log = statuses.map(|status| status.last_log).max().unwrap_or(0);

    let leader = survey.leader();
    let clock = leader.and_then(|leader| leader.clocks.iter().find(|clock| clock.node == id));
    let up = match leader {
        // A new leader has not checked its members yet.
        Some(leader) if !leader.up.is_empty() => Some(leader.up.contains(&id)),
        _ => None,
    };

    v1::DiagnosedNode {
        member: Some(member),
        removed: false,
        up,
        clock_ahead_ms: clock.map(|clock| clock.ahead_ms),
        version,
        newest_level,
        lag: answer.node.as_ref().map(|status| longest_log.saturating_sub(status.applied)),
        status: answer.node.clone(),
        exchange_clocks: answer.exchange_clocks.clone(),
        key_faults: answer.key_faults.clone(),
        ways: answer.ways.clone(),
        certificates: answer.certificates.clone(),
        optional_tls: answer.optional_tls.clone(),
        passwords: answer.passwords,
        latent_faults: self_checks::confirmed(survey, answer),
    }
}

/// Returns the account with a trading block (`closure`: why it takes no orders) if it is not reconciled, and
/// without one if it is.
fn with_block(account: v1::GatewayAccount) -> v1::GatewayAccount {
    if account.reconciled {
        return v1::GatewayAccount { closure: None, ..account };
    }

    // During an ordinary take-over by a new leader the log has no block.
    let block = account.closure.unwrap_or_else(|| v1::Closure {
        code: BlockCause::TakeOver.to_string(),
        cause: "it is not reconciled with its exchange".into(),
        next: BlockCause::TakeOver.remedy().into(),
    });
    v1::GatewayAccount { closure: Some(block), ..account }
}
