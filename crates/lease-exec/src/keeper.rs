//! The keeper process of `lease exec`: acquires the lease, starts the guard with the program, renews the lease while the program
//! runs, and releases it afterwards.
//!
//! Each wait also reacts to signals, and the last check for one comes immediately before the program is started.
//!
//! The exit code is that of the program, or 75 if the lease was not acquired in time, or 76 if the lease was lost and the program
//! stopped. If the guard is killed, the keeper kills the program and exits with 1.

use std::io;
use std::pin::pin;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, rfc3339};
use cli_common::target::{LOGIN_VARIABLES, Target};
use rustix::process::Signal;
use tenure_client::{Acquisition, BootTime, Client, Error, LeaseGuard, LeaseOptions};
use tokio::time::{sleep, timeout};

use crate::boot_clock::BootTimer;
use crate::guard_link::{ExitReport, GuardCommand, GuardLink};
use crate::port::BoundPort;
use crate::stop_signals::StopSignals;
use crate::terms::{Deadlines, Terms};
use crate::{Exec, guard, process_tree};

/// The target of the log lines. Operators filter by it, so it does not follow the name of the crate.
const LOG_TARGET: &str = "tenure::exec::keeper";

/// Pause after an attempt that no node answered.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(500);

/// After a request to stop, wait this long for the answer to a pending acquisition, to release the lease if it was granted.
const LAST_ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Timeout of the release. Without it the lease expires.
const RELEASE_WITHIN: Duration = Duration::from_secs(2);

/// Time for the guard to confirm that it has killed the program. After that the keeper kills both.
const KILLS_WITHIN: Duration = Duration::from_secs(1);

/// Time for the last message of a guard that has exited to arrive. A guard that is stopped sends none.
const LAST_WORD_WITHIN: Duration = Duration::from_millis(100);

/// Exit code of a program that SIGKILL ended, as shells report it.
const KILLED: u8 = 137;

/// Reason of the failure when a request to stop comes before the program has started.
const STOPPED: &str = "STOPPED";

/// The reason why the program ended.
enum End {
    /// The program exited by itself or after a forwarded signal.
    Program {
        code: u8,
        was_asked_to_stop: bool,
    },
    Lost(String),
    /// The guard was killed.
    Unguarded,
}

pub fn run(exec: &Exec, target: &Target, format: Format) -> Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(keep(exec, target, format))
}

async fn keep(exec: &Exec, target: &Target, format: Format) -> Result<ExitCode> {
    let options = target.options()?;
    let mut stops = StopSignals::listen()?;
    let port = exec.port.bind(&exec.name, &target.endpoints, &options)?;
    let client = Client::new(&target.endpoints, options)?;
    if let Some(port) = &port {
        unless_stopped(exec, &mut stops, port.check(&client)).await?;
    }
    let holder = exec.holder.clone().unwrap_or_else(some_holder);
    let wanted = Terms::of(exec.ttl).lease(&exec.name, &holder);
    let (lease, sent) = acquire(&client, exec, &wanted, &mut stops).await?;
    tracing::info!(target: LOG_TARGET, lease = exec.name, holder, token = lease.token(), "acquired");
    let held = hold(exec, target, &lease, sent, port, &mut stops, format).await;
    // After a normal end only the guard is left.
    let ended = process_tree::end_all(None);
    if ended.is_ok() {
        release_lease(exec, lease, has_failed(&held)).await;
    }
    let program = exec.command[0].to_string_lossy();
    ended.with_context(|| {
        format!("processes of {program} may still run, so lease {} must expire", exec.name)
    })?;
    let next = format!("tenure lease get {}", exec.name);
    match held? {
        End::Program { code, .. } => Ok(ExitCode::from(code)),
        End::Lost(why) => {
            let message = format!("lease {} was lost and {program} was stopped: {why}", exec.name);
            Err(Failure::new(Exit::Lost, "LOST", message, &next).into())
        }
        End::Unguarded => {
            let message = format!("the guard process of {program} was killed, and {program} with it");
            Err(Failure::new(
                Exit::Error,
                "UNGUARDED",
                message,
                "start it again; none of its processes is left",
            )
            .into())
        }
    }
}

/// Returns a unique name for the holder.
fn some_holder() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let host = if host.trim().is_empty() { "host" } else { host.trim() };
    format!("{host}:{}:{:08x}", std::process::id(), rand::random::<u32>())
}

