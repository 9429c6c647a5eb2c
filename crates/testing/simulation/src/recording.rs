//! Records the committed log of a run, for `cargo xtask pin`.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use consensus::Replica;
use domain::Epoch;
use futures_util::StreamExt;
use tokio::time::sleep;

/// Pause between two reads of the log: short enough that no node purges an entry before it is recorded.
const READ_PAUSE: Duration = Duration::from_millis(20);

/// Index of the next entry to record. It belongs to the process, which makes one run.
static NEXT_INDEX: AtomicU64 = AtomicU64::new(0);

/// Records each entry that this node is the first to show. Ends at a restore, whose log continues another
/// state.
pub(crate) async fn record_log(replica: Replica) {
    loop {
        sleep(READ_PAUSE).await;
        if replica.local().epoch() != Epoch::default() {
            return;
        }

        let mut batches = replica.committed_log(NEXT_INDEX.load(Ordering::Relaxed), u64::MAX);
        while let Some(Ok(entries)) = batches.next().await {
            for entry in entries {
                if entry.index == NEXT_INDEX.load(Ordering::Relaxed) {
                    pinned_logs::record_entry(entry.index, entry.term, &entry.payload);
                    NEXT_INDEX.store(entry.index + 1, Ordering::Relaxed);
                }
            }
        }
    }
}
