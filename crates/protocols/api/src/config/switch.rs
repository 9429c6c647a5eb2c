//! Converts scopes, modes, kill switches and circuit breakers between protobuf and the domain types.
//!
//! An unknown scope or mode is refused as `INVALID`, and nothing is proposed.

use std::collections::BTreeSet;

use consensus::{AuditRecord, Replica};
use domain::Audit;
use domain::orders::reason::{Mode, Scope};
use domain::trading::{Breaker, Phase, Subject, SwitchNote, Switches};
use domain::{LogTime, State, TraderId, VenueId};
use tonic::Status;
use wire::v1;

use super::{mass_cancel, suspension};
use crate::faults::RequestErrors;
use crate::limits::BREAKER_REOPEN_WAIT;
use crate::refusal::Reason;

/// Maximum number of traders that a warning lists.
const TRADERS_LISTED_MAX: usize = 10;

pub(super) fn subject(subject: Option<v1::Subject>) -> Result<Subject, Status> {
    let subject = subject.unwrap_or_default();
    let name = subject.name.as_str();

    let mut faults = RequestErrors::default();
    let found = match subject.scope() {
        v1::Scope::All if name.is_empty() => Some(Subject::All),
        v1::Scope::All => {
            faults.add_error("subject.name", "must be empty for scope all");
            None
        }
        v1::Scope::Venue => faults.parse("subject.name", name).map(Subject::Venue),
        v1::Scope::Account => faults.parse("subject.name", name).map(Subject::Account),
        v1::Scope::Strategy => faults.parse("subject.name", name).map(Subject::Strategy),
        v1::Scope::Trader => faults.parse("subject.name", name).map(Subject::Trader),
        v1::Scope::Symbol => faults.parse("subject.name", name).map(Subject::Symbol),
        v1::Scope::Unspecified => {
            let all: Vec<&str> = Scope::ALL.into_iter().map(Scope::as_str).collect();
            faults.add_error("subject.scope", format!("must be one of {}", all.join(", ")));
            None
        }
    };
    faults.into_result(Reason::Invalid)?;
    Ok(found.expect("the request has no errors"))
}

/// Returns a warning for an operator who has stopped a trader without any order: a misspelled name stops
/// nobody. It is empty for any other scope, and if no trader has an order.
pub(super) fn unknown_trader_warning(state: &State, subject: &Subject) -> String {
    let Subject::Trader(name) = subject else { return String::new() };
    let orders = state.orders().iter().filter_map(|order| order.intent());
    let traders: BTreeSet<&TraderId> = orders.map(|intent| &intent.trader).collect();
    if traders.is_empty() || traders.contains(name) {
        return String::new();
    }

    // A name that differs only in case is probably the intended one.
    let all_names = || traders.iter().map(|trader| trader.as_str());
    let similar: Vec<&str> = all_names().filter(|other| other.eq_ignore_ascii_case(name.as_str())).collect();
    let first: Vec<&str> = all_names().take(TRADERS_LISTED_MAX).collect();
    let listed = if similar.is_empty() { first } else { similar };
    format!("no current order belongs to trader {name}; known traders: {}", listed.join(", "))
}

pub(super) fn mode(mode: i32) -> Result<Mode, Status> {
    Ok(match v1::TradingMode::try_from(mode) {
        Ok(v1::TradingMode::Normal) => Mode::Normal,
        Ok(v1::TradingMode::ReduceOnly) => Mode::ReduceOnly,
        Ok(v1::TradingMode::CancelOnly) => Mode::CancelOnly,
        Ok(v1::TradingMode::Halted) => Mode::Halted,
        Ok(v1::TradingMode::Unspecified) | Err(_) => {
            let all: Vec<&str> = Mode::ALL.into_iter().map(Mode::as_str).collect();
            return Err(Reason::Invalid.status(format!("mode: must be one of {}", all.join(", "))));
        }
    })
}

/// Converts all switches. `now` is the log time.
pub(super) fn to_wire(state: &State, now: LogTime) -> v1::SwitchesResponse {
    let trading = state.trading();

    // `engaged_switches` keeps the order of the state, so each switch is paired with its own scope.
    let (mut kill_switches, mut modes) = engaged_switches(trading.controls().switches());
    for (switch, subject) in kill_switches.iter_mut().zip(trading.controls().switches().kills.keys()) {
        switch.mass_cancel = mass_cancel::progress(state, subject);
    }
    for (switch, subject) in modes.iter_mut().zip(trading.controls().switches().modes.keys()) {
        switch.entries = suspension::open_entries(state, subject);
    }

    // `switches.breakers` has those that an operator has forced open, and `trading.breakers` the automatic
    // ones.
    let breakers = trading.controls().switches().breakers.clone().into_iter();
    let breakers = breakers.map(|(venue, note)| switch(Subject::Venue(venue), Mode::Normal, note));
    let of_venues =
        trading.controls().breakers().iter().map(|(venue, breaker)| breaker_to_wire(venue, breaker, now));
    let of_accounts = trading.unclosed_direct_breakers().map(|(account, breaker)| v1::TurnedBreaker {
        state: breaker_state(Some(breaker.phase)).into(),
        turn: Some(switch(Subject::Account(account.clone()), Mode::Normal, breaker.note.clone())),
        retry_after_ms: breaker.retry_after_ms(now),
    });

    v1::SwitchesResponse {
        header: None,
        kill_switches,
        modes,
        breakers: breakers.collect(),
        turned_breakers: of_venues.chain(of_accounts).collect(),
    }
}

