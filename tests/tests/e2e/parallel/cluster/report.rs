//! `tenure report`: its outages against those that a client has measured, and the reports of a desk.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cli::Cli;
use tests::cluster::{Cluster, all_ready};
use tests::node::{self, Node, NodeFile};
use tests::ports::Ports;
use tests::{figures, goal, grpc, http, suite, wait};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

const WITHIN: Duration = Duration::from_secs(30);

const FAULTS: [&str; 6] =
    ["leader killed", "leader frozen", "followers frozen", "followers killed", "all frozen", "all killed"];

/// Time for which a fault lasts that the cluster cannot survive.
const FAULT: Duration = Duration::from_millis(2500);

/// The client renews its lease at each node this often, and gives a request up after the timeout.
const RENEW_INTERVAL: Duration = Duration::from_millis(25);
const RENEW_TIMEOUT: Duration = Duration::from_millis(500);

/// A client that renews a lease at every node, and notes the time of each success.
struct Holder {
    renewed: Arc<Mutex<Vec<Instant>>>,
    _tasks: JoinSet<()>,
}

impl Holder {
    async fn start(ports: [u16; 3]) -> Result<Self> {
        let granted = grpc::leases(ports[0])?.acquire(grpc::acquire("desk", "bot", 600_000)).await?;
        let token = grpc::token(granted.get_ref())?;
        let (renewed, mut tasks) = (Arc::new(Mutex::new(vec![Instant::now()])), JoinSet::new());
        for port in ports {
            let (mut leases, renewed) = (grpc::leases(port)?, renewed.clone());
            tasks.spawn(async move {
                let mut every = interval(RENEW_INTERVAL);
                every.set_missed_tick_behavior(MissedTickBehavior::Delay);
                loop {
                    every.tick().await;
                    if let Ok(Ok(_)) =
                        timeout(RENEW_TIMEOUT, leases.renew(grpc::renew("desk", "bot", token))).await
                    {
                        renewed.lock().expect("no task panics").push(Instant::now());
                    }
                }
            });
        }
        Ok(Self { renewed, _tasks: tasks })
    }

    /// Returns the time of the last successful renewal.
    fn last(&self) -> Instant {
        *self.renewed.lock().expect("no task panics").last().expect("it begins with one")
    }

    /// Waits until no renewal has succeeded for this long.
    async fn until_down_for(&self, time: Duration) -> Result<()> {
        wait::until(WITHIN, "an outage", || async { Ok((self.last().elapsed() >= time).then_some(())) }).await
    }

    /// Waits for a renewal that cannot have been committed before this call.
    async fn until_up(&self) -> Result<()> {
        let after = Instant::now() + RENEW_TIMEOUT;
        wait::until(WITHIN, "a renewal", || async { Ok((self.last() > after).then_some(())) }).await
    }

    /// Returns the longest time without a renewal since `from`. Shorter ones come from the load of this
    /// machine.
    fn longest_gap_ms(&self, from: Instant) -> u64 {
        let renewed = self.renewed.lock().expect("no task panics");
        let gaps = renewed.windows(2).filter(|pair| pair[1] > from).map(|pair| pair[1] - pair[0]);
        gaps.max().unwrap_or_default().as_millis() as u64
    }
}

/// Makes one outage, and returns the nodes, all running. The leader is the last of `nodes`.
async fn inflict(fault: &str, mut nodes: Vec<Node>, holder: &Holder) -> Result<Vec<Node>> {
    let victims = match fault {
        "leader killed" | "leader frozen" => nodes.split_off(2),
        "followers killed" | "followers frozen" => nodes.drain(..2).collect(),
        _ => std::mem::take(&mut nodes),
    };

    // Two nodes elect a new leader by themselves. Fewer stay down until the fault ends.
    let wait_out_fault =
        async || if nodes.len() == 2 { holder.until_up().await } else { holder.until_down_for(FAULT).await };

    if fault.ends_with("frozen") {
        let frozen = victims.iter().map(Node::freeze).collect::<Result<Vec<_>>>()?;
        wait_out_fault().await?;
        drop(frozen);
        nodes.extend(victims);
    } else {
        let mut files = Vec::new();
        for node in victims {
            files.push(node.kill().await?);
        }
        wait_out_fault().await?;
        nodes.extend(files.into_iter().map(NodeFile::launch).collect::<Result<Vec<_>>>()?);
    }
    // Twice, because an outage that follows at once counts as the same.
    holder.until_up().await?;
    holder.until_up().await?;
    Ok(nodes)
}

