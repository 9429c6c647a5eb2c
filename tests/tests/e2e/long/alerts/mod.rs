//! Real nodes under Prometheus and Alertmanager with the shipped rules and routes: each fault delivers its
//! alert, and normal trading delivers none.

mod faults;
mod quiet;

use anyhow::{Result, ensure};
use tests::cluster::{Cluster, Options};
use tests::gateway::wait_settled;

/// Variable that `cargo xtask alerts` sets to the minutes of normal trading.
const MINUTES: &str = "TENURE_ALERTS_MINUTES";

/// Starts a cluster with the example desk. A killed node stays down.
async fn desk() -> Result<Cluster> {
    let options = Options { with_desk: true, no_restart: true, ..Options::default() };
    let cluster = Cluster::start_with(options).await?;
    wait_settled(&cluster).await?;
    Ok(cluster)
}

/// Makes a backup, and drops it.
async fn back_up(cluster: &Cluster) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let ran =
        cluster.cli().run(&["backup", "run", &directory.path().join("backup").to_string_lossy()]).await?;
    ensure!(ran.code == 0, "{ran:?}");
    Ok(())
}
