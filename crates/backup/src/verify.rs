//! Verifies a repository: reads every byte of every file, replays the whole archived log, and compares digests.
//!
//! `tenure backup verify` can run, for example, after each run on a machine that serves no clients. The first fault ends it, and
//! the error names the file. A run that was killed leaves files that no restore point names. They are no fault, and are counted.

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
    /// Verifies all clusters. Fails if there is no restore point.
    pub fn verify(&self) -> Result<Verified, Error> {
        let mut verified = Verified::default();
        self.verify_origins()?;
        for cluster in self.clusters()? {
            self.verify_points(&cluster)?;
            let state = self.verify_log(&cluster, &mut verified)?;
            verified.history_files += state.sealed_count();
            self.history(cluster.id, &state).try_for_each(|file| file.map(drop))?;
            verified.unused_files += self.unused(&cluster)?.len() as u64;
        }
        Ok(verified)
    }

    /// Checks that all JSON files can be read, and that every cluster from which another was restored is listed.
    fn verify_origins(&self) -> Result<(), Error> {
        self.unreadable()?.into_iter().try_for_each(Err)?;
        let origins = self.origins()?;
        let mut sources = origins.iter().filter_map(|file| file.content.as_ref().ok()?.restored_from);
        match sources.find(|from| origins.iter().all(|other| other.cluster_id != *from)) {
            Some(from) => {
                Err(Error::Missing { file: self.disk.locate(&format!("clusters/000-{from}.json")) })
            }
            None => Ok(()),
        }
    }

    /// Checks that no restore point is missing between the first and the last.
    fn verify_points(&self, cluster: &Cluster) -> Result<(), Error> {
        let names: Vec<String> = cluster.points.iter().map(Point::name).collect();
        let previous = cluster.points.iter().skip(1).filter_map(|point| point.previous.clone());
        for name in previous.chain(self.latest(cluster.id)?) {
            // Older ones than the first were pruned.
            if name > names[0] && !names.contains(&name) {
                return Err(Error::Missing { file: self.disk.locate(&format!("{}/{name}", cluster.id)) });
            }
        }
        Ok(())
    }

    /// Replays the whole log, and returns the last state.
    fn verify_log(&self, cluster: &Cluster, verified: &mut Verified) -> Result<State, Error> {
        let mut log = Log::of(self, cluster.id);
        cluster.points.iter().for_each(|point| log.add(point));
        // Also the parts of files that overlap, which the replay skips.
        for file in log.files() {
            self.log(cluster.id, file)?.verify()?;
        }
        let mut snapshots: BTreeMap<u64, SnapshotFile> =
            cluster.points.iter().filter_map(|point| point.snapshot.map(|file| (file.index, file))).collect();
        let mut replay: Option<Replay> = None;
        for point in &cluster.points {
            verified.points += 1;
            verified.gaps += u64::from(point.gap.is_some());
            let mut reached = match replay.take() {
                Some(reached) if point.gap.is_none() => reached,
                _ => Replay::begin(self, point)?,
            };
            snapshots.remove(&reached.last.index);
            for entry in log.entries(reached.last.index.wrapping_add(1), point.index) {
                let entry = entry?;
                let applied = reached.apply(&entry, |_, _| false);
                applied.map_err(|error| log.damaged(entry.id.index, &error.to_string()))?;
                verified.entries += 1;
                if let Some(snapshot) = snapshots.remove(&entry.id.index) {
                    self.compare_snapshot(cluster.id, &snapshot, &reached)?;
                }
            }
            reached.compare(self, point)?;
            replay = Some(reached);
        }
        Ok(replay.map(|replay| replay.state).unwrap_or_default())
    }

    /// Reads a snapshot and compares it with the state to which the log leads.
    fn compare_snapshot(&self, id: ClusterId, file: &SnapshotFile, reached: &Replay) -> Result<(), Error> {
        let snapshot = Replay::read(self, id, file)?;
        let (recorded, computed) = (snapshot.state.digest().0, reached.state.digest().0);
        if recorded == computed {
            return Ok(());
        }
        let file = self.disk.locate(&format!("{id}/{}", file.name()));
        Err(Error::OtherDigest { file, serial: reached.state.serial().0, recorded, computed })
    }

    /// Returns the names of the files that no restore point of the cluster needs.
    pub(crate) fn unused(&self, cluster: &Cluster) -> Result<Vec<String>, Error> {
        let mut needed: BTreeSet<String> = BTreeSet::new();
        for point in &cluster.points {
            needed.insert(point.name());
            needed.extend(point.snapshot.map(|file| file.name()));
            needed.extend(point.log.iter().map(|file| file.name()));
        }
        let names = self.list(&cluster.id.to_string())?;
        // The history files of a run that was killed are those of the next one.
        let is_data =
            |name: &String| name.ends_with(".snap") || name.ends_with(".log") || name.ends_with(".tmp");
        Ok(names.into_iter().filter(|name| is_data(name) && !needed.contains(name)).collect())
    }
}
