//! `tenure upgrade plan`: the steps from the versions that the nodes run now to the new one, and the next of
//! them with its reason.
//!
//! The order is that of `docs/upgrading.md`: one node at a time, the leader last, so that leadership moves
//! once. Nothing is changed here.

use cli_common::hint::for_target;
use cli_common::output::Table;
use domain::FeatureLevel;
use serde::Serialize;
use tenure_json::diagnosis::{Diagnosis, Node};
use tenure_json::upgrade::Upgrade;

#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The version to which the nodes are upgraded.
    pub to: String,
    pub steps: Vec<Step>,
    /// Null if nothing is left to do.
    pub next: Option<String>,
    pub why: String,
    /// How to go back. Null if there is no way back.
    pub undo: Option<String>,
    /// The changes that `tenure upgrade finish` brings for this desk. Empty until a node runs the new
    /// version.
    pub effects: Vec<String>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// Null for a step of the whole cluster.
    pub node: Option<String>,
    pub action: String,
    pub done: bool,
}

impl Plan {
    pub fn new(cluster: &Diagnosis, upgrade: &Upgrade, to: &str) -> Self {
        // The leader comes last, so that leadership moves only once.
        let mut nodes: Vec<&Node> = cluster.nodes.iter().filter(|node| node.member).collect();
        nodes.sort_by_key(|node| (Some(node.id) == cluster.leader, node.id));

        let runs_new = |node: &Node| node.version.as_deref() == Some(to);
        let is_finished = upgrade.next.is_none() && upgrade.blocked.is_none();
        let replace = |node: &&Node| Step {
            node: Some(node.name.clone()),
            action: format!("install {to} and restart"),
            done: runs_new(node),
        };
        let mut steps: Vec<Step> = nodes.iter().map(replace).collect();
        let all_new = nodes.iter().all(|node| runs_new(node));
        steps.push(Step { node: None, action: "tenure upgrade finish".into(), done: all_new && is_finished });

        let (next, why) = if FeatureLevel(upgrade.level).is_served() || all_new {
            next(cluster, &nodes, to, all_new && is_finished)
        } else {
            skipped_level(upgrade, to)
        };

        let undo = way_back(upgrade, to, all_new);
        Self { to: to.into(), steps, next, why, undo, effects: Vec::new() }
    }
}

/// Returns the next step of a cluster whose feature level the new version does not serve, and its reason.
fn skipped_level(upgrade: &Upgrade, to: &str) -> (Option<String>, String) {
    let before = FeatureLevel::OLDEST_SERVED.first_version().expect("every level has a version");
    let next = format!("upgrade all nodes to {before}, and run `tenure upgrade finish`");
    (Some(next), format!("{to} serves no client at feature level {}", upgrade.level))
}

/// Returns how to go back. The old version can open the data until the feature level is raised.
fn way_back(upgrade: &Upgrade, to: &str, all_new: bool) -> Option<String> {
    if upgrade.level < upgrade.newest_level || !all_new {
        return Some(
            "install the old version on a node and restart it; both versions write the same data".into(),
        );
    }

    // Not every version has a level of its own.
    let oldest = FeatureLevel(upgrade.level).first_version().filter(|oldest| *oldest != to)?;
    Some(format!("install {oldest} or later on a node and restart it; earlier versions refuse the data"))
}

/// Returns the next step and its reason.
fn next(cluster: &Diagnosis, nodes: &[&Node], to: &str, is_finished: bool) -> (Option<String>, String) {
    let step = |next: String, why: &str| (Some(next), why.to_owned());
    if let Some(down) = nodes.iter().find(|node| !node.reachable) {
        return step(
            format!("start {}", down.name),
            "every node must answer before the next one is restarted: the cluster needs a majority",
        );
    }
    if !cluster.quorum || cluster.active.is_none() {
        return step("wait for an active leader: tenure status".into(), "the cluster has none at the moment");
    }
    // `up` is false if the node has acknowledged no entry to the leader in the last 3 s.
    if let Some(behind) = nodes.iter().find(|node| node.up == Some(false)) {
        return step(
            format!("wait until {} has caught up: tenure status", behind.name),
            "a majority must keep answering while the next node restarts",
        );
    }

    // The cluster is healthy, so the next node can restart.
    let old: Vec<_> = nodes.iter().filter(|node| node.version.as_deref() != Some(to)).collect();
    match old.as_slice() {
        [] if is_finished => (None, format!("all nodes run {to}, and the upgrade is finished")),
        [] => step(
            "tenure upgrade finish, once you no longer want to go back".into(),
            "the new functions work only after it, and older versions cannot open the data then",
        ),
        [last] if Some(last.id) == cluster.leader => step(
            format!("on {}: install {to}, then systemctl restart tenure", last.name),
            "it leads, and comes last: it hands its leadership over to a node that runs the new version",
        ),
        [first, ..] => step(
            format!("on {}: install {to}, then systemctl restart tenure", first.name),
            "it does not lead, so no client notices; the leader comes last",
        ),
    }
}

