//! `CLIENT`: names, lists and ends connections, disables replies.
//!
//! The handlers serve clients of both listeners. They reply at once from the client registry of this node.
//! `CLIENT KILL address` returns an error if there is no such client; the newer forms return the number of
//! killed clients.

use domain::Permission;

use super::connection::label;
use super::{Arity, Call, Subcommand};
use crate::blocking::Ending;
use crate::clients::Client;
use crate::codec::decode;
use crate::plan::Plan;
use crate::request::Arguments;
use crate::session::ReplyMode;
use crate::{Error, Reply};

pub(crate) static SUBCOMMANDS: &[Subcommand] = &[
    Subcommand { name: "getname", arity: Arity(2), needs: Permission::Connect, handler: getname },
    Subcommand {
        name: "getredir",
        arity: Arity(2),
        needs: Permission::Connect,
        // -1 is Redis's reply if client tracking is off.
        handler: |_| Ok(Plan::Local(Reply::Integer(-1))),
    },
    Subcommand { name: "id", arity: Arity(2), needs: Permission::Connect, handler: id },
    Subcommand { name: "info", arity: Arity(2), needs: Permission::Connect, handler: info },
    Subcommand { name: "kill", arity: Arity(-3), needs: Permission::Operate, handler: kill },
    Subcommand { name: "list", arity: Arity(-2), needs: Permission::Operate, handler: list },
    Subcommand { name: "no-evict", arity: Arity(3), needs: Permission::Connect, handler: on_or_off },
    Subcommand { name: "no-touch", arity: Arity(3), needs: Permission::Connect, handler: on_or_off },
    Subcommand { name: "reply", arity: Arity(3), needs: Permission::Connect, handler: reply },
    Subcommand { name: "setinfo", arity: Arity(4), needs: Permission::Connect, handler: setinfo },
    Subcommand { name: "setname", arity: Arity(3), needs: Permission::Connect, handler: setname },
    Subcommand { name: "unblock", arity: Arity(-3), needs: Permission::Operate, handler: unblock },
];

/// `CLIENT UNBLOCK id [TIMEOUT|ERROR]`. Returns 1 if that client was in a blocking pop.
fn unblock(call: &mut Call<'_>) -> Result<Plan, Error> {
    // As in Redis, an invalid reason is reported before an invalid id.
    let id = call.arguments.take()?;
    let ending = if call.arguments.word("error") {
        Ending::Error
    } else if call.arguments.is_empty() || call.arguments.word("timeout") {
        Ending::Timeout
    } else {
        return Err(Error::UnblockReason);
    };

    let id = decode::integer(&id).ok_or(Error::NotAnInteger)?;
    let client = u64::try_from(id).ok().and_then(|id| call.node.clients.get(id));
    Ok(Plan::Local(Reply::flag(client.is_some_and(|client| client.blocked.end(ending)))))
}

fn id(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(Reply::count(call.session.client.id)))
}

fn getname(call: &mut Call<'_>) -> Result<Plan, Error> {
    let name = call.session.client.labels.lock().name.clone();
    Ok(Plan::Local(if name.is_empty() { Reply::Null } else { Reply::text(name) }))
}

fn setname(call: &mut Call<'_>) -> Result<Plan, Error> {
    let name = name(&call.arguments.take()?).ok_or(Error::ClientName)?;
    call.session.client.labels.lock().name = name;
    Ok(Plan::ok())
}

/// Returns a valid client name. The empty name removes the current one.
pub(super) fn name(text: &[u8]) -> Option<String> {
    label(text)
}

fn setinfo(call: &mut Call<'_>) -> Result<Plan, Error> {
    let arguments = &mut call.arguments;
    if arguments.word("lib-name") {
        let library = label(&arguments.take()?).ok_or(Error::ClientInfo("lib-name"))?;
        call.session.client.labels.lock().library = library;
    } else if arguments.word("lib-ver") {
        let version = label(&arguments.take()?).ok_or(Error::ClientInfo("lib-ver"))?;
        call.session.client.labels.lock().library_version = version;
    } else {
        return Err(call.repeat_next(Error::UnrecognizedOption));
    }
    Ok(Plan::ok())
}

fn info(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(Reply::Verbatim(call.session.client.line(call.node.now_ms()) + "\n")))
}

/// `CLIENT LIST [TYPE normal|pubsub|…] [ID id …]`.
fn list(call: &mut Call<'_>) -> Result<Plan, Error> {
    let arguments = &mut call.arguments;
    let mut ids = None;
    let mut has_type: fn(&Client) -> bool = |_| true;
    if arguments.word("type") {
        has_type = client_type(arguments)?;
        arguments.finish()?;
    } else if arguments.word("id") {
        let mut wanted = Vec::new();
        while let Ok(id) = arguments.take() {
            wanted.push(client_id(&id)?);
        }
        ids = Some(wanted);
    }
    arguments.finish()?;

    let now_ms = call.node.now_ms();
    let mut lines = String::new();
    for client in call.node.clients.all() {
        if has_type(&client) && ids.as_ref().is_none_or(|ids| ids.contains(&client.id)) {
            lines.push_str(&client.line(now_ms));
            lines.push('\n');
        }
    }
    Ok(Plan::Local(Reply::Verbatim(lines)))
}

