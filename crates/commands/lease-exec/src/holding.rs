//! The keeper while the program runs: passes each renewal on to the guard, and stops the program when it must
//! end.
//!
//! In a hand-over the keeper stops the bot and releases the lease, so that a standby can take it. A *quiet
//! moment* is one at which a stop would leave no order that the bot's state files lack.
//!
//! A *planned* stop follows a signal or a hand-over. It waits for a quiet moment, and the lease is renewed
//! until the program has ended. A lost lease or a hung bot is stopped at once, and killed after the grace
//! period.

use std::io;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use futures_util::FutureExt;
use futures_util::future::Fuse;
use rustix::process::Signal;
use tenure_client::{BootTime, Client, LeaseGuard, LeaseLost, v1};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::LOG_TARGET;
use crate::boot_clock::BootTimer;
use crate::freqtrade::Pause;
use crate::guard_link::{ExitReport, GuardCommand, GuardLink};
use crate::limits::{
    HAND_OVER_STOP_MAX, KILLS_WITHIN, LAST_REPORT_WITHIN, LAST_WORD_WITHIN, LOOK_INTERVAL, QUIET_WAIT_MAX,
};
use crate::progress::Progress;
use crate::service_signals::ServiceSignals;
use crate::stop_signals::StopSignals;
use crate::terms::{Deadlines, Terms};

/// Exit code of a program that SIGKILL ended, as shells report it.
pub(crate) const KILLED: u8 = 137;

/// Reasons of a hand-over that change what follows it.
pub(crate) const BY_OPERATOR: &str = "an operator has asked for it";
const CUT_OFF: &str = "this machine does not reach the exchange, and a standby does";

/// The end of the program.
pub(crate) struct End {
    pub(crate) cause: Cause,
    /// `None` if the guard has reported none.
    pub(crate) code: Option<u8>,
}

pub(crate) enum Cause {
    /// The program exited by itself.
    Exited,
    /// It ended after a forwarded signal.
    Signaled,
    /// It was stopped for a hand-over, with this reason.
    HandedOver(&'static str),
    /// The watchdog found it hung, for this reason.
    Hung(String),
    /// The lease was lost, for this reason.
    Lost(String),
    /// The lease was lost because the cluster refused the login or the permission of its holder.
    LockedOut(Box<Failure>),
    /// The guard was killed.
    Unguarded,
}

/// The keeper's state while it holds the lease.
pub(crate) struct Holder<'a> {
    lease: &'a LeaseGuard,
    terms: Terms,
    /// The deadlines that the guard got last.
    deadlines: Deadlines,
    guard: GuardLink,
    progress: Progress,
    /// The cause for which the program is being stopped.
    cause: Option<Cause>,
    /// The signal of a planned stop, and the time until which it waits for a quiet moment.
    pending_signal: Option<(Signal, BootTime)>,
    /// The time at which a program that ignores a hand-over is killed.
    kill_at: Option<BootTime>,
    /// Deadline for the guard's report that the program has ended. After it the keeper kills the program
    /// itself.
    exit_report_due_at: Option<BootTime>,
    /// A signal to stop has arrived, so the next one kills.
    is_asked_to_stop: bool,
    /// The guard was ordered to kill the program.
    is_killed: bool,
}

impl<'a> Holder<'a> {
    pub(crate) fn new(lease: &'a LeaseGuard, terms: Terms, guard: GuardLink, progress: Progress) -> Self {
        Self {
            lease,
            terms,
            deadlines: terms.leash(lease.valid_until()),
            guard,
            progress,
            cause: None,
            pending_signal: None,
            kill_at: None,
            exit_report_due_at: None,
            is_asked_to_stop: false,
            is_killed: false,
        }
    }

    /// Starts the program, and returns when it has ended or must be ended.
    pub(crate) async fn run(
        mut self,
        client: &Client,
        stops: &mut StopSignals,
        others: &mut ServiceSignals,
    ) -> Result<End> {
        others.discard();
        let report = self.watch(client, stops, others).await?;

        // A request to stop also ends the machine's part in a hand-over.
        if self.is_asked_to_stop && matches!(self.cause, Some(Cause::HandedOver(BY_OPERATOR))) {
            self.cause = Some(Cause::Signaled);
        }

        // A program can end before the report of the cause has arrived. The release alone would count as a
        // crash, or as planned.
        if matches!(self.progress.phase(), v1::BotPhase::Hung | v1::BotPhase::CutOff) {
            let _ =
                timeout(LAST_REPORT_WITHIN, client.report_holder(self.lease, self.progress.report())).await;
        }
        Ok(self.end(report))
    }

