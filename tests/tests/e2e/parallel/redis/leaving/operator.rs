//! An operator who types the commands of `docs/leaving-redis.md`, and follows its advice when an output differs.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tests::manual::{self, SHOWN_WITHIN, Step};
use tests::wait;
use tokio::process::Command;
use tokio::time::sleep;

use super::journal;
use super::site::{Site, TTL};

const PAGE: &str = include_str!("../../../../../../docs/leaving-redis.md");

/// The command to which the page sends the operator back.
pub(super) const CLOSE_REDIS: &str = "redis-cli -h redis SET leader closed";

/// The distance between the greatest token and `FLOOR`.
const MARGIN: u64 = 1_000_000;

/// Time in which every lock expires and every waiting bot asks again. A longer pause would change nothing more.
const PAUSE: Duration = TTL.checked_add(Duration::from_millis(200)).expect("a short time");

/// Time for one direction, with all repetitions.
const MOVE_WITHIN: Duration = Duration::from_secs(150);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Pace {
    /// Pauses after each command that changes an election or a bot.
    Slow,
    /// Waits only where the page says so.
    Hurried,
}

/// Returns the commands of a section of the page.
pub(super) fn steps(title: &str) -> Result<Vec<Step<'static>>> {
    let section = manual::sections(PAGE).into_iter().find(|(found, _)| *found == title);
    Ok(section.with_context(|| format!("the page has no section {title}"))?.1)
}

/// Returns the greatest token that the protected systems have seen, plus the margin.
pub(super) fn floor(site: &Site) -> Result<u64> {
    Ok(site.journal.terms()?.iter().map(|term| term.token).max().unwrap_or_default() + MARGIN)
}

/// Creates the cluster, with the page's command for Tenure's tokens if `tokens_above` is given.
pub(super) async fn init(site: &Site, tokens_above: Option<u64>) -> Result<()> {
    let command = match tokens_above {
        None => "init".to_owned(),
        Some(floor) => {
            let command = PAGE
                .split('`')
                .find_map(|code| code.strip_prefix("tenure init"))
                .context("no tenure init")?;
            format!("init{command}").replace("FLOOR", &floor.to_string())
        }
    };
    site.tenure.cli().json(&Vec::from_iter(command.split(' '))).await.map(drop)
}

/// Follows a section until a bot of `unit` leads, and judges the journal. `mishap` runs after each command, and gets its text.
pub(super) async fn follow(
    site: &mut Site,
    title: &str,
    unit: &str,
    pace: Pace,
    mut mishap: impl AsyncFnMut(&mut Site, &str) -> Result<()>,
) -> Result<()> {
    let steps = steps(title)?;
    let close = steps.iter().position(|step| step.command == CLOSE_REDIS).context("Redis is never closed")?;
    let terms_before = site.journal.terms()?.len();
    let deadline = Instant::now() + MOVE_WITHIN;

    let mut floor_set = 0;
    let mut place = 0;
    while let Some(step) = steps.get(place) {
        ensure!(Instant::now() < deadline, "{title}: still at `{}` after {MOVE_WITHIN:?}", step.command);
        if step.command.contains("FLOOR") {
            floor_set = floor(site)?;
        }

        if !run(site, step, floor_set).await.with_context(|| format!("{title}: {}", step.command))? {
            ensure!(step.command.contains("EACH GET"), "{title}: the output of `{}` differs", step.command);
            place = close;
            continue;
        }
        place += 1;

        mishap(site, step.command).await?;
        if pace == Pace::Slow && changes_election(step.command) {
            sleep(PAUSE).await;
        }
    }

    site.leader_on(unit, terms_before).await?;
    let terms = site.journal.terms()?;
    journal::one_leader_at_a_time(&terms).and(journal::tokens_rise(&terms)).context(title.to_owned())
}

pub(super) fn changes_election(command: &str) -> bool {
    ["systemctl ", " SET ", " EVAL "].iter().any(|word| command.contains(word))
}

/// Runs a command, and returns whether its output is that of the page.
pub(super) async fn run(site: &mut Site, step: &Step<'_>, floor: u64) -> Result<bool> {
    let command = step.command.replace("FLOOR", &floor.to_string());
    let expected = step.output.join("\n").replace("FLOOR", &floor.to_string());
    match Vec::from_iter(command.splitn(4, ' '))[..] {
        ["sleep", "10"] => sleep(TTL).await,
        ["systemctl", "enable", "--now", unit] => site.start_bot(step.host, unit).await?,
        ["systemctl", "disable", "--now", unit] => site.kill_bot(step.host, unit).await?,
        ["redis-cli", "-h", host, request] => {
            let ports = match host {
                "redis" => &site.redis_ports()[..1],
                "EACH" => &site.redis_ports()[..],
                "node1" => &site.tenure_ports()[..1],
                _ => bail!("an unknown host"),
            };
            for &port in ports {
                if !ask(site, port, request, &expected).await? {
                    return Ok(false);
                }
            }
        }
        _ => bail!("an unknown program"),
    }
    Ok(true)
}

/// Repeats a request while it fails, and `INFO` until it shows what is expected.
async fn ask(site: &Site, port: u16, request: &str, expected: &str) -> Result<bool> {
    let line = format!("\"$0\" --no-raw -h 127.0.0.1 -p {port} {request}");
    let attempts = std::cell::Cell::new(0);
    let attempt = || async {
        attempts.set(attempts.get() + 1);
        let ran = Command::new("sh").args(["-c", &line]).arg(&site.tools.redis_cli).output().await?;
        let said = String::from_utf8(ran.stdout)?;
        ensure!(ran.status.success() && !said.starts_with("(error)"), "{said}");

        // An attempt that failed can have been executed all the same.
        let was_executed_before = attempts.get() > 1 && changes_election(&line) && said.trim() == "(nil)";
        let is_expected = was_executed_before || manual::is_like(&said, expected);
        ensure!(is_expected || !request.starts_with("INFO"), "{said}");
        Ok(Some(is_expected))
    };
    wait::until(SHOWN_WITHIN, "an answer", attempt).await
}
