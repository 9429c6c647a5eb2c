//! Repairs the log after a crash while a snapshot was installed.
//!
//! A received snapshot is stored before openraft has truncated and purged the log that it replaces. After a
//! crash in between, the log does not hold the last entry of the snapshot, or holds another one at its index.
//! openraft refuses to start on such a log, or goes on with a log that ends before the state. A snapshot
//! holds only committed entries, so it is kept and the log is dropped.
//!
//! It runs at every start, and before a recovery. If the snapshot is damaged, or belongs to another cluster
//! than the log, nothing is changed and the node does not start.

use std::sync::Arc;

use store::{LogId, Snapshot, Snapshots, Wal};

use crate::Error;
use crate::environment::Environment;

/// Returns the newest snapshot if the log neither holds its last entry nor has been purged beyond it.
///
/// Fails if the log has committed another entry there: then the directory holds the data of two clusters.
pub(crate) fn overtaking(wal: &Wal, snapshots: &Snapshots) -> Result<Option<Snapshot>, Error> {
    let Some(snapshot) = snapshots.latest()? else { return Ok(None) };
    let log = wal.log_state();
    let id = snapshot.id;

    // The usual case: the log continues the snapshot. A snapshot of the empty state has no last entry.
    let is_purged = log.purged.is_some_and(|purged| purged.index >= id.index);
    let in_log = wal.id_at(id.index);
    if id == LogId::default() || is_purged || in_log == Some(id) {
        return Ok(None);
    }

    // The log ends before the snapshot, or has another entry there. Raft replaces only uncommitted entries.
    match (in_log, log.committed) {
        (Some(_), Some(committed)) if committed.index >= id.index => {
            Err(Error::Contradiction { snapshot: id, committed })
        }
        _ => Ok(Some(snapshot)),
    }
}

/// Makes the log begin after the newest snapshot if that has overtaken it. After a crash in here, the next
/// start repeats it.
pub(crate) async fn repair(
    wal: &Wal,
    snapshots: &Arc<Snapshots>,
    environment: &Environment,
) -> Result<(), Error> {
    let Some(snapshot) = overtaking(wal, snapshots)? else { return Ok(()) };
    let id = snapshot.id;
    let last = wal.log_state().last.unwrap_or_default();

    // Entries are dropped only for a snapshot that can be read to its end.
    let verified = environment.blocking("verify snapshot", move || snapshot.verify()).await;
    verified.unwrap_or(Err(store::Error::Stopped))?;

    // `None` truncates all entries. The purge of the empty log makes it continue after the snapshot.
    tracing::warn!(snapshot = %id, %last, "installing a snapshot was interrupted: the log now begins after it");
    let dropped = async {
        wal.truncate_after(None).await?;
        wal.purge(id).await
    };
    dropped
        .await
        .map_err(|source| store::Error::Io { what: "dropping the log before a snapshot".into(), source })?;
    Ok(())
}
