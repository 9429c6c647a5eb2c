//! `tenure status` names the nodes that have no API key for an account, and SIGHUP loads one.

use std::time::Duration;

use anyhow::ensure;
use rustix::process::Signal;
use tests::cluster::{Cluster, Options};
use tests::{gateway, suite, wait};

#[test]
fn status_names_nodes_without_a_key() {
    suite::parallel("keys", async {
        let cluster = Cluster::start_with_desk().await?;
        gateway::wait_settled(&cluster).await?;
        let cli = cluster.cli();
        let status = cli.json(&["status"]).await?;
        ensure!(status["key_faults"] == serde_json::json!([]), "{status}");

        // No node has an API key for this account.
        let shown = cli.run(&["config", "show"]).await?.stdout;
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("desk.toml");
        std::fs::write(&file, shown + "\n[accounts.second]\nvenue = \"sim\"\nmode = \"gateway\"\n")?;
        let file = file.to_str().expect("a temporary path is text");
        cli.json(&["config", "apply", file, "--reason", "a second account", "--yes"]).await?;
        wait::until(Duration::from_secs(30), "a key fault at every node", || async {
            let status = cli.json(&["status"]).await?;
            let faults = status["key_faults"].as_array().map_or(0, Vec::len);
            ensure!(faults == 3 && status["key_faults"][0]["account"] == "second", "{status}");
            Ok(Some(()))
        })
        .await
    });
}

#[test]
fn sighup_loads_key_that_was_missing() {
    suite::parallel("new key", async {
        let directory = tempfile::tempdir()?;
        let secret = directory.path().join("secret");
        let set = vec![&*format!("accounts.main.secret.file = {secret:?}").leak()];
        let mut cluster = Cluster::start_with(Options { with_desk: true, set, ..Options::default() }).await?;
        let cli = cluster.cli();
        let faults = async || anyhow::Ok(cli.json(&["status"]).await?["key_faults"].as_array().map(Vec::len));
        let until_faults = async |count| {
            wait::until(Duration::from_secs(30), "the key faults", || async {
                Ok((faults().await? == Some(count)).then_some(()))
            })
            .await
        };
        until_faults(3).await?;

        std::fs::copy(cluster.data().join("exchange.secret"), &secret)?;
        for node in 1..=3 {
            cluster.signal(node, Signal::HUP).await?;
        }
        until_faults(0).await?;
        gateway::wait_settled(&cluster).await
    });
}
