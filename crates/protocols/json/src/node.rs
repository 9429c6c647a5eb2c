//! JSON format of a node's view of itself, of the cluster and of trading: everything in `StatusResponse` of
//! `proto/tenure/v1/cluster.proto`.

use serde::Serialize;
use utoipa::ToSchema;
use wire::v1;

use crate::account::Finding;
use crate::convert::{list, lower_case, rfc3339};
use crate::member::MemberView;
use crate::record::record;
use crate::switch::{KillSwitch, TradingMode};
use crate::trading::{GatewayAccount, OpenBreaker, TradingNote};

/// A node's view. It shows the log as this node has applied it, so only `proven` is certain to be current.
#[derive(Serialize, ToSchema)]
pub struct NodeView {
    node: NodeState,
    /// The result of a quorum round. Null without a quorum, and in events.
    proven: Option<Proven>,
    members: Vec<MemberView>,
    /// Only at the leader: the members that have durably acknowledged an entry in the last 3 s.
    up: Vec<u64>,
    /// Only at the leader: the wall clocks of the other members.
    clocks: Vec<MemberClock>,
    accounts: Vec<GatewayAccount>,
    findings: Vec<Finding>,
    /// The circuit breakers that are not closed.
    breakers: Vec<OpenBreaker>,
    kill_switches: Vec<KillSwitch>,
    modes: Vec<TradingMode>,
    ways: Vec<Way>,
    exchange_clocks: Vec<ExchangeClock>,
    key_faults: Vec<KeyFault>,
    /// Only at the leader: observations that stop no trading.
    notes: Vec<TradingNote>,
    certificates: Vec<Certificate>,
    /// The listeners beyond loopback that also serve clients without TLS.
    optional_tls: Vec<String>,
    latent_faults: Vec<LatentFault>,
}

/// A fault that does no harm until the next restart or election.
#[derive(Serialize, ToSchema)]
struct LatentFault {
    /// `certificate`, `peer` or `file`.
    kind: String,
    what: String,
    /// The member to which a new connection fails. It may be down.
    peer: Option<u64>,
}

/// A node as it sees itself.
#[derive(Serialize, ToSchema)]
struct NodeState {
    #[serde(flatten)]
    member: MemberView,
    /// `leader`, `follower`, `learner` or `candidate`.
    role: String,
    term: u64,
    /// The leader as far as this node knows. No quorum round has confirmed it.
    presumed_leader: Option<u64>,
    last_log: u64,
    committed: u64,
    applied: u64,
    digest: Option<String>,
    digest_index: Option<u64>,
    snapshot_index: u64,
    purged_index: u64,
    log_bytes: u64,
    draining: bool,
    out_of_service: bool,
    /// The reason why the node is out of service.
    fault: Option<String>,
    disk_low: bool,
    version: String,
    /// The feature level of the cluster, and the newest that this node can read.
    level: u32,
    newest_level: u32,
    pid: u32,
    uptime_ms: u64,
}

/// The leader that a quorum round has confirmed for this request.
#[derive(Serialize, ToSchema)]
struct Proven {
    term: u64,
    leader: u64,
    /// The same node, once it has completed the failover.
    active: Option<u64>,
}

record! {
    #[derive(Serialize, ToSchema)]
    pub struct MemberClock from v1::MemberClock {
        node: u64,
        /// The lead of its clock over the leader's. Negative: behind.
        ahead_ms: i64,
    }
}

record! {
    #[derive(Serialize, ToSchema)]
    pub struct ExchangeClock from v1::ExchangeClock {
        venue: String,
        /// The lead of its clock over this node's. Negative: behind.
        ahead_ms: i64,
    }
}

/// The route of this node to one exchange.
#[derive(Serialize, ToSchema)]
struct Way {
    venue: String,
    address: String,
    /// The reason why the node does not reach the exchange.
    fault: Option<String>,
    /// The request weight that the node's address has used in this minute.
    weight_used: u32,
    weight_per_minute: u32,
}

record! {
    /// An account whose API key is missing or rejected on this node.
    #[derive(Serialize, ToSchema)]
    pub struct KeyFault from v1::KeyFault {
        account: String,
        fault: String,
    }
}

record! {
    /// A TLS certificate that the node uses: its own, or that of a CA.
    #[derive(Serialize, ToSchema)]
    pub struct Certificate from v1::Certificate {
        file: String,
        subject: String,
        ends_at: Option<String> = rfc3339(ends_unix_ms),
    }
}

impl From<v1::StatusResponse> for NodeView {
    fn from(status: v1::StatusResponse) -> Self {
        let v1::StatusResponse {
            header: _,
            node,
            members,
            proven_leader,
            proven_active: active,
            proven_term,
            accounts,
            breakers,
            kill_switches,
            modes,
            exchange_clocks,
            key_faults,
            ways,
            notes,
            findings,
            up,
            clocks,
            certificates,
            optional_tls,
            latent_faults,
            risk_notes,
            node_notes,
            upgrade_effects: _,
            verdicts: _,
            peer_reports: _,
            short_outages: _,
            stream_drops: _,
            safeguards: _,
            passwords: _,
            revoked_tokens: _,
        } = status;
        Self {
            node: node.unwrap_or_default().into(),
            proven: proven_term.zip(proven_leader).map(|(term, leader)| Proven { term, leader, active }),
            members: list(members),
            up,
            clocks: list(clocks),
            accounts: list(accounts),
            findings: list(findings),
            breakers: list(breakers),
            kill_switches: list(kill_switches),
            modes: list(modes),
            ways: list(ways),
            exchange_clocks: list(exchange_clocks),
            key_faults: list(key_faults),
            // gRPC keeps the notes of the leader, of the risk rules and about this node's clients apart.
            notes: list([notes, risk_notes, node_notes].concat()),
            certificates: list(certificates),
            optional_tls,
            latent_faults: latent_faults
                .into_iter()
                .map(|fault| LatentFault {
                    kind: lower_case(fault.kind().as_str_name(), "LATENT_FAULT_KIND_"),
                    what: fault.what,
                    peer: fault.peer,
                })
                .collect(),
        }
    }
}

impl From<v1::NodeStatus> for NodeState {
    fn from(status: v1::NodeStatus) -> Self {
        let has_digest = !status.digest.is_empty();
        Self {
            role: lower_case(status.role().as_str_name(), "ROLE_"),
            member: status.member.unwrap_or_default().into(),
            term: status.term,
            presumed_leader: status.leader,
            last_log: status.last_log,
            committed: status.committed,
            applied: status.applied,
            digest: has_digest.then_some(status.digest),
            digest_index: has_digest.then_some(status.digest_index),
            snapshot_index: status.snapshot_index,
            purged_index: status.purged_index,
            log_bytes: status.log_bytes,
            draining: status.draining,
            out_of_service: status.out_of_service,
            fault: Some(status.fault).filter(|fault| !fault.is_empty()),
            disk_low: status.disk_low,
            version: status.version,
            level: status.level,
            newest_level: status.newest_level,
            pid: status.pid,
            uptime_ms: status.uptime_ms,
        }
    }
}

impl From<v1::Way> for Way {
    fn from(v1::Way { venue, address, fault, weight_used, weight_per_minute, .. }: v1::Way) -> Self {
        Self { venue, address, fault, weight_used, weight_per_minute }
    }
}
