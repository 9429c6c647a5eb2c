//! `tenure drill`: rehearses a failover or a restore beside a live desk, or tries the assumptions about an
//! exchange.
//!
//! A drill that is refused has changed nothing, prints no result and is not recorded. A drill that has begun
//! always prints its result, and its exit code is 0 or 1.
//!
//! In reading order: `live` (the beginning and the end of every drill), `health` (the problems that refuse
//! one), `lock`, `steps`; then `failover` with `venues`, `restore` with `scratch` and `restored`, and
//! `exchange`. `limits` has the limits.

mod exchange;
mod failover;
mod health;
mod limits;
mod live;
mod lock;
mod restore;
mod restored;
mod scratch;
mod steps;
mod venues;

use anyhow::Result;
use clap::Subcommand;
use cli_common::output::Format;
use tenure_client::Client;

#[derive(Subcommand, Debug)]
pub enum DrillCommand {
    /// Move leadership through every voter and back, and measure each pause of trading. Places no order.
    Failover(failover::Failover),
    /// Restore the last backup into three throw-away nodes on this machine, and measure recovery time and
    /// data loss.
    Restore(restore::Restore),
    /// Try with minimal orders whether a test exchange behaves as Tenure assumes. Refuses a live venue.
    Exchange(Box<exchange::Exchange>),
}

pub async fn run(client: &Client, command: DrillCommand, format: Format) -> Result<()> {
    match command {
        DrillCommand::Failover(failover) => failover::run(client, failover, format).await,
        DrillCommand::Restore(restore) => restore::run(client, restore, format).await,
        DrillCommand::Exchange(exchange) => exchange::run(client, *exchange, format).await,
    }
}