/// A client renews a lease at every node through six kinds of outage. The report must have each, and its
/// length is compared with the gap that the client has seen.
#[test]
fn downtime_is_what_a_client_measured() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let files = NodeFile::three(directory.path(), ports.base);
        let api = files.each_ref().map(|file| file.first_port);
        let mut nodes = node::start_all(files).await?;
        let cli = Cli::of_nodes(&nodes);
        let http_ports = [0, 1, 2].map(|index| nodes[index].file.http_port());
        cli.json(&["init"]).await?;
        wait::until(WITHIN, "the first records", || async {
            Ok(cli.json(&["report", "reliability"]).await?["availability"].as_f64())
        })
        .await?;
        let holder = Holder::start(api).await?;

        let outages = async || {
            let report = cli.json(&["report", "reliability"]).await?;
            report["outages"].as_array().cloned().context("outages")
        };
        let mut measured = Vec::new();
        for fault in FAULTS {
            // `inflict` expects the leader last.
            let leader = all_ready(&cli, http_ports).await?.leader;
            nodes.sort_by_key(|node| Some(node.file.id) == leader);
            let (before, from) = (outages().await?, Instant::now());
            nodes = inflict(fault, nodes, &holder).await.context(fault)?;
            let (client_ms, after) = (holder.longest_gap_ms(from), outages().await?);
            let new =
                after.get(before.len()..).with_context(|| format!("{fault}: records are lost: {after:?}"))?;
            let report_ms: u64 = new.iter().filter_map(|outage| outage["duration_ms"].as_u64()).sum();
            let causes: Vec<_> = new.iter().map(|outage| &outage["cause"]).collect();

            let outage_ms_min = if fault.starts_with("leader") { 1 } else { FAULT.as_millis() as u64 / 2 };
            ensure!(report_ms >= outage_ms_min, "{fault}: {after:?}");
            ensure!(fault != "all killed" || causes.contains(&&json!("restart")), "{after:?}");
            goal!(
                report_ms.abs_diff(client_ms) <= 1000,
                "{fault}: the client measured {client_ms} ms: {new:?}"
            );
            measured.push(
                json!({"fault": fault, "client_ms": client_ms, "report_ms": report_ms, "causes": causes}),
            );
        }
        figures::record("report_downtime", &Value::from(measured))?;

        // The last node reports what it has.
        nodes.truncate(1);
        holder.until_down_for(RENEW_TIMEOUT).await?;
        let alone = cli.run_json(&["report", "reliability"]).await?.expect(0, "")?;
        ensure!(
            alone.stderr.contains("No quorum") && alone.json()?["unknown"][1]["cause"] == "unconfirmed",
            "{alone:?}"
        );
        Ok(())
    });
}

#[test]
fn reports_show_accounts_breakers_and_jobs() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with_desk().await?;
        let cli = cluster.cli();
        wait::until(WITHIN, "an open account", || async {
            Ok(cli.json(&["audit", "list", "--action", "account reconciled"]).await?.get(0).cloned())
        })
        .await?;
        cli.run_json(&["report", "reliability", "--since", "1h", "--until", "2h"])
            .await?
            .expect(2, "USAGE")?;
        cli.run_json(&["report", "incident", "--until", "1h"]).await?.expect(3, "NOT_FOUND")?;

        // The report gets a backup, a failed drill, an open breaker and a failover. The summary of a job has
        // at most 1024 bytes.
        let backups = tempfile::tempdir()?;
        cli.json(&["backup", "run", backups.path().to_str().context("a path of text")?]).await?;
        for (bytes, status) in [(1024, 200), (1025, 400)] {
            let job = json!({"kind": "restore_drill", "passed": false, "summary": "x".repeat(bytes)});
            let recorded = http::post(cluster.http(1), "/api/v1/jobs", &job).await?;
            ensure!(recorded.code == status, "{}", recorded.body);
        }
        cli.json(&["breaker", "trip", "sim", "--reason", "<script>|", "--yes"]).await?;
        cli.json(&["breaker", "reset", "sim", "--reason", "over"]).await?;
        cluster.signal(cluster.leader().await?, Signal::KILL).await?;

        let report = wait::until(WITHIN, "the recovery of the account", || async {
            let report = cli.json(&["report", "reliability", "--since", "30d"]).await?;
            Ok((report["time_to_recover"]["accounts"][0]["account"] == "main").then_some(report))
        })
        .await?;
        ensure!(
            report["unknown"][0]["cause"] == "unrecorded"
                && report["error_budget_ms"].as_u64() >= Some(259_200),
            "{report}"
        );
        let trips = report["breaker_openings"].as_array().context("openings")?;
        ensure!(trips.iter().any(|trip| trip["state"] == "trip" && trip["duration_ms"].is_u64()), "{report}");
        ensure!(
            report["drills"].as_array().map(Vec::len) == Some(1) && report["drills"][0]["passed"] == false,
            "{report}"
        );

        let objectives = report["objectives"].as_array().context("objectives")?;
        let met = |name: &str| {
            objectives
                .iter()
                .find(|objective| objective["name"] == name)
                .and_then(|objective| objective["met"].as_bool())
        };
        ensure!((met("restore_time"), met("data_loss")) == (Some(false), Some(true)), "{report}");

        // The reason of the breaker has markup, which Markdown and HTML must escape.
        let draft = cli.run(&["report", "incident"]).await?.stdout;
        ensure!(
            draft.contains("Leases were unavailable") && draft.contains(r"sim: &lt;script&gt;\|"),
            "{draft}"
        );
        let page = cli.run(&["report", "reliability", "--format", "html"]).await?.stdout;
        ensure!(
            page.matches("<svg").count() == 3 && page.contains("&lt;script&gt;") && !page.contains("<script"),
            "{page}"
        );
        Ok(())
    });
}
