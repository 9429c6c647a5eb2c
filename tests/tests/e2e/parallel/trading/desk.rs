//! `tenure desk apply` and `show`: a file configures who may trade. Invalid files and stale revisions are
//! refused.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cli::Cli;
use tests::cluster::{Cluster, Options};
use tests::{http, suite};

const EXAMPLE: &str = include_str!("../../../../../cluster/desk.toml");

/// Changes that make the example invalid: the old text, the new text, the line that the error must name, and
/// its words.
const BAD: [(&str, &str, &str, &str); 14] = [
    ("step = \"0.00001\"", "stepp = \"0.00001\"", "stepp", "unknown field `stepp`"),
    ("[accounts.sim]", "[account.sim]", "[account.sim]", "unknown field `account`"),
    (TICK, "tick = 0.01 ", "tick = 0.01 ", "a decimal in quotes"),
    (WINDOW, "window_ms = \"2s\"", "window_ms = \"2s\"", "string \"2s\""),
    (WINDOW, "window_ms = -1", "window_ms = -1", "-1"),
    ("mode = \"direct\"", "mode = \"both\"", "mode = \"both\"", "expected `gateway` or `direct`"),
    (WINDOW, "window_ms = 2000\nwindow_ms = 2001", "window_ms = 2001", "duplicate key"),
    (TICK, "tick = \"0,01\" ", "tick = \"0,01\" ", "venues.sim.symbols.BTCUSDT.tick: invalid decimal"),
    (TICK, "tick = \"-0.01\" ", "tick = \"-0.01\" ", "venues.sim.symbols.BTCUSDT.tick: must be above zero"),
    (TICK, "# ", "[venues.sim.symbols.BTCUSDT]", "venues.sim.symbols.BTCUSDT.tick: missing"),
    ("venue = \"sim\"", "venue = \"x\"", "venue = \"x\"", "accounts.sim.venue: there is no venue x"),
    ("[\"sim\"]", "[\"sim\", \"x\"]", "[\"sim\", \"x\"]", "strategies.mm.accounts: there is no account x"),
    ("count = 50", "count = 1", "count = 1", "accounts.sim.limits.message_rate.count: must be from 2 to"),
    ("limits.ETHUSDT", "limits.XRP", "limits.XRP", "strategies.mm.symbol_limits.XRP: the strategy does not"),
];

const TICK: &str = "tick = \"0.01\" ";
const WINDOW: &str = "window_ms = 2000";

/// Returns the number of the first line that contains `what`.
fn line_of(text: &str, what: &str) -> Result<usize> {
    let line = text.lines().position(|line| line.contains(what));
    Ok(1 + line.with_context(|| format!("{what} is not in {text}"))?)
}

struct DeskCommands {
    directory: tempfile::TempDir,
    cli: Cli,
}

impl DeskCommands {
    fn new(cluster: &Cluster) -> Result<Self> {
        Ok(Self { directory: tempfile::tempdir()?, cli: cluster.cli() })
    }

    fn file(&self, text: &str) -> Result<PathBuf> {
        let file = self.directory.path().join("desk.toml");
        std::fs::write(&file, text)?;
        Ok(file)
    }

    async fn shown(&self) -> Result<Value> {
        self.cli.json(&["desk", "show"]).await
    }

    async fn revision(&self) -> Result<String> {
        Ok(self.shown().await?["revision"].as_str().context("a revision")?.to_owned())
    }

    async fn apply(&self, text: &str, more: &[&str]) -> Result<tests::cli::CommandResult> {
        let file = self.file(text)?;
        let apply = ["desk", "apply", path_text(&file), "--reason", "test"];
        self.cli.run_json(&[&apply, more].concat()).await
    }
}

fn path_text(file: &Path) -> &str {
    file.to_str().expect("a temporary directory has a plain name")
}

