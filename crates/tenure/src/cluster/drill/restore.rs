//! `tenure drill restore`: restores the last backup into throw-away nodes, checks the restored cluster, and
//! measures recovery time and data loss.
//!
//! It only reads the directory of the backups. The live cluster gets the drill's lease and its record, and
//! nothing else.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use backup::{Error, Point, Replayed, Repository, Target, Timestamp};
use cli_common::audit::audit_reason;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use node::config::Size;
use node::host;
use serde::Serialize;
use tenure_client::Client;
use tokio::sync::oneshot;
use tokio::time::timeout;
use wire::v1;

use super::limits::{BACKUP_AHEAD_MAX, RESTORE_OVERTIME_MAX};
use super::live::{Drill, Kind};
use super::restored;
use super::scratch::Scratch;
use super::steps::{Steps, failed, failure_of, millis, spoken};
use crate::cluster::backup::{Directory, failure, rehearse, repository};
use crate::command::check_result::Level;

#[derive(clap::Args, Debug)]
pub struct Restore {
    #[command(flatten)]
    directory: Directory,
    /// Objective: the longest time from reading the backup until the restored cluster grants a lease.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "15m")]
    max_recovery_time: Duration,
    /// Objective: the greatest age of the last backup.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "2h")]
    max_data_loss: Duration,
    /// Keep the data of the throw-away nodes below this directory. Default: $TMPDIR, or /tmp.
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
    /// Refuse the drill if it would leave less space than this on that disk.
    #[arg(long, value_name = "SIZE", default_value = "1GiB")]
    keep_free: Size,
    /// Reason for the drill, kept in the audit history.
    #[arg(long, default_value = "restore drill")]
    reason: String,
}

/// A figure is null if the drill failed before it was known.
#[derive(Default, Serialize)]
struct Figures {
    /// The position and the time of the backup.
    serial: Option<u64>,
    time: Option<String>,
    data_loss_ms: Option<u64>,
    max_data_loss_ms: u64,
    recovery_time_ms: Option<u64>,
    max_recovery_time_ms: u64,
}

/// A restore drill that was not refused.
struct Rehearsal<'a> {
    restore: &'a Restore,
    steps: &'a mut Steps,
    figures: &'a mut Figures,
    reason: v1::Reason,
    /// The newest fencing token of the live cluster that the drill knows: that of its own lease.
    live_token: u64,
}

pub async fn run(client: &Client, restore: Restore, format: Format) -> Result<()> {
    let reason = audit_reason(restore.reason.clone());
    let mut drill = Drill::begin(client, Kind::Restore, reason, format).await?;

    // A failure up to the end of `prepare` refuses the drill, and is not recorded as its result.
    let repository = repository(&restore.directory.dir);
    let prepared = prepare(&restore, &repository, drill.cluster.cluster_id.clone().unwrap_or_default());
    let (mut scratch, point) = match drill.lock.guard(prepared).await {
        Ok(prepared) => prepared,
        Err(failure) => return drill.refuse(failure).await,
    };

    let mut figures = Figures {
        max_data_loss_ms: millis(restore.max_data_loss),
        max_recovery_time_ms: millis(restore.max_recovery_time),
        ..Figures::default()
    };
    let Drill { reason, lock, steps, .. } = &mut drill;
    let reason = reason.clone();
    let live_token = lock.token();
    let rehearsal = Rehearsal { restore: &restore, steps, figures: &mut figures, reason, live_token };

    // The drill goes on beyond the objective, so that it can report by how much that was missed.
    let limit = restore.max_recovery_time.saturating_add(RESTORE_OVERTIME_MAX);
    let work = async {
        let late = |_| failed(format!("given up after {}", spoken(limit)), "check the disks and the memory");
        timeout(limit, rehearsal.run(repository, point, &mut scratch)).await.map_err(late)
    };
    let ended = lock.guard(work).await;
    steps.require("restore", ended);
    drop(scratch);

    let spoken_ms = |ms: Option<u64>| spoken(Duration::from_millis(ms.unwrap_or(0)));
    let recovery = spoken_ms(figures.recovery_time_ms);
    let loss = spoken_ms(figures.data_loss_ms);
    drill.finish(figures, format!("recovery time {recovery}, data loss {loss}")).await
}

/// Refuses a wrong directory and a disk that is too small. A damaged backup is no refusal but the drill's
/// result: the inner error.
async fn prepare(
    restore: &Restore,
    repository: &Repository,
    cluster_id: String,
) -> Result<(Scratch, Result<Point, Error>), Failure> {
    if restore.directory.dir.is_file() {
        return Err(Failure::usage(format!(
            "{} is a file; pass the directory of the backups",
            repository.directory()
        )));
    }
    let source = repository.clone();
    let (point, bytes) = in_background(move || {
        let point = source.last_point();
        let bytes =
            point.as_ref().map_or(0, |point| point.bytes().saturating_add(source.history_bytes(point)));
        (point, bytes)
    })
    .await?;

    match &point {
        Err(empty @ Error::Empty { .. }) => return Err(failure(empty.clone())),
        Ok(point) if point.cluster_id.to_string() != cluster_id => {
            let message = format!(
                "the last backup in {} is of cluster {}, and the endpoints are cluster {cluster_id}",
                repository.directory(),
                point.cluster_id
            );
            let next = "check DIR and --endpoints; after a restore, run `tenure backup run` first";
            return Err(Failure::new(Exit::Conflict, "OTHER_CLUSTER", message, next));
        }
        _ => {}
    }

    let parent = restore.work_dir.clone().unwrap_or_else(std::env::temp_dir);
    let scratch = Scratch::create(&parent, &restore.directory.dir)?;
    scratch.require_space(bytes, restore.keep_free.0)?;
    Ok((scratch, point))
}

