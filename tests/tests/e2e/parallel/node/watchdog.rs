//! A node whose main thread hangs ends, so that its supervisor restarts it.

use std::time::Duration;

use anyhow::ensure;
use tests::cluster::{Cluster, Options};
use tests::{gateway, http, suite, wait};

/// Time for twenty checks of the watchdog, one a second, on a busy machine.
const ENDED_WITHIN: Duration = Duration::from_secs(40);

#[test]
fn node_ends_when_its_main_thread_hangs() {
    suite::parallel(async {
        let directory = tempfile::tempdir()?;
        let crash = directory.path().join("crash");
        let environment = vec![("TENURE_TEST_CRASH".into(), crash.clone().into_os_string())];
        let cluster =
            Cluster::start_with(Options { with_desk: true, environment, ..Options::default() }).await?;
        let token = gateway::acquire(&cluster).await?;
        gateway::wait_settled(&cluster).await?;
        let leader = cluster.leader().await?;
        let program = format!("/proc/{}/exe", cluster.pid(leader).await?);
        let is_running = || std::fs::read_link(&program).is_ok();

        // The leader hangs when its next order reaches the step `recorded`.
        std::fs::write(&crash, "hang recorded")?;
        http::post(cluster.http(leader), "/api/v1/orders", &gateway::market_order("first", token)).await?;
        let next = wait::until(ENDED_WITHIN, "another leader", || async {
            Ok(cluster.leader().await.ok().filter(|next| *next != leader))
        });
        next.await?;

        // The failover must not have to wait for the watchdog.
        ensure!(is_running(), "the node ended before another one led");
        wait::until(ENDED_WITHIN, "the end of the process", || async { Ok((!is_running()).then_some(())) })
            .await
    });
}
