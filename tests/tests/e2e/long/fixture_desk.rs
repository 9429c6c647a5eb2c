//! Desk of a fixture: its configuration, its switches, and orders in every status that clients can cause.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::cli::Cli;
use tests::node::NodeFile;
use tests::{suite, wait};

use crate::parallel::interfaces::formats::{self, Expected, Fetched, Printed, TradingDay};

/// Limits on the gateway account, whose use shows the counters of the day.
const LIMITS: &str = r#"
[strategies.manual.limits]
position_max = "5"
daily_notional_max = "1000000"
daily_loss_max = "50000"

[accounts.main.symbol_limits.BTCUSDT]
daily_notional_max = "2000000"
daily_loss_max = "60000"
"#;

/// Key of an order, its reports (separated by `/`), and the status that follows.
const REPORTS: [(&str, &str, &str); 11] = [
    ("sent", "", "SUBMITTING"),
    ("unknown", "--unknown timeout", "SUBMIT_UNKNOWN"),
    ("open", "--acknowledged --venue-order-id v-open", "OPEN"),
    (
        "part",
        "--venue-order-id v-part --filled 0.0004 --fill t1,0.0004,60000.5,0.0001,BNB",
        "PARTIALLY_FILLED",
    ),
    (
        "filled",
        "--ended filled --venue-order-id v-filled --filled 0.001 --fill t2,0.0004,60000 --fill t3,0.0006,59999.99",
        "FILLED",
    ),
    ("canceled", "--ended canceled --filled 0", "CANCELED"),
    ("expired", "--ended expired --filled 0 --reason over", "EXPIRED"),
    ("rejected", "--ended rejected --code -2010 --reason balance", "REJECTED"),
    ("never-sent", "--not-sent", "DENIED"),
    ("overfilled", "--ended canceled --filled 0.002", "FILLED"),
    ("quarantined", "--ended rejected --code -1 / --acknowledged", "OPEN"),
];

/// Orders that are closed. They are in the history a day later.
const CLOSED: [&str; 5] = ["filled", "canceled", "expired", "rejected", "never-sent"];

/// Commands whose output is recorded.
const QUESTIONS: [&str; 17] = [
    "desk show",
    "kill-switch show",
    "mode show",
    "breaker list",
    "order list --limit 1000",
    "order unresolved",
    "breaker history sim",
    "user list",
    "token list",
    "position list",
    "balance list",
    "balance margin",
    "balance transfers",
    "reconcile findings",
    "lease state list account3",
    "lease state list account4",
    "election list",
];

/// Trader whose orders are held by a kill switch.
const STOPPED: &str = "eve";

/// Upper bound of the time from the last entry of a killed node to the recording of its output.
const LAST_ENTRY_AGE_S_MAX: u64 = 5;

const ARCHIVED_WITHIN: Duration = Duration::from_secs(60);

/// Returns the example desk with further limits.
pub(crate) async fn desk_file() -> Result<String> {
    let example = example_of(&suite::binary())
        .await?
        .replace("# keep_stops", "keep_stops")
        .replace("# standbys_min", "standbys_min")
        .replace("# daily_loss_max", "daily_loss_max")
        .replace("# cancel_after_lease_loss_ms", "cancel_after_lease_loss_ms");
    Ok(example + LIMITS)
}

/// Returns the example desk of a build. That of the present sources can have keys that a release refuses.
pub(crate) async fn example_of(program: &Path) -> Result<String> {
    Ok(Cli::new(&[]).with_binary(program).run(&["desk", "schema"]).await?.expect(0, "")?.stdout)
}

/// Stops two traders, one symbol and, for a while, one venue. It also declares an election.
pub(crate) async fn set_switches(cli: &Cli) -> Result<()> {
    run(cli, &format!("kill-switch engage --scope trader:{STOPPED} --yes --reason drill")).await?;
    run(cli, "mode set reduce-only --scope symbol:ETHUSDT --yes --reason drill").await?;
    run(cli, "stop --scope trader:frank --yes --reason drill").await?;
    run(cli, "election add elected --counter elected:fence --reason drill").await?;
    run(cli, "breaker trip sim --yes --reason drill").await?;
    run(cli, "breaker reset sim --reason over").await?;
    Ok(())
}

