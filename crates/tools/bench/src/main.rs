//! Benchmarks on one machine. `cargo xtask bench …` builds and starts them, and `docs/benchmarks.md` has
//! their figures.
//!
//! | benchmark | measures |
//! |---|---|
//! | [`compare`] | Tenure beside etcd, Redis and another build |
//! | [`compare::elections`] | elections under full load beside a compiler |
//! | [`take_over`] | failovers of a trading desk of real size |
//! | [`order`] | the time that an order and its fill lose, beside a bot without Tenure |
//! | [`cost`] | the CPU time and the system calls of an order in two builds |
//! | [`volume`] | memory, disk and cost after two million orders; memory and restart in two builds |
//! | [`year`] | a backup and a yearly report after 400 days, beside those after 40 |
//! | [`port`] | the exchange port beside gRPC |
//! | [`clients`] | the Python client beside bare stubs, and all clients with a frozen node |
//!
//! They share [`ratio`], [`latency`], [`machine`], [`cpu`], [`program`], [`scratch`] and [`page`], and the
//! clients [`bot`] and [`rest`].

mod bot;
mod clients;
mod compare;
mod cost;
mod cpu;
mod latency;
mod machine;
mod order;
mod page;
mod port;
mod program;
mod ratio;
mod rest;
mod scratch;
mod take_over;
mod volume;
mod year;

use std::process::ExitCode;

use anyhow::anyhow;
use clap::Parser;
use mimalloc::MiMalloc;

/// The allocator of the nodes. The clients share the cores with them, and must take as little as they can.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match arguments[..] {
        ["compare", ..] => compare::run(compare::Settings::parse_from(arguments)),
        ["elections", ..] => compare::elections::run(compare::elections::Settings::parse_from(arguments)),
        ["take-over", ..] => take_over::run(take_over::Settings::parse_from(arguments)),
        ["order", ..] => order::run(order::Settings::parse_from(arguments)),
        ["cost", ..] => cost::run(cost::Settings::parse_from(arguments)),
        ["volume", ..] => volume::run(volume::Settings::parse_from(arguments)),
        ["year", ..] => year::run(year::Settings::parse_from(arguments)),
        ["port", ..] => port::run(port::Settings::parse_from(arguments)),
        ["clients", ..] => clients::run(clients::Settings::parse_from(arguments)),
        // `clients` starts this program again, as the driver of the Rust client.
        ["rust", ..] => tests::drivers::rust::main(),
        // `compare` does so for its server that only answers.
        ["floor", port] => compare::floor::serve(port),
        _ => Err(anyhow!("unknown benchmark; `cargo xtask bench --help` lists them")),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}
