//! Catalogue of all metrics, and those of the node itself: name, help text, and the value to read. An unknown
//! value is left out of a scrape.
//!
//! `cargo xtask reference` writes `docs/metrics.md` from the help texts and from the doc comments of the
//! tables. A new table needs its markers on that page.

use consensus::{Role, Status};
use domain::NodeId;
use domain::reliability::jobs::JobKind;
use wire::v1::LatentFaultKind::{Certificate, File, Peer};

use super::elections::ELECTIONS;
use super::instrument::{Instrument, atomic, by, counter, flag, gauge, histogram, labelled, one, optional};
use super::listeners::{CONNECTIONS, HTTP, REDIS, REQUESTS};
use super::{ScrapeData, desk, is_active, machine};
use crate::{logging, otlp};

/// All metrics. A new listener adds a table here, and its counters to [`Metrics`](super::Metrics).
pub(super) const CATALOGUE: &[&[Instrument]] = &[
    NODE,
    JOBS,
    TLS,
    RAFT,
    LEASES,
    ELECTIONS,
    desk::ORDERS,
    desk::ACCOUNTS,
    desk::VENUES,
    DISK,
    STATE,
    REQUESTS,
    CONNECTIONS,
    REDIS,
    HTTP,
    PROCESS,
];

/// Each node makes a quorum round every second, also without clients. `tenure_quorum_age_seconds` shows when
/// the last one succeeded.
const NODE: &[Instrument] = &[
    gauge("tenure_build_info", "Version of the program; always 1.", |seen| {
        labelled("version", [(&seen.status.version, 1)])
    }),
    gauge(
        "tenure_active",
        "1 if this node is the active leader, according to itself: it leads and has completed the failover.",
        |seen| flag(is_active(&seen.status, seen.tenure.as_ref())),
    ),
    gauge(
        "tenure_latent_faults",
        "Faults that do no harm until the next restart or election: `certificate`, `file`, or `peer` (no \
         new connection, also to a node that is down). `tenure status` has the causes.",
        |seen| {
            let count = |kind| seen.local.latent_faults.iter().filter(|it| it.kind() == kind).count() as u64;
            labelled(
                "kind",
                [("certificate", Certificate), ("peer", Peer), ("file", File)]
                    .map(|(name, kind)| (name, count(kind))),
            )
        },
    ),
    counter(
        "tenure_log_lines_dropped_total",
        "Log lines that were dropped because their reader stalled and 4 MiB were queued, or because they \
         could not be written.",
        |_| one(logging::dropped_lines()),
    ),
    counter(
        "tenure_otlp_export_failures_total",
        "Exports of spans or metrics that the collector did not accept. Their data is lost.",
        |_| one(otlp::failures()),
    ),
    gauge(
        "tenure_problems",
        "Problems of `tenure status` with this code. A scrape reports the diagnosis that the previous \
         scrape started, so the first has none. See docs/problems.md.",
        |seen| labelled("code", seen.sources.problems.counts()),
    ),
    counter(
        "tenure_notifications_delivered_total",
        "Messages and heartbeats of this node that this receiver accepted.",
        |seen| {
            let health = seen.sources.notifier.health();
            labelled("receiver", health.into_iter().map(|(name, health)| (name, health.delivered)))
        },
    ),
    counter(
        "tenure_notifications_failed_total",
        "Failed attempts of this node to deliver to this receiver.",
        |seen| {
            let health = seen.sources.notifier.health();
            labelled("receiver", health.into_iter().map(|(name, health)| (name, health.failed)))
        },
    ),
    gauge(
        "tenure_quorum_age_seconds",
        "Time since this node last proved a quorum, normally under 2 s. `+Inf` from a restart until the \
         first proof; missing before the cluster is created.",
        |seen| optional(seen.sources.quorum.age_seconds()),
    ),
    counter(
        "tenure_quorum_lost_seconds_total",
        "Time in which this node had no quorum, in whole seconds and without the first two of each outage. \
         `tenure report reliability` has the exact times.",
        |seen| optional(Some(seen.sources.quorum.lost().as_secs_f64())),
    ),
    gauge(
        "tenure_failover_last_duration_seconds",
        "Duration of the failover that made this node the leader. Leader only.",
        |seen| {
            let own = seen.tenure.as_ref().filter(|it| is_active(&seen.status, Some(it)));
            optional(own.map(|tenure| tenure.active_ms as f64 / 1e3))
        },
    ),
    gauge(
        "tenure_memory_used_ratio",
        "Used share of the memory of the machine or of the control group (version 2), whichever is higher. \
         Cached files count as free.",
        |_| optional(machine::memory_used()),
    ),
    gauge(
        "tenure_draining",
        "1 if this node is draining. It does not lead until `tenure drain ID --undo`.",
        |seen| flag(seen.status.draining),
    ),
    gauge(
        "tenure_out_of_service",
        "1 if this node is out of service because its state or data is wrong. `tenure status` has the \
         reason.",
        |seen| flag(seen.status.out_of_service),
    ),
    gauge(
        "tenure_cluster_failure_tolerance",
        "Number of further voters that can fail without loss of the quorum. Only voters that acknowledged an entry in the last 3 s count. Leader only.",
        |seen| optional(seen.status.failure_tolerance().map(|voters| voters as f64)),
    ),
];

