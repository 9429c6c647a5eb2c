//! The lease guard, and the task that renews its lease in the background.
//!
//! The guard compares its deadline with the clock itself, so it is right also while the task does not run.
//! Both read the clock under the lock of the state: no late answer can extend a lease that was seen as lost.
//!
//! The optional *watchdog* gives the lease up when the bot stops calling `alive`. A *hand-over* is an
//! operator's request that the holder releases the lease for a standby.

use std::convert::Infallible;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::renewals::{Next, Renewals};
use super::watchdog::Watchdog;
use super::{LeaseOptions, no_answer, reports};
use crate::failover::{Hedge, Nodes};
use crate::limits::{CALL_TIMEOUT, HANG_REPORT_TIMEOUT, REPORT_INTERVAL};
use crate::{BootTime, Client, Error, Reason, request_id, v1};

/// A held lease. A task renews it after a third of its TTL, and asks the next node whenever one is silent.
///
/// A process can be suspended right after any check, so pass the [token](Self::token) to everything that the
/// lease protects. Dropping the guard stops the renewals, and the lease expires. [`release`](Self::release)
/// frees it at once.
#[must_use = "dropping the guard stops the renewals"]
pub struct LeaseGuard {
    grant: Arc<Grant>,
    state: watch::Receiver<State>,
    task: JoinHandle<()>,
}

/// The reason why a lease is lost. The holder must stop; it can then acquire the lease again, under a new
/// token.
#[derive(Clone, Debug, thiserror::Error)]
#[allow(clippy::exhaustive_enums, reason = "closed: released programs match it without a wildcard")]
pub enum LeaseLost {
    /// The validity has passed: the cluster was unreachable, or this process was suspended.
    #[error("no renewal succeeded in time")]
    Overdue,
    /// The lease is free, or held under another token: the cluster has refused a renewal, or the guard has
    /// given the lease up for its watchdog or a hand-over. Or the validity has passed while the cluster
    /// refused the holder's login or permission; the lease then expires.
    #[error("{}", .0.message())]
    Refused(Status),
}

/// One grant of a lease, shared by the guard and its background task.
struct Grant {
    nodes: Arc<Nodes>,
    options: LeaseOptions,
    token: u64,
    state: watch::Sender<State>,
    watchdog: Option<Watchdog>,
    /// Set when the guard gives the lease up: whether that is a failure of the bot.
    given_up: OnceLock<bool>,
}

/// The validity of the lease, as the task publishes it to the guard.
struct State {
    valid_until: BootTime,
    /// The loss to report from `valid_until` on.
    loss: LeaseLost,
    /// The refusal of the holder's login or permission since the last renewal. It does not end the validity.
    user_refusal: Option<Status>,
}

impl LeaseGuard {
    /// Starts to renew a lease whose request was first sent at `sent`.
    pub(super) fn start(nodes: Arc<Nodes>, options: LeaseOptions, token: u64, sent: BootTime) -> Self {
        let valid_until = sent + options.validity();
        let (tx, state) = watch::channel(State { valid_until, loss: LeaseLost::Overdue, user_refusal: None });
        let watchdog = options.watchdog.map(Watchdog::new);
        let grant = Arc::new(Grant { nodes, options, token, state: tx, watchdog, given_up: OnceLock::new() });
        Self { task: tokio::spawn(grant.clone().hold(sent)), grant, state }
    }

    /// Returns the name of the lease.
    pub fn name(&self) -> &str {
        &self.grant.options.name
    }

    /// Returns the fencing token. It is greater than that of every earlier grant.
    pub fn token(&self) -> u64 {
        self.grant.token
    }

    /// Returns the end of the validity: until then the lease does not expire, even if no renewal succeeds any
    /// more. It counts from the sending of the last successful request, and is in the past once the lease is
    /// lost.
    pub fn valid_until(&self) -> BootTime {
        self.state.borrow().valid_until
    }

    /// Fails if the lease is lost. It reads the clock and does no I/O.
    pub fn check(&self) -> Result<(), LeaseLost> {
        self.state.borrow().check().map(drop)
    }

