//! Connection commands: `HELLO`, `AUTH`, `SELECT`, `PING`, `ECHO`, `QUIT`, `RESET`.
//!
//! The Sentinel has `HELLO`, `AUTH` and `PING` too. After a wrong password the client gets `WRONGPASS` and
//! stays connected, and the node logs a warning.

use std::sync::atomic::Ordering;

use access::{PasswordCheck, Verdict, Verification};
use domain::access::DEFAULT_USER;
use domain::limits::DATABASES;

use super::{Call, client};
use crate::codec::{Protocol, decode};
use crate::metrics::Count;
use crate::options::Purpose;
use crate::passwords::Mark;
use crate::plan::Plan;
use crate::{Error, Reply};

/// Redis version that this server reports, by which clients choose their features. It is new enough for every
/// client that checks it, and older than the first version with commands that are missing here.
pub(super) const VERSION: &str = "7.2.4";

/// `HELLO [version [AUTH user password] [SETNAME name]]`. Sets the version and the name only if all options
/// are valid. A successful `AUTH` stays in effect even if a later option is invalid.
pub(crate) fn hello(call: &mut Call<'_>) -> Result<Plan, Error> {
    // As in Redis, options need a version before them.
    let protocol = match call.arguments.peek() {
        None => None,
        Some(version) => Some(match decode::integer(version) {
            Some(2) => Protocol::Resp2,
            Some(3) => Protocol::Resp3,
            Some(_) => return Err(Error::UnsupportedProtocol),
            None => return Err(Error::ProtocolNotAnInteger),
        }),
    };
    if protocol.is_some() {
        call.arguments.take()?;
    }

    let mut name = None;
    while !call.arguments.is_empty() {
        if call.arguments.len() >= 3 && call.arguments.word("auth") {
            let user = call.arguments.take()?;
            let password = call.arguments.take()?;
            if let Some(verification) = authenticate(call, Some(&user), &password)? {
                return Ok(Plan::Login(verification));
            }
        } else if call.arguments.len() >= 2 && call.arguments.word("setname") {
            name = Some(client::name(&call.arguments.take()?).ok_or(Error::ClientName)?);
        } else {
            return Err(call.repeat_next(Error::HelloOption));
        }
    }

    // This comes after the options, because `AUTH` among them can log the client in.
    if !call.session.is_logged_in(call.node) {
        return Err(Error::HelloAuthenticationRequired);
    }

    if let Some(name) = name {
        call.session.client.labels.lock().name = name;
    }
    call.session.protocol = protocol.unwrap_or(call.session.protocol);
    Ok(Plan::Local(greeting(call)))
}

/// Returns the reply to `HELLO`. As in Redis, that of a Sentinel has no role.
fn greeting(call: &Call<'_>) -> Reply {
    let id = call.session.client.id;
    let purpose = &call.node.options.purpose;
    let mut greeting = vec![
        (Reply::text("server"), Reply::text("redis")),
        (Reply::text("version"), Reply::text(VERSION)),
        (Reply::text("proto"), Reply::Integer(call.session.protocol.number())),
        (Reply::text("id"), Reply::count(id)),
        (Reply::text("mode"), Reply::text(purpose.mode())),
    ];
    if *purpose == Purpose::Keys {
        greeting.push((Reply::text("role"), Reply::text("master")));
    }
    greeting.push((Reply::text("modules"), Reply::Array(vec![])));
    Reply::Map(greeting)
}

/// `AUTH [user] password`.
pub(crate) fn auth(call: &mut Call<'_>) -> Result<Plan, Error> {
    let first = call.arguments.take()?;
    let second = call.arguments.take().ok();
    call.arguments.finish()?;
    let verification = match second {
        Some(password) => authenticate(call, Some(&first), &password)?,
        None => authenticate(call, None, &first)?,
    };
    Ok(verification.map_or_else(Plan::ok, Plan::Login))
}

