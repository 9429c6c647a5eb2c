//! `cargo xtask bench clients`: the time of an order through the Python client beside bare stubs, and the
//! time of a call of each client while node 1 is frozen.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Parser, value_parser};
use serde_json::json;
use tests::desk::{Desk, Setup, TIMEOUT};
use tests::drivers::rust::TIMED_TTL;
use tests::drivers::{self, Driver, Event, Kind, Programs, Task};
use tests::{cluster, suite, wait};
use tokio::time::{Instant, sleep_until};

use crate::machine::Machine;
use crate::scratch;

const ORDER_TIME: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/clients/scenarios/order_time.py");

/// Rounds of the comparison with the stubs, and the orders of each side in one.
const ROUNDS: usize = 40;
const ROUND_ORDERS: usize = 50;

/// Time from the freeze to the first renewal, at least. The time of a renewal counts from the freeze.
const RENEWAL_LEAD: Duration = Duration::from_millis(20);

const TIME_RATIO_MAX: f64 = 1.25;
const FROZEN_MS_MAX: f64 = 1500.0;

/// Compare orders through the Python client with bare stubs, and time the calls of all clients while node 1
/// is frozen.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench clients")]
pub(crate) struct Settings {
    /// Freezes of node 1 as a follower, and as many as the leader.
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(1..=1000))]
    freezes: u64,
    /// Python with grpcio.
    #[arg(long, env = "TENURE_PYTHON")]
    python: OsString,
    /// Directory for the data and the logs of the nodes.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    suite::unless_stopped(measure(&settings)).await
}

async fn measure(settings: &Settings) -> Result<()> {
    scratch::prepare(&settings.data)?;
    let Machine { processor, cores, file_system, .. } = Machine::describe(&settings.data)?;
    println!("{processor}, {cores} cores, {file_system}\n");

    let desk_file = Some(drivers::desk_file());
    let data = Some(settings.data.clone());
    let desk = Desk::start(Setup { desk_file, data, ..Setup::example() }).await?;

    // The orders come last: a new leader would have to reconcile them.
    let worst_ms = time_frozen_calls(&desk, settings).await?;
    let ratio = compare_with_stubs(&desk, settings).await?;
    desk.discard().await?;

    ensure!(worst_ms <= FROZEN_MS_MAX, "a call took {worst_ms:.0} ms; the goal is {FROZEN_MS_MAX} ms");
    ensure!(ratio <= TIME_RATIO_MAX, "an order took {ratio:.2} × as long; the goal is {TIME_RATIO_MAX} ×");
    Ok(())
}

/// Prints the time of each call of each client, and returns the longest in milliseconds.
async fn time_frozen_calls(desk: &Desk, settings: &Settings) -> Result<f64> {
    let programs = Programs { rust: &std::env::current_exe()?, python: &settings.python };
    let mut drivers = Vec::new();
    for kind in Kind::ALL {
        for task in Task::TIMED {
            drivers.push(Driver::start(&programs, desk, kind, task)?);
        }
    }

    // The first call of each driver warms it up, without a fault.
    for driver in &mut drivers {
        driver.wait_ready().await?;
        driver.proceed().await?;
    }
    wait_times(&drivers).await?;

    println!("| frozen node 1: median and worst, ms | {} |", Task::TIMED.map(Task::name).join(" | "));
    println!("|---{}|", "|---".repeat(Task::TIMED.len()));
    let mut worst_ms = 0.0_f64;

    // Node 1 is always the frozen one; the choice of the leader gives it its role.
    for (role, leader) in [("follower", 2), ("leader", 1)] {
        let mut times = vec![Vec::new(); drivers.len()];
        for _ in 0..settings.freezes {
            make_leader(desk, leader).await?;
            for (driver_times, ms) in times.iter_mut().zip(freeze_once(desk, &mut drivers).await?) {
                driver_times.push(ms);
                worst_ms = worst_ms.max(ms);
            }
        }

        for (kind, client_times) in Kind::ALL.into_iter().zip(times.chunks(Task::TIMED.len())) {
            let cell = |times: &Vec<f64>| format!("{:.0}, {:.0}", quantile(times, 0.5), quantile(times, 1.0));
            println!(
                "| {role}, {} | {} |",
                kind.name(),
                Vec::from_iter(client_times.iter().map(cell)).join(" | ")
            );
        }
    }
    Ok(worst_ms)
}

