//! `ACL`: shows users and their rights as Redis does. They are changed with `tenure user`, for all nodes at
//! once.
//!
//! The handlers reply at once from what this node has applied. `ACL SETUSER` and `ACL DELUSER` return an
//! error with the command to use instead.

use domain::Permission::{Administer, Connect};
use domain::{Accounts, Rights, Role, User};

use super::{Arity, Call, Subcommand};
use crate::plan::Plan;
use crate::{Error, Reply};

pub(super) static SUBCOMMANDS: &[Subcommand] = &[
    Subcommand { name: "cat", arity: Arity(2), needs: Connect, handler: cat },
    Subcommand {
        name: "deluser",
        arity: Arity(-3),
        needs: Administer,
        handler: |_| Err(Error::UsersAreReplicated),
    },
    Subcommand { name: "getuser", arity: Arity(3), needs: Administer, handler: getuser },
    Subcommand { name: "list", arity: Arity(2), needs: Administer, handler: list },
    Subcommand {
        name: "setuser",
        arity: Arity(-3),
        needs: Administer,
        handler: |_| Err(Error::UsersAreReplicated),
    },
    Subcommand { name: "users", arity: Arity(2), needs: Administer, handler: users },
    Subcommand { name: "whoami", arity: Arity(2), needs: Connect, handler: whoami },
];

/// Returns the categories that `COMMAND INFO` reports.
fn cat(_: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(Reply::texts(["read", "write", "connection", "scripting"])))
}

fn whoami(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(Reply::text(call.session.user())))
}

fn users(call: &mut Call<'_>) -> Result<Plan, Error> {
    let access = call.node.options.gate.access();
    Ok(Plan::Local(Reply::Array(access.users.keys().map(|name| Reply::text(name.to_string())).collect())))
}

fn list(call: &mut Call<'_>) -> Result<Plan, Error> {
    let access = call.node.options.gate.access();
    let line = |(name, user): (_, &User)| {
        let Described { keys, channels, commands, .. } = Described::from_user(user);
        Reply::text(format!("user {name} on {keys} {channels} {commands}"))
    };
    Ok(Plan::Local(Reply::Array(access.users.iter().map(line).collect())))
}

fn getuser(call: &mut Call<'_>) -> Result<Plan, Error> {
    let name = call.arguments.text()?;
    let access = call.node.options.gate.access();
    let Some(user) = name.parse().ok().and_then(|name| access.users.get(&name)) else {
        return Ok(Plan::Local(Reply::Null));
    };
    let Described { keys, channels, commands, accounts } = Described::from_user(user);
    Ok(Plan::Local(Reply::Map(vec![
        (Reply::text("flags"), Reply::Set(vec![Reply::text("on")])),
        // Password hashes are never shown.
        (Reply::text("passwords"), Reply::Array(vec![])),
        (Reply::text("commands"), Reply::text(commands)),
        (Reply::text("keys"), Reply::text(keys)),
        (Reply::text("channels"), Reply::text(channels)),
        (Reply::text("selectors"), Reply::Array(vec![])),
        (Reply::text("role"), Reply::text(user.rights.role.name())),
        (Reply::text("accounts"), Reply::text(accounts)),
    ])))
}

/// Rights in the notation of Redis.
struct Described {
    keys: String,
    channels: String,
    commands: &'static str,
    accounts: String,
}

impl Described {
    fn from_user(user: &User) -> Self {
        let Rights { role, leases, accounts } = &user.rights;

        // Redis marks a pattern of keys with `~`, and one of channels with `&`.
        let patterns = |sign: char| {
            if user.rights.covers_all_leases() || *role == Role::Client {
                return format!("{sign}*");
            }
            let patterns: Vec<_> =
                leases.iter().map(|prefix| format!("{sign}{}*", prefix.as_str())).collect();
            patterns.join(" ")
        };

        Self {
            keys: patterns('~'),
            channels: patterns('&'),
            commands: match role {
                Role::Viewer => "-@all +@read +@connection",
                Role::Trader | Role::Client => "-@all +@read +@write +@connection +@scripting",
                Role::Operator | Role::Admin => "+@all",
                Role::Backup => "-@all +@connection",
            },
            accounts: match accounts {
                Accounts::All => "*".to_owned(),
                Accounts::Named(names) => names.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
            },
        }
    }
}