#[test]
fn desk_file_round_trips() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let desk = DeskCommands::new(&cluster)?;
        let schema = desk.cli.run(&["desk", "schema"]).await?;
        ensure!(
            schema.code == 0 && schema.stdout == EXAMPLE,
            "`desk schema` must print the example: {schema:?}"
        );

        let nothing = desk.shown().await?;
        let file = desk.file(EXAMPLE)?;
        let tried = desk.cli.run(&["desk", "apply", path_text(&file), "--dry-run"]).await?;
        ensure!(tried.code == 0, "{tried:?}");
        let lines: Vec<&str> = tried.stdout.lines().collect();
        ensure!(lines.len() == 13 && lines[..12].iter().all(|line| line.starts_with("+ ")), "{lines:?}");
        ensure!(lines[6] == "+ strategies.mm: accounts sim, lease desk, symbols all", "{lines:?}");
        ensure!(lines[12] == "dry run: nothing was applied", "{lines:?}");
        ensure!(desk.shown().await? == nothing, "a dry run changed the configuration");

        let done = desk.apply(EXAMPLE, &[]).await?.expect(0, "")?.json()?;
        ensure!(done["changes"].as_array().is_some_and(|lines| lines.len() == 12), "{done}");
        ensure!(done["changes"] == json!(lines[..12]) && done["dry_run"] == false, "{done}");
        let shown = desk.shown().await?;
        ensure!(shown["revision"] == done["revision"], "{shown}");
        ensure!(shown["configuration"]["accounts"]["sim"]["mode"] == "direct", "{shown}");

        // The output of `desk show` is a file that changes nothing.
        let text = desk.cli.run(&["desk", "show"]).await?.stdout;
        ensure!(text.starts_with(&format!("# revision {}\n", desk.revision().await?)), "{text}");
        let again = desk.apply(&text, &[]).await?.expect(0, "")?.json()?;
        ensure!(again["changes"] == json!([]) && again["revision"] == done["revision"], "{again}");
        let file = desk.file(&text)?;
        let unchanged = desk.cli.run(&["desk", "apply", path_text(&file), "--reason", "test"]).await?;
        ensure!(unchanged.stdout == "no changes\n", "{unchanged:?}");

        let changed = text.replace("quantity_max = \"30\"", "quantity_max = \"40\"");
        let applied = desk.apply(&changed, &[]).await?.expect(0, "")?.json()?;
        let line = "~ strategies.mm.symbol_limits.ETHUSDT.quantity_max: 30 -> 40";
        ensure!(applied["changes"] == json!([line]), "{applied}");

        // Every node returns the same, also over HTTP.
        let over_http = http::get(cluster.http(3), "/api/v1/config").await?;
        ensure!(serde_json::from_str::<Value>(&over_http.body)? == desk.shown().await?, "{}", over_http.body);

        // A file that leaves out the safe values, or has a retired key, is the same desk.
        let older = EXAMPLE
            .replace("limit_exits = false\n", "")
            .replace("[strategies.mm]\n", "[strategies.mm]\nprotect_positions = false\n");
        let applied = desk.apply(&older, &[]).await?.expect(0, "")?.json()?;
        ensure!(older != EXAMPLE && applied["revision"] == done["revision"], "{applied}");
        Ok(())
    });
}

#[test]
fn desk_file_errors_name_the_line() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let desk = DeskCommands::new(&cluster)?;
        let nothing = desk.shown().await?;
        for (old, new, marker, expected_text) in BAD {
            ensure!(EXAMPLE.contains(old), "{old} is not in the example");
            let text = EXAMPLE.replacen(old, new, 1);
            let bad = desk.apply(&text, &[]).await?.expect(2, "INVALID")?;
            let message = bad.error()?["message"].as_str().unwrap_or_default().to_owned();
            ensure!(message.contains(expected_text), "{new}: {message}");
            let line = line_of(&text, marker)?;
            let places =
                [format!("desk.toml:{line}: "), format!("desk.toml: TOML parse error at line {line},")];
            ensure!(places.iter().any(|place| message.contains(place)), "{new}: not line {line}: {message}");
        }

        // All faults are reported at once.
        let twice = EXAMPLE.replace("\"0.01\" ", "\"0\" ").replace("venue = \"sim\"", "venue = \"x\"");
        let all = desk.apply(&twice, &[]).await?.expect(2, "INVALID")?.error()?["message"].to_string();
        for marker in [TICK.replace("0.01", "0"), "venue = \"x\"".into()] {
            let line = line_of(&twice, &marker)?;
            ensure!(all.contains(&format!("desk.toml:{line}: ")), "not line {line}: {all}");
        }

        // An empty file must not delete the configuration.
        let empty = desk.apply("", &[]).await?.expect(2, "INVALID")?.error()?["message"].to_string();
        ensure!(empty.contains("missing field `day_offset_minutes`"), "{empty}");

        let cut = "day_offset_minutes = 0\n[venues]\n[accounts]\n";
        let cut = desk.apply(cut, &[]).await?.expect(2, "INVALID")?.error()?["message"].to_string();
        ensure!(cut.contains("add the line `[strategies]`"), "{cut}");

        // `config check` is for the config file of a node, and must point to the right command.
        let file = desk.file(EXAMPLE)?;
        let check = desk
            .cli
            .run_json(&["node", "check", "--file-only", path_text(&file)])
            .await?
            .expect(1, "ERROR")?
            .error()?;
        ensure!(check["next"].as_str().is_some_and(|next| next.contains("desk apply")), "{check}");

        let missing = ["desk", "apply", "no-such-file.toml", "--reason", "test"];
        let missing =
            desk.cli.run_json(&missing).await?.expect(2, "INVALID")?.error()?["message"].to_string();
        ensure!(missing.contains("no-such-file.toml: cannot be read"), "{missing}");

        let file = desk.file(EXAMPLE)?;
        let silent = desk.cli.run_json(&["desk", "apply", path_text(&file)]).await?.expect(2, "USAGE")?;
        ensure!(silent.stderr.contains("--reason"), "{silent:?}");
        ensure!(desk.shown().await? == nothing, "a refused file changed the configuration");
        Ok(())
    });
}

