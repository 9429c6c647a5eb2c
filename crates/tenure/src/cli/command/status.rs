//! `tenure status`: the state of the cluster and its problems, each with the next command. `check`, `leader show` and `reconcile`
//! read it here, too. Works while one node answers. Without an answer or a quorum the exit code is 5.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;
use consensus::limits::CLOCK_DIFFERENCE_MAX_MS;
use domain::FeatureLevel;
use serde::Serialize;
use tenure_client::Client;
use wire::v1;

use crate::cli::output::{Format, Table, or_dash};
use crate::failure::{Exit, Failure};

pub mod security;
pub mod trading;
mod upgrade;

use security::Certificate;
use trading::Trading;

/// Limit of a quorum round. With the time that a node needs to answer, the command takes less than two seconds.
const QUORUM_WAIT: Duration = Duration::from_millis(1000);

/// Replication lag in log entries above which a follower is a problem.
const LAG_MAX: u64 = 10_000;

#[derive(Serialize)]
pub struct Cluster {
    pub cluster_id: Option<String>,
    pub term: u64,
    /// The leader that a quorum round proved, else null.
    pub leader: Option<u64>,
    pub active: Option<u64>,
    pub quorum: bool,
    pub level: u32,
    /// Number of further voters that can fail without loss of the quorum.
    pub failure_tolerance: usize,
    pub problems: Vec<Problem>,
    #[serde(flatten)]
    pub trading: Trading,
    /// TLS certificates of the nodes.
    pub certificates: Vec<Certificate>,
    pub nodes: Vec<Node>,
}

#[derive(Serialize)]
pub struct Problem {
    pub severity: &'static str,
    pub what: String,
    pub since: Option<String>,
    pub next: String,
}

#[derive(Serialize)]
pub struct Node {
    pub id: u64,
    pub name: String,
    pub role: Option<&'static str>,
    pub reachable: bool,
    pub voter: bool,
    /// False for a node that was removed and is still running.
    pub member: bool,
    /// Whether it has durably acknowledged an entry in the last seconds, as the leader reports; null without the leader's answer.
    pub up: Option<bool>,
    /// How far its wall clock is ahead of the leader's, measured by the leader. Negative: behind.
    pub clock_ahead_ms: Option<i64>,
    pub api: String,
    pub peer: String,
    pub redis: String,
    pub sentinel: String,
    pub http: String,
    pub last_log: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    /// Log entries that the node has not applied yet, compared with the longest log.
    pub lag: Option<u64>,
    pub digest: Option<String>,
    pub digest_index: Option<u64>,
    pub draining: Option<bool>,
    pub out_of_service: Option<bool>,
    /// The reason why it is out of service.
    pub fault: Option<String>,
    pub disk_low: Option<bool>,
    pub version: Option<String>,
    /// The newest feature level that its version can read.
    pub newest_level: Option<u32>,
    pub pid: Option<u32>,
}

pub async fn run(client: &Client, format: Format) -> Result<()> {
    let cluster = look(client).await?;
    format.one(&cluster, table)?;
    if !cluster.quorum {
        let message = "no quorum: no majority of the nodes answers, so nothing can be committed";
        return Err(
            Failure::new(Exit::NoQuorum, "NO_QUORUM", message, "start the nodes that are down").into()
        );
    }
    Ok(())
}

/// Asks every endpoint for its status, then every other member that the answers name.
pub async fn look(client: &Client) -> Result<Cluster> {
    let mut answers: Vec<v1::StatusResponse> = Vec::new();
    let mut failed = Failure::usage("no endpoints: set --endpoints".into());
    for (address, status) in client.statuses(QUORUM_WAIT).await {
        match status {
            Ok(status) => answers.push(status),
            Err(status) => failed = Failure::unreachable(&address, &status),
        }
    }
    if answers.is_empty() {
        return Err(failed.into());
    }
    // A silent endpoint is not asked a second time as a member: that would double the wait.
    let asked: Vec<&String> = client.channels().map(|(address, _)| address).collect();
    let others: Vec<String> = members(&answers)
        .into_values()
        .filter(|member| {
            !asked.contains(&&member.api) && answers.iter().all(|answer| id_of(answer) != member.id)
        })
        .map(|member| member.api)
        .collect();
    if !others.is_empty() {
        let others = client.at(others)?.statuses(Duration::from_millis(200)).await;
        answers.extend(others.into_iter().filter_map(|(_, status)| status.ok()));
    }
    let ours = cluster_of(&answers);
    let (answers, strangers): (Vec<_>, Vec<_>) =
        answers.into_iter().partition(|answer| cluster_id(answer) == ours);
    Ok(Cluster::new(&answers, &strangers))
}