const JOBS: &[Instrument] = &[
    gauge(
        "tenure_backup_last_success_timestamp_seconds",
        "End of the last `tenure backup run`, in seconds since 1970; 0 before the first.",
        |seen| optional(Some(last_success(seen, JobKind::Backup))),
    ),
    gauge(
        "tenure_drill_last_success_timestamp_seconds",
        "End of the last `failover` or `restore` drill that passed, in seconds since 1970; 0 before the \
         first.",
        |seen| by("drill", DRILLS.map(|(drill, kind)| (drill, last_success(seen, kind)))),
    ),
    gauge("tenure_drill_failed", "1 if the last drill of this kind failed.", |seen| {
        let has_failed =
            |kind| seen.sources.replica.local().monitor().jobs().last(kind).is_some_and(|job| !job.passed);
        labelled("drill", DRILLS.map(|(drill, kind)| (drill, has_failed(kind).into())))
    }),
];

const DRILLS: [(&str, JobKind); 2] =
    [("failover", JobKind::FailoverDrill), ("restore", JobKind::RestoreDrill)];

fn last_success(seen: &ScrapeData<'_>, kind: JobKind) -> f64 {
    seen.sources.replica.local().monitor().jobs().last_passed_ms(kind).unwrap_or(0) as f64 / 1e3
}

const TLS: &[Instrument] = &[gauge(
    "tenure_certificate_expiry_timestamp_seconds",
    "Time at which a TLS certificate expires, in seconds since 1970: the node's own and those of its \
         CAs.",
    |seen| {
        let certificates = seen.local.certificates.iter();
        certificates
            .map(|it| {
                let labels = [("file", it.file.clone()), ("subject", it.subject.clone())];
                (labels.into(), it.ends_unix_ms as f64 / 1e3)
            })
            .collect()
    },
)];

