//! Switches that people set: kill switches, trading modes, and circuit breakers forced open.
//!
//! A switch holds until a person releases it, through every change of leadership and every restart. It
//! records its scope, who set it, and why. The number of switches is limited, but the kill switch and the
//! mode that cover everything must never be refused for lack of room.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::{OTHER_SWITCHES_MAX, TRADER_SWITCHES_MAX};
use crate::orders::id::OrderId;
use crate::orders::reason::Mode;
use crate::trading::flatten::{Flatten, LiftedStop};
use crate::trading::mass_cancel::MassCancel;
use crate::trading::scope::Subject;
use crate::trading::suspension::Suspension;
use crate::trading::venue::Market;
use crate::{Serial, VenueId};

/// Actor and reason of a switch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SwitchNote {
    pub actor: String,
    pub reason: String,
    /// Serial of the command.
    pub serial: Serial,
    /// Wall clock time in milliseconds since 1970, for people only.
    pub wall_ms: i64,
}

/// Result of a switch command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwitchResult {
    Changed = 0,
    /// The switch was already in this position, and keeps the note of the person who set it.
    Unchanged = 1,
    /// No room: [`TRADER_SWITCHES_MAX`] others cover traders, or [`OTHER_SWITCHES_MAX`] others cover
    /// configured records.
    Full = 2,
}

/// Switches that are not in their default position. A *switch* is a kill switch, a trading mode, or a circuit
/// breaker that an operator has forced open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Switches {
    /// Engaged kill switches: they reject every order.
    pub kills: BTreeMap<Subject, SwitchNote>,
    /// Progress of the engaged kill switches that cancel orders.
    pub mass_cancels: BTreeMap<Subject, MassCancel>,
    /// Modes other than [`Mode::Normal`].
    pub modes: BTreeMap<Subject, (Mode, SwitchNote)>,
    /// Circuit breakers forced open by people: they reject every order at the venue; cancels still pass.
    pub breakers: BTreeMap<VenueId, SwitchNote>,
    /// Whether the kill switch of all has not been released since a restore or a recovery.
    pub is_recovering: bool,
    /// Stops that the cluster must place again, or has placed again. They outlast their flatten: its release
    /// must not leave a position without a stop.
    pub lifted_stops: BTreeMap<OrderId, LiftedStop>,
    /// Effects of `tenure stop`. None is empty, and each has a mode or a kill switch of its scope, which
    /// limits their number.
    pub suspensions: BTreeMap<Subject, Suspension>,
}

impl Switches {
    /// Engages a kill switch. [`Subject::All`] is never refused.
    pub fn engage(&mut self, subject: Subject, note: SwitchNote) -> SwitchResult {
        if self.kills.contains_key(&subject) {
            return SwitchResult::Unchanged;
        }
        if is_full(&self.kills, &subject) {
            return SwitchResult::Full;
        }

        self.kills.insert(subject, note);
        SwitchResult::Changed
    }

    /// Releases a kill switch, which also ends its mass cancel.
    pub fn release(&mut self, subject: &Subject) -> SwitchResult {
        self.mass_cancels.remove(subject);
        if *subject == Subject::All {
            self.is_recovering = false;
        }
        changed(self.kills.remove(subject).is_some())
    }

    /// Sets a trading mode. [`Subject::All`] is never refused.
    pub fn set_mode(&mut self, subject: Subject, mode: Mode, note: SwitchNote) -> SwitchResult {
        if self.mode(&subject) == mode {
            return SwitchResult::Unchanged;
        }

        // The normal mode has no row.
        if mode == Mode::Normal {
            return changed(self.modes.remove(&subject).is_some());
        }

        let is_new = !self.modes.contains_key(&subject);
        if is_new && is_full(&self.modes, &subject) {
            return SwitchResult::Full;
        }

        self.modes.insert(subject, (mode, note));
        SwitchResult::Changed
    }

    /// Forces the circuit breaker of a venue open, until [`Switches::close`].
    pub fn force_open(&mut self, venue: VenueId, note: SwitchNote) -> SwitchResult {
        if self.breakers.contains_key(&venue) {
            return SwitchResult::Unchanged;
        }
        if self.breakers.len() >= OTHER_SWITCHES_MAX {
            return SwitchResult::Full;
        }

        self.breakers.insert(venue, note);
        SwitchResult::Changed
    }

