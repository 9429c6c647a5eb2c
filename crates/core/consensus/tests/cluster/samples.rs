//! The samples for charts in a group: a node fills its gaps from the others.

use consensus::SampleRange;
use consensus::limits::SAMPLE_FETCH_INTERVAL;
use testing::cluster::Cluster;
use tokio::time::sleep;
use wire::peer;

const FINE: SampleRange = SampleRange::ALL[0];

#[tokio::test(start_paused = true)]
async fn gaps_are_filled_from_other_members() {
    let cluster = Cluster::founded(3).await;
    cluster.agree().await;

    // The day of a sample names the node that took it.
    for (node, steps) in [(1, [10, 11]), (2, [12, 13]), (3, [11, 15])] {
        for step in steps {
            let sample = peer::Sample { at_unix_ms: FINE.start_ms(step), day: node, accounts: Vec::new() };
            cluster.replica(node.cast_unsigned()).samples().record(&sample);
        }
    }
    sleep(SAMPLE_FETCH_INTERVAL).await;

    // Node 3 keeps its own steps 11 and 15, and fetches the others. No node has step 14.
    let origins = (10..=15).map(|step| cluster.replica(3).samples().get(FINE, step).map(|sample| sample.day));
    assert_eq!(Vec::from_iter(origins), [Some(1), Some(3), Some(2), Some(2), None, Some(3)]);
}