pub fn table(plan: &Plan) -> String {
    let mut steps = Table::with_head(&["node", "step", "state"]);
    let mut is_next_shown = false;
    for Step { node, action, done } in &plan.steps {
        let state = if *done {
            "done"
        } else if is_next_shown {
            ""
        } else {
            "next"
        };
        is_next_shown |= !done;
        steps.row([node.as_deref().unwrap_or("-"), action, state]);
    }

    let next = for_target(plan.next.as_deref().unwrap_or("nothing"));
    let undo = plan.undo.as_deref().unwrap_or("no longer possible");
    let mut text = format!("{steps}\nnext: {next}\nwhy: {}\ngo back: {undo}\n", plan.why);

    if !plan.effects.is_empty() {
        text += &format!(
            "\nfinishing the upgrade changes this for the desk:\n  * {}\n",
            plan.effects.join("\n  * ")
        );
    } else if plan.steps.iter().all(|step| !step.done) {
        text += "\nrun this again once a node is replaced: it then lists what finishing the upgrade changes for the desk\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use wire::v1;

    use super::*;

    const OLD: &str = "0.6.0";
    const NEW: &str = "0.7.0";

    fn plan(versions: [&str; 3], leader: u64, level: u32) -> Plan {
        plan_to(NEW, versions, leader, level)
    }

    /// Builds the plan for an upgrade to a version whose feature level is 9. `versions` are those of nodes 1
    /// to 3; an empty one stands for a node that does not answer.
    fn plan_to(to: &str, versions: [&str; 3], leader: u64, level: u32) -> Plan {
        let member =
            |id: u64| v1::Member { id, name: format!("node{id}"), voter: true, ..v1::Member::default() };
        let answer = |(id, version): (u64, &&str)| v1::StatusResponse {
            header: Some(v1::ReplyHeader { cluster_id: "c".into(), ..v1::ReplyHeader::default() }),
            members: (1..=3).map(member).collect(),
            proven_leader: Some(leader),
            proven_active: Some(leader),
            proven_term: Some(1),
            node: Some(v1::NodeStatus {
                member: Some(member(id)),
                version: (*version).into(),
                ..v1::NodeStatus::default()
            }),
            ..v1::StatusResponse::default()
        };
        let answers: Vec<_> =
            (1..).zip(&versions).filter(|(_, version)| !version.is_empty()).map(answer).collect();
        let all_new = versions == [to; 3];
        let upgrade = Upgrade {
            level,
            newest_level: 9,
            blocked: (!all_new).then(|| "a node runs 1".into()),
            next: (level < 9).then(|| "tenure upgrade finish".into()),
            members: Vec::new(),
        };
        Plan::new(&diagnosis::diagnose(answers.into(), 0).into(), &upgrade, to)
    }

    #[test]
    fn leader_comes_last() {
        let order = |plan: &Plan| plan.steps.iter().filter_map(|step| step.node.clone()).collect::<Vec<_>>();
        let begun = plan([OLD, OLD, OLD], 1, 8);
        assert_eq!(order(&begun), ["node2", "node3", "node1"]);
        assert!(begun.next.unwrap().starts_with("on node2"));
        let half = plan([OLD, NEW, NEW], 1, 8);
        assert!(half.next.unwrap().starts_with("on node1") && half.why.contains("leads"));
    }

    #[test]
    fn unfinished_upgrade_comes_first() {
        assert!(plan([OLD; 3], 1, 7).next.unwrap().starts_with("upgrade all nodes to 0.6.0"));
        assert!(plan([NEW; 3], 1, 7).next.unwrap().starts_with("tenure upgrade finish"));
    }

    #[test]
    fn missing_node_must_return_first() {
        assert_eq!(plan([NEW, "", OLD], 1, 8).next.unwrap(), "start node2");
    }

    #[test]
    fn finished_upgrade_has_no_way_back() {
        let replaced = plan([NEW; 3], 1, 8);
        assert!(replaced.next.unwrap().contains("tenure upgrade finish") && replaced.undo.is_some());
        let finished = plan([NEW; 3], 1, 9);
        assert_eq!((finished.next, finished.undo), (None, None));
        assert!(finished.steps.iter().all(|step| step.done));
    }

    #[test]
    fn unchanged_level_keeps_the_way_back() {
        let replaced = plan_to("0.7.1", ["0.7.1"; 3], 1, 9);
        assert_eq!(replaced.next, None);
        assert!(replaced.undo.unwrap().starts_with("install 0.7.0 or later"));
    }
}
