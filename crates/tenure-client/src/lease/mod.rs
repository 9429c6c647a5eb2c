//! Leases: acquiring one, and the guard that renews it. A holder runs for years, through failovers, so it
//! never waits for a single node: after a pause the next one is asked as well.
//!
//! Invariants:
//! - Validity counts from the first sending of a request, never from its answer.
//! - A renewal with an unknown outcome counts neither as success nor as loss.
//! - A guard that has reported its lease as lost never becomes valid again.
//!
//! Read in this order: [`options`] and [`renewals`] (deadlines, without I/O), then [`guard`] with its
//! [`watchdog`] and [`reports`], and [`state`].

mod guard;
mod options;
mod renewals;
mod reports;
mod state;
mod watchdog;

use std::time::Duration;

pub use guard::{LeaseGuard, LeaseLost};
pub use options::LeaseOptions;
use tokio::time::{sleep, timeout};
use tonic::Status;

use crate::failover::Hedge;
use crate::limits::{ACQUIRE_PAUSE_MAX, ACQUIRE_PAUSE_MIN, ROUND_PAUSE, STAND_BY_RETRY_AFTER};
use crate::{BootTime, Client, Error, LeaseWatch, request_id, v1};

/// The answer to [`Client::try_acquire`].
#[derive(Debug)]
#[allow(clippy::exhaustive_enums, reason = "closed: released programs match it without a wildcard")]
#[expect(clippy::large_enum_variant, reason = "callers match it at once")]
pub enum Acquisition {
    /// The lease is granted, and the guard renews it.
    Granted(LeaseGuard),
    /// The lease is held already.
    Held(v1::Lease),
}

/// Leases.
impl Client {
    /// Waits until the lease is free, acquires it, and returns the guard that renews it. It retries through
    /// failures of nodes, and fails only with an error that [is permanent](Error::is_permanent).
    ///
    /// To give up, wrap it in a timeout. A lease that is granted to an abandoned call expires after its TTL.
    pub async fn acquire(&self, options: &LeaseOptions) -> Result<LeaseGuard, Error> {
        loop {
            match self.try_acquire(options).await {
                Ok(Acquisition::Granted(guard)) => return Ok(guard),
                Ok(Acquisition::Held(lease)) => self.stand_by(&lease, &options.holder).await,
                Err(error) if error.is_permanent() => return Err(error),
                Err(error) => {
                    tracing::warn!(lease = options.name, %error, "the lease was not acquired; retrying");
                    sleep(ROUND_PAUSE).await;
                }
            }
        }
    }

    /// Requests the lease once, under one request id at all nodes. It times out after a third of the TTL, at
    /// most after 5 s.
    pub async fn try_acquire(&self, options: &LeaseOptions) -> Result<Acquisition, Error> {
        options.validate()?;

        // The validity counts from here, because the cluster cannot have granted the lease earlier.
        let sent = BootTime::now();
        let request = &v1::AcquireRequest {
            name: options.name.clone(),
            holder: options.holder.clone(),
            ttl_ms: options.ttl_ms,
            take_over: options.take_over,
            request_id: request_id(),
        };
        let call = |node| async move { Self::leases(node).acquire(request.clone()).await };
        let asking = self.lease_nodes.hedged(Hedge::AnyNode { pause: options.retry_after() }, call);

        // The timeout is short, because a later grant would already be due for renewal.
        let response = timeout(options.attempt_timeout(), asking).await.map_err(|_| no_answer())??;

        let lease = response.lease.unwrap_or_default();
        // The answer also has a token if the lease is held already, so `acquired` decides.
        Ok(match lease.token {
            Some(token) if response.acquired => Acquisition::Granted(LeaseGuard::start(
                self.lease_nodes.clone(),
                options.clone(),
                token,
                sent,
            )),
            _ => Acquisition::Held(lease),
        })
    }

    /// Waits for a held lease as its standby: the nodes list `holder` for as long as this runs. It writes
    /// nothing to the log, and returns when the next attempt to acquire the lease is due: it is free, or no
    /// node can say.
    pub async fn stand_by(&self, held: &v1::Lease, holder: &str) {
        self.stand_by_as(held, |_| v1::Standby { holder: holder.into(), ..Default::default() }).await;
    }

    /// Does the same as [`Self::stand_by`] for a standby that reports its condition. `describe` returns that
    /// for each announcement, and gets the lease as it was seen last.
    pub async fn stand_by_as(&self, held: &v1::Lease, mut describe: impl FnMut(&v1::Lease) -> v1::Standby) {
        let mut lease = held.clone();
        loop {
            // The nodes list a standby only while it keeps announcing itself. Each answer has the present
            // state of the lease.
            let v1::Standby { holder, unfit, reaches_exchange, fingerprint } = describe(&lease);
            let request =
                &v1::StandByRequest { name: held.name.clone(), holder, unfit, reaches_exchange, fingerprint };
            let call = |node| async move { Self::leases(node).stand_by(request.clone()).await };
            let asking = self.lease_nodes.hedged(Hedge::AnyNode { pause: STAND_BY_RETRY_AFTER }, call);
            lease = match timeout(ACQUIRE_PAUSE_MAX, asking).await {
                Ok(Ok(answer)) => answer.lease.unwrap_or_default(),
                // The announcement has failed, for example because the role may not trade.
                Ok(Err(_)) => return self.wait_to_acquire(held).await,
                // No node has answered in time.
                Err(_) => return,
            };

            // The wait is at most 2 s, so it also paces the announcements.
            if lease.holder.is_none() || self.wait_until_free(&lease).await {
                return;
            }
        }
    }

    /// Waits until the next attempt to acquire a held lease is due: until it is released or expires, and at
    /// most 2 s.
    pub async fn wait_to_acquire(&self, held: &v1::Lease) {
        self.wait_until_free(held).await;
    }

    /// Returns whether a watch has seen the lease free before the wait ended.
    async fn wait_until_free(&self, held: &v1::Lease) -> bool {
        let freed = async {
            let mut watch = LeaseWatch::open(self.lease_nodes.clone(), &held.name).await?;
            while watch.message().await?.holder.is_some() {}
            Ok::<(), Error>(())
        };

        // If the watch fails, only the timer ends the wait: at the expiry of the lease, within the limits of
        // the pause.
        let pause = held.remaining_ms.map_or(ACQUIRE_PAUSE_MAX, Duration::from_millis);
        tokio::select! {
            Ok(()) = freed => true,
            () = sleep(pause.clamp(ACQUIRE_PAUSE_MIN, ACQUIRE_PAUSE_MAX)) => false,
        }
    }

    /// Returns a lease. A free one has no holder. Linearizable.
    pub async fn get_lease(&self, name: &str) -> Result<v1::Lease, Error> {
        let call = |node| async move { Self::leases(node).get(v1::GetRequest { name: name.into() }).await };
        Ok(self.call_hedged(Hedge::Read, call).await?.lease.unwrap_or_default())
    }
}

/// Returns the unknown outcome of a request that no node has answered in time.
fn no_answer() -> Error {
    Status::deadline_exceeded("timeout: no node answered").into()
}
