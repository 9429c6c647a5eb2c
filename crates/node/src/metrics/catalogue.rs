//! Catalogue of all metrics, and those of the node itself: name, help text, and the value to read. Nothing can fail here: an unknown
//! value is left out.

use consensus::{Role, Status};
use domain::NodeId;
use domain::reliability::jobs::JobKind;
use wire::v1::LatentFaultKind::{Certificate, File, Peer};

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
        "Faults that do no harm until the next restart or election, by kind: certificate, peer or file.",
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
        "Log lines that were dropped because their reader stalled.",
        |_| one(logging::dropped_lines()),
    ),
    counter(
        "tenure_otlp_export_failures_total",
        "Exports of spans or metrics that the collector did not accept.",
        |_| one(otlp::failures()),
    ),
    gauge(
        "tenure_problems",
        "Problems of tenure status with each code, as this node saw them after the previous scrape.",
        |seen| labelled("code", seen.sources.problems.counts()),
    ),
    gauge("tenure_quorum_age_seconds", "Time since this node last proved a quorum.", |seen| {
        optional(seen.sources.quorum.age_seconds())
    }),
    counter("tenure_quorum_lost_seconds_total", "Time in which this node had no quorum.", |seen| {
        optional(Some(seen.sources.quorum.lost().as_secs_f64()))
    }),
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
        "Used share of the memory of the machine or of the control group, whichever is higher.",
        |_| optional(machine::memory_used()),
    ),
    gauge("tenure_draining", "1 if this node is draining.", |seen| flag(seen.status.draining)),
    gauge(
        "tenure_out_of_service",
        "1 if this node is out of service because its state or data is wrong.",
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
        "End of the last backup, in seconds since 1970; 0 before the first.",
        |seen| optional(Some(last_success(seen, JobKind::Backup))),
    ),
    gauge(
        "tenure_drill_last_success_timestamp_seconds",
        "End of the last drill that passed, in seconds since 1970; 0 before the first.",
        |seen| by("drill", DRILLS.map(|(drill, kind)| (drill, last_success(seen, kind)))),
    ),
    gauge("tenure_drill_failed", "1 if the last drill of this kind failed.", |seen| {
        let has_failed = |kind| seen.sources.replica.local().jobs().last(kind).is_some_and(|job| !job.passed);
        labelled("drill", DRILLS.map(|(drill, kind)| (drill, has_failed(kind).into())))
    }),
];

const DRILLS: [(&str, JobKind); 2] =
    [("failover", JobKind::FailoverDrill), ("restore", JobKind::RestoreDrill)];

fn last_success(seen: &ScrapeData<'_>, kind: JobKind) -> f64 {
    seen.sources.replica.local().jobs().last_passed_ms(kind).unwrap_or(0) as f64 / 1e3
}

const TLS: &[Instrument] = &[gauge(
    "tenure_certificate_expiry_timestamp_seconds",
    "Time at which a TLS certificate ends, in seconds since 1970: the node's own and those of its authorities.",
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
    gauge(
        "tenure_node_clock_difference_seconds",
        "Difference between a peer's wall clock and this node's, positive if the peer's is ahead. Leader only.",
        |seen| {
            let clocks = seen.status.clocks.iter();
            clocks
                .map(|(peer, ahead_ms)| (vec![("peer", peer.to_string())], *ahead_ms as f64 / 1e3))
                .collect()
        },
    ),
    gauge("tenure_raft_has_leader", "1 if this node knows a leader.", |seen| {
        flag(seen.status.leader.is_some())
    }),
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
    counter("tenure_raft_leader_changes_seen_total", "Leader changes that this node saw.", |seen| {
        one(seen.raft.leader_changes.get())
    }),
    counter(
        "tenure_raft_proposals_total",
        "Commands that clients sent to this node, by result: executed, refused (certainly not executed), unknown (possibly executed).",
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
    gauge("tenure_raft_proposals_pending", "Pending commands of this node's clients.", |seen| {
        one(seen.status.commands_waiting as u64)
    }),
    counter("tenure_raft_entries_proposed_total", "Log entries that this node proposed as leader.", |seen| {
        one(seen.raft.entries_proposed.get())
    }),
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
        "Entries in the deduplication table, which makes a repeated command run once.",
        |seen| one(seen.sources.replica.local().outcome_count() as u64),
    ),
    gauge(
        "tenure_raft_outcomes_bytes",
        "Size of the deduplication table. At 256 MiB new commands are refused as overload.",
        |seen| one(seen.sources.replica.local().outcome_bytes() as u64),
    ),
    counter("tenure_raft_reads_total", "Linearizable reads served by this node.", |seen| {
        one(seen.raft.reads.get())
    }),
    counter(
        "tenure_raft_reads_failed_total",
        "Reads at this node that timed out without a quorum round.",
        |seen| one(seen.raft.reads_failed.get()),
    ),
    counter(
        "tenure_raft_read_rounds_total",
        "Quorum rounds for reads that this node made as leader.",
        |seen| one(seen.raft.read_rounds.get()),
    ),
    counter("tenure_raft_snapshots_built_total", "Snapshots that this node wrote.", |seen| {
        one(seen.raft.snapshots_built.get())
    }),
    counter(
        "tenure_raft_snapshots_installed_total",
        "Snapshots that this node installed from a leader.",
        |seen| one(seen.raft.snapshots_installed.get()),
    ),
    counter("tenure_raft_snapshots_sent_total", "Snapshots that this node sent to followers.", |seen| {
        one(seen.raft.snapshots_sent.get())
    }),
    counter(
        "tenure_raft_peer_requests_refused_total",
        "Requests of peers that were rejected: corrupt, or addressed to another cluster or node.",
        |seen| one(seen.raft.peer_requests_refused.get()),
    ),
];

/// Every node applies every command and so counts all of them. Never sum these metrics over nodes.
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
        "Lease requests that were refused: the lease is held, is free, or has another token than the request.",
        |seen| one(seen.raft.leases_refused.get()),
    ),
    gauge("tenure_lease_holders", "Leases held now. Counts all keys with an expiry time.", |seen| {
        one(seen.sources.replica.local().ending_count() as u64)
    }),
    gauge("tenure_keys", "Keys in all databases, leases included.", |seen| {
        one(seen.sources.replica.local().key_count() as u64)
    }),
];

const DISK: &[Instrument] = &[
    gauge("tenure_disk_used_ratio", "Used share of the file system with the data directory.", |seen| {
        optional(machine::disk_used(&seen.sources.data))
    }),
    histogram("tenure_disk_wal_fsync_duration_seconds", "Duration of log syncs.", |seen| {
        optional(Some(seen.wal.sync_time.0.read()))
    }),
    gauge("tenure_disk_low", "1 if the free space of the disk is below its reserve.", |seen| {
        flag(seen.status.disk_low)
    }),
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

const STATE: &[Instrument] = &[
    counter("tenure_state_store_rows_written_total", "Rows written to the state store.", |seen| {
        one(seen.raft.state_rows_written.get())
    }),
    counter(
        "tenure_state_store_writes_put_off_total",
        "Seconds in which writes to the state store were postponed because too much changed.",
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
    gauge("tenure_history_files_missing", "Sealed history files that are missing on this node.", |seen| {
        one(seen.raft.history_files_missing.get())
    }),
    gauge(
        "tenure_history_files_unindexed",
        "Sealed history files that are not indexed yet, so that queries do not find their orders.",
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
    gauge("process_virtual_memory_bytes", "Virtual memory size in bytes.", |seen| {
        optional(seen.process.virtual_memory_bytes)
    }),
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
