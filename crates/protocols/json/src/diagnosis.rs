//! The diagnosis of the cluster: its nodes, its problems and the verdict of each account.

use diagnosis::security::days_left;
use serde::Serialize;
use utoipa::ToSchema;
use wire::v1;

use crate::account::Finding;
use crate::convert::{list, lower_case, rfc3339};
use crate::switch::{KillSwitch, TradingMode};
use crate::trading::{GatewayAccount, OpenBreaker, TradingNote, Verdict};

/// The state of the cluster and its problems, from the answers of all nodes.
#[derive(Serialize, ToSchema)]
pub struct Diagnosis {
    pub cluster_id: Option<String>,
    /// The setting `node.cluster` of the node that answers, else null.
    pub cluster_name: Option<String>,
    pub term: u64,
    /// The leader that a quorum round has confirmed, else null.
    pub leader: Option<u64>,
    /// The same node, once it has completed the failover.
    pub active: Option<u64>,
    pub quorum: bool,
    /// The feature level of the cluster.
    pub level: u32,
    /// The number of further voters that can fail without loss of the quorum.
    pub failure_tolerance: u32,
    pub problems: Vec<Problem>,
    /// Whether each account of the desk can trade, and if not, why.
    pub verdicts: Vec<Verdict>,
    pub accounts: Vec<GatewayAccount>,
    /// Balances that differ from the log.
    pub findings: Vec<Finding>,
    pub breakers: Vec<OpenBreaker>,
    /// Kill switches that are engaged.
    pub kill_switches: Vec<KillSwitch>,
    /// Trading modes other than normal.
    pub modes: Vec<TradingMode>,
    pub exchange_clocks: Vec<NodeClock>,
    pub key_faults: Vec<NodeKeyFault>,
    pub ways: Vec<NodeWay>,
    /// Observations of the leader that are no problems.
    pub notes: Vec<TradingNote>,
    pub certificates: Vec<NodeCertificate>,
    pub nodes: Vec<Node>,
}

/// A state that needs an operator's attention.
#[derive(Serialize, ToSchema)]
pub struct Problem {
    /// The kind of problem. It does not change between versions; docs/problems.md lists the codes.
    pub code: String,
    /// `warning` or `critical`.
    pub severity: String,
    pub what: String,
    pub since: Option<String>,
    /// The operator's next step.
    pub next: String,
    /// The code of the problem from which this one follows.
    pub caused_by: Option<String>,
    /// The node, venue, account or scope that it concerns. Can be empty.
    pub subject: String,
}

/// A member, or a removed node that is still running. The facts that it reports itself are null if it does
/// not answer.
#[derive(Serialize, ToSchema)]
#[schema(as = DiagnosedNode)]
pub struct Node {
    pub id: u64,
    pub name: String,
    /// `leader`, `follower`, `learner` or `candidate`.
    pub role: Option<String>,
    pub reachable: bool,
    pub voter: bool,
    /// False for a node that was removed.
    pub member: bool,
    /// It has durably acknowledged an entry in the last 3 s. Null without the leader's answer.
    pub up: Option<bool>,
    /// The lead of its clock over the leader's. Negative: behind.
    pub clock_ahead_ms: Option<i64>,
    pub api: String,
    pub peer: String,
    pub redis: String,
    pub sentinel: String,
    pub http: String,
    pub last_log: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    /// Log entries that it has not applied yet, compared with the longest log.
    pub lag: Option<u64>,
    pub digest: Option<String>,
    pub digest_index: Option<u64>,
    pub draining: Option<bool>,
    /// Whether it leads only while no other node can.
    pub leads_last: Option<bool>,
    pub out_of_service: Option<bool>,
    /// The reason why it is out of service.
    pub fault: Option<String>,
    pub disk_low: Option<bool>,
    pub disk_free_bytes: Option<u64>,
    /// The lasting rate at which its disk fills. Null if it does not, and in its first six days.
    pub disk_loss_bytes_per_day: Option<u64>,
    /// Whole days until its free space reaches `log.reserve` at that rate.
    pub disk_days_left: Option<u64>,
    pub version: Option<String>,
    /// The newest feature level that its version can read.
    pub newest_level: Option<u32>,
    pub pid: Option<u32>,
}

/// The clock of an exchange, as one node has measured it.
#[derive(Serialize, ToSchema)]
pub struct NodeClock {
    venue: String,
    node: String,
    /// The lead of the exchange's clock over the node's. Negative: behind.
    ahead_ms: i64,
}

/// An API key that does not work at a node, so that it could not trade on the account if it led.
#[derive(Serialize, ToSchema)]
pub struct NodeKeyFault {
    node: String,
    account: String,
    fault: String,
}

/// The route of a node to an exchange.
#[derive(Serialize, ToSchema)]
pub struct NodeWay {
    node: String,
    venue: String,
    /// `HOST:PORT` of the URL in use.
    address: String,
    /// The reason why the node does not reach the exchange.
    fault: Option<String>,
    /// The request weight that the node's address has used in this minute.
    weight_used: u32,
    weight_per_minute: u32,
}

