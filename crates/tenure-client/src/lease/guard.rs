//! The lease guard, and the task that renews its lease in the background.
//!
//! The guard compares its deadline with the clock itself, so it is right also while the task does not run. Both read the clock under
//! the lock of the state: no late answer can extend a lease that was seen as lost.

use std::fmt;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::Status;

use super::renewals::{Next, Renewals};
use super::{LeaseOptions, no_answer};
use crate::failover::{Hedge, Nodes};
use crate::limits::CALL_TIMEOUT;
use crate::{BootTime, Client, Error, request_id, v1};

/// A held lease. A task renews it after a third of its TTL, and asks the next node whenever one is silent.
///
/// A process can be suspended right after any check, so pass the [token](Self::token) to everything that the lease protects.
/// Dropping the guard stops the renewals, and the lease expires. [`release`](Self::release) frees it at once.
#[must_use = "dropping the guard stops the renewals"]
pub struct LeaseGuard {
    grant: Arc<Grant>,
    state: watch::Receiver<State>,
    task: JoinHandle<()>,
}

/// The reason why a lease is lost. The holder must stop; it can then acquire the lease again, under a new token.
#[derive(Clone, Debug, thiserror::Error)]
#[allow(clippy::exhaustive_enums, reason = "closed: released programs match it without a wildcard")]
pub enum LeaseLost {
    /// The validity has passed: the cluster was unreachable, or this process was suspended.
    #[error("no renewal succeeded in time")]
    Overdue,
    /// The cluster has refused a renewal: the lease is free, or held under another token.
    #[error("{}", .0.message())]
    Refused(Status),
}

struct Grant {
    nodes: Arc<Nodes>,
    options: LeaseOptions,
    token: u64,
}

struct State {
    valid_until: BootTime,
    /// The loss to report from `valid_until` on.
    loss: LeaseLost,
}

impl LeaseGuard {
    /// Starts to renew a lease whose request was first sent at `sent`.
    pub(super) fn start(nodes: Arc<Nodes>, options: LeaseOptions, token: u64, sent: BootTime) -> Self {
        let (tx, state) =
            watch::channel(State { valid_until: sent + options.validity(), loss: LeaseLost::Overdue });
        let grant = Arc::new(Grant { nodes, options, token });
        Self { task: tokio::spawn(grant.clone().keep(sent, tx)), grant, state }
    }

    /// Returns the name of the lease.
    pub fn name(&self) -> &str {
        &self.grant.options.name
    }

    /// Returns the fencing token. It is greater than that of every earlier grant.
    pub fn token(&self) -> u64 {
        self.grant.token
    }

    /// Returns the end of the validity: until then the lease does not expire, even if no renewal succeeds any more. It counts from
    /// the sending of the last successful request, and is in the past once the lease is lost.
    pub fn valid_until(&self) -> BootTime {
        self.state.borrow().valid_until
    }

    /// Fails if the lease is lost. It reads the clock and does no I/O.
    pub fn check(&self) -> Result<(), LeaseLost> {
        self.state.borrow().check().map(drop)
    }

    /// Waits until the lease is lost. Cancel safe: use it in `select!` beside the work that needs the lease.
    pub async fn lost(&self) -> LeaseLost {
        loop {
            if let Err(loss) = self.extended(self.valid_until()).await {
                return loss;
            }
        }
    }

    /// Waits until the lease is valid for longer than `beyond`, and returns the new end of its validity. Cancel safe.
    pub async fn extended(&self, beyond: BootTime) -> Result<BootTime, LeaseLost> {
        let mut state = self.state.clone();
        loop {
            let valid_until = state.borrow_and_update().check()?;
            if valid_until > beyond {
                return Ok(valid_until);
            }
            tokio::select! {
                Ok(()) = state.changed() => {}
                () = valid_until.reached() => {}
            }
        }
    }

    /// Stops the renewals and frees the lease, so that the next holder need not wait for its expiry. If this fails with an error
    /// other than [a lost lease](Error::is_lease_lost), the lease expires.
    pub async fn release(self) -> Result<(), Error> {
        self.free(false).await
    }

    /// Releases the lease because the program has failed. If the grant was short, that does not restart the strategy's
    /// `cancel_after_lease_loss_ms`, so a bot that keeps crashing does not keep its orders alive.
    pub async fn release_after_failure(self) -> Result<(), Error> {
        self.free(true).await
    }

    async fn free(self, failed: bool) -> Result<(), Error> {
        self.task.abort();
        let Grant { nodes, options, token } = &*self.grant;
        let (name, holder) = (options.name.clone(), options.holder.clone());
        let request = &v1::ReleaseRequest { name, holder, token: *token, request_id: request_id(), failed };
        let call = |node| async move { Client::leases(node).release(request.clone()).await };
        let asking = nodes.hedged(Hedge::AnyNode { pause: options.retry_after() }, call);
        timeout(CALL_TIMEOUT, asking).await.map_err(|_| no_answer())?.map(drop)
    }
}

impl Drop for LeaseGuard {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl fmt::Debug for LeaseGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaseGuard")
            .field("name", &self.name())
            .field("token", &self.token())
            .finish_non_exhaustive()
    }
}

impl State {
    fn check(&self) -> Result<BootTime, LeaseLost> {
        if BootTime::now() < self.valid_until { Ok(self.valid_until) } else { Err(self.loss.clone()) }
    }
}

impl Grant {
    /// Renews the lease until it is lost.
    async fn keep(self: Arc<Self>, granted: BootTime, state: watch::Sender<State>) {
        let grant = &*self;
        let mut renewals = Renewals::new(&grant.options, granted);
        let mut attempts = FuturesUnordered::new();
        let mut turns = grant.nodes.turns().cycle();
        loop {
            let now = BootTime::now();
            let until = match renewals.next(now) {
                Next::Lost => return,
                Next::Wait { until } => until,
                Next::Renew => {
                    renewals.has_sent(now);
                    let index = turns.next().expect("a node has granted the lease");
                    attempts.push(async move { (now, grant.renew(index).await) });
                    continue;
                }
            };
            let (sent, answer) = tokio::select! {
                biased;
                Some(answer) = attempts.next() => answer,
                () = until.reached() => continue,
            };
            match answer {
                Ok(()) => {
                    let is_extended = state.send_if_modified(|state| {
                        let extends = renewals.has_succeeded(sent, BootTime::now());
                        state.valid_until = renewals.valid_until();
                        extends
                    });
                    if is_extended {
                        attempts.clear();
                        turns = grant.nodes.turns().cycle();
                    }
                }
                Err(ref error @ Error::Refused { ref status }) if error.is_lease_lost() => {
                    let valid_until = renewals.valid_until().min(BootTime::now());
                    state.send_replace(State { valid_until, loss: LeaseLost::Refused(status.clone()) });
                    return;
                }
                Err(error) => {
                    let why = error.status().map(Status::message);
                    tracing::warn!(
                        lease = grant.options.name,
                        why,
                        "a renewal has an unknown outcome; retrying"
                    );
                }
            }
        }
    }

    /// Tries once to renew the lease at one node. Each attempt has its own request id, because it counts from its own sending.
    async fn renew(&self, index: usize) -> Result<(), Error> {
        let request = v1::RenewRequest {
            name: self.options.name.clone(),
            holder: self.options.holder.clone(),
            token: self.token,
            ttl_ms: Some(self.options.ttl_ms),
            request_id: request_id(),
        };
        let call = self.nodes.ask(index, |node| async move { Client::leases(node).renew(request).await });
        timeout(self.options.attempt_timeout(), call).await.map_err(|_| no_answer())?.map(drop)
    }
}
