//! The state store, which may be behind, ahead, damaged or wrong, and the sealed history, which has the same
//! bytes on every node.

use std::sync::Arc;
use std::time::Duration;

use consensus::Metrics;
use domain::Audit;
use domain::limits::TOUCHED_ROWS_MAX;
use domain::{Action, Changes, Digest, Expiry, HistoryRecord, SetCondition, State};
use store::{History, SealedFile, StoredVersion};
use testing::cluster::{Cluster, audit, key};
use tokio::time::{sleep, timeout};
use wire::StateDecoder;

use crate::{follower_of, third_node};

/// Keys that are in the state store before a restart. Each takes one command.
const STORED_KEYS: u64 = 500;

/// Keys that are set while a node is down.
const NEWER_KEYS: u64 = 20;

/// Far fewer commands than [`STORED_KEYS`], with room for the leader's own commands, such as ticks.
const FEW_COMMANDS: u64 = 200;

/// Sets `count` keys and returns the index of the last entry.
async fn set_keys(cluster: &Cluster, at: u64, count: u64) -> u64 {
    let set = |number: u64| Action::Set {
        key: key(&format!("k{number}")),
        value: number.to_string().as_bytes().into(),
        condition: SetCondition::Always,
        expiry: if number.is_multiple_of(3) { Expiry::InMs(3_600_000) } else { Expiry::Never },
        previous: false,
    };
    propose(cluster, at, (0..count).map(set).collect()).await
}

/// Proposes the actions at a node, and returns the index of the last entry.
async fn propose(cluster: &Cluster, at: u64, actions: Vec<Action>) -> u64 {
    let results = cluster.replica(at).propose(actions).await;
    results.into_iter().map(|result| result.expect("an outcome").made.index).max().expect("some actions")
}

/// Waits until a condition holds. `what` describes it in the message of a timeout.
pub async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let held = async {
        while !holds() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(300), held).await.unwrap_or_else(|_| panic!("{what} within 300 s"));
}

/// Waits until the state store of a node has reached an entry.
pub async fn wait_for_store(cluster: &mut Cluster, id: u64, index: u64) {
    let store = cluster.store(id);
    until("the state store is up to date", || store.index() >= index).await;
}

fn metric(cluster: &Cluster, id: u64, read: impl Fn(&Metrics) -> u64) -> u64 {
    read(&cluster.replica(id).metrics())
}

/// Returns the number of commands that a node has applied since its start.
fn commands_applied(cluster: &Cluster, id: u64) -> u64 {
    metric(cluster, id, |metrics| metrics.commands_applied.get())
}

fn stores_discarded(cluster: &Cluster, id: u64) -> u64 {
    metric(cluster, id, |metrics| metrics.state_discarded.get())
}

async fn restart(cluster: &mut Cluster, id: u64) {
    cluster.kill(id).await;
    cluster.start(id).await;
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn restart_applies_only_newer_entries() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    let index = set_keys(&cluster, leader, STORED_KEYS).await;
    wait_for_store(&mut cluster, node, index).await;

    cluster.kill(node).await;
    set_keys(&cluster, leader, NEWER_KEYS).await;
    cluster.start(node).await;
    cluster.agree().await;

    assert_eq!(stores_discarded(&cluster, node), 0);
    let applied = commands_applied(&cluster, node);
    assert!((NEWER_KEYS..FEW_COMMANDS).contains(&applied), "{applied}");
    assert_eq!(
        metric(&cluster, node, |metrics| metrics.state_rebuilds.get()),
        0,
        "it goes on with what is there"
    );
}

/// The control for the test above: it shows that the count of applied commands depends on the store.
#[tokio::test(start_paused = true)]
async fn restart_without_store_applies_whole_log() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    let index = set_keys(&cluster, leader, STORED_KEYS + NEWER_KEYS).await;
    wait_for_store(&mut cluster, node, index).await;

    // `forget` empties the state store of the node.
    cluster.forget(node);
    restart(&mut cluster, node).await;

    assert!(commands_applied(&cluster, node) > STORED_KEYS, "{}", commands_applied(&cluster, node));
}