/// A TLS certificate that a node uses.
#[derive(Serialize, ToSchema)]
pub struct NodeCertificate {
    pub node: String,
    pub file: String,
    pub subject: String,
    pub ends_at: Option<String>,
    /// Whole days that are left; 0 if it has expired.
    pub days_left: u64,
}

impl From<v1::Diagnosis> for Diagnosis {
    fn from(answer: v1::Diagnosis) -> Self {
        // In gRPC each node has its own rows of these kinds. JSON has one list of each, whose rows name their
        // node.
        let clock = |node, v1::ExchangeClock { venue, ahead_ms }| NodeClock { venue, node, ahead_ms };
        let key_fault = |node, v1::KeyFault { account, fault }| NodeKeyFault { node, account, fault };
        let route = |node, v1::Way { venue, address, fault, weight_used, weight_per_minute, .. }| NodeWay {
            node,
            venue,
            address,
            fault,
            weight_used,
            weight_per_minute,
        };
        let certificate = |node, v1::Certificate { file, subject, ends_unix_ms }| {
            let ends_at = rfc3339(ends_unix_ms);
            let days_left = days_left(ends_unix_ms, answer.at_unix_ms);
            NodeCertificate { node, file, subject, ends_at, days_left }
        };

        Self {
            cluster_id: Some(answer.cluster_id).filter(|id| !id.is_empty()),
            cluster_name: Some(answer.cluster_name).filter(|name| !name.is_empty()),
            term: answer.term,
            leader: answer.leader,
            active: answer.active,
            quorum: answer.leader.is_some(),
            level: answer.level,
            failure_tolerance: answer.failure_tolerance,
            problems: list(answer.problems),
            verdicts: list(answer.verdicts),
            accounts: list(answer.accounts),
            findings: list(answer.findings),
            breakers: list(answer.breakers),
            kill_switches: list(answer.kill_switches),
            modes: list(answer.modes),
            exchange_clocks: rows_of_all_nodes(&answer.nodes, |node| &node.exchange_clocks, clock),
            key_faults: rows_of_all_nodes(&answer.nodes, |node| &node.key_faults, key_fault),
            ways: rows_of_all_nodes(&answer.nodes, |node| &node.ways, route),
            // The warnings are among the problems already.
            notes: answer.notes.into_iter().filter(|note| !note.is_warning).map(Into::into).collect(),
            certificates: rows_of_all_nodes(&answer.nodes, |node| &node.certificates, certificate),
            nodes: list(answer.nodes),
        }
    }
}

/// Returns one list of the rows of all nodes. `rows` selects those of a node, and `view` converts one, with
/// the name of its node.
fn rows_of_all_nodes<W: Clone, T>(
    nodes: &[v1::DiagnosedNode],
    rows: fn(&v1::DiagnosedNode) -> &Vec<W>,
    view: impl Fn(String, W) -> T,
) -> Vec<T> {
    let mut all = Vec::new();
    for node in nodes {
        let name = node.member.as_ref().map_or("", |member| &member.name);
        all.extend(rows(node).iter().map(|row| view(name.to_owned(), row.clone())));
    }
    all
}

impl From<v1::Problem> for Problem {
    fn from(problem: v1::Problem) -> Self {
        let severity = lower_case(problem.severity().as_str_name(), "SEVERITY_");
        Self {
            code: problem.code,
            severity,
            what: problem.what,
            since: problem.since_unix_ms.and_then(rfc3339),
            next: problem.next,
            caused_by: problem.caused_by,
            subject: problem.subject,
        }
    }
}

impl From<v1::DiagnosedNode> for Node {
    fn from(node: v1::DiagnosedNode) -> Self {
        let v1::Member { id, name, api, peer, redis, sentinel, http, voter } =
            node.member.unwrap_or_default();
        let status = node.status.as_ref();
        let disk = status.and_then(|status| status.disk);
        Self {
            id,
            name,
            role: status.map(|status| lower_case(status.role().as_str_name(), "ROLE_")),
            // Every node that answers reports its version, even one that is too old to give its status.
            reachable: node.version.is_some(),
            voter,
            member: !node.removed,
            up: node.up,
            clock_ahead_ms: node.clock_ahead_ms,
            api,
            peer,
            redis,
            sentinel,
            http,
            last_log: status.map(|status| status.last_log),
            committed: status.map(|status| status.committed),
            applied: status.map(|status| status.applied),
            lag: node.lag,
            digest: status.map(|status| status.digest.clone()).filter(|digest| !digest.is_empty()),
            digest_index: status.map(|status| status.digest_index).filter(|index| *index > 0),
            draining: status.map(|status| status.draining),
            leads_last: status.map(|status| status.leads_last),
            out_of_service: status.map(|status| status.out_of_service),
            fault: status.map(|status| status.fault.clone()).filter(|fault| !fault.is_empty()),
            disk_low: status.map(|status| status.disk_low),
            disk_free_bytes: disk.map(|disk| disk.free_bytes),
            disk_loss_bytes_per_day: disk.and_then(|disk| disk.loss_bytes_per_day),
            disk_days_left: disk.and_then(|disk| disk.days_left),
            version: node.version,
            newest_level: node.newest_level,
            pid: status.map(|status| status.pid),
        }
    }
}
