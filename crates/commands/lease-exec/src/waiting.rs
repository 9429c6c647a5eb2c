//! The keeper before the grant: waits for the lease as a standby, and acquires it.
//!
//! Each wait also reacts to signals.

use std::cell::Cell;
use std::pin::pin;
use std::time::{Duration, SystemTime};

use cli_common::failure::{Exit, Failure};
use rustix::process::Signal;
use tenure_client::{Acquisition, BootTime, Client, Error, LeaseGuard, LeaseOptions, v1};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::fitness::{Fitness, Needs};
use crate::limits::{LAST_ANSWER_WITHIN, PAUSE_AFTER_ERROR, RELEASE_WITHIN};
use crate::stop_signals::StopSignals;
use crate::{Exec, LOG_TARGET};

/// Reason of the failure when a request to stop comes before the program has started.
pub(crate) const STOPPED: &str = "STOPPED";

pub(crate) struct Grant {
    pub(crate) lease: LeaseGuard,
    /// The wall-clock time of its request.
    pub(crate) sent: SystemTime,
    /// Whether the predecessor had no route to the exchange when it was seen last.
    pub(crate) follows_cut_off_holder: bool,
}

struct Waiter<'a> {
    client: &'a Client,
    exec: &'a Exec,
    wanted: &'a LeaseOptions,
    fitness: &'a watch::Sender<Fitness>,
    is_holder_cut_off: &'a Cell<bool>,
}

/// The cause for which an attempt has brought no grant.
enum Obstacle {
    Held(Box<v1::Lease>),
    Unanswered(Error),
    Unfit(String),
}

/// Acquires the lease. Waits up to `--wait` for it to become free, and for this machine to become fit.
pub(crate) async fn acquire(
    needs: &Needs<'_>,
    exec: &Exec,
    wanted: &LeaseOptions,
    stops: &mut StopSignals,
) -> Result<Grant, Failure> {
    let first_check = unless_stopped(exec, stops, async { Ok(needs.check().await?) }).await?;
    let fitness = &watch::Sender::new(first_check);
    let is_holder_cut_off = &Cell::new(false);

    // `follow` repeats the check of fitness in the background for as long as the wait lasts.
    let waiter = Waiter { client: needs.client, exec, wanted, fitness, is_holder_cut_off };
    tokio::select! {
        grant = waiter.wait(stops) => grant,
        never = needs.follow(fitness, || is_holder_cut_off.get()) => never,
    }
}

impl Waiter<'_> {
    async fn wait(&self, stops: &mut StopSignals) -> Result<Grant, Failure> {
        let give_up_at = self.exec.wait.map(|wait| BootTime::now() + wait);
        let mut last_logged = String::new();
        loop {
            let obstacle = match self.attempt(stops).await? {
                Ok(grant) => return Ok(grant),
                Err(obstacle) => obstacle,
            };

            let failure = obstacle.failure(self.exec);
            let left = give_up_at.map_or(Duration::MAX, |at| BootTime::now().until(at));
            if left.is_zero() {
                return Err(failure);
            }

            // A standby can wait for days, so an obstacle is logged only when it changes.
            if last_logged != failure.message {
                obstacle.log(&self.exec.name, &failure.message);
                last_logged = failure.message;
            }

            tokio::select! {
                biased;
                signal = stops.next() => return Err(stopped(self.exec, signal)),
                _ = timeout(left, self.pause(&obstacle)) => {}
            }
        }
    }

    /// Requests the lease once, unless this machine must not take it. The outer error ends the wait, and an
    /// obstacle leads to another attempt.
    async fn attempt(&self, stops: &mut StopSignals) -> Result<Result<Grant, Obstacle>, Failure> {
        if let Some(why) = self.fitness.borrow().obstacle() {
            return Ok(Err(Obstacle::Unfit(why)));
        }

        let sent = SystemTime::now();
        match self.request(stops).await? {
            Ok(Acquisition::Granted(lease)) => {
                Ok(Ok(Grant { lease, sent, follows_cut_off_holder: self.is_holder_cut_off.get() }))
            }
            Ok(Acquisition::Held(held)) => Ok(Err(Obstacle::Held(Box::new(held)))),
            Err(error) if error.is_permanent() => Err(error.into()),
            Err(error) => Ok(Err(Obstacle::Unanswered(error))),
        }
    }

    /// Sends the request. After a signal to stop, a grant that still arrives is released.
    async fn request(&self, stops: &mut StopSignals) -> Result<Result<Acquisition, Error>, Failure> {
        let mut request = pin!(self.client.try_acquire(self.wanted));
        let signal = tokio::select! {
            biased;
            answer = &mut request => return Ok(answer),
            signal = stops.next() => signal,
        };

        // The request may be granted all the same. Unless it is released, the lease stays blocked until it
        // expires.
        let last = tokio::select! {
            last = timeout(LAST_ANSWER_WITHIN, &mut request) => last,
            _ = stops.next() => return Err(stopped(self.exec, signal)),
        };
        if let Ok(Ok(Acquisition::Granted(lease))) = last {
            // Not a failure of the program, which never started.
            release(lease, false).await;
        }
        Err(stopped(self.exec, signal))
    }

    /// Waits until the next attempt is due. During the wait the cluster lists this standby, even if it is
    /// unfit.
    async fn pause(&self, obstacle: &Obstacle) {
        let describe = |seen: &v1::Lease| {
            self.is_holder_cut_off
                .set(seen.report.as_ref().is_some_and(|report| report.cut_off_ms.is_some()));
            self.fitness.borrow().standby(self.wanted.holder())
        };

        match obstacle {
            Obstacle::Held(held) => self.client.stand_by_as(held, describe).await,
            Obstacle::Unanswered(_) => sleep(PAUSE_AFTER_ERROR).await,
            Obstacle::Unfit(_) => {
                // No request was sent, so only the name is known. The call returns at once if the lease is
                // free, so a machine that is still unfit pauses after it.
                let unknown = v1::Lease { name: self.exec.name.clone(), ..Default::default() };
                self.client.stand_by_as(&unknown, describe).await;
                if self.fitness.borrow().obstacle().is_some() {
                    sleep(PAUSE_AFTER_ERROR).await;
                }
            }
        }
    }
}

