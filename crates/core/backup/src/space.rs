//! The free space of the repository's disk, and samples of it from which the caller forecasts when it fills.
//!
//! The samples stay with the backups, so that every machine which uses the directory sees them. No restore
//! needs them, so their loss is no damage.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::point::{Point, time_in_name};
use crate::repository::Repository;
use crate::{Error, document};

/// Has the files about the disk, which belong to no cluster.
pub(crate) const DIRECTORY: &str = "disk";
const FILE: &str = "free.json";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Serialize, Deserialize)]
struct Stored<T> {
    samples: T,
}

impl Repository {
    /// Returns the space that is left on the disk.
    pub fn free_bytes(&self) -> Result<u64, Error> {
        self.disk.space().map(|space| space.available).map_err(|error| self.io("", error))
    }

    /// Returns the free space that the runs after `last` need until they prune again: as much as those of the
    /// last day have added, and room for a full copy.
    pub fn bytes_needed(&self, last: &Point) -> u64 {
        self.bytes_of_day(last).unwrap_or(0).saturating_add(last.bytes())
    }

    /// Returns the size of the files that were added in the 24 hours up to `last`.
    fn bytes_of_day(&self, last: &Point) -> Result<u64, Error> {
        let listing = self.listing(last.cluster_id)?;
        let times = listing.points().rev().filter_map(|name| time_in_name(name));
        let count = times.take_while(|time| last.time.since(*time) < DAY).count();

        // One more point is read, whose files were there before that day.
        let points = self.last_points(&listing, count + 1)?.points;
        let Some((before, of_day)) = points.split_first() else { return Ok(0) };

        let mut added: BTreeMap<String, u64> = of_day.iter().flat_map(Point::files).collect();
        for (name, _) in before.files() {
            added.remove(&name);
        }
        Ok(added.into_values().fold(0, u64::saturating_add))
    }

    /// Returns the stored samples; none if their file is missing or cannot be read.
    pub fn space_samples<S: DeserializeOwned>(&self) -> Vec<S> {
        self.document::<Stored<Vec<S>>>(DIRECTORY, FILE).map(|stored| stored.samples).unwrap_or_default()
    }

    /// Replaces the stored samples.
    pub fn store_space_samples<S: Serialize>(&self, samples: &[S]) -> Result<(), Error> {
        self.disk.open_dir(DIRECTORY).map_err(|error| self.io(DIRECTORY, error))?;
        self.remove_unfinished(DIRECTORY, &self.list(DIRECTORY)?)?;
        self.write(DIRECTORY, FILE, document::encode(&Stored { samples }).as_bytes())
    }
}
