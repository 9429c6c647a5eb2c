//! String commands: `SET` with all its options, `GET` and its variants, counters.
//!
//! A `SET` whose condition does not hold writes nothing, and that is no error. A value longer than 64 KiB
//! returns an error, and so does a counter that would overflow.

use std::sync::Arc;

use domain::limits::KEYS_PER_COMMAND_MAX;
use domain::{Action, Answer, Expiry, Key, SetCondition};

use super::Call;
use super::expiry::{self, End, Unit};
use crate::limits::VALUES_BYTES_MAX;
use crate::plan::Plan;
use crate::{Error, Reply};

/// `SET key value [NX | XX | IFEQ value | IFNE value] [GET] [EX … | PX … | EXAT … | PXAT … | KEEPTTL]`.
pub(super) fn set(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let value = call.arguments.value()?;
    let SetOptions { condition, end, previous } = set_options(call)?;

    let condition = condition.unwrap_or(SetCondition::Always);
    let expiry = match end {
        Some(EndOption::Keep) => Expiry::Keep,
        Some(EndOption::At(end)) => end.expiry(call)?,
        None => Expiry::Never,
    };

    let action = Action::Set { key, value, condition, expiry, previous };
    Ok(Plan::write(call.name, action, |answer| match answer {
        // With `GET` the reply is the previous value, whether or not the condition held.
        Answer::Set { previous: Some(previous), .. } => Some(Reply::value(previous.clone())),
        Answer::Set { written: true, .. } => Some(Reply::OK),
        Answer::Set { written: false, .. } => Some(Reply::Null),
        _ => None,
    }))
}

#[derive(Default)]
struct SetOptions {
    condition: Option<SetCondition>,
    end: Option<EndOption>,
    /// `GET`: reply with the previous value.
    previous: bool,
}

/// Expiry option of `SET`.
enum EndOption {
    /// `KEEPTTL`.
    Keep,
    At(End),
}

impl EndOption {
    /// Whether both were given by the same word, whatever their numbers.
    fn is_same_option(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Keep, Self::Keep) => true,
            (Self::At(end), Self::At(other)) => end.is_of_the_kind_of(other),
            _ => false,
        }
    }
}

/// Takes the options of `SET` in any order. As in Redis, an option can be repeated, and then the last one
/// counts. Contradicting options are a syntax error.
fn set_options(call: &mut Call<'_>) -> Result<SetOptions, Error> {
    let mut options = SetOptions::default();
    while !call.arguments.is_empty() {
        if let Some(condition) = set_condition(call)? {
            if options.condition.as_ref().is_some_and(|earlier| *earlier != condition) {
                return Err(Error::Syntax);
            }
            options.condition = Some(condition);
        } else if call.arguments.word("get") {
            options.previous = true;
        } else {
            let end = if call.arguments.word("keepttl") {
                EndOption::Keep
            } else {
                EndOption::At(expiry::option(call)?.ok_or(Error::Syntax)?)
            };
            if options.end.as_ref().is_some_and(|earlier| !earlier.is_same_option(&end)) {
                return Err(Error::Syntax);
            }
            options.end = Some(end);
        }
    }
    Ok(options)
}

/// Takes a condition of `SET`. Returns `None` if none follows.
fn set_condition(call: &mut Call<'_>) -> Result<Option<SetCondition>, Error> {
    let arguments = &mut call.arguments;
    Ok(if arguments.word("nx") {
        Some(SetCondition::IfAbsent)
    } else if arguments.word("xx") {
        Some(SetCondition::IfPresent)
    } else if arguments.word("ifeq") {
        Some(SetCondition::IfEqual(arguments.value()?))
    } else if arguments.word("ifne") {
        Some(SetCondition::IfNotEqual(arguments.value()?))
    } else {
        None
    })
}

pub(super) fn setnx(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let value = call.arguments.value()?;
    let condition = SetCondition::IfAbsent;
    let action = Action::Set { key, value, condition, expiry: Expiry::Never, previous: false };
    Ok(Plan::write(call.name, action, |answer| match answer {
        Answer::Set { written, .. } => Some(Reply::flag(*written)),
        _ => None,
    }))
}

pub(super) fn setex(call: &mut Call<'_>) -> Result<Plan, Error> {
    set_for(call, Unit::Seconds)
}

pub(super) fn psetex(call: &mut Call<'_>) -> Result<Plan, Error> {
    set_for(call, Unit::Milliseconds)
}

/// `SETEX key seconds value`, or `PSETEX` with milliseconds.
fn set_for(call: &mut Call<'_>, unit: Unit) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let expiry = Expiry::InMs(expiry::positive(call, unit)?);
    let value = call.arguments.value()?;
    let action = Action::Set { key, value, condition: SetCondition::Always, expiry, previous: false };
    Ok(Plan::write(call.name, action, |answer| matches!(answer, Answer::Set { .. }).then_some(Reply::OK)))
}

pub(super) fn getset(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let value = call.arguments.value()?;
    let condition = SetCondition::Always;
    let action = Action::Set { key, value, condition, expiry: Expiry::Never, previous: true };
    Ok(Plan::write(call.name, action, |answer| match answer {
        Answer::Set { previous: Some(previous), .. } => Some(Reply::value(previous.clone())),
        _ => None,
    }))
}

