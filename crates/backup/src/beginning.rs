//! Where the fencing tokens and the serials of a restored cluster begin, so that it never repeats one of another cluster.
//!
//! A restore makes the beginning durable here before any node gets the state. So the same backup can be restored twice, and the
//! second cluster has greater tokens and greater order ids than the first, even if that one made no backup. If the repository
//! cannot be written, the operator passes the greatest token instead.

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
    /// Returns the beginning of a cluster after all that this repository knows, and after the token `above`.
    pub fn next_beginning(&self, above: Option<Token>) -> Result<Beginning, Error> {
        let (mut epoch, mut serial) = above.map_or((0, 0), |token| (token.epoch().get(), token.serial().0));
        let mut unknown_restores = 0;
        for file in self.origins()? {
            epoch = epoch.max(file.epoch);
            unknown_restores += u64::from(file.epoch > 0 && file.content.is_err());
            serial = serial.max(file.content.ok().and_then(|origin| origin.serials_above).unwrap_or(0));
        }
        for cluster in self.clusters()? {
            for point in &cluster.points {
                // `tenure recover` may have begun another epoch since. It skips at most as many as there are members. One more
                // recovery can hide in the points that cannot be read.
                let recoveries = 1 + u16::from(!cluster.unreadable.is_empty());
                let members = u16::try_from(point.members.len()).unwrap_or(u16::MAX);
                epoch = epoch.max(point.epoch.saturating_add(recoveries.saturating_mul(members)));
                serial = serial.max(point.serial);
            }
        }
        // The numbers are from files. A sum that wraps around would repeat tokens; one that saturates is refused.
        let serials_above = Serial(serial.saturating_add((unknown_restores + 1) * SERIALS_SKIPPED));
        let epoch = Epoch::new(epoch.saturating_add(1)).filter(|_| serials_above.0 <= SERIALS_MAX);
        epoch.map(|epoch| Beginning { epoch, serials_above }).ok_or(Error::NoEpochLeft)
    }

    /// Reserves the beginning of a cluster that is about to be restored, durably. No other restore from this repository gets the
    /// same epoch or a lower one.
    pub fn begin(
        &self,
        id: ClusterId,
        restored: (ClusterId, Serial),
        above: Option<Token>,
    ) -> Result<Beginning, Error> {
        loop {
            let beginning = self.next_beginning(above)?;
            let epoch = beginning.epoch.get();
            self.add_origin(&Origin {
                cluster_id: id,
                time: self.now,
                epoch,
                restored_from: Some(restored.0),
                restored_serial: Some(restored.1.0),
                serials_above: Some(beginning.serials_above.0),
            })?;
            // Each restore writes before it looks. So of two that chose one epoch at a time, at least one notices and goes on.
            let mut others = self.origins()?.into_iter().filter(|other| other.cluster_id != id);
            if others.all(|other| other.epoch < epoch) {
                return Ok(beginning);
            }
        }
    }
}
