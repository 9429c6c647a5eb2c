//! `tenure backup`: copies of a cluster in a directory, and a new cluster from them.
//!
//! The crate `backup` has the repository on disk; `run` fetches the data from one of the `sources`, and
//! `restore` sends it to new nodes. `list`, `verify`, `prune` and `check` need no node, and `space` forecasts
//! when the disk fills. A fault in the repository names the file, and the exit code is 1.

mod check;
mod restore;
mod run;
mod sources;
mod space;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use backup::{Cluster, Error, Gap, Keep, Point, Pruned, Repository, Timestamp, Verified};
use clap::Subcommand;
use clap::builder::{PathBufValueParser, RangedU64ValueParser, TypedValueParser};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash, warn};
use node::host;
use serde::Serialize;
use store::RealDisk;
use tenure_client::Client;

pub(super) use self::check::check;
pub use self::restore::{Restore, rehearse};

/// Restore points of each cluster that pruning keeps by default. A run or a drill that works at the same time
/// uses one of the last, so it keeps its files.
const POINTS_KEPT_MIN: usize = 10;

#[derive(Subcommand, Debug)]
pub enum BackupCommand {
    /// Back up the cluster to a directory. Incremental: copies only the changes since the last run.
    Run {
        #[command(flatten)]
        directory: Directory,
        /// Do nothing if the last backup is younger than this. For timers on several machines with one
        /// directory.
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
        if_older_than: Option<Duration>,
        /// While the directory has no backup, wait until the cluster runs and is initialised.
        #[arg(long)]
        wait_for_init: bool,
        /// Warn if the directory is empty although the cluster has a backup, because its disk may not be
        /// mounted. Later runs warn too, until it is mounted or you remove the file that the warning names.
        #[arg(long)]
        warn_if_empty: bool,
        /// Also prune: keep the restore points of the last so many days that have a backup, and at least 10.
        /// Default: remove nothing.
        #[arg(long, value_name = "NUMBER", env = "TENURE_BACKUP_KEEP_DAYS", value_parser = days())]
        keep_days: Option<usize>,
    },
    /// List the restore points. Any sequence number (serial) and any time between two of them can be
    /// restored, too.
    List {
        #[command(flatten)]
        directory: Directory,
    },
    /// Read every byte, replay the log, and compare the state with that of the cluster.
    Verify {
        #[command(flatten)]
        directory: Directory,
    },
    /// Remove old restore points. A point stays if any of the flags keeps it.
    Prune {
        #[command(flatten)]
        directory: Directory,
        /// Retention period: keep the restore points younger than this, such as 30d.
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
        #[arg(required_unless_present = "keep_days")]
        keep_for: Option<Duration>,
        /// Keep the restore points of the last so many days that have a backup. Unlike --keep-for, this
        /// removes nothing because backups have stopped or a clock has jumped.
        #[arg(long, value_name = "NUMBER", value_parser = days())]
        keep_days: Option<usize>,
        /// Keep at least this many restore points of each cluster.
        #[arg(long, value_name = "NUMBER", default_value_t = POINTS_KEPT_MIN)]
        keep: usize,
        /// Show what would be removed, and remove nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Create a new cluster from a backup. The nodes at the endpoints must have empty data directories.
    Restore(Restore),
}

#[derive(clap::Args, Debug, Clone)]
pub struct Directory {
    /// Directory of the backups of one cluster.
    #[arg(value_name = "DIR", env = "TENURE_BACKUP_DIR")]
    #[arg(value_parser = PathBufValueParser::new().try_map(local_path))]
    pub dir: PathBuf,
}

/// Refuses a URL or `HOST:PATH`. It would become a local directory, which its author takes for a copy on
/// another site.
fn local_path(path: PathBuf) -> Result<PathBuf, &'static str> {
    // As for scp, a colon before the first slash names a host.
    let first = path.iter().next().unwrap_or_default();
    if first.as_encoded_bytes().contains(&b':') {
        return Err(
            "backups need a directory of this machine; mount the other site, or begin a local name with ./",
        );
    }
    Ok(path)
}

/// Returns the parser of `--keep-days`. It refuses 0, which could be taken for "no limit".
fn days() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..)
}

