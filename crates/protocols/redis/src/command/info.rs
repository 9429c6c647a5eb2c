//! `INFO`, for dashboards and the ready checks of clients.
//!
//! It serves clients of both listeners. It replies even without a quorum, but then without the facts that
//! need one. `loading:1` means that there is no quorum, like a Redis that still reads its file. Clients that
//! check this before their first request then wait.
//!
//! Every value is true. A field of Redis without a meaning here, such as `mem_fragmentation_ratio`, is left
//! out.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use super::Call;
use super::connection::VERSION;
use crate::group::GroupStatus;
use crate::metrics::{CommandStats, Count, Metrics};
use crate::options::Purpose;
use crate::plan::{Plan, View};
use crate::pubsub::Family;
use crate::sentinel::Monitored;
use crate::server::ProcessUsage;
use crate::{Error, Reply};

const SECTIONS: [&str; 13] = [
    "server",
    "clients",
    "memory",
    "persistence",
    "stats",
    "replication",
    "cpu",
    "modules",
    "commandstats",
    "errorstats",
    "cluster",
    "keyspace",
    "raft",
];
const SENTINEL_SECTIONS: [&str; 5] = ["server", "clients", "stats", "cpu", "sentinel"];

pub(crate) fn info(call: &mut Call<'_>) -> Result<Plan, Error> {
    let mut wanted = Vec::new();
    while let Ok(section) = call.arguments.take() {
        wanted.push(String::from_utf8_lossy(&section).to_ascii_lowercase());
    }
    let is_sentinel = call.node.options.purpose != Purpose::Keys;
    let sections = select(if is_sentinel { &SENTINEL_SECTIONS } else { &SECTIONS }, &wanted);

    let facts = LocalFacts::new(call, &sections);
    if is_sentinel {
        // A Sentinel replies with plain text in both protocol versions.
        return Ok(Plan::Local(Reply::text(facts.text(&sections, None))));
    }

    // Without a leader a quorum round would only wait, so the reply comes at once, with `loading:1`.
    if facts.group_status.leader.is_none() || facts.refuses_keys {
        return Ok(Plan::Local(facts.reply(&sections, None)));
    }
    Ok(Plan::Read(Box::new(move |view| facts.reply(&sections, view.ok()))))
}

