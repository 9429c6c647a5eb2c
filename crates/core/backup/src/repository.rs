//! The directory of a repository: the clusters in it and their restore points.
//!
//! All other files of this crate read and write through it. A file gets its final name only when it is
//! complete and durable, so a run that is killed at any point leaves nothing but a temporary file, which a
//! later run removes. A JSON file that cannot be read is skipped, and reported as damage.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use store::{BlockFile, Disk, LogId, OpenMode};

use crate::limits::UNFINISHED_MS_MAX;
use crate::point::{ClusterId, LogFile, Point, SnapshotFile, Timestamp, is_point_name};
use crate::{Error, document};

pub(crate) const CLUSTERS: &str = "clusters";
const LATEST: &str = "latest.json";
const TEMPORARY: &str = ".tmp";

/// Directory with the backups of a cluster and its successors.
#[derive(Clone)]
pub struct Repository {
    pub(crate) disk: Arc<dyn Disk>,
    /// Distinguishes the temporary files of this run from those of others.
    pub(crate) run: u64,
    pub(crate) now: Timestamp,
}

/// A cluster in the repository, with its restore points in the order of the log.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub id: ClusterId,
    pub points: Vec<Point>,
    /// File names of the restore points that cannot be read, each with the cause.
    pub(crate) unreadable: Vec<(String, Error)>,
}

/// Names in the directory of a cluster at one moment. There is one for each history file ever written, so a
/// command lists them seldom.
pub(crate) struct Listing {
    id: ClusterId,
    /// Sorted, and so the restore points are in the order of the log.
    pub(crate) names: Vec<String>,
    /// The last restore point, if `latest.json` names it and its file is gone.
    lost: Option<String>,
}

impl Listing {
    /// Returns the file names of the restore points, in the order of the log.
    pub(crate) fn points(&self) -> impl DoubleEndedIterator<Item = &String> {
        self.names.iter().filter(|name| is_point_name(name)).chain(&self.lost)
    }
}

/// Record that a cluster exists, and which token epoch its restore began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) cluster_id: ClusterId,
    pub(crate) time: Timestamp,
    /// 0 for a cluster that was not restored from this repository.
    pub(crate) epoch: u16,
    /// The cluster whose backup was restored, and the last serial of the restored point.
    pub(crate) restored_from: Option<ClusterId>,
    pub(crate) restored_serial: Option<u64>,
    /// Serials of the restored cluster are greater than this.
    pub(crate) serials_above: Option<u64>,
}

/// The file of an [`Origin`]. Its name has the id and the epoch, also if it is damaged.
pub(crate) struct OriginFile {
    pub(crate) cluster_id: ClusterId,
    pub(crate) epoch: u16,
    pub(crate) content: Result<Origin, Error>,
}

/// Name of the last restore point.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Latest {
    pub(crate) point: String,
}

impl Repository {
    /// `run` is a random number. Creates nothing.
    pub fn new(disk: Arc<dyn Disk>, now: Timestamp, run: u64) -> Self {
        Self { disk, run, now }
    }

    /// Returns the directory, for messages.
    pub fn directory(&self) -> String {
        self.disk.locate("").trim_end_matches('/').to_owned()
    }

    /// Returns every cluster that has a restore point, the latest last. Fails if there is none.
    pub fn clusters(&self) -> Result<Vec<Cluster>, Error> {
        self.with_points(self.all_clusters()?)
    }

    /// Returns those of the clusters that have a restore point, the latest last. Fails if there is none.
    pub(crate) fn with_points(&self, all: Vec<Cluster>) -> Result<Vec<Cluster>, Error> {
        let (mut clusters, without_points): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|cluster| !cluster.points.is_empty());
        if !clusters.is_empty() {
            clusters.sort_by_key(|cluster| cluster.points.last().map(|point| point.time));
            return Ok(clusters);
        }

