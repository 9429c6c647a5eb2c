//! Batches of requests of one connection, so that a pipeline needs few calls to the Raft group.
//!
//! Consecutive writes are proposed together: they keep their order and share a log entry. Consecutive reads
//! share a quorum round. Requests with an immediate reply join any batch. Example: `SET`, `PING`, `INCR`,
//! `GET`, `GET` makes two batches: one log entry for `SET` and `INCR`, one quorum round for both `GET`s. A
//! connection executes one batch at a time. If the group fails, each request that needs it gets a reply of
//! its own, mostly an error such as `LOADING`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use access::Verdict;
use bytes::BytesMut;
use client_memory::limits::SMALL_BYTES_MAX;
use client_memory::{Held, Priority, Share};
use domain::Action;

use crate::clients::Client;
use crate::codec::encode::encode;
use crate::group::{Group, StateReader};
use crate::limits::{RUN_ANSWER_BYTES_MAX, RUN_BYTES_MAX, RUN_REQUESTS_MAX, UNREAD_BYTES_SOFT};
use crate::node::Node;
use crate::plan::{OnAnswers, Plan, Walk};
use crate::redlock::Attempts;
use crate::session::Planned;
use crate::{Error, Failure, Protocol, Reply};

/// Reads of the state after which the task yields to others.
const READS_PER_YIELD: usize = 16;

#[derive(Default)]
pub(crate) struct RequestBatch {
    kind: Option<BatchKind>,
    requests: VecDeque<Planned>,
    /// Length of all arguments.
    bytes: usize,
    /// Upper bound of the values in the answers to the writes.
    answer_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchKind {
    Write,
    Read,
    /// Also a script, `SCRIPT LOAD`, a read-modify-write such as `APPEND`, and `PUBSUB NUMSUB`.
    Transaction,
    Subscription,
    /// A blocking pop or a login, which is alone in its batch.
    Waiting,
}

/// Returns the kind of batch that executes a plan, or `None` if any batch can.
fn kind(plan: &Plan) -> Option<BatchKind> {
    match plan {
        Plan::Local(_) => None,
        Plan::Write { .. } => Some(BatchKind::Write),
        Plan::Read(_) | Plan::Walk(_) => Some(BatchKind::Read),
        Plan::Edit(_) | Plan::Script(_) | Plan::Loading(_) | Plan::Transaction(_) | Plan::Counting(_) => {
            Some(BatchKind::Transaction)
        }
        Plan::BlockingPop(_) | Plan::Login(_) => Some(BatchKind::Waiting),
        Plan::Subscription { .. } => Some(BatchKind::Subscription),
    }
}

/// Result of a batch.
pub(crate) struct Executed {
    pub(crate) output: BytesMut,
    /// Requests that were not executed because the client has too many unread replies. They go into the next
    /// batch.
    pub(crate) rest: VecDeque<Planned>,
    /// End of the last executed request in the client's byte stream.
    pub(crate) end: u64,
    /// Protocol version of the last reply.
    pub(crate) protocol: Protocol,
    /// The connection closes after the last reply.
    pub(crate) last: bool,
    /// Result of a login whose request must be planned again.
    pub(crate) verdict: Option<Verdict>,
    /// Monotonic time at which the execution began.
    began: Duration,
    client: Arc<Client>,
    /// The memory of `output`, until the connection counts it.
    pub(crate) held: Held,
}

impl RequestBatch {
    /// Adds a request, or returns it if it belongs to the next batch.
    pub(crate) fn push(&mut self, planned: Planned) -> Result<(), Planned> {
        let kind = kind(&planned.plan);
        // A request with an immediate reply has no kind, and joins any batch.
        let is_other_kind = kind.is_some() && self.kind.is_some() && kind != self.kind;

        // The first request is accepted at any size, or it would never be executed.
        let answer_bytes = match &planned.plan {
            Plan::Write { actions, .. } => actions.iter().map(Action::answer_bytes_max).sum(),
            _ => 0,
        };
        let is_large = self.bytes + planned.bytes > RUN_BYTES_MAX
            || self.answer_bytes + answer_bytes > RUN_ANSWER_BYTES_MAX;
        let is_full = self.requests.len() >= RUN_REQUESTS_MAX || (!self.requests.is_empty() && is_large);

        // A blocking pop can wait for long, and the requests before it must be answered first.
        let needs_own_batch = [kind, self.kind].contains(&Some(BatchKind::Waiting)) && !self.is_empty();
        if is_other_kind || is_full || needs_own_batch {
            return Err(planned);
        }

        self.kind = self.kind.or(kind);
        self.bytes += planned.bytes;
        self.answer_bytes += answer_bytes;
        self.requests.push_back(planned);
        Ok(())
    }

    /// Whether the requests after the batch must be planned after its execution, because a login changes what
    /// they may do.
    pub(crate) fn is_login(&self) -> bool {
        self.requests.back().is_some_and(|planned| matches!(planned.plan, Plan::Login(_)))
    }

