//! Generator of `docs/redis-compatibility.md` from Tenure's command table, Redis's own commands and the
//! results of `cargo xtask clients`.
//!
//! `cargo xtask check` fails if the page is out of date; `cargo xtask compatibility` and `fix` write it.

mod redis;

use std::collections::BTreeSet;
use std::fmt::Write;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use self::redis::GROUPS;
use crate::run::root;

const PAGE: &str = "docs/redis-compatibility.md";

/// Results that `cargo xtask clients` writes.
pub(crate) const RESULTS: &str = "docs/redis-compatibility.json";

const TABLE: &str = "crates/protocols/redis/src/command/table.rs";

/// Minimum number of commands. Fewer mean that the table has a format that [`commands`] cannot read.
const COMMANDS_MIN: usize = 60;

const TOP: &str = "\
*This page is generated from the command table of the nodes, and from the last run of `cargo xtask clients`.*

**Use the three nodes as one endpoint, not as three Redlock masters.** They hold the same keys, so a Redlock client with all of
them as masters never gets its majority. Give it one address, or several for the same server.
";

const CLIENTS: &str = "
## Clients and locks

Each library is tested unchanged, with three clients at the same time, one at each node. *Steps* worked at each node with two
clients. Then all clients contend for one lock, which is handed over again and again. Six times the leader is killed (SIGKILL)
while a client holds the lock: for the client of each node once when that node is the leader, and once when it is not. *Held
through* counts the kills after which the holder still had its lock and renewed it. No two clients ever believed to hold the
lock at the same time, by one clock, and after each kill every client got the lock again. *Errors* are those that the library
reported to its user during the test, most of them from a node that was down; the user tried again.

| library | version | steps | handed over | held through | errors |
|---|---|---|---|---|---|
";

const REMARKS: &str = "
aioredlock and rslock give up a lock when they cannot renew it. The test configures aioredlock to retry for longer than a node
takes to start. rslock waits at most half a second for an answer, which is less than a failover may take; then it releases the
lock and reports that. redlock-py cannot renew; the test reads the lock instead.

redis-py and ioredis repeat a `SET NX` by themselves when the connection breaks. If the first one was executed, the second is
refused, and nobody holds the lock until it expires. This happens with any Redis server. A node that is stopped in order first
answers the requests that it has read.
";

const COMMANDS: &str = "
## Commands

Groups are those of Redis 7.0. A refused command gets the reply that Redis gives to an unknown command; cluster commands get the
reply of a Redis server without a cluster.

| group | served | refused |
|---|---|---|
";

/// Whether the page is up to date.
pub(crate) fn is_current() -> Result<bool> {
    let page = std::fs::read_to_string(root().join(PAGE)).unwrap_or_default();
    let is_current = page == page_text()?;
    if !is_current {
        eprintln!("error: {PAGE} is out of date with {TABLE} or {RESULTS}; run `cargo xtask compatibility`");
    }
    Ok(is_current)
}

/// Writes the page. Returns true, the result of a command that has found nothing wrong.
pub(crate) fn fix() -> Result<bool> {
    std::fs::write(root().join(PAGE), page_text()?)?;
    Ok(true)
}

/// Returns the commands that Tenure serves.
pub(crate) fn served() -> Result<BTreeSet<String>> {
    commands(&std::fs::read_to_string(root().join(TABLE)).context(TABLE)?)
}

/// Returns the group in which Redis lists a command.
pub(crate) fn group(command: &str) -> Option<&'static str> {
    GROUPS.iter().find(|(_, commands)| commands.contains(&command)).map(|(group, _)| *group)
}

/// Returns the text of the page: a table of the tested libraries, and one of the commands.
fn page_text() -> Result<String> {
    let served = served()?;
    let results = std::fs::read_to_string(root().join(RESULTS)).context(RESULTS)?;
    let results: Value = serde_json::from_str(&results).context(RESULTS)?;

    let mut page = format!("# Redis compatibility\n\n{TOP}{CLIENTS}");
    for result in results.as_array().context("results are a list")? {
        page.push_str(&library_row(result)?);
    }
    page.push_str(REMARKS);

    page.push_str(COMMANDS);
    let mut known: BTreeSet<&str> = BTreeSet::new();
    for (group, names) in GROUPS {
        let (accepted, refused): (Vec<&str>, Vec<&str>) =
            names.iter().partition(|name| served.contains(**name));
        writeln!(page, "| {group} | {} | {} |", code_spans(&accepted), code_spans(&refused))?;
        known.extend(names);
    }

    let additional: Vec<&str> =
        served.iter().map(String::as_str).filter(|name| !known.contains(name)).collect();
    writeln!(page, "| beyond Redis 7.0 | {} | |", code_spans(&additional))?;
    Ok(page)
}

/// Returns the table row for the result of one library.
fn library_row(result: &Value) -> Result<String> {
    let text = |field: &str| result[field].as_str().with_context(|| format!("{field} of {result}"));
    let count = |field: &str| result[field].as_u64().with_context(|| format!("{field} of {result}"));

    let steps = result["did"].as_array().with_context(|| format!("did of {result}"))?;
    let steps: Vec<&str> = steps.iter().filter_map(Value::as_str).collect();
    let steps = steps.join(", ");

    let library = text("library")?;
    let version = text("version")?;
    let kept = count("kept_through")?;
    let kills = count("kills")?;
    let hand_overs = count("hand_overs")?;
    let errors = count("errors")?;
    Ok(format!(
        "| {library} | {version} | {steps} | {hand_overs} times | {kept} of {kills} kills | {errors} |\n"
    ))
}

/// Returns command names as code spans in upper case.
fn code_spans(names: &[&str]) -> String {
    names.iter().map(|name| format!("`{}`", name.to_ascii_uppercase())).collect::<Vec<_>>().join(" ")
}

/// Returns the command names of the table: the first string of each line. Commands that only report a missing
/// cluster count as refused.
fn commands(table: &str) -> Result<BTreeSet<String>> {
    let (_, rest) = table.split_once("static COMMANDS").context("the table of commands has its name")?;
    let (lines, _) = rest.split_once("\n]").context("the table of commands has an end")?;

    // A line looks like `read("get", 2, …),`.
    let served = lines.lines().filter(|line| !line.contains("cluster_disabled"));
    let names = served.filter_map(|line| Some(line.split_once("(\"")?.1.split_once('"')?.0.to_owned()));
    let names: BTreeSet<String> = names.collect();
    ensure!(names.len() >= COMMANDS_MIN, "cannot read the commands in {TABLE}; found only {names:?}");
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `quit` is in the table, `asking` only reports a missing cluster, and `not` and `nor` stand before and
    /// after the table.
    #[test]
    fn served_commands_are_read_from_table() -> Result<()> {
        let rows: String =
            (0..COMMANDS_MIN).map(|row| format!("    read(\"c{row:02}\", 2, X, y),\n")).collect();
        let last =
            "    Spec { z: 1, ..open(\"quit\", -1, q) },\n    server(\"asking\", 1, cluster_disabled),\n";
        let names =
            commands(&format!("x(\"not\", y)\nstatic COMMANDS: &[Spec] = &[\n{rows}{last}];\nx(\"nor\")"))?;
        assert_eq!(names.len(), COMMANDS_MIN + 1);
        assert!(names.contains("quit") && !names.contains("not") && !names.contains("nor"));
        Ok(())
    }

    #[test]
    fn unreadable_table_is_an_error() {
        assert!(commands("static COMMANDS: &[Spec] = &[\n];\n").is_err());
        assert!(commands("").is_err());
    }
}
