//! The drill's lease, which keeps a second drill out, and the signals that stop a drill. The lease of a
//! killed drill expires.

use std::time::{Duration, Instant};

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use futures_util::future::select_all;
use tenure_client::{Acquisition, Client, LeaseGuard, LeaseOptions, request_id};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::time::sleep;
use wire::v1;

use super::limits::{LEASE, LEASE_TTL, RENEW_INTERVAL};
use super::steps::failed;

pub struct Lock {
    lease: LeaseGuard,
    holder: String,
    signals: Vec<Signal>,
}

/// Renewals that have succeeded.
#[derive(Clone, Copy, Default)]
pub struct Renewals {
    pub count: u64,
    /// The longest time from a first attempt to a success.
    pub longest: Duration,
}

impl Lock {
    /// Acquires the lease. From now on SIGINT, SIGTERM and SIGHUP no longer end the process.
    pub async fn acquire(client: &Client) -> Result<Self> {
        let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
        let signals = kinds.into_iter().map(signal).collect::<Result<_, _>>()?;
        let holder = holder();
        match client.try_acquire(&LeaseOptions::new(LEASE, &holder, LEASE_TTL)).await? {
            Acquisition::Granted(lease) => Ok(Self { lease, holder, signals }),
            Acquisition::Held(held) => {
                let message = format!("another drill is running: {} holds the lease {LEASE}", held.holder());
                let next = format!("wait for its end; a killed drill frees the lease after {LEASE_TTL:?}");
                Err(Failure::new(Exit::Conflict, "HELD", message, &next).into())
            }
        }
    }

    pub fn token(&self) -> u64 {
        self.lease.token()
    }

    /// Runs `work` until it ends, a signal arrives or the lease is lost.
    pub async fn guard<T>(&mut self, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        tokio::select! {
            biased;
            stopped = stopped(&mut self.signals) => Err(stopped),
            loss = self.lease.lost() => Err(lost(&loss.to_string())),
            result = work => result,
        }
    }

    /// Runs `work` until it ends or a signal arrives, also without the lease.
    pub async fn unless_stopped<T>(
        &mut self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            stopped = stopped(&mut self.signals) => Err(stopped),
            result = work => result,
        }
    }

    /// Renews the lease far more often than its guard does, to measure how long a failover delays a holder.
    /// Ends when it is lost.
    pub fn probe<'a>(
        &self,
        client: &'a Client,
        renewals: &'a watch::Sender<Renewals>,
    ) -> impl Future<Output = Failure> + use<'a> {
        let request = v1::RenewRequest {
            name: LEASE.to_owned(),
            holder: self.holder.clone(),
            token: self.token(),
            ..Default::default()
        };
        async move {
            // A renewal is timed from its first attempt, so failed attempts count towards the delay.
            let mut pending_since = None;
            loop {
                let first_attempt = *pending_since.get_or_insert_with(Instant::now);
                let request = v1::RenewRequest { request_id: request_id(), ..request.clone() };
                match client
                    .call_repeatable(async |node| Client::leases(node).renew(request.clone()).await)
                    .await
                {
                    Ok(_) => {
                        pending_since = None;
                        renewals.send_modify(|tally| {
                            tally.count += 1;
                            tally.longest = tally.longest.max(first_attempt.elapsed());
                        });
                    }
                    Err(error) if error.is_lease_lost() => return lost(&Failure::from(error).message),
                    Err(_) => {}
                }
                sleep(RENEW_INTERVAL).await;
            }
        }
    }

    pub async fn release(self) {
        // It expires otherwise.
        let _ = self.lease.release().await;
    }
}

/// Returns the name under which this process holds leases.
pub fn holder() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("{}:{}", host.trim(), std::process::id())
}

/// Waits for any of the signals, and returns the failure that ends the drill.
async fn stopped(signals: &mut [Signal]) -> Failure {
    select_all(signals.iter_mut().map(|signal| Box::pin(signal.recv()))).await;
    failed("interrupted by a signal", "run the drill again")
}

fn lost(why: &str) -> Failure {
    failed(format!("the lease {LEASE} was lost: {why}"), "tenure history")
}
