//! The position in the log at which a backup ends.

use domain::{Digest, Epoch, FeatureLevel, LogTime, Serial};

/// The state at one position of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupPoint {
    /// Term and index of the last applied entry.
    pub term: u64,
    pub index: u64,
    pub serial: Serial,
    pub log_time: LogTime,
    pub digest: Digest,
    pub epoch: Epoch,
    pub level: FeatureLevel,
    pub history_files: u64,
    /// Wall-clock time at this position according to the log. If the log has no reading of the clock, the
    /// time at which the last leader took over.
    pub(crate) logged_wall_ms: i64,
}