/// Returns the failure of a backup that cannot be restored. The advice for a real restore names flags that a
/// drill lacks.
fn unusable(error: Error) -> Failure {
    let Failure { message, next, .. } = failure(error.clone());
    let next = match error {
        // A run reads the files of the last restore point, and builds only on the sound ones.
        Error::Damaged { .. } | Error::Missing { .. } | Error::LastDamaged { .. } => {
            "tenure backup run DIR makes a sound restore point; then run the drill again"
        }
        // Each file is sound in itself, so a run would build on them.
        Error::OtherDigest { .. } => "keep this directory, and back up into a new one",
        _ => next.as_str(),
    };
    failed(message, next)
}

impl Rehearsal<'_> {
    /// Runs the steps. Ends early at a failure on which the others depend.
    async fn run(
        mut self,
        repository: Repository,
        point: Result<Point, Error>,
        scratch: &mut Scratch,
    ) -> Option<()> {
        let started = Instant::now();
        // Taken before the replay, whose duration is no data loss.
        let now = Timestamp(host::wall_ms());
        // `require` records an error as a failed step, and returns `None`.
        let point = self.steps.require("backup", point.map_err(unusable))?;
        let source = repository.clone();
        let replayed = in_background(move || source.replay(Target::Latest).map_err(unusable)).await;
        let replayed = self.steps.require("backup", replayed.flatten())?;
        self.judge_backup(&point, &replayed, now);

        self.steps.require("nodes", scratch.start().await.map_err(failure_of))?;
        let ports = scratch.ports.clone();
        let sockets = scratch.sockets.clone();

        // If a node dies, the drill fails at once with that cause, instead of waiting for a timeout.
        let exit = tokio::select! {
            exit = scratch.exit() => exit,
            done = self.restore(repository, replayed, [&ports, &sockets], started) => return done,
        };
        self.steps.require("nodes", Err(exit))
    }

    /// Restores the state to the throw-away nodes, and checks the cluster that they form. `ports` reaches
    /// them by TCP, and `sockets` by their admin sockets, which need no login after the restore.
    async fn restore(
        &mut self,
        repository: Repository,
        replayed: Replayed,
        [ports, sockets]: [&Client; 2],
        started: Instant,
    ) -> Option<()> {
        let history_files = replayed.state.history().sealed_count();
        let restored = rehearse(ports, repository, replayed, self.reason.clone()).await;
        let missing = self.steps.require("restore", restored)?.history_files_missing;
        let token = self.steps.require("restore", restored::first_token(sockets).await)?;
        self.judge_recovery(started.elapsed());

        self.steps.judge("fencing", restored::fencing(sockets, token, self.live_token).await);
        self.steps.judge("digest", restored::digest(sockets).await);
        self.steps.judge("history", restored::history(sockets, history_files, missing).await);
        Some(())
    }

    fn judge_backup(&mut self, point: &Point, replayed: &Replayed, now: Timestamp) {
        let serial = replayed.state.serial().0;
        let time = replayed.time;
        self.figures.serial = Some(serial);
        self.figures.time = Some(time.to_string());
        let message = format!("serial {serial} of {time} has the digest that the cluster had");
        self.steps.judge("backup", Ok(message));
        if point.unproven {
            let message = "it was made without a quorum, and can lack writes";
            self.steps.add("backup", Level::Warning, message, "tenure backup run DIR");
        }

        let judged = data_loss(time, now).and_then(|loss| {
            self.figures.data_loss_ms = Some(millis(loss));
            meets(loss, self.restore.max_data_loss, "check that backups run: tenure backup list DIR")
        });
        self.steps.judge("data loss", judged);
    }

    fn judge_recovery(&mut self, took: Duration) {
        self.figures.recovery_time_ms = Some(millis(took));
        let next = "check the speed of the disks and of the share";
        self.steps.judge("recovery time", meets(took, self.restore.max_recovery_time, next));
    }
}

/// Returns the time whose writes would be lost if all nodes failed now.
fn data_loss(backup: Timestamp, now: Timestamp) -> Result<Duration, Failure> {
    // With clocks that far apart, a stale backup could look fresh.
    let ahead = backup.since(now);
    if ahead > BACKUP_AHEAD_MAX {
        let message = format!("unknown: the backup is {} ahead of this machine's clock", spoken(ahead));
        return Err(failed(message, "check the time service (NTP) of this machine and of the nodes"));
    }
    Ok(now.since(backup))
}

fn meets(measured: Duration, objective: Duration, next: &str) -> Result<String, Failure> {
    if measured > objective {
        return Err(failed(
            format!("{} exceeds the objective of {}", spoken(measured), spoken(objective)),
            next,
        ));
    }
    Ok(format!("{} (objective {})", spoken(measured), spoken(objective)))
}

/// Runs `work` on a thread for which the process does not wait at its end: a read of a network share can
/// hang.
async fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Failure> {
    let (tx, rx) = oneshot::channel();
    std::thread::Builder::new()
        .spawn(move || drop(tx.send(work())))
        .map_err(|error| failure_of(error.into()))?;
    rx.await.map_err(|error| failure_of(error.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_from_future_has_unknown_loss() {
        let loss =
            |ahead_ms: i64| data_loss(Timestamp(1_000_000 + ahead_ms), Timestamp(1_000_000)).ok().map(millis);
        assert_eq!([-5, 60_000, 60_001].map(loss), [Some(5), Some(0), None]);
    }

    #[test]
    fn objective_holds_at_its_value() {
        let holds = |ms| meets(Duration::from_millis(ms), Duration::from_secs(1), "").is_ok();
        assert_eq!([1000, 1001].map(holds), [true, false]);
    }
}
