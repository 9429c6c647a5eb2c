//! The parts of `--help` that clap does not derive: the groups of commands on the first page, and the
//! examples.
//!
//! They change only the help, never how a command line is parsed.

use clap::{Command, CommandFactory};

use crate::args::{Args, HELP_WIDTH_MAX};

/// The headings of `tenure --help`, each with its commands. A test checks that every command is listed once.
const GROUPS: [(&str, &[&str]); 8] = [
    ("Get started", &["dev", "setup", "init", "context", "completion"]),
    ("Elect a leader", &["lease", "election"]),
    ("Trade", &["desk", "run", "order", "position", "balance", "reconcile", "journal", "statement", "venue"]),
    ("Stop trading", &["stop", "resume", "kill-switch", "mode", "breaker"]),
    ("Monitor", &["status", "check", "history", "report", "audit", "notify", "safeguard"]),
    ("Operate the cluster", &["node", "member", "leader", "drain", "upgrade", "backup", "recover"]),
    ("Control access", &["user", "role", "token", "cert"]),
    ("Test and rehearse", &["drill", "experiment", "venue-sim", "bench", "redis"]),
];

/// The full names of the most used commands, each with its examples. `documented.rs` parses them.
pub const EXAMPLES: [(&str, &str); 12] = [
    (
        "tenure dev",
        r"
  # Start a cluster with two bots that trade.
  tenure dev --demo

  # Start a second cluster on other ports, and keep its data.
  tenure dev --base-port 8000 --data second",
    ),
    (
        "tenure setup create",
        r"
  # Write the folder `desk` for three machines.
  tenure setup create desk --node node1=10.0.0.1 --node node2=10.0.0.2 \
    --node node3=10.0.0.3",
    ),
    (
        "tenure status",
        r"
  # Show the cluster of the context `desk`.
  tenure status --context desk

  # Reach a cluster through one of its nodes, and print JSON.
  tenure status --endpoints 10.0.0.1:7101 -o json",
    ),
    (
        "tenure desk apply",
        r#"
  # Save the desk. Edit the file, preview the change, and apply it.
  tenure desk show > desk.toml
  tenure desk apply desk.toml --dry-run
  tenure desk apply desk.toml --reason "raise the limits""#,
    ),
    (
        "tenure run",
        r"
  # Run Freqtrade as the strategy `trend`. A second copy waits as its standby.
  tenure run trend -- freqtrade trade --config config.json

  # Show the choices and check the bot's configuration, but start nothing.
  tenure run trend --dry-run -- freqtrade trade",
    ),
    (
        "tenure lease acquire",
        r"
  # Acquire a lease for 30 seconds, and print its fencing token.
  tenure lease acquire desk --holder bot-1 --ttl 30s

  # Wait up to a minute for the lease to become free.
  tenure lease acquire desk --holder bot-2 --ttl 30s --wait 1m",
    ),
    (
        "tenure lease exec",
        r"
  # Run a bot under a lease. A second copy waits as its standby.
  tenure lease exec grid -- ./bot --config bot.toml

  # Serve Binance's API to the bot, and send its orders through the cluster.
  tenure lease exec grid --exchange-port 9000 --account main --strategy grid \
    -- ./bot",
    ),
    (
        "tenure order submit",
        r"
  # Buy at the market. `lease exec` provides the lease and its fencing token.
  tenure lease exec manual -- tenure order submit --account main \
    --strategy manual --symbol BTCUSDT --side buy --type market \
    --quantity 0.001 --key $(date +%s%3N)-1 --trader ann --wait closed

  # Place a limit order under a lease that you hold with token 22.
  tenure order submit --account main --strategy manual --symbol BTCUSDT \
    --side buy --type limit --quantity 0.001 --price 59000 \
    --key $(date +%s%3N)-2 --trader ann --lease manual --token 22",
    ),
    (
        "tenure order list",
        r"
  # List the orders that rest at the exchange.
  tenure order list --account main --status open,partially_filled

  # Print a strategy's orders of the last 24 hours, one JSON document a line.
  tenure order list --strategy manual --since 24h -o jsonl",
    ),
    (
        "tenure position list",
        r"
  # Show the positions of one account.
  tenure position list --account main

  # Print one position as JSON.
  tenure position list --strategy manual --symbol BTCUSDT -o json",
    ),
    (
        "tenure stop",
        r#"
  # Open no more positions. Bots still move their stops and exit.
  tenure stop --reason "news at noon"

  # Close the positions of one strategy at the market.
  tenure stop --scope strategy:trend --flatten --reason "odd fills""#,
    ),
    (
        "tenure kill-switch engage",
        r#"
  # Stop all new orders, and cancel the open ones except protective stops.
  tenure kill-switch engage --cancel --keep-stops --reason "runaway bot"

  # Stop the new orders of one strategy.
  tenure kill-switch engage --scope strategy:manual --reason "odd fills"

  # Preview the market orders that would close the positions of an account.
  tenure kill-switch engage --scope account:main --flatten --dry-run"#,
    ),
];

