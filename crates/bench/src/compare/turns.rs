//! One load on all systems: their clusters stay up, and take turns in short slices until the ratios are narrow.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::Settings;
use super::load::Generator;
use super::results::Results;
use super::scenario::{Load, Metric, Scenario};
use super::system::{Cluster, Program, System};
use crate::ratio::NARROW;

/// Time of load before the first slice.
const WARM_UP: Duration = Duration::from_secs(1);

/// Length of a slice. With many clients it is longer, so that each still gets several answers.
const SLICE: Duration = Duration::from_millis(200);
const SLICE_PER_CLIENT: Duration = Duration::from_millis(1);

/// Number of turns before the intervals are first judged. A few similar ones could be luck.
const TURNS_MIN: usize = 12;

/// Figures whose ratios must be narrow. The 99th percentile would take ten times as long.
const AWAITED: [Metric; 3] = [Metric::PerSecond, Metric::Median, Metric::Cpu];

/// Measures one round, on new clusters in `data`.
pub(super) async fn measure(
    settings: &Settings,
    (scenario, load): (&Scenario, Load),
    programs: &[&Program],
    data: &Path,
) -> Result<Results> {
    let mut clusters = Vec::new();
    for (number, program) in programs.iter().enumerate() {
        let directory = data.join(number.to_string());
        std::fs::create_dir(&directory)?;
        clusters.push(Cluster::start(program, &directory, load.clients, "").await?);
    }

    let mut generators = Vec::new();
    for (Program { system, .. }, cluster) in programs.iter().zip(&clusters) {
        let mut generator = Generator::connect(cluster, load).await?;
        if *system == System::Tenure && load.clients == 1 {
            generator.planted_delay = f64::from(settings.plant_delay) / 100.0;
        }
        generator.slice(WARM_UP).await?;
        generators.push((*system, generator));
    }

    // All rounds together narrow an interval by the root of their number.
    let width = NARROW * f64::from(settings.rounds).sqrt();
    let slice = SLICE + SLICE_PER_CLIENT * load.clients as u32;
    let deadline = Instant::now() + Duration::from_secs(settings.seconds) * programs.len() as u32;

    let mut results = Results::default();
    for turn in 1.. {
        for (system, generator) in &mut generators {
            results.add(scenario, *system, &generator.slice(slice).await?);
        }

        // The work that a slice leaves behind falls on the next one, so each system must come after each other.
        if turn % 2 == 0 && generators.len() > 2 {
            generators.reverse();
        }
        generators.rotate_left(1);

        let is_narrow = |metric| results.row(scenario, metric).is_none_or(|row| row.is_within(width));
        if turn >= TURNS_MIN && AWAITED.into_iter().all(is_narrow) || Instant::now() >= deadline {
            break;
        }
    }
    Ok(results)
}
