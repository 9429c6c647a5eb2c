//! The keeper process of `lease exec`: acquires the lease, puts the state files in place, starts the guard
//! with the program, and afterwards saves the files and releases the lease.
//!
//! The last check for a signal comes immediately before the program is started.
//!
//! The exit code is that of the program, or 75 if the lease was not acquired in time, or 76 if the lease was
//! lost or given up and the program stopped. If the guard is killed, the keeper kills the program and exits
//! with 1.
//!
//! After an operator's hand-over the keeper stays until the successor works. If that fails, it begins again.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, Result};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, rfc3339};
use cli_common::target::{LOGIN_VARIABLES, Target};
use domain::elections::history::BY_HAND_HOLDER;
use exchange_port::Traffic;
use futures_util::future::OptionFuture;
use state_file::{BotEnd, Saver, StateFiles};
use tenure_client::{Client, LeaseGuard, v1};
use tokio::time::timeout;

use crate::fitness::Needs;
use crate::freqtrade::{Configuration, Inspection, Pause, ViewReporter};
use crate::guard_link::GuardLink;
use crate::holding::{BY_OPERATOR, Cause, End, Holder, KILLED};
use crate::limits::{GIVE_WAY_COOLDOWN, LAST_SAVE_WITHIN};
use crate::port::BoundPort;
use crate::progress::Progress;
use crate::service_signals::ServiceSignals;
use crate::signs::{Check, NotifySocket, Signs};
use crate::stop_signals::StopSignals;
use crate::succession::{self, Outcome};
use crate::terms::Terms;
use crate::waiting::{Grant, STOPPED, acquire, release, stopped, unless_stopped};
use crate::watchdog::Watchdog;
use crate::{Exec, LOG_TARGET, guard, process_tree};

/// Variables for the program, each with its value.
type Environment = Vec<(String, String)>;

/// One run of `lease exec`.
struct Keeper<'a> {
    exec: &'a Exec,
    target: &'a Target,
    format: Format,
    client: Client,
    holder: String,
    stops: StopSignals,
    other_signals: ServiceSignals,
    files: Option<StateFiles>,
    /// Set once the files are in place.
    saver: Option<Saver>,
    inspection: Inspection,
    /// Whether the bot's owner can pause it, and the keeper hears of that.
    can_be_paused: bool,
    view: Option<ViewReporter>,
}

/// The next step after a run of the keeper.
enum Sequel {
    Exit(ExitCode),
    /// The successor of a hand-over has failed.
    Return,
}

pub fn run(exec: &Exec, target: &Target, format: Format) -> Result<ExitCode> {
    run_with(exec, None, target, format)
}

/// Does the same as [`run`] for a caller that may have read Freqtrade's configuration already.
pub(crate) fn run_with(
    exec: &Exec,
    freqtrade: Option<Configuration>,
    target: &Target,
    format: Format,
) -> Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let sequel = runtime.block_on(keep(exec, freqtrade, target, format));
    drop(runtime);

    match sequel? {
        Sequel::Exit(code) => Ok(code),
        // A new image of this process has none of the threads and sockets of the last grant.
        Sequel::Return => {
            let mut arguments = std::env::args_os();
            let mut again = Command::new(guard::SELF);
            let error = again.arg0(arguments.next().unwrap_or_default()).args(arguments).exec();
            Err(error).context("the successor has failed, and this command cannot be started again")
        }
    }
}

