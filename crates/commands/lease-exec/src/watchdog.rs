//! The watchdog of `lease exec`: decides when a bot counts as hung. Without I/O; the time is an argument.
//!
//! It counts *silence*: the time since the last sign of life, without the time in which the bot waits for its
//! exchange port. A bot is *starting* until its second sign, because the first one precedes the first turn of
//! its loop, which loads its data.
//!
//! A bot that is *busy* keeps sending requests from its main loop. Its turn is long, but it does not hang, so
//! it gets as much time as for a start.

use std::time::Duration;

use crate::signs::Sign;

#[derive(Debug)]
pub(crate) struct Watchdog {
    timeout: Duration,
    start_timeout: Duration,
    /// The signs of life that the bot must still give before its start is over.
    signs_to_start: u8,
    silence: Duration,
    /// The silence that the bot has asked for until its next sign.
    extended_to: Duration,
    /// Signs of life since the program was started.
    signs: u8,
    is_busy: bool,
    is_triggered: bool,
    /// The bot's last status, if that calls it stopped.
    stopped: String,
}

const SIGNS_TO_START: u8 = 2;

impl Watchdog {
    pub(crate) fn new(timeout: Duration, start_timeout: Duration) -> Self {
        Self {
            timeout,
            start_timeout,
            signs_to_start: SIGNS_TO_START,
            silence: Duration::ZERO,
            extended_to: Duration::ZERO,
            signs: 0,
            is_busy: false,
            is_triggered: false,
            stopped: String::new(),
        }
    }

    pub(crate) fn hear(&mut self, sign: Sign) {
        match sign {
            Sign::Alive => {
                self.signs = self.signs.saturating_add(1);
                self.signs_to_start = self.signs_to_start.saturating_sub(1);
                self.end_silence();
            }
            Sign::Restarting => {
                self.signs_to_start = SIGNS_TO_START;
                self.end_silence();
            }
            Sign::Timeout(timeout) => {
                self.timeout = timeout;
                self.end_silence();
            }
            Sign::Extend(time) => self.extended_to = self.silence.saturating_add(time),
            Sign::Failed => self.is_triggered = true,
            Sign::Status(words) => {
                let is_stopped =
                    words.split(|letter: char| !letter.is_alphabetic()).any(|word| word == "STOPPED");
                self.stopped = if is_stopped { words } else { String::new() };
            }
        }
    }

    fn end_silence(&mut self) {
        self.silence = Duration::ZERO;
        self.extended_to = Duration::ZERO;
    }

    /// Counts a time in which the bot did not wait for its port.
    pub(crate) fn count(&mut self, time: Duration) {
        self.silence += time;
    }

    pub(crate) fn note_busy(&mut self, is_busy: bool) {
        self.is_busy = is_busy;
    }

    /// Returns why the bot counts as hung.
    pub(crate) fn verdict(&self) -> Option<String> {
        let (limit, phase) = if self.signs_to_start > 0 {
            (self.start_timeout.max(self.timeout), " during its start")
        } else if self.is_busy {
            (self.start_timeout.max(self.timeout), ", although it keeps sending requests")
        } else {
            (self.timeout, "")
        };
        let limit = limit.max(self.extended_to);

        if self.is_triggered {
            Some("it has reported its own failure".to_owned())
        } else if self.silence >= limit {
            Some(format!("it has given no sign of life for {}{phase}", humantime::format_duration(limit)))
        } else {
            None
        }
    }

    pub(crate) fn has_given_sign(&self) -> bool {
        self.signs > 0
    }

    /// Returns whether its first start is over.
    pub(crate) fn has_started(&self) -> bool {
        self.signs >= SIGNS_TO_START
    }

    pub(crate) fn silence(&self) -> Duration {
        self.silence
    }

    pub(crate) fn stopped(&self) -> &str {
        &self.stopped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);
    const START: Duration = Duration::from_secs(120);
    const MOMENT: Duration = Duration::from_millis(1);

    /// Returns whether the bot counts as hung after exactly this much more silence.
    fn expires_after(watchdog: &mut Watchdog, silence: Duration) -> bool {
        watchdog.count(silence - MOMENT);
        let is_early = watchdog.verdict().is_some();
        watchdog.count(MOMENT);
        !is_early && watchdog.verdict().is_some()
    }

    #[test]
    fn start_lasts_until_second_sign() {
        let mut watchdog = Watchdog::new(TIMEOUT, START);
        assert!(expires_after(&mut watchdog, START));
        watchdog.hear(Sign::Alive);
        assert!(expires_after(&mut watchdog, START));
        watchdog.hear(Sign::Alive);
        assert!(expires_after(&mut watchdog, TIMEOUT));
    }

    #[test]
    fn busy_bot_gets_time_of_start() {
        let mut watchdog = Watchdog::new(TIMEOUT, START);
        [Sign::Alive, Sign::Alive].into_iter().for_each(|sign| watchdog.hear(sign));
        watchdog.note_busy(true);
        assert!(expires_after(&mut watchdog, START));

        // The end of its requests gives it no further time.
        watchdog.hear(Sign::Alive);
        watchdog.count(TIMEOUT);
        watchdog.note_busy(false);
        assert!(watchdog.verdict().is_some());
    }

    #[test]
    fn reload_is_another_start() {
        let mut watchdog = Watchdog::new(TIMEOUT, START);
        for sign in [Sign::Alive, Sign::Alive, Sign::Restarting, Sign::Alive] {
            watchdog.hear(sign);
        }
        assert!(expires_after(&mut watchdog, START));
    }

    #[test]
    fn bot_can_ask_for_time() {
        let mut watchdog = Watchdog::new(TIMEOUT, START);
        [Sign::Alive, Sign::Alive].into_iter().for_each(|sign| watchdog.hear(sign));
        watchdog.count(TIMEOUT / 2);
        watchdog.hear(Sign::Extend(3 * TIMEOUT));
        assert!(expires_after(&mut watchdog, 3 * TIMEOUT));
        watchdog.hear(Sign::Alive);
        assert!(expires_after(&mut watchdog, TIMEOUT));

        watchdog.hear(Sign::Timeout(2 * TIMEOUT));
        assert!(expires_after(&mut watchdog, 2 * TIMEOUT));
        watchdog.hear(Sign::Alive);
        assert!(expires_after(&mut watchdog, 2 * TIMEOUT));
    }

    #[test]
    fn stopped_bot_is_reported_not_hung() {
        let mut watchdog = Watchdog::new(TIMEOUT, START);
        watchdog.hear(Sign::Status("State: STOPPED.".into()));
        assert_eq!((watchdog.stopped(), watchdog.verdict()), ("State: STOPPED.", None));

        watchdog.hear(Sign::Status("2 trades stopped out".into()));
        assert_eq!(watchdog.stopped(), "");
    }
}
