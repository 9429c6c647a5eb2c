//! Key commands: delete, rename, copy, check and inspect keys, and clear a database.
//!
//! `RENAME` of an absent key returns an error. So do `FLUSHALL` and `FLUSHDB`, unless `redis.allow_flush` is
//! set.

use std::sync::Arc;

use domain::Audit;
use domain::limits::KEYS_PER_COMMAND_MAX;
use domain::{Action, Answer, Expiry, Hash, Key, Kind, Permission, Set, SetCondition, SortedSet, Value};

use super::connection::database;
use super::{Arity, Call, Subcommand};
use crate::codec::decode;
use crate::limits::KEYS_PER_REQUEST_MAX;
use crate::plan::Plan;
use crate::{Error, Failure, Reply};

pub(super) fn del(call: &mut Call<'_>) -> Result<Plan, Error> {
    let command = call.name;
    let keys = call.arguments.own_keys_up_to(KEYS_PER_REQUEST_MAX, call.session.database)?;

    // A request can name more keys than one action. The actions are proposed together and share one log
    // entry.
    let remove = |keys: &[Key]| Action::Remove { keys: keys.to_vec(), holder: None };
    let actions = keys.chunks(KEYS_PER_COMMAND_MAX).map(remove).collect();

    let reply = move |results: Vec<Result<Answer, Failure>>| {
        let mut removed = 0;
        for result in results {
            match result {
                Ok(Answer::Count(count)) => removed += count,
                Ok(Answer::Refused(refusal)) => return Error::refused(command, refusal).into(),
                Ok(answer) => return Error::unexpected(command, &answer).into(),
                Err(failure) => return Error::from(failure).into(),
            }
        }
        Reply::count(removed)
    };
    Ok(Plan::Write { actions, reply: Box::new(reply) })
}

/// `DELEX key [IFEQ value | IFNE value]`.
pub(super) fn delex(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.own_key(call.session.database)?;
    if call.arguments.is_empty() {
        return Ok(Plan::write(call.name, Action::Remove { keys: vec![key], holder: None }, count));
    }

    let arguments = &mut call.arguments;
    let if_equal = arguments.word("ifeq");
    if !if_equal && !arguments.word("ifne") {
        return Err(Error::Syntax);
    }
    let value = arguments.value()?;
    arguments.finish()?;

    // With a `holder`, the key is removed only if it has that value.
    if if_equal {
        return Ok(Plan::write(call.name, Action::Remove { keys: vec![key], holder: Some(value) }, count));
    }

    // No action removes a key on `IFNE`. A conditional `SET` that expires at once does, and its answer shows
    // whether the key existed.
    let action = Action::Set {
        key,
        value: Arc::from([]),
        condition: SetCondition::IfNotEqual(value),
        expiry: Expiry::InMs(0),
        previous: true,
    };
    Ok(Plan::write(call.name, action, |answer| match answer {
        Answer::Set { written, previous: Some(previous) } => {
            Some(Reply::flag(*written && previous.is_some()))
        }
        _ => None,
    }))
}

/// Returns the count in an answer: of changed keys or elements, or the new length of a list.
pub(super) fn count(answer: &Answer) -> Option<Reply> {
    match answer {
        Answer::Count(count) => Some(Reply::count(*count)),
        _ => None,
    }
}

/// `EXISTS`, and also `TOUCH`: unused keys are never evicted here, so there is no access time to update.
pub(super) fn exists(call: &mut Call<'_>) -> Result<Plan, Error> {
    let keys = call.arguments.keys(call.session.database)?;
    Ok(Plan::read(move |view| Reply::count(keys.iter().filter(|key| view.exists(key)).count() as u64)))
}

pub(super) fn type_of(call: &mut Call<'_>) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    Ok(Plan::read(move |view| Reply::Simple(view.kind(&key).map_or("none", word).into())))
}

/// Returns Redis's name for a kind of value.
fn word(kind: Kind) -> &'static str {
    match kind {
        Kind::String => "string",
        Kind::Hash => "hash",
        Kind::List => "list",
        Kind::Set => "set",
        Kind::SortedSet => "zset",
    }
}

/// Returns the kind with this name.
pub fn kind(name: &[u8]) -> Option<Kind> {
    [Kind::String, Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet]
        .into_iter()
        .find(|kind| name.eq_ignore_ascii_case(word(*kind).as_bytes()))
}

pub(super) fn rename(call: &mut Call<'_>) -> Result<Plan, Error> {
    let from = own_key(call)?;
    let to = own_key(call)?;
    let action = Action::Copy { from, to, if_absent: false, moves: true };
    Ok(Plan::write(call.name, action, |answer| matches!(answer, Answer::Changed(_)).then_some(Reply::OK)))
}

pub(super) fn renamenx(call: &mut Call<'_>) -> Result<Plan, Error> {
    let from = own_key(call)?;
    let to = own_key(call)?;
    Ok(Plan::write(call.name, Action::Copy { from, to, if_absent: true, moves: true }, changed))
}

/// `COPY source destination [DB n] [REPLACE]`.
pub(super) fn copy(call: &mut Call<'_>) -> Result<Plan, Error> {
    let from = own_key(call)?;
    let mut to = own_key(call)?;
    let mut if_absent = true;
    while !call.arguments.is_empty() {
        if call.arguments.word("replace") {
            if_absent = false;
        } else if call.arguments.word("db") {
            to.database = database(call)?;
        } else {
            return Err(Error::Syntax);
        }
    }

    // This comes after the options, because the same name in another database is another key.
    if from == to {
        return Err(Error::SameObject);
    }
    let action = Action::Copy { from, to, if_absent, moves: false };
    Ok(Plan::write(call.name, action, changed))
}