#[tokio::test(start_paused = true)]
async fn all_nodes_restart_from_their_stores() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let index = set_keys(&cluster, leader, STORED_KEYS).await;

    // One store was lost, and is written again from the log.
    let node = follower_of(leader);
    cluster.forget(node);
    restart(&mut cluster, node).await;
    for id in 1..=3 {
        wait_for_store(&mut cluster, id, index).await;
    }

    for id in 1..=3 {
        cluster.kill(id).await;
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
    cluster.leader().await;
    cluster.agree().await;

    for id in 1..=3 {
        assert!(commands_applied(&cluster, id) < FEW_COMMANDS, "node {id}");
        assert_eq!(stores_discarded(&cluster, id), 0, "node {id}");
    }
    assert_eq!(cluster.increment(1, "n").await, 1);
}

#[tokio::test(start_paused = true)]
async fn orderly_stop_leaves_nothing_to_apply() {
    let mut cluster = Cluster::founded(1).await;
    set_keys(&cluster, 1, 500).await;
    let replica = cluster.replica(1).clone();
    replica.shutdown().await;
    let stood = cluster.store(1).index();

    cluster.kill(1).await;
    cluster.start(1).await;
    cluster.leader().await;

    // Only the entries of the new term are applied.
    assert!(commands_applied(&cluster, 1) < 10, "{} from {stood}", commands_applied(&cluster, 1));
    assert_eq!(cluster.replica(1).local().keys().len(), 500);
}

#[tokio::test(start_paused = true)]
async fn stuck_state_store_delays_no_stop() {
    for work in ["write state store", "flush state store"] {
        let mut cluster = Cluster::founded(3).await;
        cluster.hold_up(Some(work));
        set_keys(&cluster, 1, 10).await;
        let stopped = timeout(Duration::from_secs(10), cluster.stop(2)).await;
        stopped.unwrap_or_else(|_| panic!("it waits for {work:?}"));

        cluster.hold_up(None);
        cluster.start(2).await;
        let index = set_keys(&cluster, 1, 10).await;
        until("it follows", || commands_applied(&cluster, 2) >= index).await;
    }
}

#[tokio::test(start_paused = true)]
async fn store_ahead_of_log_is_discarded() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    set_keys(&cluster, leader, 10).await;
    cluster.agree().await;

    // The copy of the disk stays behind, while the state store goes on.
    cluster.kill(node).await;
    let older_disk = cluster.disks[&node].fork(node);
    cluster.start(node).await;
    let index = set_keys(&cluster, leader, 100).await;
    wait_for_store(&mut cluster, node, index).await;

    // A power cut may leave this state: the log has lost what was not synced. All nodes are killed, because a
    // living leader does not accept that a follower's log has become shorter.
    for id in 1..=3 {
        cluster.kill(id).await;
    }
    cluster.disks.insert(node, older_disk);
    for id in 1..=3 {
        cluster.start(id).await;
    }

    assert_eq!(stores_discarded(&cluster, node), 1);
    let leader = cluster.leader().await;
    cluster.agree().await;
    let index = set_keys(&cluster, leader, 10).await;
    wait_for_store(&mut cluster, node, index).await;
    restart(&mut cluster, node).await;
    assert_eq!(stores_discarded(&cluster, node), 0, "what was written since is good");
}

#[tokio::test(start_paused = true)]
async fn damaged_state_store_is_discarded() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);

    // Each damage is a change of the rows, and one of the store's version.
    let same = |stored: StoredVersion| stored;
    let other_digest = |stored: StoredVersion| StoredVersion { digest: stored.digest ^ 1, ..stored };
    let mut lost_row = store::Changes::default();
    lost_row.delete("keys", b"\0k7".as_slice());
    let mut garbage = store::Changes::default();
    garbage.put("keys", b"\0k7".as_slice(), b"garbage".as_slice());
    let mut lost_head = store::Changes::default();
    lost_head.delete("head", b"".as_slice());
    let mut lost_place = store::Changes::default();
    lost_place.delete("place", b"meta".as_slice());

    type Damage = (&'static str, store::Changes, fn(StoredVersion) -> StoredVersion);
    let damages: [Damage; 5] = [
        ("another digest", store::Changes::default(), other_digest),
        ("a lost row", lost_row, same),
        ("a row of garbage", garbage, same),
        ("no head", lost_head, same),
        ("no place", lost_place, same),
    ];

    for (what, changes, change_version) in damages {
        let index = set_keys(&cluster, leader, 10).await;
        wait_for_store(&mut cluster, node, index).await;
        cluster.kill(node).await;
        let store = cluster.store(node);
        let version = store.stored().expect("it was written");
        store.tamper(&changes, change_version(version));
        cluster.start(node).await;
        assert_eq!(stores_discarded(&cluster, node), 1, "{what}");
        cluster.agree().await;
    }
}

