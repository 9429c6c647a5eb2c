//! The command lines of `tenure lease exec` and of its guard. The doc comments are the texts of `--help`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use cli_common::failure::Failure;
use state_file::StateFiles;
use tenure_client::{TTL_MIN, WATCHDOG_MIN};

use crate::freqtrade::Configuration;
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
    /// Stop the program and give the lease up if it gives no sign of life for this long, at least 1s. A sign
    /// is WATCHDOG=1 in systemd's notify protocol.
    #[arg(long, value_parser = watchdog, value_name = "TIME")]
    pub(crate) watchdog: Option<Duration>,
    /// Take the success of this shell command as the sign of life instead.
    #[arg(long, value_name = "COMMAND", requires = "watchdog")]
    pub(crate) check: Option<String>,
    /// Time that the watchdog allows until the program's second sign of life.
    #[arg(long, value_parser = humantime::parse_duration, value_name = "TIME", default_value = "2m", requires = "watchdog")]
    pub(crate) start_timeout: Duration,
    /// Make this file follow the lease: an SQLite database, or a file that the program closes after each
    /// write. Repeatable. Default with `--preset freqtrade`: its database.
    #[arg(long, value_name = "PATH")]
    pub(crate) state_file: Vec<PathBuf>,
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

impl Exec {
    /// Returns the files that the flags name, or else Freqtrade's database.
    pub(crate) fn state_files(
        &self,
        freqtrade: Option<&Configuration>,
    ) -> Result<Option<StateFiles>, Failure> {
        let paths = state_paths(&self.state_file, freqtrade);
        if paths.is_empty() {
            return Ok(None);
        }
        let files = StateFiles::new(&self.name, &paths);
        files.map(Some).map_err(|error| Failure::usage(format!("--state-file: {error}")))
    }

    pub(crate) fn words(&self) -> Vec<String> {
        self.command.iter().map(|word| word.to_string_lossy().into_owned()).collect()
    }
}

pub(crate) fn state_paths(named: &[PathBuf], freqtrade: Option<&Configuration>) -> Vec<PathBuf> {
    let database = freqtrade.filter(|_| named.is_empty()).and_then(|it| it.database().file());
    named.iter().cloned().chain(database).collect()
}

pub(crate) fn watchdog(text: &str) -> Result<Duration, String> {
    let timeout = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if timeout < WATCHDOG_MIN {
        return Err(format!("must be at least {}", humantime::format_duration(WATCHDOG_MIN)));
    }
    Ok(timeout)
}

pub(crate) fn ttl(text: &str) -> Result<Duration, String> {
    let ttl = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if ttl < TTL_MIN {
        let min = humantime::format_duration(TTL_MIN);
        return Err(format!(
            "must be at least {min}, to leave time to renew the lease and to stop the program"
        ));
    }
    Ok(ttl)
}