/// Freezes node 1 right before every driver makes its call. Returns the time of each.
async fn freeze_once(desk: &Desk, drivers: &mut [Driver]) -> Result<Vec<f64>> {
    // Each driver acquires its lease after this moment, and renews it after a third of the TTL.
    let freeze_at = Instant::now() + TIMED_TTL / 3 - RENEWAL_LEAD;
    for driver in &mut *drivers {
        driver.proceed().await?;
    }
    for driver in &*drivers {
        driver.wait_ready().await?;
    }

    sleep_until(freeze_at).await;
    let _frozen = desk.nodes[0].freeze()?;
    for driver in &mut *drivers {
        driver.proceed().await?;
    }
    wait_times(drivers).await
}

async fn wait_times(drivers: &[Driver]) -> Result<Vec<f64>> {
    let time = |events: &[Event]| match events.last() {
        Some(Event::Took { ms }) => Ok(Some(*ms)),
        _ => Ok(None),
    };

    let mut times = Vec::new();
    for driver in drivers {
        times.push(driver.wait(&format!("the task {}", driver.task.name()), time).await?);
    }
    Ok(times)
}

/// Prints the time of an order through the blocking client and through bare stubs, both at the leader.
/// Returns their ratio.
async fn compare_with_stubs(desk: &Desk, settings: &Settings) -> Result<f64> {
    make_leader(desk, 1).await?;
    for limit in ["requests_per_5_minutes", "orders_per_10_seconds", "orders_per_day"] {
        desk.control("/settings", json!({limit: 1_000_000_000})).await?;
    }
    // Stops the exchange's market maker, so that the price stands still.
    desk.control("/settings", json!({"quoting": false})).await?;

    let mut python = drivers::python_command(&settings.python, &desk.endpoints());
    python.arg(ORDER_TIME).args([ROUNDS, ROUND_ORDERS].map(|count| count.to_string()));
    let output = python.stdout(Stdio::piped()).spawn()?.wait_with_output().await?;
    ensure!(output.status.success(), "{ORDER_TIME} ended with {}", output.status);

    // The script prints a pair of times in milliseconds for each round: the client's, and that of the stubs.
    let rounds: Vec<(f64, f64)> = serde_json::from_slice(&output.stdout)?;
    let ratios: Vec<f64> = rounds.iter().map(|(client, stubs)| client / stubs).collect();
    let (client_ms, stubs_ms): (Vec<f64>, Vec<f64>) = rounds.into_iter().unzip();
    let [lower, ratio, upper] = [0.25, 0.5, 0.75].map(|share| quantile(&ratios, share));
    println!(
        "\nan order, blocking client ÷ bare stubs: {ratio:.2} (middle half {lower:.2} to {upper:.2}); {:.2} ms and {:.2} ms",
        quantile(&client_ms, 0.5),
        quantile(&stubs_ms, 0.5)
    );
    Ok(ratio)
}

/// Waits until all nodes are ready, this one leads, and the desk takes orders.
async fn make_leader(desk: &Desk, id: u64) -> Result<()> {
    let http_ports = [0, 1, 2].map(|index| desk.nodes[index].file.http_port());
    let leads = || async {
        if cluster::all_ready(&desk.cli(), http_ports).await?.active == Some(id) {
            return Ok(Some(()));
        }
        desk.cli()
            .json(&["leader", "transfer", "--to", &id.to_string(), "--reason", "benchmark", "--yes"])
            .await?;
        Ok(None)
    };
    wait::until(TIMEOUT, "the hand-over", leads).await?;
    desk.wait_open().await
}

/// Returns the value below which this share of the values lies.
fn quantile(values: &[f64], share: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = (sorted.len() as f64 * share) as usize;
    sorted[rank.min(sorted.len() - 1)]
}