/// Takes a client type and returns its filter. A node has no replicas and no masters as clients.
fn client_type(arguments: &mut Arguments) -> Result<fn(&Client) -> bool, Error> {
    let name = arguments.text()?;
    match name.to_ascii_lowercase().as_str() {
        "normal" => Ok(|client| !client.is_subscriber()),
        "pubsub" => Ok(Client::is_subscriber),
        "master" | "replica" | "slave" => Ok(|_| false),
        _ => Err(Error::UnknownClientType(name)),
    }
}

/// `CLIENT KILL address` or `CLIENT KILL [ID id] [TYPE type] [ADDR address] [LADDR address] [SKIPME yes|no]`.
/// A killed client still gets the replies to the requests that it has sent.
fn kill(call: &mut Call<'_>) -> Result<Plan, Error> {
    // The old form is a bare address.
    let is_old_form = call.arguments.len() == 1;
    let filter = KillFilter::parse(&mut call.arguments, is_old_form)?;

    let own_id = call.session.client.id;
    let mut killed = 0;
    for client in call.node.clients.all() {
        if !filter.matches(&client, own_id) {
            continue;
        }
        killed += 1;
        if client.id == own_id {
            // The caller's connection closes right after this reply.
            call.session.closing = true;
        } else {
            client.killed.notify_one();
        }
    }

    match (is_old_form, killed) {
        (true, 0) => Err(Error::NoSuchClient),
        (true, _) => Ok(Plan::ok()),
        (false, killed) => Ok(Plan::Local(Reply::Integer(killed))),
    }
}

/// Conditions of `CLIENT KILL`. A client must meet all of them.
struct KillFilter {
    id: Option<u64>,
    has_type: fn(&Client) -> bool,
    address: Option<String>,
    local: Option<String>,
    skip_me: bool,
}

impl KillFilter {
    /// Takes all arguments. As in Redis, the old form can kill the caller, and the new one skips it by
    /// default.
    fn parse(arguments: &mut Arguments, is_old_form: bool) -> Result<Self, Error> {
        let mut filter = Self { id: None, has_type: |_| true, address: None, local: None, skip_me: true };
        if is_old_form {
            filter.address = Some(arguments.text()?);
            filter.skip_me = false;
        }

        while !arguments.is_empty() {
            if arguments.word("id") {
                filter.id = Some(client_id(&arguments.take()?)?);
            } else if arguments.word("type") {
                filter.has_type = client_type(arguments)?;
            } else if arguments.word("addr") {
                filter.address = Some(arguments.text()?);
            } else if arguments.word("laddr") {
                filter.local = Some(arguments.text()?);
            } else if arguments.word("skipme") {
                filter.skip_me = arguments.word("yes");
                if !filter.skip_me && !arguments.word("no") {
                    return Err(Error::Syntax);
                }
            } else {
                return Err(Error::Syntax);
            }
        }
        Ok(filter)
    }

    fn matches(&self, client: &Client, caller_id: u64) -> bool {
        self.id.is_none_or(|id| id == client.id)
            && (self.has_type)(client)
            && self.address.as_ref().is_none_or(|address| *address == client.address.to_string())
            && self.local.as_ref().is_none_or(|local| *local == client.local.to_string())
            && !(self.skip_me && client.id == caller_id)
    }
}

fn client_id(text: &[u8]) -> Result<u64, Error> {
    decode::integer(text)
        .and_then(|id| u64::try_from(id).ok())
        .filter(|id| *id > 0)
        .ok_or(Error::InvalidClientId)
}

/// Accepts `on` and `off` without effect, because nothing is ever evicted here.
fn on_or_off(call: &mut Call<'_>) -> Result<Plan, Error> {
    if call.arguments.word("on") || call.arguments.word("off") { Ok(Plan::ok()) } else { Err(Error::Syntax) }
}

/// `CLIENT REPLY ON|OFF|SKIP`.
fn reply(call: &mut Call<'_>) -> Result<Plan, Error> {
    let voice = &mut call.session.voice;
    if call.arguments.word("on") {
        *voice = ReplyMode::On;
    } else if call.arguments.word("off") {
        *voice = ReplyMode::Off;
    } else if call.arguments.word("skip") {
        // As in Redis, `SKIP` must not turn replies on again after `OFF`.
        if *voice != ReplyMode::Off {
            *voice = ReplyMode::SkipThis;
        }
    } else {
        return Err(Error::Syntax);
    }
    Ok(Plan::ok())
}
