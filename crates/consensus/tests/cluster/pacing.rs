//! A busy leader serves its spare follower less often. Times are simulated.

use std::sync::atomic::Ordering;
use std::time::Duration;

use consensus::limits::SPARE_FOLLOWER_PAUSE;
use testing::cluster::Cluster;
use tokio::time::{Instant, sleep};

const REQUESTS: u32 = 50;

/// Time between two requests. A follower without a pause would get each by itself.
const GAP: Duration = Duration::from_millis(1);

#[tokio::test(start_paused = true)]
async fn spare_follower_syncs_less_and_catches_up() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let followers = [1 + leader % 3, 1 + (leader + 1) % 3];
    let syncs = |id| cluster.replica(id).log_metrics().syncs.load(Ordering::Relaxed);
    let before = followers.map(syncs);
    for _ in 0..REQUESTS {
        cluster.increment(leader, "n").await;
        sleep(GAP).await;
    }
    cluster.agree().await;
    let mut counts = [0, 1].map(|at| syncs(followers[at]) - before[at]);
    counts.sort();
    assert!(counts[0] < u64::from(REQUESTS) * 3 / 4 && counts[1] >= u64::from(REQUESTS) - 1, "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn stalled_follower_delays_requests_once() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    // Each of them is the faster one when it stalls.
    for stalled in [1 + leader % 3, 1 + (leader + 1) % 3, 1 + leader % 3] {
        cluster.hold(stalled, leader);
        let mut waited = Duration::ZERO;
        for _ in 0..REQUESTS {
            sleep(GAP).await;
            let begun = Instant::now();
            cluster.increment(leader, "n").await;
            cluster.replica(leader).read().await.expect("a quorum");
            waited += begun.elapsed();
        }
        // One pause of the entries, and one of the quorum rounds.
        assert!(waited <= 2 * SPARE_FOLLOWER_PAUSE, "waited {waited:?}");
        cluster.heal();
        cluster.agree().await;
    }
}
