//! Power cuts under the real processes: `cargo xtask power`.
//!
//! [`bare`] tests the log alone, [`cuts`] three nodes under load with a disk each ([`cluster`]), and
//! [`flips`] one flipped bit in a file of each kind. After a failure the images of the disks and the logs are
//! kept, and their place is printed.

mod bare;
mod cluster;
mod cuts;
mod flips;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::json;
use tests::rng::Rng;
use tests::{figures, suite};
use tokio::time::timeout;

/// Variable with the seed of all random choices. A run prints its seed, and the same seed repeats the
/// choices.
const SEED: &str = "TENURE_POWER_SEED";

/// Power cuts of the log alone for each cut of the cluster. They take little time.
const BARE_CUTS_PER_CUT: u64 = 5;

/// Time limit of a run: for the start, the flips and reading everything back, and for each cut.
const SLACK: Duration = Duration::from_secs(300);
const CUT_MAX: Duration = Duration::from_secs(60);

#[test]
#[ignore = "heavy; see `cargo xtask --help`"]
fn acknowledged_writes_survive_power_cuts() {
    suite::long("TENURE_POWER_CUTS", |cuts| async move {
        let cuts: u32 = cuts.parse().context("cuts")?;
        let limit = SLACK + cuts * CUT_MAX;
        timeout(limit, power(cuts.into()))
            .await
            .with_context(|| format!("the run hangs: no end within {limit:?}"))?
    });
}

async fn power(cuts: u64) -> Result<()> {
    let seed = Rng::seed_in(SEED)?;
    eprintln!("seed {seed}; {SEED}={seed} repeats the random choices");
    let mut rng = Rng::new(seed);
    let started = Instant::now();
    let bare = bare::cut(BARE_CUTS_PER_CUT * cuts, &mut rng).await.context("the log alone")?;
    eprintln!("the log alone: {bare}, {:?}", started.elapsed());
    let (cluster, flips) = cuts::cut(cuts, &mut rng).await?;
    let figure = json!({
        "seed": seed, "seconds": started.elapsed().as_secs(), "bare_log": bare, "cluster": cluster, "flips": flips,
    });
    figures::record("power", &figure)
}
