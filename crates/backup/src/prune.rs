//! Removes old restore points, and the files that no other one needs.
//!
//! The last restore point of each cluster stays, and the last one that has all its files. So does every file on which a run that
//! works at the same time can build. Points are removed first, and their files after that: if it is interrupted, the next call
//! goes on. Sealed history files stay as long as their cluster: they hold the closed orders and the audit, and every later state
//! names them.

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
    /// Removes what `keep` does not cover. With `is_dry`, removes nothing and returns the same.
    pub fn prune(&self, keep: Keep, is_dry: bool) -> Result<Pruned, Error> {
        let mut pruned = Pruned::default();
        for mut cluster in self.clusters()? {
            // Its owner may be wrong, or the share may fail for a moment. The files of such a point must stay.
            let errors = cluster.unreadable.iter().map(|(_, error)| error);
            errors.filter(|error| matches!(error, Error::Io(_))).cloned().try_for_each(Err)?;
            let sound = self.last_sound(&cluster.points).unwrap_or(usize::MAX);
            let kept = cluster.points.split_off(count_old(&cluster.points, keep, self.now).min(sound));
            let old = std::mem::replace(&mut cluster.points, kept);
            let directory = cluster.id.to_string();
            if !is_dry {
                let unreadable = cluster.unreadable.iter().map(|(name, _)| name.clone());
                let is_old = |name: &str| {
                    time_in_name(name).is_some_and(|time| self.now.since(time) > keep.younger_than)
                };
                let unreadable = unreadable.filter(|name| *name < cluster.points[0].name() && is_old(name));
                old.iter()
                    .map(Point::name)
                    .chain(unreadable)
                    .try_for_each(|name| self.remove(&directory, &name))?;
                self.disk.sync_dir(&directory).map_err(|error| self.io(&directory, error))?;
            }
            self.remove_files(&cluster, &old, is_dry, &mut pruned)?;
            pruned.points.extend(old);
        }
        Ok(pruned)
    }

    /// Removes the files of removed points, and those that an interrupted run has left long ago.
    fn remove_files(
        &self,
        cluster: &Cluster,
        old: &[Point],
        is_dry: bool,
        pruned: &mut Pruned,
    ) -> Result<(), Error> {
        let directory = cluster.id.to_string();
        let first = cluster.points.first().map_or(0, |point| point.index);
        let snapshots = old.iter().filter_map(|point| point.snapshot).map(|file| (file.name(), file.bytes));
        let logs = old.iter().flat_map(|point| &point.log).map(|file| (file.name(), file.bytes));
        let sizes: BTreeMap<String, u64> = snapshots.chain(logs).collect();
        for name in self.unused(cluster)? {
            // A run that works now has not written its restore point yet. Its files end after the first point that stays.
            let is_old = sizes.contains_key(&name) || last_index(&name).is_some_and(|last| last < first);
            if !is_old {
                continue;
            }
            pruned.files += 1;
            pruned.bytes += sizes.get(&name).copied().unwrap_or(0);
            if !is_dry {
                self.remove(&directory, &name)?;
            }
        }
        if is_dry { Ok(()) } else { self.remove_unfinished(&directory) }
    }
}

/// Returns how many of the first points are not covered.
fn count_old(points: &[Point], keep: Keep, now: Timestamp) -> usize {
    let removable = points.len().saturating_sub(keep.at_least.max(1));
    points[..removable].iter().take_while(|point| now.since(point.time) > keep.younger_than).count()
}

/// Returns the last log index in a snapshot or a log file, from its name.
fn last_index(name: &str) -> Option<u64> {
    let name = name.strip_suffix(".snap").or_else(|| name.strip_suffix(".log"))?;
    name.rsplit_once('-')?.1.parse().ok()
}