    /// Gives the [watchdog](LeaseOptions::with_watchdog) a sign of life, and fails if the lease is lost. It
    /// does no I/O.
    ///
    /// Call it where the bot has saved its state and could end. If an operator has asked for a hand-over, the
    /// lease is lost here, and released in the background. A program that then ends must await
    /// [`Self::release`] first.
    pub fn alive(&self) -> Result<(), LeaseLost> {
        if let Some(watchdog) = &self.grant.watchdog {
            watchdog.note_sign();
            if watchdog.is_asked_to_give_way() {
                // `false`: a hand-over is no failure of the bot.
                self.grant.give_up("an operator has asked for a hand-over", false);
            }
        }
        self.check()
    }

    /// Awaits a future during which the bot counts as alive, such as an order that must outlast a failover or
    /// a kill switch.
    pub async fn waiting<T>(&self, future: impl Future<Output = T>) -> T {
        let _wait = self.grant.watchdog.as_ref().map(Watchdog::begin_wait);
        future.await
    }

    /// Waits until the lease is lost. Cancel safe: use it in `select!` beside the work that needs the lease.
    pub async fn lost(&self) -> LeaseLost {
        loop {
            if let Err(loss) = self.extended(self.valid_until()).await {
                return loss;
            }
        }
    }

    /// Waits until the lease is valid for longer than `beyond`, and returns the new end of its validity.
    /// Cancel safe.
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

    /// Stops the renewals and frees the lease, so that the next holder need not wait for its expiry. If this
    /// fails with an error other than [a lost lease](Error::is_lease_lost), the lease expires.
    pub async fn release(self) -> Result<(), Error> {
        self.free(false).await
    }

    /// Releases the lease because the program has failed. If the grant was short, that does not restart the
    /// strategy's `cancel_after_lease_loss_ms`, so a bot that keeps crashing does not keep its orders alive.
    pub async fn release_after_failure(self) -> Result<(), Error> {
        self.free(true).await
    }

    /// Stops the renewals and releases the lease. `failed` marks the release as a failure of the bot.
    async fn free(self, failed: bool) -> Result<(), Error> {
        self.task.abort();

        // If the guard has given the lease up already, the cause of that decides.
        self.grant.release(self.grant.given_up.get().copied().unwrap_or(failed)).await
    }
}

impl Drop for LeaseGuard {
    fn drop(&mut self) {
        // The task of a lease that was given up renews nothing, and ends after its release.
        if self.grant.given_up.get().is_none() {
            self.task.abort();
        }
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
    /// Returns whether the cluster has refused a renewal, or the guard has given the lease up.
    fn is_refused(&self) -> bool {
        matches!(self.loss, LeaseLost::Refused(_))
    }

    /// Returns the end of the validity, or the loss if that has passed.
    fn check(&self) -> Result<BootTime, LeaseLost> {
        if BootTime::now() < self.valid_until {
            return Ok(self.valid_until);
        }
        match (&self.loss, &self.user_refusal) {
            (LeaseLost::Overdue, Some(refusal)) => Err(LeaseLost::Refused(refusal.clone())),
            (loss, _) => Err(loss.clone()),
        }
    }
}

impl Grant {
    /// The background task: renews the lease until it is lost. If the guard has given it up, releases it.
    /// `granted` is the time at which the request for the lease was sent.
    async fn hold(self: Arc<Self>, granted: BootTime) {
        let Some(watchdog) = &self.watchdog else { return self.renew_until_lost(granted).await };

        // With a watchdog the task also reports on the bot. It ends early if the bot is silent for too long,
        // or if `alive` has given the lease up for a hand-over.
        let mut state = self.state.subscribe();
        let silence = tokio::select! {
            () = self.renew_until_lost(granted) => None,
            never = self.report(watchdog) => match never {},
            timeout = watchdog.expired() => Some(timeout),
            _ = state.wait_for(State::is_refused) => None,
        };
        if let Some(silence) = silence {
            // The report comes first, because a program that learns of the loss ends this task. `true` marks
            // the release as a failure of the bot.
            self.report_hang(silence).await;
            self.give_up(&format!("the bot has given no sign of life for {silence:?}"), true);
        }

        // If this fails, the lease expires.
        if let Some(has_failed) = self.given_up.get() {
            let _ = self.release(*has_failed).await;
        }
    }

    /// Reports the bot's silence, and notes a request to hand the lease over.
    async fn report(&self, watchdog: &Watchdog) -> Infallible {
        loop {
            let silence_ms = u64::try_from(watchdog.silence().as_millis()).ok();
            let report = v1::HolderReport { silence_ms, ..Default::default() };

            let answer = reports::send(&self.nodes, &self.options.name, self.token, report).await;
            if answer.is_ok_and(|answer| answer.hand_over) {
                watchdog.ask_to_give_way();

                // A node usually holds its answer back, which paces this loop. While a hand-over is requested
                // it answers at once, so the loop must pause by itself.
                sleep(REPORT_INTERVAL).await;
            }
        }
    }

