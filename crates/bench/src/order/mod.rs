//! `cargo xtask bench order`: how much later an order reaches the exchange, and its fill the bot, than without Tenure.
//!
//! Each [`route`] to one simulated exchange takes its turn with a slice of timed orders, one at a time. The [`tap`] before the exchange
//! has their times there, by the same clock as the bots. The [`report`] divides them.

mod report;
mod route;
mod stage;
mod tap;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum, value_parser};
use futures_util::future::{pending, try_join_all};
use tests::desk::TIMEOUT;
use tests::suite;
use tokio::time::{interval_at, sleep, timeout};

use self::report::{Build, Times, Turns};
use self::route::{Route, Sender, Trade};
use self::stage::{LOAD_SYMBOL, Stage, TIMED_SYMBOL};
use crate::compare::etcd::Etcd;
use crate::machine::Machine;
use crate::ratio::shuffle;
use crate::{page, program, scratch};

/// Timed orders of a slice. The first ones make the connections, and do not count.
const SLICE_ORDERS: usize = 20;
const WARM_UP_ORDERS: usize = 4;

/// Slices of each route in a turn. Short ones follow the speed of the machine, and together they have a 99th percentile.
const SLICES_PER_TURN: usize = 5;

/// Pause after each timed order, in which the last work for it ends.
const ORDER_PAUSE: Duration = Duration::from_millis(2);

/// Orders a second of the load, and the bots that send them.
const LOAD_PER_SECOND: u32 = 200;
const LOAD_BOTS: u32 = 4;

/// Number of turns before the intervals are first judged.
const TURNS_MIN: usize = 12;

/// The servers of each build, with its Python bot.
type Stages = BTreeMap<Build, (Stage, Sender)>;

/// Time orders from the bot to the exchange, and fills back, through Tenure and without it.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench order")]
pub(crate) struct Settings {
    /// Seconds alone, and as many beside the load, unless the ratios of the medians are narrow before.
    #[arg(long, default_value_t = 240, value_parser = value_parser!(u64).range(1..=3600))]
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

    suite::unless_stopped(scratch::within(&settings.data, async |data| measure(&settings, data).await)).await
}

async fn measure(settings: &Settings, data: &Path) -> Result<()> {
    let mut stages = Stages::new();
    let etcd = Etcd::start(&settings.etcd, data, 0).await?;
    stages.insert(Build::This, Stage::start(suite::binary(), Some(etcd), &settings.python, data).await?);
    if let Some(other) = settings.other.clone() {
        stages.insert(Build::Other, Stage::start(other, None, &settings.python, data).await?);
    }

    let mut tables = String::new();
    for (title, load_bots) in
        [("alone".into(), 0), (format!("beside {LOAD_PER_SECOND} orders a second"), LOAD_BOTS)]
    {
        let turns = take_turns(settings, &mut stages, load_bots).await?;
        tables += &turns.tables(&title);
    }

    println!("{tables}");
    if settings.page { page::write("order", &tables) } else { Ok(()) }
}

/// Lets the routes take turns until the medians on the way to the exchange are narrow, or until the time is over.
async fn take_turns(settings: &Settings, stages: &mut Stages, load_bots: u32) -> Result<Turns> {
    let deadline = Instant::now() + Duration::from_secs(settings.seconds);
    let mut turns = Turns::default();
    for turn in 1.. {
        let mut lanes = Vec::from_iter(settings.lanes().into_iter().map(|lane| (lane, Times::default())));
        for _ in 0..SLICES_PER_TURN {
            shuffle(&mut lanes);
            for ((build, route), times) in &mut lanes {
                let (stage, python) = stages.get_mut(build).context("the build has no stage")?;
                slice(stage, python, *route, load_bots, times).await.context(route.name())?;
            }
        }
        lanes.into_iter().for_each(|(lane, times)| turns.add(lane, times.figures()));

        if turn >= TURNS_MIN && turns.are_narrow() || Instant::now() >= deadline {
            break;
        }
    }
    Ok(turns)
}

impl Settings {
    fn check(&self) -> Result<()> {
        program::version(&suite::binary(), "Tenure", suite::BINARY)?;
        program::version(&self.etcd, "etcd", "--etcd")?;
        program::version(self.python.as_ref(), "Python", "--python")?;

        let Some(other) = &self.other else { return Ok(()) };
        program::version(other, "Tenure", "--other")?;
        let is_used = self.lanes().iter().any(|(build, _)| *build == Build::Other);
        ensure!(is_used, "--other has no part in the baselines; add grpc, python or port to --routes");
        Ok(())
    }

    /// Returns the routes of each build. The baselines are the same for both.
    fn lanes(&self) -> Vec<(Build, Route)> {
        let mut routes = Route::value_variants().to_vec();
        routes.retain(|route| self.routes.is_empty() || self.routes.contains(route));

        let own = routes.iter().map(|route| (Build::This, *route));
        let compared = routes.iter().filter(|route| self.other.is_some() && !route.is_baseline());
        own.chain(compared.map(|route| (Build::Other, *route))).collect()
    }
}

/// Times orders on one route, beside the load of `load_bots`.
async fn slice(
    stage: &Stage,
    python: &mut Sender,
    route: Route,
    load_bots: u32,
    times: &mut Times,
) -> Result<()> {
    let sender = if route == Route::Python { python } else { &mut stage.sender(route, true).await? };
    let beside_load = async {
        tokio::select! {
            timed = timed_orders(stage, sender, times) => timed,
            Err(error) = load(stage, route, load_bots) => Err(error),
        }
    };
    timeout(TIMEOUT, beside_load).await.context("an order hangs")?
}

async fn timed_orders(stage: &Stage, sender: &mut Sender, times: &mut Times) -> Result<()> {
    for number in 0..WARM_UP_ORDERS + SLICE_ORDERS {
        // Buys and sales alternate, so that no balance runs out.
        let call = sender.trade(Trade { symbol: TIMED_SYMBOL, buys: number.is_multiple_of(2) }).await?;
        let passage = stage.tap.passage()?;

        if number >= WARM_UP_ORDERS {
            times.to_exchange.record(passage.arrived.duration_since(call.began)?);
            times.to_bot.record(call.learnt_fill.duration_since(passage.filled)?);
        }
        sleep(ORDER_PAUSE).await;
    }
    Ok(())
}

/// Sends the load on the same route, evenly spaced. Returns only if an order fails.
async fn load(stage: &Stage, route: Route, bots: u32) -> Result<Infallible> {
    let spacing = Duration::from_secs(1) / LOAD_PER_SECOND;
    let first = tokio::time::Instant::now();
    let bot = async |number: u32| {
        let mut sender = stage.sender(route, false).await?;
        let mut ticks = interval_at(first + spacing * number, spacing * bots);
        for buys in [true, false].into_iter().cycle() {
            ticks.tick().await;
            sender.trade(Trade { symbol: LOAD_SYMBOL, buys }).await?;
        }
        anyhow::Ok(())
    };

    try_join_all((0..bots).map(bot)).await?;
    pending().await
}
