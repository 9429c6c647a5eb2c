//! State machine of the guard: decides when the program is stopped and killed. Without I/O; the time is an
//! argument.
//!
//! Example: a lease of 10 s without a renewal leads to SIGTERM after 6.98 s and SIGKILL after 8.98 s.
//!
//! ```text
//! Running ── stop_at, or a stop order ──▶ Stopping ── kill_at, or end of the grace period ──▶ Killed
//!    └──────────────── kill_at, or a kill order ─────────────────────────────────────────────▲
//! ```
//!
//! Invariant: it never returns to Running. A renewal after SIGTERM has no effect.

use tenure_client::BootTime;

use crate::terms::Deadlines;

#[derive(Debug)]
pub(crate) struct Supervision {
    deadlines: Deadlines,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Running,
    Stopping { kill_at: BootTime },
    Killed,
}

/// The signal to send to the program's process group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Termination {
    /// SIGTERM to all processes of the program.
    Stop,
    /// SIGKILL to all processes of the program.
    Kill,
}

impl Supervision {
    /// Returns the state of a program that was just started.
    pub(crate) fn under(deadlines: Deadlines) -> Self {
        Self { deadlines, state: State::Running }
    }

    /// Applies the deadlines of a renewal, unless they are older than the current ones.
    pub(crate) fn renewed(&mut self, deadlines: Deadlines) {
        if deadlines.kill_at > self.deadlines.kill_at {
            self.deadlines = deadlines;
        }
    }

    /// Stops the program now, because the lease is lost or the keeper has exited.
    pub(crate) fn stop(&mut self, now: BootTime) -> Option<Termination> {
        if self.state != State::Running {
            return None;
        }
        self.state = State::Stopping { kill_at: self.deadlines.killed_if_stopped(now) };
        Some(Termination::Stop)
    }

    /// Returns the signal that is due at `now`. Each is returned at most once.
    pub(crate) fn due(&mut self, now: BootTime) -> Option<Termination> {
        match self.state {
            // If this process was suspended beyond `kill_at`, there is no grace period.
            State::Running if now >= self.deadlines.kill_at => self.kill(),
            State::Running if now >= self.deadlines.stop_at => {
                self.state = State::Stopping { kill_at: self.deadlines.kill_at };
                Some(Termination::Stop)
            }
            State::Stopping { kill_at } if now >= kill_at => self.kill(),
            _ => None,
        }
    }

    pub(crate) fn kill(&mut self) -> Option<Termination> {
        self.state = State::Killed;
        Some(Termination::Kill)
    }

    /// Returns the time of the next deadline.
    pub(crate) fn wakes_at(&self) -> Option<BootTime> {
        match self.state {
            State::Running => Some(self.deadlines.stop_at),
            State::Stopping { kill_at } => Some(kill_at),
            State::Killed => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::terms::Terms;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn start() -> BootTime {
        serde_json::from_str("5000000000000").unwrap()
    }

    fn deadlines(sent: BootTime) -> Deadlines {
        Terms::of(Duration::from_secs(10)).leash_of_request(sent)
    }

    fn supervision() -> Supervision {
        Supervision::under(deadlines(start()))
    }

    #[test]
    fn unrenewed_program_is_stopped_then_killed() {
        let (mut supervision, deadlines) = (supervision(), deadlines(start()));
        assert_eq!(supervision.wakes_at(), Some(deadlines.stop_at));
        assert_eq!(supervision.due(deadlines.stop_at - ms(1)), None);
        assert_eq!(supervision.due(deadlines.stop_at), Some(Termination::Stop));
        assert_eq!(supervision.due(deadlines.stop_at + ms(1)), None);
        assert_eq!(supervision.wakes_at(), Some(deadlines.kill_at));
        assert_eq!(supervision.due(deadlines.kill_at), Some(Termination::Kill));
        assert_eq!((supervision.due(deadlines.kill_at + ms(1)), supervision.wakes_at()), (None, None));
    }

    #[test]
    fn older_renewal_does_not_shorten_deadline() {
        let mut supervision = supervision();
        supervision.renewed(deadlines(start() + ms(3333)));
        supervision.renewed(deadlines(start() + ms(3000)));
        assert_eq!(supervision.due(deadlines(start()).kill_at), None);
        assert_eq!(supervision.wakes_at(), Some(deadlines(start() + ms(3333)).stop_at));
    }

    #[test]
    fn renewal_after_sigterm_has_no_effect() {
        let mut supervision = supervision();
        let first_deadlines = deadlines(start());
        assert_eq!(supervision.due(first_deadlines.stop_at), Some(Termination::Stop));
        supervision.renewed(deadlines(first_deadlines.stop_at));
        assert_eq!(supervision.due(first_deadlines.kill_at), Some(Termination::Kill));
    }

    #[test]
    fn grace_period_ends_before_lease() {
        // A lease of 10 s has a grace period of 2 s, but SIGKILL comes after 8.98 s at the latest.
        let mut early = supervision();
        assert_eq!(early.stop(start() + ms(1000)), Some(Termination::Stop));
        assert_eq!(early.wakes_at(), Some(start() + ms(3000)));
        assert_eq!(early.stop(start() + ms(2000)), None, "once");
        assert_eq!(early.due(start() + ms(3000)), Some(Termination::Kill));
        let mut late = supervision();
        assert_eq!(late.stop(start() + ms(6900)), Some(Termination::Stop));
        assert_eq!(late.wakes_at(), Some(start() + ms(8900)));
        let mut latest = supervision();
        assert_eq!(latest.stop(start() + ms(8000)), Some(Termination::Stop));
        assert_eq!(latest.wakes_at(), Some(deadlines(start()).kill_at));
    }

    #[test]
    fn suspended_guard_kills_at_once() {
        let mut supervision = supervision();
        assert_eq!(supervision.due(start() + ms(60_000)), Some(Termination::Kill));
    }

    #[test]
    fn kill_order_works_in_every_state() {
        let mut running = supervision();
        assert_eq!(running.kill(), Some(Termination::Kill));
        let mut stopping = supervision();
        stopping.stop(start());
        assert_eq!(stopping.kill(), Some(Termination::Kill));
        assert_eq!(stopping.wakes_at(), None);
    }
}
