//! State of one connection between its requests: protocol version, database, authentication, `MULTI` queue.
//!
//! [`Session::plan`] turns a request into a [`Plan`] without waiting. The connection calls it in the order of
//! the requests. A request that is refused leaves the connection open. `QUIT`, `CLIENT KILL`, an HTTP request
//! and a protocol error close it, and so does `SUBSCRIBE` on a node that is out of service.

use std::sync::Arc;

use access::{Login, Verdict};
use bytes::Bytes;
use domain::Key;

use crate::clients::{Client, Labels};
use crate::codec::Protocol;
use crate::codec::decode::Allowance;
use crate::command::{Call, Spec};
use crate::error::echo;
use crate::metrics::Count;
use crate::node::Node;
use crate::passwords::Mark;
use crate::plan::Plan;
use crate::pubsub::subscriptions::Subscriptions;
use crate::refused_writes::{self, RefusedWrite};
use crate::request::Arguments;
use crate::transaction::{Queue, QueuedRequest, Watched};
use crate::{Error, Reply, limits};

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) client: Arc<Client>,
    pub(crate) protocol: Protocol,
    pub(crate) database: u8,
    pub(crate) authenticated: bool,
    /// `None` for the default user.
    pub(crate) login: Option<Login>,
    /// The stored password of the default user, if the client has logged in with that. A rotation announces
    /// its new password so.
    pub(crate) announced_password: Option<Mark>,
    /// Login by the certificate of the connection. `RESET` returns to it.
    pub(crate) certificate: Option<Login>,
    /// Result of verifying the password in the request that is planned next.
    pub(crate) verdict: Option<Verdict>,
    /// Request with a password that is being verified. It is planned again when the result is known.
    pub(crate) unverified: Option<Vec<Bytes>>,
    pub(crate) voice: ReplyMode,
    /// The connection closes after the reply to the current request.
    pub(crate) closing: bool,
    /// The last request was a `PING` that has failed. The connection closes unless another follows.
    pub(crate) has_failed_probe: bool,
    /// Requests queued since `MULTI`.
    pub(crate) queue: Option<Queue>,
    pub(crate) watched: Watched,
    subscriptions: Arc<Subscriptions>,
}

/// Reply mode of a connection, set by `CLIENT REPLY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyMode {
    On,
    Off,
    /// No reply to the current request, which is `CLIENT REPLY SKIP` itself; then [`Self::SkipNext`].
    SkipThis,
    /// No reply to the next request.
    SkipNext,
}

impl ReplyMode {
    /// Returns the mode for the next request.
    fn after_request(self) -> Self {
        match self {
            Self::On | Self::SkipNext => Self::On,
            Self::Off => Self::Off,
            Self::SkipThis => Self::SkipNext,
        }
    }
}

/// A planned request, with everything that encoding its reply needs.
pub(crate) struct Planned {
    pub(crate) plan: Plan,
    /// Index of the command in the table; `None` if it is unknown or was only queued.
    pub(crate) command: Option<usize>,
    /// Protocol version when the request was read: a later `HELLO` in the pipeline does not change it.
    pub(crate) protocol: Protocol,
    /// The reply is not sent.
    pub(crate) silent: bool,
    /// The connection closes after this reply.
    pub(crate) last: bool,
    /// Length of all arguments and of an immediate reply, for the limit on a batch.
    pub(crate) bytes: usize,
    /// End of the request in the client's byte stream, set by the connection from the decoder.
    pub(crate) end: u64,
}

impl Planned {
    /// Returns the last reply to a client that does not speak the protocol. Without an error the connection
    /// closes silently.
    pub(crate) fn goodbye(error: Option<Error>, protocol: Protocol) -> Self {
        let silent = error.is_none();
        let reply = error.map_or(Reply::Null, Reply::Error);
        Self { plan: Plan::Local(reply), command: None, protocol, silent, last: true, bytes: 0, end: 0 }
    }
}

impl Session {
    pub(crate) fn new(client: Arc<Client>, node: &Node) -> Self {
        Self {
            client,
            protocol: Protocol::default(),
            database: 0,
            authenticated: !node.options.passwords.are_required(),
            login: None,
            announced_password: None,
            certificate: None,
            verdict: None,
            unverified: None,
            voice: ReplyMode::On,
            closing: false,
            has_failed_probe: false,
            queue: None,
            watched: Watched::default(),
            subscriptions: Arc::default(),
        }
    }