const RAFT: &[Instrument] = &[
    histogram(
        "tenure_raft_thread_pause_seconds",
        "Time that new work waited for the thread of Raft, sampled about four times a second. Orders and \
         gRPC requests wait as long. See docs/monitoring.md#slow-requests.",
        |seen| optional(Some(seen.sources.pauses.read())),
    ),
    gauge(
        "tenure_node_clock_difference_seconds",
        "Difference between a peer's wall clock and this node's, positive if the peer's is ahead. Above \
         0.25 s, check NTP. Leader only.",
        |seen| {
            let clocks = seen.status.clocks.iter();
            clocks
                .map(|(peer, ahead_ms)| (vec![("peer", peer.to_string())], *ahead_ms as f64 / 1e3))
                .collect()
        },
    ),
    gauge(
        "tenure_raft_has_leader",
        "1 if this node knows a leader. It stays 1 while the node cannot reach that leader and no other is \
         elected.",
        |seen| flag(seen.status.leader.is_some()),
    ),
    gauge("tenure_raft_is_leader", "1 if this node is the leader, according to itself.", |seen| {
        flag(seen.status.role == Role::Leader)
    }),
    gauge("tenure_raft_is_learner", "1 if this node is a non-voting learner.", |seen| {
        flag(seen.status.role == Role::Learner)
    }),
    gauge("tenure_raft_term", "Newest Raft term that this node knows.", |seen| one(seen.status.term)),
    gauge("tenure_raft_last_index", "Index of the last log entry on this node.", |seen| {
        one(seen.status.last_log)
    }),
    gauge(
        "tenure_raft_commit_index",
        "Index of the last entry that this node knows to be committed.",
        |seen| one(seen.status.committed),
    ),
    gauge("tenure_raft_applied_index", "Index of the last entry applied on this node.", |seen| {
        one(seen.status.applied)
    }),
    gauge(
        "tenure_raft_snapshot_index",
        "Index of the last entry in the newest snapshot of this node.",
        |seen| one(seen.status.snapshot),
    ),
    gauge(
        "tenure_raft_purged_index",
        "Index of the last entry that was removed from the log of this node.",
        |seen| one(seen.status.purged),
    ),
    gauge(
        "tenure_raft_follower_lag_entries",
        "Replication lag of a peer in log entries. Leader only.",
        |seen| labelled("peer", lags(&seen.status)),
    ),
    counter(
        "tenure_raft_leader_changes_seen_total",
        "Leader changes that this node saw. The loss of a leader and the election of the next one count \
         separately. `tenure history` has the causes.",
        |seen| one(seen.raft.leader_changes.get()),
    ),
    counter(
        "tenure_raft_proposals_total",
        "Commands that clients sent to this node. `executed`: the log has an outcome, which can be a \
         refusal; `refused`: certainly not executed; `unknown`: possibly executed.",
        |seen| {
            let raft = &seen.raft;
            labelled(
                "result",
                [
                    ("executed", raft.proposals_executed.get()),
                    ("refused", raft.proposals_refused.get()),
                    ("unknown", raft.proposals_unknown.get()),
                ],
            )
        },
    ),
    counter(
        "tenure_raft_proposals_resent_total",
        "Batches of commands that were resent, to a new leader or over a new connection.",
        |seen| one(seen.raft.proposals_resent.get()),
    ),
    gauge(
        "tenure_raft_proposals_pending",
        "Pending commands of this node's clients. At 65,536 new ones are refused as overload.",
        |seen| one(seen.status.commands_waiting as u64),
    ),
    counter(
        "tenure_raft_entries_proposed_total",
        "Log entries that this node proposed as leader. An idle leader proposes at least one each second.",
        |seen| one(seen.raft.entries_proposed.get()),
    ),
    counter(
        "tenure_raft_commands_proposed_total",
        "Commands in the log entries that this node proposed as leader.",
        |seen| one(seen.raft.commands_proposed.get()),
    ),
    counter("tenure_raft_commands_applied_total", "Commands applied on this node.", |seen| {
        one(seen.raft.commands_applied.get())
    }),
    counter(
        "tenure_raft_commands_repeated_total",
        "Duplicate commands that were detected on this node and not executed again.",
        |seen| one(seen.raft.commands_repeated.get()),
    ),
    gauge(
        "tenure_raft_outcomes_remembered",
        "Entries in the deduplication table, which makes a repeated command run once. At 1,048,576 new \
         commands are refused as overload.",
        |seen| one(seen.sources.replica.local().outcomes().len() as u64),
    ),
    gauge(
        "tenure_raft_outcomes_bytes",
        "Size of the deduplication table. At 256 MiB new commands are refused as overload.",
        |seen| one(seen.sources.replica.local().outcomes().bytes() as u64),
    ),
    counter(
        "tenure_raft_reads_total",
        "Linearizable reads at this node. On the leader, the quorum rounds that followers ask for count \
         too.",
        |seen| one(seen.raft.reads.get()),
    ),
    counter(
        "tenure_raft_reads_failed_total",
        "Reads at this node that found no quorum within 3 s.",
        |seen| one(seen.raft.reads_failed.get()),
    ),
    counter(
        "tenure_raft_read_rounds_total",
        "Quorum rounds for reads that this node made as leader. One round serves many reads.",
        |seen| one(seen.raft.read_rounds.get()),
    ),
    counter("tenure_raft_snapshots_built_total", "Snapshots that this node wrote.", |seen| {
        one(seen.raft.snapshots_built.get())
    }),
    counter(
        "tenure_raft_snapshots_installed_total",
        "Snapshots that this node installed from a leader, because its log was too far behind. Redis \
         subscribers of the node are disconnected then.",
        |seen| one(seen.raft.snapshots_installed.get()),
    ),
    counter("tenure_raft_snapshots_sent_total", "Snapshots that this node sent to followers.", |seen| {
        one(seen.raft.snapshots_sent.get())
    }),
    counter(
        "tenure_raft_peer_requests_refused_total",
        "Requests of peers that were rejected: corrupt, or addressed to another cluster or node. The log of \
         the node has the reason.",
        |seen| one(seen.raft.peer_requests_refused.get()),
    ),
];

