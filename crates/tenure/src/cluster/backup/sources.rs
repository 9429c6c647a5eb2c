//! The nodes from which a backup can be copied, the best first.
//!
//! The best is a node for which a quorum has confirmed that it has every write, and a follower, so that the
//! leader is not disturbed. Without a quorum it is the node with the longest log.

use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use futures_util::future::join_all;
use tenure_client::{Channel, Client};
use tokio::time::timeout;
use tonic::{Response, Status};
use wire::v1::backup_service_client::BackupServiceClient;
use wire::v1::{self, DescribeBackupRequest, DescribeBackupResponse};

use super::repository;

/// A node that does not describe itself within this time is left out.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Largest message: a batch of log entries. A single entry has at most 4 MiB.
const MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Timeout of the quorum round that proves a node current. It outlasts an election.
const QUORUM_WAIT: Duration = Duration::from_secs(3);

/// Pause between two attempts to reach a cluster that is being set up.
const INIT_PAUSE: Duration = Duration::from_secs(3);

pub(super) type BackupClient = BackupServiceClient<Channel>;

/// Nodes that can give a backup.
pub(super) struct Sources {
    /// The best first: those that have kept the log since the last backup, then followers.
    pub(super) nodes: Vec<(String, BackupClient)>,
    /// Whether a quorum has confirmed for each that it had every acknowledged write.
    pub(super) are_proven: bool,
    /// Ids of the clusters that theirs replaced. A node that joined later does not know them.
    pub(super) replaced: Vec<String>,
    /// The cluster's record of the last run. It is empty if there is none.
    pub(super) last_run: v1::LastJob,
}

struct Candidate {
    address: String,
    node: BackupClient,
    described: DescribeBackupResponse,
    is_proven: bool,
    last_run: Option<v1::LastJob>,
}

/// Returns the nodes to copy from, the best first. Asks the endpoints, and the other members if no endpoint
/// has a quorum. `next_index` is the index of the log entry after the last backup.
pub(super) async fn sources(client: &Client, next_index: u64) -> Result<Sources, Failure> {
    let mut found = candidates(client).await?;

    // The endpoints may be cut off from a majority that this machine can still reach.
    if !found.iter().any(|candidate| candidate.is_proven) {
        let members = found[0].described.members.iter().map(|member| member.api.clone());
        let others = members.filter(|api| client.channels().all(|(address, _)| address != api)).collect();
        if let Ok(others) = client.at(others) {
            let cluster_id = |candidate: &Candidate| {
                candidate.described.header.as_ref().map(|header| header.cluster_id.clone())
            };
            // The address of a member may belong to a node of another cluster by now.
            let our_cluster = cluster_id(&found[0]);
            let others = candidates(&others).await.unwrap_or_default();
            found.extend(others.into_iter().filter(|candidate| cluster_id(candidate) == our_cluster));
        }
    }

    let replaced = found.iter().flat_map(|candidate| candidate.described.replaced.clone()).collect();

    // If any node is proven current, the others are dropped: they could lack acknowledged writes.
    let are_proven = found.iter().any(|candidate| candidate.is_proven);
    found.retain(|candidate| candidate.is_proven == are_proven);

    // Without a quorum, the node that has applied most loses the fewest writes. Next comes a node that leaves
    // no gap in the archived log, and then a follower, so that the leader is not disturbed.
    found.sort_by_key(|Candidate { described, .. }| {
        let unproven_index = described.point.as_ref().filter(|_| !are_proven).map(|point| point.index);
        let leaves_gap = described.first_log_index > next_index;
        (Reverse(unproven_index), leaves_gap, described.leads)
    });
    let last_run = found.iter().find_map(|candidate| candidate.last_run.clone()).unwrap_or_default();
    Ok(Sources {
        nodes: found.into_iter().map(|candidate| (candidate.address, candidate.node)).collect(),
        are_proven,
        replaced,
        last_run,
    })
}

/// Returns the nodes at the endpoints that have data of a cluster. Fails if there is none.
async fn candidates(client: &Client) -> Result<Vec<Candidate>, Failure> {
    let describe = async |(address, channel): &(String, Channel)| {
        let mut node = backups(channel);
        let described = timeout(DESCRIBE_TIMEOUT, node.describe_backup(DescribeBackupRequest {})).await;
        let described = described.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")));
        (address.clone(), node, described.map(Response::into_inner))
    };
    let (descriptions, statuses) =
        tokio::join!(join_all(client.channels().map(describe)), client.statuses(QUORUM_WAIT));

    let mut found = Vec::new();
    let mut failures = Vec::new();
    for ((address, node, described), (_, status)) in descriptions.into_iter().zip(statuses) {
        match described {
            Ok(described) if described.point.is_some() && !described.out_of_service => {
                let status = status.unwrap_or_default();
                let is_proven = status.proven_term.is_some();
                found.push(Candidate { address, node, described, is_proven, last_run: last_run(status) });
            }
            // The node has no data, or is out of service.
            Ok(_) => {}
            Err(status) => failures.push(Failure::unreachable(&address, &status)),
        }
    }

    if !found.is_empty() {
        return Ok(found);
    }
    if failures.is_empty() {
        let message = "no node at the endpoints belongs to a cluster";
        return Err(Failure::new(Exit::NoQuorum, "NO_QUORUM", message, "tenure status"));
    }
    Err(Failure::of_all_nodes(failures))
}

/// Returns the record of the last backup run in the status of a node.
fn last_run(status: v1::StatusResponse) -> Option<v1::LastJob> {
    let is_backup =
        |last: &v1::LastJob| last.job.as_ref().is_some_and(|job| job.kind() == v1::JobKind::Backup);
    status.safeguards?.jobs.into_iter().find(is_backup)
}

/// Waits for a cluster with a quorum, unless the directory has a backup: then a cluster that does not answer
/// is a failure.
pub(super) async fn wait_for_init(client: &Client, directory: &Path) -> Result<()> {
    if repository(directory).last_point().is_ok() {
        return Ok(());
    }

    let mut last_cause = String::new();
    loop {
        let cause = match candidates(client).await {
            Ok(found) if found.iter().any(|candidate| candidate.is_proven) => return Ok(()),
            Ok(_) => "the cluster has no quorum".to_owned(),
            // Waiting does not correct a login.
            Err(failure) if failure.exit == Exit::NotPermitted => return Err(failure.into()),
            Err(failure) => failure.message,
        };
        if cause != last_cause {
            eprintln!("tenure: waiting for tenure init: {}", text::printable(&cause));
            last_cause = cause;
        }
        tokio::time::sleep(INIT_PAUSE).await;
    }
}

pub(super) fn backups(channel: &Channel) -> BackupClient {
    BackupClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
}
