//! The guard process of `lease exec`: starts the program once the lease is held, and stops it before the
//! lease expires, even if the keeper dies or hangs. It contacts no node and depends only on the keeper's
//! messages, its clock and the program.
//!
//! It starts after the lease was acquired. If the program cannot be executed, `lease exec` exits with 126
//! or 127. If the guard itself fails, it exits, and the keeper kills the program.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result};
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use node::host;
use rustix::process::{Pid, Signal, kill_process};
use tenure_client::BootTime;
use tokio::signal::unix::{SignalKind, signal};

use crate::boot_clock::BootTimer;
use crate::guard_link::{ExitReport, GuardCommand, GuardLink, receive_file, send_file};
use crate::service_signals::ServiceSignals;
use crate::stop_signals::StopSignals;
use crate::supervision::{Supervision, Termination};
use crate::{Guard, process_tree};

/// This binary, even if its file was replaced while the keeper waited for the lease.
pub(crate) const SELF: &str = "/proc/self/exe";

/// The hidden subcommand of the guard.
const VERB: &str = "lease-guard";

/// Starts a guard and returns the connection to it. The program gets the keeper's standard input, and its
/// environment without the `hidden` variables.
pub(crate) fn start(
    command: &[OsString],
    format: Format,
    environment: &[(String, String)],
    hidden: &[&str],
) -> io::Result<GuardLink> {
    let (keeper_end, guard_end) = UnixStream::pair()?;
    let mut guard = Command::new(SELF);
    guard.arg0("tenure").args(["--output", if format.is_json() { "json" } else { "table" }]).arg(VERB);
    guard.arg("--").args(command).envs(environment.iter().map(|(name, value)| (name, value)));
    for name in hidden {
        guard.env_remove(name);
    }

    // Its own process group: the keeper decides what to do with signals from the terminal.
    guard.stdin(OwnedFd::from(guard_end)).process_group(0);
    guard.spawn()?;
    // A copy of the guard's end here would keep the connection open after its death.
    drop(guard);

    // The guard's own standard input is the connection, so the program's input is passed over it as a file.
    let stdin = io::stdin();
    if stdin.is_terminal() {
        // The kernel stops a background program that reads from a terminal.
        send_file(&keeper_end, std::fs::File::open("/dev/null")?.as_fd())?;
    } else {
        send_file(&keeper_end, stdin.as_fd())?;
    }
    GuardLink::over(keeper_end)
}

pub fn run(guard: &Guard, format: Format) -> Result<ExitCode> {
    // With `--end-with`, this is the process that `spawn` started: it becomes the program, and dies with the
    // guard.
    if let Some(parent) = guard.end_with {
        host::end_with_parent(parent)?;
        return Err(become_program(&guard.command).into());
    }

    // Otherwise the process would have the name of the link `exe`.
    rustix::thread::set_name(c"tenure")?;
    // One thread: the program dies with the thread that started it.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(watch(&guard.command, format))?;
    Ok(ExitCode::SUCCESS)
}

/// Replaces this process by the program. Returns only on failure.
fn become_program(command: &[OsString]) -> Failure {
    let program = &command[0];
    let error = Command::new(program).args(&command[1..]).exec();
    let exit = if error.kind() == io::ErrorKind::NotFound { Exit::NoSuchProgram } else { Exit::CannotBeRun };
    let message = format!("{} cannot be executed: {error}", program.to_string_lossy());
    Failure::new(
        exit,
        "COMMAND",
        message,
        "pass the path of the program: tenure lease exec NAME -- /path/to/bot",
    )
}