/// Takes a key to write. The read-only keys under `tenure:` are refused.
fn own_key(call: &mut Call<'_>) -> Result<Key, Error> {
    call.arguments.own_key(call.session.database)
}

fn changed(answer: &Answer) -> Option<Reply> {
    match answer {
        Answer::Changed(changed) => Some(Reply::flag(*changed)),
        _ => None,
    }
}

pub(super) static SUBCOMMANDS_OF_OBJECT: &[Subcommand] = &[
    Subcommand { name: "encoding", arity: Arity(3), needs: Permission::Read, handler: encoding },
    Subcommand { name: "freq", arity: Arity(3), needs: Permission::Read, handler: freq },
    Subcommand { name: "idletime", arity: Arity(3), needs: Permission::Read, handler: idletime },
    Subcommand { name: "refcount", arity: Arity(3), needs: Permission::Read, handler: refcount },
];

/// Returns the encoding that Redis would use. The real encoding is not visible to clients.
fn encoding(call: &mut Call<'_>) -> Result<Plan, Error> {
    describe_value(call, |value| {
        Reply::text(match value {
            Value::String(value) => string_encoding(value),
            Value::Hash(hash) => hash_encoding(hash),
            Value::List(_) => "quicklist",
            Value::Set(set) if is_packed_integers(set) => "intset",
            Value::Set(_) => "hashtable",
            Value::SortedSet(set) => sorted_set_encoding(set),
        })
    })
}

fn string_encoding(value: &[u8]) -> &'static str {
    // 20 is the length of the least 64-bit integer.
    let is_integer = value.len() <= 20 && decode::integer(value).is_some();
    match value.len() {
        _ if is_integer => "int",
        0..=EMBEDDED_BYTES_MAX => "embstr",
        _ => "raw",
    }
}

fn hash_encoding(hash: &Hash) -> &'static str {
    let is_short = |text: &[u8]| text.len() <= PACKED_BYTES_MAX;
    let are_short = hash.iter().all(|(field, value)| is_short(field) && is_short(value));
    if hash.len() <= PACKED_ELEMENTS_MAX && are_short { "listpack" } else { "hashtable" }
}

fn sorted_set_encoding(set: &SortedSet) -> &'static str {
    let members = set.ranked();
    let are_short = members.iter().all(|(_, member)| member.len() <= PACKED_BYTES_MAX);
    if members.len() <= PACKED_ELEMENTS_MAX && are_short { "listpack" } else { "skiplist" }
}

/// Whether Redis would store this set as a sorted array of integers.
pub(super) fn is_packed_integers(set: &Set) -> bool {
    set.len() <= PACKED_INTEGERS_MAX && set.iter().all(|(member, ())| decode::integer(member).is_some())
}

/// Redis's default of `set-max-intset-entries`.
const PACKED_INTEGERS_MAX: usize = 512;

/// Largest collection, and longest element, that Redis stores in one block of memory.
const PACKED_ELEMENTS_MAX: usize = 128;
const PACKED_BYTES_MAX: usize = 64;

/// Longest string that Redis stores in one block with its header.
const EMBEDDED_BYTES_MAX: usize = 44;

/// Refuses `OBJECT FREQ`: unused keys are never evicted here, so accesses are not counted.
fn freq(call: &mut Call<'_>) -> Result<Plan, Error> {
    describe_value(call, |_| Error::NoFrequencies.into())
}

fn idletime(call: &mut Call<'_>) -> Result<Plan, Error> {
    describe_value(call, |_| Reply::Integer(0))
}

fn refcount(call: &mut Call<'_>) -> Result<Plan, Error> {
    describe_value(call, |_| Reply::Integer(1))
}

/// Returns the reply of an `OBJECT` subcommand, or null for an absent key.
fn describe_value(call: &mut Call<'_>, describe: fn(&Value) -> Reply) -> Result<Plan, Error> {
    let key = call.arguments.key(call.session.database)?;
    Ok(Plan::read(move |view| view.value(&key).map_or(Reply::Null, |value| describe(&value))))
}

pub(super) fn flushall(call: &mut Call<'_>) -> Result<Plan, Error> {
    flush(call, None)
}

pub(super) fn flushdb(call: &mut Call<'_>) -> Result<Plan, Error> {
    let database = call.session.database;
    flush(call, Some(database))
}

/// Removes all keys of one database, or of all for `None`, and records that in the audit history.
fn flush(call: &mut Call<'_>, database: Option<u8>) -> Result<Plan, Error> {
    // Both modes are accepted, and do the same.
    let _ = call.arguments.word("async") || call.arguments.word("sync");
    call.arguments.finish()?;

    if !call.node.options.allow_flush {
        return Err(Error::FlushIsOff(call.name));
    }
    call.session.permit_all_keys(call.node, call.name, Permission::Operate)?;

    let subject = match database {
        Some(database) => format!("database {database}"),
        None => "all databases".to_owned(),
    };
    let audit = Box::new(Audit {
        wall_ms: call.node.now_ms(),
        actor: call.session.actor(),
        action: call.name.to_owned(),
        subject,
        reason: String::new(),
    });
    let action = Action::Flush { database, audit };
    Ok(Plan::write(call.name, action, |answer| matches!(answer, Answer::Count(_)).then_some(Reply::OK)))
}
