//! The position of a node in the log, and the data that it has for a backup.

use serde::Serialize;
use utoipa::ToSchema;
use wire::v1;

use crate::convert::rfc3339;
use crate::member::MemberView;

/// The data that a node has for a backup.
#[derive(Serialize, ToSchema)]
pub struct BackupSource {
    /// Null on a node without a cluster.
    point: Option<BackupPoint>,
    /// The first log entry that this node still has.
    first_log_index: u64,
    /// The last log entry in the latest snapshot. Null without one.
    snapshot: Option<LogPosition>,
    /// The ids of the clusters that this one replaced.
    replaced: Vec<String>,
    /// Whether this node believes that it leads. No quorum round has confirmed it.
    presumes_to_lead: bool,
    out_of_service: bool,
    members: Vec<MemberView>,
}

/// The state at the last applied log entry.
#[derive(Serialize, ToSchema)]
pub struct BackupPoint {
    term: u64,
    index: u64,
    serial: u64,
    log_time_ms: u64,
    /// The leader's wall-clock time at this log time. Without a quorum it can be too early.
    at: Option<String>,
    digest: String,
    epoch: u32,
    /// The feature level of the cluster.
    level: u32,
    /// The number of sealed history files.
    history_files: u64,
}

#[derive(Serialize, ToSchema)]
pub struct LogPosition {
    term: u64,
    index: u64,
}

impl From<v1::DescribeBackupResponse> for BackupSource {
    fn from(reply: v1::DescribeBackupResponse) -> Self {
        Self {
            point: reply.point.map(BackupPoint::from),
            first_log_index: reply.first_log_index,
            snapshot: reply.snapshot.map(|v1::SnapshotId { term, index }| LogPosition { term, index }),
            replaced: reply.replaced,
            presumes_to_lead: reply.leads,
            out_of_service: reply.out_of_service,
            members: reply.members.into_iter().map(MemberView::from).collect(),
        }
    }
}

impl From<v1::BackupPoint> for BackupPoint {
    fn from(reply: v1::BackupPoint) -> Self {
        let v1::BackupPoint {
            term,
            index,
            serial,
            log_time_ns,
            wall_ms,
            digest,
            epoch,
            level,
            history_files,
        } = reply;
        let digest = hex::encode(digest);
        // Nanoseconds exceed 2^53 after 104 days, and JavaScript would round them.
        let log_time_ms = log_time_ns / 1_000_000;
        Self { term, index, serial, log_time_ms, at: rfc3339(wall_ms), digest, epoch, level, history_files }
    }
}
