//! `tenure dev`: its start, its end, and its errors.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tests::cluster::Cluster;
use tests::{figures, goal, process, suite, wait};

#[test]
fn dev_announces_its_ports_when_ready() {
    suite::parallel(async {
        let mut start_times = Vec::new();
        for _ in 0..suite::rounds(5) {
            let cluster = Cluster::start().await?;
            start_times.push(cluster.ready_after);
            let announced = cluster.announced.join("\n");
            for port in [cluster.redis(1), cluster.api(2), cluster.http(3)] {
                ensure!(announced.contains(&port.to_string()), "port {port} is not announced: {announced}");
            }
        }

        let (median, worst) = figures::median_and_worst(&start_times);
        let figure = serde_json::json!({
            "starts": start_times.len(), "median_ms": figures::millis(median), "worst_ms": figures::millis(worst),
        });
        figures::record("dev_ready", &figure)?;
        goal!(worst < Duration::from_secs(5), "ready only after {worst:?}");
        Ok(())
    });
}

#[test]
fn two_dev_clusters_run_side_by_side() {
    suite::parallel(async {
        let (one, other) = (Cluster::start().await?, Cluster::start().await?);
        let held = one.cli().json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"]).await?;
        ensure!(held["acquired"] == true, "{held}");
        other.cli().run_json(&["lease", "get", "desk"]).await?.expect(3, "EXPIRED")?;
        ensure!(
            one.status().await?.cluster_id != other.status().await?.cluster_id,
            "both clusters have the same id"
        );
        Ok(())
    });
}

#[test]
fn dev_keeps_data_after_sigterm() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let before =
            cluster.cli().json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"]).await?;
        let id = cluster.status().await?.cluster_id;
        let pids = cluster.pids().await?;

        let took = cluster.stop().await?;
        ensure!(
            pids.len() == 3 && pids.values().all(|pid| !process::is_alive(*pid)),
            "a node outlived `tenure dev`: {pids:?}"
        );
        cluster.start_again().await?;
        let after = cluster.cli().json(&["lease", "get", "desk"]).await?;
        ensure!(after["token"] == before["token"] && after["holder"] == "alice", "{after}");
        ensure!(cluster.status().await?.cluster_id == id, "the cluster has another id");
        figures::record("dev_sigterm", &serde_json::json!({ "stop_ms": figures::millis(took) }))
    });
}

#[test]
fn dev_reopens_data_at_other_ports() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let take = ["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"];
        let before = cluster.cli().json(&take).await?;
        cluster.stop().await?;
        cluster.start_elsewhere().await?;
        let after = cluster.cli().json(&["lease", "get", "desk"]).await?;
        ensure!(after["token"] == before["token"] && after["holder"] == "alice", "{after}");
        Ok(())
    });
}

#[test]
fn nodes_end_with_killed_dev() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let pids = cluster.pids().await?;
        let killed = Instant::now();
        cluster.kill_dev().await?;
        wait_ended(pids.values().copied().collect()).await?;
        let figure = serde_json::json!({ "ended_after_ms": figures::millis(killed.elapsed()) });
        figures::record("dev_killed", &figure)?;
        cluster.start_again().await?;
        Ok(())
    });
}

#[test]
fn dev_names_port_in_use() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let base = cluster.base_port().to_string();
        let second = cluster.cli().run(&["dev", "--base-port", &base]).await?;
        let port = cluster.api(1).to_string();
        ensure!(second.code == 1 && second.stderr.contains(&port), "{second:?}");
        ensure!(
            second.stderr.contains("--base-port"),
            "the error does not name --base-port: {}",
            second.stderr
        );
        Ok(())
    });
}

#[test]
fn dev_restarts_killed_node() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let pid = cluster.pid(2).await?;
        let killed = Instant::now();
        cluster.signal_pid(2, pid, rustix::process::Signal::KILL)?;
        wait_ended(vec![pid]).await?;
        cluster.wait_ready().await?;
        ensure!(
            killed.elapsed() >= Duration::from_millis(1900),
            "restarted sooner than two seconds, systemd's pause"
        );
        ensure!(cluster.pid(2).await? != pid, "the process is still the old one");
        Ok(())
    });
}

async fn wait_ended(pids: Vec<u32>) -> Result<()> {
    wait::until(Duration::from_secs(20), "the end of the processes", || async {
        Ok(pids.iter().all(|pid| !process::is_alive(*pid)).then_some(()))
    })
    .await
}
