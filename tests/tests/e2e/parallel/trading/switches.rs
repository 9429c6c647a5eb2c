//! `tenure kill-switch`, `mode` and `breaker`: they stop trading, name who set them, and survive a failover.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cli::Cli;
use tests::cluster::{Cluster, Options};
use tests::resp::{Connection, Value as Reply};
use tests::{suite, wait};

/// Command, exit code, reason code, and a part of the message.
type Wrong = (&'static [&'static str], i32, &'static str, &'static str);

const WRONG: [Wrong; 14] = [
    (&["kill-switch", "engage"], 2, "USAGE", "--yes"),
    (&["kill-switch", "engage", "--scope", "desk:x", "--yes"], 2, "USAGE", "strategy:NAME"),
    (
        &["kill-switch", "engage", "--scope", "venue:nowhere", "--yes"],
        3,
        "UNKNOWN_NAME",
        "nothing with this name",
    ),
    (&["kill-switch", "release"], 2, "USAGE", "--reason"),
    (&["kill-switch", "release", "--reason", ""], 2, "INVALID", "say why"),
    (&["mode", "set", "halt", "--yes"], 2, "USAGE", "reduce-only"),
    (&["mode", "set", "halted"], 2, "USAGE", "--yes"),
    (&["mode", "set", "normal", "--yes"], 2, "INVALID", "say why"),
    (&["breaker", "trip", "nowhere", "--yes"], 3, "UNKNOWN_NAME", "nothing with this name"),
    (&["breaker", "reset", "sim"], 2, "USAGE", "--reason"),
    (&["kill-switch", "show", "--scope", "account:none"], 3, "UNKNOWN_NAME", "account:none"),
    (
        &["kill-switch", "release", "--scope", "account:none", "--reason", "x"],
        3,
        "UNKNOWN_NAME",
        "nothing with this name",
    ),
    (
        &["mode", "set", "normal", "--scope", "account:none", "--reason", "x"],
        3,
        "UNKNOWN_NAME",
        "nothing with this name",
    ),
    (&["breaker", "reset", "none", "--reason", "x"], 3, "UNKNOWN_NAME", "nothing with this name"),
];

async fn with_desk(options: Options) -> Result<(Cluster, Cli)> {
    let cluster = Cluster::start_with(Options { with_desk: true, ..options }).await?;
    let cli = cluster.cli();
    Ok((cluster, cli))
}

/// Returns what is set now: kill switches, modes, and breakers that are forced open.
async fn active_switches(cli: &Cli) -> Result<[Vec<Value>; 3]> {
    let list = async |command: &[&str]| -> Result<Vec<Value>> {
        Ok(cli.json(command).await?.as_array().context("a list")?.clone())
    };
    let mut breakers = list(&["breaker", "list"]).await?;
    breakers.retain(|breaker| breaker["state"] == "forced_open");
    Ok([list(&["kill-switch", "show"]).await?, list(&["mode", "show"]).await?, breakers])
}

#[test]
fn switches_survive_failover() {
    suite::parallel(async {
        let (mut cluster, cli) = with_desk(Options::default()).await?;
        ensure!(active_switches(&cli).await?.iter().all(Vec::is_empty), "a switch is set at the start");
        for (command, code, reason, expected_text) in WRONG {
            let wrong = cli.run_json(command).await?.expect(code, reason)?;
            ensure!(wrong.stderr.contains(expected_text), "{command:?}: {expected_text} is not in {wrong:?}");
        }
        ensure!(active_switches(&cli).await?.iter().all(Vec::is_empty), "a refused command changed a switch");

        let engage = ["kill-switch", "engage", "--scope", "strategy:mm", "--yes", "--reason", "drill"];
        for changed in [true, false] {
            let engaged = cli.json(&engage).await?;
            ensure!(
                engaged == json!({"scope": "strategy:mm", "engaged": true, "changed": changed}),
                "{engaged}"
            );
        }

        let halted = cli.json(&["mode", "set", "cancel-only", "--scope", "account:sim", "--yes"]).await?;
        ensure!(
            halted == json!({"scope": "account:sim", "mode": "cancel-only", "changed": true}),
            "{halted}"
        );
        let status = cli.json(&["status"]).await?;
        ensure!(
            status["kill_switches"][0]["scope"] == "strategy:mm"
                && status["modes"][0]["mode"] == "cancel-only",
            "{status}"
        );
        let problems = status["problems"].to_string();
        ensure!(problems.contains("strategy:mm") && problems.contains("account:sim"), "{problems}");

        let loosened = ["mode", "set", "reduce-only", "--scope", "account:sim", "--yes"];
        cli.run_json(&loosened).await?.expect(2, "INVALID")?;
        let tripped = cli.run(&["breaker", "trip", "sim", "--yes"]).await?;
        ensure!(tripped.code == 0 && tripped.stdout == "sim: forced_open\n", "{tripped:?}");

        // The switches must survive the kill of the leader.
        let before = active_switches(&cli).await?;
        ensure!(before.iter().all(|all| all.len() == 1), "{before:?}");

        let mut redis = Connection::open(cluster.redis(1)).await?;
        for (key, value) in [
            ("tenure:mode:sim", Some("cancel-only")),
            ("tenure:mode:main", Some("normal")),
            ("tenure:mode:none", None),
            ("tenure:breaker:sim", Some("forced_open")),
            ("tenure:breaker:none", None),
        ] {
            let found = redis.ask(&["GET", key]).await?;
            let expected = value.map_or(Reply::Null, |value| Reply::Bulk(value.into()));
            ensure!(found == expected, "{key} is {found:?}");
        }
        ensure!(before[0][0]["reason"] == "drill" && before[0][0]["at"].is_string(), "{before:?}");
        let leader = cluster.leader().await?;
        cluster.signal(leader, Signal::KILL).await?;
        cluster.wait_ready().await?;
        ensure!(active_switches(&cli).await? == before, "the switches changed in the failover: {before:?}");

        let one = cli.json(&["kill-switch", "show", "--scope", "strategy:mm"]).await?;
        ensure!(one["engaged"] == true && one["actor"].is_string(), "{one}");
        let one = cli.json(&["kill-switch", "show", "--scope", "all"]).await?;
        ensure!(one["engaged"] == false && one["actor"].is_null(), "{one}");
        let covered = cli.json(&["mode", "show", "--scope", "strategy:mm"]).await?;
        ensure!(
            covered["mode"] == "normal" && covered["covered_by"][0]["scope"] == "account:sim",
            "{covered}"
        );
        let table = cli.run(&["mode", "show"]).await?;
        ensure!(table.stdout.contains("SCOPE") && table.stdout.contains("cancel-only"), "{table:?}");

        cli.json(&["kill-switch", "release", "--scope", "strategy:mm", "--reason", "over"]).await?;
        cli.json(&["mode", "set", "normal", "--scope", "account:sim", "--reason", "over"]).await?;
        let reset = cli.json(&["breaker", "reset", "sim", "--reason", "over"]).await?;
        ensure!(reset == json!({"venue": "sim", "state": "closed", "changed": true}), "{reset}");
        ensure!(active_switches(&cli).await?.iter().all(Vec::is_empty), "a switch is still set");
        Ok(())
    });
}

