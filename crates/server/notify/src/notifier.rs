//! The [`Notifier`] of one node: it diagnoses the cluster, shares its ledger with the other nodes, saves it,
//! and runs a courier for each receiver.
//!
//! These run side by side, and none waits for another: a hanging disk is still reported, and a hanging
//! receiver holds up only itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use venue::Connect;
use wire::v1;

use crate::courier::Courier;
use crate::health::Health;
use crate::ledger::Ledger;
use crate::limits::{ROUND_GAP_MAX, ROUND_INTERVAL, STOP_TIMEOUT};
use crate::schedule::Schedule;
use crate::silence::{Silence, Silences};
use crate::target::{Kind, Target};
use crate::tracker::Tracker;

/// The node around a notifier.
pub trait Host: Send + Sync {
    fn diagnose(&self) -> BoxFuture<'_, v1::Diagnosis>;

    /// Returns the silences in this node's own state, without a quorum. Expired ones are ignored. It is
    /// called several times a second.
    fn silences(&self) -> Vec<Silence>;

    /// Passes the gossip to [`Notifier::answer`] of each other member, and returns the answers that arrive
    /// within [`SHARE_TIMEOUT`](crate::limits::SHARE_TIMEOUT).
    fn share(&self, gossip: Gossip) -> BoxFuture<'_, Vec<Gossip>>;

    /// Stores the ledger for the next start.
    fn save(&self, ledger: Ledger) -> BoxFuture<'_, ()>;

    /// Returns the milliseconds since 1970.
    fn wall_ms(&self) -> i64;
}

/// The message between two nodes. Nodes of different versions read it, so a new field needs a default.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Gossip {
    ledger: Ledger,
    /// The receivers for which the sender has or wants the turn.
    turns: BTreeSet<String>,
}

/// The part of a node's config file that concerns notifications.
#[derive(Clone, Default)]
pub struct Settings {
    pub cluster: Option<String>,
    pub receivers: BTreeMap<String, Receiver>,
}

impl Settings {
    fn target_of(&self, receiver: &str) -> Option<&Target> {
        self.receivers.get(receiver)?.target.as_ref().ok()
    }
}

#[derive(Clone)]
pub struct Receiver {
    pub kind: Kind,
    /// The address, or the reason why it cannot be read.
    pub target: Result<Target, String>,
    pub network: Arc<dyn Connect>,
    /// Time between two calls, if it is a heartbeat.
    pub interval: Duration,
}

pub struct Notifier {
    pub(crate) node: u64,
    pub(crate) name: String,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) settings: watch::Sender<Settings>,
    pub(crate) state: Mutex<State>,
    /// Signals that the ledger may have changed.
    pub(crate) changed: watch::Sender<()>,
    /// Held during a test, so that the trigger and the resolve of two do not interleave.
    pub(crate) testing: tokio::sync::Mutex<()>,
    began: Instant,
}

pub(crate) struct State {
    pub tracker: Tracker,
    /// This and the next are by the name of the receiver.
    pub schedules: BTreeMap<String, Schedule>,
    pub health: BTreeMap<String, Health>,
    pub is_stopping: bool,
}

impl Notifier {
    /// Returns a notifier without receivers. `ledger` is the one that was saved last.
    pub fn new(node: u64, name: String, ledger: Ledger, host: Arc<dyn Host>) -> Self {
        let tracker = Tracker::new(node, ledger);
        Self {
            node,
            name,
            host,
            settings: watch::Sender::default(),
            state: Mutex::new(State {
                tracker,
                schedules: BTreeMap::new(),
                health: BTreeMap::new(),
                is_stopping: false,
            }),
            changed: watch::Sender::default(),
            testing: tokio::sync::Mutex::default(),
            began: Instant::now(),
        }
    }

    /// Returns the name of the cluster in the present settings.
    pub fn cluster_name(&self) -> Option<String> {
        self.settings.borrow().cluster.clone()
    }

    /// Replaces the settings. A receiver that has failed is tried again at once.
    pub fn configure(&self, settings: Settings) {
        let previous = self.settings.send_replace(settings.clone());
        for (name, schedule) in &mut self.state.lock().schedules {
            schedule.retry_now();
            if previous.target_of(name) != settings.target_of(name) {
                schedule.forget_rate_limit();
            }
        }
        self.changed.send_replace(());
    }

