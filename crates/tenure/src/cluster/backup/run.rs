//! `tenure backup run`: copies what a directory lacks from a node, and prunes the directory.
//!
//! If a node cannot give something, or the connection breaks, the next node is asked; what is stored already
//! is not fetched again. If the process is killed, the backups of earlier runs stay as they are. With a
//! quorum the result is recorded in the cluster, a failure too.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use api::{Reason, reason_of};
use backup::{Archive, ClusterId, Keep, Offer, Point, Position, Pruned, Repository, Timestamp};
use cli_common::failure::Failure;
use cli_common::output::{Format, Table, warn};
use domain::Epoch;
use domain::limits::JOB_SUMMARY_BYTES_MAX;
use serde::Serialize;
use store::{Entry, LogId};
use tenure_client::Client;
use tokio::time::timeout;
use tonic::{Response, Status, Streaming};
use wire::v1::{self, DescribeBackupRequest, DescribeBackupResponse};

use super::sources::{BackupClient, Sources, backups, sources};
use super::{POINTS_KEPT_MIN, PointView, PrunedView, failure, repository, size, space};

/// A node that sends nothing for this long is given up.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout of the record of a backup in the cluster. The backup is complete without it.
const RECORD_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Serialize)]
struct View {
    /// False if a recent backup exists, and nothing was done.
    done: bool,
    #[serde(flatten)]
    point: PointView,
    /// Null unless this run has pruned.
    pruned: Option<PrunedView>,
}

/// A new restore point, and the one before it.
struct Copied {
    before: Option<Point>,
    point: Point,
}

pub async fn run(
    client: &Client,
    directory: &Path,
    if_older_than: Option<Duration>,
    warn_if_empty: bool,
    keep_days: Option<usize>,
    format: Format,
) -> Result<()> {
    let repository = repository(directory);
    if let Some(last) = if_older_than.and_then(|limit| recent_backup(&repository, limit)) {
        let view = View { done: false, point: PointView::new(&last, None), pruned: None };
        return print(format, &view, format!("nothing to do: the last backup is of {}", last.time));
    }

    let started = Instant::now();
    let next_index = repository.last_readable_point().map_or(0, |point| point.index + 1);
    let sources = sources(client, next_index).await?;
    let mut copied = copy(client, &repository, &sources, warn_if_empty).await;

    // A backup counts even if pruning fails.
    let mut warnings = Vec::new();
    let pruned = prune_if_due(&repository, keep_days, &copied).unwrap_or_else(|error| {
        warnings.push(format!("old restore points were not pruned: {error}"));
        None
    });

    // Only a full disk is pruned after a failure. There may be room now.
    if copied.is_err() && pruned.as_ref().is_some_and(|pruned| *pruned != Pruned::default()) {
        copied = copy(client, &repository, &sources, warn_if_empty).await;
    }

    let Copied { before, point } = match copied {
        Ok(copied) => copied,
        Err(fault) => {
            if matches!(fault, Fault::Repository(backup::Error::NoSpace { .. })) {
                warnings.push(space::full_warning(&repository));
            }
            warnings.iter().for_each(warn);

            let failure = Failure::from(fault);
            let failed = job(false, &failure.message, &warnings, started.elapsed());
            record(client, &sources, keep_warning(failed, &sources.last_run)).await;
            return Err(failure.into());
        }
    };

    warnings.extend(repository.earlier_backup_warning());
    space::sample(&repository);
    warnings.extend(space::warning(&repository, repository.bytes_needed(&point)));
    warnings.iter().for_each(warn);

    let line = format!("backed up to serial {} of {} ({})", point.serial, point.time, size(point.bytes()));
    record(client, &sources, job(true, &line, &warnings, started.elapsed())).await;

    let pruned = pruned.map(|pruned| PrunedView::new(&pruned, false));
    print(format, &View { done: true, point: PointView::new(&point, before.as_ref()), pruned }, line)
}

/// Returns the last backup if it makes a run unnecessary: it is younger than `limit`, is proven, and has all
/// its files.
fn recent_backup(repository: &Repository, limit: Duration) -> Option<Point> {
    let last = repository.last_point().ok()?;
    let is_complete = !last.unproven && repository.history_files_missing(&last).ok()? == 0;

    // A backup that a wrong clock has dated far ahead must not suspend the backups until then.
    let distance = Duration::from_millis(node::host::wall_ms().abs_diff(last.time.0));
    (is_complete && distance < limit).then_some(last)
}

/// Copies from the first node that can give a backup.
async fn copy(
    client: &Client,
    repository: &Repository,
    sources: &Sources,
    warn_if_empty: bool,
) -> Result<Copied, Fault> {
    // The mark comes first, so that a killed run cannot leave a restore point without it.
    if warn_if_empty && let Some(passed_ms) = sources.last_run.passed_unix_ms {
        repository.mark_if_empty(Timestamp(passed_ms))?;
    }

    let mut last_fault = Status::unavailable("no node can give a backup");
    for (address, node) in &sources.nodes {
        match copy_from(client, repository, node.clone(), sources).await {
            Ok(copied) => {
                warn_of_missing_writes(address, copied.before.as_ref(), &copied.point);
                return Ok(copied);
            }
            // Only the fault of a node is a reason to try the next one.
            Err(Fault::Node(status)) => {
                warn(format_args!("{address}: {}", status.message()));
                last_fault = status;
            }
            Err(fault) => return Err(fault),
        }
    }
    Err(Fault::Node(last_fault))
}

