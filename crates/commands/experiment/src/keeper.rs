//! The parent of one copy of the bot. It adopts the bot's orphans, so the copy is exactly the keeper's
//! descendants.
//!
//! Its standard input is a pipe from the runner. When that closes, also because the runner was killed, or
//! when the bot exits, the keeper kills all descendants. Then it exits with the bot's exit code.

use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result};
use cli_common::failure::Exit;
use lease_exec::process_tree;
use lease_exec::stop_signals::StopSignals;
use rustix::process::Pid;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{SignalKind, signal};

pub(crate) fn run(command: &[OsString]) -> Result<ExitCode> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(keep(command))
}

/// Runs the bot until it exits, the runner closes the pipe, or a signal to stop arrives.
async fn keep(command: &[OsString]) -> Result<ExitCode> {
    let mut stops = StopSignals::listen()?;
    let mut exits = signal(SignalKind::child())?;
    let mut runner = Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)
        .context("this command is only for `tenure experiment run`")?;
    process_tree::adopt_orphans()?;

    let spawned = Command::new(&command[0]).args(&command[1..]).stdin(Stdio::null()).process_group(0).spawn();
    let bot = match spawned {
        Ok(child) => Pid::from_child(&child),
        Err(error) => {
            eprintln!("{:?} cannot be executed: {error}", command[0]);
            return Ok(ExitCode::from(Exit::NoSuchProgram as u8));
        }
    };

    // After an error the descendants must be killed all the same.
    while process_tree::has_ended(bot).is_ok_and(|has_ended| !has_ended)
        && process_tree::reap_adopted(bot).is_ok()
    {
        tokio::select! {
            _ = exits.recv() => {}

            // The runner never writes, so the read returns only when the pipe closes.
            _ = runner.read_u8() => break,
            _ = stops.next() => break,
        }
    }

    let status = process_tree::end_all(Some(bot))?;
    Ok(status.map_or(ExitCode::FAILURE, |status| process_tree::code_of(status).into()))
}