fn id_of(answer: &v1::StatusResponse) -> u64 {
    answer.node.as_ref().and_then(|node| node.member.as_ref()).map_or(0, |member| member.id)
}

/// Returns the cluster id. Empty for a node that belongs to no cluster.
fn cluster_id(answer: &v1::StatusResponse) -> String {
    answer.header.as_ref().map(|header| header.cluster_id.clone()).unwrap_or_default()
}

/// Returns the id of the cluster to report on: the one with a proven leader, else the one with the most nodes.
fn cluster_of(answers: &[v1::StatusResponse]) -> String {
    let mut votes: BTreeMap<String, (bool, usize)> = BTreeMap::new();
    for answer in answers {
        let id = cluster_id(answer);
        let founded = !id.is_empty();
        let vote = votes.entry(id).or_default();
        vote.0 |= answer.proven_term.is_some();
        vote.1 += usize::from(founded);
    }
    let most = votes.into_iter().max_by_key(|(_, vote)| *vote);
    most.map(|(id, _)| id).unwrap_or_default()
}

/// Returns the answer of the proven leader.
fn leading(answers: &[v1::StatusResponse]) -> Option<&v1::StatusResponse> {
    let proven = answers.iter().max_by_key(|answer| answer.proven_term)?;
    answers.iter().find(|answer| Some(id_of(answer)) == proven.proven_leader)
}

/// Returns all members as the leader lists them. Without its answer, as the node that has applied the most lists them.
fn members(answers: &[v1::StatusResponse]) -> BTreeMap<u64, v1::Member> {
    let applied = |answer: &&v1::StatusResponse| answer.node.as_ref().map_or(0, |node| node.applied);
    let newest = leading(answers).or_else(|| answers.iter().max_by_key(applied));
    let members = newest.map(|answer| answer.members.clone()).unwrap_or_default();
    members.into_iter().map(|member| (member.id, member)).collect()
}

impl Cluster {
    /// Combines the answers. `strangers` are nodes that answer at addresses of this cluster but do not belong to it.
    pub fn new(answers: &[v1::StatusResponse], strangers: &[v1::StatusResponse]) -> Self {
        let proven =
            answers.iter().filter(|answer| answer.proven_term.is_some()).max_by_key(|a| a.proven_term);
        let statuses: BTreeMap<u64, &v1::NodeStatus> = answers
            .iter()
            .filter_map(|answer| answer.node.as_ref())
            .filter_map(|node| Some((node.member.as_ref()?.id, node)))
            .collect();
        let leading = leading(answers);
        let last = statuses.values().map(|node| node.last_log).max().unwrap_or(0);
        let mut members = members(answers);
        let mut nodes: Vec<Node> =
            members.values().map(|member| Node::new(&statuses, member.clone(), last)).collect();
        for (id, node) in &statuses {
            if let Entry::Vacant(unknown) = members.entry(*id) {
                // A removed node never learns of its removal, and still reports that it is a voter.
                let member = unknown.insert(node.member.clone().unwrap_or_default()).clone();
                let voter = member.voter && leading.is_none();
                let node = Node::new(&statuses, v1::Member { voter, ..member }, last);
                nodes.push(Node { member: leading.is_none(), ..node });
            }
        }
        // A leader of version 0.1.0 does not report which members are up.
        if let Some(up) = leading.map(|answer| &answer.up).filter(|up| !up.is_empty()) {
            nodes.iter_mut().for_each(|node| node.up = Some(up.contains(&node.id)));
        }
        for v1::MemberClock { node: id, ahead_ms } in leading.iter().flat_map(|answer| &answer.clocks) {
            nodes.iter_mut().filter(|node| node.id == *id).for_each(|it| it.clock_ahead_ms = Some(*ahead_ms));
        }
        let voters = nodes.iter().filter(|node| node.voter).count();
        // A node that has just failed still counts as up for some seconds.
        let is_alive = |node: &&Node| node.voter && node.reachable && node.up != Some(false);
        let alive = nodes.iter().filter(is_alive).count();
        let mut cluster = Self {
            cluster_id: answers
                .iter()
                .filter_map(|a| a.header.as_ref())
                .map(|h| h.cluster_id.clone())
                .find(|id| !id.is_empty()),
            term: statuses.values().map(|node| node.term).max().unwrap_or(0),
            leader: proven.and_then(|answer| answer.proven_leader),
            active: proven.and_then(|answer| answer.proven_active),
            quorum: proven.is_some(),
            level: statuses.values().map(|node| known_level(node.level)).max().unwrap_or_default(),
            failure_tolerance: alive.saturating_sub(voters / 2 + 1),
            problems: Vec::new(),
            trading: Trading::new(answers),
            certificates: answers.iter().flat_map(security::certificates).collect(),
            nodes,
        };
        cluster.problems = cluster.find_problems();
        cluster.problems.extend(cluster.certificates.iter().filter_map(Certificate::problem));
        cluster.problems.extend(answers.iter().filter_map(security::optional_tls));
        let members: BTreeSet<u64> =
            cluster.nodes.iter().filter(|node| node.member).map(|node| node.id).collect();
        cluster.problems.extend(strangers.iter().map(|answer| Problem::of_stranger(answer, &members)));
        cluster
    }