/// Logs the client in. Returns a verification if the password must be hashed first; the request is then
/// planned again. `Ok(None)` means that the client is logged in.
fn authenticate(
    call: &mut Call<'_>,
    user: Option<&[u8]>,
    password: &[u8],
) -> Result<Option<Verification>, Error> {
    let node = call.node;
    let gate = node.options.logins.as_ref().unwrap_or(&node.options.gate);
    let of_node = &node.options.passwords;
    let is_default = user.is_none_or(|user| user == DEFAULT_USER.as_bytes());
    let name = user.map_or(DEFAULT_USER.into(), String::from_utf8_lossy);

    // A client may read the same file as the node, and keep its byte order mark.
    let unmarked = text::file::without_mark(password);
    // The password in the config file comes first, so that a node can always be reached with it.
    if is_default && let Some(mark) = of_node.accept(unmarked) {
        call.session.log_in_by_node_password(mark);
        return Ok(None);
    }

    // If neither the cluster nor the node has a password for this user, the replies are those of a Redis
    // without `requirepass`: `AUTH password` is an error, and `AUTH default password` always succeeds.
    let Some(login) = gate.password_login(&name) else {
        return match of_node.are_required() {
            false if user.is_none() => Err(Error::NoPasswordConfigured),
            false if is_default => {
                // `None` is the default user, who has no rights of its own.
                call.session.log_in(None);
                Ok(None)
            }
            _ => Err(wrong_password(call)),
        };
    };

    // The session has a verdict when the request is planned for the second time.
    let address = Some(call.session.client.address.ip());
    let verdict = match call.session.verdict.take() {
        Some(verdict) => verdict,
        None => match gate.check_password(&login, password, address) {
            PasswordCheck::Known(verdict) => verdict,
            PasswordCheck::Unknown(verification) => return Ok(Some(verification)),
            PasswordCheck::Paused(left_ms) => {
                node.metrics.authentication_failures.add(1);
                // Rounded up to seconds, so that a retry after that time is not too early.
                return Err(Error::LoginPaused((left_ms + 999) / 1000));
            }
            PasswordCheck::Busy => return Err(Error::TooManyLogins),
        },
    };

    gate.note_login(&login.user, address, verdict);
    match verdict {
        Verdict::Right => {
            call.session.log_in(Some(login));
            call.session.announced_password =
                str::from_utf8(unmarked).ok().filter(|_| is_default).map(Mark::of);
            Ok(None)
        }
        Verdict::Wrong => Err(wrong_password(call)),
    }
}

fn wrong_password(call: &Call<'_>) -> Error {
    // The password may have changed while this node was down.
    if call.node.is_catching_up.load(Ordering::Relaxed) {
        return Error::NoLeader;
    }

    call.node.metrics.authentication_failures.add(1);
    tracing::warn!(client = %call.session.client.address, "authentication failed: wrong user or password");
    Error::WrongPassword
}

pub(super) fn select(call: &mut Call<'_>) -> Result<Plan, Error> {
    call.session.database = database(call)?;
    Ok(Plan::ok())
}

/// Takes the number of a database.
pub(super) fn database(call: &mut Call<'_>) -> Result<u8, Error> {
    let database = call.arguments.integer()?;
    u8::try_from(database).ok().filter(|database| *database < DATABASES).ok_or(Error::DatabaseRange)
}

pub(crate) fn ping(call: &mut Call<'_>) -> Result<Plan, Error> {
    if call.session.is_listening() && call.arguments.len() <= 1 {
        // As in Redis, a RESP2 subscriber gets an array like a message, with `pong` as its type.
        let message = call.arguments.take().unwrap_or_default();
        return Ok(Plan::Local(Reply::Array(vec![Reply::text("pong"), Reply::bulk(&message)])));
    }

    // Load balancers probe with it. Redis answers it with `LOADING` too, while it serves no key.
    if call.node.refuses_keys() || call.node.is_proof_overdue() {
        // HAProxy counts a check as failed only at its timeout, or when the connection ends.
        call.session.has_failed_probe = call.node.has_had_quorum();
        return Err(Error::NoLeader);
    }

    let reply = match call.arguments.len() {
        0 => Reply::Simple("PONG".into()),
        1 => Reply::bulk(&call.arguments.take()?),
        _ => return Err(Error::Arity(call.name.to_owned())),
    };
    Ok(if call.node.needs_proof() { Plan::read(move |_| reply.clone()) } else { Plan::Local(reply) })
}

pub(super) fn echo(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(Reply::bulk(&call.arguments.take()?)))
}

pub(super) fn quit(call: &mut Call<'_>) -> Result<Plan, Error> {
    call.session.closing = true;
    Ok(Plan::ok())
}

pub(super) fn reset(call: &mut Call<'_>) -> Result<Plan, Error> {
    let has_subscriptions = call.session.has_subscriptions();
    call.session.reset(call.node);
    let reply = Reply::Simple("RESET".into());
    if !has_subscriptions {
        return Ok(Plan::Local(reply));
    }

    // The subscriptions end in the order of the requests, after those that the pipeline has begun before.
    let client = call.session.client.clone();
    // `begins` is false because no subscription starts, so no quorum round is needed.
    Ok(Plan::Subscription {
        begins: false,
        client: client.clone(),
        ask: Box::new(move |registry| {
            registry.leave(client.id);
            reply
        }),
    })
}

/// Returns a client's name for itself, or `None` if it is too long or would break the lines of `CLIENT LIST`.
pub(super) fn label(text: &[u8]) -> Option<String> {
    let fits =
        text.len() <= crate::limits::CLIENT_TEXT_BYTES_MAX && text.iter().all(|b| (b'!'..=b'~').contains(b));
    fits.then(|| String::from_utf8_lossy(text).into_owned())
}