#[tokio::test(start_paused = true)]
async fn store_behind_purged_log_yields_to_snapshot() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 100;
    cluster.retain_bytes = 1;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    let index = set_keys(&cluster, leader, 10).await;
    wait_for_store(&mut cluster, node, index).await;
    let old_store = cluster.store(node).copy();

    for _ in 0..300 {
        cluster.increment(leader, "n").await;
    }
    let replica = cluster.replica(node).clone();
    until("the log is purged beyond the old store", || replica.status().purged > old_store.index()).await;
    let index = set_keys(&cluster, leader, 10).await;
    wait_for_store(&mut cluster, node, index).await;

    // The new store is used, so the restart applies only a few commands.
    restart(&mut cluster, node).await;
    assert_eq!(stores_discarded(&cluster, node), 0);
    assert!(commands_applied(&cluster, node) < 100, "{}", commands_applied(&cluster, node));

    // The log no longer has the entries after the old store, so the node starts from its snapshot.
    cluster.kill(node).await;
    cluster.replace_store(node, old_store);
    cluster.start(node).await;
    assert_eq!(stores_discarded(&cluster, node), 0, "a store that lagged is not damaged");
    assert!(metric(&cluster, node, |metrics| metrics.snapshots_installed.get()) > 0);
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn snapshot_waits_until_log_outgrows_it() {
    let mut cluster = Cluster::new();
    cluster.snapshot_bytes = 1 << 20;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let replica = cluster.replica(leader).clone();

    // Each value has 64 KiB, so 16 of them reach the limit of 1 MiB.
    let snapshots_after_writing = async |keys: u64| {
        let value: Arc<[u8]> = vec![b'x'; domain::limits::VALUE_BYTES_MAX].into();
        for n in 0..keys {
            let pairs = vec![(key(&n.to_string()), value.clone())];
            propose(&cluster, leader, vec![Action::SetMany { pairs, if_none_exist: false }]).await;
        }
        sleep(Duration::from_secs(10)).await;
        replica.metrics().snapshots_built.get()
    };

    assert_eq!(snapshots_after_writing(24).await, 1);

    // The log grows by more than the limit, but at first by less than the snapshot holds.
    assert_eq!(snapshots_after_writing(20).await, 1);
    assert_eq!(snapshots_after_writing(20).await, 2);
}

#[tokio::test(start_paused = true)]
async fn installed_snapshot_rewrites_state_store() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 100;
    cluster.retain_bytes = 1;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    set_keys(&cluster, leader, 50).await;

    // The node misses the deletion of all keys, and learns of it only through a snapshot.
    cluster.kill(node).await;
    propose(&cluster, leader, vec![Action::Flush { database: None, audit: Box::new(audit()) }]).await;
    for _ in 0..300 {
        cluster.increment(leader, "n").await;
    }
    let replica = cluster.replica(leader).clone();
    until("the log is purged", || replica.status().purged > 100).await;
    cluster.start(node).await;
    cluster.agree().await;
    assert!(metric(&cluster, node, |metrics| metrics.snapshots_installed.get()) > 0);

    let index = set_keys(&cluster, leader, 3).await;
    wait_for_store(&mut cluster, node, index).await;
    restart(&mut cluster, node).await;
    assert_eq!(stores_discarded(&cluster, node), 0, "no row of the state before the snapshot is left");
    assert!(commands_applied(&cluster, node) < 100, "{}", commands_applied(&cluster, node));
}

#[tokio::test(start_paused = true)]
async fn state_store_catches_up_after_load() {
    let mut cluster = Cluster::founded(1).await;
    wait_for_store(&mut cluster, 1, 1).await;
    let set_thousand_keys = |from: u64| {
        let pair = |number: u64| (key(&number.to_string()), b"v".as_slice().into());
        Action::SetMany { pairs: (from..from + 1000).map(pair).collect(), if_none_exist: false }
    };

    // First more rows than are written in a second, then more than the state keeps track of.
    for (count, rebuilds) in [(10, 0), (TOUCHED_ROWS_MAX as u64 / 1000 + 2, 1)] {
        let metrics = cluster.replica(1).metrics();
        let put_off_before = metrics.state_writes_put_off.get();
        let rebuilds_before = metrics.state_rebuilds.get();

        let mut index = 0;
        for number in 0..count {
            index = propose(&cluster, 1, vec![set_thousand_keys(1000 * number)]).await;
        }
        wait_for_store(&mut cluster, 1, index).await;

        assert!(metrics.state_writes_put_off.get() > put_off_before, "{count} thousand keys");
        assert_eq!(metrics.state_rebuilds.get() - rebuilds_before, rebuilds, "{count} thousand keys");
    }

    let keys = cluster.replica(1).local().keys().len();
    cluster.kill(1).await;
    cluster.start(1).await;
    assert_eq!((stores_discarded(&cluster, 1), cluster.replica(1).local().keys().len()), (0, keys));
}