/// Prunes if the new restore point has begun one day too many, or if the disk is full. So a directory whose
/// backups fail for another cause loses nothing, and most runs read no old point.
fn prune_if_due(
    repository: &Repository,
    keep_days: Option<usize>,
    copied: &Result<Copied, Fault>,
) -> Result<Option<Pruned>, backup::Error> {
    let Some(days) = keep_days else { return Ok(None) };
    let days = match copied {
        Ok(copied) if repository.days_with_points(copied.point.cluster_id)? > days => days,
        Err(Fault::Repository(backup::Error::NoSpace { .. })) => {
            // The disk is fullest at the first run of a day. That day counts although its point has found no
            // room, or no run could ever remove the oldest one.
            let Ok(last) = repository.last_readable_point() else { return Ok(None) };
            let begins_day = last.time.day() < Timestamp(node::host::wall_ms()).day();
            if begins_day { days - 1 } else { days }
        }
        _ => return Ok(None),
    };

    let keep = Keep { younger_than: None, days: Some(days), at_least: POINTS_KEPT_MIN };
    repository.prune(keep, false).map(Some)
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

/// Returns the record of a run. Its summary has the result, and then the warnings as far as they fit.
fn job(passed: bool, result: &str, warnings: &[String], took: Duration) -> v1::Job {
    let mut summary = result.to_owned();
    for warning in warnings {
        summary += &format!("; {warning}");
    }
    let mut warning = warnings.join("; ");
    for text in [&mut summary, &mut warning] {
        text.truncate(text.floor_char_boundary(JOB_SUMMARY_BYTES_MAX));
    }

    let duration_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
    v1::Job { kind: v1::JobKind::Backup.into(), passed, duration_ms, summary, warning }
}

/// Gives a failed run without a warning that of the run before. Only a success shows that a risk is gone.
fn keep_warning(mut failed: v1::Job, last_run: &v1::LastJob) -> v1::Job {
    if failed.warning.is_empty()
        && let Some(last) = &last_run.job
    {
        failed.warning.clone_from(&last.warning);
    }
    failed
}

/// Records a run in the cluster. A failure of that is ignored: the age of the last recorded backup shows it.
async fn record(client: &Client, sources: &Sources, job: v1::Job) {
    if !sources.are_proven {
        return;
    }

    // The endpoints may be cut off, but the sources have a quorum.
    let addresses = sources.nodes.iter().map(|(address, _)| address.clone());
    let Ok(nodes) = client.at(addresses.collect()) else { return };
    let request = v1::RecordJobRequest { job: Some(job), ..Default::default() };
    let recorded = nodes.call(|c| async { Client::cluster(c).record_job(request.clone()).await });
    let _ = timeout(RECORD_TIMEOUT, recorded).await;
}

fn print(format: Format, view: &View, line: String) -> Result<()> {
    Ok(format.one(view, |view| {
        let mut table = Table::default();
        table.row([line]);
        if let Some(pruned) = view.pruned.as_ref().filter(|pruned| !pruned.removed.is_empty()) {
            table.row([pruned.line()]);
        }
        table
    })?)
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

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Node(status) | Fault::Incomplete(status) => Self::from_status(status),
            Fault::Repository(error) => failure(error),
        }
    }
}

/// Copies what the directory lacks from one node. Fails with [`Fault::Incomplete`] if the restore point was
/// written without a history file that a silent member may have.
async fn copy_from(
    client: &Client,
    repository: &Repository,
    mut node: BackupClient,
    sources: &Sources,
) -> Result<Copied, Fault> {
    let described = opened(node.describe_backup(DescribeBackupRequest {})).await?;
    // A node that joined later does not know the replaced clusters, so the list joins those of all nodes that
    // answered.
    let offer = offer(
        DescribeBackupResponse { replaced: sources.replaced.clone(), ..described },
        sources.are_proven,
    )?;

    let index = offer.position.index;
    let members = client.at(offer.position.members.clone()).ok();
    let mut archive = repository.archive(offer)?;
    for damage in archive.damage() {
        warn(format_args!("{damage}; this run does not build on it, and earlier restore points can be lost"));
    }

    // A node that lags behind the last backup would give a restore point that goes back in time.
    let before = archive.previous().cloned();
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
    for number in archive.wanted_history() {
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
    incomplete.map(|()| Copied { before, point })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_run_keeps_last_warning() {
        let warned = job(true, "done", &["the disk fills".into()], Duration::ZERO);
        let last_run = v1::LastJob { job: Some(warned), ..Default::default() };
        let warning =
            |own: &[String]| keep_warning(job(false, "failed", own, Duration::ZERO), &last_run).warning;
        assert_eq!(warning(&[]), "the disk fills");
        assert_eq!(warning(&["the disk is full".to_owned()]), "the disk is full");
    }

    #[test]
    fn summary_is_cut_to_its_limit() {
        let summary = |result: &str| job(false, result, &["äh".to_owned()], Duration::ZERO).summary;
        assert_eq!(summary("full"), "full; äh");
        assert_eq!(job(true, "done", &["a".into(), "b".into()], Duration::ZERO).warning, "a; b");

        // The limit falls into the two bytes of the letter.
        let long = "x".repeat(JOB_SUMMARY_BYTES_MAX - 3);
        assert_eq!(summary(&long), format!("{long}; "));
    }
}