    /// Whether the batch can wait for long, so that earlier replies must be sent before it.
    pub(crate) fn may_wait(&self) -> bool {
        self.kind == Some(BatchKind::Waiting)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Returns the memory of the requests.
    pub(crate) fn held_bytes(&self) -> usize {
        self.bytes + self.requests.len() * size_of::<Planned>()
    }

    /// Executes the requests in their order, and encodes their replies.
    pub(crate) async fn execute<G: Group>(self, group: G, node: Arc<Node>, client: Arc<Client>) -> Executed {
        let mut executed = Executed {
            output: BytesMut::new(),
            rest: VecDeque::new(),
            end: 0,
            last: false,
            protocol: Protocol::default(),
            verdict: None,
            began: (node.monotonic)(),
            held: client.memory.hold(0),
            client,
        };
        match self.kind {
            Some(BatchKind::Write) => write(self.requests, &group, &node, &mut executed).await,
            Some(BatchKind::Transaction | BatchKind::Waiting) => {
                transact(self.requests, &group, &node, &mut executed).await
            }
            // A renewal is a write or a script, so only these can wait for others.
            Some(BatchKind::Subscription) => {
                Priority::Ordinary.schedule(subscribe(self.requests, &group, &node, &mut executed)).await
            }
            Some(BatchKind::Read) => {
                Priority::Ordinary.schedule(read(self.requests, &group, &node, &mut executed)).await
            }
            None => read(self.requests, &group, &node, &mut executed).await,
        }
        executed
    }
}

impl Executed {
    /// Counts a reply in the metrics, and appends it to the output.
    fn add_reply(&mut self, node: &Node, context: &ReplyContext, reply: &Reply) {
        node.count(self.client.address, context.command, reply);
        node.metrics.time(context.command, reply, self.began, (node.monotonic)());

        // As in Redis, `CLIENT REPLY` does not suppress the acknowledgements of subscriptions.
        if !context.silent || matches!(reply, Reply::Several(_)) {
            self.append(reply, context.protocol);
        }

        self.end = context.end;
        self.protocol = context.protocol;
        self.last = context.last;
    }

    /// A reply shares its values with the state, and only its encoding copies them. So it is counted first.
    fn append(&mut self, reply: &Reply, protocol: Protocol) {
        let bytes = reply.bytes();
        self.held.resize(self.output.len() + bytes);

        if !self.client.memory.is_evicted() {
            self.output.reserve(bytes);
            encode(reply, protocol, &mut self.output);
        }
    }

