//! Generates `docs/commands.md` from the definition of the command line, and tests that the page is current.
//!
//! Part of the unit tests of `tenure`. With `UPDATE_GOLDENFILES=1` the test writes the page. It takes the
//! texts before clap wraps them, so the page does not depend on the terminal.

use std::path::Path;

use clap::{Arg, Command, CommandFactory};

use crate::args::Args;
use crate::help;

const HEAD: &str = "\
# Commands

*This page is generated from the command line in `crates/tenure`.*

Every command of `tenure`, with its arguments. `tenure COMMAND --help` shows the same, and explains each value of a choice.
[reasons.md](reasons.md) has the exit codes.

| input or output | rule |
|---|---|
| files | UTF-8 with or without a byte order mark, or UTF-16 with one; LF, CRLF or CR; the last line break is optional. A non-breaking or zero-width space is accepted between TOML's strings and around a token, a key or a URL; elsewhere an error names such a character |
| times | `2026-12-01`, `2026-12-01T08:00:00Z` or `2026-12-01T09:00+01:00`; UTC without an offset |
| durations | `500ms`, `10s`, `5m`, `2h`, `30d`. `M` means months, and causes a warning. |
| words of a choice | in any case |
| names of accounts, strategies, symbols, venues and users | exact. One that matches nothing causes a warning with the nearest name. |
| tables | Control characters are escaped, and so is a line break. JSON has the exact text. |

## Global options
";

#[test]
fn reference_is_current() {
    let root = Args::command();
    let mut page = HEAD.to_owned() + &table(&root);
    for (name, command) in commands(&root, "tenure") {
        let level = "#".repeat(name.split(' ').count().min(3));
        let about = command.get_long_about().or(command.get_about()).map(ToString::to_string);
        page += &format!("\n{level} {name}\n\n{}\n{}", sentence(&about.unwrap_or_default()), table(command));
        if let Some(examples) = help::examples(&name) {
            page += &format!("\nExamples:\n\n```sh\n{examples}\n```\n");
        }
    }

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/commands.md");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&file, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|written| written == page);
    assert!(is_current, "docs/commands.md is outdated; run this test with UPDATE_GOLDENFILES=1");
}

#[test]
fn every_argument_has_help() {
    let root = Args::command();
    let mut without_help = Vec::new();
    for (name, command) in commands(&root, "tenure") {
        without_help.extend(command.get_about().is_none().then(|| name.clone()));
        let arguments = arguments(command).filter(|argument| argument.get_help().is_none());
        without_help.extend(arguments.map(|argument| format!("{name} {}", argument.get_id())));
    }
    assert!(without_help.is_empty(), "no help text: {without_help:#?}");
}

#[test]
fn every_change_has_an_example() {
    // The last words of the commands that only read.
    let reading = "check completion export findings get health history incident list margin plan quorum \
                   reads reliability schema show silences statement status symbols tail transfers unresolved verify watch";
    let only_reads = |name: &str| {
        name.starts_with("tenure check ")
            || name == "tenure reconcile report"
            || reading.split(' ').any(|word| name.ends_with(&format!(" {word}")))
    };

    let root = Args::command();
    let mut lacking = commands(&root, "tenure");
    lacking.retain(|(name, command)| {
        !command.has_subcommands() && !only_reads(name) && help::examples(name).is_none()
    });
    assert!(
        lacking.is_empty(),
        "add to examples.txt: {:#?}",
        Vec::from_iter(lacking.iter().map(|(name, _)| name))
    );
}

/// Returns all visible commands below one, each with its full name and followed by its own.
fn commands<'a>(parent: &'a Command, prefix: &str) -> Vec<(String, &'a Command)> {
    let mut all = Vec::new();
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        let name = format!("{prefix} {}", command.get_name());
        all.push((name.clone(), command));
        all.extend(commands(command, &name));
    }
    all
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|argument| !argument.is_hide_set())
}

fn table(command: &Command) -> String {
    let rows: String = arguments(command).map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| argument | default | meaning |\n|---|---|---|\n{rows}") }
}

fn row(argument: &Arg) -> String {
    let takes_value = argument.get_action().takes_values();
    let value = argument.get_value_names().and_then(|names| names.first()).filter(|_| takes_value);
    let name =
        argument.get_long().map(|long| format!("--{long}")).into_iter().chain(value.map(ToString::to_string));

    let defaults: Vec<_> =
        argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    let default = match defaults.join(",") {
        _ if argument.is_required_set() => "required".to_owned(),
        default if default.is_empty() => default,
        default => format!("`{default}`"),
    };

    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string);
    let mut meaning = sentence(&help.unwrap_or_default()).replace('\n', " ").replace('|', "\\|");
    let choices: Vec<_> =
        argument.get_possible_values().iter().map(|choice| format!("`{}`", choice.get_name())).collect();
    if takes_value && !choices.is_empty() {
        meaning += &format!(" One of {}.", choices.join(", "));
    }
    if let Some(variable) = argument.get_env() {
        meaning += &format!(" Environment: `{}`.", variable.display());
    }
    format!("| `{}` | {default} | {meaning} |\n", name.collect::<Vec<_>>().join(" "))
}

/// Restores the full stop that clap removes from a short text.
fn sentence(text: &str) -> String {
    format!("{}.", text.trim_end().trim_end_matches('.'))
}
