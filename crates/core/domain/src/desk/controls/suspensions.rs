//! `tenure stop` and `tenure resume`: sets the mode or the kill switch of a scope, and lifts them again.
//!
//! Suppose that Ann has halted an account, and Bob then stops and resumes it. Neither command may undo Ann's
//! decision. So a suspension only tightens controls, and owns only those that it has found unset.

use super::switches::{set_kill_switch, write_audit_note};
use crate::desk::{DeskMut, kill_switch};
use crate::orders::reason::Mode;
use crate::trading::command::TradingAnswer;
use crate::trading::mass_cancel::StopChoice;
use crate::trading::suspension::{Severity, Suspension};
use crate::trading::{Subject, SwitchResult};
use crate::{Audit, Refusal};

pub(crate) fn suspend(
    desk: &mut DeskMut<'_>,
    subject: Subject,
    severity: Severity,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    match severity {
        Severity::Entries => stop_entries(desk, subject, audit),
        Severity::Freeze => engage(desk, subject, false, audit),
        Severity::Flatten => engage(desk, subject, true, audit),
    }
}

/// Sets the mode `reduce-only` unless the scope has a mode, and has the leader cancel its entries.
fn stop_entries(desk: &mut DeskMut<'_>, subject: Subject, audit: Audit) -> Result<TradingAnswer, Refusal> {
    let has_mode = desk.trading.switches.mode(&subject) != Mode::Normal;
    if !has_mode && !kill_switch::is_known_subject(desk.view(), &subject) {
        return Ok(TradingAnswer::Unknown);
    }

    let note = write_audit_note(desk, &audit)?;
    let switches = &mut desk.trading.switches;
    if !has_mode && switches.set_mode(subject.clone(), Mode::ReduceOnly, note) == SwitchResult::Full {
        return Ok(TradingAnswer::Switched(SwitchResult::Full));
    }

    let is_new = !switches.suspension(&subject).cancels_entries;
    switches.change_suspension(&subject, |suspension| {
        suspension.cancels_entries = true;
        suspension.owns_mode |= !has_mode;
    });
    Ok(switched(is_new))
}

/// Engages the kill switch, with a mass cancel that keeps stops or with a flatten.
fn engage(
    desk: &mut DeskMut<'_>,
    subject: Subject,
    flatten: bool,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    let switches = &desk.trading.switches;
    let owns_kill_switch =
        !switches.kills.contains_key(&subject) || switches.suspension(&subject).owns_kill_switch;

    // `true` engages the switch.
    let answer = set_kill_switch(desk, subject.clone(), true, audit)?;
    if !answer.is_switched() {
        return Ok(answer);
    }

    let switches = &mut desk.trading.switches;
    switches.change_suspension(&subject, |suspension| suspension.owns_kill_switch = owns_kill_switch);

    // A mass cancel goes on until the release. One that cancels stops or flattens admits no new stop, and
    // would admit them if a freeze took its place.
    if flatten || !switches.mass_cancels.contains_key(&subject) {
        kill_switch::begin_mass_cancel(desk, subject, StopChoice::of(!flatten, false), flatten);
    }
    Ok(answer)
}

pub(crate) fn resume(
    desk: &mut DeskMut<'_>,
    subject: Subject,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    let suspension = desk.trading.switches.suspension(&subject);
    let is_suspended = suspension != Suspension::default();
    if !is_suspended && !kill_switch::is_known_subject(desk.view(), &subject) {
        return Ok(TradingAnswer::Unknown);
    }

    // Either call writes the audit record. `false` releases the switch.
    if suspension.owns_kill_switch {
        set_kill_switch(desk, subject.clone(), false, audit)?;
    } else {
        desk.audit(audit)?;
    }

    let switches = &mut desk.trading.switches;
    if suspension.owns_mode {
        switches.modes.remove(&subject);
    }
    switches.suspensions.remove(&subject);
    Ok(switched(is_suspended))
}

fn switched(is_changed: bool) -> TradingAnswer {
    TradingAnswer::Switched(if is_changed { SwitchResult::Changed } else { SwitchResult::Unchanged })
}
