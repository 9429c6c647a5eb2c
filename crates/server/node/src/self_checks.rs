//! Finds faults that do no harm until the next restart or election: in the node's certificates, in its other
//! files, and in new connections to its peers. Open connections and loaded files hide them.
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
    /// Id of the node to which a connection failed.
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
        let checks = Arc::new(Self {
            security: security.clone(),
            found: Mutex::default(),
            check_now: watch::Sender::new(()),
        });

        // This check also loads certificates whose files were replaced.
        let certificates = security.clone();
        checks.repeat(Kind::Certificate, move |_| {
            let security = certificates.clone();
            in_background(move || security.reload())
        });

        let peers = replica.clone();
        let dialer = Arc::new(security.dialer());
        checks.repeat(Kind::Peer, move |only| probe_peers(peers.clone(), dialer.clone(), only));

        // The config file may be a pipe, which can be read only once.
        if file.is_file() {
            let started_with = Arc::new((file, config.clone()));
            let replica = replica.clone();
            checks.repeat(Kind::File, move |_| {
                let started_with = started_with.clone();
                let is_member = replica.cluster_id().is_some();
                in_background(move || {
                    let (file, running) = &*started_with;
                    Vec::from_iter(preflight::check_restart(file, running, is_member).err())
                })
            });
        }
        checks
    }

    /// Returns the faults of the last checks, each with the age of its check.
    pub(crate) fn list(&self) -> Vec<v1::LatentFault> {
        let mut listed = Vec::new();
        for (kind, (began, faults)) in self.found().iter() {
            let kind = (*kind).into();
            let age_ms = began.elapsed().as_millis().try_into().unwrap_or(u64::MAX);
            listed.extend(faults.iter().map(|fault| v1::LatentFault {
                kind,
                what: fault.what.clone(),
                peer: fault.peer,
                age_ms,
                tls: fault.is_of_tls,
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
        let began = Instant::now();
        let faults = self.security.reload();
        let result = if faults.is_empty() { Ok(()) } else { Err(faults.join("; ")) };
        self.record(Kind::Certificate, began, faults.into_iter().map(Fault::from).collect());
        self.check_now();
        result
    }

    /// Repeats a check for ever: in full every [`CHECK_INTERVAL`] and on request, and as a recheck every
    /// [`RECHECK_INTERVAL`] while it finds faults. `check` receives `None` for a full check, and the peers
    /// with a fault for a recheck.
    fn repeat<F>(self: &Arc<Self>, kind: Kind, check: impl Fn(Option<Vec<u64>>) -> F + Send + 'static)
    where
        F: Future<Output = Vec<Fault>> + Send,
    {
        let this = self.clone();
        let mut requested = self.check_now.subscribe();
        tokio::spawn(async move {
            let mut peers_to_recheck = None;
            let mut full_check_due = Instant::now();
            loop {
                // Rechecks do not postpone the next full check.
                let began = Instant::now();
                if peers_to_recheck.is_none() {
                    full_check_due = began + CHECK_INTERVAL;
                }

                let checking = check(peers_to_recheck);
                let faults = checking.await;
                let failed_peers = Vec::from_iter(faults.iter().filter_map(|fault| fault.peer));
                let pause =
                    if faults.is_empty() { full_check_due - Instant::now() } else { RECHECK_INTERVAL };
                this.record(kind, began, faults);

                let is_requested = timeout(pause, requested.changed()).await.is_ok();
                let is_recheck = !is_requested && Instant::now() < full_check_due;
                peers_to_recheck = is_recheck.then_some(failed_peers);
            }
        });
    }

    /// Stores the result of a check, and logs the faults that the previous one did not have.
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
        // A handshake that TLS itself has refused has this kind of error.
        let is_of_tls = error.kind() == ErrorKind::InvalidData;
        Some(Fault { what: format!("{peer}: {error}"), peer: Some(id.0), is_of_tls })
    };

    let mut others = replica.members();
    others.retain(|member| {
        member.id != replica.node() && only.as_ref().is_none_or(|only| only.contains(&member.id.0))
    });
    join_all(others.into_iter().map(probe)).await.into_iter().flatten().collect()
}
