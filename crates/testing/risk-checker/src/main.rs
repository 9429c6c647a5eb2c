//! Checker of the risk rules in `docs/desk.md`. It drives `domain::State` alone, without Raft, sockets or a
//! real clock.
//!
//! Actors make random steps from a seed. Each step goes to the state machine and to a model of the books, and
//! probes then compare the two by their behaviour. A violation shrinks to a golden script.
//!
//! Modules, in reading order:
//! * The world: [`terms`], [`desk_file`], [`step`], and the [`actors`] that make the steps.
//! * The two sides: the [`model`], and the [`cluster`] with its [`names`].
//! * Checking: [`run`], [`probes`], [`violation`].
//! * The same parts for a desk with a futures account: [`futures`].
//! * Output: [`search`], [`shrink`], [`script`], by the [`options`].
//!
//! Exit codes: 0 if every rule held, 1 after a violation or an idle probe, 2 for wrong arguments.

mod actors;
mod cluster;
mod desk_file;
mod futures;
mod model;
mod names;
mod options;
mod probes;
mod run;
mod script;
mod search;
mod shrink;
mod step;
mod terms;
mod violation;

use std::process::ExitCode;

use options::{Options, USAGE};

fn main() -> ExitCode {
    let options = match Options::parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(message) => {
            eprintln!("{message}\n{USAGE}");
            return ExitCode::from(2);
        }
    };

    options.bug.into_iter().for_each(planted::plant);

    if search::search(&options) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
