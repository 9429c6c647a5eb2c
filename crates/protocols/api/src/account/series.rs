//! The series of profit, exposure and order latency: this node's samples, summed over the wanted accounts.
//! They need no quorum.
//!
//! A sum must never lack a summand: an asset has no point while one of the accounts has no current price for
//! it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use access::ReadScope;
use consensus::{Latencies, SampleRange};
use domain::AccountId;
use domain::trading::Total;
use tokio::task::yield_now;
use tonic::Status;
use wire::{peer, v1};

use super::{Accounts, account_filter};
use crate::call::{leader_wall_ms, local_header};
use crate::limits::SERIES_ASSETS_MAX;
use crate::refusal::{Reason, unknown_name};

impl Accounts {
    pub(super) async fn series_in(
        &self,
        request: &v1::SeriesRequest,
        read_scope: &ReadScope,
    ) -> Result<v1::SeriesResponse, Status> {
        let wanted = account_filter(&request.account)?;
        if let Some(id) = &wanted
            && self.replica.local().trading().configuration.account(id).is_none()
        {
            return Err(unknown_name("account", id));
        }
        let is_wanted = |sample: &peer::AccountSample| {
            let Ok(id) = sample.account.parse::<AccountId>() else { return false };
            read_scope.has_account(&id) && wanted.as_ref().is_none_or(|wanted| *wanted == id)
        };

        let samples = self.replica.samples();
        let now_ms = leader_wall_ms(&self.replica.local(), self.replica.node(), (self.wall_ms)());
        let range = named_range(&request.range)?.unwrap_or_else(|| samples.fitting_range(now_ms));

        let mut points = Vec::new();
        let mut rows_by_asset = BTreeMap::<String, usize>::new();
        let mut last_day = None;
        // `step` is the index in the reply, and `number` identifies the step in the store of samples.
        for (step, number) in (0..).zip(range.steps_until(now_ms)) {
            let Some(mut sample) = samples.get(range, number) else { continue };
            sample.accounts.retain(is_wanted);
            if sample.accounts.is_empty() {
                continue;
            }

            for row in sample.accounts.iter().flat_map(|account| &account.assets) {
                *rows_by_asset.entry(row.asset.clone()).or_default() += 1;
            }
            let previous_day = last_day.replace(sample.day);
            let begins_day = previous_day.is_some_and(|day| day != sample.day);
            points.push(v1::SeriesPoint { step, begins_day, ..sum_of(&sample.accounts) });

            // A sample of a large desk has hundreds of rows, and gRPC shares its thread with Raft.
            yield_now().await;
        }

        let assets = most_used(rows_by_asset);
        for point in &mut points {
            point.assets.retain(|row| assets.contains(&row.asset));
        }
        Ok(v1::SeriesResponse {
            header: Some(local_header(&self.replica)),
            range: range.name.into(),
            from_unix_ms: range.start_ms(*range.steps_until(now_ms).start()),
            step_ms: range.step_ms,
            steps: range.steps,
            assets,
            points,
        })
    }
}

/// Returns the range with this name, or `None` for an empty name.
fn named_range(name: &str) -> Result<Option<SampleRange>, Status> {
    let range = SampleRange::ALL.into_iter().find(|range| range.name == name);
    if range.is_none() && !name.is_empty() {
        let names = SampleRange::ALL.map(|range| range.name).join(", ");
        return Err(Reason::Invalid.status(format!("range: must be one of {names}")));
    }
    Ok(range)
}

/// Returns the figures of accounts together.
fn sum_of(accounts: &[peer::AccountSample]) -> v1::SeriesPoint {
    let mut latencies = Latencies::default();
    let mut sums = BTreeMap::<&str, Option<(Total, Total)>>::new();
    for account in accounts {
        latencies.add(&account.latencies);
        for row in &account.assets {
            // An amount without a current price is empty, and does not parse. Its sum then stays `None`.
            let sum = sums.entry(&row.asset).or_insert(Some(Default::default()));
            *sum = sum.and_then(|(profit, exposure)| {
                Some((profit.plus(row.profit.parse().ok()?), exposure.plus(row.exposure.parse().ok()?)))
            });
        }
    }

    let mut assets = Vec::new();
    for (asset, sum) in sums {
        let Some((profit, exposure)) = sum else { continue };
        assets.push(v1::AssetPoint {
            asset: asset.into(),
            profit: profit.to_string(),
            exposure: exposure.to_string(),
        });
    }

    v1::SeriesPoint {
        assets,
        orders: latencies.orders(),
        median_ms: latencies.percentile_ms(50),
        p99_ms: latencies.percentile_ms(99),
        ..Default::default()
    }
}

/// Returns the [`SERIES_ASSETS_MAX`] assets with the most rows, in that order.
fn most_used(rows_by_asset: BTreeMap<String, usize>) -> Vec<String> {
    let mut assets = Vec::from_iter(rows_by_asset);
    assets.sort_by_key(|(_, rows)| Reverse(*rows));
    assets.into_iter().take(SERIES_ASSETS_MAX).map(|(asset, _)| asset).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_used_asset_exceeds_series() {
        for count in [SERIES_ASSETS_MAX, SERIES_ASSETS_MAX + 1] {
            let assets = most_used((1..=count).map(|rows| (format!("A{rows}"), rows)).collect());
            assert_eq!((assets.len(), &assets[0]), (SERIES_ASSETS_MAX, &format!("A{count}")));
        }
    }
}
