//! `tenure backup run`: copies what a directory lacks from a node.
//!
//! It asks all endpoints and prefers a follower, so that the leader is not disturbed. If a node cannot give something, or the
//! connection breaks, the next node is asked; what is stored already is not fetched again. If the process is killed, the backups
//! of earlier runs stay as they are.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use backup::{Archive, ClusterId, Offer, Point, Position, Timestamp};
use domain::Epoch;
use futures_util::future::join_all;
use serde::Serialize;
use store::{Entry, LogId};
use tenure_client::{Channel, Client};
use tokio::time::timeout;
use tonic::{Code, Response, Status, Streaming};
use wire::v1::backup_service_client::BackupServiceClient;
use wire::v1::{self, DescribeBackupRequest, DescribeBackupResponse};

use super::{PointView, failure, repository, size};
use crate::failure::{Exit, Failure};
use crate::output::{Format, Table};

/// A node that does not describe itself within this time is asked last.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that sends nothing for this long is given up.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// Largest message: a batch of log entries. A single entry has at most 4 MiB.
const MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Entries by which a follower may be behind the last node and still be preferred to the leader.
const LAG_MAX: u64 = 1000;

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
    if let Some(limit) = if_older_than
        && let Some(last) = last_point(directory)?
    {
        let age = Timestamp(node::world::wall_ms()).since(last.time);
        if age < limit {
            let view = View { done: false, point: PointView::new(&last, None) };
            return print(format, &view, format!("nothing to do: the last backup is of {}", last.time));
        }
    }
    let mut failed = Failure::usage("no endpoints: set --endpoints".into());
    let next = last_point(directory)?.map_or(0, |last| last.index + 1);
    let Nodes { nodes, replaced } = nodes(client, next).await?;
    for (address, mut node) in nodes {
        match back_up(directory, &mut node, &replaced).await {
            Ok((before, point)) => {
                if let Some(gap) = point.gap {
                    eprintln!(
                        "warning: log entries {} to {} were deleted before a run archived them; states between serial {} and {} cannot \
                         be restored. Run backups more often, or raise log.retain.",
                        gap.first,
                        gap.last,
                        before.as_ref().map_or(0, |before| before.serial),
                        point.serial
                    );
                }
                let line = format!(
                    "backed up to serial {} of {} ({})",
                    point.serial,
                    point.time,
                    size(point.bytes())
                );
                return print(
                    format,
                    &View { done: true, point: PointView::new(&point, before.as_ref()) },
                    line,
                );
            }
            Err(Fault::Repository(error)) => return Err(failure(error).into()),
            Err(Fault::Node(status)) => {
                eprintln!("warning: {address}: {}", status.message());
                failed = Failure::from_status(status);
            }
        }
    }
    Err(failed.into())
}

fn print(format: Format, view: &View, line: String) -> Result<()> {
    Ok(format.one(view, |_| {
        let mut table = Table::default();
        table.row([line]);
        table
    })?)
}

/// Returns the last restore point, or none for a new directory.
fn last_point(directory: &Path) -> Result<Option<Point>, Failure> {
    match repository(directory).clusters() {
        Ok(clusters) => Ok(clusters.into_iter().next_back().and_then(|mut cluster| cluster.points.pop())),
        Err(backup::Error::Empty { .. }) => Ok(None),
        Err(error) => Err(failure(error)),
    }
}

/// Nodes that can give a backup.
struct Nodes {
    /// The best first: those that have kept the log since the last backup, then followers that have kept up, then the others.
    nodes: Vec<(String, BackupClient)>,
    /// Ids of the clusters that theirs replaced. A node that joined later does not know them.
    replaced: Vec<String>,
}