/// Returns the engaged kill switches, and the modes other than normal.
pub(crate) fn engaged_switches(switches: &Switches) -> (Vec<v1::Switch>, Vec<v1::Switch>) {
    let (kills, modes) = (switches.kills.clone(), switches.modes.clone());
    let kills = kills.into_iter().map(|(subject, note)| v1::Switch {
        resumable: switches.suspension(&subject).owns_kill_switch,
        ..switch(subject, Mode::Normal, note)
    });
    let modes = modes.into_iter().map(|(subject, (mode, note))| v1::Switch {
        resumable: switches.suspension(&subject).owns_mode,
        ..switch(subject, mode, note)
    });
    (kills.collect(), modes.collect())
}

/// Converts an automatic circuit breaker, with its last change and the time until it may let orders through.
fn breaker_to_wire(venue: &VenueId, breaker: &Breaker, now: LogTime) -> v1::TurnedBreaker {
    let turn = switch(Subject::Venue(venue.clone()), Mode::Normal, breaker.note.clone());
    let retry_after_ms = if breaker.stops_new(now) { breaker.retry_after_ms(now) } else { None };
    v1::TurnedBreaker { state: breaker_state(Some(breaker.phase)).into(), turn: Some(turn), retry_after_ms }
}

/// Returns the state that holds after a reset of the venue's breaker.
pub(super) async fn state_after_reset(
    replica: &Replica,
    venue: &VenueId,
    was_unreachable: bool,
) -> v1::BreakerState {
    // The leader opens the breaker again if the exchange is still unreachable. An earlier read would show it
    // closed.
    if was_unreachable {
        tokio::time::sleep(BREAKER_REOPEN_WAIT).await;
    }

    // The reset is committed, so a failed read must not fail the request.
    if replica.read().await.is_err() {
        return v1::BreakerState::Unspecified;
    }

    let state = replica.local();
    let unclosed = state.trading().unclosed_breakers().find(|(id, ..)| *id == venue);
    unclosed.map_or(v1::BreakerState::Closed, |(_, phase, _)| breaker_state(phase))
}

/// Converts the state of a circuit breaker. `None` means that a person has forced it open.
pub(crate) fn breaker_state(phase: Option<Phase>) -> v1::BreakerState {
    match phase {
        None => v1::BreakerState::ForcedOpen,
        Some(Phase::Closed) => v1::BreakerState::Closed,
        Some(Phase::Throttled) => v1::BreakerState::Throttled,
        Some(Phase::Open) => v1::BreakerState::Open,
        Some(Phase::HalfOpen) => v1::BreakerState::HalfOpen,
        Some(Phase::Banned) => v1::BreakerState::Banned,
        Some(Phase::Unauthorized) => v1::BreakerState::AuthenticationFailed,
    }
}

/// Converts a record of the audit history.
pub(super) fn audit_to_wire(AuditRecord { serial, term, audit }: AuditRecord) -> v1::AuditRecord {
    let Audit { wall_ms, actor, action, subject, reason } = audit;
    v1::AuditRecord { serial: serial.0, at_ms: wall_ms, actor, action, subject, reason, term }
}

/// Converts a switch. Kill switches and breakers have no mode, and pass `Mode::Normal` to leave it
/// unspecified.
fn switch(subject: Subject, mode: Mode, note: SwitchNote) -> v1::Switch {
    let SwitchNote { actor, reason, serial, wall_ms } = note;
    let mode = match mode {
        Mode::Normal => v1::TradingMode::Unspecified,
        Mode::ReduceOnly => v1::TradingMode::ReduceOnly,
        Mode::CancelOnly => v1::TradingMode::CancelOnly,
        Mode::Halted => v1::TradingMode::Halted,
    };
    let subject = Some(subject_to_wire(subject));
    v1::Switch {
        subject,
        mode: mode.into(),
        actor,
        reason,
        serial: serial.0,
        at_ms: wall_ms,
        mass_cancel: None,
        resumable: false,
        entries: None,
    }
}

pub(super) fn subject_to_wire(subject: Subject) -> v1::Subject {
    let (scope, name) = match subject {
        Subject::All => (v1::Scope::All, String::new()),
        Subject::Venue(id) => (v1::Scope::Venue, id.to_string()),
        Subject::Account(id) => (v1::Scope::Account, id.to_string()),
        Subject::Strategy(id) => (v1::Scope::Strategy, id.to_string()),
        Subject::Trader(id) => (v1::Scope::Trader, id.to_string()),
        Subject::Symbol(id) => (v1::Scope::Symbol, id.to_string()),
    };
    v1::Subject { scope: scope.into(), name }
}
