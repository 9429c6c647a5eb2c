//! A kill switch that a cut-off node has kept, or a copy that arrives late, never undoes a later decision.

use std::sync::Arc;
use std::time::Duration;

use api::Config;
use consensus::Timeouts;
use domain::Action;
use domain::limits::{CLIENT_OUTCOME_MS, VALID_MS};
use domain::orders::Tag;
use domain::trading::command::TradingAction;
use testing::cluster::Cluster;
use testing::desk::{audit, draft};
use tokio::time::{sleep, timeout};
use tonic::{Request, Status};
use wire::switch::Scope;
use wire::v1::config_service_server::ConfigService;
use wire::v1::{self, SetKillSwitchRequest};

const SCOPE: &str = "account:desk";

/// A cluster with a desk, and a follower that is cut off.
struct Partition {
    cluster: Cluster,
    leader: u64,
    alone: u64,
}

/// Whether the log has a kill switch, and whether it has a mass cancel.
#[derive(Debug, PartialEq, Eq)]
struct Switches {
    is_engaged: bool,
    cancels: bool,
}

impl Partition {
    async fn begin() -> Self {
        // Heartbeats are most of the cost of a long partition.
        let mut cluster = Cluster::new();
        cluster.timeouts = Timeouts::from_ms(500, 2_000, 4_000);
        cluster.found(3).await;

        let leader = cluster.leader().await;
        let configure = TradingAction::Configure {
            draft: draft("desk"),
            expected: None,
            tag: Tag::of(1),
            audit: audit(),
        };
        cluster.propose(leader, Action::Trading(Box::new(configure))).await;

        // A release that the node has seen is no reason to leave orders open.
        let partition = Self { cluster, leader, alone: 1 + leader % 3 };
        partition.release(SCOPE).await;
        partition.cluster.agree().await;

        partition.cluster.isolate(partition.alone);
        partition
    }

    async fn send(
        &self,
        node: u64,
        request: &SetKillSwitchRequest,
    ) -> Result<v1::SetKillSwitchResponse, Status> {
        let service = Config::new(self.cluster.replica(node).clone(), Arc::new(|| 0));
        Ok(service.set_kill_switch(Request::new(request.clone())).await?.into_inner())
    }

    async fn release(&self, scope: &str) {
        self.send(self.leader, &release(scope)).await.unwrap();
    }

    /// Connects the node after this time. Returns the switches once the log has all that the node has kept.
    async fn heal_after(&self, ms: u64) -> Switches {
        sleep(Duration::from_millis(ms)).await;
        self.cluster.heal();
        let logged = async {
            while self.cluster.replica(self.alone).is_trading_halted() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(Duration::from_secs(60), logged).await.unwrap();
        self.cluster.agree().await;

        let state = self.cluster.replica(self.leader).local();
        let switches = state.trading().controls().switches();
        Switches { is_engaged: !switches.kills.is_empty(), cancels: !switches.mass_cancels.is_empty() }
    }
}

fn release(scope: &str) -> SetKillSwitchRequest {
    let reason = Some(v1::Reason { actor: "ann".into(), text: "a test".into() });
    SetKillSwitchRequest { subject: Some(scope.parse::<Scope>().unwrap().0), reason, ..Default::default() }
}

#[tokio::test(start_paused = true)]
async fn released_switch_stays_released() {
    let partition = Partition::begin().await;
    let requests = [(1, false, false), (2, true, false), (3, true, true)].map(|(id, cancel, flatten)| {
        SetKillSwitchRequest {
            engaged: true,
            cancel,
            flatten,
            request_id: vec![id; 16].into(),
            ..release(SCOPE)
        }
    });

    // The cut-off node keeps each request. The client repeats it at the leader, and an operator releases the
    // switch.
    for request in &requests {
        partition.send(partition.alone, request).await.unwrap_err();
        partition.send(partition.leader, request).await.unwrap();
        partition.release(SCOPE).await;
    }

    // The kept copies arrive after an ordinary deduplication entry would have expired.
    let switches = partition.heal_after(CLIENT_OUTCOME_MS + 5_000).await;
    assert_eq!(switches, Switches { is_engaged: false, cancels: false });

    // A frozen node reads its copy only now.
    for request in &requests {
        let reply = partition.send(partition.alone, request).await.unwrap();
        assert!(reply.warning.contains("released since"), "{reply:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn delayed_switch_cancels_unless_released() {
    // Each row: the scope that is released during the partition, whether the request has a flatten, and
    // whether the late switch cancels orders. It does not after a release of its scope or of all, and a
    // flatten is kept as a plain switch.
    for (released, flatten, cancels) in [
        (SCOPE, false, false),
        ("all", false, false),
        ("account:bots", false, true),
        ("account:bots", true, false),
    ] {
        let partition = Partition::begin().await;
        let request = SetKillSwitchRequest { engaged: true, cancel: true, flatten, ..release(SCOPE) };
        partition.send(partition.alone, &request).await.unwrap_err();
        partition.release(released).await;

        let switches = partition.heal_after(VALID_MS).await;
        assert_eq!(switches, Switches { is_engaged: true, cancels }, "{released}, flatten: {flatten}");
    }
}