    /// Resets the session to that of a new connection (`RESET`).
    pub(crate) fn reset(&mut self, node: &Node) {
        *self.client.labels.lock() = Labels::default();
        *self.client.login.lock() = None;
        *self.client.password.lock() = None;
        let certificate = self.certificate.take();
        *self = Self::new(self.client.clone(), node);
        if let Some(login) = certificate {
            self.log_in_by_certificate(login);
        }
        self.tell_subscriptions();
    }

    /// Returns the limits for decoding the next request.
    pub(crate) fn allowance(&self, node: &Node) -> Allowance {
        Allowance::new(self.is_logged_in(node))
    }

    /// Plans one request. Its changes to the session apply to the requests after it.
    pub(crate) fn plan(&mut self, node: &Node, request: Vec<Bytes>) -> Planned {
        self.has_failed_probe = false;

        let bytes: usize = request.iter().map(Bytes::len).sum();
        // The index of the command in the table, or `None` if it is unknown.
        let place = request.first().and_then(|name| node.commands.find(name));

        // A request with a password is planned a second time, after its verification. Only commands that are
        // allowed before a login have one, so no other request is copied.
        let may_log_in = place.is_some_and(|place| node.commands.0[place].open_to_strangers);
        let request_copy = may_log_in.then(|| request.clone());

        let mut arguments = Arguments::new(request);
        let name = arguments.take().unwrap_or_default();
        if is_http(&name) {
            // A browser can be tricked into sending commands in the body of a request. Redis has the same
            // guard.
            tracing::warn!(client = %self.client.address, "HTTP request on the Redis port: client disconnected");
            self.closing = true;
            return Planned::goodbye(None, self.protocol);
        }

        let is_queued =
            self.queue.is_some() && place.is_some_and(|place| !node.commands.0[place].is_never_queued);
        let plan = match place {
            Some(place) => {
                self.client.note(node.now_ms(), place, self.database, self.protocol);
                self.call(node, place, arguments).unwrap_or_else(|error| Plan::Local(error.into()))
            }
            None => {
                // As in Redis, an unknown command makes an open transaction fail.
                self.break_queue();
                node.metrics.unknown_commands.add(1);
                self.record(node, RefusedWrite::of_unknown(&name));
                Plan::Local(unknown_command(&name, arguments).into())
            }
        };

        // A verified password must never log in another request.
        self.verdict = None;
        if let Plan::Login(_) = plan {
            // The request is answered and counted when it is planned the second time.
            self.unverified = request_copy;
            return Planned {
                plan,
                command: None,
                protocol: self.protocol,
                silent: true,
                last: false,
                bytes,
                end: 0,
            };
        }

        // The metrics count a queued request when it is executed.
        self.end_request(plan, place.filter(|_| !is_queued), bytes)
    }

    /// Plans the refusal of a request that was not read. Like any error, it makes an open transaction fail.
    pub(crate) fn refuse(&mut self, error: Error) -> Planned {
        self.break_queue();
        self.end_request(Plan::Local(error.into()), None, 0)
    }

    fn end_request(&mut self, plan: Plan, command: Option<usize>, argument_bytes: usize) -> Planned {
        let silent = self.voice != ReplyMode::On;
        self.voice = self.voice.after_request();

        let reply_bytes = if let Plan::Local(reply) = &plan { reply.bytes() } else { 0 };
        let bytes = argument_bytes + reply_bytes;
        Planned { plan, command, protocol: self.protocol, silent, last: self.closing, bytes, end: 0 }
    }

    /// Returns the memory of the open transaction and of the subscriptions.
    pub(crate) fn held_bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, Queue::bytes) + self.watched.lock().bytes() + self.subscriptions.bytes()
    }

    /// Checks a request, then queues it if a transaction is open, or else calls its handler. `place` is the
    /// index of its command in the table.
    fn call(&mut self, node: &Node, place: usize, mut arguments: Arguments) -> Result<Plan, Error> {
        let spec = &node.commands.0[place];
        // The checks have Redis's order: arity, login, permissions, subscriber mode. The arity counts the
        // name too.
        if !spec.arity.fits(arguments.len() + 1) {
            self.break_queue();
            return Err(Error::Arity(spec.name.to_owned()));
        }
        if !self.authenticated && !spec.open_to_strangers {
            return Err(Error::AuthenticationRequired);
        }
        self.follow_announced_password(node);
        if let Err(refused) = self.permit(node, spec, arguments.as_slice()) {
            self.break_queue();
            return Err(refused);
        }
        // A RESP2 subscriber may send only a few commands. The error names the subcommand too.
        if self.is_listening() && !spec.is_for_listeners {
            let subcommand = spec.subcommand(&arguments)?.map(|subcommand| format!("|{}", subcommand.name));
            return Err(Error::OnlyForListeners(spec.name.to_owned() + &subcommand.unwrap_or_default()));
        }

        if let Some(queue) = &mut self.queue
            && !spec.is_never_queued
        {
            // A change of the session could not be undone if `EXEC` then does nothing.
            if spec.changes_session {
                self.break_queue();
                return Err(Error::NotInMulti(spec.name));
            }

            // As in Redis, an invalid subcommand is reported now, and makes `EXEC` fail.
            if let Err(error) = spec.subcommand(&arguments) {
                queue.broken = true;
                return Err(error);
            }
            return queue.push(place, arguments).inspect_err(|error| {
                self.record(node, Some(RefusedWrite::Limit { command: "exec", error: error.clone() }));
            });
        }
        self.handle(node, spec, arguments)
    }

    fn handle(&mut self, node: &Node, spec: &Spec, arguments: Arguments) -> Result<Plan, Error> {
        (spec.handler)(&mut Call { name: spec.name, arguments, session: self, node })
    }
}

