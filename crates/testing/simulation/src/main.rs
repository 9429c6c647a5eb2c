//! Runs one seed of the simulation: `simulation --seed S`. With `--planted NAME` the cluster has this planted
//! bug, which needs a debug build. `simulation --futures-from S COUNT` only lists seeds
//! that have a futures account. A leading `--protection` runs the plan that is judged by the outcomes for
//! positions, at the newest feature level or at `--level N`. With `--in-memory` after it, the bots place no
//! stops, and depend on safety stops.
//!
//! Exit codes: 0 if no promise was broken, 1 if one was or the run failed, 3 if too little happened for a
//! verdict, 2 if the arguments are wrong.

use std::process::ExitCode;

use domain::FeatureLevel;
use mimalloc::MiMalloc;
use simulation::plan::{Futures, Plan};
use simulation::run;

/// The allocator of the product. That of the C library takes a quarter of the CPU time of a run.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const USAGE: &str = "usage: simulation [--protection [--level N | --in-memory]] --seed S [--planted NAME] | --futures-from S COUNT";

fn main() -> ExitCode {
    consensus::abort_on_panic();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let is_in_memory = arguments.starts_with(&["--protection", "--in-memory"]);
    let (protection_level, arguments) = match &arguments[..] {
        ["--protection", "--level", level, rest @ ..] => match level.parse() {
            Ok(level) if (FeatureLevel::OLDEST_SERVED.0..=FeatureLevel::NEWEST.0).contains(&level) => {
                (Some(level), rest)
            }
            _ => {
                eprintln!(
                    "--level {level} must be from {} to {}",
                    FeatureLevel::OLDEST_SERVED,
                    FeatureLevel::NEWEST
                );
                return ExitCode::from(2);
            }
        },
        ["--protection", "--in-memory", rest @ ..] | ["--protection", rest @ ..] => {
            (Some(FeatureLevel::NEWEST.0), rest)
        }
        rest => (None, rest),
    };

    let (seed, bug) = match arguments[..] {
        ["--seed", seed] => (seed.parse().ok(), None),
        ["--seed", seed, "--planted", bug] => (seed.parse().ok(), Some(bug)),
        ["--futures-from", first, count] => return list_futures_seeds(first, count),
        _ => (None, None),
    };
    let Some(seed) = seed else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if let Some(Err(error)) = bug.map(plant) {
        eprintln!("{error:#}");
        return ExitCode::from(2);
    }
    init_logging();

    let plan = match protection_level {
        Some(level) if is_in_memory => Plan::of_protection(seed, level).with_stops_in_memory(),
        Some(level) => Plan::of_protection(seed, level),
        None => Plan::from_seed(seed),
    };
    match run::run(plan) {
        Ok(report) => {
            println!("{}", report.summary);
            for violation in &report.violations {
                eprintln!("{violation}");
            }
            match (report.violations.is_empty(), report.is_conclusive) {
                (false, _) => ExitCode::from(1),
                (true, true) => ExitCode::SUCCESS,
                (true, false) => ExitCode::from(3),
            }
        }
        Err(error) => {
            eprintln!("seed {seed}: {error:#}");
            ExitCode::from(1)
        }
    }
}

fn list_futures_seeds(first: &str, count: &str) -> ExitCode {
    let (Ok(first), Ok(count)) = (first.parse::<u64>(), count.parse()) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };

    (first..).filter(|seed| Futures::is_in(*seed)).take(count).for_each(|seed| println!("{seed}"));
    ExitCode::SUCCESS
}

/// Initializes logging if `SIMULATION_LOG` holds a filter. It does so in a thread of its own: the order of
/// hash maps is drawn for each thread, and a run with logging must equal the same run without.
fn init_logging() {
    let Ok(filter) = std::env::var("SIMULATION_LOG") else { return };
    let init = move || {
        tracing_subscriber::fmt()
            .with_env_filter(filter)
            .without_time()
            .with_ansi(false)
            .with_writer(std::io::stderr)
            .init();
    };
    std::thread::spawn(init).join().expect("no other subscriber is set");
}

fn plant(bug: &str) -> anyhow::Result<()> {
    planted::plant(bug.parse()?);
    Ok(())
}