pub async fn run(client: &Client, command: BackupCommand, format: Format) -> Result<()> {
    match command {
        BackupCommand::Run { directory, if_older_than, wait_for_init, warn_if_empty, keep_days } => {
            if wait_for_init {
                sources::wait_for_init(client, &directory.dir).await?;
            }
            run::run(client, &directory.dir, if_older_than, warn_if_empty, keep_days, format).await
        }
        BackupCommand::List { directory } => list(&directory.dir, format),
        BackupCommand::Verify { directory } => verify(&directory.dir, format),
        BackupCommand::Prune { directory, keep_for, keep_days, keep, dry_run } => {
            let keep = Keep { younger_than: keep_for, days: keep_days, at_least: keep };
            prune(&directory.dir, keep, dry_run, format)
        }
        BackupCommand::Restore(restore) => restore::run(client, restore, format).await,
    }
}

/// Returns the repository in a directory, which need not exist.
pub fn repository(directory: &Path) -> Repository {
    Repository::new(Arc::new(RealDisk::shared(directory)), Timestamp(host::wall_ms()), rand::random())
}

/// A restore point as `list` and `run` show it.
#[derive(Serialize)]
struct PointView {
    cluster_id: String,
    time: String,
    serial: u64,
    index: u64,
    /// Every serial from this one to `serial` can be restored. Null: only `serial` itself.
    since_serial: Option<u64>,
    /// Size of the snapshot and the log from which this point is restored.
    bytes: u64,
    /// Log entries before this point that were never archived.
    gap: Option<Gap>,
    /// False if no quorum confirmed that it has every write that was acknowledged before its run.
    proven: bool,
    /// A file that its restore needs is damaged or missing.
    damage: Option<String>,
}

impl PointView {
    fn new(point: &Point, before: Option<&Point>) -> Self {
        Self {
            cluster_id: point.cluster_id.to_string(),
            time: point.time.to_string(),
            serial: point.serial,
            index: point.index,
            // The states since the point before can be restored only if no log entry between them is missing.
            since_serial: before.filter(|_| point.gap.is_none()).map(|before| before.serial),
            bytes: point.bytes(),
            gap: point.gap,
            proven: !point.unproven,
            damage: None,
        }
    }
}

fn list(directory: &Path, format: Format) -> Result<()> {
    let repository = repository(directory);
    let clusters = repository.clusters().map_err(failure)?;
    repository.unreadable().map_err(failure)?.into_iter().for_each(warn);

    let mut points: Vec<PointView> = Vec::new();
    for cluster in &clusters {
        points.extend(point_views(&repository, cluster));
    }
    Ok(format.many(&points, |points| {
        let mut table =
            Table::with_head(&["time", "since_serial", "serial", "index", "size", "log", "cluster_id"]);
        for point in points {
            let log = match (&point.damage, point.gap) {
                (Some(damage), _) => damage.clone(),
                (None, Some(gap)) => format!("gap: {} to {}", gap.first, gap.last),
                (None, None) => if point.proven { "whole" } else { "not proven" }.into(),
            };
            table.row([
                point.time.clone(),
                or_dash(point.since_serial),
                point.serial.to_string(),
                point.index.to_string(),
                size(point.bytes),
                log,
                point.cluster_id.clone(),
            ]);
        }
        table
    })?)
}

/// Returns the restore points of one cluster, each with the damage that would prevent its restore.
fn point_views(repository: &Repository, cluster: &Cluster) -> Vec<PointView> {
    let mut views = Vec::new();
    let mut before = None;
    for (point, fault) in cluster.points.iter().zip(repository.faults(&cluster.points)) {
        let damage = fault.map(|fault| fault.to_string());
        views.push(PointView { damage, ..PointView::new(point, before) });
        before = Some(point);
    }
    views
}

fn verify(directory: &Path, format: Format) -> Result<()> {
    #[derive(Serialize)]
    struct View {
        points: u64,
        entries: u64,
        history_files: u64,
        gaps: u64,
        unused_files: u64,
    }

    let verified = repository(directory).verify().map_err(failure)?;
    let Verified { points, entries, history_files, gaps, unused_files } = verified;
    Ok(format.one(&View { points, entries, history_files, gaps, unused_files }, |_| {
        let mut table = Table::default();
        table.row([format!(
            "sound: {}, {entries} log entries replayed, {history_files} history files",
            restore_points(points)
        )]);
        if gaps > 0 {
            table.row([format!("{gaps} gaps in the log: see `tenure backup list`")]);
        }
        if unused_files > 0 {
            table.row([format!("{unused_files} files of interrupted runs, which nothing needs")]);
        }
        table
    })?)
}

