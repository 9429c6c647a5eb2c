//! The problems of the cluster itself: its quorum, its nodes, their versions, and nodes that do not belong to
//! it.
//!
//! Each problem has a code, a description, and the operator's next step. One that follows from another is
//! marked with [`caused_by`], so that the operator sees the cause first.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use consensus::limits::CLOCK_DIFFERENCE_MAX_MS;
use domain::limits::TOLERANT_VOTERS_MIN;
use wire::v1::{self, Problem};

use crate::addresses;
use crate::disk::Forecast;
use crate::limits::{LAG_MAX, MEMORY_WARNING_PERCENT};
use crate::problem::{Code, about, caused_by};
use crate::survey::{Survey, cluster_id, name, sender};
use crate::view::{is_voter, leader};

/// Returns the problem of a survey in which no node belongs to a cluster.
pub(crate) fn without_id(survey: &Survey, view: &v1::Diagnosis) -> Problem {
    // A member that lost its data must not be advised to initialise a new cluster.
    let lost_data =
        survey.answers.iter().find(|answer| answer.node.as_ref().is_some_and(|node| node.data_lost));
    match lost_data {
        Some(answer) => outsider(answer, view),
        None => Code::NotInitialized.critical(
            "the cluster is not initialized",
            "tenure init; or, to replace a lost cluster, tenure backup restore DIR",
        ),
    }
}

/// Returns the problems of the leadership, then those of each node, then that of the failure tolerance.
pub(crate) fn problems(view: &v1::Diagnosis) -> Vec<Problem> {
    let outage = outage(view);
    let is_serving = outage.is_none();

    let mut problems = Vec::from_iter(outage);
    // A leader is active once it has completed its failover.
    if view.leader.is_some() && view.active.is_none() {
        problems.push(Code::LeaderNotActive.warning("the new leader is not active yet", "tenure history"));
    }
    problems.extend(slow_leader(view));
    problems.extend(throttled_bots(view));
    problems.extend(low_memory(view));
    problems.extend(used_up_reserves(view));

    // A problem of a node can be the cause of a lost failure tolerance.
    let of_nodes: Vec<Problem> = view.nodes.iter().flat_map(|node| node_problems(node, is_serving)).collect();
    let of_voters = tolerance(view, &of_nodes);
    problems.into_iter().chain(of_nodes).chain(of_voters).collect()
}

/// Returns the problem of a cluster that commits nothing, whatever the reason.
fn outage(view: &v1::Diagnosis) -> Option<Problem> {
    if view.leader.is_none() {
        return Some(Code::NoQuorum.critical(
            "no quorum: no node could prove that it leads, so nothing can be committed",
            "start the nodes that are down; if a majority is lost for good, run tenure recover on one that is left",
        ));
    }

    // The leader reports a pause only when it has committed nothing for several seconds.
    let leader = leader(view)?;
    let seconds = leader.status.as_ref()?.commit_pause_ms? / 1000;
    Some(Code::NoCommits.critical(
        format!("{} leads, but has committed nothing for {seconds} s", name(leader)),
        "start the nodes that are down, and check the disks of the others",
    ))
}

/// Returns a problem for slow commits of the leader, and one for each exchange that it reaches slowly.
fn slow_leader(view: &v1::Diagnosis) -> Vec<Problem> {
    let Some(leader) = leader(view) else { return Vec::new() };

    let mut symptoms = Vec::new();
    if let Some(ms) = leader.status.as_ref().and_then(|status| status.slow_commit_ms) {
        symptoms.push(format!("a commit takes {ms} ms"));
    }
    for route in &leader.ways {
        if let Some(ms) = route.slow_round_trip_ms {
            symptoms.push(format!("a round trip to {} takes {ms} ms", route.venue));
        }
    }

    let next = "check its network and the disks, or move leadership: tenure leader transfer";
    let problem = |how| Code::LeaderSlow.warning(format!("{} leads and is slow: {how}", name(leader)), next);
    symptoms.into_iter().map(problem).collect()
}

/// Returns a problem for each strategy whose reads the leader holds back. A bot with one loop places no stop
/// while it waits for a read.
fn throttled_bots(view: &v1::Diagnosis) -> Vec<Problem> {
    let mut problems = Vec::new();
    for route in leader(view).into_iter().flat_map(|leader| &leader.ways) {
        problems.extend(route.throttled_strategies.iter().map(|strategy| {
            Code::BotThrottled.warning(
                format!("reads of strategy {strategy} have waited for request weight at {}", route.venue),
                "let the bot read less often, or move other programs off the leader's address",
            )
        }));
    }
    problems
}