        // A repository whose points are all damaged must not be reported as empty.
        match without_points.into_iter().flat_map(|cluster| cluster.unreadable).next() {
            Some((_, error)) => Err(error),
            None => Err(Error::Empty { directory: self.directory() }),
        }
    }

    /// Returns all clusters, with backups or without.
    pub(crate) fn all_clusters(&self) -> Result<Vec<Cluster>, Error> {
        self.cluster_ids()?.into_iter().map(|id| self.cluster(id)).collect()
    }

    /// Returns all clusters, each with only its last readable restore point and the unreadable ones after it.
    pub(crate) fn cluster_ends(&self) -> Result<Vec<Cluster>, Error> {
        self.cluster_ids()?.into_iter().map(|id| self.last_points(&self.listing(id)?, 1)).collect()
    }

    /// Returns the ids of all clusters: those that have a record, or a directory.
    pub(crate) fn cluster_ids(&self) -> Result<Vec<ClusterId>, Error> {
        let directories = self.listed("", self.disk.list_directories())?;
        let mut ids: BTreeSet<ClusterId> = directories.iter().filter_map(|name| name.parse().ok()).collect();
        ids.extend(self.origins()?.into_iter().map(|file| file.cluster_id));
        Ok(ids.into_iter().collect())
    }

    /// Returns the records of all clusters, including those that cannot be read.
    pub(crate) fn origins(&self) -> Result<Vec<OriginFile>, Error> {
        let mut files = Vec::new();
        for name in self.list(CLUSTERS)? {
            let Some((epoch, cluster_id)) = parse_origin_name(&name) else { continue };
            files.push(OriginFile { cluster_id, epoch, content: self.skippable(CLUSTERS, &name)? });
        }
        Ok(files)
    }

    /// Returns the restore points of a cluster that can be read, in the order of the log.
    pub fn points(&self, id: ClusterId) -> Result<Vec<Point>, Error> {
        Ok(self.cluster(id)?.points)
    }

    /// Reads all restore points of a cluster, and notes those that are damaged or known to be missing.
    fn cluster(&self, id: ClusterId) -> Result<Cluster, Error> {
        self.last_points(&self.listing(id)?, usize::MAX)
    }

    /// Lists the directory of a cluster.
    pub(crate) fn listing(&self, id: ClusterId) -> Result<Listing, Error> {
        // Read before the listing: a point that another run adds in between would otherwise seem to be
        // missing.
        let latest = self.latest(id).ok().flatten();
        let names = self.list(&id.to_string())?;

        let last_listed = names.iter().rfind(|name| is_point_name(name));
        let lost = latest.filter(|latest| Some(latest) > last_listed);
        Ok(Listing { id, names, lost })
    }

    /// Reads the restore points of a cluster from the last one back, until `count` of them were readable.
    pub(crate) fn last_points(&self, listing: &Listing, count: usize) -> Result<Cluster, Error> {
        let directory = listing.id.to_string();
        let mut cluster = Cluster { id: listing.id, points: Vec::new(), unreadable: Vec::new() };
        for name in listing.points().rev() {
            if cluster.points.len() == count {
                break;
            }
            match self.skippable(&directory, name)? {
                Ok(point) => cluster.points.push(point),
                // It was pruned after the listing.
                Err(Error::Missing { .. }) if listing.lost.as_ref() != Some(name) => {}
                Err(error) => cluster.unreadable.push((name.clone(), error)),
            }
        }

        cluster.points.reverse();
        cluster.unreadable.reverse();
        Ok(cluster)
    }

    /// Adds the record of a cluster, unless a sound one exists.
    pub(crate) fn add_cluster(&self, id: ClusterId) -> Result<(), Error> {
        if self.origins()?.iter().any(|file| file.cluster_id == id && file.content.is_ok()) {
            return Ok(());
        }
        self.add_origin(&Origin {
            cluster_id: id,
            time: self.now,
            epoch: 0,
            restored_from: None,
            restored_serial: None,
            serials_above: None,
        })
    }

    pub(crate) fn add_origin(&self, origin: &Origin) -> Result<(), Error> {
        let name = format!("{:03}-{}.json", origin.epoch, origin.cluster_id);
        self.disk.open_dir(CLUSTERS).map_err(|error| self.io(CLUSTERS, error))?;
        self.write(CLUSTERS, &name, document::encode(origin).as_bytes())
    }

    pub(crate) fn write_latest(&self, point: &Point) -> Result<(), Error> {
        let latest = Latest { point: point.name() };
        self.write(&point.cluster_id.to_string(), LATEST, document::encode(&latest).as_bytes())
    }

    /// Returns the name of the last restore point, as its run has recorded it.
    pub(crate) fn latest(&self, id: ClusterId) -> Result<Option<String>, Error> {
        match self.document::<Latest>(&id.to_string(), LATEST) {
            Err(Error::Missing { .. }) => Ok(None),
            read => read.map(|latest| Some(latest.point)),
        }
    }
}

// Files.
impl Repository {
    /// Opens a snapshot and verifies that it is the one of the restore point.
    pub(crate) fn snapshot(&self, id: ClusterId, file: &SnapshotFile) -> Result<BlockFile, Error> {
        self.blocks(
            &format!("{id}/{}", file.name()),
            LogId { term: file.term, index: file.index },
            file.checksum,
        )
    }

    pub(crate) fn log(&self, id: ClusterId, file: &LogFile) -> Result<BlockFile, Error> {
        self.blocks(
            &format!("{id}/{}", file.name()),
            LogId { term: file.term, index: file.first },
            file.checksum,
        )
    }

