//! The scenario with many open orders on one account. Most of its figures are CPU time, which other load
//! changes little.

use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Result, ensure};
use tests::{grpc, http};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use super::Settings;
use super::figure::Figure;
use crate::cpu;
use tests::desk::{Desk, Size};

/// Binance allows 200 open orders in a symbol. The list of all 20,000 has about 9 MiB.
const DESK: Size = Size { accounts: 1, symbols: 200, pairs: 125, round_trip_ms: 80 };

/// Time until the deduplication entries of the last orders have expired.
const SETTLING_TIME: Duration = Duration::from_secs(11);

/// Time that contains one periodic comparison of all open orders.
const COMPARISON_TIME: Duration = Duration::from_secs(32);

/// Scrapes in one measurement: enough for a clock that ticks every 10 ms.
const SCRAPES: u32 = 500;

/// Pause between two probes. A step that begins in a pause is measured too short by at most this.
const PROBE_PAUSE: Duration = Duration::from_micros(500);

/// CPU time of the leader, in microseconds.
struct Cost {
    idle: f64,
    scrapes: f64,
}

pub(super) async fn run(settings: &Settings) -> Result<Vec<Figure>> {
    let [few, many, most] = [100, 10_000, 20_000].map(|orders| settings.scaled(orders));
    let mut desk = Desk::start(settings.setup(DESK)).await?;

    // The cost of an idle leader, with few open orders and with many. `rest` adds that many resting orders.
    desk.rest(few).await?;
    let low = cost(&desk).await?;
    desk.rest(many - few).await?;
    let high = cost(&desk).await?;

    desk.rest(most - many).await?;
    sleep(SETTLING_TIME).await;

    let (_, killed) = desk.kill_leader().await?;
    let take_over = longest_step_ms(&desk, async {
        desk.wait_trading().await?;
        desk.wait_open().await
    })
    .await?;
    let comparison = longest_step_ms(&desk, async {
        sleep(COMPARISON_TIME).await;
        Ok(())
    })
    .await?;

    let audit = desk.finish().await?;
    ensure!(audit.resting().count() >= most, "only {} of {most} orders rest", audit.resting().count());

    let step = format!("{most} open orders: longest step on Raft's thread");
    let growth = format!("{many} open orders against {few}");
    Ok(vec![
        Figure::new(format!("{step}, take-over"), take_over, 10.0, "ms"),
        Figure::new(format!("{step}, periodic comparison"), comparison, 10.0, "ms"),
        Figure::seconds(
            format!("{most} open orders: kill to the next accepted order"),
            audit.next_accepted(killed)?,
            60.0,
        ),
        Figure::new(format!("{growth}: CPU time of the idle leader"), high.idle / low.idle, 2.0, "×"),
        Figure::new(format!("{growth}: CPU time of a scrape"), high.scrapes / low.scrapes, 3.0, "×"),
    ])
}

/// Measures the leader's CPU time over an idle period, and then over a series of scrapes.
async fn cost(desk: &Desk) -> Result<Cost> {
    sleep(SETTLING_TIME).await;
    let leader = desk.leader().await?;
    let pid = desk.nodes[leader].pid()?;
    let port = desk.nodes[leader].file.http_port();

    let before = cpu::micros(pid)?;
    sleep(COMPARISON_TIME).await;
    let between = cpu::micros(pid)?;
    for _ in 0..SCRAPES {
        http::get(port, "/metrics").await?;
    }
    let cost = Cost { idle: between - before, scrapes: cpu::micros(pid)? - between };

    ensure!(desk.leader().await? == leader, "the leader changed while the desk was idle");
    Ok(cost)
}

/// Returns the longest step on Raft's thread of any running node during `work`.
async fn longest_step_ms(desk: &Desk, work: impl Future<Output = Result<()>>) -> Result<f64> {
    // The probes hold weak references, and stop once `working` is dropped, also if `work` fails.
    let working = Arc::new(());
    let mut probes = Vec::new();
    for node in &desk.nodes {
        let pid = node.pid()?;
        let port = node.file.first_port;
        let working = Arc::downgrade(&working);
        probes.push(spawn_blocking(move || probe(pid, port, &working)));
    }

    work.await?;
    drop(working);

    let mut longest = Duration::ZERO;
    for probe in probes {
        longest = longest.max(probe.await??);
    }
    Ok(longest.as_secs_f64() * 1000.0)
}

/// Returns the most CPU time that the main thread used while a gRPC health check was pending. That thread
/// runs Raft and gRPC, so the figure covers all its work and not only the controller's. Unlike a read, the
/// check does not wait for an election.
///
/// It has a thread of its own: an answer that is noticed late would add further steps to the figure.
#[tokio::main(flavor = "current_thread")]
async fn probe(pid: u32, port: u16, working: &Weak<()>) -> Result<Duration> {
    let mut health = HealthClient::new(grpc::channel(port)?);
    let mut longest = Duration::ZERO;
    while working.strong_count() > 0 {
        let before = cpu::of_main_thread(pid)?;
        health.check(HealthCheckRequest::default()).await?;
        longest = longest.max(cpu::of_main_thread(pid)? - before);
        std::thread::sleep(PROBE_PAUSE);
    }
    Ok(longest)
}