/// Every node applies every command, and so counts all of them. Never sum these metrics over nodes: use
/// `max`.
///
/// Grants, renewals, releases and refusals count `LEASE.*`, gRPC and HTTP requests. Locks that Redis clients
/// take with `SET … NX` are in `tenure_resp_commands_total`.
const LEASES: &[Instrument] = &[
    counter("tenure_lease_granted_total", "Leases granted, as applied on this node.", |seen| {
        one(seen.raft.leases_granted.get())
    }),
    counter("tenure_lease_renewed_total", "Leases renewed, as applied on this node.", |seen| {
        one(seen.raft.leases_renewed.get())
    }),
    counter("tenure_lease_released_total", "Leases released, as applied on this node.", |seen| {
        one(seen.raft.leases_released.get())
    }),
    counter("tenure_lease_expired_total", "Leases and keys that expired, as applied on this node.", |seen| {
        one(seen.raft.keys_expired.get())
    }),
    counter(
        "tenure_lease_rejected_total",
        "Requests that were refused: the lease is held, is free, or has another token than the request. \
         Bots that wait for a lease cause them all the time.",
        |seen| one(seen.raft.leases_refused.get()),
    ),
    gauge("tenure_lease_holders", "Leases held now. Counts all keys with an expiry time.", |seen| {
        one(seen.sources.replica.local().keys().expiring_count() as u64)
    }),
    gauge(
        "tenure_keys",
        "Keys in all databases, leases included. At 100,000 new ones are refused.",
        |seen| one(seen.sources.replica.local().keys().len() as u64),
    ),
];

const DISK: &[Instrument] = &[
    gauge(
        "tenure_disk_used_ratio",
        "Used share of the file system with the data directory, as `df` shows it.",
        |seen| optional(machine::disk_used(&seen.sources.data)),
    ),
    gauge(
        "tenure_disk_time_left_seconds",
        "Time until the free disk space reaches `log.reserve` at its lasting rate, in whole days. Absent if \
         the disk does not fill, and in the first six days.",
        |seen| optional(seen.local.disk.and_then(|disk| disk.days_left).map(|days| days as f64 * 86_400.0)),
    ),
    histogram(
        "tenure_disk_wal_fsync_duration_seconds",
        "Duration of log syncs. Each write waits for at least one.",
        |seen| optional(Some(seen.wal.sync_time.0.read())),
    ),
    gauge(
        "tenure_disk_low",
        "1 if the free disk space is below `log.reserve`. New data is refused when a majority is low. See \
         docs/operations.md#a-disk-is-full.",
        |seen| flag(seen.status.disk_low),
    ),
    gauge("tenure_state_size_bytes", "Memory of the keys, the state of leases and the orders.", |seen| {
        one(seen.status.memory.state_bytes as u64)
    }),
    gauge(
        "tenure_state_capacity_bytes",
        "Size of the state from which new data is refused. See docs/operations.md#memory-is-low.",
        |seen| one(seen.status.memory.capacity_bytes as u64),
    ),
    gauge("tenure_disk_full", "1 while the log cannot be written because the disk is full.", |seen| {
        atomic(&seen.wal.waits_for_space)
    }),
    counter("tenure_disk_wal_records_total", "Records written to the log.", |seen| atomic(&seen.wal.records)),
    counter("tenure_disk_wal_written_bytes_total", "Bytes written to the log, padding included.", |seen| {
        atomic(&seen.wal.bytes)
    }),
    counter("tenure_disk_wal_syncs_total", "Syncs of the log. One sync can cover many records.", |seen| {
        atomic(&seen.wal.syncs)
    }),
    counter("tenure_disk_wal_stalls_total", "Batches that waited for the next log segment.", |seen| {
        atomic(&seen.wal.stalls)
    }),
    counter(
        "tenure_disk_wal_prepare_failures_total",
        "Failed preparations of the next log segment for lack of disk space.",
        |seen| atomic(&seen.wal.prepare_failures),
    ),
    gauge("tenure_disk_wal_queued", "Requests to the log that are queued or being written.", |seen| {
        atomic(&seen.wal.queued)
    }),
    gauge("tenure_disk_wal_segments", "Log segments that contain records.", |seen| {
        atomic(&seen.wal.segments)
    }),
    gauge("tenure_disk_wal_size_bytes", "Disk space of all log segments, including prepared ones.", |seen| {
        atomic(&seen.wal.disk_bytes)
    }),
    gauge("tenure_disk_wal_retained_bytes", "Size of the entries in the log.", |seen| {
        atomic(&seen.wal.retained_bytes)
    }),
];

