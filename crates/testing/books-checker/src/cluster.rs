//! The nodes with their controllers: their services, their failures, and the ways back from those.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::cluster::WallClock;
use consensus::{Replica, Restoration, Timeouts};
use controller::{Account, Accounts, Controller};
use domain::{Audit, Digest, Epoch, FeatureLevel, Image, Serial};
use testing::cluster::{audit, member};
use tokio::time::sleep;
use tonic::Request;
use venue::{Adapter, ApiKey};
use venue_sim::identity::ACCOUNTS;
use wire::v1;
use wire::v1::account_service_server::AccountService;
use wire::v1::config_service_server::ConfigService;

use crate::desk::{ACCOUNT, VENUE};
use crate::exchange::Exchange;
use crate::plan::Market;

/// Heartbeats are most of the cost of a run, so it has a tenth of them.
const SLOW_TIMEOUTS: Timeouts = Timeouts::from_ms(500, 2_000, 4_000);

/// More serials than any run uses.
const SERIALS_SKIPPED: u64 = 1_000_000;

pub(crate) struct Cluster {
    pub(crate) nodes: testing::cluster::Cluster,
    controllers: BTreeMap<u64, Controller>,
    /// The node that answers all calls.
    serving: u64,
    size: u64,
}

pub(crate) struct Backup {
    term: u64,
    index: u64,
    image: Image,
    digest: Digest,
}

impl Cluster {
    pub(crate) async fn found(size: u64, level: u32, exchange: &Exchange) -> Self {
        let mut nodes = testing::cluster::Cluster::new();
        nodes.timeouts = SLOW_TIMEOUTS;
        nodes.levels = (1..=size).map(|node| (node, FeatureLevel(level))).collect();
        nodes.keeps_state = false;
        nodes.found(size).await;

        let mut cluster = Self { nodes, controllers: BTreeMap::new(), serving: 1, size };
        (1..=size).for_each(|node| cluster.start_controller(node, exchange));
        cluster
    }

    pub(crate) async fn configure(&self, configuration: v1::Configuration) {
        let request =
            v1::ApplyRequest { configuration: Some(configuration), reason: reason(), ..Default::default() };
        self.config().apply(Request::new(request)).await.expect("the desk is valid");
    }

    pub(crate) fn accounts(&self) -> api::Accounts {
        api::Accounts::new(self.replica().clone(), self.wall_clock())
    }

    pub(crate) fn config(&self) -> api::Config {
        api::Config::new(self.replica().clone(), self.wall_clock())
    }

    pub(crate) fn leases(&self) -> api::Leases {
        api::Leases::new(self.replica().clone(), self.wall_clock())
    }

    pub(crate) fn orders(&self) -> api::Orders {
        api::Orders::new(self.replica().clone(), self.wall_clock())
    }

    /// Returns all rows of the journal.
    pub(crate) async fn journal(&self) -> Vec<v1::JournalRow> {
        let mut rows = Vec::new();
        let mut request = v1::JournalRequest::default();
        loop {
            let page = self.accounts().journal(Request::new(request.clone())).await;
            let page = page.expect("the history is complete").into_inner();
            rows.extend(page.rows);

            if page.next_page.is_empty() {
                return rows;
            }
            request.page = page.next_page;
        }
    }

    pub(crate) async fn report(&self) -> v1::AccountReport {
        let answer = self.accounts().report(Request::new(Default::default())).await;
        answer.expect("the cluster has a leader").into_inner().accounts.remove(0)
    }

    /// Waits until the account has its balances, and takes orders.
    pub(crate) async fn until_open(&self) {
        while self
            .report()
            .await
            .discrepancies
            .iter()
            .any(|line| ["closed", "not_compared"].contains(&&*line.code))
        {
            sleep(Duration::from_secs(1)).await;
        }
    }

    pub(crate) async fn fail_over(&mut self, exchange: &Exchange) {
        let leader = self.nodes.leader().await;
        self.kill(leader).await;
        self.nodes.start(leader).await;
        self.start_controller(leader, exchange);
        self.serving = self.nodes.leader().await;
    }

