//! Runs the crate `notify` on a thread of its own, and gives it the diagnosis, the peers, the disk and the
//! network.
//!
//! Nothing here can stop the node: a URL that cannot be read is a problem in the status, and a ledger that
//! cannot be read or written only repeats messages.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use anyhow::Result;
use api::cluster::Cluster;
use api::standby::NewStrategies;
use consensus::environment::BoxFuture;
use consensus::{IncidentSource, Replica};
use domain::SilenceScope;
use notify::limits::{HEARTBEAT_INTERVAL, SHARE_TIMEOUT, STOP_TIMEOUT};
use notify::{Gossip, Ledger, Notifier, Settings, Silence};
use parking_lot::Mutex;
use store::{Note, RealDisk};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use wire::v1::{self, cluster_service_server::ClusterService};

use crate::config::Config;
use crate::listeners::start_runtime;
use crate::{config, exchanges, host};

pub(crate) struct Notifications {
    pub notifier: Arc<Notifier>,
    notifier_host: Arc<NotifierHost>,
    runtime: Handle,
}

/// The node's implementation of [`notify::Host`].
struct NotifierHost {
    replica: Replica,
    /// Set at the start. The diagnosis includes the notifier's own warnings, so it cannot exist before the
    /// notifier.
    cluster: OnceLock<Cluster>,
    new_strategies: Mutex<NewStrategies>,
    data: PathBuf,
}

impl Notifications {
    /// Reads the ledger and the URLs. Nothing is sent before [`Self::start`].
    pub(crate) fn open(config: &Config, replica: &Replica) -> Result<Arc<Self>> {
        let data = config.node.data.clone();
        let ledger = load(&data).unwrap_or_else(|error| {
            tracing::warn!(%error, "the record of notifications cannot be read; some may be sent again");
            Ledger::default()
        });

        let notifier_host = Arc::new(NotifierHost {
            replica: replica.clone(),
            cluster: OnceLock::new(),
            new_strategies: Mutex::default(),
            data,
        });
        let notifier = Arc::new(Notifier::new(config.node.id, config.name(), ledger, notifier_host.clone()));
        notifier.configure(settings(config));
        Ok(Arc::new(Self { notifier, notifier_host, runtime: start_runtime("notifications")? }))
    }

    /// Begins to answer the other nodes, and to send notifications.
    pub(crate) fn start(self: &Arc<Self>, cluster: Cluster) {
        let _ = self.notifier_host.cluster.set(cluster);
        self.notifier_host.replica.answer_incidents(&(self.clone() as Arc<dyn IncidentSource>));

        let notifier = self.notifier.clone();
        self.runtime.spawn(async move { notifier.run().await });
    }

    /// Reads the receivers and their URLs again, in the background.
    pub(crate) fn reload(&self, config: &Config) {
        let notifier = self.notifier.clone();
        let config = config.clone();
        self.runtime.spawn(async move { notifier.configure(settings(&config)) });
    }

    /// Sends test messages. Their delivery continues if the caller is canceled.
    pub(crate) async fn test(&self, receiver: String) -> Vec<v1::NotificationTest> {
        let notifier = self.notifier.clone();
        self.runtime.spawn(async move { notifier.test(&receiver).await }).await.unwrap_or_default()
    }

    /// Announces a planned stop to the other nodes. It waits for no receiver.
    pub(crate) async fn stop(&self) {
        let notifier = self.notifier.clone();
        let _ = timeout(STOP_TIMEOUT, self.runtime.spawn(async move { notifier.stop().await })).await;
    }
}

impl IncidentSource for Notifications {
    /// Merges the incidents of another node, and returns this node's. The answer is empty if this node has
    /// no receivers or cannot parse them. The thread of Raft only passes the bytes on to the notifier's.
    fn share(&self, incidents: Vec<u8>) -> BoxFuture<'_, Vec<u8>> {
        let notifier = self.notifier.clone();
        let answering = self.runtime.spawn(async move {
            let answer = notifier.answer(serde_json::from_slice(&incidents).ok()?)?;
            serde_json::to_vec(&answer).ok()
        });
        Box::pin(async { answering.await.ok().flatten().unwrap_or_default() })
    }
}

impl notify::Host for NotifierHost {
    fn diagnose(&self) -> BoxFuture<'_, v1::Diagnosis> {
        Box::pin(async {
            let Some(cluster) = self.cluster.get() else { return v1::Diagnosis::default() };
            let answer = cluster.diagnose(tonic::Request::new(v1::DiagnoseRequest {})).await;
            let mut view = answer.ok().and_then(|answer| answer.into_inner().diagnosis).unwrap_or_default();

            // A strategy whose bots are still being installed has no standby yet, and the operator knows
            // that.
            let mut new_strategies = self.new_strategies.lock();
            new_strategies.remove_expected(
                &mut view.problems,
                &self.replica.local(),
                self.replica.standbys(),
            );
            view
        })
    }

    fn silences(&self) -> Vec<Silence> {
        let state = self.replica.local();

        let mut silences = Vec::new();
        for (scope, silence) in state.monitor().decisions().active_silences(host::wall_ms()) {
            let SilenceScope { code, node } = scope.clone();
            silences.push(Silence { code, node, until_ms: silence.until_ms });
        }
        silences
    }

    fn share(&self, gossip: Gossip) -> BoxFuture<'_, Vec<Gossip>> {
        Box::pin(async move {
            let incidents = serde_json::to_vec(&gossip).expect("its keys are texts and numbers");
            let answers = self.replica.share_incidents(&incidents, SHARE_TIMEOUT).await;
            answers.iter().filter_map(|answer| serde_json::from_slice(answer).ok()).collect()
        })
    }

    fn save(&self, ledger: Ledger) -> BoxFuture<'_, ()> {
        let disk = RealDisk::shared(&self.data);
        let saving = spawn_blocking(move || {
            let text = serde_json::to_string(&ledger).expect("its keys are texts and numbers");
            if let Err(error) = Note::Incidents.write(&disk, &text) {
                tracing::warn!(%error, "the record of notifications was not saved; some may be sent again");
            }
        });
        Box::pin(async { drop(saving.await) })
    }

    fn wall_ms(&self) -> i64 {
        host::wall_ms()
    }
}

/// Reads the ledger from the data directory. A node without one begins with an empty ledger.
fn load(data: &Path) -> Result<Ledger> {
    match Note::Incidents.read(&RealDisk::shared(data))? {
        Some(text) => Ok(serde_json::from_str(&text)?),
        None => Ok(Ledger::default()),
    }
}

fn settings(config: &Config) -> Settings {
    let receivers = config.notify.iter().map(|(name, settings)| (name.clone(), receiver(name, settings)));
    Settings { cluster: config.node.cluster.clone(), receivers: receivers.collect() }
}

/// Builds a receiver from its settings. An unusable URL is logged, and stays in the receiver as an error.
fn receiver(name: &str, settings: &config::notify::Receiver) -> notify::Receiver {
    let target = settings.target().inspect_err(|error| {
        tracing::error!(
            receiver = name,
            error,
            "the URL of a receiver is unusable; correct it and send SIGHUP"
        )
    });
    let network = match settings.proxy().expect("the file was checked") {
        Some(proxy) => exchanges::network_behind(proxy, settings.proxy_login.clone()),
        None => exchanges::network(),
    };
    notify::Receiver {
        kind: settings.kind.parse().expect("the file was checked"),
        target,
        network,
        interval: settings.interval.map_or(HEARTBEAT_INTERVAL, |interval| interval.0),
    }
}