    /// Runs for ever. Without receivers it does nothing.
    pub async fn run(&self) {
        tokio::join!(self.watch_cluster(), self.save_changes(), self.run_couriers());
    }

    /// Takes the gossip of another node, and returns that of this one. A node without receivers takes no
    /// part.
    pub fn answer(&self, gossip: Gossip) -> Option<Gossip> {
        if self.message_receivers().is_empty() {
            return None;
        }
        self.merge(gossip.ledger);
        Some(self.gossip())
    }

    /// Announces a planned stop to the other nodes, and begins no further delivery.
    pub async fn stop(&self) {
        if self.message_receivers().is_empty() {
            return;
        }

        {
            let mut state = self.state.lock();
            state.is_stopping = true;
            state.tracker.leave();
        }
        let _ = timeout(STOP_TIMEOUT, self.share()).await;
    }

    /// Exchanges ledgers with the other nodes. Returns the receivers for which one of them has the turn.
    pub(crate) async fn share(&self) -> BTreeSet<String> {
        let mut turns = BTreeSet::new();
        for answer in self.host.share(self.gossip()).await {
            turns.extend(answer.turns);
            self.merge(answer.ledger);
        }
        turns
    }

    /// Returns the time of this node's monotonic clock.
    pub(crate) fn now(&self) -> Duration {
        self.began.elapsed()
    }

    pub(crate) fn silences(&self) -> Silences {
        Silences::at(self.host.silences(), self.host.wall_ms())
    }

    fn gossip(&self) -> Gossip {
        let state = self.state.lock();
        let now = self.now();
        let claimed = state.schedules.iter().filter(|(_, schedule)| schedule.claims_turn(now));
        Gossip {
            ledger: state.tracker.ledger.clone(),
            turns: claimed.map(|(name, _)| name.clone()).collect(),
        }
    }

    fn merge(&self, ledger: Ledger) {
        let mut state = self.state.lock();
        state.tracker.merge(ledger, self.now());
        self.changed.send_replace(());
    }

    /// Returns the names of the receivers that get messages.
    fn message_receivers(&self) -> Vec<String> {
        let settings = self.settings.borrow();
        let receivers = settings.receivers.iter().filter(|(_, receiver)| receiver.kind != Kind::Heartbeat);
        receivers.map(|(name, _)| name.clone()).collect()
    }

    /// Diagnoses the cluster at intervals, as long as any receiver gets messages.
    async fn watch_cluster(&self) {
        let mut reloaded = self.settings.subscribe();
        loop {
            if self.message_receivers().is_empty() {
                let _ = reloaded.changed().await;
            } else {
                self.round().await;
                sleep(ROUND_INTERVAL).await;
            }
        }
    }

    /// Makes one diagnosis, and passes it to the tracker, which begins, revises and ends incidents.
    async fn round(&self) {
        // The ledgers are exchanged last, so that this node knows the incidents that another has just begun.
        let began = Instant::now();
        let view = self.host.diagnose().await;
        self.share().await;

        // A process that was frozen in between has an old diagnosis, which is dropped.
        let receivers = self.message_receivers();
        let silences = self.silences();
        let mut state = self.state.lock();
        if began.elapsed() <= ROUND_GAP_MAX && !state.is_stopping {
            state.tracker.observe(&view, &silences, self.now(), &receivers);
            self.changed.send_replace(());
        }
    }

    /// Saves the ledger whenever the part that a restart needs has changed.
    async fn save_changes(&self) {
        let mut changed = self.changed.subscribe();
        let durable = || self.state.lock().tracker.ledger.durable();

        let mut saved = durable();
        while changed.changed().await.is_ok() {
            let ledger = durable();
            if ledger != saved {
                saved = ledger.clone();
                self.host.save(ledger).await;
            }
        }
    }

    /// Keeps one courier running for each receiver of the settings.
    async fn run_couriers(&self) {
        let mut reloaded = self.settings.subscribe();
        let mut names = BTreeSet::new();
        let mut couriers = FuturesUnordered::new();
        loop {
            for name in reloaded.borrow_and_update().receivers.keys() {
                if names.insert(name.clone()) {
                    couriers.push(Courier { notifier: self, name: name.clone() }.run());
                }
            }

            tokio::select! {
                _ = reloaded.changed() => {}
                // A courier ends when its receiver has left the settings, and returns that name.
                Some(removed) = couriers.next() => drop(names.remove(&removed)),
            }
        }
    }
}