/// Returns the sections that a request names, in their usual order.
fn select(sections: &[&'static str], wanted: &[String]) -> Vec<&'static str> {
    let is_named = |word: &str| wanted.iter().any(|named| named == word);
    let is_all = is_named("all") || is_named("everything");
    let is_default = wanted.is_empty() || is_named("default");

    let mut selected = sections.to_vec();
    selected.retain(|section| is_all || is_named(section) || (is_default && *section != "commandstats"));

    // `server` also has the only field of `cluster`, and exporters fail on a field that comes twice.
    if selected.contains(&"server") {
        selected.retain(|section| *section != "cluster");
    }
    selected
}

/// Facts that this node knows without a quorum round.
struct LocalFacts {
    group_status: GroupStatus,
    refuses_keys: bool,
    mode: &'static str,
    /// The reported master; only on a Sentinel.
    monitored: Option<Monitored>,
    port: u16,
    run_id: String,
    uptime_s: i64,
    now_ms: i64,
    /// Only if a section needs it: reading it takes system calls, and clients send `INFO` to check a
    /// connection.
    process: Option<ProcessUsage>,
    clients: usize,
    clients_max: usize,
    metrics: Arc<Metrics>,
    replies_per_second: u64,
    /// Whether the client may see all keys, and so their number.
    has_all_keys: bool,
    /// Distinct channels, patterns and shard channels of this node's subscribers.
    subscribed: [usize; Family::ALL.len()],
}

impl LocalFacts {
    fn new(call: &Call<'_>, sections: &[&str]) -> Self {
        let node = call.node;
        let now_ms = node.now_ms();
        let needs_process = sections.contains(&"memory") || sections.contains(&"cpu");
        Self {
            group_status: node.group_status(),
            refuses_keys: node.refuses_keys(),
            mode: node.options.purpose.mode(),
            monitored: Monitored::of(node),
            port: node.options.port,
            run_id: node.options.run_id.clone(),
            uptime_s: now_ms.saturating_sub(node.started_ms).max(0) / 1000,
            now_ms,
            process: if needs_process { (node.process)() } else { None },
            clients: node.clients.len(),
            clients_max: node.options.connections_max,
            metrics: node.metrics.clone(),
            replies_per_second: node.metrics.replies_per_second((node.monotonic)()),
            has_all_keys: call.session.read_scope(node).has_all_leases(),
            subscribed: Family::ALL.map(|family| node.hub.lock().subscribed_to(family).count()),
        }
    }

    fn reply(&self, sections: &[&str], view: Option<&View<'_>>) -> Reply {
        Reply::Verbatim(self.text(sections, view))
    }

    fn text(&self, sections: &[&str], view: Option<&View<'_>>) -> String {
        let texts: Vec<String> = sections.iter().filter_map(|section| self.section(section, view)).collect();
        texts.join("\r\n")
    }

    /// Returns the text of a section, or `None` if it has no data. `view` is `None` without a quorum.
    fn section(&self, section: &str, view: Option<&View<'_>>) -> Option<String> {
        // Counts and sizes of all keys are shown only to a client that may see all keys.
        let keys = view.filter(|_| self.has_all_keys);
        Some(match section {
            "server" => self.server(),
            "clients" => lines(
                "Clients",
                &[
                    ("connected_clients", self.clients.to_string()),
                    ("cluster_connections", "0".into()),
                    ("maxclients", self.clients_max.to_string()),
                    ("blocked_clients", self.metrics.clients_blocked.get().to_string()),
                    ("tracking_clients", "0".into()),
                ],
            ),
            "memory" => memory(keys, self.process),
            "persistence" => persistence(view),
            "stats" => self.stats(keys),
            "replication" => lines(
                "Replication",
                &[
                    // A load balancer sends clients to each node that calls itself a master.
                    ("role", if self.refuses_keys { "unknown" } else { "master" }.into()),
                    ("connected_slaves", "0".into()),
                    ("master_failover_state", "no-failover".into()),
                    ("master_replid", self.run_id.clone()),
                    ("master_repl_offset", "0".into()),
                ],
            ),
            "cpu" => cpu(self.process?),
            "modules" => lines("Modules", &[]),
            "commandstats" => self.commands(),
            "errorstats" => self.errors(),
            "cluster" => lines("Cluster", &[("cluster_enabled", "0".into())]),
            "keyspace" => keyspace(keys),
            "raft" => self.raft(view),
            "sentinel" => sentinel(self.monitored.as_ref()),
            _ => return None,
        })
    }

    fn server(&self) -> String {
        let fields = [
            ("redis_version", VERSION.into()),
            ("redis_git_sha1", "00000000".into()),
            ("redis_git_dirty", "0".into()),
            ("redis_mode", self.mode.into()),
            ("server_name", "tenure".into()),
            ("tenure_version", env!("CARGO_PKG_VERSION").into()),
            ("os", std::env::consts::OS.into()),
            ("arch_bits", usize::BITS.to_string()),
            ("run_id", self.run_id.clone()),
            ("tcp_port", self.port.to_string()),
            ("server_time_usec", self.now_ms.saturating_mul(1000).to_string()),
            ("uptime_in_seconds", self.uptime_s.to_string()),
            ("uptime_in_days", (self.uptime_s / 86_400).to_string()),
            ("cluster_enabled", "0".into()),
            ("process_id", std::process::id().to_string()),
        ];
        lines("Server", &fields)
    }

    fn stats(&self, keys: Option<&View<'_>>) -> String {
        let metrics = &self.metrics;
        let [channels, patterns, shard_channels] = self.subscribed;
        let mut fields = vec![
            ("total_connections_received", metrics.connections_accepted.get().to_string()),
            ("total_commands_processed", metrics.commands_total().to_string()),
            ("instantaneous_ops_per_sec", self.replies_per_second.to_string()),
            ("total_net_input_bytes", metrics.bytes_read.get().to_string()),
            ("total_net_output_bytes", metrics.bytes_written.get().to_string()),
            ("rejected_connections", metrics.connections_rejected.get().to_string()),
            ("evicted_keys", "0".into()),
            ("pubsub_channels", channels.to_string()),
            ("pubsub_patterns", patterns.to_string()),
            ("pubsubshard_channels", shard_channels.to_string()),
            ("total_error_replies", metrics.errors_told.get().to_string()),
        ];
        fields.extend(keys.map(|view| ("expired_keys", view.state.keys().expired_count().to_string())));
        lines("Stats", &fields)
    }

    fn commands(&self) -> String {
        let mut text = lines("Commandstats", &[]);
        for CommandStats { command, calls, rejected, failed, micros } in self.metrics.command_stats() {
            let per_call = micros as f64 / calls.max(1) as f64;
            let _ = write!(
                text,
                "cmdstat_{command}:calls={calls},usec={micros},usec_per_call={per_call:.2},\
                 rejected_calls={rejected},failed_calls={failed}\r\n"
            );
        }
        text
    }

    fn errors(&self) -> String {
        let mut text = lines("Errorstats", &[]);
        for (code, count) in self.metrics.errors() {
            let _ = write!(text, "errorstat_{code}:count={count}\r\n");
        }
        text
    }

    /// Reports the leader only if a quorum round has just confirmed it.
    fn raft(&self, view: Option<&View<'_>>) -> String {
        let leader = view.map_or_else(|| "none".to_owned(), |view| view.leader.to_string());
        // The active node is the leader once it has completed its failover.
        let active =
            view.and_then(|view| view.active).map_or_else(|| "none".to_owned(), |node| node.to_string());
        let term = view.map_or(self.group_status.term, |view| view.term);
        lines(
            "Raft",
            &[
                ("raft_role", self.group_status.role.into()),
                ("raft_leader", leader),
                ("raft_active", active),
                ("raft_term", term.to_string()),
                ("raft_voters", self.group_status.voters.to_string()),
            ],
        )
    }
}

/// `used_memory` is the size of the keys. The resident size and its peak are those of the whole process.
fn memory(keys: Option<&View<'_>>, process: Option<ProcessUsage>) -> String {
    let used: usize =
        keys.map_or(0, |view| view.state.keys().counts().values().map(|counts| counts.bytes).sum());
    let mut sizes = vec![("used_memory", used as u64), ("maxmemory", 0)];
    if let Some(process) = process {
        sizes.push(("used_memory_rss", process.resident_bytes));
        sizes.push(("used_memory_peak", process.resident_bytes_max));
        sizes.push(("total_system_memory", process.machine_memory_bytes));
    }

    let mut text = lines(
        "Memory",
        &[("used_memory_dataset", used.to_string()), ("maxmemory_policy", "noeviction".into())],
    );
    for (name, bytes) in sizes {
        let _ = write!(text, "{name}:{bytes}\r\n{name}_human:{}\r\n", human(bytes));
    }
    text
}

/// Returns a size as Redis writes it for people: `512B`, `1.50K`.
fn human(bytes: u64) -> String {
    for (unit, shift) in [('T', 40), ('G', 30), ('M', 20), ('K', 10)] {
        let unit_bytes = 1_u64 << shift;
        if bytes >= unit_bytes {
            return format!("{:.2}{unit}", bytes as f64 / unit_bytes as f64);
        }
    }
    format!("{bytes}B")
}

fn cpu(process: ProcessUsage) -> String {
    let seconds = |time: Duration| format!("{:.6}", time.as_secs_f64());
    lines(
        "CPU",
        &[("used_cpu_sys", seconds(process.system_cpu)), ("used_cpu_user", seconds(process.user_cpu))],
    )
}

fn persistence(view: Option<&View<'_>>) -> String {
    let mut text = lines(
        "Persistence",
        &[
            ("loading", if view.is_some() { "0" } else { "1" }.into()),
            ("aof_enabled", "1".into()),
            ("aof_last_write_status", "ok".into()),
            ("rdb_last_bgsave_status", "ok".into()),
            ("rdb_bgsave_in_progress", "0".into()),
            ("aof_rewrite_in_progress", "0".into()),
        ],
    );
    if view.is_none() {
        // ioredis waits this long before it checks again.
        text.push_str("loading_eta_seconds:1\r\n");
    }
    text
}

fn keyspace(view: Option<&View<'_>>) -> String {
    let mut text = lines("Keyspace", &[]);
    let Some(view) = view else { return text };
    for (database, counts) in view.state.keys().counts().iter().filter(|(_, counts)| counts.keys > 0) {
        let keys = counts.keys;
        let expires = counts.ending;
        let average_ms = counts.average_ttl_ms(view.clock);
        let _ = write!(text, "db{database}:keys={keys},expires={expires},avg_ttl={average_ms}\r\n");
    }
    text
}

fn sentinel(monitored: Option<&Monitored>) -> String {
    let mut fields = vec![
        ("sentinel_masters", usize::from(monitored.is_some()).to_string()),
        ("sentinel_tilt", "0".into()),
        ("sentinel_tilt_since_seconds", "-1".into()),
        ("sentinel_running_scripts", "0".into()),
        ("sentinel_scripts_queue_length", "0".into()),
        ("sentinel_simulate_failure_flags", "0".into()),
    ];
    if let Some(monitored) = monitored {
        fields.push(("master0", monitored.line()));
    }
    lines("Sentinel", &fields)
}

/// Formats a section: its heading, and one `name:value` a line.
fn lines(title: &str, fields: &[(&str, String)]) -> String {
    let mut text = format!("# {title}\r\n");
    for (name, value) in fields {
        let _ = write!(text, "{name}:{value}\r\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::options::Options;
    use crate::testing::{Bench, PROCESS_READS};

    /// Returns the fields of a reply, none of which may come twice.
    fn fields(bench: &mut Bench, request: &str) -> BTreeMap<String, String> {
        let mut fields = BTreeMap::new();
        for (name, value) in bench.say(request).split(r"\r\n").filter_map(|line| line.split_once(':')) {
            assert!(fields.insert(name.to_owned(), value.to_owned()).is_none(), "{name} comes twice");
        }
        fields
    }

    #[test]
    fn keys_are_reported() {
        let mut bench = Bench::new(Options::default());
        for request in ["SET a 1 PX 100", "SET b 1 PX 1100", "SET c 1 PX 3100", "SET d 1"] {
            bench.say(request);
        }
        bench.model.advance(100);

        let info = fields(&mut bench, "INFO");
        // `a` has expired. `b` and `c` have 1 s and 3 s left, and each key takes 2 bytes.
        assert_eq!(info["db0"], "keys=3,expires=2,avg_ttl=2000");
        assert_eq!(info["expired_keys"], "1");
        assert_eq!(info["used_memory_human"], "6B");
    }

    /// The figures are those of `PROCESS` in `testing.rs`.
    #[test]
    fn process_is_reported() {
        let info = fields(&mut Bench::new(Options::default()), "INFO");
        assert_eq!(info["process_id"], std::process::id().to_string());
        assert_eq!([&info["used_cpu_user"], &info["used_cpu_sys"]], ["1.500000", "0.250000"]);
        assert_eq!([&info["used_memory_rss"], &info["used_memory_peak_human"]], ["1536", "3.00M"]);
        assert_eq!([1023, 1024, 1 << 40].map(human), ["1023B", "1.00K", "1.00T"]);
    }

    #[test]
    fn process_is_read_on_demand() {
        let mut bench = Bench::new(Options::default());
        let mut reads_after = |request| {
            bench.say(request);
            PROCESS_READS.take()
        };

        let requests =
            ["INFO server clients persistence stats replication", "INFO cpu", "INFO memory", "INFO"];
        assert_eq!(requests.map(&mut reads_after), [0, 1, 1, 1]);
    }

    #[test]
    fn commandstats_come_on_request() {
        let mut bench = Bench::new(Options::default());
        for request in ["SET a x", "INCR a", "INCR b"] {
            bench.say(request);
        }
        bench.model.fail(Some(crate::Failure::NoQuorum));
        bench.say("INCR b");
        bench.model.fail(None);

        assert!(!fields(&mut bench, "INFO").contains_key("cmdstat_incr"));
        let all = fields(&mut bench, "INFO all");
        // `INCR a` has failed because `x` is no integer. The `INCR` without a quorum is rejected, and is no
        // call.
        assert_eq!(all["cmdstat_incr"], "calls=2,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=1");
        assert!(!all.contains_key("cmdstat_get"));
    }

    #[test]
    fn cluster_is_reported_once() {
        let mut bench = Bench::new(Options::default());
        for request in ["INFO", "INFO server", "INFO cluster", "INFO cluster server"] {
            assert_eq!(fields(&mut bench, request)["cluster_enabled"], "0");
        }
    }
}