    /// Returns the reply to a read, or an error if it is large and the node has no memory for it.
    fn if_there_is_room(&self, reply: Reply) -> Reply {
        let bytes = reply.bytes();
        if bytes > SMALL_BYTES_MAX
            && let Err(full) = self.held.grow_to(self.output.len() + bytes, Priority::Ordinary)
        {
            return Error::from(full).into();
        }
        reply
    }
}

/// A request without its plan: what encoding its reply needs.
struct ReplyContext {
    command: Option<usize>,
    protocol: Protocol,
    silent: bool,
    last: bool,
    end: u64,
}

impl Planned {
    fn split(self) -> (ReplyContext, Plan) {
        let Self { plan, command, protocol, silent, last, end, bytes: _ } = self;
        (ReplyContext { command, protocol, silent, last, end }, plan)
    }
}

/// Reply to a request in a batch of writes, before the proposal.
enum PendingReply {
    Ready(Reply),
    /// Made from the next `count` results of the proposal.
    Results {
        count: usize,
        reply: OnAnswers,
    },
}

/// Proposes the actions of all requests together, and gives each request its share of the results.
async fn write<G: Group>(requests: VecDeque<Planned>, group: &G, node: &Arc<Node>, executed: &mut Executed) {
    let mut actions = Vec::new();
    let mut pending_replies = Vec::with_capacity(requests.len());
    for planned in requests {
        let (context, plan) = planned.split();
        let pending = match plan {
            Plan::Write { actions: own_actions, reply } => {
                let count = own_actions.len();
                actions.extend(own_actions);
                PendingReply::Results { count, reply }
            }
            Plan::Local(reply) => PendingReply::Ready(reply),
            _ => unreachable!("a batch of writes holds nothing else"),
        };
        pending_replies.push((context, pending));
    }

    // Refused locks can reveal a Redlock client, which takes the three nodes for three servers.
    let attempts = Attempts::among(&actions);
    let results = group.propose(actions).await;
    attempts.look(&results, group, node);

    let mut results = results.into_iter();
    for (context, pending) in pending_replies {
        let reply = match pending {
            PendingReply::Ready(reply) => reply,
            PendingReply::Results { count, reply } => reply(results.by_ref().take(count).collect()),
        };
        executed.add_reply(node, &context, &reply);
    }
}

/// Answers the requests after one quorum round. Stops when the replies reach [`UNREAD_BYTES_SOFT`], and
/// leaves the other requests in `executed.rest`.
async fn read<G: Group>(mut requests: VecDeque<Planned>, group: &G, node: &Node, executed: &mut Executed) {
    // Immediate replies need no quorum round, and never look at the placeholder failure.
    let has_reads = requests.iter().any(|planned| kind(&planned.plan) == Some(BatchKind::Read));
    let reading = if has_reads { group.read().await } else { Err(Failure::NoQuorum) };

    let mut reads = 0;
    while let Some(planned) = requests.pop_front() {
        let (context, plan) = planned.split();
        let reply = match plan {
            Plan::Local(reply) => reply,
            Plan::Read(on_view) => {
                reads += 1;
                if reads % READS_PER_YIELD == 0 {
                    tokio::task::yield_now().await;
                }
                executed.if_there_is_room(match &reading {
                    Ok(reading) => reading.look(|view| on_view(Ok(view))),
                    Err(failure) => on_view(Err(*failure)),
                })
            }
            Plan::Walk(walk) => match &reading {
                Ok(reading) => {
                    let listing = execute_walk(walk, reading, &executed.client.memory).await;
                    executed.if_there_is_room(listing)
                }
                Err(failure) => Error::from(*failure).into(),
            },
            _ => unreachable!("a batch of reads holds nothing else"),
        };

        executed.add_reply(node, &context, &reply);
        if executed.output.len() >= UNREAD_BYTES_SOFT {
            break;
        }
    }
    executed.rest = requests;
}

/// Executes the requests one after the other: each depends on the result of the one before. Stops at a login,
/// and when the replies reach [`UNREAD_BYTES_SOFT`].
async fn transact<G: Group>(
    mut requests: VecDeque<Planned>,
    group: &G,
    node: &Arc<Node>,
    executed: &mut Executed,
) {
    while let Some(planned) = requests.pop_front() {
        let (context, plan) = planned.split();
        let reply = match plan {
            Plan::Local(reply) => reply,
            Plan::BlockingPop(pop) => pop.execute(group, node).await,
            Plan::Edit(edit) => edit.execute(group, node).await,
            Plan::Script(evaluation) => evaluation.execute(group, node).await,
            Plan::Loading(loading) => loading.execute(group).await,
            Plan::Counting(counting) => counting.execute(group, node).await,
            Plan::Transaction(transaction) => transaction.execute(group, node).await,
            // There is no reply yet: the connection plans the request again, with this result.
            Plan::Login(verification) => {
                executed.verdict = Some(verification.finish().await);
                executed.end = context.end;
                executed.protocol = context.protocol;
                return;
            }
            _ => unreachable!("a batch of transactions holds nothing else"),
        };

        executed.add_reply(node, &context, &reply);
        if executed.output.len() >= UNREAD_BYTES_SOFT {
            break;
        }
    }
    executed.rest = requests;
}

/// Changes subscriptions after a quorum round, so that on a node that lags a new subscription does not get
/// messages published long ago. Without a quorum nothing is published, so it can begin.
///
/// No other task runs between the changes and their acknowledgements: earlier messages are written before
/// them, and later ones after them. On a node that is out of service, a new subscription gets an error and
/// closes the connection.
async fn subscribe<G: Group>(requests: VecDeque<Planned>, group: &G, node: &Node, executed: &mut Executed) {
    let begins = |planned: &Planned| matches!(planned.plan, Plan::Subscription { begins: true, .. });
    let round_failure = if requests.iter().any(begins) { group.read().await.err() } else { None };

    let mut registry = node.hub.lock();
    for planned in requests {
        let (context, plan) = planned.split();
        let reply = match plan {
            Plan::Local(reply) => reply,
            // The state of this node differs from the others', so its messages would be wrong.
            Plan::Subscription { begins: true, .. } if round_failure == Some(Failure::OutOfService) => {
                executed.add_reply(node, &context, &Error::OutOfService.into());
                executed.last = true;
                return;
            }
            Plan::Subscription { client, ask, .. } => {
                client.mailbox.empty_into(&mut executed.output, context.protocol);
                ask(&mut registry)
            }
            _ => unreachable!("a batch of subscriptions holds nothing else"),
        };
        executed.add_reply(node, &context, &reply);
    }
}

/// Executes a walk: a listing such as `KEYS`, in steps between which other tasks run. Each step reads a state
/// that is at least as new as the quorum round.
async fn execute_walk(mut walk: Walk, reading: &impl StateReader, memory: &Share) -> Reply {
    let held = memory.hold(0);
    loop {
        let step = reading.look(|view| walk.ahead(view));
        // `Err` is no failure: it carries the reply of the finished walk.
        walk = match walk.go(step) {
            Ok(walk) => walk,
            Err(reply) => return reply,
        };

        if let Err(full) = held.grow_to(walk.bytes(), Priority::Ordinary) {
            return Error::from(full).into();
        }
        tokio::task::yield_now().await;
    }
}