/// Returns the problem of a state that nears its capacity. A node that has just started may not know the
/// smallest voter yet, so the lowest capacity counts, and among equals the largest state.
fn low_memory(view: &v1::Diagnosis) -> Option<Problem> {
    let reports = view.nodes.iter().filter_map(|node| node.status.as_ref()?.memory.as_ref());
    let memory = reports.min_by_key(|memory| (memory.capacity_bytes, Reverse(memory.state_bytes)))?;
    let percent = (memory.state_bytes * 100).checked_div(memory.capacity_bytes)?;
    if percent < MEMORY_WARNING_PERCENT {
        return None;
    }

    // In MiB.
    let [state, capacity, limit] =
        [memory.state_bytes, memory.capacity_bytes, memory.smallest_limit_bytes].map(|bytes| bytes >> 20);
    let node = memory.smallest_node;
    let what = format!(
        "the state takes {state} of the {capacity} MiB that node {node} can hold in its {limit} MiB of memory"
    );
    let next = "delete keys or the state of unused leases, or restart each node with more memory";

    Some(if percent < 100 {
        Code::MemoryLow.warning(what, next)
    } else {
        Code::MemoryLow.critical(format!("{what}: new keys, new state and entries are refused"), next)
    })
}

/// Returns a problem for each strategy whose exits a node refuses during a shortage.
fn used_up_reserves(view: &v1::Diagnosis) -> Vec<Problem> {
    let statuses = view.nodes.iter().filter_map(|node| node.status.as_ref());
    let strategies = BTreeSet::from_iter(statuses.flat_map(|status| &status.strategies_without_room));

    let problem = |strategy: &String| {
        let what = format!(
            "strategy {strategy} has used up its part of the reserve of memory or disk space, so its exits are refused"
        );
        about(strategy, Code::ReserveUsedUp.critical(what, "free memory or disk space on the nodes"))
    };
    strategies.into_iter().map(problem).collect()
}

/// Returns the problem of a cluster that the loss of one more voter would stop.
fn tolerance(view: &v1::Diagnosis, of_nodes: &[Problem]) -> Option<Problem> {
    let voters = view.nodes.iter().filter(|node| is_voter(node)).count();
    if voters < TOLERANT_VOTERS_MIN {
        return too_few_voters(view, voters);
    }

    // A cluster without a leader has stopped already, which is a problem of its own.
    if view.leader.is_none() || view.failure_tolerance > 0 {
        return None;
    }

    // A node that is down or stuck explains it, so a table shows only that node's problem.
    let causes = [Code::NodeUnreachable, Code::DiskHangs, Code::NodeNotReplicating];
    let cause = causes.into_iter().find(|code| of_nodes.iter().any(|problem| problem.code == code.as_str()));
    let problem = Code::NoFailureTolerance.warning(
        "the next node failure stops the cluster",
        "start the nodes that are down, or repair their connections",
    );
    Some(caused_by(cause, problem))
}

/// Returns the problem of a cluster that has shrunk below the voters that tolerate a failure, unless an
/// operator has accepted that.
fn too_few_voters(view: &v1::Diagnosis, voters: usize) -> Option<Problem> {
    // The flag is set only if the cluster has had a third voter.
    if !leader(view)?.status.as_ref()?.lacks_voters {
        return None;
    }

    // A learner is the quickest way back: it only needs its promotion.
    let next = match members(view).find(|member| !member.voter) {
        Some(learner) => {
            format!("start {} if it is down, then: tenure member promote {}", learner.name, learner.id)
        }
        None => "tenure member add; or, to stay so: tenure member accept-fewer --reason WHY".into(),
    };

    let what =
        format!("the cluster has only {voters} of {TOLERANT_VOTERS_MIN} voters: the loss of one stops it");
    Some(Code::TooFewVoters.warning(what, next))
}

/// Returns the problems of a node that does not do its part. `is_serving` is whether the cluster as a whole
/// commits.
fn node_faults(node: &v1::DiagnosedNode, is_serving: bool) -> Vec<Problem> {
    let v1::Member { name, api, peer, voter, .. } = node.member.clone().unwrap_or_default();

    // Every node that answers reports its version.
    if node.version.is_none() {
        let what = format!("{name} does not answer at {api}");
        let next = "start it on its machine: systemctl start tenure; or see its log: journalctl -u tenure";
        return vec![Code::NodeUnreachable.warning(what, next)];
    }
    if node.removed {
        return vec![
            Code::NodeRemoved.warning(format!("{name} was removed and is still running"), "stop it"),
        ];
    }

    let status = node.status.clone().unwrap_or_default();
    let mut faults = Vec::new();
    if let Some(stall_ms) = status.disk_stall_ms {
        faults.push(Code::DiskHangs.warning(
            format!("the disk of {name} hangs: its log has finished no write for {} s", stall_ms / 1000),
            "check that disk; the node ends its process after 60 s",
        ));
    }
    // `up` is the leader's view of the node, and `None` if no leader reports it.
    if voter && node.up == Some(false) {
        faults.push(Code::NodeNotReplicating.warning(
            format!("{name} acknowledges no log entries: its disk hangs, or the other nodes cannot reach it at {peer}"),
            "check its log, its disk and the firewall for that port",
        ));
    }

    // An outage of the cluster, and a node that is out of service, are reported as such.
    let is_stuck = status.cut_off || status.commit_pause_ms.is_some();
    if is_serving && is_stuck && !status.out_of_service {
        let how = if status.cut_off {
            "it cannot confirm a read with the leader"
        } else {
            "it applies no log entries"
        };
        faults.push(Code::NodeNotServing.warning(
            format!("{name} serves no requests: {how}"),
            "check its log, and its connections to the other nodes",
        ));
    }

    // Each of these faults brings about those after it.
    caused_by_first(faults)
}

