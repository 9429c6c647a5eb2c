//! `cargo xtask bench order`: how much later an order reaches the exchange, and its fill the bot, than without Tenure.
//!
//! Each [`route`] to one simulated exchange takes its turn with a slice of timed orders, one at a time. The [`tap`] before the exchange
//! has their times there, by the same clock as the bots.

mod route;
mod stage;
mod tap;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::{Parser, value_parser};
use futures_util::future::{pending, try_join_all};
use tests::desk::TIMEOUT;
use tests::suite;
use tokio::time::{interval_at, sleep, timeout};

use self::route::{Route, Sender, Trade};
use self::stage::{LOAD_SYMBOL, Stage, TIMED_SYMBOL};
use crate::latency::Latencies;
use crate::machine::Machine;
use crate::ratio::{NARROW, Ratio, median};
use crate::{page, scratch};

/// Timed orders of a slice. The first ones make the connections, and do not count.
const SLICE_ORDERS: usize = 100;
const WARM_UP_ORDERS: usize = 4;

/// Pause after each timed order, in which the last work for it ends.
const ORDER_PAUSE: Duration = Duration::from_millis(2);

/// Orders a second of the load, and the bots that send them.
const LOAD_PER_SECOND: u32 = 200;
const LOAD_BOTS: u32 = 4;

/// Number of turns before the intervals are first judged.
const TURNS_MIN: usize = 12;

/// The figures of a slice, in microseconds.
const FIGURES: [&str; 4] =
    ["bot to exchange, median", "bot to exchange, p99", "fill to bot, median", "fill to bot, p99"];
type Figures = [f64; FIGURES.len()];

/// The figures of each turn.
type Turns = BTreeMap<Route, Vec<Figures>>;

/// Time orders from the bot to the exchange, and fills back, through Tenure and without it.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench order")]
pub(crate) struct Settings {
    /// Seconds alone, and as many beside the load, unless the ratios of the medians are narrow before.
    #[arg(long, default_value_t = 240, value_parser = value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Write the figures into docs/benchmarks.md.
    #[arg(long)]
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
    std::fs::create_dir_all(&settings.data)?;
    println!("{}", Machine::describe(&settings.data)?);

    suite::unless_stopped(scratch::within(&settings.data, async |data| measure(&settings, data).await)).await
}

async fn measure(settings: &Settings, data: &Path) -> Result<()> {
    let (stage, mut python) = Stage::start(settings, data).await?;
    let mut tables = String::new();
    for (title, load_bots) in
        [("alone".into(), 0), (format!("beside {LOAD_PER_SECOND} orders a second"), LOAD_BOTS)]
    {
        let deadline = Instant::now() + Duration::from_secs(settings.seconds);
        let turns = take_turns(&stage, &mut python, load_bots, deadline).await?;
        tables += &format!("\n{}", table(&title, &turns));
    }

    println!("{tables}");
    if settings.page { page::write("order", &tables) } else { Ok(()) }
}

/// Lets the routes take turns until the medians on the way to the exchange are narrow, or until the deadline.
async fn take_turns(stage: &Stage, python: &mut Sender, load_bots: u32, deadline: Instant) -> Result<Turns> {
    let (mut turns, mut routes) = (Turns::new(), Route::ALL);
    for turn in 1.. {
        for route in routes {
            let sender =
                if route == Route::Python { &mut *python } else { &mut stage.sender(route, true).await? };
            let slice = async {
                tokio::select! {
                    figures = timed_orders(stage, sender) => figures,
                    Err(error) = load(stage, route, load_bots) => Err(error),
                }
            };

            let figures = timeout(TIMEOUT, slice).await.context("an order hangs").flatten();
            turns.entry(route).or_default().push(figures.context(route.name())?);
        }
        routes.rotate_left(1);

        let is_narrow = |route| ratio(&turns, route, 0).is_some_and(|ratio| ratio.is_within(NARROW));
        let are_narrow = [Route::Grpc, Route::Python, Route::Port].into_iter().all(is_narrow);
        if turn >= TURNS_MIN && are_narrow || Instant::now() >= deadline {
            break;
        }
    }
    Ok(turns)
}

async fn timed_orders(stage: &Stage, sender: &mut Sender) -> Result<Figures> {
    let (mut to_exchange, mut to_bot) = (Latencies::default(), Latencies::default());
    for number in 0..WARM_UP_ORDERS + SLICE_ORDERS {
        // Buys and sales alternate, so that no balance runs out.
        let call = sender.trade(Trade { symbol: TIMED_SYMBOL, buys: number.is_multiple_of(2) }).await?;
        let passage = stage.tap.passage()?;

        if number >= WARM_UP_ORDERS {
            to_exchange.record(passage.arrived.duration_since(call.began)?);
            to_bot.record(call.learnt_fill.duration_since(passage.filled)?);
        }
        sleep(ORDER_PAUSE).await;
    }
    Ok([
        to_exchange.micros_at(0.5),
        to_exchange.micros_at(0.99),
        to_bot.micros_at(0.5),
        to_bot.micros_at(0.99),
    ])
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

/// Divides a figure of a route by that of the baseline with etcd.
fn ratio(turns: &Turns, route: Route, figure: usize) -> Option<Ratio> {
    Ratio::of_turns(
        turns[&route].iter().zip(&turns[&Route::Etcd]).map(|(own, etcd)| (own[figure], etcd[figure])),
    )
}

/// Returns the medians of all turns. The way to the exchange also has its ratios: on the way back etcd adds nothing.
fn table(title: &str, turns: &Turns) -> String {
    let count = turns[&Route::Etcd].len();
    let mut text =
        format!("| {title}, {count} turns; µs | {} | median ÷ etcd | p99 ÷ etcd |\n", FIGURES.join(" | "));
    text += &format!("|{}\n", "---|".repeat(FIGURES.len() + 3));

    for (route, slices) in turns {
        let mut cells = vec![route.name().to_owned()];
        for figure in 0..FIGURES.len() {
            cells.push(format!("{:.0}", median(&Vec::from_iter(slices.iter().map(|slice| slice[figure])))));
        }
        for figure in [0, 1] {
            let ratio = ratio(turns, *route, figure).filter(|_| *route > Route::Etcd);
            cells.push(ratio.map(|ratio| ratio.to_string()).unwrap_or_default());
        }
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}