/// Returns the state of a store with one value changed. Its rows and its digest match each other.
fn falsified(cluster: &mut Cluster, id: u64) -> (store::Changes, StoredVersion) {
    let store = cluster.store(id);
    let mut decoder = StateDecoder::new();
    for value in wire::TABLES.iter().flat_map(|table| store.values(table)) {
        decoder.push(&value).expect("a row");
    }
    let (mut image, _) = decoder.finish().expect("all rows");

    // The error of a wrong digest contains the right one.
    image.keys[0].1.value = (*b"false").into();
    let digest = State::from_image(image.clone(), Digest(0)).expect_err("it has another digest").computed;

    let mut changes = store::Changes::default();
    for row in wire::encode_changes(&Changes::from(image), digest) {
        changes.put(row.table, row.key, row.value.expect("all rows are there"));
    }
    let stored = store.stored().expect("it was written");
    (changes, StoredVersion { digest: digest.0, ..stored })
}

#[tokio::test(start_paused = true)]
async fn wrong_state_is_not_restored() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    let index = set_keys(&cluster, leader, 10).await;
    wait_for_store(&mut cluster, node, index).await;

    cluster.kill(node).await;
    let (changes, stored) = falsified(&mut cluster, node);
    cluster.store(node).tamper(&changes, stored);
    cluster.start(node).await;
    assert_eq!(stores_discarded(&cluster, node), 0, "nothing in it shows that it is wrong");

    cluster.increment(leader, "n").await;
    let replica = cluster.replica(node).clone();
    until("a checkpoint shows it", || replica.status().out_of_service).await;

    // The node empties its store, so that a restart computes the state again and agrees with the others.
    let store = cluster.store(node);
    until("the state store is empty", || store.stored().is_none()).await;
    restart(&mut cluster, node).await;
}

/// Records audits of some size, of which a few thousand fill a history file. Returns the index of the last
/// entry.
pub async fn record_audits(cluster: &Cluster, at: u64, count: usize) -> u64 {
    let text = |name: &str| format!("{name} {}", "x".repeat(100));
    let one = Audit { actor: text("ops"), subject: text("bot 7"), ..audit() };
    let mut index = 0;
    for part in vec![Action::Audit(Box::new(one)); count].chunks(500) {
        index = propose(cluster, at, part.to_vec()).await;
    }
    index
}

pub fn file(number: u64) -> String {
    format!("history/{number:012}.hist")
}

/// Checks that the files which the state of a node names are on its disk and whole, and that their records
/// give the hash chain.
pub fn check_history(cluster: &Cluster, id: u64) {
    let history = History::open(cluster.disks[&id].mount()).expect("a directory");
    let mut chain = 0;
    for sealed in cluster.replica(id).local().history().sealed() {
        let file = SealedFile { number: sealed.number, records: sealed.records, chain: sealed.chain };
        let records = history.read(&file).expect("it is here and whole");
        let records: Vec<HistoryRecord> = wire::decode_history_file(&records).expect("they are records");
        chain = domain::history::chain(chain, &records);
        assert_eq!(chain, sealed.chain, "file {} of node {id}", sealed.number);
        assert_eq!((records[0].serial, records[records.len() - 1].serial), (sealed.first, sealed.last));
    }
}

pub fn files_written(cluster: &Cluster, id: u64) -> u64 {
    metric(cluster, id, |metrics| metrics.history_files_written.get())
}

fn files_fetched(cluster: &Cluster, id: u64) -> u64 {
    metric(cluster, id, |metrics| metrics.history_files_fetched.get())
}

