//! `COMMAND`: the table of commands, for clients that use it for routing or completion.
//!
//! The handlers reply at once; a Sentinel shows its own table. For an unknown command `COMMAND INFO` returns
//! null, and `COMMAND GETKEYS` an error.

use domain::Permission;

use super::{Arity, Call, Keys, Kind, Spec, Subcommand};
use crate::codec::decode;
use crate::plan::Plan;
use crate::{Error, Reply};

pub(crate) fn command(call: &mut Call<'_>) -> Result<Plan, Error> {
    if call.arguments.is_empty() {
        return info(call);
    }
    call.subcommand()
}

pub(crate) static SUBCOMMANDS: &[Subcommand] = &[
    Subcommand {
        name: "count",
        arity: Arity(2),
        needs: Permission::Connect,
        handler: |call| Ok(Plan::Local(Reply::count(call.node.commands.0.len() as u64))),
    },
    // Empty: these are texts for people, and redis-cli completes without them.
    Subcommand {
        name: "docs",
        arity: Arity(-2),
        needs: Permission::Connect,
        handler: |_| Ok(Plan::Local(Reply::Map(vec![]))),
    },
    Subcommand { name: "getkeys", arity: Arity(-3), needs: Permission::Connect, handler: getkeys },
    Subcommand { name: "info", arity: Arity(-2), needs: Permission::Connect, handler: info },
    Subcommand { name: "list", arity: Arity(2), needs: Permission::Connect, handler: list },
];

fn list(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(Reply::texts(call.node.commands.0.iter().map(|spec| spec.name))))
}

fn info(call: &mut Call<'_>) -> Result<Plan, Error> {
    let table = call.node.commands;
    if call.arguments.is_empty() {
        return Ok(Plan::Local(Reply::Array(table.0.iter().map(describe).collect())));
    }

    let mut descriptions = Vec::new();
    while let Ok(name) = call.arguments.take() {
        descriptions.push(table.find(&name).map_or(Reply::Null, |place| describe(&table.0[place])));
    }
    Ok(Plan::Local(Reply::Array(descriptions)))
}

/// Returns the ten fields of Redis 7. Tips, key specifications and subcommands are empty.
fn describe(spec: &Spec) -> Reply {
    let flags: &[&'static str] = match spec.kind {
        Kind::Read | Kind::Listing => &["readonly", "fast"],
        Kind::Write => &["write", "denyoom", "fast"],
        Kind::Server => &["loading", "stale", "fast"],
        Kind::Script => &["noscript", "movablekeys"],
    };
    let category = match spec.kind {
        Kind::Read | Kind::Listing => "@read",
        Kind::Write => "@write",
        Kind::Server => "@connection",
        Kind::Script => "@scripting",
    };

    let words =
        |words: &[&'static str]| Reply::Set(words.iter().map(|word| Reply::Simple((*word).into())).collect());
    let Keys { first, last, step } = spec.keys;
    Reply::Array(vec![
        Reply::text(spec.name),
        Reply::Integer(spec.arity.0.into()),
        words(flags),
        Reply::Integer(first.into()),
        Reply::Integer(last.into()),
        Reply::Integer(step.into()),
        words(&[category]),
        Reply::Array(vec![]),
        Reply::Array(vec![]),
        Reply::Array(vec![]),
    ])
}

/// `COMMAND GETKEYS command argument …`. Returns the keys among the arguments.
fn getkeys(call: &mut Call<'_>) -> Result<Plan, Error> {
    let name = call.arguments.take()?;
    let table = call.node.commands;
    let spec = table.find(&name).map(|place| &table.0[place]).ok_or(Error::InvalidCommand)?;

    let mut arguments = Vec::new();
    while let Ok(argument) = call.arguments.take() {
        arguments.push(argument);
    }
    if !spec.arity.fits(arguments.len() + 1) {
        return Err(Error::InvalidKeyArguments);
    }

    // A script has no fixed positions: its arguments are `script numkeys key …`. The arity ensures the first
    // two.
    if spec.kind == Kind::Script {
        let count = decode::integer(&arguments[1]).and_then(|n| usize::try_from(n).ok());
        let keys = count.and_then(|count| arguments.get(2..2 + count)).ok_or(Error::InvalidKeyArguments)?;
        return if keys.is_empty() { Err(Error::NoKeyArguments) } else { Ok(keys_reply(keys.iter())) };
    }

    let mut keys = spec.keys.among(&arguments).peekable();
    if keys.peek().is_none() { Err(Error::NoKeyArguments) } else { Ok(keys_reply(keys)) }
}

fn keys_reply<'a>(keys: impl Iterator<Item = &'a bytes::Bytes>) -> Plan {
    Plan::Local(Reply::Array(keys.map(|key| Reply::bulk(key)).collect()))
}
