//! Conversions of circuit breakers.
//!
//! Invalid data is a [`DecodeError`].
//!
//! `openings` counts the consecutive openings by failed orders. `trials` is the number of orders that may
//! still pass while the breaker is half-open.

use domain::trading::breaker::{Breaker, BreakerTransition, Phase};
use domain::trading::command::TradingAction;
use domain::{LogTime, Serial, VenueId};
use lean_string::ToLeanString;

use crate::error::enum_of;
use crate::order::{enum_conversions, parse_stored};
use crate::record::audit_of;
use crate::trading::records::note_of;
use crate::{DecodeError, log};

enum_conversions! {
    Phase as BreakerPhase { Closed, Throttled, Open, HalfOpen, Banned, Unauthorized }
}

fn phase_of(phase: i32) -> Result<Phase, DecodeError> {
    enum_of::<log::BreakerPhase>("BreakerPhase", phase)?.try_into()
}

/// Decodes the command that moves a venue's circuit breaker to another phase.
pub(crate) fn action_of(message: log::TurnBreaker) -> Result<TradingAction, DecodeError> {
    let log::TurnBreaker { venue, expected, phase, pause_ms, openings, audit } = message;
    Ok(TradingAction::TurnBreaker {
        venue: parse_stored("TurnBreaker.venue", &venue)?,
        expected: Serial(expected),
        turn: BreakerTransition { phase: phase_of(phase)?, pause_ms, openings },
        audit: audit_of("TurnBreaker.audit", audit)?,
    })
}

pub(crate) fn breaker_row((venue, breaker): (&VenueId, &Breaker)) -> log::TurnedBreakerRow {
    let Breaker { phase, since, until, openings, trials, note } = breaker;
    log::TurnedBreakerRow {
        venue: venue.to_lean_string(),
        phase: log::BreakerPhase::from(*phase).into(),
        since_ns: since.as_ns(),
        until_ns: until.as_ns(),
        openings: *openings,
        trials: *trials,
        note: Some(note.into()),
    }
}

pub(crate) fn breaker_of(row: log::TurnedBreakerRow) -> Result<(VenueId, Breaker), DecodeError> {
    let log::TurnedBreakerRow { venue, phase, since_ns, until_ns, openings, trials, note } = row;
    let breaker = Breaker {
        phase: phase_of(phase)?,
        since: LogTime::from_ns(since_ns),
        until: LogTime::from_ns(until_ns),
        openings,
        trials,
        note: note_of(note)?,
    };
    Ok((parse_stored("TurnedBreakerRow.venue", &venue)?, breaker))
}
