//! Removes old restore points, and the files that no other one needs.
//!
//! The last restore point of each cluster stays, and the last one that has all its files. So does every file
//! on which a run that works at the same time can build. Points are removed first, and their files after
//! that: if it is interrupted, the next call goes on. Sealed history files stay as long as their cluster:
//! they hold the closed orders and the audit, and every later state names them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Error;
use crate::damage::time_in_name;
use crate::point::{Point, Timestamp};
use crate::repository::{Cluster, Repository};

/// Restore points to keep.
#[derive(Clone, Copy, Debug)]
pub struct Keep {
    /// Those that are younger than this.
    pub younger_than: Duration,
    /// At least this many of each cluster, the latest.
    pub at_least: usize,
}

/// Restore points and files that were removed, or would be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    pub points: Vec<Point>,
    pub files: u64,
    pub bytes: u64,
}

impl Repository {
    /// Removes the restore points that `keep` does not cover, and their files. With `is_dry`, only reports
    /// them.
    pub fn prune(&self, keep: Keep, is_dry: bool) -> Result<Pruned, Error> {
        let mut pruned = Pruned::default();
        for mut cluster in self.clusters()? {
            // After an I/O error a point may still be sound: its owner may be wrong, or the network share may
            // have failed for a moment. Its files are unknown and must stay, so pruning stops.
            for (_, error) in &cluster.unreadable {
                if matches!(error, Error::Io(_)) {
                    return Err(error.clone());
                }
            }

            // The last point that has all its files stays whatever its age, and so do all points after it. If
            // no point has them all, `keep` alone decides.
            let last_sound = self.last_sound(&cluster.points).unwrap_or(usize::MAX);
            let old_count = count_old(&cluster.points, keep, self.now).min(last_sound);
            let old: Vec<Point> = cluster.points.drain(..old_count).collect();

            // Points go before their files, so that an interruption leaves no point without its files.
            if !is_dry {
                self.remove_points(&cluster, &old, keep)?;
            }
            self.remove_files(&cluster, &old, is_dry, &mut pruned)?;
            pruned.points.extend(old);
        }
        Ok(pruned)
    }

    /// Durably removes the `old` points, and old unreadable ones before the first that `cluster` keeps.
    fn remove_points(&self, cluster: &Cluster, old: &[Point], keep: Keep) -> Result<(), Error> {
        let directory = cluster.id.to_string();
        for point in old {
            self.remove(&directory, &point.name())?;
        }

        // Only the name of an unreadable point is known. It has the time, and it sorts by position.
        for (name, _) in &cluster.unreadable {
            let is_before_kept = *name < cluster.points[0].name();
            let is_old = time_in_name(name).is_some_and(|time| self.now.since(time) > keep.younger_than);
            if is_before_kept && is_old {
                self.remove(&directory, name)?;
            }
        }

        self.disk.sync_dir(&directory).map_err(|error| self.io(&directory, error))
    }

    /// Removes the files of removed points, and those that an interrupted run has left long ago. `cluster`
    /// has only the points that stay, and `old` the removed ones.
    fn remove_files(
        &self,
        cluster: &Cluster,
        old: &[Point],
        is_dry: bool,
        pruned: &mut Pruned,
    ) -> Result<(), Error> {
        let directory = cluster.id.to_string();
        let first_kept_index = cluster.points.first().map_or(0, |point| point.index);

        let snapshots = old.iter().filter_map(|point| point.snapshot).map(|file| (file.name(), file.bytes));
        let logs = old.iter().flat_map(|point| &point.log).map(|file| (file.name(), file.bytes));
        let old_file_sizes: BTreeMap<String, u64> = snapshots.chain(logs).collect();

        for name in self.unused(cluster)? {
            // The files of a concurrent run are unused too, until it writes its restore point. They end after
            // the first point that stays.
            let is_old = old_file_sizes.contains_key(&name)
                || last_index(&name).is_some_and(|last| last < first_kept_index);
            if !is_old {
                continue;
            }

            pruned.files += 1;
            pruned.bytes += old_file_sizes.get(&name).copied().unwrap_or(0);
            if !is_dry {
                self.remove(&directory, &name)?;
            }
        }

        if is_dry { Ok(()) } else { self.remove_unfinished(&directory) }
    }
}

/// Returns how many of the oldest points `keep` allows to remove. The last point is never one of them.
fn count_old(points: &[Point], keep: Keep, now: Timestamp) -> usize {
    let removable = points.len().saturating_sub(keep.at_least.max(1));
    points[..removable].iter().take_while(|point| now.since(point.time) > keep.younger_than).count()
}

/// Returns the last log index in a snapshot or a log file, from its name.
fn last_index(name: &str) -> Option<u64> {
    let name = name.strip_suffix(".snap").or_else(|| name.strip_suffix(".log"))?;
    name.rsplit_once('-')?.1.parse().ok()
}
