//! The progress of a running bot: its watchdog, its machine's route to the exchange, and the reports of both
//! to the cluster.
//!
//! A fault that all machines share must move nothing. So a bot that waits for its port is not hung, and a
//! holder without a route gives way only to a standby that has one.

use std::time::Duration;

use exchange_port::Traffic;
use state_file::Saver;
use tenure_client::{BootTime, v1};

use crate::freqtrade::{Inspection, Pause};
use crate::limits::{
    BUSY_GAP_MAX, CUT_OFF_MAX, LOOK_GAP_MAX, PAUSE_AFTER_TEMPORARY_ERROR, QUIET_TIME, STANDBY_REACH_MIN,
    UNREAD_CLOSE_MAX,
};
use crate::signs::{Sign, Signs};
use crate::watchdog::Watchdog;

pub(crate) struct Progress {
    watchdog: Option<(Watchdog, Signs)>,
    /// Without a port it shows no request, ever.
    pub(crate) traffic: Traffic,
    files: Option<Saver>,
    inspection: Inspection,
    pub(crate) pause: Option<Pause>,
    looked_at: BootTime,
    /// The time of the last sign of life, or of the start.
    heard_at: BootTime,
    /// The end of the cooldown, in which the holder does not give way for its route.
    stays_until: BootTime,
    /// The first and the last time at which a standby was seen with a route that this machine lacks.
    better_standby: Option<(BootTime, BootTime)>,
    /// The cause for which the bot is being stopped, and the whole time from its last sign of life until
    /// then.
    ending: Option<(v1::BotPhase, Option<Duration>)>,
}

impl Progress {
    pub(crate) fn new(
        watchdog: Option<(Watchdog, Signs)>,
        traffic: Traffic,
        files: Option<Saver>,
        inspection: Inspection,
        pause: Option<Pause>,
        cooldown: Duration,
    ) -> Self {
        let now = BootTime::now();
        Self {
            watchdog,
            traffic,
            files,
            inspection,
            pause,
            looked_at: now,
            heard_at: now,
            stays_until: now + cooldown,
            better_standby: None,
            ending: None,
        }
    }

    /// Counts the time since the last call, and takes the bot's signs of life. Returns the reason if it is
    /// hung.
    pub(crate) fn look(&mut self, now: BootTime) -> Option<String> {
        let passed = std::mem::replace(&mut self.looked_at, now).until(now);
        let is_waiting = self.is_waiting_for_port();
        let (watchdog, signs) = self.watchdog.as_mut()?;

        // Waiting for the port is no silence. Nor is a long gap between two calls: the whole machine stood
        // still.
        if !is_waiting {
            watchdog.count(passed.min(LOOK_GAP_MAX));
        }
        watchdog.note_busy(self.traffic.time_since_loop_request().is_some_and(|time| time < BUSY_GAP_MAX));

        while let Some(sign) = signs.take() {
            if matches!(sign, Sign::Alive) {
                self.heard_at = now;
            }
            if let Some(pause) = &mut self.pause {
                pause.hear(&sign);
            }
            watchdog.hear(sign);
        }
        watchdog.verdict()
    }

    /// Notes the standbys in the answer to a report.
    pub(crate) fn note_standbys(&mut self, standbys: &[v1::Standby], now: BootTime) {
        let is_better = |standby: &v1::Standby| standby.reaches_exchange && standby.unfit.is_empty();
        let has_better = self.traffic.cut_off_time().is_some() && standbys.iter().any(is_better);

        // One answer without such a standby resets the time for which it has been seen.
        let first_seen = self.better_standby.map_or(now, |(first_seen, _)| first_seen);
        self.better_standby = has_better.then_some((first_seen, now));
    }

    /// Returns whether the lease should go to a standby, because only that reaches the exchange.
    pub(crate) fn should_give_way(&self, now: BootTime) -> bool {
        self.watchdog.is_some()
            && now >= self.stays_until
            && self.traffic.cut_off_time().is_some_and(|time| time >= CUT_OFF_MAX)
            && self.better_standby.is_some_and(|(first, last)| first.until(last) >= STANDBY_REACH_MIN)
    }

    /// Returns whether only a new start will show the bot that a position was closed without it. A bot with a
    /// watchdog is expected to be started again.
    pub(crate) fn has_missed_close(&self) -> bool {
        self.watchdog.is_some()
            && self.traffic.unread_close_time().is_some_and(|time| time >= UNREAD_CLOSE_MAX)
    }

    /// Returns whether a stop now would leave no order that the bot's state files lack: the bot is idle at
    /// its port, and has changed a file since its last order. True without state files.
    pub(crate) fn can_stop(&self) -> bool {
        let is_between_turns = || self.traffic.idle_time().is_some_and(|time| time >= QUIET_TIME);
        self.files.as_ref().is_none_or(|files| is_between_turns() && files.follows_all_orders())
    }

    /// Notes that the bot is about to get a signal to stop.
    pub(crate) fn note_stop(&mut self, phase: v1::BotPhase) {
        let silence = self.watchdog.is_some().then(|| self.heard_at.until(BootTime::now()));
        self.ending.get_or_insert((phase, silence));

        if let Some(files) = &self.files {
            files.note_stop();
        }
        if let Some((watchdog, _)) = &mut self.watchdog {
            // A bot that shuts down gives no signs of life, so it gets the longer timeout of a start.
            watchdog.hear(Sign::Restarting);
        }
    }

    /// Returns the phase for the cluster. `Unspecified` stands for a bot that works.
    pub(crate) fn phase(&self) -> v1::BotPhase {
        match (self.ending, &self.watchdog) {
            (Some((phase, _)), _) => phase,
            (None, Some((watchdog, _))) if !watchdog.has_given_sign() => v1::BotPhase::Starting,
            (None, _) => v1::BotPhase::Unspecified,
        }
    }

    pub(crate) fn report(&self) -> v1::HolderReport {
        let watchdog = self.watchdog.as_ref().map(|(watchdog, _)| watchdog);
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);

        // Once the bot is being stopped, the report keeps the silence of that moment.
        let silence = self.ending.map_or(watchdog.map(Watchdog::silence), |(_, silence)| silence);

        v1::HolderReport {
            phase: self.phase().into(),
            silence_ms: silence.map(millis),
            stopped: watchdog.map(Watchdog::stopped).unwrap_or_default().to_owned(),
            cut_off_ms: self.traffic.cut_off_time().map(millis),
            save_fault: self.files.as_ref().and_then(Saver::fault).unwrap_or_default(),
            fingerprint: self.inspection.condition().fingerprint,
            has_started: watchdog.map(Watchdog::has_started),
        }
    }

    /// Returns whether the bot has a request pending at its port, or is backing off after a temporary error.
    fn is_waiting_for_port(&self) -> bool {
        let is_backing_off =
            self.traffic.time_since_temporary_error().is_some_and(|time| time < PAUSE_AFTER_TEMPORARY_ERROR);
        // There is no idle time while a request is pending.
        self.traffic.idle_time().is_none() || is_backing_off
    }
}
