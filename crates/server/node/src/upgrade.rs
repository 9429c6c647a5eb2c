//! Keeps a rolling upgrade from beginning before the last one is finished. Each replaced node would refuse
//! its clients, and the cluster would lose its service halfway.

use std::time::Duration;

use consensus::Replica;
use domain::FeatureLevel;
use wire::v1;

use crate::Misconfigured;

/// Fails if this node would not serve at the cluster's feature level, while an older one does.
pub(crate) async fn check_peers(replica: &Replica) -> Result<(), Misconfigured> {
    if replica.local().level().is_served() {
        return Ok(());
    }
    let statuses = replica.peer_statuses(Duration::ZERO).await;
    judge(&Vec::from_iter(statuses.into_iter().filter_map(|status| status.node)))
}

fn judge(peers: &[v1::NodeStatus]) -> Result<(), Misconfigured> {
    // This node can lag behind the others.
    let level = FeatureLevel(peers.iter().map(|peer| peer.level).max().unwrap_or_default());
    let older = peers.iter().find(|peer| peer.newest_level < FeatureLevel::NEWEST.0);
    let Some(v1::NodeStatus { version, .. }) = older.filter(|_| !level.is_served()) else { return Ok(()) };

    Err(Misconfigured {
        message: format!(
            "the cluster has feature level {level}, at which this version serves no client, and another node runs {version}"
        ),
        next: format!("install {version} here again, and follow `tenure upgrade plan`"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_older_peer_of_unserved_cluster_keeps_node_from_starting() {
        let (served, newest) = (FeatureLevel::OLDEST_SERVED.0, FeatureLevel::NEWEST.0);
        let starts = |peers: &[(u32, u32)]| {
            let status =
                |&(level, newest_level)| v1::NodeStatus { level, newest_level, ..Default::default() };
            judge(&Vec::from_iter(peers.iter().map(status))).is_ok()
        };

        assert!(!starts(&[(served - 1, newest), (served - 1, served)]));
        assert!(starts(&[(served - 1, served), (served, served)]));
        assert!(starts(&[(served - 1, newest)]));
        assert!(starts(&[]));
    }
}
