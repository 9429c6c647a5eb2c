//! Takes the samples of this node: today's profit and the exposure of each account, and the latencies of its
//! orders.
//!
//! A sample needs a quorum round, because a node that is cut off would repeat its last figures as if nothing
//! happened.
//!
//! The charts divide time into *steps* of equal length, with one sample each.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use access::ReadScope;
use consensus::{Replica, SampleRange};
use domain::trading::{Owner, Total};
use domain::{AccountId, Asset};
use tokio::time::{sleep, timeout};
use wire::peer;

use super::figures::{ByAsset, DeskFigures, Figures, position_keys};
use crate::call::leader_wall_ms;
use crate::cluster::WallClock;
use crate::limits::{AVAILABILITY_QUORUM_WAIT, SAMPLE_ROWS_MAX};

/// The range with the shortest step, which sets the pace.
const FINEST: SampleRange = SampleRange::ALL[0];

/// Time after the start of a step at which its sample is due. A timer that is a little early must not hit the
/// step before.
const DUE_AFTER_MS: i64 = 250;

pub struct Sampler {
    replica: Replica,
    wall_ms: WallClock,
    /// The last step in which this node had a quorum.
    last_step: Option<i64>,
}

impl Sampler {
    pub fn new(replica: Replica, wall_ms: WallClock) -> Self {
        Self { replica, wall_ms, last_step: None }
    }

    /// Waits until the next sample is due.
    pub async fn wait(&self) {
        let now_ms = self.now_ms();
        let due_ms = FINEST.start_ms(FINEST.step_at(now_ms) + 1) + DUE_AFTER_MS;
        sleep(Duration::from_millis(due_ms.abs_diff(now_ms))).await;
    }

    /// Takes a sample, and returns whether it was recorded. Nothing is recorded without accounts, without a
    /// quorum, or if the previous step was missed.
    pub async fn sample(&mut self) -> bool {
        let configuration = self.replica.local().trading().configuration.clone();
        if configuration.accounts().next().is_none() {
            return false;
        }
        if !matches!(timeout(AVAILABILITY_QUORUM_WAIT, self.replica.read()).await, Ok(Ok(_))) {
            return false;
        }

        // After a start or a gap the node has caught up with old entries, whose orders do not belong into
        // this step.
        let at_unix_ms = self.now_ms();
        let step = FINEST.step_at(at_unix_ms);
        let mut latencies = self.replica.samples().take_latencies();
        let previous_step = self.last_step.replace(step);
        let follows_last = previous_step.is_some_and(|last| last == step - 1 || last == step);
        if !follows_last {
            return false;
        }

        let keys = position_keys(&self.replica, &ReadScope::Everything).await;
        let mut desk = DeskFigures::read(&self.replica, &keys).await;
        let figures: BTreeMap<&AccountId, ByAsset> = configuration
            .accounts()
            .map(|account| (&account.id, desk.take(&Owner::Account(account.id.clone()))))
            .collect();

        let sampled = sampled_assets(figures.values());
        let mut accounts = Vec::new();
        for (account, by_asset) in &figures {
            let assets = by_asset.iter().filter(|(asset, _)| sampled.contains(asset));
            accounts.push(peer::AccountSample {
                account: account.to_string(),
                assets: assets.map(|(asset, figures)| to_wire(asset, figures)).collect(),
                latencies: latencies.remove(*account).unwrap_or_default().to_wire(),
            });
        }

        self.replica.samples().record(&peer::Sample { at_unix_ms, day: desk.day.0, accounts });
        true
    }

    fn now_ms(&self) -> i64 {
        leader_wall_ms(&self.replica.local(), self.replica.node(), (self.wall_ms)())
    }
}

/// Returns the assets that the most accounts use, as many as fit into a sample. An asset is sampled for all
/// accounts or for none, so that its sum is never a partial one.
fn sampled_assets<'a>(accounts: impl Iterator<Item = &'a ByAsset>) -> BTreeSet<&'a Asset> {
    let mut rows_by_asset = BTreeMap::<&Asset, usize>::new();
    for asset in accounts.flat_map(BTreeMap::keys) {
        *rows_by_asset.entry(asset).or_default() += 1;
    }
    let mut candidates = Vec::from_iter(rows_by_asset);
    candidates.sort_by_key(|(_, rows)| Reverse(*rows));

    let mut sampled = BTreeSet::new();
    let mut all_rows = 0;
    for (asset, rows) in candidates {
        all_rows += rows;
        if all_rows <= SAMPLE_ROWS_MAX {
            sampled.insert(asset);
        }
    }
    sampled
}

fn to_wire(asset: &Asset, figures: &Figures) -> peer::AssetSample {
    // An empty amount marks a figure without a current price. A series then has no point for this asset.
    let current = |amount: Total| if figures.is_current() { amount.to_string() } else { String::new() };
    peer::AssetSample {
        asset: asset.to_string(),
        profit: current(figures.profit_today),
        exposure: current(figures.exposure),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_used_asset_exceeds_sample() {
        let account = |assets: &[&str]| -> ByAsset {
            assets.iter().map(|asset| (asset.parse().unwrap(), Figures::default())).collect()
        };
        // Each asset of each account is a row. With the next account they fill a sample exactly.
        let mut accounts = vec![account(&["USDT"]); SAMPLE_ROWS_MAX - 2];
        accounts.push(account(&["BTC", "USDT"]));
        assert_eq!(sampled_assets(accounts.iter()).len(), 2);

        accounts.push(account(&["USDT"]));
        assert_eq!(Vec::from_iter(sampled_assets(accounts.iter())), [&"USDT".parse().unwrap()]);
    }
}
