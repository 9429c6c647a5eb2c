//! The parts of the help that clap does not derive: its first page in a short and a complete form, and the
//! examples.
//!
//! They change only the help, never how a command line is parsed.

use std::ffi::OsString;

use clap::{Command, CommandFactory};

use crate::args::{Args, HELP_WIDTH_MAX};

/// The headings of `tenure --help`, each with its commands. A test checks that every command is listed once.
const GROUPS: [(&str, &[&str]); 8] = [
    ("Get started", &["dev", "setup", "init", "context", "completion"]),
    ("Elect a leader", &["lease", "election"]),
    ("Trade", &["desk", "run", "order", "position", "balance", "reconcile", "journal", "statement", "venue"]),
    ("Halt trading", &["stop", "resume", "kill-switch", "mode", "breaker"]),
    ("Monitor", &["status", "explain", "check", "history", "report", "audit", "notify", "safeguard"]),
    ("Operate the cluster", &["node", "member", "leader", "drain", "upgrade", "backup", "recover"]),
    ("Control access", &["user", "role", "token", "cert"]),
    ("Test and rehearse", &["drill", "experiment", "venue-sim", "bench", "redis"]),
];

/// The commands of `tenure -h`, each with a summary of one line.
const FIRST_COMMANDS: [(&str, &str); 12] = [
    ("dev", "Start a cluster and a simulated exchange on this machine"),
    ("setup", "Set up a cluster, an account or a bot for production"),
    ("status", "Show the nodes, and each problem with its next step"),
    ("explain", "Print the runbook of a problem"),
    ("run", "Run a bot with a standby, behind the cluster's limits"),
    ("lease", "Acquire and watch leases with fencing tokens"),
    ("desk", "Show and change accounts, strategies and limits"),
    ("order", "Submit, cancel and list orders"),
    ("position", "Show positions with their P&L and their stops"),
    ("statement", "Show an account's books for a day"),
    ("stop", "Open no more positions; bots can still exit"),
    ("resume", "Take back `stop`"),
];

/// The examples of all commands, each under a line such as `## tenure order list`. `documented.rs` parses
/// them.
const EXAMPLES: &str = include_str!("examples.txt");

/// The form of the help of `tenure` itself.
#[derive(Clone, Copy)]
pub enum FirstPage {
    /// A dozen commands, which fit one screen.
    Short,
    /// All commands and options.
    Complete,
}

impl FirstPage {
    /// Chooses the page by the raw arguments, because clap has one template for `-h` and `--help`.
    pub fn for_arguments(mut arguments: impl Iterator<Item = OsString>) -> Self {
        if arguments.any(|argument| argument == "--help" || argument == "help") {
            Self::Complete
        } else {
            Self::Short
        }
    }
}

/// Returns the command line of [`Args`] with its complete help.
pub fn command(first_page: FirstPage) -> Command {
    let root = Args::command();
    let template = match first_page {
        FirstPage::Short => short_template(&root),
        FirstPage::Complete => complete_template(&root),
    };
    with_examples(root, "tenure").help_template(template)
}

/// Returns the full name of each command that has examples, with their text.
pub fn all_examples() -> impl Iterator<Item = (&'static str, &'static str)> {
    let sections = EXAMPLES.split("## ").filter_map(|section| section.split_once('\n'));
    sections.map(|(full_name, text)| (full_name, text.trim_end()))
}

/// Returns the examples of a command such as `tenure order list`.
pub fn examples(full_name: &str) -> Option<&'static str> {
    all_examples().find(|(name, _)| *name == full_name).map(|(_, text)| text)
}

/// Adds the examples to the help of a command, and to that of all commands below it.
fn with_examples(mut command: Command, full_name: &str) -> Command {
    if let Some(text) = examples(full_name) {
        let header = *command.get_styles().get_header();
        let indented = text.replace('\n', "\n  ").replace("\n  \n", "\n\n");
        command = command.after_help(format!("{header}Examples:{header:#}\n  {indented}"));
    }

    command.mut_subcommands(|subcommand| {
        let name = format!("{full_name} {}", subcommand.get_name());
        with_examples(subcommand, &name)
    })
}

/// Returns clap's template for `tenure -h`.
fn short_template(root: &Command) -> String {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();

    let mut template = String::from("Tenure decides which trading bot may act, and records every order.\n\n");
    template += &format!("{{usage-heading}} {{usage}}\n\n{header}Common commands:{header:#}\n");
    for (name, summary) in FIRST_COMMANDS {
        template += &format!("  {literal}{name:9}{literal:#}  {summary}\n");
    }
    template += &format!("\nNew here? Try: {literal}tenure dev --demo{literal:#}\n");
    template + "`tenure --help` lists all commands, and `tenure help COMMAND` explains one."
}

/// Returns clap's template for `tenure --help`. clap knows only one heading for all subcommands, so the
/// template contains the groups as finished text.
fn complete_template(root: &Command) -> String {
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

    /// The lines of a standard terminal, less one for the prompt.
    const SCREEN_LINES: usize = 23;

    /// Returns the output of a command such as `tenure order list` with `--help`.
    fn help_page(full_name: &str) -> String {
        page(full_name, "--help")
    }

    fn page(full_name: &str, flag: &str) -> String {
        let words = full_name.split(' ').chain([flag]);
        let first_page = FirstPage::for_arguments(words.clone().map(OsString::from));
        command(first_page).try_get_matches_from(words).unwrap_err().to_string()
    }

    #[test]
    fn short_page_fits_one_screen() {
        let page = page("tenure", "-h");
        assert!(page.lines().count() <= SCREEN_LINES, "{page}");
        assert!(page.lines().all(|line| line.len() <= EXAMPLE_WIDTH_MAX), "{page}");

        for (name, _) in FIRST_COMMANDS {
            assert!(Args::command().find_subcommand(name).is_some(), "{name}");
        }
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
        for (full_name, _) in all_examples() {
            assert!(help_page(full_name).contains("\nExamples:\n"), "{full_name}");
        }
    }

    #[test]
    fn examples_fit_a_standard_terminal() {
        for line in EXAMPLES.lines() {
            assert!("  ".len() + line.chars().count() <= EXAMPLE_WIDTH_MAX, "{line}");
        }
    }
}