/// Returns the command line of [`Args`] with its complete help.
pub fn command() -> Command {
    let root = Args::command();
    let template = first_page_template(&root);
    with_examples(root, "tenure").help_template(template)
}

/// Returns the examples of a command such as `tenure order list`. The text begins with a line break.
pub fn examples(full_name: &str) -> Option<&'static str> {
    EXAMPLES.iter().find(|(name, _)| *name == full_name).map(|(_, text)| *text)
}

/// Adds the examples to the help of a command, and to that of all commands below it.
fn with_examples(mut command: Command, full_name: &str) -> Command {
    if let Some(text) = examples(full_name) {
        let header = *command.get_styles().get_header();
        command = command.after_help(format!("{header}Examples:{header:#}{text}"));
    }

    command.mut_subcommands(|subcommand| {
        let name = format!("{full_name} {}", subcommand.get_name());
        with_examples(subcommand, &name)
    })
}

/// Returns clap's template for `tenure --help`. clap knows only one heading for all subcommands, so the
/// template contains the groups as finished text.
fn first_page_template(root: &Command) -> String {
    let header = root.get_styles().get_header();

    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (heading, names) in GROUPS {
        template += &format!("{header}{heading}:{header:#}\n{}\n", command_list(root, names));
    }
    template += &format!("{header}Options:{header:#}\n");
    template += "{options}\n\nRun `tenure help COMMAND` for the arguments of a command.";
    template
}

/// Returns the named commands with their summaries. clap renders them as the help of a command that has only
/// these, so they are styled and wrapped like those of any other page.
fn command_list(root: &Command, names: &[&str]) -> String {
    // With padded names the summaries of all groups begin in the same column.
    let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
    let width = visible.map(|command| command.get_name().len()).max().unwrap_or(0);

    let mut group = Command::new("group")
        .help_template("{subcommands}")
        .disable_help_subcommand(true)
        .max_term_width(HELP_WIDTH_MAX);
    for name in names {
        let summary = root.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
        group = group.subcommand(Command::new(format!("{name:width$}")).about(summary));
    }

    let list = group.render_help();
    list.ansi().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// clap would wrap a longer line on a standard terminal, and the example could no longer be pasted into a
    /// shell.
    const EXAMPLE_WIDTH_MAX: usize = 80;

    /// Returns the output of a command such as `tenure order list` with `--help`.
    fn help_page(full_name: &str) -> String {
        let words = full_name.split(' ').chain(["--help"]);
        command().try_get_matches_from(words).unwrap_err().to_string()
    }

    #[test]
    fn every_command_is_in_one_group() {
        let root = Args::command();
        let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
        let mut commands: Vec<&str> = visible.map(Command::get_name).collect();
        commands.sort_unstable();

        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        grouped.sort_unstable();

        assert_eq!(grouped, commands, "GROUPS must list each command once");
    }

    #[test]
    fn first_page_shows_groups_and_options() {
        let page = help_page("tenure");

        for (heading, names) in GROUPS {
            assert!(page.contains(&format!("\n\n{heading}:\n  {}", names[0])), "{heading}: {page}");
        }
        assert!(page.contains("--endpoints"), "{page}");
    }

    #[test]
    fn first_page_is_wrapped() {
        for line in help_page("tenure").lines() {
            assert!(line.chars().count() <= HELP_WIDTH_MAX, "{line}");
        }
    }

    #[test]
    fn help_shows_examples() {
        for (full_name, _) in EXAMPLES {
            assert!(help_page(full_name).contains("\nExamples:\n"), "{full_name}");
        }
    }

    #[test]
    fn examples_fit_a_standard_terminal() {
        for line in EXAMPLES.iter().flat_map(|(_, text)| text.lines()) {
            assert!(line.chars().count() <= EXAMPLE_WIDTH_MAX, "{line}");
        }
    }
}
