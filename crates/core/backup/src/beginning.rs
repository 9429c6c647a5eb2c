//! Where the fencing tokens and the serials of a restored cluster begin, so that it never repeats one of
//! another cluster.
//!
//! A restore makes the beginning durable here before any node gets the state. So the same backup can be
//! restored twice, and the second cluster has greater tokens and greater order ids than the first, even if
//! that one made no backup. If the repository cannot be written, the operator passes the greatest token
//! instead.
//!
//! Order ids are made from serials. A token consists of an epoch and a serial.

use domain::{Epoch, Serial, Token};

use crate::Error;
use crate::limits::{SERIALS_MAX, SERIALS_SKIPPED};
use crate::point::ClusterId;
use crate::repository::{Origin, Repository};

/// Beginning of a restored cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Beginning {
    /// Epoch of all new tokens, greater than any that was used.
    pub epoch: Epoch,
    /// Every new serial is greater than this one, and this one is far above any that was used.
    pub serials_above: Serial,
}

impl Repository {
    /// Returns an epoch and a serial above all that this repository knows, and above those of the token
    /// `above`. Reserves nothing.
    pub fn next_beginning(&self, above: Option<Token>) -> Result<Beginning, Error> {
        let mut greatest_epoch: u16 = above.map_or(0, |token| token.epoch().get());
        let mut greatest_serial: u64 = above.map_or(0, |token| token.serial().0);

        // Earlier restores count even if their clusters made no backup. The name of a damaged record still
        // has its epoch, but its serial is lost.
        let mut unreadable_restores: u64 = 0;
        for file in self.origins()? {
            greatest_epoch = greatest_epoch.max(file.epoch);
            match file.content {
                Ok(origin) => greatest_serial = greatest_serial.max(origin.serials_above.unwrap_or(0)),
                Err(_) if file.epoch > 0 => unreadable_restores += 1,
                // Epoch 0 marks a cluster that was not restored from here, and so has skipped no serials.
                Err(_) => {}
            }
        }

        // `tenure recover` may have begun another epoch after a restore point, and skips at most one epoch
        // for each member. One more recovery can hide in the points that cannot be read.
        for cluster in self.clusters()? {
            let recoveries: u16 = if cluster.unreadable.is_empty() { 1 } else { 2 };
            for point in &cluster.points {
                let members = u16::try_from(point.members.len()).unwrap_or(u16::MAX);
                let epochs_skipped = recoveries.saturating_mul(members);
                greatest_epoch = greatest_epoch.max(point.epoch.saturating_add(epochs_skipped));
                greatest_serial = greatest_serial.max(point.serial);
            }
        }

        // Each restore with a damaged record has skipped serials too, like this one.
        let serials_skipped = (unreadable_restores + 1) * SERIALS_SKIPPED;

        // The numbers are from files. A sum that wraps around would repeat tokens; one that saturates is
        // refused.
        let serials_above = Serial(greatest_serial.saturating_add(serials_skipped));
        match Epoch::new(greatest_epoch.saturating_add(1)) {
            Some(epoch) if serials_above.0 <= SERIALS_MAX => Ok(Beginning { epoch, serials_above }),
            _ => Err(Error::NoEpochLeft),
        }
    }

    /// Reserves the beginning of a cluster that is about to be restored, durably. No other restore from this
    /// repository gets the same epoch or a lower one. `restored` is the cluster of the backup and its last
    /// restored serial.
    pub fn begin(
        &self,
        id: ClusterId,
        restored: (ClusterId, Serial),
        above: Option<Token>,
    ) -> Result<Beginning, Error> {
        let (restored_cluster, restored_serial) = restored;
        loop {
            let beginning = self.next_beginning(above)?;
            let epoch = beginning.epoch.get();
            self.add_origin(&Origin {
                cluster_id: id,
                time: self.now,
                epoch,
                restored_from: Some(restored_cluster),
                restored_serial: Some(restored_serial.0),
                serials_above: Some(beginning.serials_above.0),
            })?;

            // Each restore writes its record before it reads the others. So if two have chosen the same epoch
            // concurrently, at least one notices that and retries with a greater one.
            let mut others = self.origins()?.into_iter().filter(|other| other.cluster_id != id);
            if others.all(|other| other.epoch < epoch) {
                return Ok(beginning);
            }
        }
    }
}