#[test]
fn frozen_node_does_not_delay_kill_switch() {
    suite::parallel(async {
        let (mut cluster, cli) = with_desk(Options::default()).await?;
        // The command tries node 1 first.
        cluster.signal(1, Signal::STOP).await?;
        let engaged = cli.run_json(&["kill-switch", "engage", "--yes"]).await?.expect(0, "")?;
        ensure!(engaged.took < Duration::from_secs(8), "it took {:?}", engaged.took);
        ensure!(active_switches(&cli).await?[0].len() == 1, "the kill switch is not engaged");
        cluster.thaw(1)?;
        cluster.wait_ready().await?;
        // The command ran only once, although node 1 received it too.
        cli.json(&["kill-switch", "release", "--reason", "over"]).await?;
        ensure!(active_switches(&cli).await?[0].is_empty(), "the kill switch is not released");
        Ok(())
    });
}

/// Exit code 5 means that the command was not executed, and 7 that its outcome is unknown.
#[test]
fn switches_fail_without_quorum() {
    suite::parallel(async {
        let options = Options { no_restart: true, ..Options::default() };
        let (mut cluster, cli) = with_desk(options).await?;
        for node in cluster.followers().await? {
            cluster.signal(node, Signal::KILL).await?;
        }
        // The node that answers obeys at once and logs the kill switch when there is a quorum again.
        cli.run_json(&["kill-switch", "engage", "--yes"]).await?.expect(7, "OUTCOME_UNKNOWN")?;
        // Before the old leader notices the lost quorum, the outcome of any other change is unknown.
        let trip = ["breaker", "trip", "sim", "--yes"];
        wait::until(Duration::from_secs(30), "a refusal", || async {
            let tripped = cli.run_json(&trip).await?;
            ensure!([5, 7].contains(&tripped.code), "{tripped:?}");
            Ok((tripped.code == 5).then_some(()))
        })
        .await?;
        cli.run_json(&["kill-switch", "show"]).await?.expect(5, "NO_QUORUM")?;
        cli.run_json(&["breaker", "list"]).await?.expect(5, "NO_QUORUM")?;
        Ok(())
    });
}

/// Time for two nodes that were frozen to lead or follow again, and for the log to get what waited.
const THAWED_WITHIN: Duration = Duration::from_secs(30);

/// A node without a quorum stops its own trading at once, and logs the kill switch when its followers return.
/// It does not keep a flatten for later.
#[test]
fn kill_switch_works_without_quorum() {
    suite::parallel(async {
        let (mut cluster, cli) = with_desk(Options::default()).await?;
        let leader = cluster.leader().await?;
        let followers = cluster.followers().await?;
        for node in &followers {
            cluster.signal(*node, Signal::STOP).await?;
        }
        let engage = ["kill-switch", "engage", "--reason", "test", "--yes"];
        let engaged = cluster.cli_at(leader).run_json(&engage).await?;
        ensure!([5, 7].contains(&engaged.code), "{engaged:?}");
        let message = engaged.error()?["message"].to_string();
        ensure!(message.contains("alone sends and authorises no more orders"), "{message}");

        let flattened = cluster.cli_at(leader).run_json(&[&engage[..], &["--flatten"]].concat()).await?;
        ensure!(flattened.stderr.contains("the flatten is not kept for later"), "{flattened:?}");
        for node in followers {
            cluster.thaw(node)?;
        }
        wait::until(THAWED_WITHIN, "the kill switch in the log", || async {
            let shown = cli.json(&["kill-switch", "show"]).await?;
            let is_logged =
                shown.as_array().is_some_and(|all| all.iter().any(|switch| switch["scope"] == "all"));
            Ok(is_logged.then_some(()))
        })
        .await
    });
}