// Refused writes.
impl Session {
    /// Records a request that was too large to be read. `name` is its command, if that has arrived.
    pub(crate) fn record_oversized(&self, node: &Node, name: Option<&[u8]>, error: Error) {
        let place = name.and_then(|name| node.commands.find(name));
        let command = place.map_or(refused_writes::OTHER, |place| node.commands.0[place].name);
        self.record(node, Some(RefusedWrite::Limit { command, error }));
    }

    /// Records a refused write, unless the client has not logged in: a port scanner loses no data.
    fn record(&self, node: &Node, refused: Option<RefusedWrite>) {
        if let Some(refused) = refused.filter(|_| self.is_logged_in(node)) {
            refused.record(node, self.client.address);
        }
    }
}

// Subscriptions.
impl Session {
    /// Whether the connection has subscriptions and speaks RESP2. There a message looks like a reply, so few
    /// commands are allowed.
    pub(crate) fn is_listening(&self) -> bool {
        self.protocol == Protocol::Resp2 && self.has_subscriptions()
    }

    pub(crate) fn has_subscriptions(&self) -> bool {
        !self.subscriptions.is_empty()
    }

    pub(crate) fn subscriptions_mut(&mut self) -> &mut Subscriptions {
        Arc::make_mut(&mut self.subscriptions)
    }

    /// Updates the subscription counts in `CLIENT LIST`.
    pub(crate) fn tell_subscriptions(&self) {
        self.client.note_subscriptions(&self.subscriptions);
    }
}

// Transactions.
impl Session {
    /// Returns the watched keys and clears them.
    pub(crate) fn unwatch(&mut self) -> Watched {
        std::mem::take(&mut self.watched)
    }

    /// Marks the queue as broken, so that `EXEC` does nothing: a request could not be queued.
    fn break_queue(&mut self) {
        if let Some(queue) = &mut self.queue {
            queue.broken = true;
        }
    }

    /// Plans a request of a transaction or a script.
    pub(crate) fn part(&mut self, node: &Node, place: usize, arguments: Vec<Bytes>) -> QueuedRequest {
        let spec = &node.commands.0[place];
        let database = self.database;
        let keys = spec.keys.among(&arguments).map(|name| Key::new(database, &name[..])).collect();

        // Permissions may have changed since the request was queued, and a script can call any command.
        let permitted = self.permit(node, spec, &arguments);
        let plan = match permitted.and_then(|()| self.handle(node, spec, Arguments::new(arguments))) {
            // `SCRIPT LOAD` and `SCRIPT FLUSH` become writes of the transaction.
            Ok(Plan::Loading(loading)) => loading.into_write(),
            Ok(plan) => plan,
            Err(error) => Plan::Local(error.into()),
        };
        QueuedRequest { command: place, database, keys, plan }
    }
}

fn is_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}

/// Returns the error for an unknown command. It repeats as many arguments as Redis does: clients compare this
/// text.
fn unknown_command(name: &[u8], arguments: Arguments) -> Error {
    let mut echoed = String::new();
    for argument in arguments {
        let room = limits::UNKNOWN_COMMAND_ECHO_BYTES.saturating_sub(echoed.len());
        if room == 0 {
            break;
        }
        let argument = &argument[..argument.len().min(room)];
        echoed.push_str(&format!("'{}' ", String::from_utf8_lossy(argument)));
    }
    Error::UnknownCommand { name: echo(name), arguments: echoed }
}
