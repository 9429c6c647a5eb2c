//! Verifies a repository: reads every byte of every file, replays the whole archived log, and compares
//! digests.
//!
//! `tenure backup verify` can run, for example, after each run on a machine that serves no clients. The first
//! fault ends it, and the error names the file. A run that was killed leaves files that no restore point
//! names. They are no fault, and are counted. Backups can be made and pruned during a verification.

use std::collections::{BTreeMap, BTreeSet};

use domain::State;

use crate::Error;
use crate::point::{ClusterId, Point, SnapshotFile};
use crate::replay::{Log, Replay};
use crate::repository::{Cluster, Repository};

/// Counts of a successful verification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    pub points: u64,
    /// Log entries that were applied.
    pub entries: u64,
    pub history_files: u64,
    /// Ranges of log entries that were never archived.
    pub gaps: u64,
    /// Files that no restore point names: an interrupted run leaves them.
    pub unused_files: u64,
}

impl Repository {
    /// Verifies all clusters. Fails in `clusters()` if there is no restore point.
    pub fn verify(&self) -> Result<Verified, Error> {
        // Files that are pruned during a pass look lost. Pruning removes the oldest restore point first, so
        // it shows there, and the pass is repeated.
        loop {
            let oldest = self.oldest_points()?;
            let verified = self.verify_once();
            if verified.is_ok() || self.oldest_points()? == oldest {
                return verified;
            }
        }
    }

    /// Returns the file name of the first restore point of each cluster.
    fn oldest_points(&self) -> Result<Vec<String>, Error> {
        let mut oldest = Vec::new();
        for id in self.cluster_ids()? {
            let listing = self.listing(id)?;
            oldest.extend(listing.points().next().cloned());
        }
        Ok(oldest)
    }

    fn verify_once(&self) -> Result<Verified, Error> {
        let mut verified = Verified::default();
        self.verify_origins()?;
        for cluster in self.clusters()? {
            self.verify_points(&cluster)?;
            let state = self.verify_log(&cluster, &mut verified)?;
            verified.history_files += state.history().sealed_count();
            // The iterator verifies that each file continues the hash chain of the file before it.
            for file in self.history(cluster.id, &state) {
                file?;
            }
            verified.unused_files += self.unused(cluster.id, &cluster.points)?.len() as u64;
        }
        Ok(verified)
    }

    /// Checks that all JSON files can be read, and that every cluster from which another was restored is
    /// listed.
    fn verify_origins(&self) -> Result<(), Error> {
        if let Some(error) = self.unreadable()?.into_iter().next() {
            return Err(error);
        }

        let origins = self.origins()?;
        for file in &origins {
            if let Ok(origin) = &file.content
                && let Some(from) = origin.restored_from
                && origins.iter().all(|other| other.cluster_id != from)
            {
                return Err(Error::Missing { file: self.disk.locate(&format!("clusters/000-{from}.json")) });
            }
        }
        Ok(())
    }

    /// Checks that no restore point is missing between the first and the last.
    fn verify_points(&self, cluster: &Cluster) -> Result<(), Error> {
        let names: Vec<String> = cluster.points.iter().map(Point::name).collect();

        // Each point names the one before it, and `latest.json` names the last.
        let previous = cluster.points.iter().skip(1).filter_map(|point| point.previous.clone());
        for name in previous.chain(self.latest(cluster.id)?) {
            // Names sort by position. A point before the first one was pruned, and one after the last was
            // added since they were read.
            if names.binary_search(&name).is_err_and(|place| 0 < place && place < names.len()) {
                return Err(Error::Missing { file: self.disk.locate(&format!("{}/{name}", cluster.id)) });
            }
        }
        Ok(())
    }

    /// Replays the whole log, compares the state with every snapshot and restore point, and returns the last
    /// state.
    fn verify_log(&self, cluster: &Cluster, verified: &mut Verified) -> Result<State, Error> {
        let mut log = Log::of(self, cluster.id);
        for point in &cluster.points {
            log.add(point);
        }

        // The replay does not read every byte: it skips overlaps, and entries before its first snapshot.
        for file in log.files() {
            self.log(cluster.id, file)?.verify()?;
        }

        // Each snapshot is verified once, when the replay begins with it or passes its index.
        let mut unverified_snapshots: BTreeMap<u64, SnapshotFile> =
            cluster.points.iter().filter_map(|point| point.snapshot.map(|file| (file.index, file))).collect();

        let mut previous: Option<Replay> = None;
        for point in &cluster.points {
            verified.points += 1;
            verified.gaps += u64::from(point.gap.is_some());

            // The replay cannot cross a gap, so it begins again with the snapshot after it.
            let mut replay = match previous.take() {
                Some(replay) if point.gap.is_none() => replay,
                _ => Replay::begin(self, point)?,
            };
            // A snapshot at this index was loaded by `begin`, or compared during the previous point.
            unverified_snapshots.remove(&replay.last.index);

            for entry in log.entries(replay.last.index.wrapping_add(1), point.index) {
                let entry = entry?;
                replay.apply(&entry).map_err(|error| log.damaged(entry.id.index, &error.to_string()))?;
                verified.entries += 1;
                if let Some(snapshot) = unverified_snapshots.remove(&entry.id.index) {
                    self.compare_snapshot(cluster.id, &snapshot, &replay)?;
                }
            }

            replay.compare(self, point)?;
            previous = Some(replay);
        }
        Ok(previous.map(|replay| replay.state).unwrap_or_default())
    }

    /// Reads a snapshot and compares it with the state to which the log leads.
    fn compare_snapshot(&self, id: ClusterId, file: &SnapshotFile, reached: &Replay) -> Result<(), Error> {
        let snapshot = Replay::read(self, id, file)?;
        let recorded = snapshot.state.digest().0;
        let computed = reached.state.digest().0;
        if recorded == computed {
            return Ok(());
        }

        let file = self.disk.locate(&format!("{id}/{}", file.name()));
        Err(Error::OtherDigest { file, serial: reached.state.serial().0, recorded, computed })
    }

    /// Returns the names of the files of a cluster that none of these restore points needs.
    pub(crate) fn unused(&self, id: ClusterId, points: &[Point]) -> Result<Vec<String>, Error> {
        let needed: BTreeSet<String> = points.iter().flat_map(Point::files).map(|(name, _)| name).collect();

        // History files never count as unused: the next run needs those that a killed run has left.
        let names = self.list(&id.to_string())?;
        let is_data =
            |name: &String| name.ends_with(".snap") || name.ends_with(".log") || name.ends_with(".tmp");
        Ok(names.into_iter().filter(|name| is_data(name) && !needed.contains(name)).collect())
    }
}