/// Acquires the lease, and returns it with the wall-clock time of its request. Waits up to `--wait` for it to become free.
async fn acquire(
    client: &Client,
    exec: &Exec,
    wanted: &LeaseOptions,
    stops: &mut StopSignals,
) -> Result<(LeaseGuard, SystemTime), Failure> {
    let give_up_at = exec.wait.map(|wait| BootTime::now() + wait);
    let mut told = String::new();
    loop {
        let sent = SystemTime::now();
        let mut asking = pin!(client.try_acquire(wanted));
        let answer = tokio::select! {
            biased;
            answer = &mut asking => answer,
            signal = stops.next() => {
                let last = tokio::select! {
                    last = timeout(LAST_ANSWER_WITHIN, &mut asking) => last,
                    _ = stops.next() => return Err(stopped(exec, signal)),
                };
                if let Ok(Ok(Acquisition::Granted(lease))) = last {
                    release_lease(exec, lease, false).await;
                }
                return Err(stopped(exec, signal));
            }
        };
        let (why, held) = match answer {
            Ok(Acquisition::Granted(lease)) => return Ok((lease, sent)),
            Ok(Acquisition::Held(held)) => {
                (not_acquired(exec, "HELD", &format!("it is held by {}", held.holder())), Some(held))
            }
            Err(error) if error.is_permanent() => return Err(error.into()),
            Err(error) => (unanswered(exec, error), None),
        };
        let now = BootTime::now();
        let left = give_up_at.map_or(Duration::MAX, |at| now.until(at));
        if left.is_zero() {
            return Err(why);
        }
        if told != why.message {
            tracing::info!(target: LOG_TARGET, lease = exec.name, why = why.message, "waiting for the lease");
            told.clone_from(&why.message);
        }
        let pause = async {
            match &held {
                Some(held) => client.stand_by(held, wanted.holder()).await,
                None => sleep(PAUSE_AFTER_ERROR).await,
            }
        };
        tokio::select! {
            biased;
            signal = stops.next() => return Err(stopped(exec, signal)),
            _ = timeout(left, pause) => {}
        }
    }
}

fn not_acquired(exec: &Exec, reason: &str, why: &str) -> Failure {
    let message = format!("lease {} was not acquired: {why}", exec.name);
    Failure::new(Exit::NeverAcquired, reason, message, &format!("tenure lease get {}", exec.name))
}

fn unanswered(exec: &Exec, error: Error) -> Failure {
    let failure = Failure::from_status_of(error);
    let message = format!("lease {} was not acquired: {}", exec.name, failure.message);
    Failure::new(Exit::NeverAcquired, &failure.reason, message, "check --endpoints, then run tenure status")
}

/// Awaits a step before the start of the program, or a request to stop.
async fn unless_stopped<T>(
    exec: &Exec,
    stops: &mut StopSignals,
    step: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        result = step => result,
        signal = stops.next() => Err(stopped(exec, signal)),
    }
}

fn stopped(exec: &Exec, signal: Signal) -> Failure {
    let name = match signal {
        Signal::TERM => "SIGTERM",
        Signal::INT => "SIGINT",
        _ => "SIGHUP",
    };
    not_acquired(exec, STOPPED, &format!("stopped by {name} before the program was started"))
}

/// Returns whether the program has ended in a way that nobody wanted, or could not be started.
fn has_failed(end: &Result<End>) -> bool {
    match end {
        Ok(End::Program { code, was_asked_to_stop }) => *code != 0 && !was_asked_to_stop,
        Ok(End::Lost(_) | End::Unguarded) => true,
        Err(error) => error.downcast_ref::<Failure>().is_none_or(|failure| failure.reason != STOPPED),
    }
}

/// Releases the lease, so that the next holder need not wait for its expiry. Another holder may already have it, which is no
/// error.
async fn release_lease(exec: &Exec, lease: LeaseGuard, has_failed: bool) {
    let token = lease.token();
    let release =
        async { if has_failed { lease.release_after_failure().await } else { lease.release().await } };
    match timeout(RELEASE_WITHIN, release).await {
        Ok(Ok(())) => tracing::info!(target: LOG_TARGET, lease = exec.name, token, "released the lease"),
        Ok(Err(error)) if error.is_lease_lost() => {}
        _ => {
            tracing::warn!(target: LOG_TARGET, lease = exec.name, token, "the lease could not be released; it will expire")
        }
    }
}

/// Starts the program under its guard, and returns when it has ended or must be ended.
async fn hold(
    exec: &Exec,
    target: &Target,
    lease: &LeaseGuard,
    sent: SystemTime,
    port: Option<BoundPort>,
    stops: &mut StopSignals,
    format: Format,
) -> Result<End> {
    let expires = (sent + exec.ttl).duration_since(std::time::UNIX_EPOCH)?;
    let mut environment = vec![
        ("TENURE_LEASE".to_owned(), exec.name.clone()),
        ("TENURE_FENCING_TOKEN".to_owned(), lease.token().to_string()),
        ("TENURE_EXPIRES_AT".to_owned(), rfc3339(i64::try_from(expires.as_millis())?)),
    ];
    // A bot behind the port needs no login.
    let mut hidden = if port.is_some() { LOGIN_VARIABLES.to_vec() } else { Vec::new() };
    for (name, value) in target.variables_for_child() {
        match value {
            Some(value) => environment.push((name.to_owned(), value)),
            None => hidden.push(name),
        }
    }
    if let Some(port) = port {
        environment.extend(unless_stopped(exec, stops, port.start(lease.token())).await?);
    }
    // If the guard is killed, its children become children of this process.
    process_tree::adopt_orphans()?;
    let alarm = BootTimer::new()?;
    let line = guard::start(&exec.command, format, &environment, &hidden)
        .context("the guard process cannot be started")?;
    if let Some(signal) = stops.arrived().await {
        return Err(stopped(exec, signal).into());
    }
    let terms = Terms::of(exec.ttl);
    let leash = terms.leash(lease.valid_until());
    let mut keeper = Keeper {
        lease,
        terms,
        leash,
        line,
        cover_at: None,
        lost: None,
        is_asked_to_stop: false,
        kills: false,
    };
    keeper.run(&alarm, stops).await
}

