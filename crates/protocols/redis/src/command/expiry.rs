//! Expiry commands: set, extend, remove and read the expiry of a key.
//!
//! An invalid duration returns an error, and nothing is changed.
//!
//! The leader converts a wall-clock instant into a duration, and computes it back for replies with its own
//! wall clock. So `EXPIRETIME` returns the instant that was set, but for the time between two readings of
//! that clock, unless the leader has changed or its clock was set or drifted since.

use bytes::Bytes;
use domain::limits::TTL_MS_MAX;
use domain::{Action, Answer, ExpireCondition, Expiry, Key};

use super::Call;
use crate::codec::decode;
use crate::plan::{Plan, View};
use crate::{Error, Reply};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Seconds,
    Milliseconds,
}

/// An expiry option, with its number not parsed yet. As in Redis, an unknown option is reported before an
/// invalid number.
pub(super) struct End {
    unit: Unit,
    /// The number is an instant since 1970, not a duration.
    absolute: bool,
    number: Bytes,
}

/// Takes an expiry option (`EX`, `PX`, `EXAT`, `PXAT`). Returns `None` if none follows.
pub(super) fn option(call: &mut Call<'_>) -> Result<Option<End>, Error> {
    let arguments = &mut call.arguments;
    let (unit, absolute) = if arguments.word("ex") {
        (Unit::Seconds, false)
    } else if arguments.word("px") {
        (Unit::Milliseconds, false)
    } else if arguments.word("exat") {
        (Unit::Seconds, true)
    } else if arguments.word("pxat") {
        (Unit::Milliseconds, true)
    } else {
        return Ok(None);
    };
    Ok(Some(End { unit, absolute, number: arguments.take()? }))
}

impl End {
    /// Whether both were given by the same option.
    pub(super) fn is_of_the_kind_of(&self, other: &Self) -> bool {
        (self.unit, self.absolute) == (other.unit, other.absolute)
    }

    /// Parses the number. It must be above 0, and a duration at most [`TTL_MS_MAX`].
    pub(super) fn expiry(&self, call: &Call<'_>) -> Result<Expiry, Error> {
        let ms = milliseconds(call, self.unit, &self.number)?;
        if ms <= 0 || (!self.absolute && ms > TTL_MS_MAX) {
            return Err(Error::InvalidExpire(call.name));
        }
        Ok(if self.absolute { Expiry::AtWallMs(ms) } else { Expiry::InMs(ms) })
    }
}

/// Takes a duration above 0 and at most [`TTL_MS_MAX`], in milliseconds.
pub(super) fn positive(call: &mut Call<'_>, unit: Unit) -> Result<i64, Error> {
    let number = call.arguments.take()?;
    let ms = milliseconds(call, unit, &number)?;
    if ms <= 0 || ms > TTL_MS_MAX { Err(Error::InvalidExpire(call.name)) } else { Ok(ms) }
}

fn milliseconds(call: &Call<'_>, unit: Unit, number: &[u8]) -> Result<i64, Error> {
    let number = decode::integer(number).ok_or(Error::NotAnInteger)?;
    match unit {
        Unit::Milliseconds => Ok(number),
        Unit::Seconds => number.checked_mul(1000).ok_or(Error::InvalidExpire(call.name)),
    }
}

pub(super) fn expire(call: &mut Call<'_>) -> Result<Plan, Error> {
    set_expiry(call, Unit::Seconds, false)
}

pub(super) fn pexpire(call: &mut Call<'_>) -> Result<Plan, Error> {
    set_expiry(call, Unit::Milliseconds, false)
}

pub(super) fn expireat(call: &mut Call<'_>) -> Result<Plan, Error> {
    set_expiry(call, Unit::Seconds, true)
}

pub(super) fn pexpireat(call: &mut Call<'_>) -> Result<Plan, Error> {
    set_expiry(call, Unit::Milliseconds, true)
}

