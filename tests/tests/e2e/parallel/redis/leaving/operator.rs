//! An operator who types the commands of `docs/leaving-redis.md`, and follows its advice when an output
//! differs.
//!
//! `FLOOR` is the page's name for a number above all tokens of the old server, at which the tokens of the new
//! one begin.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tests::manual::{self, SHOWN_WITHIN, Step};
use tests::wait;
use tokio::process::Command;
use tokio::time::sleep;

use super::journal;
use super::site::{Fencing, Site, TTL};

const PAGE: &str = include_str!("../../../../../../docs/leaving-redis.md");

/// The titles of the two procedures.
pub(super) const THERE: &str = "Move to Tenure";
pub(super) const BACK: &str = "Move back";

/// The command to which the page sends the operator back.
pub(super) const CLOSE_REDIS: &str = "redis-cli -h redis SET leader closed";

/// The command that the operator repeats until a bot leads.
const FIND_LEADER: &str = "redis-cli -h redis GET leader";

/// The distance between the greatest token and `FLOOR`.
const MARGIN: u64 = 1_000_000;

/// Time in which every lock expires and every waiting bot asks again. A longer pause would change nothing
/// more.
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

/// Returns the command of a section that opens an election.
pub(super) fn opening(title: &str) -> Result<Step<'static>> {
    steps(title)?.into_iter().find(|step| step.command.contains(" EVAL ")).context("no script")
}

/// Returns `FLOOR` before the move: the counter of Redis, plus the margin.
pub(super) async fn first_floor(site: &mut Site) -> Result<u64> {
    Ok(counter(site, "EACH").await? + MARGIN)
}

/// Returns the counter on a host, or 0 if it has none.
pub(super) async fn counter(site: &mut Site, host: &str) -> Result<u64> {
    Ok(greatest_number(&cli(site, host, "GET fence").await?).unwrap_or_default())
}

/// Sends a request that the page does not have.
pub(super) async fn cli(site: &mut Site, host: &str, request: &str) -> Result<Vec<String>> {
    let command = format!("redis-cli -h {host} {request}");
    run(site, &Step { host: "", command: &command, output: vec!["…"] }, 0).await?.context("any output fits")
}

/// Returns the greatest token that the outputs of a command show.
fn token_shown(site: &Site, command: &str, outputs: &[String]) -> Option<u64> {
    let added = match site.fencing {
        _ if command.ends_with("GET fence") => 0,
        _ if !command.contains("LEASE.TOKEN") => return None,
        Fencing::Counter => 0,
        Fencing::TenureTokens { offset } => offset,
    };
    Some(greatest_number(outputs)? + added)
}

/// Reads outputs such as `"7"` and `(integer) 7`.
fn greatest_number(outputs: &[String]) -> Option<u64> {
    outputs
        .iter()
        .filter_map(|output| output.trim_matches(|letter: char| !letter.is_ascii_digit()).parse().ok())
        .max()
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

/// Follows a section until a bot of `unit` leads, and judges the journal. `mishap` runs after each command,
/// and gets its text.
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

    // The journal is only the judge's. For the way back, the operator knows nothing but the outputs of the
    // page's commands.
    let mut floor = if title == THERE { first_floor(site).await? } else { 0 };
    let mut place = 0;
    while let Some(step) = steps.get(place) {
        ensure!(Instant::now() < deadline, "{title}: still at `{}` after {MOVE_WITHIN:?}", step.command);
        let Some(outputs) =
            run(site, step, floor).await.with_context(|| format!("{title}: {}", step.command))?
        else {
            // The output differs from the page, so the operator follows its advice: ask again, or close Redis
            // once more.
            match step.command {
                FIND_LEADER => sleep(TTL).await,
                command if command.contains("EACH GET") => place = close,
                command => bail!("{title}: the output of `{command}` differs"),
            }
            continue;
        };
        place += 1;

        if let Some(token) = token_shown(site, step.command, &outputs) {
            floor = floor.max(token + MARGIN);
        }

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

/// Runs a command, and returns the output of each server. Returns `None` if one is not that of the page.
pub(super) async fn run(site: &mut Site, step: &Step<'_>, floor: u64) -> Result<Option<Vec<String>>> {
    let command = step.command.replace("FLOOR", &floor.to_string());
    let expected = step.output.join("\n").replace("FLOOR", &floor.to_string());

    let mut outputs = Vec::new();
    match Vec::from_iter(command.splitn(4, ' '))[..] {
        // The page waits for a lock to expire, and the locks of this test are shorter.
        ["sleep", "10"] => sleep(TTL).await,
        ["systemctl", "enable", "--now", unit] => site.start_bot(step.host, unit).await?,
        ["systemctl", "disable", "--now", units] => {
            for unit in units.split(' ') {
                site.kill_bot(step.host, unit).await?;
            }
        }
        ["redis-cli", "-h", host, request] => {
            let ports = match host {
                "redis" => &site.redis_ports()[..1],
                "EACH" => &site.redis_ports()[..],
                "node1" => &site.tenure_ports()[..1],
                _ => bail!("an unknown host"),
            };
            for &port in ports {
                let Some(output) = ask(site, port, request, &expected).await? else { return Ok(None) };
                outputs.push(output);
            }
        }
        _ => bail!("an unknown program"),
    }
    Ok(Some(outputs))
}

/// Repeats a request while it fails, and `INFO` until it shows what is expected.
async fn ask(site: &Site, port: u16, request: &str, expected: &str) -> Result<Option<String>> {
    let line = format!("\"$0\" --no-raw -h 127.0.0.1 -p {port} {request}");
    let attempts = std::cell::Cell::new(0);
    let attempt = || async {
        attempts.set(attempts.get() + 1);
        let ran = Command::new("sh").args(["-c", &line]).arg(&site.tools.redis_cli).output().await?;
        let output = String::from_utf8(ran.stdout)?;
        ensure!(ran.status.success() && !output.starts_with("(error)"), "{output}");

        // An attempt that failed can have been executed all the same.
        let was_executed_before = attempts.get() > 1 && changes_election(&line) && output.trim() == "(nil)";
        let is_expected = was_executed_before || manual::is_like(&output, expected);
        ensure!(is_expected || !request.starts_with("INFO"), "{output}");
        Ok(Some(is_expected.then_some(output)))
    };
    wait::until(SHOWN_WITHIN, "an answer", attempt).await
}
