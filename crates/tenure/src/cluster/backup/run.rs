//! `tenure backup run`: copies what a directory lacks from a node.
//!
//! It takes a node for which a quorum has confirmed that it has every write, and prefers a follower, so that
//! the leader is not disturbed. Without a quorum it takes the node with the longest log, and warns. If a node
//! cannot give something, or the connection breaks, the next node is asked; what is stored already is not
//! fetched again. If the process is killed, the backups of earlier runs stay as they are. A proven backup is
//! recorded in the cluster, for its metrics. A *history file* is a sealed file of closed orders and audit
//! records.

use std::cmp::Reverse;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use api::{Reason, reason_of};
use backup::{Archive, ClusterId, Offer, Point, Position, Repository, Timestamp};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, warn};
use domain::{Epoch, level};
use futures_util::future::join_all;
use serde::Serialize;
use store::{Entry, LogId};
use tenure_client::{Channel, Client};
use tokio::time::timeout;
use tonic::{Code, Response, Status, Streaming};
use wire::v1::backup_service_client::BackupServiceClient;
use wire::v1::{self, DescribeBackupRequest, DescribeBackupResponse};

use super::{PointView, failure, repository, size};

/// A node that does not describe itself within this time is left out.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that sends nothing for this long is given up.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// Largest message: a batch of log entries. A single entry has at most 4 MiB.
const MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Timeout of the quorum round that proves a node current. It outlasts an election.
const QUORUM_WAIT: Duration = Duration::from_secs(3);

/// Timeout of the record of a backup in the cluster. The backup is complete without it.
const RECORD_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause between two attempts to reach a cluster that is being set up.
const INIT_PAUSE: Duration = Duration::from_secs(3);

#[derive(Serialize)]
struct View {
    /// False if a recent backup exists, and nothing was done.
    done: bool,
    #[serde(flatten)]
    point: PointView,
}

type BackupClient = BackupServiceClient<Channel>;

pub async fn run(
    client: &Client,
    directory: &Path,
    if_older_than: Option<Duration>,
    format: Format,
) -> Result<()> {
    let repository = repository(directory);

    // Only a complete backup makes this run unnecessary: it is proven, and has all its history files.
    if let Some(limit) = if_older_than
        && let Ok(last) = repository.last_point()
        && !last.unproven
        && repository.history_files_missing(&last).is_ok_and(|missing| missing == 0)
        && Timestamp(node::host::wall_ms()).since(last.time) < limit
    {
        let view = View { done: false, point: PointView::new(&last, None) };
        return print(format, &view, format!("nothing to do: the last backup is of {}", last.time));
    }

    let started = Instant::now();
    let mut last_failure = Failure::usage("no endpoints: set --endpoints".into());
    let last_point = repository.clusters().ok().and_then(|mut clusters| clusters.pop()?.points.pop());
    let next_index = last_point.map_or(0, |point| point.index + 1);
    let sources = sources(client, next_index).await?;

    // Only the fault of a node is a reason to try the next one.
    for (address, node) in &sources.nodes {
        match back_up(client, &repository, node.clone(), &sources).await {
            Ok((before, point)) => {
                warn_of_missing_writes(address, before.as_ref(), &point);

                let line = format!(
                    "backed up to serial {} of {} ({})",
                    point.serial,
                    point.time,
                    size(point.bytes())
                );
                // Below this feature level the cluster has no records of jobs.
                if !point.unproven && point.level >= level::RELIABILITY.0 {
                    record(client, address, &line, started.elapsed()).await;
                }
                return print(
                    format,
                    &View { done: true, point: PointView::new(&point, before.as_ref()) },
                    line,
                );
            }
            Err(Fault::Incomplete(status)) => return Err(Failure::from_status(status).into()),
            Err(Fault::Repository(error)) => return Err(failure(error).into()),
            Err(Fault::Node(status)) => {
                warn(format_args!("{address}: {}", status.message()));
                last_failure = Failure::from_status(status);
            }
        }
    }
    Err(last_failure.into())
}

/// Warns if the new restore point may lack the latest writes, or if the log since `before` has a gap.
fn warn_of_missing_writes(address: &str, before: Option<&Point>, point: &Point) {
    if point.unproven {
        warn(format_args!(
            "no quorum: it is not proven that this backup has every acknowledged write. It has what {address} had \
             applied, up to serial {}. Run it again when a majority answers",
            point.serial
        ));
    }
    if let Some(gap) = point.gap {
        warn(format_args!(
            "log entries {} to {} were deleted before a run archived them; states between serial {} and {} cannot \
             be restored. Run backups more often, or raise log.retain.",
            gap.first,
            gap.last,
            before.map_or(0, |before| before.serial),
            point.serial
        ));
    }
}