    /// Releases a circuit breaker that was forced open.
    pub fn close(&mut self, venue: &VenueId) -> SwitchResult {
        changed(self.breakers.remove(venue).is_some())
    }

    /// Changes the suspension of a scope. One that is empty afterwards is dropped.
    pub(crate) fn change_suspension(&mut self, subject: &Subject, change: impl FnOnce(&mut Suspension)) {
        let mut suspension = self.suspensions.remove(subject).unwrap_or_default();
        change(&mut suspension);

        if suspension != Suspension::default() {
            self.suspensions.insert(subject.clone(), suspension);
        }
    }

    /// Returns the suspension of exactly this scope; an empty one if it has none.
    pub fn suspension(&self, subject: &Subject) -> Suspension {
        self.suspensions.get(subject).copied().unwrap_or_default()
    }

    /// Returns the mode that is set for exactly this scope. Those of wider scopes are not considered.
    pub fn mode(&self, subject: &Subject) -> Mode {
        self.modes.get(subject).map_or(Mode::Normal, |(mode, _)| *mode)
    }

    /// Returns whether the latest mass cancel of a kill switch keeps stops. A flatten keeps each until its
    /// position is sold.
    pub fn keeps_stops(&self, subject: &Subject) -> bool {
        self.mass_cancels.get(subject).is_some_and(|mass_cancel| mass_cancel.keeps_stops)
    }

    /// Returns the flatten of a scope, running or ended.
    pub(crate) fn flatten_of(&self, subject: &Subject) -> Option<&Flatten> {
        self.mass_cancels.get(subject)?.flatten.as_ref()
    }

    /// Returns whether a new protective stop may pass a kill switch. After a restore the positions in the log
    /// can be wrong.
    pub fn admits_stops(&self, subject: &Subject, market: Market) -> bool {
        // A switch that cancels nothing admits stops. One that cancels admits them only if it leaves the
        // stops on their market. A flatten admits none.
        let admits =
            |mass_cancel: &MassCancel| mass_cancel.flatten.is_none() && !mass_cancel.cancels_stops_on(market);
        !self.is_recovering && self.mass_cancels.get(subject).is_none_or(admits)
    }

    /// Adds all switches to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { kills, mass_cancels, modes, breakers, is_recovering, lifted_stops, suspensions } = self;
        for len in [kills.len(), modes.len(), breakers.len()] {
            hasher.u64(len as u64);
        }

        for (subject, note) in kills {
            subject.feed(hasher);
            note.feed(hasher);
        }
        for (subject, (mode, note)) in modes {
            subject.feed(hasher);
            hasher.u64(*mode as u64);
            note.feed(hasher);
        }
        for (venue, note) in breakers {
            hasher.bytes(venue.as_str().as_bytes());
            note.feed(hasher);
        }

        // Builds without mass cancels compute the same digest while there is none.
        for (subject, mass_cancel) in mass_cancels {
            subject.feed(hasher.bytes(b"mass cancel"));
            mass_cancel.feed(hasher);
        }
        if *is_recovering {
            hasher.bytes(b"recovering");
        }
        for (stop, lifted) in lifted_stops {
            lifted.feed(hasher.bytes(b"lifted stop").u64(stop.0.0));
        }
        for (subject, suspension) in suspensions {
            subject.feed(hasher.bytes(b"suspension"));
            suspension.feed(hasher);
        }
    }
}

/// Returns whether there is no room for another switch of this kind. Traders are not configured, and take no
/// room from configured scopes.
fn is_full<T>(switched: &BTreeMap<Subject, T>, subject: &Subject) -> bool {
    let traders = switched.keys().filter(|scope| matches!(scope, Subject::Trader(_))).count();
    match subject {
        Subject::All => false,
        Subject::Trader(_) => traders >= TRADER_SWITCHES_MAX,
        _ => switched.len() - traders >= OTHER_SWITCHES_MAX,
    }
}

fn changed(is_changed: bool) -> SwitchResult {
    if is_changed { SwitchResult::Changed } else { SwitchResult::Unchanged }
}

