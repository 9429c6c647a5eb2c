//! The program `tenure`: its command line and the operator's commands.
//!
//! [`run`] parses the arguments, runs one command and turns its error into an exit code. In reading order:
//! * `args`: the definition of the command line; `help`: its groups of commands and its examples;
//! * `slips`: warnings of probable typing errors; `command`: the dispatch;
//! * `cluster`, `trading` and `access`: the operator's commands, by subject;
//! * `explain`: the runbooks; `dev`: a cluster on this machine; `venue_sim`: the simulated exchange.
//!
//! The node, `lease exec`, `experiment` and `redis doctor` are crates of their own. `cli-common` has exit
//! codes and output.

#![allow(unreachable_pub, reason = "in a program `pub` says what a module offers to the others")]

mod access;
mod args;
mod cluster;
mod command;
mod dev;
#[cfg(test)]
mod documented;
mod explain;
mod help;
#[cfg(test)]
mod reference;
mod slips;
mod trading;
mod venue_sim;

use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use cli_common::failure::{Exit, Failure};
use cli_common::hint::Hints;
use node::{host, logging};

use crate::args::{Args, Command, Node};
use crate::cluster::lease::Lease;

/// Runs the command that the arguments of this process name.
pub fn run() -> ExitCode {
    consensus::abort_on_panic();
    let matches = help::command(help::FirstPage::for_arguments(std::env::args_os())).try_get_matches();
    let (args, matches) = match matches.and_then(|matches| Ok((Args::from_arg_matches(&matches)?, matches))) {
        Ok(parsed) => parsed,
        Err(error) => return usage(&error),
    };

    slips::warn_of_months(&matches);
    logging::start();
    install_hints(&args);

    let format = args.output;
    let done = |()| ExitCode::SUCCESS;
    let result = match &args.command {
        Command::Node(Node { config: Some(config), end_with, command: None }) => {
            run_node(config, *end_with).map(done)
        }
        Command::Explain { code } => explain::run(code, format).map(done),
        Command::Dev(dev) => dev::run(dev).map(done),
        Command::VenueSim(exchange) => venue_sim::run(exchange).map(done),
        Command::Lease(Lease::Exec(exec)) => {
            command::with_target(&args.target, format, |target| lease_exec::run(exec, target, format))
        }
        Command::Run(run) => {
            command::with_target(&args.target, format, |target| lease_exec::run::run(run, target, format))
        }
        Command::Experiment(command) => experiment::run(command, format),
        Command::LeaseGuard(guard) => lease_exec::run_guard(guard, format),
        _ => command::run(args, &slips::Names::of(&matches)).map(done),
    };

    let error = match result {
        Ok(code) => return code,
        Err(error) => error,
    };
    let failure = failure_of(error);
    failure.print(format.is_json());
    ExitCode::from(failure.exit as u8)
}

/// Makes the hints of this process address the cluster that its command line names.
fn install_hints(args: &Args) {
    // These commands use no context, so `--context` would only confuse.
    const WITHOUT_CLUSTER: [&str; 6] = ["dev", "context", "setup", "experiment", "recover", "explain"];

    let Some(flags) = args.target.for_hints() else { return };
    let mut commands =
        Vec::from_iter(Args::command().get_subcommands().map(|command| command.get_name().to_owned()));
    commands.retain(|name| !WITHOUT_CLUSTER.contains(&name.as_str()));
    Hints { flags, commands }.install();
}

/// Gives an error its exit code and its next step.
fn failure_of(error: anyhow::Error) -> Failure {
    if let Some(node::Misconfigured { message, next }) = error.downcast_ref() {
        return Failure::new(Exit::Configuration, "CONFIGURATION", message, next);
    }
    Failure::wrap(error).downcast::<Failure>().unwrap_or_else(|error| {
        let message = format!("{error:#}");
        Failure::new(Exit::Error, "ERROR", message, "tenure --help")
    })
}

/// Prints a usage error, the help or the version. Help and version go to standard output, errors to standard
/// error: as JSON if the command line asks for it.
fn usage(error: &clap::Error) -> ExitCode {
    // Parsing has failed, so the output format must be read from the raw arguments.
    let json_by_flag = std::env::args().collect::<Vec<_>>().windows(2).any(|pair| {
        let flag = matches!(pair[0].as_str(), "-o" | "--output");
        flag && matches!(&*pair[1].to_lowercase(), "json" | "jsonl")
    });
    let json_by_variable =
        std::env::var("TENURE_OUTPUT").is_ok_and(|format| format.to_lowercase().starts_with("json"));

    if error.use_stderr() && (json_by_flag || json_by_variable) {
        let text = error.to_string();
        let failure = Failure::usage(text.trim_start_matches("error: ").trim_end().to_owned());
        failure.print(true);
    } else {
        // Standard error may be closed.
        let _ = error.print();
    }
    ExitCode::from(if error.use_stderr() { Exit::Usage as u8 } else { 0 })
}

/// Runs a node. A node of `tenure dev` exits when `tenure dev` exits, for whatever reason.
fn run_node(config: &Path, end_with: Option<u32>) -> anyhow::Result<()> {
    if let Some(parent) = end_with {
        host::end_with_parent(parent)?;
    }
    node::run(config)
}