/// Waits for a cluster with a quorum, unless the directory has a backup: then a cluster that does not answer
/// is a failure.
pub async fn wait_for_init(client: &Client, directory: &Path) -> Result<()> {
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

/// Records the backup at the node that gave it. A failure is ignored: the age of the last backup in the
/// metrics shows it.
async fn record(client: &Client, address: &str, summary: &str, took: Duration) {
    let Ok(node) = client.at(vec![address.to_owned()]) else { return };
    let duration_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
    let job =
        v1::Job { kind: v1::JobKind::Backup.into(), passed: true, duration_ms, summary: summary.to_owned() };
    let request = v1::RecordJobRequest { job: Some(job), ..Default::default() };
    let recorded = node.call(|c| async { Client::cluster(c).record_job(request.clone()).await });
    let _ = timeout(RECORD_TIMEOUT, recorded).await;
}

fn print(format: Format, view: &View, line: String) -> Result<()> {
    Ok(format.one(view, |_| {
        let mut table = Table::default();
        table.row([line]);
        table
    })?)
}

/// Nodes that can give a backup.
struct Sources {
    /// The best first: those that have kept the log since the last backup, then followers.
    nodes: Vec<(String, BackupClient)>,
    /// Whether a quorum has confirmed for each that it had every acknowledged write.
    are_proven: bool,
    /// Ids of the clusters that theirs replaced. A node that joined later does not know them.
    replaced: Vec<String>,
}

struct Candidate {
    address: String,
    node: BackupClient,
    described: DescribeBackupResponse,
    is_proven: bool,
}

/// Returns the nodes to copy from, the best first. Asks the endpoints, and the other members if no endpoint
/// has a quorum. `next_index` is the index of the log entry after the last backup.
async fn sources(client: &Client, next_index: u64) -> Result<Sources, Failure> {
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
    Ok(Sources {
        nodes: found.into_iter().map(|candidate| (candidate.address, candidate.node)).collect(),
        are_proven,
        replaced,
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
    let mut failed = None;
    for ((address, node, described), (_, status)) in descriptions.into_iter().zip(statuses) {
        match described {
            Ok(described) if described.point.is_some() && !described.out_of_service => {
                let is_proven = status.is_ok_and(|status| status.proven_term.is_some());
                found.push(Candidate { address, node, described, is_proven });
            }
            // The node has no data, or is out of service.
            Ok(_) => {}
            Err(status) if status.code() == Code::Unimplemented => {
                let message = format!("the node at {address} runs 0.1.0, which has no backups");
                failed = Some(Failure::new(Exit::Refused, "REFUSED", message, "tenure upgrade status"));
            }
            Err(status) => failed = Some(Failure::unreachable(&address, &status)),
        }
    }

    let message = "no node at the endpoints belongs to a cluster";
    let none = || Failure::new(Exit::NoQuorum, "NO_QUORUM", message, "tenure status");
    if found.is_empty() { Err(failed.unwrap_or_else(none)) } else { Ok(found) }
}

/// The reason why a run did not finish.
enum Fault {
    /// Another node may be able to help.
    Node(Status),
    /// The restore point is written, but lacks a history file that a silent member may have.
    Incomplete(Status),
    Repository(backup::Error),
}

impl From<Status> for Fault {
    fn from(status: Status) -> Self {
        Self::Node(status)
    }
}

impl From<backup::Error> for Fault {
    fn from(error: backup::Error) -> Self {
        match error {
            // The node sent something else than it had offered.
            backup::Error::NotContiguous { .. } => Self::Node(Status::data_loss(error.to_string())),
            error => Self::Repository(error),
        }
    }
}

/// Copies what the directory lacks from one node. Returns the restore point before, and the new one. Fails
/// with [`Fault::Incomplete`] if the point was written without a history file that a silent member may have.
async fn back_up(
    client: &Client,
    repository: &Repository,
    mut node: BackupClient,
    sources: &Sources,
) -> Result<(Option<Point>, Point), Fault> {
    let described = opened(node.describe_backup(DescribeBackupRequest {})).await?;
    // A node that joined later does not know the replaced clusters, so the list joins those of all nodes that
    // answered.
    let offer = offer(
        DescribeBackupResponse { replaced: sources.replaced.clone(), ..described },
        sources.are_proven,
    )?;

    let cluster = offer.cluster_id;
    let index = offer.position.index;
    let members = client.at(offer.position.members.clone()).ok();
    let mut archive = repository.archive(offer)?;
    for damage in archive.damage() {
        warn(format_args!("{damage}; this run does not build on it, and earlier restore points can be lost"));
    }

    // A node that lags behind the last backup would give a restore point that goes back in time.
    let before = repository.points(cluster)?.pop();
    if before.as_ref().is_some_and(|before| before.index > index) {
        return Err(Status::unavailable("the node lacks entries that the last backup has").into());
    }

    if let Some((term, index)) = archive.wanted_snapshot() {
        let snapshot = Some(v1::SnapshotId { term, index });
        let mut pieces = opened(node.read_snapshot(v1::ReadSnapshotRequest { snapshot })).await?;
        let mut writer = archive.snapshot((term, index))?;
        while let Some(piece) = next(&mut pieces).await? {
            writer.write(&piece.bytes)?;
        }
        archive.finish_snapshot(writer)?;
    }
    if let Some((from, to)) = archive.wanted_log() {
        copy_log(&mut archive, &mut node, from, to).await?;
    }

    // History files have the same bytes on every node, so any member can supply one that this node lacks.
    let members = members
        .iter()
        .flat_map(Client::channels)
        .map(|(address, channel)| (address.clone(), backups(channel)));
    let mut holders: Vec<_> = sources.nodes.iter().cloned().chain(members).map(Ok).collect();
    let mut incomplete = Ok(());
    for number in archive.wanted_history()? {
        if copy_history(&archive, &mut holders, number).await? {
            continue;
        }
        match holders.iter().find_map(|holder| holder.as_ref().err()) {
            Some(silent) => {
                let message = format!("the backup is stored, but lacks history file {number}; {silent}");
                incomplete = Err(Fault::Incomplete(Reason::HistoryIncomplete.status(message)));
            }
            // No later backup can have it either.
            None => warn(format_args!(
                "no member has history file {number}: its closed orders and audit records are lost"
            )),
        }
    }

    // The restore point is written even if a history file is missing: its state can still be restored.
    let point = archive.finish()?;
    incomplete.map(|()| (before, point))
}

async fn copy_log(archive: &mut Archive, node: &mut BackupClient, from: u64, to: u64) -> Result<(), Fault> {
    let mut batches = opened(node.read_log(v1::ReadLogRequest { from, to })).await?;
    let mut writer = None;
    while let Some(batch) = next(&mut batches).await? {
        for v1::ArchivedEntry { term, index, payload } in batch.entries {
            let id = LogId { term, index };

            // The writer is created with the id of the first entry.
            if writer.is_none() {
                writer = Some(archive.log(id)?);
            }
            if let Some(writer) = &mut writer {
                writer.append(&Entry { id, payload })?;
            }
        }
    }

    let writer = writer
        .ok_or_else(|| Status::data_loss(format!("the node sent none of the log entries {from} to {to}")))?;
    Ok(archive.finish_log(writer)?)
}

/// Copies a history file from the first node that has it, and returns whether one has. A node that fails is
/// replaced by its error.
async fn copy_history(
    archive: &Archive,
    holders: &mut [Result<(String, BackupClient), String>],
    number: u64,
) -> Result<bool, backup::Error> {
    let read = async |mut node: BackupClient| {
        let mut pieces =
            opened(node.read_history(v1::ReadHistoryRequest { from: number, to: number })).await?;
        let mut file = Vec::new();
        while let Some(piece) = next(&mut pieces).await? {
            file.extend_from_slice(&piece.bytes);
        }
        Ok::<_, Status>(file)
    };

    for holder in holders {
        let Ok((address, node)) = &holder else { continue };
        match read(node.clone()).await.map(|file| archive.history(number, file.into())) {
            Ok(Err(damaged @ backup::Error::Damaged { .. })) => warn(format_args!("{address}: {damaged}")),
            Ok(stored) => return stored.map(|()| true),
            // The node lacks this file, but may have the next.
            Err(status) if reason_of(&status) == Some(Reason::HistoryIncomplete) => {}
            Err(status) => *holder = Err(format!("{address}: {}", status.message())),
        }
    }
    Ok(false)
}

fn backups(channel: &Channel) -> BackupClient {
    BackupClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// Returns the answer to a request, which may be a stream.
async fn opened<T>(answer: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    in_time(answer).await.map(Response::into_inner)
}

/// Returns the next message of a stream. Fails if none arrives within [`PIECE_TIMEOUT`].
async fn next<T>(messages: &mut Streaming<T>) -> Result<Option<T>, Status> {
    in_time(messages.message()).await
}

async fn in_time<T>(answer: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded(format!("no data within {PIECE_TIMEOUT:?}"));
    timeout(PIECE_TIMEOUT, answer).await.map_err(late)?
}

/// Converts the description of a node into the offer that the repository takes. Fails if a field is invalid.
fn offer(described: DescribeBackupResponse, is_proven: bool) -> Result<Offer, Status> {
    let wrong = |what: &str| Status::data_loss(format!("the node described itself without a valid {what}"));
    let header = described.header.unwrap_or_default();
    let point = described.point.ok_or_else(|| wrong("position"))?;
    let cluster = |id: &String| id.parse::<ClusterId>().map_err(|_| wrong("cluster id"));
    let digest: [u8; 16] = point.digest[..].try_into().map_err(|_| wrong("digest"))?;
    let epoch = u16::try_from(point.epoch).ok().and_then(Epoch::new);
    Ok(Offer {
        cluster_id: cluster(&header.cluster_id)?,
        replaced: described.replaced.iter().map(cluster).collect::<Result<_, _>>()?,
        position: Position {
            time: Timestamp(point.wall_ms),
            term: point.term,
            index: point.index,
            serial: point.serial,
            log_time_ns: point.log_time_ns,
            digest: u128::from_be_bytes(digest),
            epoch: epoch.ok_or_else(|| wrong("epoch"))?,
            level: point.level,
            history_files: point.history_files,
            members: described.members.into_iter().map(|member| member.api).collect(),
        },
        first_log_index: described.first_log_index,
        snapshot: described.snapshot.map(|snapshot| (snapshot.term, snapshot.index)),
        is_proven,
    })
}
