//! Decides whether the balance of an asset is as logged, and when a changed one becomes the new baseline.
//!
//! The *remainder* of an asset is its balance less the logged positions. It equals the [baseline](domain::trading::Baseline)
//! unless there was a trade that the log lacks, a fee or a transfer. `comparison.rs` has the symbols of any other asset read.
//!
//! A baseline that contained an unlogged trade would hide it from the next leader. So a remainder becomes the baseline only if
//! it has stayed the same while all symbols of the asset were read, and those reads began after the exchange's read lag.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::Asset;
use domain::trading::Total;
use tokio::time::Instant;

pub(super) type Remainders = BTreeMap<Asset, Total>;

#[derive(Default)]
pub(super) struct Balances {
    pub(super) baseline: Remainders,
    /// Remainders that differ from the baseline, each with the time when it was first seen.
    changed: BTreeMap<Asset, (Total, Instant)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Balance {
    AsLogged,
    Changed,
    /// The exchange did not list the asset.
    Missing,
}

impl Balances {
    /// Compares a remainder with the baseline. `read_at`: the start of the oldest among the last reads of the asset's symbols.
    pub(super) fn compare(
        &mut self,
        asset: &Asset,
        remainder: Option<Total>,
        read_at: Option<Instant>,
        read_lag: Duration,
    ) -> Balance {
        let seen = self.changed.remove(asset);
        let Some(remainder) = remainder else { return Balance::Missing };
        if self.baseline.get(asset) == Some(&remainder) {
            return Balance::AsLogged;
        }
        let since = seen.filter(|(seen, _)| *seen == remainder).map_or_else(Instant::now, |(_, since)| since);
        if read_at >= Some(since + read_lag) {
            self.baseline.insert(asset.clone(), remainder);
            return Balance::AsLogged;
        }
        self.changed.insert(asset.clone(), (remainder, since));
        Balance::Changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAG: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn baseline_moves_only_after_late_read() {
        let (mut balances, begun) = (Balances::default(), Instant::now());
        let mut compare = |remainder: &str, read_at| {
            balances.compare(&"BTC".parse().unwrap(), remainder.parse().ok(), read_at, LAG)
        };
        assert_eq!(compare("0", None), Balance::Changed, "no baseline is not zero");
        tokio::time::advance(2 * LAG).await;
        assert_eq!(compare("0", Some(begun + LAG / 2)), Balance::Changed, "the read may have lagged");
        assert_eq!(compare("0", Some(begun + LAG)), Balance::AsLogged);
        assert_eq!(compare("1", Some(begun + 2 * LAG)), Balance::Changed);
        assert_eq!(compare("missing", None), Balance::Missing);
        assert_eq!(compare("0", None), Balance::AsLogged);
    }
}
