//! `tenure status` names the nodes that have no API key for an account, and SIGHUP loads a key, an account
//! and a venue.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cluster::{Cluster, Options};
use tests::desk::{Desk, EXAMPLE, Setup};
use tests::trader::RESTING;
use tests::{gateway, http, process, suite, wait};

const WITHIN: Duration = Duration::from_secs(30);

const SECOND_IN_DESK: &str = r#"
[venues.other]
kind = "binance-spot"

[venues.other.symbols.BTCUSDT]
base = "BTC"
quote = "USDT"
tick = "0.01"
step = "0.00001"
quantity_min = "0.00001"
quantity_max = "9000"
notional_min = "5"
order_types = ["LIMIT"]

[accounts.second]
venue = "other"
mode = "gateway"
"#;

#[test]
fn sighup_adds_venue_and_account() {
    suite::parallel(async {
        let mut desk = Desk::start(Setup::example()).await?;
        let main = desk.trader();
        let resting = main.place(RESTING, "OPEN").await?;

        // No node has the second account yet.
        desk.apply(&(EXAMPLE.replacen(r#"["main"]"#, r#"["main", "second"]"#, 1) + SECOND_IN_DESK)).await?;
        main.wait_for("status", |status| status["key_faults"].as_array().map(Vec::len) == Some(3)).await?;
        let mut second = desk.trader();
        second.account = "second";
        wait::until(WITHIN, "a refusal that names the key", || async {
            Ok(second.submit(RESTING).await?.stderr.contains("no API key").then_some(()))
        })
        .await?;

        let address = desk.exchange.address();
        let mut added =
            format!("[venues.other]\nurl = 'http://{address}'\n[accounts.second]\nvenue = 'other'\n");
        let identity: Value = main.exchange.get("/identity").await?;
        for part in ["api_key", "secret"] {
            let file = desk.directory.join(part);
            tests::node::write_secret(&file, identity["accounts"][0][part].as_str().context("no key")?)?;
            added += &format!("{part} = {{ file = {file:?} }}\n");
        }

        // A file with a mistake is reported, and nothing of it is applied.
        reload(&desk, |file| format!("{file}{added}typo = 1\n"))?;
        main.wait_for("status", |status| status["problems"].to_string().contains("typo")).await?;
        main.wait_for("status", |status| status["key_faults"][2]["account"] == "second").await?;

        reload(&desk, |file| file.replace("typo = 1\n", ""))?;
        main.wait_for("status", |status| status["key_faults"] == json!([])).await?;
        second.place(RESTING, "OPEN").await?;
        second.run("venue check other").await?;
        let metrics = http::get(desk.http_ports()[0], "/metrics").await?.body;
        ensure!(metrics.contains(r#"tenure_venue_request_duration_seconds_count{venue="other"}"#));

        // A reload does not change an existing venue, so the accounts trade on at the old address.
        reload(&desk, |file| file.replace(&address, "127.0.0.1:1"))?;
        main.wait_for("status", |status| status["notes"].to_string().contains("venues.sim was changed"))
            .await?;
        main.fill(resting, 1, "0.001").await?;
        main.wait_status(resting, "FILLED").await?;
        desk.discard().await
    });
}

/// Edits the config file of each node, and sends it SIGHUP.
fn reload(desk: &Desk, edit: impl Fn(&str) -> String) -> Result<()> {
    for node in &desk.nodes {
        let file = node.file.path();
        std::fs::write(&file, edit(&std::fs::read_to_string(&file)?))?;
        process::signal(node.pid()?, Signal::HUP)?;
    }
    Ok(())
}

#[test]
fn sighup_loads_key_that_was_missing() {
    suite::parallel(async {
        let directory = tempfile::tempdir()?;
        let secret = directory.path().join("secret");
        let set = vec![&*format!("accounts.main.secret.file = {secret:?}").leak()];
        let mut cluster = Cluster::start_with(Options { with_desk: true, set, ..Options::default() }).await?;
        let cli = cluster.cli();
        let faults = async || anyhow::Ok(cli.json(&["status"]).await?["key_faults"].as_array().map(Vec::len));
        let until_faults = async |count| {
            wait::until(WITHIN, "the key faults", || async {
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