    /// Reports how long the bot has not worked. Without that, its release would count as a crash.
    async fn report_hang(&self, silence: Duration) {
        let silence_ms = u64::try_from(silence.as_millis()).ok();
        let report = v1::HolderReport { silence_ms, phase: v1::BotPhase::Hung.into(), ..Default::default() };
        let _ =
            timeout(HANG_REPORT_TIMEOUT, reports::send(&self.nodes, &self.options.name, self.token, report))
                .await;
    }

    /// Marks the lease as lost by the guard's own decision, so that the task releases it. `has_failed` is
    /// true for a hung bot, and false for a hand-over.
    fn give_up(&self, why: &str, has_failed: bool) {
        self.given_up.get_or_init(|| has_failed);
        self.lose(Reason::Expired.status(format!("the lease was given up: {why}")));
    }

    /// Marks the lease as lost from now on. The first reason stays.
    fn lose(&self, refusal: Status) {
        self.state.send_if_modified(|state| {
            let is_first = !state.is_refused();
            if is_first {
                let valid_until = state.valid_until.min(BootTime::now());
                *state = State { valid_until, loss: LeaseLost::Refused(refusal), user_refusal: None };
            }
            is_first
        });
    }

    /// Asks the cluster to free the lease. A late copy is harmless, because it names this grant's token.
    async fn release(&self, failed: bool) -> Result<(), Error> {
        let Self { nodes, options, token, .. } = self;
        let (name, holder) = (options.name.clone(), options.holder.clone());
        let request = &v1::ReleaseRequest {
            name,
            holder,
            token: *token,
            request_id: request_id(),
            failed,
            reason: None,
        };

        let call = |node| async move { Client::leases(node).release(request.clone()).await };
        let asking = nodes.hedged(Hedge::AnyNode { pause: options.retry_after() }, call);
        timeout(CALL_TIMEOUT, asking).await.map_err(|_| no_answer())?.map(drop)
    }

    /// Renews the lease until it is lost. While a renewal has no answer, the next node gets one too, so
    /// several can be in flight.
    async fn renew_until_lost(&self, granted: BootTime) {
        let mut renewals = Renewals::new(&self.options, granted);
        let mut attempts = FuturesUnordered::new();
        let mut turns = self.nodes.turns().cycle();

        loop {
            // Each attempt keeps the time of its sending, from which its validity would count.
            let now = BootTime::now();
            let until = match renewals.next(now) {
                Next::Lost => return,
                Next::Wait { until } => until,
                Next::Renew => {
                    renewals.has_sent(now);
                    let index = turns.next().expect("a node has granted the lease");
                    attempts.push(async move { (now, self.renew(index).await) });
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
                    // The clock is read under the lock of the state, so a lease that the guard has seen as
                    // lost stays lost.
                    let is_extended = self.state.send_if_modified(|state| {
                        let extends = !state.is_refused() && renewals.has_succeeded(sent, BootTime::now());
                        if extends {
                            state.valid_until = renewals.valid_until();
                            state.user_refusal = None;
                        }
                        extends
                    });

                    // The other attempts are no longer needed. The next renewal begins at the node that has
                    // answered.
                    if is_extended {
                        attempts.clear();
                        turns = self.nodes.turns().cycle();
                    }
                }
                Err(ref error @ Error::Refused { ref status }) if error.is_lease_lost() => {
                    return self.lose(status.clone());
                }
                // The lease stays valid for its time, and an admin can give a permission back.
                Err(error) if error.refuses_user() => {
                    let why = error.status().map(Status::message);
                    tracing::warn!(lease = self.options.name, why, "a renewal was refused; retrying");
                    self.state.send_modify(|state| state.user_refusal = error.status().cloned());
                }
                // Any other error proves nothing. The schedule decides when to retry, and when the lease is
                // lost.
                Err(error) => {
                    let why = error.status().map(Status::message);
                    tracing::warn!(
                        lease = self.options.name,
                        why,
                        "a renewal has an unknown outcome; retrying"
                    );
                }
            }
        }
    }

    /// Tries once to renew the lease at one node. Each attempt has its own request id, because it counts from
    /// its own sending.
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