    /// The event loop: handles renewals, signals and the periodic check, and keeps one report on the bot
    /// pending at the cluster. Returns the guard's report on the end of the program, if it makes one.
    async fn watch(
        &mut self,
        client: &Client,
        stops: &mut StopSignals,
        others: &mut ServiceSignals,
    ) -> Result<Option<ExitReport>> {
        let alarm = BootTimer::new()?;
        let mut checks = interval(LOOK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        let lease = self.lease;
        // The pending report. A node usually holds its answer back for 2 s, which paces the reports.
        let mut report = Box::pin(Fuse::terminated());
        let mut is_report_due = true;
        let mut reported_phase = self.progress.phase();

        // The first deadlines make the guard start the program.
        let mut sent = self.guard.tell(&GuardCommand::Hold(self.deadlines));
        loop {
            let now = BootTime::now();

            // A message that cannot be sent means that the guard has exited or no longer reads.
            if sent.and_then(|()| self.check_lease(now)).is_err() {
                return Ok(self.final_report().await);
            }

            // The guard's report is late, so the caller kills the program itself.
            if self.exit_report_due_at.is_some_and(|at| now >= at) {
                return Ok(None);
            }
            alarm.set(self.exit_report_due_at.unwrap_or(self.deadlines.stop_at))?;

            // The cluster times a take-over by the changes of phase.
            if std::mem::take(&mut is_report_due) || self.progress.phase() != reported_phase {
                reported_phase = self.progress.phase();
                report.set(client.report_holder(lease, self.progress.report()).fuse());
            }

            sent = tokio::select! {
                biased;
                ended = self.guard.next() => return Ok(ended),
                signal = stops.next() => self.on_signal(signal),
                extended = lease.extended(self.deadlines.stop_at), if !self.is_lost() => match extended {
                    Ok(valid_until) => self.on_renewal(valid_until),
                    Err(loss) => self.lose(BootTime::now(), loss.to_string()),
                },
                signal = others.next() => self.guard.tell(&GuardCommand::Signal(signal.as_raw())),
                // The alarm only wakes the loop, whose start checks the deadlines.
                expiry = alarm.expired() => Ok(expiry?),
                answer = &mut report => {
                    // After a request to hand over or a hang, a node would answer each report at once.
                    // A failed report counts as an empty answer.
                    let answer = answer.unwrap_or_default();
                    is_report_due = !answer.hand_over && reported_phase != v1::BotPhase::Hung;
                    self.on_answer(answer)
                }
                _ = checks.tick() => self.check_bot(BootTime::now()),
            };
        }
    }

    fn is_lost(&self) -> bool {
        matches!(self.cause, Some(Cause::Lost(_)))
    }

    /// Stops the program if the lease is lost and that was not yet known.
    fn check_lease(&mut self, now: BootTime) -> io::Result<()> {
        match self.lease.check() {
            Err(loss) if !self.is_lost() => self.lose(now, loss.to_string()),
            _ => Ok(()),
        }
    }

    /// Moves the deadlines at which the guard would stop and kill the program.
    fn on_renewal(&mut self, valid_until: BootTime) -> io::Result<()> {
        self.deadlines = self.terms.leash(valid_until);
        self.guard.tell(&GuardCommand::Hold(self.deadlines))
    }

    fn on_signal(&mut self, signal: Signal) -> io::Result<()> {
        // SIGHUP usually means that the program is to reload its configuration, so it never counts as a
        // request to stop.
        if signal == Signal::HUP {
            return self.guard.tell(&GuardCommand::Signal(signal.as_raw()));
        }

        // The first request plans a stop, and a second one kills.
        if std::mem::replace(&mut self.is_asked_to_stop, true) {
            return self.kill();
        }
        self.plan_stop(Cause::Signaled, signal)
    }

    /// Handles the cluster's answer to a report on the bot. It lists the standbys, and can bring a request to
    /// hand over.
    fn on_answer(&mut self, answer: v1::ReportHolderResponse) -> io::Result<()> {
        self.progress.note_standbys(&answer.lease.unwrap_or_default().standbys, BootTime::now());
        if answer.hand_over { self.hand_over(BY_OPERATOR) } else { Ok(()) }
    }

    /// Checks whether the bot must be stopped, and takes the next step of a stop that has begun. Runs every
    /// [`LOOK_INTERVAL`]. An error means that the guard no longer takes commands.
    fn check_bot(&mut self, now: BootTime) -> io::Result<()> {
        // A hung bot is stopped at once. If it is being forced to end already, the cause and the deadline of
        // that stay.
        let hang_reason = self.progress.look(now);
        let is_forced_to_end = self.exit_report_due_at.is_some();
        if !is_forced_to_end && let Some(why) = hang_reason {
            tracing::error!(target: LOG_TARGET, lease = self.lease.name(), why, "the program hangs; stopping it");
            return self.stop_at_once(now, Cause::Hung(why));
        }

        // The lease is still renewed during a hand-over, so a bot that ignores its signal would keep it for
        // ever.
        if self.kill_at.is_some_and(|at| now >= at) {
            self.kill_at = None;
            return self.kill();
        }

        // This machine has lost its route to the exchange, and a standby has one.
        if self.progress.should_give_way(now) {
            self.hand_over(CUT_OFF)?;
        }

        // A kill switch or the exchange has closed a position, and the bot still believes that it is open. A
        // restart makes it read its account.
        if self.progress.has_missed_close() {
            self.hand_over(
                "a position was closed without the bot, which reads its positions at its next start",
            )?;
        }

        if self.progress.pause.as_ref().is_some_and(Pause::is_imposed_again) {
            self.hand_over("its reload has brought back a pause that its owner had ended")?;
        }

        // A planned stop, of this call or an earlier one, may have reached its quiet moment.
        self.send_pending_signal(now)
    }

    /// Begins a planned stop with SIGTERM, and sets the time at which the program is killed if it still runs.
    /// Does nothing if it is being stopped already.
    fn hand_over(&mut self, why: &'static str) -> io::Result<()> {
        if self.cause.is_some() {
            return Ok(());
        }

        tracing::info!(target: LOG_TARGET, lease = self.lease.name(), why, "handing the lease over; stopping the program");
        self.kill_at = Some(BootTime::now() + HAND_OVER_STOP_MAX);
        self.plan_stop(Cause::HandedOver(why), Signal::TERM)
    }

    /// Schedules a signal for the next quiet moment. An earlier cause and an earlier pending signal are kept.
    fn plan_stop(&mut self, cause: Cause, signal: Signal) -> io::Result<()> {
        let now = BootTime::now();
        self.cause.get_or_insert(cause);
        self.pending_signal.get_or_insert((signal, now + QUIET_WAIT_MAX));
        self.send_pending_signal(now)
    }

    /// Sends the signal of a planned stop if the bot can stop safely, or the wait for that has timed out.
    fn send_pending_signal(&mut self, now: BootTime) -> io::Result<()> {
        let due = self.pending_signal.take_if(|(_, until)| now >= *until || self.progress.can_stop());
        let Some((signal, _)) = due else { return Ok(()) };

        // The reported phase lets the cluster distinguish a lost route from other planned stops.
        let is_cut_off = matches!(self.cause, Some(Cause::HandedOver(CUT_OFF)));
        self.progress.note_stop(if is_cut_off { v1::BotPhase::CutOff } else { v1::BotPhase::Stopping });
        self.guard.tell(&GuardCommand::Signal(signal.as_raw()))
    }

    /// Stops the program at once, because the lease is lost.
    fn lose(&mut self, now: BootTime, why: String) -> io::Result<()> {
        let (lease, token) = (self.lease.name(), self.lease.token());
        tracing::error!(target: LOG_TARGET, lease, token, why, "lost the lease; stopping the program");
        self.stop_at_once(now, Cause::Lost(why))
    }

    /// Orders the guard to stop the program without waiting for a quiet moment. It replaces a planned stop
    /// and its cause.
    fn stop_at_once(&mut self, now: BootTime, cause: Cause) -> io::Result<()> {
        // Only a hang needs a phase of its own. The cluster learns of a lost lease from its log.
        let phase = if matches!(cause, Cause::Hung(_)) { v1::BotPhase::Hung } else { self.progress.phase() };

        self.cause = Some(cause);
        self.pending_signal = None;

        // Half of the slack is for the guard's report. The other half lets the keeper kill before the lease
        // expires.
        self.exit_report_due_at = Some(self.deadlines.killed_if_stopped(now) + self.deadlines.slack / 2);

        self.progress.note_stop(phase);
        self.guard.tell(&GuardCommand::Stop)
    }

    /// Orders the guard to kill the program. An earlier deadline for the guard's report stays.
    fn kill(&mut self) -> io::Result<()> {
        self.is_killed = true;
        self.exit_report_due_at.get_or_insert(BootTime::now() + KILLS_WITHIN);
        self.guard.tell(&GuardCommand::Kill)
    }

    /// Returns the report that a guard has made before it stopped reading.
    async fn final_report(&mut self) -> Option<ExitReport> {
        timeout(LAST_WORD_WITHIN, self.guard.next()).await.ok().flatten()
    }

    /// Combines the keeper's cause with the guard's report. A lost lease or a hang takes precedence.
    fn end(self, report: Option<ExitReport>) -> End {
        let cause = match (self.cause, report) {
            (Some(cause @ (Cause::Lost(_) | Cause::Hung(_))), _) => cause,
            (_, Some(ExitReport { overdue: true, .. })) => {
                Cause::Lost("no renewal succeeded in time, or this process was stopped".into())
            }

            // Without a report, the guard has died, unless the keeper gave up on it after an order to kill.
            (_, None) if !self.is_killed => Cause::Unguarded,
            (cause, _) => cause.unwrap_or(Cause::Exited),
        };

        // The guard's clock can end the program first, so the lease itself is asked for the cause.
        let cause = match (cause, user_refusal(self.lease)) {
            (Cause::Lost(_), Some(refusal)) => Cause::LockedOut(Box::new(refusal)),
            (cause, _) => cause,
        };
        End { cause, code: report.map(|report| report.code) }
    }
}

/// Returns the refusal of the holder's login or permission, if that has cost it the lease.
fn user_refusal(lease: &LeaseGuard) -> Option<Failure> {
    let Err(LeaseLost::Refused(status)) = lease.check() else { return None };
    let refusal = Failure::from_status(status);
    (refusal.exit == Exit::NotPermitted).then_some(refusal)
}
