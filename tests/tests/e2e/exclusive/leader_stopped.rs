//! SIGTERM of the leader under load: clients of the other nodes notice nothing, and every client of its own
//! gets an answer.
//!
//! A gap is the time between two replies to one client.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::ledger;
use tests::load::{ClientResult, Load, Options, RETURN_UNDER_LOAD, longest_gap};
use tests::machine_stalls::StallMonitor;
use tests::resp::Connection;
use tests::{figures, goal, suite, wait};
use tokio::time::sleep;

/// Largest time by which a gap may exceed the gap without a stop, or the stall of the machine meanwhile.
const GAP_MORE_MAX: Duration = Duration::from_millis(250);

/// Longest stall of the machine with which the test still proves anything.
const STALL_MAX: Duration = Duration::from_secs(1);

/// Duration of the same load without a stop, for comparison.
const UNDISTURBED: Duration = Duration::from_secs(10);

/// Number of stops. It is more when goals are checked, whose median needs the samples.
const STOPS: usize = 9;
const STOPS_FOR_GOALS: usize = 20;

#[test]
fn planned_leader_stop_disturbs_no_client() {
    suite::exclusive(async {
        let mut cluster = Cluster::start().await?;
        // Only the goals compare with the load without a stop.
        let undisturbed = if figures::checks_goals() { Some(undisturbed(&cluster).await?) } else { None };
        let stall_monitor = StallMonitor::start()?;
        let (mut gaps, mut stalls, mut return_gaps) = (Vec::new(), Vec::new(), Vec::new());
        let (mut answered, mut unread) = (0, 0);
        let stops = if figures::checks_goals() { STOPS_FOR_GOALS } else { suite::rounds(STOPS) };

        for round in 0..stops {
            let stopped =
                stop_the_leader(&mut cluster, round).await.with_context(|| format!("round {round}"))?;
            gaps.push(stopped.gap);
            stalls.push(stall_monitor.longest_stall(stopped.from, stopped.to));
            return_gaps.extend(stopped.return_gap);
            answered += stopped.own_clients.iter().map(|client| client.ledger.acknowledged).sum::<u64>();
            unread += stopped.own_clients.iter().map(|client| client.unanswered.len()).sum::<usize>();
        }

        let (median, worst) = figures::median_and_worst(&gaps);
        let figure = serde_json::json!({
            "stops": gaps.len(), "undisturbed_gap_ms": undisturbed.map(figures::millis),
            "median_gap_ms": figures::millis(median), "worst_gap_ms": figures::millis(worst),
            "worst_gap_of_a_return_ms": figures::millis(figures::median_and_worst(&return_gaps).1),
            "answered_by_the_stopping": answered, "unread_by_the_stopping": unread,
            "all_ms": gaps.iter().map(|duration| figures::millis(*duration)).collect::<Vec<_>>(),
            "machine_stalls_ms": stalls.iter().map(|duration| figures::millis(*duration)).collect::<Vec<_>>(),
        });
        figures::record("leader_stopped", &figure)?;

        // A stall of the whole machine delays the clients too, so it raises the limit of its round.
        let undisturbed = undisturbed.unwrap_or_default();
        goal!(median <= GAP_MORE_MAX + undisturbed, "the median gap is {median:?}");
        for (round, (gap, stall)) in gaps.iter().zip(stalls).enumerate() {
            goal!(stall <= STALL_MAX, "round {round}: the machine stood still for {stall:?}");
            let limit = GAP_MORE_MAX + undisturbed.max(stall);
            goal!(*gap <= limit, "round {round}: a gap of {gap:?}, more than {limit:?}");
        }
        Ok(())
    });
}

/// Starts a full load whose clients do not reconnect, so that their results show each closed connection.
fn start_load(cluster: &Cluster, name: String) -> Load {
    Load::start(&Options { goes_on: false, ..Options::full(name, cluster.redis_ports()) })
}

/// Returns the longest gap of any client under the same load, without a stop.
async fn undisturbed(cluster: &Cluster) -> Result<Duration> {
    cluster.wait_ready().await?;
    let mut load = start_load(cluster, "undisturbed".into());
    load.run_until(5000, 0).await?;
    let from = Instant::now();
    sleep(UNDISTURBED).await;
    let to = Instant::now();
    let clients = load.finish().await?;
    clients.iter().map(|client| longest_gap(client, from, to)).max().context("the load had no clients")
}

/// Effect of a stop on the clients.
struct Stopped {
    /// Time of the signal; `to` is when the load flows without the node.
    from: Instant,
    to: Instant,
    /// Longest gap of clients at the other nodes in that time.
    gap: Duration,
    /// Longest gap while the node returns under load.
    return_gap: Option<Duration>,
    /// Results of the node's own clients.
    own_clients: Vec<ClientResult>,
}

/// Stops the leader with SIGTERM under load, and waits until it has been restarted. Fails if a client has got
/// an error or lost a write.
async fn stop_the_leader(cluster: &mut Cluster, round: usize) -> Result<Stopped> {
    let leader = cluster.wait_ready().await?.leader.context("a ready cluster has a leader")?;
    let pid = cluster.pid(leader).await?;
    let mut load = start_load(cluster, format!("stop{round}"));
    load.run_until(5000, 1000).await?;
    let from = Instant::now();
    cluster.signal_pid(leader, pid, Signal::TERM)?;
    wait::until(Duration::from_secs(20), "the end of the stopping node", || async {
        Ok((!tests::process::is_alive(pid)).then_some(()))
    })
    .await?;
    load.run_on(5000).await?;
    let to = Instant::now();

    let mut returned = None;
    if round.is_multiple_of(RETURN_UNDER_LOAD) {
        cluster.wait_ready().await?;
        returned = Some(Instant::now());
    }
    let clients = load.finish().await?;
    cluster.wait_ready().await?;
    let (own_clients, other_clients): (Vec<_>, Vec<_>) =
        clients.into_iter().partition(|client| client.home == leader);

    for client in &other_clients {
        ensure!(client.closed.is_none(), "a connection to node {} was closed", client.home);
    }
    let mut connection = Connection::open(cluster.redis(leader)).await?;
    for client in own_clients.iter().chain(&other_clients) {
        let ledger = &client.ledger;
        ensure!(ledger.refused == 0 && ledger.unknown == 0, "errors at node {}: {ledger:?}", client.home);
        // The ledger has no unknown outcomes, so a request that ran without an answer shows up as a
        // difference.
        ledger.verify(&mut connection).await.with_context(|| format!("a client of node {}", client.home))?;
    }
    for client in &own_clients {
        ensure!(client.closed.is_some(), "the connection to the stopped node was not closed");
    }

    let longest = |from, to| other_clients.iter().map(|client| longest_gap(client, from, to)).max();
    let gap = longest(from, to).context("no client was at another node")?;
    let return_gap = returned
        .map(|returned| longest(to, returned).context("no client was at another node"))
        .transpose()?;

    let all = || own_clients.iter().chain(&other_clients).map(|client| &client.ledger);
    ledger::verify_together(all(), &mut connection).await?;
    ledger::verify_tokens(all())?;
    Ok(Stopped { from, to, gap, return_gap, own_clients })
}