impl Obstacle {
    /// Logs the wait. An unfit machine gets a warning, because it may wait until an operator acts.
    fn log(&self, lease: &str, why: &str) {
        if matches!(self, Self::Unfit(_)) {
            tracing::warn!(target: LOG_TARGET, lease, why, "waiting for the lease");
        } else {
            tracing::info!(target: LOG_TARGET, lease, why, "waiting for the lease");
        }
    }

    fn failure(&self, exec: &Exec) -> Failure {
        match self {
            Self::Held(held) => not_acquired(exec, "HELD", &format!("it is held by {}", held.holder())),
            Self::Unfit(why) => not_acquired(exec, "UNFIT", &format!("this machine is unfit: {why}")),
            Self::Unanswered(error) => {
                let cause = Failure::from_status_of(error.clone());
                let next = "check --endpoints, then run tenure status".to_owned();
                Failure { next, ..not_acquired(exec, &cause.reason, &cause.message) }
            }
        }
    }
}

/// Releases the lease, so that the next holder need not wait for its expiry. Another holder may already have
/// it, which is no error.
pub(crate) async fn release(lease: LeaseGuard, has_failed: bool) {
    let (name, token) = (lease.name().to_owned(), lease.token());
    let release =
        async { if has_failed { lease.release_after_failure().await } else { lease.release().await } };

    match timeout(RELEASE_WITHIN, release).await {
        Ok(Ok(())) => tracing::info!(target: LOG_TARGET, lease = name, token, "released the lease"),
        Ok(Err(error)) if error.is_lease_lost() => {}
        _ => {
            tracing::warn!(target: LOG_TARGET, lease = name, token, "the lease could not be released; it will expire")
        }
    }
}

/// Awaits a step before the start of the program, or a request to stop.
pub(crate) async fn unless_stopped<T>(
    exec: &Exec,
    stops: &mut StopSignals,
    step: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        result = step => result,
        signal = stops.next() => Err(stopped(exec, signal)),
    }
}

pub(crate) fn stopped(exec: &Exec, signal: Signal) -> Failure {
    let name = match signal {
        Signal::TERM => "SIGTERM",
        Signal::INT => "SIGINT",
        _ => "SIGHUP",
    };
    not_acquired(exec, STOPPED, &format!("stopped by {name} before the program was started"))
}

fn not_acquired(exec: &Exec, reason: &str, why: &str) -> Failure {
    let message = format!("lease {} was not acquired: {why}", exec.name);
    Failure::new(Exit::NeverAcquired, reason, message, &format!("tenure lease get {}", exec.name))
}
