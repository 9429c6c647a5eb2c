//! `cargo xtask …`: checks, tests, benchmarks and other maintenance commands of this repository.
//!
//! Each group of commands is a module. A new command needs a variant of [`Task`] and a line in [`dispatch`].
//! The exit code is 0 only if the command succeeded and found nothing wrong.

mod args;
mod bench;
mod bots;
mod cases;
mod check;
mod compatibility;
mod console;
mod dist;
mod documents;
mod features;
mod fuzz;
mod libraries;
mod linters;
mod namespaces;
mod on_request;
mod openapi;
mod pin;
mod planted;
mod profile;
mod reference;
mod released;
mod risk;
mod rules;
mod run;
mod runner;
mod seeds;
mod sim;
mod site;
mod structure;
mod suites;
mod test;
mod test_tools;
mod tidy;
mod timing;
mod tools;
mod wording;

use crate::sim::protection::Bots;
use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;

use args::{Bench, Sim, Soak, Suite, Task};
use profile::Profile;
use test::Extent;

fn main() -> ExitCode {
    match dispatch(Task::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a command. Returns false if it found something wrong.
fn dispatch(task: Task) -> Result<bool> {
    match task {
        Task::Check => check::check(),
        Task::Fix => check::fix(),
        Task::Test { filter, quick, whole, only, check } => {
            let extent = match (quick, whole) {
                (true, _) => Extent::Quick,
                (_, true) => Extent::Whole,
                _ => Extent::Standard,
            };
            test::test(extent, filter.as_deref(), only, check)
        }
        Task::Clients => on_request::clients(),
        Task::Compatibility => compatibility::fix(),
        Task::Reference => reference::fix(),
        Task::Site => site::site(),
        Task::Suites { suite: None } => suites::all(),
        Task::Suites { suite: Some(Suite::RedisPy) } => suites::redis_py(),
        Task::Suites { suite: Some(Suite::Tcl) } => suites::tcl(),
        Task::Suites { suite: Some(Suite::RespCompatibility { clone }) } => {
            suites::resp_compatibility(&clone)
        }
        Task::Soak { minutes, seed, kind: None } => on_request::soak(minutes, seed),
        Task::Soak { minutes, kind: Some(Soak::Stalls), .. } => on_request::soak_stalls(minutes),
        Task::Sim(Sim { protection: true, seed: Some(seed), level, in_memory, .. }) => {
            sim::protection::one(&sim::build()?, seed, Bots::of(in_memory, level))
        }
        Task::Sim(Sim { protection: true, seeds: Some(count), from, level, in_memory, .. }) => {
            sim::protection::many(&sim::build()?, count, from, Bots::of(in_memory, level))
        }
        Task::Sim(Sim { books: true, seed: Some(seed), level, .. }) => sim::books::one(seed, level),
        Task::Sim(Sim { books: true, seeds: Some(count), from, level, .. }) => {
            sim::books::many(&sim::books::build()?, count, from, level)
        }
        Task::Sim(Sim { seed: Some(seed), .. }) => sim::one(seed),
        Task::Sim(Sim { seeds: Some(count), from, futures: true, .. }) => {
            sim::futures(&sim::build()?, count, from)
        }
        Task::Sim(Sim { seeds: Some(count), from, .. }) => sim::sim(&sim::build()?, count, from),
        Task::Sim(Sim { planted, .. }) => planted::search(planted.flatten()),
        Task::Seeds => seeds::run_fresh(),
        Task::Risk(options) => risk::risk(&options),
        Task::Differential { steps, seed } => on_request::differential(steps, seed),
        Task::Fuzz { target, seconds } => fuzz::fuzz(target.as_deref(), seconds),
        Task::Power { cuts, seed } => on_request::power(&Profile::Release.program()?, cuts, seed),
        Task::Orders { count } => on_request::orders(count),
        Task::Gateway { kills } => on_request::gateway(kills),
        Task::Bots { program, only, jobs } => {
            let program = program.map_or_else(|| Profile::Dev.program(), Ok)?;
            bots::test(&program, &only, jobs.unwrap_or_else(run::processors))
        }
        Task::Memory => on_request::memory(),
        Task::Election => on_request::election(),
        Task::Mistakes { count, seed } => on_request::mistakes(count, seed),
        Task::Faults { count, seed, quiet_minutes } => on_request::faults(count, seed, quiet_minutes),
        Task::Notifications { minutes } => on_request::notifications(minutes),
        Task::Year { days, program } => on_request::year(days, program.as_deref()),
        Task::Alerts { minutes } => on_request::alerts(minutes),
        Task::Bench(Bench::Compare { arguments }) => bench::compare(&arguments),
        Task::Bench(Bench::Elections { arguments }) => bench::on_desk("elections", &arguments),
        Task::Bench(Bench::TakeOver { arguments }) => bench::on_desk("take-over", &arguments),
        Task::Bench(Bench::Order { arguments }) => bench::order(&arguments),
        Task::Bench(Bench::Cost { arguments }) => bench::on_desk("cost", &arguments),
        Task::Bench(Bench::Volume { arguments }) => bench::on_desk("volume", &arguments),
        Task::Bench(Bench::Year { days, program }) => bench::year(days, program.as_deref()),
        Task::Bench(Bench::Books { fills }) => bench::books(fills),
        Task::Bench(Bench::Port { arguments }) => bench::on_desk("port", &arguments),
        Task::Bench(Bench::Clients { arguments }) => bench::clients(&arguments),
        Task::Bench(Bench::Console) => console::bench(&bench::program()?),
        Task::Screenshot => console::screenshot(&Profile::Dev.program()?),
        Task::Bench(Bench::Standby) => bench::standby(),
        Task::Bench(Bench::Goals) => bench::goals(),
        Task::Upgrade { released } => on_request::upgrade(released.as_deref()),
        Task::Dist { test: true, only, .. } => dist::test(&only),
        Task::Dist { machines: true, .. } => dist::machines(),
        Task::Dist { train: true, .. } => dist::train(),
        Task::Dist { end_to_end: true, .. } => test::end_to_end(&dist::build()?),
        Task::Dist { binary, .. } => dist::dist(binary.as_deref()),
        Task::Openapi { program } => openapi::check(&program.map_or_else(|| Profile::Dev.program(), Ok)?),
        Task::Installed => on_request::installed(),
        Task::Fixture { format, released } => on_request::fixture(format, released.as_deref()),
        Task::Pin { version } => pin::pin(&version),
        Task::Replies { version, released } => on_request::replies(&version, released.as_deref()),
    }
}
