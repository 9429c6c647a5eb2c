//! The second half of a hand-over: the wait for a successor that works.
//!
//! A bot *works* once it has given its second sign of life, because the first precedes its first turn. One
//! whose signs nobody counts works once it has held the lease for [`PROBATION`].

use tenure_client::{Client, Error, HolderWatch, LeaseGuard, v1};
use tokio::time::{Instant, sleep, timeout};

use crate::limits::{
    PAUSE_AFTER_ERROR, PROBATION, RELEASE_WITHIN, SUCCESSOR_POLL_INTERVAL, SUCCESSOR_WITHIN,
};
use crate::stop_signals::StopSignals;
use crate::waiting::release;

/// Follows a lease from before its holder gives way.
pub struct Succession<'a> {
    client: &'a Client,
    lease: &'a str,
    changes: HolderWatch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Works,
    /// The successor has ended before it worked, or none has taken the lease.
    Failed,
}

impl<'a> Succession<'a> {
    /// Begins to watch now, so that a successor that fails at once is not missed.
    pub async fn watch(client: &'a Client, lease: &'a str) -> Result<Self, Error> {
        Ok(Self { client, lease, changes: client.watch_holders(lease, None).await? })
    }

    /// Waits until the lease is granted under a greater token.
    pub async fn next_grant(&mut self, token: u64) -> Result<v1::HolderChange, Error> {
        loop {
            let change = self.changes.message().await?;
            if change.name == self.lease && change.token > Some(token) {
                return Ok(change);
            }
        }
    }

    /// Waits until the bot of a grant works, and returns its lease. `None` if that grant has ended before.
    pub async fn await_work(&self, grant: &v1::HolderChange) -> Result<Option<v1::Lease>, Error> {
        let granted_at = Instant::now();
        let request = &v1::GetRequest { name: self.lease.into() };
        loop {
            match self.client.call_any(async |node| Client::leases(node).get(request.clone()).await).await {
                Ok(answer) => {
                    let lease = answer.lease.filter(|lease| lease.token == grant.token);
                    let is_past_probation = granted_at.elapsed() >= PROBATION;
                    if lease.as_ref().is_none_or(|lease| works(lease.report.as_ref(), is_past_probation)) {
                        return Ok(lease);
                    }
                }
                Err(error) if error.is_permanent() => return Err(error),
                Err(_) => {}
            }
            sleep(SUCCESSOR_POLL_INTERVAL).await;
        }
    }
}

/// Releases a lease, and is the standby of its successor until the outcome is known. Returns `None` after a
/// signal to stop, or if the cluster cannot say.
pub(crate) async fn give_way(
    client: &Client,
    lease: LeaseGuard,
    standby: &v1::Standby,
    stops: &mut StopSignals,
) -> Option<Outcome> {
    let (name, token) = (lease.name().to_owned(), lease.token());
    let succession = timeout(RELEASE_WITHIN, Succession::watch(client, &name)).await;
    release(lease, false).await;
    let mut succession = succession.ok()?.ok()?;

    let outcome = async {
        let Ok(grant) = timeout(SUCCESSOR_WITHIN, succession.next_grant(token)).await else {
            return Some(Outcome::Failed);
        };
        let working = succession.await_work(&grant.ok()?).await.ok()?;
        Some(if working.is_some() { Outcome::Works } else { Outcome::Failed })
    };
    let stand_by = async {
        let unknown = v1::Lease { name: name.clone(), ..Default::default() };
        loop {
            // The call returns while the lease is free.
            client.stand_by_as(&unknown, |_| standby.clone()).await;
            sleep(PAUSE_AFTER_ERROR).await;
        }
    };
    tokio::select! {
        biased;
        _ = stops.next() => None,
        outcome = outcome => outcome,
        never = stand_by => never,
    }
}

fn works(report: Option<&v1::HolderReport>, is_past_probation: bool) -> bool {
    report.map_or(is_past_probation, |report| {
        report.phase() == v1::BotPhase::Unspecified && report.has_started.unwrap_or(is_past_probation)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counted_signs_replace_the_probation() {
        let report = |phase: v1::BotPhase, has_started| v1::HolderReport {
            phase: phase.into(),
            has_started,
            ..Default::default()
        };
        let verdicts = |report: Option<v1::HolderReport>| [false, true].map(|it| works(report.as_ref(), it));

        assert_eq!(verdicts(None), [false, true]);
        assert_eq!(verdicts(Some(report(v1::BotPhase::Unspecified, None))), [false, true]);
        assert_eq!(verdicts(Some(report(v1::BotPhase::Unspecified, Some(true)))), [true, true]);
        assert_eq!(verdicts(Some(report(v1::BotPhase::Unspecified, Some(false)))), [false, false]);
        assert_eq!(verdicts(Some(report(v1::BotPhase::Starting, None))), [false, false]);
        assert_eq!(verdicts(Some(report(v1::BotPhase::Hung, Some(true)))), [false, false]);
    }
}
