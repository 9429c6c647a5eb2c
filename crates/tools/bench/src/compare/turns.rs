//! One load on all systems: their clusters stay up, and take turns in short slices until the ratios are
//! narrow.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::Settings;
use super::load::Generator;
use super::results::Results;
use super::scenario::{Load, Metric, Scenario};
use super::system::{Cluster, Program, System};
use crate::ratio::{NARROW, shuffle};

/// Time of load before the first slice.
const WARM_UP: Duration = Duration::from_secs(1);

/// Shortest slice. The speed of a shared machine changes so fast that slices of 200 ms need four times as
/// long for the same interval.
const SLICE: Duration = Duration::from_millis(40);

/// Number of turns before the intervals are first judged. A few similar ones could be luck.
const TURNS_MIN: usize = 50;

/// Figures whose ratios must be narrow.
const AWAITED: [Metric; 4] = [Metric::PerSecond, Metric::Median, Metric::P99, Metric::Cpu];

/// Measures one round, on new clusters in `data`.
pub(super) async fn measure(
    settings: &Settings,
    (scenario, load): (&Scenario, Load),
    programs: &[&Program],
    data: &Path,
) -> Result<Results> {
    let clusters = Cluster::start_all(programs, data, load.clients, "").await?;

    let mut generators = Vec::new();
    for (system, cluster) in &clusters {
        let mut generator = Generator::connect(cluster, load).await?;
        if *system == System::Tenure && load.clients == 1 {
            generator.planted_delay = f64::from(settings.plant_delay) / 100.0;
        }
        generator.slice(WARM_UP).await?;
        generators.push((*system, generator));
    }

    // All rounds together narrow an interval by the root of their number.
    let width = NARROW * f64::from(settings.rounds).sqrt();
    let deadline = Instant::now() + Duration::from_secs(settings.seconds) * programs.len() as u32;

    let mut results = Results::default();
    for turn in 1.. {
        shuffle(&mut generators);
        for (system, generator) in &mut generators {
            results.add(scenario, *system, &generator.slice(SLICE).await?);
        }

        let is_narrow = |metric| results.row(scenario, metric).is_none_or(|row| row.is_within(width));
        let is_precise = turn >= TURNS_MIN && AWAITED.into_iter().all(is_narrow);
        if is_precise || Instant::now() >= deadline {
            break;
        }
    }
    Ok(results)
}