/// Creates the orders of one life of the node, under the lease `desk`. Returns the numbers of those that are
/// closed.
pub(crate) async fn trade(cli: &Cli, life: &str, token: i64) -> Result<Vec<String>> {
    let authorize_command = |key: &str, other: &str| {
        format!(
            "order authorize --account sim --strategy mm --symbol BTCUSDT --side buy --type limit --quantity 0.001 \
             --price 60000 --lease desk --token {token} --key {key}-{life} {other}"
        )
    };

    let mut closed = Vec::new();
    for (key, report, status) in REPORTS {
        let mut order = run(cli, &authorize_command(key, "--trader ann")).await?;
        let id = order_id(&order)?;
        for report in report.split('/').filter(|report| !report.is_empty()) {
            order = run(cli, &format!("order report {id} {report}")).await?;
        }
        ensure!(order["status"] == status, "{key} is not {status}: {order}");
        if CLOSED.contains(&key) {
            closed.push(id);
        }
    }

    let canceled = order_id(&run(cli, &authorize_command("cancel", "--trader ann")).await?)?;
    let canceled = run(cli, &format!("order cancel {canceled} --lease desk --token {token}")).await?;
    ensure!(canceled["order"]["status"] == "PENDING_CANCEL", "{canceled}");

    let replaced = order_id(&run(cli, &authorize_command("replace", "--trader ann")).await?)?;
    run(cli, &format!("order report {replaced} --acknowledged")).await?;
    run(
        cli,
        &format!("order replace {replaced} --key new-{life} --price 60001 --lease desk --token {token}"),
    )
    .await?;

    let words = authorize_command("held", &format!("--trader {STOPPED} --hold 1h"));
    let held = cli.run_json(&words.split_whitespace().collect::<Vec<_>>()).await?.expect(8, "KILLED")?;
    ensure!(held.json()?["status"] == "INTENT", "{held:?}");

    let words = authorize_command("denied", "--trader ann").replace("--quantity 0.001", "--quantity 2");
    cli.run_json(&words.split_whitespace().collect::<Vec<_>>()).await?.expect(8, "LIMIT")?;
    Ok(closed)
}

/// Waits until these orders are in the history.
pub(crate) async fn archived(cli: &Cli, closed: &[String]) -> Result<()> {
    wait::until(ARCHIVED_WITHIN, "closed orders in the history", || async {
        for id in closed {
            let order = run(cli, &format!("order get {id}")).await?;
            if !order["flags"].as_array().is_some_and(|flags| flags.contains(&"archived".into())) {
                return Ok(None);
            }
        }
        Ok(Some(()))
    })
    .await
}

/// Records the output of the build that wrote the directory, after it has opened a copy. The copy is not part
/// of the fixture.
pub(crate) async fn record_output(file: NodeFile, cli: &Cli, expected: &mut Expected) -> Result<()> {
    let wall_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let copy = file.data.with_file_name("copy");
    copy_all(&file.data, &copy)?;
    let node = NodeFile { data: copy, ..file }.start().await?;
    formats::active(cli).await?;

    let ask =
        async |question: &str| Printed::run(cli, question.split(' ').map(str::to_owned).collect()).await;
    for question in QUESTIONS {
        expected.commands.push(ask(question).await?.without_use_of_limits());
    }

    let mut overview = Fetched::get(&node.file, "/api/v1/overview".into()).await?;
    keep_day_figures(&mut overview.json);
    expected.day =
        Some(TradingDay { wall_s, positions: ask("position list").await?, routes: vec![overview] });

    expected.routes.push(Fetched::get(&node.file, "/api/v1/journal?account=main".into()).await?);

    // The period ends before the last kill: the outage that follows lasts until the directory is opened.
    let past = format!("/api/v1/availability?from_ms=0&to_ms={}", (wall_s - LAST_ENTRY_AGE_S_MAX) * 1000);
    expected.routes.push(Fetched::get(&node.file, past).await?);

    node.kill().await?;
    Ok(())
}

/// Removes the parts of an overview that depend on the time of the request.
fn keep_day_figures(json: &mut Value) {
    match json {
        Value::Array(rows) => rows.iter_mut().for_each(keep_day_figures),
        Value::Object(fields) => {
            fields.retain(|key, _| !key.ends_with("_ms") && !key.ends_with("_at") && key != "outdated");
            fields.values_mut().for_each(keep_day_figures);
        }
        _ => {}
    }
}

/// Runs a command line with `-o json`, and returns its output. Fails if the command does.
pub(crate) async fn run(cli: &Cli, words: &str) -> Result<Value> {
    cli.json(&words.split_whitespace().collect::<Vec<_>>()).await
}

fn order_id(order: &Value) -> Result<String> {
    Ok(order["order_id"].as_u64().with_context(|| format!("no order: {order}"))?.to_string())
}

fn copy_all(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (to, kind) = (to.join(entry.file_name()), entry.file_type()?);
        if kind.is_dir() {
            copy_all(&entry.path(), &to)?;
        } else if kind.is_file() {
            std::fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}