impl SwitchNote {
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { actor, reason, serial, wall_ms } = self;
        hasher.bytes(actor.as_bytes()).bytes(reason.as_bytes()).u64(serial.0).i64(*wall_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(actor: &str) -> SwitchNote {
        SwitchNote { actor: actor.into(), reason: "test".into(), serial: Serial(1), wall_ms: 0 }
    }

    #[test]
    fn kill_switch_keeps_first_actor() {
        let mut switches = Switches::default();
        assert_eq!(switches.engage(Subject::All, note("ann")), SwitchResult::Changed);
        assert_eq!(switches.engage(Subject::All, note("bob")), SwitchResult::Unchanged);
        assert_eq!(switches.kills[&Subject::All].actor, "ann");
        assert_eq!(switches.release(&Subject::All), SwitchResult::Changed);
        assert_eq!(switches.release(&Subject::All), SwitchResult::Unchanged);
        assert_eq!(switches, Switches::default());
    }

    #[test]
    fn forced_breaker_keeps_first_actor() {
        let mut switches = Switches::default();
        let venue: VenueId = "sim".parse().unwrap();
        assert_eq!(switches.force_open(venue.clone(), note("ann")), SwitchResult::Changed);
        assert_eq!(switches.force_open(venue.clone(), note("bob")), SwitchResult::Unchanged);
        assert_eq!(switches.breakers[&venue].actor, "ann");
        assert_eq!(switches.close(&venue), SwitchResult::Changed);
        assert_eq!(switches, Switches::default());
    }

    #[test]
    fn normal_mode_leaves_no_row() {
        let mut switches = Switches::default();
        let mut set = |mode, actor| switches.set_mode(Subject::All, mode, note(actor));
        assert_eq!(set(Mode::Normal, "ann"), SwitchResult::Unchanged);
        assert_eq!(set(Mode::ReduceOnly, "ann"), SwitchResult::Changed);
        assert_eq!(set(Mode::ReduceOnly, "bob"), SwitchResult::Unchanged);
        assert_eq!(set(Mode::Halted, "bob"), SwitchResult::Changed);
        assert_eq!(set(Mode::Normal, "ann"), SwitchResult::Changed);
        assert_eq!(switches, Switches::default());
    }

    #[test]
    fn global_switch_always_has_room() {
        let mut switches = Switches::default();

        // Traders and configured scopes have separate limits. Both are filled.
        let trader = |n: usize| Subject::Trader(format!("t{n}").parse().unwrap());
        for n in 0..TRADER_SWITCHES_MAX {
            assert_eq!(switches.engage(trader(n), note("ann")), SwitchResult::Changed);
            assert_eq!(switches.set_mode(trader(n), Mode::Halted, note("ann")), SwitchResult::Changed);
        }
        let venue = |n: usize| format!("v{n}").parse::<VenueId>().unwrap();
        for n in 0..OTHER_SWITCHES_MAX {
            let subject = Subject::Venue(venue(n));
            assert_eq!(
                switches.engage(subject.clone(), note("ann")),
                SwitchResult::Changed,
                "beside traders"
            );
            assert_eq!(switches.set_mode(subject, Mode::Halted, note("ann")), SwitchResult::Changed);
            assert_eq!(switches.force_open(venue(n), note("ann")), SwitchResult::Changed);
        }

        // One more of either kind is refused.
        assert_eq!(switches.force_open(venue(OTHER_SWITCHES_MAX), note("ann")), SwitchResult::Full);
        let one_more_venue = Subject::Venue(venue(OTHER_SWITCHES_MAX));
        assert_eq!(switches.engage(one_more_venue, note("ann")), SwitchResult::Full);
        let one_more_trader = trader(TRADER_SWITCHES_MAX);
        assert_eq!(switches.engage(one_more_trader.clone(), note("ann")), SwitchResult::Full);
        assert_eq!(switches.set_mode(one_more_trader, Mode::Halted, note("ann")), SwitchResult::Full);

        // A mode that is set can still change, and the scope of everything always has room.
        assert_eq!(switches.set_mode(trader(0), Mode::CancelOnly, note("ann")), SwitchResult::Changed);
        assert_eq!(switches.engage(Subject::All, note("ann")), SwitchResult::Changed);
        assert_eq!(switches.set_mode(Subject::All, Mode::Halted, note("ann")), SwitchResult::Changed);
    }
}