    /// Copies the state. A run is too short to seal a history file, so that has the whole history.
    pub(crate) fn back_up(&self) -> Backup {
        let status = self.replica().status();
        let state = self.replica().local();
        Backup { term: status.term, index: status.applied, image: state.image(), digest: state.digest() }
    }

    /// Destroys all nodes, and restores a backup on new ones.
    pub(crate) async fn restore(&mut self, backup: &Backup, exchange: &Exchange) {
        let (epoch, serial) = {
            let state = self.replica().local();
            (state.epoch(), state.serial())
        };
        self.kill_all().await;

        for node in 1..=self.size {
            self.nodes.wipe(node);
            self.nodes.start(node).await;
        }
        let restoration = Restoration {
            cluster_id: [epoch.get() as u8 + 1; 16],
            founders: (1..=self.size).map(member).collect(),
            term: backup.term,
            index: backup.index,
            epoch: Epoch::new(epoch.get() + 1).expect("a run has few epochs"),
            serials_above: Serial(serial.0 + SERIALS_SKIPPED),
            audit: Audit { wall_ms: exchange.clock.now_ms(), ..audit() },
        };
        let restored = self.nodes.replica(1).restore(restoration, backup.image.clone(), backup.digest).await;
        restored.expect("the backup is sound");

        (1..=self.size).for_each(|node| self.start_controller(node, exchange));
        self.serving = self.nodes.leader().await;
    }

    /// Kills a follower, so that its log ends early. Returns it; `None` if the cluster has none.
    pub(crate) async fn kill_follower(&mut self) -> Option<u64> {
        self.serving = self.nodes.leader().await;
        let follower = *self.controllers.keys().find(|node| **node != self.serving)?;
        self.kill(follower).await;
        Some(follower)
    }

    /// Destroys all running nodes, and makes a stopped one a cluster of its own.
    pub(crate) async fn recover(&mut self, survivor: u64, exchange: &Exchange) {
        self.kill_all().await;
        self.nodes.recover(survivor).await.expect("its log is sound");

        self.nodes.start(survivor).await;
        self.start_controller(survivor, exchange);
        self.serving = self.nodes.leader().await;
    }

    pub(crate) fn replica(&self) -> &Replica {
        self.nodes.replica(self.serving)
    }

    fn wall_clock(&self) -> WallClock {
        let replica = self.replica().clone();
        Arc::new(move || replica.wall_ms())
    }

    async fn kill(&mut self, node: u64) {
        self.nodes.kill(node).await;
        self.controllers.remove(&node);
    }

    async fn kill_all(&mut self) {
        for node in Vec::from_iter(self.controllers.keys().copied()) {
            self.kill(node).await;
        }
    }

    fn start_controller(&mut self, node: u64, exchange: &Exchange) {
        let clock = exchange.clock.clone();
        let steady_ms = Arc::new(move || clock.now_ms().cast_unsigned());
        let adapter =
            if exchange.market == Market::Spot { Adapter::BinanceSpot } else { Adapter::BinanceUsdm };
        let endpoint: venue::Endpoint = "http://exchange".parse().expect("the URL is valid");
        let venue = adapter.open(endpoint, exchange.lines.clone(), steady_ms);

        let key = ApiKey::new(ACCOUNTS[0].api_key, ACCOUNTS[0].secret).expect("the exchange's key is valid");
        let id: domain::AccountId = ACCOUNT.parse().expect("the name is valid");
        let account = Account {
            venue: VENUE.parse().expect("the name is valid"),
            exchange: venue.account(id.clone(), key.into()),
        };

        let replica = self.nodes.replica(node).clone();
        let spawn = self.nodes.spawner(node);
        let accounts = Accounts::from([(id, account)]);
        self.controllers
            .insert(node, Controller::start(replica, spawn.clone(), spawn, accounts, Arc::new(|_| ())));
    }
}

/// Returns the reason of every command, for the audit history.
pub(crate) fn reason() -> Option<v1::Reason> {
    Some(v1::Reason { actor: "operator".into(), text: "checker".into() })
}