/// An operator applies a file that was made from an older revision. It must be refused, so that it does not
/// undo the change of another.
#[test]
fn stale_desk_revision_is_refused() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let desk = DeskCommands::new(&cluster)?;
        let seen = desk.revision().await?;
        desk.apply(EXAMPLE, &["--expected", &seen]).await?.expect(0, "")?;
        let other = EXAMPLE.replace("day_offset_minutes = 0", "day_offset_minutes = 60");
        desk.apply(&other, &["--expected", &seen]).await?.expect(6, "STALE_REVISION")?;
        // The revision in the first line of a file counts too.
        let shown = format!("# revision {seen}\n{other}");
        let stale = desk.apply(&shown, &[]).await?.expect(6, "STALE_REVISION")?;
        ensure!(stale.stderr.contains("desk.toml:1: "), "{stale:?}");
        desk.apply(&other, &["--expected", "7"]).await?.expect(2, "INVALID")?;
        let seen = desk.revision().await?;
        let done = desk.apply(&other, &["--expected", &seen]).await?.expect(0, "")?.json()?;
        ensure!(done["changes"] == json!(["~ day_offset_minutes: 0 -> 60"]), "{done}");

        // A change that removes something is shown first and must be confirmed.
        let (fewer, _) = EXAMPLE.split_once("[strategies.mm]").context("the example has it")?;
        let fewer = format!("{fewer}[strategies]\n");
        let seen = desk.revision().await?;
        let asked = desk.apply(&fewer, &[]).await?.expect(2, "USAGE")?;
        ensure!(asked.stderr.contains("- strategies.mm: ") && asked.stderr.contains("--yes"), "{asked:?}");
        ensure!(desk.revision().await? == seen, "a refused file changed the configuration");
        desk.apply(&fewer, &["--dry-run"]).await?.expect(0, "")?;
        desk.apply(&fewer, &["--yes"]).await?.expect(0, "")?;
        ensure!(desk.revision().await? != seen, "the configuration was not changed");
        Ok(())
    });
}

#[test]
fn desk_commands_fail_without_quorum() {
    suite::parallel(async {
        let options = Options { no_restart: true, ..Options::default() };
        let mut cluster = Cluster::start_with(options).await?;
        let desk = DeskCommands::new(&cluster)?;
        for node in cluster.followers().await? {
            cluster.signal(node, Signal::KILL).await?;
        }
        desk.cli.run_json(&["desk", "show"]).await?.expect(5, "NO_QUORUM")?;
        desk.apply(EXAMPLE, &[]).await?.expect(5, "NO_QUORUM")?;
        desk.apply(EXAMPLE, &["--dry-run"]).await?.expect(5, "NO_QUORUM")?;
        let dead = Cli::new(&["127.0.0.1:1".to_owned()]);
        dead.run_json(&["desk", "show"]).await?.expect(5, "UNREACHABLE")?;
        Ok(())
    });
}