pub(super) fn get(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    Ok(Plan::read(move |view| view.string(&key).map(Reply::value)))
}

pub(super) fn strlen(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    let length = |value: Option<Arc<[u8]>>| Reply::count(value.map_or(0, |value| value.len() as u64));
    Ok(Plan::read(move |view| view.string(&key).map(length)))
}

pub(super) fn mget(call: &mut Call<'_>) -> Result<Plan, Error> {
    let keys = call.arguments.keys(call.session.database)?;
    Ok(Plan::read(move |view| {
        // A key that is no string counts as absent in `MGET`.
        let values: Vec<_> = keys.iter().map(|key| view.string(key).unwrap_or_default()).collect();
        let bytes: usize = values.iter().flatten().map(|value| value.len()).sum();
        if bytes > VALUES_BYTES_MAX {
            return Err(Error::ValuesTooLong);
        }
        Ok(Reply::Array(values.into_iter().map(Reply::value).collect()))
    }))
}

pub(super) fn getdel(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    Ok(Plan::write(call.name, Action::Take { key }, value))
}

/// `GETEX key [EX … | PX … | EXAT … | PXAT … | PERSIST]`.
pub(super) fn getex(call: &mut Call<'_>) -> Result<Plan, Error> {
    // Without an option this is `GET`, which needs no log entry and can read a virtual key: a read-only one
    // under `tenure:`.
    let key = call.arguments.key(call.session.database)?;
    if call.arguments.is_empty() {
        return Ok(Plan::read(move |view| view.string(&key).map(Reply::value)));
    }
    if key.name.starts_with(crate::plan::VIRTUAL_PREFIX) {
        return Err(Error::VirtualKey);
    }

    // `PERSIST` can be repeated, as in Redis.
    let mut persists = false;
    while call.arguments.word("persist") {
        persists = true;
    }
    let end = if persists { None } else { Some(expiry::option(call)?.ok_or(Error::Syntax)?) };
    call.arguments.finish()?;
    match end.map_or(Ok(Expiry::Never), |end| end.expiry(call)) {
        Ok(expiry) => Ok(Plan::write(call.name, Action::Touch { key, expiry }, value)),
        // Redis checks the key before the number: an absent key gives null even for an invalid one.
        Err(error) => Ok(Plan::read(move |view| match view.string(&key)? {
            Some(_) => Err(error.clone()),
            None => Ok(Reply::Null),
        })),
    }
}

fn value(answer: &Answer) -> Option<Reply> {
    match answer {
        Answer::Value(value) => Some(Reply::value(value.clone())),
        _ => None,
    }
}

pub(super) fn mset(call: &mut Call<'_>) -> Result<Plan, Error> {
    let action = Action::SetMany { pairs: pairs(call)?, if_none_exist: false };
    Ok(Plan::write(call.name, action, |answer| matches!(answer, Answer::Changed(_)).then_some(Reply::OK)))
}

pub(super) fn msetnx(call: &mut Call<'_>) -> Result<Plan, Error> {
    let action = Action::SetMany { pairs: pairs(call)?, if_none_exist: true };
    Ok(Plan::write(call.name, action, |answer| match answer {
        Answer::Changed(changed) => Some(Reply::flag(*changed)),
        _ => None,
    }))
}

/// A key and its new value.
type Pair = (Key, Arc<[u8]>);

/// Takes the keys and values of `MSET`.
fn pairs(call: &mut Call<'_>) -> Result<Vec<Pair>, Error> {
    let count = call.arguments.len();
    if !count.is_multiple_of(2) {
        return Err(Error::Arity(call.name.to_owned()));
    }
    if count / 2 > KEYS_PER_COMMAND_MAX {
        return Err(Error::TooManyKeys(KEYS_PER_COMMAND_MAX));
    }

    let database = call.session.database;
    (0..count / 2).map(|_| Ok((call.arguments.own_key(database)?, call.arguments.value()?))).collect()
}

pub(super) fn incr(call: &mut Call<'_>) -> Result<Plan, Error> {
    add(call, |_| Ok(1))
}

pub(super) fn decr(call: &mut Call<'_>) -> Result<Plan, Error> {
    add(call, |_| Ok(-1))
}

pub(super) fn incrby(call: &mut Call<'_>) -> Result<Plan, Error> {
    add(call, |call| call.arguments.integer())
}

pub(super) fn decrby(call: &mut Call<'_>) -> Result<Plan, Error> {
    add(call, |call| call.arguments.integer()?.checked_neg().ok_or(Error::DecrementOverflow))
}

/// Adds to a counter. `by` takes the increment, after the key was taken.
fn add(call: &mut Call<'_>, by: fn(&mut Call<'_>) -> Result<i64, Error>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    let by = by(call)?;
    Ok(Plan::write(call.name, Action::Increment { key, by }, |answer| match answer {
        Answer::Integer(integer) => Some(Reply::Integer(*integer)),
        _ => None,
    }))
}
