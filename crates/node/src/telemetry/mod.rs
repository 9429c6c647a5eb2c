//! Prometheus metrics of this process (`/metrics`). The catalogue lists them all; their values come from plain counters in the
//! library crates.
//!
//! The instruments are those of OpenTelemetry, and all of them are observed: nothing is counted twice, and the library crates
//! depend on no metrics library. Names, types and labels are an interface for alerts and dashboards: add to them, never change
//! them. A label has few values: node ids and closed lists, never names that clients choose.
//!
//! Architecture invariant: a scrape makes no quorum round and waits for none, so that an isolated node still reports its state.
//! What it reports about leadership is what this node believes.

mod catalogue;
mod listeners;
mod process;
mod syncs;

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};

use api::cluster::{LocalFacts, LocalNode};
use consensus::{Replica, Role, Status};
use controller::Step;
use domain::orders::TermAndTime;
use domain::state::GatewayAccount;
use domain::trading::Switches;
use domain::{AccountId, VenueId};
use opentelemetry::KeyValue;
use opentelemetry::metrics::{AsyncInstrument, Meter, MeterProvider};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::metrics::SdkMeterProvider;
use prometheus::{Registry, TextEncoder};
use store::WalMetrics;

use crate::admission::Admission;
use catalogue::CATALOGUE;
use process::Process;
use syncs::WalSyncs;

/// The metrics of this process. A scrape is cheap: it reads a few hundred numbers.
pub(crate) struct Telemetry {
    replica: Replica,
    admissions: Vec<Arc<Admission>>,
    doors: RespMetrics,
    http: Arc<http::Metrics>,
    steps: Arc<OrderSteps>,
    local: Arc<dyn LocalNode>,
    seen: Arc<Mutex<Option<ScrapeData>>>,
    registry: Registry,
    /// Keeps the instruments alive.
    _provider: SdkMeterProvider,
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

/// All values of one scrape, read together so that they are consistent.
struct ScrapeData {
    status: Status,
    /// Whether this node believes that it is the active leader; see [`is_active`].
    active: bool,
    keys: usize,
    keys_ending: usize,
    accounts: Vec<GatewayAccount>,
    /// Number of findings of each account that the leader follows.
    findings: Vec<(AccountId, u64)>,
    /// For each exchange, whether its circuit breaker holds orders back.
    breakers: Vec<(VenueId, bool)>,
    /// Number of engaged kill switches.
    kill_switches: usize,
    /// Number of trading modes other than normal.
    modes: usize,
    /// For each exchange, how far its clock is ahead, in milliseconds.
    local: LocalFacts,
    /// Steps of the orders that this node sent.
    steps: Arc<OrderSteps>,
    outcomes: usize,
    outcome_bytes: usize,
    raft: Arc<consensus::Metrics>,
    wal: Arc<WalMetrics>,
    admissions: Vec<Arc<Admission>>,
    doors: RespMetrics,
    http: Arc<http::Metrics>,
    process: Process,
}

impl Telemetry {
    pub(crate) fn new(
        replica: Replica,
        admissions: Vec<Arc<Admission>>,
        doors: RespMetrics,
        http: Arc<http::Metrics>,
        steps: Arc<OrderSteps>,
        local: Arc<dyn LocalNode>,
    ) -> Self {
        let registry = Registry::new();
        let syncs = Box::new(WalSyncs::new(replica.log_metrics()));
        registry.register(syncs).expect("no other collector has this name");
        let exporter = opentelemetry_prometheus::exporter()
            .with_registry(registry.clone())
            // The catalogue has the names as they are scraped, so that a search for one finds it.
            .without_counter_suffixes()
            .without_units()
            .without_target_info()
            .scope_info_enabled(false)
            .build()
            .expect("the exporter has no descriptions that another could have taken");
        let resource = Resource::builder_empty().build();
        let provider = SdkMeterProvider::builder().with_resource(resource).with_reader(exporter).build();
        let meter = provider.meter("tenure");
        let seen = Arc::new(Mutex::new(None));
        for instrument in CATALOGUE.iter().copied().flatten() {
            instrument.observe(&meter, seen.clone());
        }
        Self { replica, admissions, doors, http, steps, local, seen, registry, _provider: provider }
    }

    /// Returns all metrics in the Prometheus text format.
    pub(crate) fn text(&self) -> String {
        *self.seen.lock().unwrap_or_else(PoisonError::into_inner) = Some(self.look());
        let mut text = String::new();
        match TextEncoder::new().encode_utf8(&self.registry.gather(), &mut text) {
            Ok(()) => text,
            Err(error) => {
                tracing::warn!(%error, "the metrics could not be encoded");
                String::new()
            }
        }
    }

