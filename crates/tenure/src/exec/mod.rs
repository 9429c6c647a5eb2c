//! `tenure lease exec`: runs a program only while a lease is held. The program itself need not know about leases.
//!
//! There are three processes, all started from this binary:
//!
//! ```text
//! keeper ── acquires and renews the lease, forwards signals, releases the lease
//!   └─ guard ── has its own clock and deadline, stops the program before the lease expires
//!        └─ COMMAND ── runs in its own process group, dies with the guard
//! ```
//!
//! The keeper sends the guard the deadline of each renewal, and the guard trusts nothing else. If the keeper is killed or
//! stopped, or no renewal succeeds, the guard stops the program. If the guard is killed or stopped, the keeper does.
//! Only if both are stopped at once can the program outlive its lease. Then the fencing token protects the resource.
//!
//! Invariants:
//! - The program runs only between a grant and `kill_at` of the last successful renewal ([`terms`]).
//! - It is never started after a request to stop.
//! - A renewal with an unknown outcome counts neither as success nor as loss.
//! - The lease is released only after every process of the program has exited ([`process_tree`]).
//!
//! Read in this order: [`terms`] and [`supervision`] (deadlines, without I/O), [`keeper`], [`guard`], [`port`], then the helpers.

mod boot_clock;
mod guard;
mod guard_link;
mod keeper;
mod port;
pub mod process_tree;
pub mod stop_signals;
mod supervision;
mod terms;

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use tenure_client::TTL_MIN;

pub use guard::run as run_guard;
pub use keeper::run;

/// Arguments of `tenure lease exec`.
#[derive(Args, Debug)]
pub struct Exec {
    /// Name of the lease.
    name: String,
    /// Time to live of the lease, at least 1s. It is renewed after a third of that.
    #[arg(long, value_parser = ttl, default_value = "10s")]
    ttl: Duration,
    /// Name of the holder. Default: host name, process id and a random number.
    #[arg(long)]
    holder: Option<String>,
    /// Wait at most this long for the lease; 0s tries once. Default: forever.
    #[arg(long, value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
    /// Program to run, with its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    #[command(flatten)]
    port: port::PortFlags,
}

/// Arguments of the guard, which only the keeper passes.
#[derive(Args, Debug)]
pub struct Guard {
    /// Execute the program in this process, and exit when the process with this id exits.
    #[arg(long)]
    end_with: Option<u32>,
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

fn ttl(text: &str) -> Result<Duration, String> {
    let ttl = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if ttl < TTL_MIN {
        let min = humantime::format_duration(TTL_MIN);
        return Err(format!(
            "must be at least {min}, to leave time to renew the lease and to stop the program"
        ));
    }
    Ok(ttl)
}