/// The state store is a copy of the applied state, which makes a restart fast. The history holds closed
/// orders and audit records in sealed files.
const STATE: &[Instrument] = &[
    counter("tenure_state_store_rows_written_total", "Rows written to the state store.", |seen| {
        one(seen.raft.state_rows_written.get())
    }),
    counter(
        "tenure_state_store_writes_put_off_total",
        "Seconds in which writes to the state store were postponed because too much changed. A restart then \
         applies more of the log.",
        |seen| one(seen.raft.state_writes_put_off.get()),
    ),
    counter(
        "tenure_state_store_rebuilds_total",
        "Rebuilds of the state store from the whole state.",
        |seen| one(seen.raft.state_rebuilds.get()),
    ),
    counter(
        "tenure_state_store_discarded_total",
        "State stores that were discarded: corrupt, ahead of the log, or with a wrong state.",
        |seen| one(seen.raft.state_discarded.get()),
    ),
    counter(
        "tenure_history_files_written_total",
        "History files that this node wrote when the log sealed them.",
        |seen| one(seen.raft.history_files_written.get()),
    ),
    counter(
        "tenure_history_files_fetched_total",
        "History files that this node fetched from a peer.",
        |seen| one(seen.raft.history_files_fetched.get()),
    ),
    gauge(
        "tenure_history_files_missing",
        "Sealed history files that are missing on this node. It fetches them from a peer, with at most 1 \
         minute between two attempts.",
        |seen| one(seen.raft.history_files_missing.get()),
    ),
    gauge(
        "tenure_history_files_unindexed",
        "Sealed history files that are not indexed yet. The orders of the last 16 files that were sealed \
         since the start are in memory. Queries that need others are refused with `HISTORY_INCOMPLETE`.",
        |seen| one(seen.raft.history_files_unindexed.get()),
    ),
];

/// Process metrics under the standard names of Prometheus clients.
const PROCESS: &[Instrument] = &[
    counter("process_cpu_seconds_total", "Total user and system CPU time spent in seconds.", |seen| {
        optional(Some(seen.process.cpu_seconds))
    }),
    gauge("process_start_time_seconds", "Start time of the process since unix epoch in seconds.", |seen| {
        optional(seen.process.start_time_seconds)
    }),
    gauge("process_resident_memory_bytes", "Resident memory size in bytes.", |seen| {
        optional(seen.process.resident_memory_bytes)
    }),
    gauge(
        "process_virtual_memory_bytes",
        "Virtual memory size in bytes. It is reserved in pieces of 1 GiB, so watch the resident memory \
         instead.",
        |seen| optional(seen.process.virtual_memory_bytes),
    ),
    gauge("process_threads", "Number of OS threads in the process.", |seen| optional(seen.process.threads)),
    gauge("process_open_fds", "Number of open file descriptors.", |seen| optional(seen.process.open_fds)),
    gauge("process_max_fds", "Maximum number of open file descriptors.", |seen| {
        optional(seen.process.max_fds)
    }),
];

/// Returns the replication lag of each peer. Empty on a node that does not lead.
fn lags(status: &Status) -> Vec<(NodeId, u64)> {
    let replication = status.replication.iter().flatten();
    let peers = replication.filter(|(peer, _)| **peer != status.node);
    peers.map(|(peer, matching)| (*peer, status.last_log.saturating_sub(matching.unwrap_or(0)))).collect()
}