/// Asks all nodes. `next` is the index of the log entry after the last backup.
async fn nodes(client: &Client, next: u64) -> Result<Nodes, Failure> {
    let describe = async |(address, channel): &(String, Channel)| {
        let mut node = BackupClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let described = timeout(DESCRIBE_TIMEOUT, node.describe_backup(DescribeBackupRequest {})).await;
        let described = described.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")));
        (address.clone(), node, described.map(Response::into_inner))
    };
    let (mut found, mut failed) = (Vec::new(), None);
    for (address, node, described) in join_all(client.channels().map(describe)).await {
        match described {
            Ok(described) if described.point.is_some() && !described.out_of_service => {
                found.push((address, node, described));
            }
            Ok(_) => {}
            Err(status) if status.code() == Code::Unimplemented => {
                let message = format!("the node at {address} runs 0.1.0, which has no backups");
                failed = Some(Failure::new(Exit::Refused, "REFUSED", message, "tenure upgrade status"));
            }
            Err(status) => failed = Some(Failure::unreachable(&address, &status)),
        }
    }
    if found.is_empty() {
        let message = "no node at the endpoints belongs to a cluster";
        return Err(
            failed.unwrap_or_else(|| Failure::new(Exit::NoQuorum, "NO_QUORUM", message, "tenure status"))
        );
    }
    let index = |described: &DescribeBackupResponse| described.point.as_ref().map_or(0, |point| point.index);
    let last = found.iter().map(|(_, _, described)| index(described)).max().unwrap_or(0);
    found.sort_by_key(|(_, _, described)| {
        (described.first_log_index > next, index(described) + LAG_MAX < last, described.leads)
    });
    let replaced = found.iter().flat_map(|(_, _, described)| described.replaced.clone()).collect();
    Ok(Nodes { nodes: found.into_iter().map(|(address, node, _)| (address, node)).collect(), replaced })
}

/// The reason why a run did not finish.
enum Fault {
    /// Another node may be able to help.
    Node(Status),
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

/// Copies what the directory lacks from one node. Returns the restore point before, and the new one.
async fn back_up(
    directory: &Path,
    node: &mut BackupClient,
    replaced: &[String],
) -> Result<(Option<Point>, Point), Fault> {
    let described = opened(node.describe_backup(DescribeBackupRequest {})).await?;
    let offer = offer(DescribeBackupResponse { replaced: replaced.to_vec(), ..described })?;
    let repository = repository(directory);
    let (cluster, index) = (offer.cluster_id, offer.position.index);
    let mut archive = repository.archive(offer)?;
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
        copy_log(&mut archive, node, from, to).await?;
    }
    if let Some((from, to)) = archive.wanted_history()? {
        copy_history(&archive, node, from, to).await?;
    }
    Ok((before, archive.finish()?))
}

async fn copy_log(archive: &mut Archive, node: &mut BackupClient, from: u64, to: u64) -> Result<(), Fault> {
    let mut batches = opened(node.read_log(v1::ReadLogRequest { from, to })).await?;
    let mut writer = None;
    while let Some(batch) = next(&mut batches).await? {
        for v1::ArchivedEntry { term, index, payload } in batch.entries {
            let id = LogId { term, index };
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

async fn copy_history(archive: &Archive, node: &mut BackupClient, from: u64, to: u64) -> Result<(), Fault> {
    let mut pieces = opened(node.read_history(v1::ReadHistoryRequest { from, to })).await?;
    let (mut number, mut file) = (from, Vec::new());
    while let Some(piece) = next(&mut pieces).await? {
        if piece.number != number {
            archive.history(number, std::mem::take(&mut file).into())?;
            number = piece.number;
        }
        file.extend_from_slice(&piece.bytes);
    }
    if number != to {
        return Err(Status::data_loss(format!(
            "the node sent no history file after {number}, and there are {to}"
        ))
        .into());
    }
    Ok(archive.history(number, file.into())?)
}

/// Returns the answer to a request, which may be a stream.
async fn opened<T>(answer: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    in_time(answer).await.map(Response::into_inner)
}

async fn next<T>(messages: &mut Streaming<T>) -> Result<Option<T>, Status> {
    in_time(messages.message()).await
}

async fn in_time<T>(answer: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded(format!("no data within {PIECE_TIMEOUT:?}"));
    timeout(PIECE_TIMEOUT, answer).await.map_err(late)?
}

/// Reads the description of a node.
fn offer(described: DescribeBackupResponse) -> Result<Offer, Status> {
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
    })
}