async fn keep(
    exec: &Exec,
    freqtrade: Option<Configuration>,
    target: &Target,
    format: Format,
) -> Result<Sequel> {
    let options = target.options()?;
    let mut stops = StopSignals::listen()?;
    let other_signals = ServiceSignals::listen()?;
    let port = exec.port.bind(&exec.name, &target.endpoints, &options)?;
    let client = Client::new(&target.endpoints, options)?;

    let freqtrade = match freqtrade {
        None if exec.port.is_for_freqtrade() => {
            Some(unless_stopped(exec, &mut stops, read_freqtrade(exec)).await?)
        }
        known => known,
    };
    let mut keeper = Keeper {
        files: exec.state_files(freqtrade.as_ref())?,
        holder: exec.holder.clone().unwrap_or_else(|| unique_holder_name(&exec.command[0])),
        saver: None,
        can_be_paused: freqtrade.as_ref().is_some_and(Configuration::has_controls)
            && exec.watchdog.is_some()
            && exec.check.is_none(),
        view: freqtrade
            .as_ref()
            .zip(port.as_ref())
            .map(|(it, port)| ViewReporter::new(it, exec, port.settings())),
        inspection: freqtrade.map(|it| Inspection::start(exec.words(), it)).unwrap_or_default(),
        exec,
        target,
        format,
        client,
        stops,
        other_signals,
    };
    let grant = keeper.wait_for_lease(port.as_ref()).await?;
    let end = keeper.hold(&grant, port).await;

    // Kills every descendant. After a normal end only the guard is left.
    let ended = process_tree::end_all(None);

    // The lease is released only if no process of the program is left. Otherwise it must expire.
    if ended.is_ok() {
        keeper.save_last_changes(&grant.lease, &end).await;
        if !matches!(end, Ok(End { cause: Cause::HandedOver(BY_OPERATOR), .. })) {
            release(grant.lease, has_failed(&end)).await;
        } else if keeper.give_way(grant.lease).await {
            tracing::warn!(target: LOG_TARGET, lease = exec.name, "no successor works; taking the lease back");
            return Ok(Sequel::Return);
        }
    }

    let program = exec.command[0].to_string_lossy();
    ended.with_context(|| {
        format!("processes of {program} may still run, so lease {} must expire", exec.name)
    })?;
    Ok(Sequel::Exit(exit_code(exec, end?)?))
}

async fn read_freqtrade(exec: &Exec) -> Result<Configuration, Failure> {
    let configuration = Configuration::read(&exec.words()).await;
    configuration.check()?;

    // A wrong guess buys nothing twice: without its file, no bot starts on a strategy that has a position.
    if !configuration.knows_database() && exec.state_file.is_empty() {
        tracing::warn!(
            target: LOG_TARGET,
            why = configuration.unread,
            "Freqtrade's configuration cannot be read, so its default database follows the lease; name another in FREQTRADE__DB_URL"
        );
    }
    Ok(configuration)
}

