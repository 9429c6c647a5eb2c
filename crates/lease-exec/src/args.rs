//! The command lines of `tenure lease exec` and of its guard. The doc comments are the texts of `--help`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use tenure_client::TTL_MIN;

use crate::port;

/// Arguments of `tenure lease exec`.
#[derive(Args, Debug)]
pub struct Exec {
    /// Name of the lease.
    pub(crate) name: String,
    /// Time to live of the lease, at least 1s. It is renewed after a third of that.
    #[arg(long, value_parser = ttl, default_value = "10s")]
    pub(crate) ttl: Duration,
    /// Name of the holder. Default: host name, process id and a random number.
    #[arg(long)]
    pub(crate) holder: Option<String>,
    /// Wait at most this long for the lease; 0s tries once. Default: forever.
    #[arg(long, value_parser = humantime::parse_duration)]
    pub(crate) wait: Option<Duration>,
    /// Program to run, with its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
    #[command(flatten)]
    pub(crate) port: port::PortFlags,
}

/// Arguments of the guard, which only the keeper passes.
#[derive(Args, Debug)]
pub struct Guard {
    /// Execute the program in this process, and exit when the process with this id exits.
    #[arg(long)]
    pub(crate) end_with: Option<u32>,
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,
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