/// Marks all problems after the first as its consequences.
fn caused_by_first(problems: Vec<Problem>) -> Vec<Problem> {
    let mut problems = problems.into_iter();
    let Some(first) = problems.next() else { return Vec::new() };
    let cause = Code::from_name(&first.code);

    let mut marked = vec![first];
    marked.extend(problems.map(|problem| caused_by(cause, problem)));
    marked
}

/// Returns all problems of one node: its faults first, then its clock, its service, its disk space, a drain
/// and its lag.
fn node_problems(node: &v1::DiagnosedNode, is_serving: bool) -> Vec<Problem> {
    let v1::Member { id, name, .. } = node.member.clone().unwrap_or_default();
    let status = node.status.clone().unwrap_or_default();
    let mut problems = node_faults(node, is_serving);
    let first_fault = problems.first().and_then(|first| Code::from_name(&first.code));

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
    if let Some(forecast) = status.disk.as_ref().and_then(Forecast::of).filter(Forecast::is_warning) {
        let what = format!("the disk of {name} {forecast}");
        let problem =
            Code::DiskFilling.warning(what, "grow the disk of node.data, or move other files off it");
        problems.push(caused_by(status.disk_low.then_some(Code::DiskLow), problem));
    }
    if status.draining {
        let next = format!("tenure drain {id} --undo --yes");
        problems.push(Code::NodeDraining.warning(format!("{name} is draining"), next));
    }

    // A node that does not do its part also falls behind.
    if let Some(lag) = node.lag.filter(|lag| *lag > LAG_MAX) {
        let what = format!("{name} is {lag} log entries behind");
        problems.push(caused_by(
            first_fault,
            Code::NodeLagging.warning(what, "check its log, its disk and its network"),
        ));
    }
    problems.into_iter().map(|problem| about(&name, problem)).collect()
}

/// Returns the problem of an unfinished upgrade, if there is one: the versions differ, or the cluster's
/// feature level (its log format) is lower than all nodes can read.
pub(crate) fn upgrade(view: &v1::Diagnosis) -> Option<Problem> {
    // A node refuses clients below the level before its newest.
    let newest_level = view.nodes.iter().filter_map(|node| node.newest_level).max();
    if view.leader.is_some() && newest_level.is_some_and(|newest| newest > view.level + 1) {
        let what =
            format!("the cluster has feature level {}, so it refuses all writes and orders", view.level);
        return Some(Code::UpgradeUnfinished.critical(what, "tenure upgrade finish"));
    }

    let versions: BTreeSet<&str> = view.nodes.iter().filter_map(|node| node.version.as_deref()).collect();
    if versions.len() > 1 {
        let what = format!("the nodes run different versions: {}", Vec::from_iter(versions).join(", "));
        return Some(Code::VersionsDiffer.warning(what, "tenure upgrade status"));
    }

    // A node that does not answer may run any version. Its level is `None`, which is less than all others.
    let common_level = view.nodes.iter().map(|node| node.newest_level).min().flatten()?;
    if common_level <= view.level {
        return None;
    }

    let what =
        format!("all nodes can read feature level {common_level}, and the cluster has level {}", view.level);
    Some(Code::UpgradeUnfinished.warning(what, "tenure upgrade finish"))
}

/// Returns the problem of a node that answers at an address of the cluster, and does not belong to it.
pub(crate) fn outsider(answer: &v1::StatusResponse, view: &v1::Diagnosis) -> Problem {
    let advertised = sender(answer).cloned().unwrap_or_default();
    let v1::Member { id, name, api, .. } = &advertised;
    let listed = members(view).find(|member| member.id == *id);
    let fault = answer.node.as_ref().map_or("", |node| &node.fault);

    // A node without a cluster id has an empty data directory. The member list shows whether it was added
    // with a wrong address, has lost its data, or is new.
    let problem = if !fault.is_empty() {
        Code::NodeOutOfService.critical(
            format!("{name} at {api} is out of service: {fault}"),
            "stop it, and add a new member in its place: tenure member add",
        )
    } else if !cluster_id(answer).is_empty() {
        Code::NodeOfOtherCluster.critical(
            format!("{name} at {api} belongs to another cluster"),
            "start the right node there, or correct the addresses",
        )
    } else if let Some(problem) =
        listed.and_then(|listed| addresses::of_unreached_learner(listed, &advertised))
    {
        problem
    } else if listed.is_some() {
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
    };
    about(name, problem)
}

/// Returns the voters and learners, without the nodes that were removed.
fn members(view: &v1::Diagnosis) -> impl Iterator<Item = &v1::Member> {
    view.nodes.iter().filter(|node| !node.removed).filter_map(|node| node.member.as_ref())
}