    fn look(&self) -> ScrapeData {
        let status = self.replica.status();
        let (active, keys, keys_ending, outcomes, outcome_bytes, accounts, breakers, kill_switches, modes) = {
            let state = self.replica.local();
            let accounts = state.gateway_accounts(TermAndTime { term: status.term, now: state.now() });
            let standing: BTreeSet<_> = state.trading().standing_breakers().map(|it| it.0).collect();
            let venues = state.trading().configuration.venues();
            let breakers = venues.map(|it| (it.id.clone(), standing.contains(&it.id))).collect();
            let active = is_active(&status, state.tenure());
            let keys = (state.key_count(), state.ending_count());
            let Switches { kills, modes, .. } = &state.trading().switches;
            let (outcomes, bytes) = (state.outcome_count(), state.outcome_bytes());
            (active, keys.0, keys.1, outcomes, bytes, accounts, breakers, kills.len(), modes.len())
        };
        let findings = {
            let state = self.replica.local();
            let count = |id| state.trading().balances.get(id).map_or(0, |it| it.findings.len() as u64);
            let followed = state.trading().configuration.accounts().filter(|it| it.is_followed());
            followed.map(|it| (it.id.clone(), count(&it.id))).collect()
        };
        ScrapeData {
            status,
            active,
            keys,
            keys_ending,
            accounts,
            findings,
            breakers,
            kill_switches,
            modes,
            local: self.local.facts(),
            steps: self.steps.clone(),
            outcomes,
            outcome_bytes,
            raft: self.replica.metrics(),
            wal: self.replica.log_metrics(),
            admissions: self.admissions.clone(),
            doors: self.doors.clone(),
            http: self.http.clone(),
            process: Process::read(),
        }
    }
}

fn is_active(status: &Status, tenure: Option<&domain::Tenure>) -> bool {
    status.role == Role::Leader
        && tenure.is_some_and(|tenure| tenure.term == status.term && tenure.node == status.node)
}

/// Values with their labels. Empty if the value is unknown now.
type Samples = Vec<(Vec<KeyValue>, f64)>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
}

/// One metric of the catalogue.
struct Instrument {
    kind: Kind,
    name: &'static str,
    help: &'static str,
    read: fn(&ScrapeData) -> Samples,
}

const fn counter(name: &'static str, help: &'static str, read: fn(&ScrapeData) -> Samples) -> Instrument {
    Instrument { kind: Kind::Counter, name, help, read }
}

const fn gauge(name: &'static str, help: &'static str, read: fn(&ScrapeData) -> Samples) -> Instrument {
    Instrument { kind: Kind::Gauge, name, help, read }
}

impl Instrument {
    /// Registers the instrument. Each scrape reports the values that were last read.
    fn observe(&'static self, meter: &Meter, seen: Arc<Mutex<Option<ScrapeData>>>) {
        let tell = move |observer: &dyn AsyncInstrument<f64>| {
            let seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
            for (labels, value) in seen.as_ref().map(self.read).unwrap_or_default() {
                observer.observe(value, &labels);
            }
        };
        match self.kind {
            Kind::Counter => {
                let builder = meter.f64_observable_counter(self.name);
                builder.with_description(self.help).with_callback(tell).build();
            }
            Kind::Gauge => {
                let builder = meter.f64_observable_gauge(self.name);
                builder.with_description(self.help).with_callback(tell).build();
            }
        }
    }
}

fn one(value: u64) -> Samples {
    vec![(Vec::new(), value as f64)]
}

fn by_way(seen: &ScrapeData, value: fn(&wire::v1::Way) -> u32) -> Samples {
    let ways = seen.local.ways.iter();
    ways.map(|way| (vec![KeyValue::new("venue", way.venue.clone())], value(way).into())).collect()
}

fn flag(value: bool) -> Samples {
    one(value.into())
}

fn atomic(value: &AtomicU64) -> Samples {
    one(value.load(Relaxed))
}

fn optional(value: Option<f64>) -> Samples {
    value.map(|value| (Vec::new(), value)).into_iter().collect()
}

fn labelled<L: ToString>(key: &'static str, values: impl IntoIterator<Item = (L, u64)>) -> Samples {
    values
        .into_iter()
        .map(|(label, value)| (vec![KeyValue::new(key, label.to_string())], value as f64))
        .collect()
}

/// Returns one value for each listener of the Redis protocol.
fn by_door(seen: &ScrapeData, count: fn(&redis::Metrics) -> &AtomicU64) -> Samples {
    labelled("door", seen.doors.each().map(|(door, metrics)| (door, count(metrics).load(Relaxed))))
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;

    use domain::NodeId;

    use super::*;

    #[test]
    fn metric_names_follow_the_rules() {
        let mut names = BTreeSet::from([WalSyncs::NAME]);
        for Instrument { kind, name, help, .. } in CATALOGUE.iter().copied().flatten() {
            assert!(names.insert(name), "{name} is there twice");
            assert!(name.starts_with("tenure_") || name.starts_with("process_"), "{name}");
            assert_eq!(name.ends_with("_total"), *kind == Kind::Counter, "{name}");
            assert!(help.ends_with('.'), "{name}: {help}");
        }
    }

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
            log_bytes: 0,
            commands_waiting: 0,
            version: String::new(),
            pid: 0,
        }
    }

    #[test]
    fn active_needs_record_of_this_term() {
        let tenure = |term, node| domain::Tenure {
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

    #[test]
    fn sync_histogram_is_cumulative() {
        let wal = Arc::new(WalMetrics::default());
        for took_us in [50, 100, 700, 9_000_000] {
            wal.sync_time.record(std::time::Duration::from_micros(took_us));
        }
        let registry = Registry::new();
        registry.register(Box::new(WalSyncs::new(wal))).unwrap();
        let mut text = String::new();
        TextEncoder::new().encode_utf8(&registry.gather(), &mut text).unwrap();
        for line in [
            "_bucket{le=\"0.0001\"} 2",
            "_bucket{le=\"0.0005\"} 2",
            "_bucket{le=\"0.001\"} 3",
            "_bucket{le=\"8.192\"} 3",
            "_bucket{le=\"+Inf\"} 4",
            "_sum 9.00085",
            "_count 4",
        ] {
            assert!(text.contains(&format!("{}{line}\n", WalSyncs::NAME)), "{line} is not in\n{text}");
        }
    }
}