    fn find_problems(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut say = |severity, what: String, next: &str| {
            problems.push(Problem { severity, what, since: None, next: next.into() });
        };
        if self.cluster_id.is_none() {
            say("critical", "the cluster is not initialized".into(), "tenure init");
            return problems;
        }
        if !self.quorum {
            say(
                "critical",
                "no quorum: no node could prove that it leads, so nothing can be committed".into(),
                "start the nodes that are down; if a majority is lost for good, run tenure recover on one that is left",
            );
        } else if self.active.is_none() {
            say("warning", "the new leader is not active yet".into(), "tenure history");
        }
        for node in &self.nodes {
            let name = &node.name;
            if !node.reachable {
                say("warning", format!("{name} does not answer at {}", node.api), "start it, or see its log");
            }
            if !node.member {
                say("warning", format!("{name} was removed and is still running"), "stop it");
            } else if node.voter && node.reachable && node.up == Some(false) {
                say(
                    "warning",
                    format!(
                        "{name} acknowledges no log entries: its disk hangs, or the other nodes cannot reach it at {}",
                        node.peer
                    ),
                    "check its log, its disk and the firewall for that port",
                );
            }
            if let Some(ahead_ms) =
                node.clock_ahead_ms.filter(|it| it.unsigned_abs() > CLOCK_DIFFERENCE_MAX_MS)
            {
                let what = format!("the clock of {name} differs from the leader's by {} ms", ahead_ms.abs());
                say("warning", what, "check the time service (NTP) of that machine");
            }
            if node.out_of_service == Some(true) && node.member {
                say(
                    "critical",
                    format!("{name} is out of service: {}", node.fault.as_deref().unwrap_or("see its log")),
                    "stop it, remove it, and add a new member",
                );
            }
            if node.disk_low == Some(true) {
                say(
                    "critical",
                    format!("the disk of {name} is almost full"),
                    "free space on the disk of node.data",
                );
            }
            if node.draining == Some(true) {
                say(
                    "warning",
                    format!("{name} is draining"),
                    &format!("tenure drain {} --undo --yes", node.id),
                );
            }
            if node.lag.is_some_and(|lag| lag > LAG_MAX) {
                say(
                    "warning",
                    format!("{name} is {} log entries behind", or_dash(node.lag)),
                    "check its log, its disk and its network",
                );
            }
        }
        if self.quorum && self.failure_tolerance == 0 && self.nodes.iter().filter(|n| n.voter).count() > 2 {
            say("warning", "the next node failure stops the cluster".into(), "start the nodes that are down");
        }
        problems.extend(self.trading.problems());
        problems.extend(self.upgrade_problem());
        problems
    }
}