    /// Opens a block file, and fails unless it has the checksum that the restore point records.
    fn blocks(&self, path: &str, id: LogId, checksum: u32) -> Result<BlockFile, Error> {
        let file = BlockFile::open(&*self.disk, path, id)?;

        if file.checksum() != checksum {
            let why = "it is not the file that the restore point names".to_owned();
            return Err(Error::Damaged { file: self.disk.locate(path), why });
        }
        Ok(file)
    }

    pub(crate) fn document<T: DeserializeOwned>(&self, directory: &str, name: &str) -> Result<T, Error> {
        let path = format!("{directory}/{name}");
        document::decode(&self.disk.locate(&path), &self.read(&path)?)
    }

    /// Reads a document that the caller can skip if it is damaged or missing: that is the inner error.
    ///
    /// A newer format is the outer error. Such a file is sound, so it must not be skipped.
    fn skippable<T: DeserializeOwned>(&self, directory: &str, name: &str) -> Result<Result<T, Error>, Error> {
        match self.document(directory, name) {
            Err(error @ Error::NewerFormat { .. }) => Err(error),
            read => Ok(read),
        }
    }

    pub(crate) fn read(&self, path: &str) -> Result<Bytes, Error> {
        let read = || store::disk::read_all(&*self.disk.open(path, OpenMode::Existing)?);
        read().map(Bytes::from).map_err(|error| self.io(path, error))
    }

    /// Writes a file atomically and durably.
    pub(crate) fn write(&self, directory: &str, name: &str, bytes: &[u8]) -> Result<(), Error> {
        let temporary = self.temporary(directory, name);
        let write = || {
            let file = self.disk.open(&temporary, OpenMode::Truncate)?;
            file.write_at(bytes, 0)?;
            file.sync()
        };
        write().map_err(|error| {
            let _ = self.disk.remove(&temporary);
            self.io(&temporary, error)
        })?;
        self.publish(directory, &temporary, name)
    }

    /// Returns the path of a file of this run that is not complete yet.
    pub(crate) fn temporary(&self, directory: &str, name: &str) -> String {
        format!("{directory}/{name}.{}-{:016x}{TEMPORARY}", self.now.0, self.run)
    }

    /// Gives a complete and durable file its final name.
    pub(crate) fn publish(&self, directory: &str, temporary: &str, name: &str) -> Result<(), Error> {
        Ok(store::disk::publish(&*self.disk, directory, temporary, &format!("{directory}/{name}"))?)
    }

    /// Returns the names of the files in a directory; none if it does not exist.
    pub(crate) fn list(&self, directory: &str) -> Result<Vec<String>, Error> {
        self.listed(directory, self.disk.list(directory))
    }

    fn listed(&self, directory: &str, names: io::Result<Vec<String>>) -> Result<Vec<String>, Error> {
        match names {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.map_err(|error| self.io(directory, error)),
        }
    }

    pub(crate) fn remove(&self, directory: &str, name: &str) -> Result<(), Error> {
        let path = format!("{directory}/{name}");
        match self.disk.remove(&path) {
            // Another machine prunes at the same time.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(|error| self.io(&path, error)),
        }
    }

    /// Removes those of `names` that are temporary files of runs which were killed long ago. Younger ones can
    /// belong to a run that is still working.
    pub(crate) fn remove_unfinished(&self, directory: &str, names: &[String]) -> Result<(), Error> {
        for name in names {
            let Some(began_ms) = time_in_temporary_name(name) else { continue };
            // A run with a wrong clock can have left a time in the far future.
            if self.now.0.abs_diff(began_ms) > UNFINISHED_MS_MAX.unsigned_abs() {
                self.remove(directory, name)?;
            }
        }
        Ok(())
    }

    pub(crate) fn io(&self, path: &str, error: io::Error) -> Error {
        let located = self.disk.locate(path);
        match error.kind() {
            io::ErrorKind::NotFound => Error::Missing { file: located },
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::NoSpace { what: located },
            _ => Error::Io(format!("{located}: {error}")),
        }
    }
}

/// Parses the name of a cluster's record, `<epoch>-<cluster id>.json`.
fn parse_origin_name(name: &str) -> Option<(u16, ClusterId)> {
    let (epoch, id) = name.strip_suffix(".json")?.split_once('-')?;
    Some((epoch.parse().ok()?, id.parse().ok()?))
}

/// Returns the time in the name of a temporary file, `<final name>.<time>-<run>.tmp`.
fn time_in_temporary_name(name: &str) -> Option<i64> {
    let (_, time_and_run) = name.strip_suffix(TEMPORARY)?.rsplit_once('.')?;
    let (time, _) = time_and_run.split_once('-')?;
    time.parse().ok()
}
