//! Sealed history files are written in the background, and before anything that needs them on disk.

use consensus::AuditQuery;
use consensus::limits::HISTORY_FILES_UNWRITTEN_MAX;
use domain::Serial;
use domain::limits::HISTORY_RECORDS_PER_FILE;
use futures_util::StreamExt;
use testing::cluster::Cluster;

use crate::storage::{check_history, files_written, record_audits, until, wait_for_store};

/// Seals the first file of a single node, whose write in its turn hangs. Returns the index of the last entry.
async fn seal_without_turn(cluster: &Cluster) -> u64 {
    cluster.hold_up(Some("write history"));
    let index = record_audits(cluster, 1, HISTORY_RECORDS_PER_FILE).await;
    assert_eq!(cluster.replica(1).local().history().sealed_count(), 1);
    index
}

#[tokio::test(start_paused = true)]
async fn state_store_writes_queued_file_first() {
    let mut cluster = Cluster::founded(1).await;
    let index = seal_without_turn(&cluster).await;

    wait_for_store(&mut cluster, 1, index).await;
    check_history(&cluster, 1);
}

#[tokio::test(start_paused = true)]
async fn snapshot_writes_queued_file_first() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 20;
    cluster.found(1).await;
    seal_without_turn(&cluster).await;

    // The first of two snapshots may have begun before the seal.
    let metrics = cluster.replica(1).metrics();
    let built = metrics.snapshots_built.get();
    for _ in 0..100 {
        cluster.increment(1, "n").await;
    }
    until("two snapshots are built", || metrics.snapshots_built.get() >= built + 2).await;
    check_history(&cluster, 1);
}

#[tokio::test(start_paused = true)]
async fn audit_list_includes_queued_file() {
    let cluster = Cluster::founded(1).await;
    seal_without_turn(&cluster).await;

    let limit = HISTORY_RECORDS_PER_FILE;
    let query = AuditQuery { action: String::new(), subject: String::new(), before: Serial(u64::MAX), limit };
    let page = cluster.replica(1).archive().audits(query).await.expect("no file is missing");
    assert_eq!(page.records.len(), limit);
}

#[tokio::test(start_paused = true)]
async fn chain_check_includes_queued_file() {
    let cluster = Cluster::founded(1).await;
    seal_without_turn(&cluster).await;

    let check = cluster.replica(1).archive().check_chain().await.expect("no file is missing");
    assert_eq!((check.files, check.broken), (1, None));
}

#[tokio::test(start_paused = true)]
async fn backup_includes_queued_file() {
    let cluster = Cluster::founded(1).await;
    seal_without_turn(&cluster).await;

    let pieces: Vec<_> = cluster.replica(1).history_bytes(1, 1).collect().await;
    assert!(!pieces.is_empty() && pieces.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn queued_files_are_limited() {
    let cluster = Cluster::founded(1).await;
    for _ in 0..=HISTORY_FILES_UNWRITTEN_MAX {
        record_audits(&cluster, 1, HISTORY_RECORDS_PER_FILE).await;

        let queued = cluster.replica(1).local().history().sealed_count() - files_written(&cluster, 1);
        assert!(queued <= HISTORY_FILES_UNWRITTEN_MAX as u64, "{queued} files");
    }
}