impl Problem {
    fn of_stranger(answer: &v1::StatusResponse, members: &BTreeSet<u64>) -> Self {
        let member = answer.node.as_ref().and_then(|node| node.member.clone()).unwrap_or_default();
        let v1::Member { id, name, api, .. } = member;
        let fault = answer.node.as_ref().map(|node| node.fault.as_str()).unwrap_or_default();
        let (what, next) = if !fault.is_empty() {
            let what = format!("{name} at {api} is out of service: {fault}");
            (what, "stop it, and add a new member in its place: tenure member add".to_owned())
        } else if cluster_id(answer).is_empty() && !members.contains(&id) {
            let what = format!("{name} at {api} has an empty data directory, and node {id} is not a member");
            (what, "run tenure member add, then start it with the new id as node.id".to_owned())
        } else if cluster_id(answer).is_empty() {
            let what = format!(
                "{name} at {api} has an empty data directory; a member that lost its data cannot rejoin under the same id"
            );
            (what, format!("tenure member remove {id} --yes, then add it under a new id: tenure member add"))
        } else {
            let what = format!("{name} at {api} belongs to another cluster");
            (what, "start the right node there, or correct the addresses".to_owned())
        };
        Self { severity: "critical", what, since: None, next }
    }
}

impl Node {
    fn new(statuses: &BTreeMap<u64, &v1::NodeStatus>, member: v1::Member, last: u64) -> Self {
        let status = statuses.get(&member.id);
        let v1::Member { id, name, api, peer, redis, sentinel, http, voter } = member;
        Self {
            id,
            name,
            role: status.map(|status| role(status.role())),
            reachable: status.is_some(),
            voter,
            member: true,
            up: None,
            clock_ahead_ms: None,
            api,
            peer,
            redis,
            sentinel,
            http,
            last_log: status.map(|status| status.last_log),
            committed: status.map(|status| status.committed),
            applied: status.map(|status| status.applied),
            lag: status.map(|status| last.saturating_sub(status.applied)),
            digest: status.map(|status| status.digest.clone()).filter(|digest| !digest.is_empty()),
            digest_index: status.map(|status| status.digest_index).filter(|index| *index > 0),
            draining: status.map(|status| status.draining),
            out_of_service: status.map(|status| status.out_of_service),
            fault: status.map(|status| status.fault.clone()).filter(|fault| !fault.is_empty()),
            disk_low: status.map(|status| status.disk_low),
            version: status.map(|status| status.version.clone()),
            newest_level: status.map(|status| known_level(status.newest_level)),
            pid: status.map(|status| status.pid),
        }
    }
}

/// Returns the feature level. A node of version 0.1.0 does not report one.
fn known_level(level: u32) -> u32 {
    level.max(FeatureLevel::UNRECORDED.0)
}

fn role(role: v1::Role) -> &'static str {
    match role {
        v1::Role::Leader => "leader",
        v1::Role::Follower => "follower",
        v1::Role::Candidate => "candidate",
        v1::Role::Learner | v1::Role::Unspecified => "learner",
    }
}

fn table(cluster: &Cluster) -> Table {
    let mut table = Table::default();
    let name = |id: Option<u64>| {
        id.and_then(|id| cluster.nodes.iter().find(|node| node.id == id))
            .map_or("none", |node| &node.name)
            .to_owned()
    };
    table.row([
        format!("cluster {}", or_dash(cluster.cluster_id.clone())),
        format!("term {}", cluster.term),
        format!("leader {}", name(cluster.leader)),
        format!("active {}", name(cluster.active)),
        format!("failure tolerance {}", cluster.failure_tolerance),
    ]);
    let mut text = table.to_string();
    let mut nodes = Table::with_head(&["id", "name", "role", "applied", "lag", "api", "redis", "http"]);
    for node in &cluster.nodes {
        nodes.row([
            node.id.to_string(),
            node.name.clone(),
            node.role.unwrap_or("(no answer)").into(),
            or_dash(node.applied),
            or_dash(node.lag),
            node.api.clone(),
            node.redis.clone(),
            node.http.clone(),
        ]);
    }
    text += &format!("\n{nodes}\n");
    if cluster.problems.is_empty() {
        text += "no problems\n";
    } else {
        let mut problems = Table::with_head(&["severity", "problem", "next"]);
        for problem in &cluster.problems {
            problems.row([problem.severity.to_owned(), problem.what.clone(), problem.next.clone()]);
        }
        text += &problems.to_string();
    }
    for note in &cluster.trading.notes {
        text += &format!("note: {}; see `{}`\n", note.what, note.next);
    }
    let mut all = Table::default();
    for line in text.lines() {
        all.row([line]);
    }
    all
}
