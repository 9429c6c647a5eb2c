//! The problems of the cluster itself: its quorum, its nodes, their versions, and nodes that do not belong to it.

use std::collections::BTreeSet;

use consensus::limits::CLOCK_DIFFERENCE_MAX_MS;
use wire::v1::{self, Problem};

use crate::limits::LAG_MAX;
use crate::problem::Code;
use crate::survey::{Survey, cluster_id, sender};
use crate::view::is_voter;

/// Returns the problem of nodes that belong to no cluster. A member that lost its data must not found one.
pub(crate) fn without_id(survey: &Survey, view: &v1::Diagnosis) -> Problem {
    match survey.answers.iter().find(|answer| answer.node.as_ref().is_some_and(|node| node.data_lost)) {
        Some(answer) => stranger(answer, view),
        None => Code::NotInitialized.critical("the cluster is not initialized", "tenure init"),
    }
}

pub(crate) fn problems(view: &v1::Diagnosis) -> Vec<Problem> {
    let mut problems = Vec::new();
    if view.leader.is_none() {
        problems.push(Code::NoQuorum.critical(
            "no quorum: no node could prove that it leads, so nothing can be committed",
            "start the nodes that are down; if a majority is lost for good, run tenure recover on one that is left",
        ));
    } else if view.active.is_none() {
        problems.push(Code::LeaderNotActive.warning("the new leader is not active yet", "tenure history"));
    }
    problems.extend(view.nodes.iter().flat_map(node_problems));
    let voters = view.nodes.iter().filter(|node| is_voter(node)).count();
    if view.leader.is_some() && view.failure_tolerance == 0 && voters > 2 {
        let what = "the next node failure stops the cluster";
        problems.push(
            Code::NoFailureTolerance
                .warning(what, "start the nodes that are down, or repair their connections"),
        );
    }
    problems
}

fn node_problems(node: &v1::DiagnosedNode) -> Vec<Problem> {
    let v1::Member { id, name, api, peer, voter, .. } = node.member.clone().unwrap_or_default();
    let status = node.status.clone().unwrap_or_default();
    let mut problems = Vec::new();
    if node.version.is_none() {
        let what = format!("{name} does not answer at {api}");
        problems.push(Code::NodeUnreachable.warning(what, "start it, or see its log"));
    } else if node.removed {
        problems
            .push(Code::NodeRemoved.warning(format!("{name} was removed and is still running"), "stop it"));
    } else if voter && node.up == Some(false) {
        problems.push(Code::NodeNotReplicating.warning(
            format!("{name} acknowledges no log entries: its disk hangs, or the other nodes cannot reach it at {peer}"),
            "check its log, its disk and the firewall for that port",
        ));
    }
    if let Some(difference_ms) = node.clock_ahead_ms.map(i64::unsigned_abs)
        && difference_ms > CLOCK_DIFFERENCE_MAX_MS
    {
        let what = format!("the clock of {name} differs from the leader's by {difference_ms} ms");
        problems.push(Code::ClockSkew.warning(what, "check the time service (NTP) of that machine"));
    }
    if status.out_of_service && !node.removed {
        let fault = if status.fault.is_empty() { "see its log" } else { &status.fault };
        let what = format!("{name} is out of service: {fault}");
        problems.push(Code::NodeOutOfService.critical(what, "stop it, remove it, and add a new member"));
    }
    if status.disk_low {
        let what = format!("the disk of {name} is almost full");
        problems.push(Code::DiskLow.critical(what, "free space on the disk of node.data"));
    }
    if status.draining {
        let next = format!("tenure drain {id} --undo --yes");
        problems.push(Code::NodeDraining.warning(format!("{name} is draining"), next));
    }
    if let Some(lag) = node.lag.filter(|lag| *lag > LAG_MAX) {
        let what = format!("{name} is {lag} log entries behind");
        problems.push(Code::NodeLagging.warning(what, "check its log, its disk and its network"));
    }
    problems
}

/// Returns the problem of an unfinished upgrade, if there is one.
pub(crate) fn upgrade(view: &v1::Diagnosis) -> Option<Problem> {
    let versions: BTreeSet<&str> = view.nodes.iter().filter_map(|node| node.version.as_deref()).collect();
    if versions.len() > 1 {
        let what = format!("the nodes run different versions: {}", Vec::from_iter(versions).join(", "));
        return Some(Code::VersionsDiffer.warning(what, "tenure upgrade status"));
    }
    // A node that does not answer may run any version.
    let all =
        view.nodes.iter().map(|node| node.newest_level).min().flatten().filter(|all| *all > view.level)?;
    let what = format!("all nodes can read feature level {all}, and the cluster has level {}", view.level);
    Some(Code::UpgradeUnfinished.warning(what, "tenure upgrade finish"))
}

/// Returns the problem of a node that answers at an address of the cluster, and does not belong to it.
pub(crate) fn stranger(answer: &v1::StatusResponse, view: &v1::Diagnosis) -> Problem {
    let v1::Member { id, name, api, .. } = sender(answer).cloned().unwrap_or_default();
    let fault = answer.node.as_ref().map_or("", |node| &node.fault);
    let mut members = view.nodes.iter().filter(|node| !node.removed).filter_map(|node| node.member.as_ref());
    if !fault.is_empty() {
        Code::NodeOutOfService.critical(
            format!("{name} at {api} is out of service: {fault}"),
            "stop it, and add a new member in its place: tenure member add",
        )
    } else if !cluster_id(answer).is_empty() {
        Code::NodeOfOtherCluster.critical(
            format!("{name} at {api} belongs to another cluster"),
            "start the right node there, or correct the addresses",
        )
    } else if members.any(|member| member.id == id) {
        Code::NodeDataLost.critical(
            format!(
                "{name} at {api} has an empty data directory; a member that lost its data cannot rejoin under the same id"
            ),
            format!("tenure member remove {id} --yes, then add it under a new id: tenure member add"),
        )
    } else {
        Code::NodeNotAdded.critical(
            format!("{name} at {api} has an empty data directory, and node {id} is not a member"),
            "run tenure member add, then start it with the new id as node.id",
        )
    }
}