fn prune(directory: &Path, keep: Keep, is_dry: bool, format: Format) -> Result<()> {
    let pruned = repository(directory).prune(keep, is_dry).map_err(failure)?;
    Ok(format.one(&PrunedView::new(&pruned, is_dry), |view| {
        let mut table = Table::default();
        table.row([view.line()]);
        table
    })?)
}

/// The result of pruning, as `prune` and `run` show it.
#[derive(Serialize)]
struct PrunedView {
    /// The times of the restore points.
    removed: Vec<String>,
    files: u64,
    bytes: u64,
    dry_run: bool,
}

impl PrunedView {
    fn new(pruned: &Pruned, dry_run: bool) -> Self {
        let removed = pruned.points.iter().map(|point| point.time.to_string()).collect();
        Self { removed, files: pruned.files, bytes: pruned.bytes, dry_run }
    }

    fn line(&self) -> String {
        let verb = if self.dry_run { "would remove" } else { "removed" };
        let points = restore_points(self.removed.len() as u64);
        format!("{verb} {points} and {} files ({})", self.files, size(self.bytes))
    }
}

fn restore_points(count: u64) -> String {
    if count == 1 { "1 restore point".to_owned() } else { format!("{count} restore points") }
}

/// Returns a size with a binary unit: `12.3 MiB`.
pub fn size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut size = bytes as f64;
    let mut unit = 0;
    while size >= 1024.0 && unit + 1 < units.len() {
        size /= 1024.0;
        unit += 1;
    }
    if unit == 0 { format!("{bytes} B") } else { format!("{size:.1} {}", units[unit]) }
}

/// Returns the exit code, the reason code and the next command for an error of a repository.
pub fn failure(error: Error) -> Failure {
    let (exit, reason, next) = match &error {
        // A run reads only some history files, but notices each missing one.
        Error::Damaged { file, .. } if file.ends_with(".hist") => (
            Exit::Error,
            "BACKUP_DAMAGED",
            "move that file out of the directory; tenure backup run DIR then fetches it again",
        ),
        Error::Damaged { .. } | Error::Missing { .. } | Error::OtherDigest { .. } => (
            Exit::Error,
            "BACKUP_DAMAGED",
            "restore another point (tenure backup list), or use a copy of the directory; tenure backup run makes a sound one",
        ),
        Error::LastDamaged { .. } => {
            (Exit::Error, "BACKUP_DAMAGED", "pass that serial as --to-serial, or use a copy of the directory")
        }
        Error::NewerFormat { .. } => (Exit::Error, "BACKUP_DAMAGED", "install the version that wrote it"),
        Error::Empty { .. } => {
            (Exit::NotFound, "NO_BACKUP", "check the directory; tenure backup run DIR makes a backup")
        }
        Error::OtherCluster { .. } => (Exit::Conflict, "OTHER_CLUSTER", "tenure backup run OTHER_DIR"),
        Error::OutOfRange { .. } | Error::InGap { .. } => {
            (Exit::NotFound, "NOT_IN_BACKUP", "tenure backup list DIR")
        }
        Error::NoEpochLeft => {
            (Exit::Refused, "REFUSED", "initialise a cluster at new exchange accounts: tenure init")
        }
        Error::NoSpace { .. } => (
            Exit::Refused,
            "DISK_LOW",
            "enlarge the disk, or keep less: tenure backup prune DIR --keep-days 7",
        ),
        Error::NotContiguous { .. } | Error::Io(_) => (Exit::Error, "ERROR", "run the command again"),
    };
    Failure::new(exit, reason, error.to_string(), next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_site_is_no_directory() {
        for remote in ["sftp://host/locks", "s3://bucket", "ann@host:backups", "host:/srv"] {
            assert!(local_path(remote.into()).is_err(), "{remote}");
        }
        for local in ["backups", "/srv/10:00", "./host:backups", "daily/10:00"] {
            assert_eq!(local_path(local.into()), Ok(local.into()));
        }
    }

    #[test]
    fn size_has_a_binary_unit() {
        assert_eq!([0, 1023, 1024, 1_572_864].map(size), ["0 B", "1023 B", "1.0 KiB", "1.5 MiB"]);
    }
}
