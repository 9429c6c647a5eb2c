//! A history of more files than the state lists: the older ones are still fetched, verified, indexed and
//! searched.

use std::time::Duration;

use consensus::AuditQuery;
use domain::limits::{HISTORY_FILES_LISTED_MAX, HISTORY_RECORDS_PER_FILE};
use domain::{Action, Audit, HistoryRecord, Serial};
use store::History;
use testing::cluster::{Cluster, audit};
use tokio::time::sleep;

use crate::storage::{file, until};
use crate::{follower_of, third_node};

const FILES: u64 = HISTORY_FILES_LISTED_MAX as u64 + 3;

/// Records in one proposal. The first of them has the action `first`.
const RECORDS: usize = 1024;

async fn fill(cluster: &Cluster, node: u64) {
    let act = |action: &str| Action::Audit(Box::new(Audit { action: action.into(), ..audit() }));
    for _ in 0..FILES as usize * HISTORY_RECORDS_PER_FILE / RECORDS {
        let actions = [vec![act("first")], vec![act("other"); RECORDS - 1]].concat();
        assert!(cluster.replica(node).propose(actions).await.iter().all(Result::is_ok));
    }
}

/// Returns file 1 with another term in a record, and with the hash chain and the checksum that fit it.
fn other_first_file(bytes: Vec<u8>) -> Vec<u8> {
    let (_, records) = History::decode("file 1", &bytes.into()).expect("it is sound");
    let mut records: Vec<HistoryRecord> = wire::decode_history_file(&records).expect("they are records");
    records[0].term += 1;
    let encoded = wire::encode_history_file(&records);
    History::encode(1, domain::history::chain(0, &records), &encoded).expect("it is small")
}

#[tokio::test(start_paused = true)]
async fn unlisted_files_are_fetched_and_verified() {
    let mut cluster = Cluster::new();
    cluster.retain_bytes = 1;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let behind = follower_of(leader);
    let third = third_node(leader, behind);

    cluster.kill(behind).await;
    fill(&cluster, leader).await;
    let replica = cluster.replica(leader).clone();
    assert_eq!(replica.local().history().sealed().len(), HISTORY_FILES_LISTED_MAX);
    until("the log is purged", || replica.status().purged > 50).await;

    let sound = cluster.disks[&leader].bytes(&file(1)).expect("it was sealed");

    // The forged file 1 is consistent in itself, so the chain breaks only at file 2.
    cluster.disks[&leader].overwrite(&file(1), &other_first_file(sound.clone()));
    assert_eq!(replica.archive().check_chain().await.expect("the files are sound").broken, Some(2));

    // File 2 needs the chain of file 1, so the leader's wrong one costs both.
    cluster.isolate(third);
    cluster.start(behind).await;
    let returned = cluster.replica(behind).clone();
    let metrics = cluster.replica(behind).metrics();
    until("it has the sound files", || metrics.history_files_fetched.get() == FILES - 2).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!((metrics.history_files_missing.get(), cluster.disks[&behind].bytes(&file(1))), (2, None));

    cluster.heal();
    until("all files are indexed", || returned.archive().indexed() == FILES).await;
    assert_eq!(cluster.disks[&behind].bytes(&file(1)), Some(sound));

    // The pages of a search reach the unlisted files too: it finds the first record of every proposal.
    let mut query =
        AuditQuery { action: "first".into(), subject: String::new(), before: Serial(u64::MAX), limit: 36 };
    let mut serials = Vec::new();
    loop {
        let page = returned.archive().audits(query.clone()).await.expect("the files are whole");
        serials.extend(page.records.iter().map(|record| record.serial));
        let Some(next) = page.next else { break };
        query.before = next;
    }
    assert!(serials.is_sorted_by(|newer, older| newer > older));
    assert_eq!(serials.len(), FILES as usize * HISTORY_RECORDS_PER_FILE / RECORDS);
}