struct Keeper<'a> {
    lease: &'a LeaseGuard,
    terms: Terms,
    /// The deadlines that the guard got last.
    leash: Deadlines,
    line: GuardLink,
    /// Deadline for the guard's report that the program has ended. After it the keeper kills the program itself.
    cover_at: Option<BootTime>,
    /// The reason for the loss of the lease.
    lost: Option<String>,
    is_asked_to_stop: bool,
    /// Whether a second request to stop has arrived, so that the program is killed.
    kills: bool,
}

enum Due {
    Wait {
        until: BootTime,
    },
    /// The guard has missed its deadline: the keeper stops the program.
    Cover,
}

impl Keeper<'_> {
    async fn run(&mut self, alarm: &BootTimer, stops: &mut StopSignals) -> Result<End> {
        let mut told = self.line.tell(&GuardCommand::Hold(self.leash));
        loop {
            let now = BootTime::now();
            let due = match told.and_then(|()| self.due(now)) {
                Ok(due) => due,
                Err(_) => return Ok(self.last_word().await),
            };
            match due {
                Due::Cover => return Ok(self.end(None)),
                Due::Wait { until } => alarm.set(until)?,
            }
            told = tokio::select! {
                biased;
                ended = self.line.next() => return Ok(self.end(ended)),
                signal = stops.next() => {
                    // SIGHUP usually means that the program is to reload its configuration, so it never counts as a request to
                    // stop.
                    self.kills |= self.is_asked_to_stop && signal != Signal::HUP;
                    self.is_asked_to_stop |= signal != Signal::HUP;
                    self.pass_on(signal)
                }
                extended = self.lease.extended(self.leash.stop_at), if self.lost.is_none() => match extended {
                    Ok(valid_until) => {
                        self.leash = self.terms.leash(valid_until);
                        self.line.tell(&GuardCommand::Hold(self.leash))
                    }
                    Err(loss) => self.lose(BootTime::now(), &loss.to_string()),
                },
                rang = alarm.expired() => Ok(rang?),
            };
        }
    }

    fn due(&mut self, now: BootTime) -> io::Result<Due> {
        if self.lost.is_none() {
            match self.lease.check() {
                Err(loss) => self.lose(now, &loss.to_string())?,
                Ok(()) if self.cover_at.is_none() => return Ok(Due::Wait { until: self.leash.stop_at }),
                Ok(()) => {}
            }
        }
        let until = self.cover_at.expect("set when the lease is lost, and on a second request to stop");
        Ok(if now >= until { Due::Cover } else { Due::Wait { until } })
    }

    fn lose(&mut self, now: BootTime, why: &str) -> io::Result<()> {
        tracing::error!(target: LOG_TARGET,
            lease = self.lease.name(),
            token = self.lease.token(),
            why,
            "lost the lease; stopping the program"
        );
        self.lost = Some(why.to_owned());
        self.cover_at = Some(self.leash.killed_if_stopped(now) + self.leash.slack / 2);
        self.line.tell(&GuardCommand::Stop)
    }

    fn pass_on(&mut self, signal: Signal) -> io::Result<()> {
        if !self.kills {
            return self.line.tell(&GuardCommand::Signal(signal.as_raw()));
        }
        self.cover_at.get_or_insert(BootTime::now() + KILLS_WITHIN);
        self.line.tell(&GuardCommand::Kill)
    }

    /// Returns the reason for the end when the guard no longer reads. It may have reported it before.
    async fn last_word(&mut self) -> End {
        let last = timeout(LAST_WORD_WITHIN, self.line.next()).await;
        self.end(last.ok().flatten())
    }

    fn end(&mut self, told: Option<ExitReport>) -> End {
        match (self.lost.take(), told) {
            (Some(why), _) => End::Lost(why),
            (None, Some(ExitReport { overdue: true, .. })) => {
                End::Lost("no renewal succeeded in time, or this process was stopped".into())
            }
            (None, Some(ExitReport { code, .. })) => {
                End::Program { code, was_asked_to_stop: self.is_asked_to_stop }
            }
            (None, None) if self.kills => End::Program { code: KILLED, was_asked_to_stop: true },
            (None, None) => End::Unguarded,
        }
    }
}