#[tokio::test(start_paused = true)]
async fn sealed_history_is_identical_on_nodes() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    record_audits(&cluster, leader, 5_000).await;
    until("all nodes have had their turn", || (1..=3).all(|id| files_written(&cluster, id) > 0)).await;
    // A file holds at most 4,096 records, so exactly one was sealed.
    let bytes = cluster.disks[&leader].bytes(&file(1)).expect("it was sealed");
    for id in 1..=3 {
        assert_eq!(cluster.disks[&id].bytes(&file(1)).as_ref(), Some(&bytes));
        assert_eq!(files_written(&cluster, id), 1);
        check_history(&cluster, id);
    }

    // A node that lost power after it applied the entry and before it wrote the file writes the file when it
    // applies the entry again.
    let node = follower_of(leader);
    let remove = |cluster: &Cluster| cluster.disks[&node].mount().remove(&file(1)).expect("it was there");
    cluster.kill(node).await;
    remove(&cluster);
    cluster.forget(node);
    cluster.start(node).await;
    until("it is written again", || files_written(&cluster, node) > 0).await;
    assert_eq!((files_written(&cluster, node), files_fetched(&cluster, node)), (1, 0));
    assert_eq!(cluster.disks[&node].bytes(&file(1)).as_ref(), Some(&bytes));

    // A node whose state store is past the entry does not apply it again, and fetches the file from a peer.
    let index = record_audits(&cluster, leader, 10).await;
    wait_for_store(&mut cluster, node, index).await;
    cluster.kill(node).await;
    remove(&cluster);
    cluster.start(node).await;
    let metrics = cluster.replica(node).metrics();
    until("it is fetched", || metrics.history_files_fetched.get() == 1).await;
    assert_eq!(cluster.disks[&node].bytes(&file(1)).as_ref(), Some(&bytes));
    until("nothing is missing", || metrics.history_files_missing.get() == 0).await;
}

#[tokio::test(start_paused = true)]
async fn damaged_history_is_fetched_again() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let index = record_audits(&cluster, leader, 5_000).await;
    cluster.agree().await;
    let node = follower_of(leader);
    wait_for_store(&mut cluster, node, index).await;
    cluster.kill(node).await;

    // The damage is far behind the head of the file, so it shows only when the indexer reads the records.
    cluster.disks[&node].flip_bit(&file(1), 8 * 1000);
    cluster.start(node).await;
    let replica = cluster.replica(node).clone();
    until("it is indexed", || replica.archive().indexed() == 1).await;
    assert_eq!(files_fetched(&cluster, node), 1);
    check_history(&cluster, node);
}

#[tokio::test(start_paused = true)]
async fn missing_history_is_fetched_and_verified() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 20;
    cluster.retain_bytes = 1;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let behind = follower_of(leader);
    let third = third_node(leader, behind);

    // A node misses three history files, and the log from which it could write them itself.
    cluster.kill(behind).await;
    record_audits(&cluster, leader, 13_000).await;
    let replica = cluster.replica(leader).clone();
    assert_eq!(replica.local().history().sealed().len(), 3);
    for _ in 0..100 {
        cluster.increment(leader, "n").await;
    }
    until("the log is purged", || replica.status().purged > 50).await;

    // The leader's second file has other records under the same name, and the chain that is looked for. The
    // third file of the other node is lost.
    let sealed = replica.local().history().sealed()[1];
    let wrong = vec![b"nothing of the kind".as_slice().into(); sealed.records as usize];
    let wrong = History::encode(2, sealed.chain, &wrong).expect("it is small");
    cluster.disks[&leader].overwrite(&file(2), &wrong);
    cluster.disks[&third].mount().remove(&file(3)).expect("it was there");

    // Only the leader answers at first, so file 2 stays missing.
    cluster.isolate(third);
    cluster.start(behind).await;
    let metrics = cluster.replica(behind).metrics();
    until("it has what the leader has", || metrics.history_files_fetched.get() == 2).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!((metrics.history_files_fetched.get(), metrics.history_files_missing.get()), (2, 1));
    assert!(
        cluster.disks[&behind].bytes(&file(2)).is_none(),
        "records that do not give the chain are not believed"
    );

    cluster.heal();
    until("it has them all", || metrics.history_files_fetched.get() == 3).await;
    cluster.agree().await;
    assert!(metrics.snapshots_installed.get() > 0);
    assert_eq!(metrics.history_files_written.get(), 0);
    check_history(&cluster, behind);
    for number in 1..=3 {
        let source = if number == 2 { third } else { leader };
        let bytes = cluster.disks[&source].bytes(&file(number));
        assert_eq!(cluster.disks[&behind].bytes(&file(number)), bytes, "file {number}");
    }

    // The node continues where the fetched files end.
    record_audits(&cluster, leader, 4_000).await;
    until("it writes the next file", || metrics.history_files_written.get() > 0).await;
    assert_eq!(metrics.history_files_written.get(), 1);
    check_history(&cluster, behind);
}
