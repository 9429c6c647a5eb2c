//! `cargo xtask bench order`: how much later an order reaches the exchange, and its fill the bot, than
//! without Tenure.
//!
//! The [`bots`] of each [`route`] to a simulated exchange take turns with timed orders, one at a time. The
//! [`tap`] before the exchange has their times there, by the same clock as the bots. The [`report`] divides
//! them.

mod bots;
mod report;
mod route;
mod stage;
mod tap;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Parser, ValueEnum, value_parser};
use tests::suite;

use self::bots::{Bots, LOAD_PER_SECOND, SLICE_ORDERS};
use self::report::{Build, Lane, Times, Turns};
use self::route::Route;
use self::stage::Stage;
use crate::compare::etcd::Etcd;
use crate::machine::Machine;
use crate::ratio::shuffle;
use crate::{page, program, scratch};

/// Timed orders of each route in a turn: enough for a 99th percentile. Their slices are mixed with those of
/// the other routes, because the speed of a shared machine changes within a turn.
const TURN_ORDERS: usize = 200;

/// Number of turns before the intervals are first judged.
const TURNS_MIN: usize = 12;

/// Time orders from the bot to the exchange, and fills back, through Tenure and without it.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench order")]
pub(crate) struct Settings {
    /// Seconds after which no turn begins. The run ends earlier if the ratios of the medians are narrow.
    #[arg(long, default_value_t = 480, value_parser = value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Routes to measure. Default: all.
    #[arg(long, value_delimiter = ',')]
    routes: Vec<Route>,
    /// Another build of Tenure to compare with.
    #[arg(long, value_name = "PROGRAM")]
    other: Option<PathBuf>,
    /// Write the figures into docs/benchmarks.md.
    #[arg(long, conflicts_with_all = ["routes", "other"])]
    page: bool,
    /// The program of etcd.
    #[arg(long, env = "TENURE_ETCD")]
    etcd: PathBuf,
    /// Python with grpcio.
    #[arg(long, env = "TENURE_PYTHON")]
    python: OsString,
    /// Directory for the data and the logs of the nodes. They are kept after a failure.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    settings.check()?;
    scratch::prepare(&settings.data)?;
    println!("{}", Machine::describe(&settings.data)?);

    suite::unless_stopped(measure(&settings)).await
}

/// Runs turns until the medians on the way to the exchange are narrow, or until the time is over.
async fn measure(settings: &Settings) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(settings.seconds);
    let mut alone = Turns::default();
    let mut loaded = Turns::default();
    for count in 1.. {
        scratch::within(&settings.data, async |data| turn(settings, data, &mut alone, &mut loaded).await)
            .await?;

        let is_precise = count >= TURNS_MIN && alone.are_narrow() && loaded.are_narrow();
        if is_precise || Instant::now() >= deadline {
            break;
        }
    }

    let tables = alone.tables("alone") + &loaded.tables(&format!("beside {LOAD_PER_SECOND} orders a second"));
    println!("{tables}");
    if settings.page { page::write(page::MAIN, "order", &tables) } else { Ok(()) }
}

/// Adds one turn alone and one beside the load. It has new servers, because two desks of one build can differ
/// by 5 % for as long as they run.
async fn turn(settings: &Settings, data: &Path, alone: &mut Turns, loaded: &mut Turns) -> Result<()> {
    let mut stages = BTreeMap::new();
    let etcd = Etcd::start(&settings.etcd, data, 0).await?;
    stages.insert(Build::This, Stage::start(suite::binary(), Some(etcd), &settings.python, data).await?);
    if let Some(other) = settings.other.clone() {
        stages.insert(Build::Other, Stage::start(other, None, &settings.python, data).await?);
    }

    let mut lanes = Vec::new();
    for (build, route) in settings.lanes() {
        lanes.push(((build, route), Bots::connect(&stages[&build], route).await?));
    }
    time_lanes(&mut lanes, alone).await?;

    for (_, bots) in &mut lanes {
        bots.add_load().await?;
    }
    time_lanes(&mut lanes, loaded).await
}

/// Adds one turn of every lane to `turns`. The lanes send their slices in a new random order each time.
async fn time_lanes(lanes: &mut [(Lane, Bots<'_>)], turns: &mut Turns) -> Result<()> {
    let mut times = BTreeMap::<Lane, Times>::new();
    for _ in 0..TURN_ORDERS / SLICE_ORDERS {
        shuffle(lanes);
        for (lane, bots) in &mut *lanes {
            bots.slice(times.entry(*lane).or_default()).await?;
        }
    }

    for (lane, lane_times) in times {
        turns.add(lane, lane_times.figures());
    }
    Ok(())
}

impl Settings {
    fn check(&self) -> Result<()> {
        program::version(&suite::binary(), "Tenure", suite::BINARY)?;
        program::version(&self.etcd, "etcd", "--etcd")?;
        program::version(self.python.as_ref(), "Python", "--python")?;

        let Some(other) = &self.other else { return Ok(()) };
        program::version(other, "Tenure", "--other")?;
        let is_used = self.lanes().iter().any(|(build, _)| *build == Build::Other);
        ensure!(is_used, "--other needs a route through Tenure; add grpc, python or port to --routes");
        Ok(())
    }

    /// Returns the routes of each build. The baselines are the same for both.
    fn lanes(&self) -> Vec<Lane> {
        let mut routes = Route::value_variants().to_vec();
        routes.retain(|route| self.routes.is_empty() || self.routes.contains(route));

        let own = routes.iter().map(|route| (Build::This, *route));
        let compared = routes.iter().filter(|route| self.other.is_some() && !route.is_baseline());
        own.chain(compared.map(|route| (Build::Other, *route))).collect()
    }
}
