//! Sets kill switches, trading modes and circuit breakers.

use crate::audit::truncated;
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, kill_switch, requests};
use crate::limits::NOTE_TEXT_BYTES_MAX;
use crate::orders::reason::Mode;
use crate::trading::Trading;
use crate::trading::breaker::{Breaker, BreakerTransition};
use crate::trading::command::TradingAnswer;
use crate::trading::delayed_switch::DelayedSwitch;
use crate::trading::mass_cancel::StopChoice;
use crate::trading::switch::SwitchNote;
use crate::trading::{Subject, SwitchResult};
use crate::{Audit, Refusal, Serial, VenueId, level};

/// Engages or releases the kill switch of a scope. A release also takes back the pending cancels of
/// stops.
pub(crate) fn set_kill_switch(
    desk: &mut DeskMut<'_>,
    subject: Subject,
    engaged: bool,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    // An engaged switch can always be released, also after its name has left the configuration.
    let was_engaged = desk.trading.switches.kills.contains_key(&subject);
    if !was_engaged && !kill_switch::is_known_subject(desk.view(), &subject) {
        return Ok(TradingAnswer::Unknown);
    }

    let note = write_audit_note(desk, &audit)?;
    desk.trading.switches.change_suspension(&subject, |suspension| suspension.owns_kill_switch = false);

    // A delayed command for this scope must see that it was released since: see `engage_delayed`.
    if !engaged && desk.clock.level >= level::PROTECTION {
        desk.trading.releases.record(subject.clone(), desk.clock.serial);
    }

    if engaged {
        return Ok(TradingAnswer::Switched(desk.trading.switches.engage(subject, note)));
    }

    // The release drops the mass cancel, so its open orders are read first.
    let mass_cancel = desk.trading.switches.mass_cancels.get(&subject).cloned().unwrap_or_default();
    let ends_recovery = desk.trading.switches.is_recovering && subject == Subject::All;
    let switched = desk.trading.switches.release(&subject);
    requests::spare_stops(desk, mass_cancel.open.into_values().flatten());
    if ends_recovery {
        protection::on(desk, Event::Recovered);
    }
    Ok(TradingAnswer::Switched(switched))
}

/// Engages a kill switch, and begins its mass cancel.
pub(crate) fn kill_and_cancel(
    desk: &mut DeskMut<'_>,
    subject: Subject,
    stops: StopChoice,
    flatten: bool,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    // `true` engages the switch.
    let answer = set_kill_switch(desk, subject.clone(), true, audit)?;

    // The switch is not engaged if it was rejected.
    if desk.trading.switches.kills.contains_key(&subject) {
        kill_switch::begin_mass_cancel(desk, subject, stops, flatten);
    }
    Ok(answer)
}

/// Engages a kill switch that a node has kept while it had no quorum.
pub(crate) fn engage_delayed(
    desk: &mut DeskMut<'_>,
    switch: DelayedSwitch,
) -> Result<TradingAnswer, Refusal> {
    let DelayedSwitch { subject, cancel, keep_stops, all_stops, seen, request: _, audit } = switch;

    let answer = set_kill_switch(desk, subject.clone(), true, *audit)?;

    // After a release that the node had not seen, the open orders can be newer than the request. So they
    // are not canceled. `seen` is the last serial that the node had applied.
    if cancel && answer.is_switched() && !desk.trading.releases.has_after(&subject, seen) {
        // A delayed switch never closes positions.
        kill_switch::begin_mass_cancel(desk, subject, StopChoice::of(keep_stops, all_stops), false);
    }
    Ok(answer)
}

/// Sets the trading mode of a scope. A greater mode allows less.
pub(crate) fn set_mode(
    desk: &mut DeskMut<'_>,
    subject: Subject,
    mode: Mode,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    let present_mode = desk.trading.switches.mode(&subject);
    // A mode that is set can still be changed after its name has left the configuration.
    if present_mode == Mode::Normal && !desk.trading.configuration.has_subject(&subject) {
        return Ok(TradingAnswer::Unknown);
    }

    // Checked here, because an edge does not know the current mode. A mode that allows less needs no
    // reason.
    if mode < present_mode && audit.reason.trim().is_empty() {
        return Ok(TradingAnswer::Unexplained);
    }

    let note = write_audit_note(desk, &audit)?;
    desk.trading.switches.change_suspension(&subject, |suspension| {
        suspension.owns_mode = false;
        suspension.cancels_entries &= mode != Mode::Normal;
    });
    Ok(TradingAnswer::Switched(desk.trading.switches.set_mode(subject, mode, note)))
}

/// Forces a venue's circuit breaker open for an operator, or closes it.
pub(crate) fn set_breaker(
    desk: &mut DeskMut<'_>,
    venue: VenueId,
    forced_open: bool,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    let was_forced_open = desk.trading.switches.breakers.contains_key(&venue);
    if !was_forced_open && desk.trading.configuration.venue(&venue).is_none() {
        return Ok(TradingAnswer::Unknown);
    }

    let note = write_audit_note(desk, &audit)?;
    if forced_open {
        return Ok(TradingAnswer::Switched(desk.trading.switches.force_open(venue, note)));
    }

    // The operator's close ends all three: the pauses of the venue's accounts, the breakers that failures
    // have opened, and the forced one.
    let Trading { reconciled, configuration, .. } = &mut **desk.trading;
    let has_resumed = reconciled.end_order_pauses(configuration, &venue);
    let has_closed = desk.trading.close_breaker(&venue) | desk.trading.close_direct_breakers(&venue);
    let released = desk.trading.switches.close(&venue);
    Ok(TradingAnswer::Switched(if has_closed || has_resumed { SwitchResult::Changed } else { released }))
}

/// Applies the leader's transition of a circuit breaker, if the breaker is still as the leader saw it.
/// `expected` is the serial of its last transition, or 0 if it has had none.
pub(crate) fn turn_breaker(
    desk: &mut DeskMut<'_>,
    venue: VenueId,
    expected: Serial,
    turn: BreakerTransition,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    if desk.trading.configuration.venue(&venue).is_none() {
        return Ok(TradingAnswer::Unknown);
    }

    if desk.trading.breakers.get(&venue).map_or(Serial(0), |breaker| breaker.note.serial) != expected {
        return Ok(TradingAnswer::Stale);
    }

    let note = write_audit_note(desk, &audit)?;
    desk.trading.breakers.insert(venue, Breaker::after(turn, desk.clock.now, note));
    Ok(TradingAnswer::Switched(SwitchResult::Changed))
}

/// Writes the command to the audit, and returns the note that the switch keeps.
pub(super) fn write_audit_note(desk: &mut DeskMut<'_>, audit: &Audit) -> Result<SwitchNote, Refusal> {
    desk.audit(audit.clone())?;
    let [actor, reason] =
        [&audit.actor, &audit.reason].map(|text| truncated(text, NOTE_TEXT_BYTES_MAX).to_owned());
    Ok(SwitchNote { actor, reason, serial: desk.clock.serial, wall_ms: audit.wall_ms })
}