/// Runs the program until it exits or must be killed, and then reports its exit code to the keeper.
async fn watch(command: &[OsString], format: Format) -> Result<()> {
    // A service manager signals every process of a service, but the keeper decides which signals reach the
    // program. Catch them instead of ignoring them, because a program inherits ignored signals.
    let _caught_signals = (StopSignals::listen()?, ServiceSignals::listen()?);
    let mut child_exits = signal(SignalKind::child())?;
    process_tree::adopt_orphans()?;
    let alarm = BootTimer::new()?;

    // Standard input is the connection to the keeper, which first sends the input for the program.
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let stdin = receive_file(&socket).context("this command is only for `tenure lease exec`")?;
    let mut link = GuardLink::over(socket)?;

    // Do not start the program if the keeper has exited, or if its deadline has passed because a process was
    // stopped for too long.
    let Some(GuardCommand::Hold(deadlines)) = link.next().await else { return Ok(()) };
    let mut supervision = Supervision::under(deadlines);
    if supervision.due(BootTime::now()).is_some() {
        return Ok(link.tell(&ExitReport { code: 0, overdue: true })?);
    }

    let program = spawn(command, stdin, format)?;
    // Set once a deadline has forced a signal. The keeper then reports the lease as lost, unless the bot has
    // hung.
    let mut overdue = false;
    let mut has_keeper = true;
    loop {
        if let Some(at) = supervision.wakes_at() {
            alarm.set(at)?;
        }

        // The deadline comes first, so that no stream of messages or signals can delay it.
        let termination = tokio::select! {
            biased;
            expiry = alarm.expired() => {
                expiry?;
                let termination = supervision.due(BootTime::now());
                overdue |= termination.is_some();
                termination
            }
            _ = child_exits.recv() => {
                // SIGCHLD can also come from an adopted orphan.
                if process_tree::has_ended(program)? {
                    break;
                }
                process_tree::reap_adopted(program)?;
                None
            }
            message = link.next(), if has_keeper => match message {
                Some(GuardCommand::Hold(deadlines)) => {
                    supervision.renewed(deadlines);
                    None
                }
                Some(GuardCommand::Signal(number)) => {
                    match Signal::from_named_raw(number) {
                        // It would kill each worker of the program that has no handler for it.
                        Some(signal) if ServiceSignals::ALL.contains(&signal) => kill_process(program, signal)?,
                        Some(signal) => process_tree::signal_group(program, signal)?,
                        None => {}
                    }
                    None
                }
                Some(GuardCommand::Stop) => supervision.stop(BootTime::now()),
                Some(GuardCommand::Kill) => supervision.kill(),
                None => {
                    // The keeper has exited, so no renewal will follow.
                    has_keeper = false;
                    supervision.stop(BootTime::now())
                }
            },
        };

        match termination {
            None => {}
            Some(Termination::Stop) => {
                process_tree::signal_group(program, Signal::TERM)?;
                // A stopped process handles SIGTERM only after SIGCONT.
                process_tree::signal_group(program, Signal::CONT)?;
            }
            Some(Termination::Kill) => break,
        }
    }

    // This is also the SIGKILL of `Termination::Kill`. The report is sent only when no process is left,
    // because the keeper then releases the lease.
    let status = process_tree::end_all(Some(program))?
        .context("another process has already waited for the program")?;
    if has_keeper {
        // The keeper may have exited.
        let _ = link.tell(&ExitReport { code: process_tree::code_of(status), overdue });
    }
    Ok(())
}

/// Starts the program in its own process group, through a process that dies with this one.
fn spawn(command: &[OsString], stdin: OwnedFd, format: Format) -> Result<Pid> {
    let mut program = Command::new(SELF);
    program.arg0("tenure").args(["--output", if format.is_json() { "json" } else { "table" }]).arg(VERB);
    program.args(["--end-with", &std::process::id().to_string()]).arg("--").args(command);
    let child = program.stdin(Stdio::from(stdin)).process_group(0).spawn()?;
    Pid::from_raw(i32::try_from(child.id())?).context("no process has the id 0")
}

/// Returns the processes of the programs that run under a `lease exec` below this process.
pub fn programs_below(root: Pid) -> Vec<Pid> {
    // The arguments in `cmdline` end with NUL. Those after `--` belong to the program, and do not count.
    let is_guard = |pid: &Pid| {
        let command = std::fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).unwrap_or_default();
        command.split(|byte| *byte == 0).take_while(|word| *word != b"--").any(|word| word == VERB.as_bytes())
    };
    process_tree::descendants(root).into_iter().filter(is_guard).flat_map(process_tree::descendants).collect()
}
