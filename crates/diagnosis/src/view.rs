//! Combines the answers of one cluster into its view: the nodes, the quorum, the failure tolerance and the state of trading.

use std::collections::BTreeMap;

use domain::FeatureLevel;
use domain::trading::BlockCause;
use wire::v1;

use crate::self_checks;
use crate::survey::{Survey, cluster_id, sender};

/// Returns the diagnosis without its problems.
pub(crate) fn of(survey: &Survey, now_ms: i64) -> v1::Diagnosis {
    let statuses = || survey.answers.iter().filter_map(|answer| answer.node.as_ref());
    let nodes = nodes(survey);
    let voters = || nodes.iter().filter(|node| is_voter(node));
    // A node that has just failed still counts as up for some seconds.
    let alive: Vec<_> = voters().filter(|node| node.version.is_some() && node.up != Some(false)).collect();
    let connected = alive.len() - self_checks::unconnected(&alive).len();
    let failure_tolerance = connected.saturating_sub(voters().count() / 2 + 1);
    let newest = survey.newest().cloned().unwrap_or_default();
    v1::Diagnosis {
        cluster_id: cluster_id(&newest).into(),
        term: statuses().map(|node| node.term).max().unwrap_or(0),
        leader: survey.proven().and_then(|answer| answer.proven_leader),
        active: survey.proven().and_then(|answer| answer.proven_active),
        level: statuses().map(|node| known_level(node.level)).max().unwrap_or(0),
        failure_tolerance: u32::try_from(failure_tolerance).unwrap_or(u32::MAX),
        problems: Vec::new(),
        nodes,
        accounts: newest.accounts.into_iter().map(with_block).collect(),
        findings: newest.findings,
        breakers: newest.breakers,
        kill_switches: newest.kill_switches,
        modes: newest.modes,
        notes: leader_notes(survey).into_iter().chain(newest.risk_notes).collect(),
        at_unix_ms: now_ms,
        verdicts: survey.verdicts(),
    }
}

/// A deposed leader that is cut off still has notes, which nobody updates.
fn leader_notes(survey: &Survey) -> Vec<v1::TradingNote> {
    match survey.leader() {
        Some(leader) => leader.notes.clone(),
        None => survey.answers.iter().flat_map(|answer| answer.notes.clone()).collect(),
    }
}

pub(crate) fn is_voter(node: &v1::DiagnosedNode) -> bool {
    node.member.as_ref().is_some_and(|member| member.voter)
}

/// Returns the node that a quorum round has confirmed as the leader.
pub(crate) fn leader(view: &v1::Diagnosis) -> Option<&v1::DiagnosedNode> {
    view.nodes.iter().find(|node| node.member.as_ref().is_some_and(|member| Some(member.id) == view.leader))
}

/// Returns the members, then the other nodes that have answered.
fn nodes(survey: &Survey) -> Vec<v1::DiagnosedNode> {
    let members: BTreeMap<u64, &v1::Member> = survey.members().iter().map(|it| (it.id, it)).collect();
    let others = survey.answers.iter().filter_map(sender).filter(|it| !members.contains_key(&it.id));
    let others: BTreeMap<u64, &v1::Member> = others.map(|it| (it.id, it)).collect();
    // A removed node can still report that it is a voter. Only the leader's list is certain.
    let removed = survey.leader().is_some();
    let other = |it: &v1::Member| v1::DiagnosedNode {
        removed,
        ..node(survey, v1::Member { voter: it.voter && !removed, ..it.clone() })
    };
    members.into_values().map(|it| node(survey, it.clone())).chain(others.into_values().map(other)).collect()
}

fn node(survey: &Survey, member: v1::Member) -> v1::DiagnosedNode {
    let id = member.id;
    let silent = v1::StatusResponse::default();
    let answer = survey.answer_of(id).unwrap_or(&silent);
    let build = match &answer.node {
        Some(status) => Some((status.version.clone(), known_level(status.newest_level))),
        None => {
            survey.builds.iter().find(|it| it.id == id).and_then(|it| it.version.clone().zip(it.newest_level))
        }
    };
    let (version, newest_level) = build.unzip();
    let last_log = survey.answers.iter().filter_map(|it| Some(it.node.as_ref()?.last_log)).max().unwrap_or(0);
    let leader = survey.leader();
    v1::DiagnosedNode {
        member: Some(member),
        removed: false,
        // A leader of version 0.1.0 does not report which members are up.
        up: leader.filter(|leader| !leader.up.is_empty()).map(|leader| leader.up.contains(&id)),
        clock_ahead_ms: leader.and_then(|it| it.clocks.iter().find(|it| it.node == id)).map(|it| it.ahead_ms),
        version,
        newest_level,
        lag: answer.node.as_ref().map(|status| last_log.saturating_sub(status.applied)),
        status: answer.node.clone(),
        exchange_clocks: answer.exchange_clocks.clone(),
        key_faults: answer.key_faults.clone(),
        ways: answer.ways.clone(),
        certificates: answer.certificates.clone(),
        optional_tls: answer.optional_tls.clone(),
        latent_faults: self_checks::confirmed(survey, answer),
    }
}

/// Returns the feature level. A node of version 0.1.0 does not report one.
fn known_level(level: u32) -> u32 {
    level.max(FeatureLevel::UNRECORDED.0)
}

/// Gives a cause to an account that takes no orders, although the log has no obstacle.
fn with_block(account: v1::GatewayAccount) -> v1::GatewayAccount {
    let take_over = || v1::Closure {
        code: BlockCause::TakeOver.to_string(),
        cause: "it is not reconciled with its exchange".into(),
        next: BlockCause::TakeOver.remedy().into(),
    };
    let closure = (!account.reconciled).then(|| account.closure.unwrap_or_else(take_over));
    v1::GatewayAccount { closure, ..account }
}
