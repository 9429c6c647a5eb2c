//! Runs one seed of the checker of the books: `books-checker [--level N] --seed S [--planted NAME]`.
//! `SIMULATION_LOG=info` shows every step.
//!
//! Exit codes: 0 if the books are right, 1 if they are not, 2 if the arguments are wrong.

use std::process::ExitCode;

use domain::FeatureLevel;
use mimalloc::MiMalloc;
use rand::SeedableRng;
use rand::rngs::StdRng;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const USAGE: &str = "usage: books-checker [--level N] --seed S [--planted NAME]";

fn main() -> ExitCode {
    consensus::abort_on_panic();
    let Some((seed, level)) = parse_arguments() else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if let Ok(filter) = std::env::var("SIMULATION_LOG") {
        let log = tracing_subscriber::fmt().with_env_filter(filter).without_time().with_ansi(false);
        log.with_writer(std::io::stderr).init();
    }

    // The libraries take their random numbers from the system, and a new thread draws the order of its hash
    // maps.
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(seed));
    let report = std::thread::spawn(move || run(seed, level)).join().expect("a panic ends the process");

    println!("{}", report.summary);
    report.violations.iter().for_each(|violation| eprintln!("{violation}"));
    if report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run(seed: u64, level: u32) -> books_checker::day::Report {
    books_checker::day::run(seed, level).await
}

/// Returns the seed and the feature level, and plants the bug that is named.
fn parse_arguments() -> Option<(u64, u32)> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let (mut seed, mut level) = (None, FeatureLevel::NEWEST.0);
    for pair in arguments.chunks(2) {
        match (pair[0].as_str(), pair.get(1)?) {
            ("--seed", value) => seed = Some(value.parse().ok()?),
            ("--level", value) => level = value.parse().ok()?,
            ("--planted", bug) => planted::plant(bug.parse().ok()?),
            _ => return None,
        }
    }

    Some((seed?, level)).filter(|_| (FeatureLevel::OLDEST_SERVED.0..=FeatureLevel::NEWEST.0).contains(&level))
}