/// Sets the expiry of a key. With `absolute` the number is an instant since 1970, otherwise a duration. A
/// duration of 0 or less deletes the key immediately, as in Redis.
fn set_expiry(call: &mut Call<'_>, unit: Unit, absolute: bool) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    // As in Redis, an invalid option is reported before an invalid number.
    let number = call.arguments.take()?;
    let condition = condition(call)?;
    let ms = milliseconds(call, unit, &number)?;

    if !absolute && ms > TTL_MS_MAX {
        return Err(Error::InvalidExpire(call.name));
    }
    let expiry = if absolute { Expiry::AtWallMs(ms) } else { Expiry::InMs(ms) };
    Ok(Plan::write(call.name, Action::Expire { key, expiry, condition, holder: None }, changed))
}

/// Takes the options `NX`, `XX`, `GT` and `LT`. As in Redis, they can be repeated, and `XX` can be combined
/// with `GT` or `LT`.
fn condition(call: &mut Call<'_>) -> Result<ExpireCondition, Error> {
    let [mut nx, mut xx, mut gt, mut lt] = [false; 4];
    while !call.arguments.is_empty() {
        let arguments = &mut call.arguments;
        if arguments.word("nx") {
            nx = true;
        } else if arguments.word("xx") {
            xx = true;
        } else if arguments.word("gt") {
            gt = true;
        } else if arguments.word("lt") {
            lt = true;
        } else {
            return Err(call.repeat_next(Error::UnsupportedOption));
        }
    }

    if nx && (xx || gt || lt) {
        return Err(Error::ExpireNxWithOthers);
    }
    if gt && lt {
        return Err(Error::ExpireGtWithLt);
    }

    // The "end" of a key is its expiry time.
    Ok(match (nx, xx, gt, lt) {
        (true, ..) => ExpireCondition::HasNoEnd,
        (_, true, true, _) => ExpireCondition::HasEndAndLater,
        (_, true, _, true) => ExpireCondition::HasEndAndEarlier,
        (_, true, ..) => ExpireCondition::HasEnd,
        (_, _, true, _) => ExpireCondition::Later,
        (_, _, _, true) => ExpireCondition::Earlier,
        _ => ExpireCondition::Always,
    })
}

pub(super) fn persist(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let condition = ExpireCondition::HasEnd;
    let action = Action::Expire { key, expiry: Expiry::Never, condition, holder: None };
    Ok(Plan::write(call.name, action, changed))
}

fn changed(answer: &Answer) -> Option<Reply> {
    match answer {
        Answer::Changed(changed) => Some(Reply::flag(*changed)),
        _ => None,
    }
}

pub(super) fn ttl(call: &mut Call<'_>) -> Result<Plan, Error> {
    read_expiry(call, remaining_ms, seconds)
}

pub(super) fn pttl(call: &mut Call<'_>) -> Result<Plan, Error> {
    read_expiry(call, remaining_ms, |ms| ms)
}

pub(super) fn expiretime(call: &mut Call<'_>) -> Result<Plan, Error> {
    read_expiry(call, |view, key| view.end_ms(key), seconds)
}

pub(super) fn pexpiretime(call: &mut Call<'_>) -> Result<Plan, Error> {
    read_expiry(call, |view, key| view.end_ms(key), |ms| ms)
}

/// Returns `None` for an absent key, and `Some(None)` for one without expiry.
fn remaining_ms(view: &View<'_>, key: &Key) -> Option<Option<i64>> {
    view.remaining_ms(key).map(|remaining| remaining.map(|ms| i64::try_from(ms).unwrap_or(i64::MAX)))
}

/// Returns -2 for an absent key, -1 for a key without expiry, and otherwise the milliseconds converted by
/// `unit`.
fn read_expiry(
    call: &mut Call<'_>,
    ms: fn(&View<'_>, &Key) -> Option<Option<i64>>,
    unit: fn(i64) -> i64,
) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    Ok(Plan::read(move |view| {
        Reply::Integer(match ms(view, &key) {
            None => -2,
            Some(None) => -1,
            Some(Some(ms)) => unit(ms),
        })
    }))
}

/// Converts milliseconds to seconds, rounded to the nearest, as Redis does.
pub(crate) fn seconds(ms: i64) -> i64 {
    ms.saturating_add(500) / 1000
}