impl Keeper<'_> {
    /// Waits as a standby until the lease is granted. Fails on a signal, at the end of `--wait`, or if the
    /// cluster refuses for good.
    async fn wait_for_lease(&mut self, port: Option<&BoundPort>) -> Result<Grant, Failure> {
        let Self { exec, client, holder, stops, files, inspection, .. } = self;
        if let Some(port) = port {
            unless_stopped(exec, stops, port.check(client)).await?;
        }

        let wanted = Terms::of(exec.ttl).lease(&exec.name, holder);
        let needs = Needs {
            client,
            program: &exec.command[0],
            files: files.as_ref(),
            port: port.map(BoundPort::settings),
            inspection,
        };

        let grant = acquire(&needs, exec, &wanted, stops).await?;
        tracing::info!(target: LOG_TARGET, lease = exec.name, holder = holder.as_str(), token = grant.lease.token(), "acquired");
        Ok(grant)
    }

    /// Runs the program, and returns when it has ended or must be ended.
    async fn hold(&mut self, grant: &Grant, port: Option<BoundPort>) -> Result<End> {
        // Without this report, a start that fails would count as a take-over.
        let client = self.client.clone();
        let report_start = async {
            let report = v1::HolderReport { phase: v1::BotPhase::Starting.into(), ..Default::default() };
            let _ = client.report_holder(&grant.lease, report).await;

            // The start of the program must not wait for the report, nor be cancelled when the report is
            // done.
            std::future::pending().await
        };

        let (guard, progress) = tokio::select! {
            started = self.start_program(grant, port) => started?,
            never = report_start => never,
        };

        let store_pause = progress.pause.as_ref().map(|pause| pause.store(&client, &grant.lease));
        let state_view =
            self.view.take().map(|view| view.run(&client, &grant.lease, progress.traffic.clone()));
        let holder = Holder::new(&grant.lease, Terms::of(self.exec.ttl), guard, progress);
        tokio::select! {
            end = holder.run(&self.client, &mut self.stops, &mut self.other_signals) => end,
            Some(never) = OptionFuture::from(store_pause) => match never {},
            Some(never) = OptionFuture::from(state_view) => match never {},
        }
    }

    /// Releases the lease for an operator's hand-over. Returns whether this machine must take it back.
    async fn give_way(&mut self, lease: LeaseGuard) -> bool {
        let fingerprint = self.inspection.condition().fingerprint;
        let standby = v1::Standby { holder: self.holder.clone(), fingerprint, ..Default::default() };
        succession::give_way(&self.client, lease, &standby, &mut self.stops).await == Some(Outcome::Failed)
    }

    /// Puts the state files in place, opens the exchange port, and starts the guard of the program.
    async fn start_program(
        &mut self,
        grant: &Grant,
        port: Option<BoundPort>,
    ) -> Result<(GuardLink, Progress)> {
        let exec = self.exec;
        let token = grant.lease.token();
        let (mut environment, hidden) = self.variables(grant, port.is_some())?;
        self.put_files_in_place(token).await?;

        let traffic = if exec.port.is_for_freqtrade() { Traffic::of_main_loop() } else { Traffic::default() };
        if let Some(port) = port {
            let started = port.start(exchange_port::Grant {
                token,
                traffic: traffic.clone(),
                files: self.saver.clone(),
            });
            environment.extend(unless_stopped(exec, &mut self.stops, started).await?);
        }
        let watchdog = self.start_watchdog(&mut environment)?;
        let pause = self.read_pause().await?;
        environment.extend(pause.as_ref().and_then(Pause::variable));

        // If the guard is killed, its children become children of this process.
        process_tree::adopt_orphans()?;
        let guard = guard::start(&exec.command, self.format, &environment, &hidden)
            .context("the guard process cannot be started")?;
        // The guard starts the program only at the first deadlines, which it has not got yet.
        if let Some(signal) = self.stops.arrived().await {
            return Err(stopped(exec, signal).into());
        }

        // Without a cooldown, two machines with flapping routes would pass the lease back and forth.
        let cooldown = if grant.follows_cut_off_holder { GIVE_WAY_COOLDOWN } else { Duration::ZERO };
        Ok((
            guard,
            Progress::new(watchdog, traffic, self.saver.clone(), self.inspection.clone(), pause, cooldown),
        ))
    }

    /// Returns the variables that the program gets, and the names of those that it must not inherit.
    fn variables(&self, grant: &Grant, has_port: bool) -> Result<(Environment, Vec<&'static str>)> {
        // Counted from the request, so it is not later than the first expiry at the cluster.
        let expires = (grant.sent + self.exec.ttl).duration_since(std::time::UNIX_EPOCH)?;
        let mut environment = vec![
            ("TENURE_LEASE".to_owned(), self.exec.name.clone()),
            ("TENURE_FENCING_TOKEN".to_owned(), grant.lease.token().to_string()),
            ("TENURE_EXPIRES_AT".to_owned(), rfc3339(i64::try_from(expires.as_millis())?)),
        ];

        // A bot behind the port needs no login.
        let mut hidden = if has_port { LOGIN_VARIABLES.to_vec() } else { Vec::new() };
        for (name, value) in self.target.variables_for_child() {
            match value {
                Some(value) => environment.push((name.to_owned(), value)),
                None => hidden.push(name),
            }
        }

        // Under a watchdog of systemd, this variable names the keeper. A bot that inherited it would conclude
        // that our watchdog is for another process, and send no signs of life.
        hidden.extend(self.exec.watchdog.map(|_| "WATCHDOG_PID"));
        Ok((environment, hidden))
    }

    async fn put_files_in_place(&mut self, token: u64) -> Result<()> {
        let Some(files) = self.files.clone() else { return Ok(()) };
        let cluster = (self.target.endpoints.clone(), self.target.options()?);

        let start = async {
            Saver::start(files, cluster, token).await.map_err(|error| {
                let message = format!(
                    "the state files cannot be put in place, so the program was not started: {error}"
                );
                Failure::new(Exit::Error, "STATE_FILE", message, "remove that cause, and start again")
            })
        };
        self.saver = Some(unless_stopped(self.exec, &mut self.stops, start).await?);
        Ok(())
    }

    async fn read_pause(&mut self) -> Result<Option<Pause>, Failure> {
        if !self.can_be_paused {
            return Ok(None);
        }
        let read = async { Ok(Some(Pause::read(&self.client, &self.exec.name).await?)) };
        unless_stopped(self.exec, &mut self.stops, read).await
    }

    /// Starts to listen for signs of life if the flags ask for that, and adds the variables that announce it
    /// to the program.
    fn start_watchdog(&self, environment: &mut Environment) -> Result<Option<(Watchdog, Signs)>> {
        let Some(timeout) = self.exec.watchdog else { return Ok(None) };

        let signs = match self.exec.check.clone() {
            Some(command) => Signs::of_check(Check { command, timeout, environment: environment.clone() }),
            None => {
                let socket = NotifySocket::bind()
                    .context("the socket of the watchdog cannot be created; check TMPDIR")?;
                environment.extend(socket.environment(timeout));
                environment.extend(self.exec.port.watchdog_variable());
                Signs::of_socket(socket)
            }
        };
        Ok(Some((Watchdog::new(timeout, self.exec.start_timeout), signs)))
    }

    /// Saves the state files of a program that has ended, for as long as the lease is held.
    async fn save_last_changes(&mut self, lease: &LeaseGuard, end: &Result<End>) {
        let (Some(saver), Ok(end)) = (&self.saver, end) else { return };
        let finish = saver.finish(if end.code == Some(0) { BotEnd::Exited } else { BotEnd::Failed });

        let fault = tokio::select! {
            biased;
            saved = timeout(LAST_SAVE_WITHIN, finish) => saved.unwrap_or_else(|late| Err(late.to_string())).err(),
            loss = lease.lost() => Some(format!("the lease is lost: {loss}")),
            _ = self.stops.next() => Some("another signal has arrived".to_owned()),
        };
        if let Some(fault) = fault {
            tracing::error!(target: LOG_TARGET, fault, "the last changes of the state files are only on this machine");
        }
    }
}

