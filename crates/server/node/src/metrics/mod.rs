//! Metrics of this process, for `/metrics` and for OTLP. Their values come from plain counters in the library
//! crates, which depend on no exporter.
//!
//! `catalogue.rs`, `desk.rs`, `elections.rs` and `listeners.rs` list them. Names, types and labels are an
//! interface for alerts and dashboards: add to them, never change them. A label has few values: node ids,
//! closed lists and names of the desk or of elections, never names that clients choose.
//!
//! Architecture invariant: a scrape waits for no quorum round, so that an isolated node still reports its
//! state. What it reports about leadership is what this node believes.

mod catalogue;
mod desk;
mod elections;
mod instrument;
mod listeners;
mod machine;
mod positions;
mod problems;
mod process;
mod prometheus;
mod quorum;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use access::{Caller, Gate};
use api::cluster::{LocalFacts, LocalNode};
use consensus::{Replica, Role, Status};
use controller::{Controller, Step};
use domain::Tenure;
use observe::Requests;
use store::WalMetrics;

use self::catalogue::CATALOGUE;
use self::desk::DeskData;
pub(crate) use self::instrument::{Family, Labels, Values};
pub(crate) use self::problems::Problems;
use self::process::Process;
pub(crate) use self::process::process_usage;
pub(crate) use self::quorum::QuorumWatch;
use crate::admission::Admission;
use crate::exchanges::Exchanges;
use crate::hazards::Hazards;

/// The sources of all metrics.
pub(crate) struct Metrics {
    pub replica: Replica,
    pub controller: Controller,
    pub exchanges: Arc<Exchanges>,
    pub local: Arc<dyn LocalNode>,
    pub hazards: Hazards,
    pub gate: Gate,
    pub data: PathBuf,
    pub admissions: Vec<Arc<Admission>>,
    pub client_memory: client_memory::Budget,
    pub doors: RespMetrics,
    pub grpc: Arc<Requests>,
    pub http: Arc<http::Metrics>,
    pub steps: Arc<OrderSteps>,
    pub pauses: Arc<observe::Histogram>,
    pub quorum: Arc<QuorumWatch>,
    pub problems: Arc<Problems>,
    pub notifier: Arc<notify::Notifier>,
}

/// Number of orders that reached each step on their way to an exchange.
#[derive(Default)]
pub(crate) struct OrderSteps([AtomicU64; Step::ALL.len()]);

impl OrderSteps {
    pub(crate) fn count(&self, step: Step) {
        self.0[step as usize].fetch_add(1, Relaxed);
    }

    /// Returns each count with its value of the label `step`.
    fn each(&self) -> [(&'static str, u64); Step::ALL.len()] {
        Step::ALL.map(|step| (step.name(), self.0[step as usize].load(Relaxed)))
    }
}

/// Metrics of the two listeners of the Redis protocol.
#[derive(Clone)]
pub(crate) struct RespMetrics {
    pub redis: Arc<redis::Metrics>,
    pub sentinel: Arc<redis::Metrics>,
}

impl RespMetrics {
    /// Returns the metrics of each listener with its value of the label `door`.
    fn each(&self) -> [(&'static str, &redis::Metrics); 2] {
        [("redis", &self.redis), ("sentinel", &self.sentinel)]
    }
}

/// The values of one scrape that several metrics share.
struct ScrapeData<'a> {
    sources: &'a Metrics,
    status: Status,
    /// The last change of leader that this node has applied.
    tenure: Option<Tenure>,
    desk: DeskData,
    local: LocalFacts,
    raft: Arc<consensus::Metrics>,
    wal: Arc<WalMetrics>,
    process: Process,
}

impl Metrics {
    /// Returns the metrics that the present caller may see, in the Prometheus text format.
    pub(crate) fn text(&self) -> String {
        prometheus::encode(&self.read(&Caller::current()))
    }

    /// Returns the metrics that have a value and that `caller` may see, sorted by name.
    pub(crate) fn read(&self, caller: &Caller) -> Vec<Family> {
        self.hazards.note_scrape();

        let status = self.replica.status();
        let tenure = self.replica.local().tenure().cloned();
        let seen = ScrapeData {
            sources: self,
            desk: DeskData::read(&self.replica, &status, &self.gate.read_scope(caller)),
            status,
            tenure,
            local: self.local.facts(),
            raft: self.replica.metrics(),
            wal: self.replica.log_metrics(),
            process: Process::read(),
        };

        let mut families: Vec<_> =
            CATALOGUE.iter().copied().flatten().filter_map(|instrument| instrument.read(&seen)).collect();
        families.sort_by_key(|family| family.name);
        families
    }
}

/// Whether this node leads, and has applied the record of its own take-over in this term.
fn is_active(status: &Status, tenure: Option<&Tenure>) -> bool {
    status.role == Role::Leader
        && tenure.is_some_and(|tenure| tenure.term == status.term && tenure.node == status.node)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use domain::NodeId;

    use super::*;

    /// Returns the status of a leader without followers, in term 7.
    pub(crate) fn leader() -> Status {
        let contact = consensus::Contact::default();
        Status {
            node: NodeId(1),
            contact,
            cluster_id: None,
            role: Role::Leader,
            term: 7,
            leader: Some(NodeId(1)),
            last_log: 100,
            committed: 100,
            applied: 100,
            snapshot: 0,
            purged: 0,
            digest: None,
            replication: Some(BTreeMap::new()),
            up: Some(BTreeSet::new()),
            connected: true,
            clocks: BTreeMap::new(),
            members: Vec::new(),
            draining: false,
            out_of_service: false,
            fault: None,
            data_lost: false,
            disk_low: false,
            without_room: Default::default(),
            memory: consensus::MemoryStatus {
                state_bytes: 0,
                capacity_bytes: 0,
                operator_room_bytes: 0,
                smallest: NodeId(1),
                smallest_limit_bytes: 0,
            },
            disk_stall: None,
            commit_pause: None,
            slow_commit: None,
            cut_off: false,
            log_bytes: 0,
            commands_waiting: 0,
            version: String::new(),
            pid: 0,
        }
    }

    #[test]
    fn active_needs_record_of_this_term() {
        let tenure = |term, node| Tenure {
            term,
            node: NodeId(node),
            from: None,
            cause: domain::Cause::Start,
            detected_ms: 0,
            elected_ms: 0,
            applied_ms: 0,
            reconciled_ms: 0,
            active_ms: 0,
            wall_ms: 0,
        };
        let status = leader();
        assert!(is_active(&status, Some(&tenure(7, 1))));
        assert!(!is_active(&status, Some(&tenure(6, 1))));
        assert!(!is_active(&status, Some(&tenure(7, 2))));
        assert!(!is_active(&status, None));
        let deposed = Status { role: Role::Follower, ..status };
        assert!(!is_active(&deposed, Some(&tenure(7, 1))));
    }
}
