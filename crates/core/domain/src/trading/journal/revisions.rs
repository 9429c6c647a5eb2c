//! [`Revisions`]: numbers the versions of a statement, so that one number never stands for two sets of
//! figures.
//!
//! The first is 1, and each command that changes a final statement adds one. After a restore the numbers go
//! on from the thousand of the new epoch, such as 1001, because those of the lost cluster are not known.

use std::collections::BTreeMap;

use planted::Bug;

use super::books::Restore;
use super::entry::{Entry, Movement};
use crate::limits::REVISIONS_PER_EPOCH;
use crate::{Epoch, Serial};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revisions {
    /// The revision that the admitted entries make.
    pub number: u32,
    /// The commands after the first revision, each with the number of its first row.
    pub corrections: BTreeMap<Serial, u64>,
    /// End of the statement's period.
    to_ms: i64,
    /// The restores after that.
    restores: BTreeMap<Epoch, Restore>,
    /// Later revisions are left out.
    wanted: u32,
}

impl Revisions {
    /// Begins with the first revision of a period that ends at `to_ms`. Without a `wanted` one, it admits
    /// all.
    pub fn new(to_ms: i64, restores: &BTreeMap<Epoch, Restore>, wanted: Option<u32>) -> Self {
        let mut restores = restores.clone();
        restores.retain(|_, restore| restore.wall_ms >= to_ms);

        // The lost cluster may have closed a period that was still open in the backup.
        let number = 1 + last_lost_revision(&restores, |restore| restore.final_ms < to_ms);
        Self { number, corrections: BTreeMap::new(), to_ms, restores, wanted: wanted.unwrap_or(u32::MAX) }
    }

    /// Returns whether an entry before the period's end belongs to the wanted revision, and counts its own.
    /// The command `serial` has booked it.
    pub(super) fn admit(&mut self, serial: Serial, entry: &Entry) -> bool {
        let is_correction = entry.final_ms >= self.to_ms && !matches!(entry.movement, Movement::Closing(_));
        if !is_correction || self.corrections.contains_key(&serial) || planted::is_active(Bug::RevisionKept) {
            return true;
        }

        let lost = last_lost_revision(&self.restores, |restore| restore.last_number < entry.number);
        let next = self.number.max(lost) + 1;
        if next > self.wanted {
            return false;
        }

        self.number = next;
        self.corrections.insert(serial, entry.number);
        true
    }
}

/// Returns the greatest revision that a cluster can have given before the last restore that `counts`.
fn last_lost_revision(restores: &BTreeMap<Epoch, Restore>, counts: impl Fn(&Restore) -> bool) -> u32 {
    let last = restores.iter().rfind(|(_, restore)| counts(restore));
    last.map_or(0, |(epoch, _)| u32::from(epoch.get()) * REVISIONS_PER_EPOCH)
}