/// Returns a unique name for the holder. It shows whether the program is an operator's command, so that its
/// failure is not taken for that of a bot.
fn unique_holder_name(program: &OsStr) -> String {
    let is_by_hand = Path::new(program).file_name().is_some_and(|name| name == "tenure");
    let prefix = if is_by_hand { BY_HAND_HOLDER } else { "" };

    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let host = if host.trim().is_empty() { "host" } else { host.trim() };
    format!("{prefix}{host}:{}:{:08x}", std::process::id(), rand::random::<u32>())
}

/// Returns whether the program has ended in a way that nobody wanted, or could not be started.
fn has_failed(end: &Result<End>) -> bool {
    match end {
        Ok(End { cause: Cause::Exited, code }) => *code != Some(0),
        Ok(End { cause, .. }) => !matches!(cause, Cause::Signaled | Cause::HandedOver(_)),
        Err(error) => error.downcast_ref::<Failure>().is_none_or(|failure| failure.reason != STOPPED),
    }
}

fn exit_code(exec: &Exec, End { cause, code }: End) -> Result<ExitCode, Failure> {
    let (name, program) = (&exec.name, exec.command[0].to_string_lossy());
    let (reason, message) = match cause {
        Cause::Exited | Cause::Signaled => return Ok(ExitCode::from(code.unwrap_or(KILLED))),
        Cause::Lost(why) => ("LOST", format!("lease {name} was lost and {program} was stopped: {why}")),
        Cause::Hung(why) => ("HUNG", format!("{program} was stopped and lease {name} released: {why}")),
        Cause::HandedOver(why) => {
            ("HANDED_OVER", format!("{program} was stopped and lease {name} handed over: {why}"))
        }
        Cause::LockedOut(refusal) => {
            let message = format!(
                "lease {name} was lost and {program} was stopped: its renewal was refused: {refusal}"
            );
            return Err(Failure::new(Exit::Lost, "LOST", message, &refusal.next));
        }
        Cause::Unguarded => {
            let message = format!("the guard process of {program} was killed, and {program} with it");
            return Err(Failure::new(
                Exit::Error,
                "UNGUARDED",
                message,
                "start it again; none of its processes is left",
            ));
        }
    };
    Err(Failure::new(Exit::Lost, reason, message, &format!("tenure lease get {name}")))
}
