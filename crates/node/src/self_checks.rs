//! Finds faults that do no harm until the next restart or election: in the node's certificates, in its other files, and in new
//! connections to its peers. Open connections and loaded files hide them.
//!
//! The status of the node lists the results. A fault is logged once.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consensus::{Member, Replica};
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use wire::v1::{self, LatentFaultKind as Kind};

use crate::config::Config;
use crate::preflight;
use crate::security::Security;

/// Interval of each check.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Pause after a check with a fault, so that a correction shows soon.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The results of the last checks.
pub(crate) struct SelfChecks {
    security: Security,
    /// For each kind: the beginning of its last check, and the faults.
    found: Mutex<BTreeMap<Kind, (Instant, Vec<Fault>)>>,
    check_now: watch::Sender<()>,
}

#[derive(PartialEq)]
struct Fault {
    what: String,
    peer: Option<u64>,
    is_of_tls: bool,
}

impl From<String> for Fault {
    fn from(what: String) -> Self {
        Self { what, peer: None, is_of_tls: false }
    }
}

impl SelfChecks {
    /// Starts the checks of a node that was started with `config` from `file`.
    pub(crate) fn watch(file: PathBuf, config: &Config, security: &Security, replica: &Replica) -> Arc<Self> {
        let (found, check_now) = (Mutex::default(), watch::Sender::new(()));
        let faults = Arc::new(Self { security: security.clone(), found, check_now });
        let certificates = security.clone();
        faults.repeat(Kind::Certificate, move |_| {
            let security = certificates.clone();
            in_background(move || security.reload())
        });
        let (peers, dialer) = (replica.clone(), Arc::new(security.dialer()));
        faults.repeat(Kind::Peer, move |only| probe_peers(peers.clone(), dialer.clone(), only));
        // A pipe can be read only once.
        if file.is_file() {
            let (started, replica) = (Arc::new((file, config.clone())), replica.clone());
            faults.repeat(Kind::File, move |_| {
                let (started, is_member) = (started.clone(), replica.cluster_id().is_some());
                in_background(move || {
                    Vec::from_iter(preflight::check_restart(&started.0, &started.1, is_member).err())
                })
            });
        }
        faults
    }

    pub(crate) fn list(&self) -> Vec<v1::LatentFault> {
        let mut listed = Vec::new();
        for (kind, (began, faults)) in self.found().iter() {
            let (kind, age_ms) = ((*kind).into(), began.elapsed().as_millis().try_into().unwrap_or(u64::MAX));
            listed.extend(faults.iter().map(|it| v1::LatentFault {
                kind,
                what: it.what.clone(),
                peer: it.peer,
                age_ms,
                tls: it.is_of_tls,
            }));
        }
        listed
    }

    /// Repeats all checks at once, in the background.
    pub(crate) fn check_now(&self) {
        self.check_now.send_replace(());
    }

    /// Loads the certificates from their files, and returns their faults as an error.
    pub(crate) fn reload_certificates(&self) -> Result<(), String> {
        let (began, faults) = (Instant::now(), self.security.reload());
        let result = if faults.is_empty() { Ok(()) } else { Err(faults.join("; ")) };
        self.record(Kind::Certificate, began, faults.into_iter().map(Fault::from).collect());
        self.check_now();
        result
    }

    /// Repeats a check for ever. For a recheck it receives the peers with a fault.
    fn repeat<F>(self: &Arc<Self>, kind: Kind, check: impl Fn(Option<Vec<u64>>) -> F + Send + 'static)
    where
        F: Future<Output = Vec<Fault>> + Send,
    {
        let (this, mut requested) = (self.clone(), self.check_now.subscribe());
        tokio::spawn(async move {
            let (mut only, mut due) = (None, Instant::now());
            loop {
                let began = Instant::now();
                if only.is_none() {
                    due = began + CHECK_INTERVAL;
                }
                let checking = check(only);
                let faults = checking.await;
                let failed = Vec::from_iter(faults.iter().filter_map(|fault| fault.peer));
                let pause = if faults.is_empty() { due - Instant::now() } else { RECHECK_INTERVAL };
                this.record(kind, began, faults);
                let is_requested = timeout(pause, requested.changed()).await.is_ok();
                only = (!is_requested && Instant::now() < due).then_some(failed);
            }
        });
    }

    fn record(&self, kind: Kind, began: Instant, faults: Vec<Fault>) {
        let mut found = self.found();
        let known = found.remove(&kind).map(|(_, known)| known).unwrap_or_default();
        for Fault { what, peer, .. } in faults.iter().filter(|fault| !known.contains(fault)) {
            match kind {
                Kind::Certificate => tracing::error!(error = what, "the certificates are wrong"),
                Kind::Peer => {
                    tracing::warn!(peer, error = what, "a new connection to another node failed")
                }
                Kind::File | Kind::Unspecified => {
                    tracing::warn!(error = what, "a restart of this node is unsafe")
                }
            }
        }
        found.insert(kind, (began, faults));
    }

    fn found(&self) -> MutexGuard<'_, BTreeMap<Kind, (Instant, Vec<Fault>)>> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs a check that reads files or resolves names.
async fn in_background(check: impl FnOnce() -> Vec<String> + Send + 'static) -> Vec<Fault> {
    spawn_blocking(check).await.unwrap_or_default().into_iter().map(Fault::from).collect()
}

/// Opens a new connection to each other member, or only to these.
async fn probe_peers(replica: Replica, dialer: Arc<tls::Dialer>, only: Option<Vec<u64>>) -> Vec<Fault> {
    let probe = async |Member { id, peer, .. }| {
        let error = dialer.probe(id.0, &peer).await.err()?;
        let is_of_tls = error.kind() == ErrorKind::InvalidData;
        Some(Fault { what: format!("{peer}: {error}"), peer: Some(id.0), is_of_tls })
    };
    let mut others = replica.members();
    others.retain(|it| it.id != replica.node() && only.as_ref().is_none_or(|only| only.contains(&it.id.0)));
    join_all(others.into_iter().map(probe)).await.into_iter().flatten().collect()
}
