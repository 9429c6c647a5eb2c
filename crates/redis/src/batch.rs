//! Batches of requests of one connection, so that a pipeline needs few calls to the Raft group.
//!
//! Consecutive writes are proposed together: they keep their order and share a log entry. Consecutive reads share a quorum round.
//! Requests with an immediate reply join any batch. Example: `SET`, `PING`, `INCR`, `GET`, `GET` makes two batches: one log entry
//! for `SET` and `INCR`, one quorum round for both `GET`s. A connection executes one batch at a time. If the group fails, each
//! request that needs it gets a reply of its own, mostly an error such as `LOADING`.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use access::Verdict;
use bytes::BytesMut;
use domain::{Action, Answer};

use crate::codec::encode::encode;
use crate::group::{Group, StateReader};
use crate::limits::{RUN_ANSWER_BYTES_MAX, RUN_BYTES_MAX, RUN_REQUESTS_MAX, UNREAD_BYTES_SOFT};
use crate::node::Node;
use crate::plan::{OnAnswers, Plan, Walk};
use crate::redlock::Attempts;
use crate::session::Planned;
use crate::{Error, Failure, Protocol, Reply};

/// Reads of the state after which the task yields to others.
const LOOKS_PER_TURN: usize = 16;

#[derive(Default)]
pub(crate) struct RequestBatch {
    kind: Option<BatchKind>,
    requests: VecDeque<Planned>,
    bytes: usize,
    answer_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchKind {
    Write,
    Read,
    /// Also a script, `SCRIPT LOAD`, an edit, and a count on all nodes.
    Transaction,
    Subscription,
    /// A blocking pop or a login, which is alone in its batch.
    Waiting,
}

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
    /// Requests that were not executed because the client has too many unread replies. They go into the next batch.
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
    client: SocketAddr,
}

impl RequestBatch {
    /// Adds a request, or returns it if it belongs to the next batch.
    pub(crate) fn push(&mut self, planned: Planned) -> Result<(), Planned> {
        let kind = kind(&planned.plan);
        let other = kind.is_some() && self.kind.is_some() && kind != self.kind;
        let answer_bytes = match &planned.plan {
            Plan::Write { actions, .. } => actions.iter().map(Action::answer_bytes_max).sum(),
            _ => 0,
        };
        let is_large = self.bytes + planned.bytes > RUN_BYTES_MAX
            || self.answer_bytes + answer_bytes > RUN_ANSWER_BYTES_MAX;
        let full = self.requests.len() >= RUN_REQUESTS_MAX || (!self.requests.is_empty() && is_large);
        // A blocking pop can wait for long, and the requests before it must be answered first.
        let waits = [kind, self.kind].contains(&Some(BatchKind::Waiting)) && !self.is_empty();
        if other || full || waits {
            return Err(planned);
        }
        self.kind = self.kind.or(kind);
        self.bytes += planned.bytes;
        self.answer_bytes += answer_bytes;
        self.requests.push_back(planned);
        Ok(())
    }

    /// Whether the requests after the batch must be planned after its execution, because a login changes what they may do.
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

    pub(crate) async fn execute<G: Group>(self, group: G, node: Arc<Node>, client: SocketAddr) -> Executed {
        let mut executed = Executed {
            output: BytesMut::new(),
            rest: VecDeque::new(),
            end: 0,
            last: false,
            protocol: Protocol::default(),
            verdict: None,
            began: (node.monotonic)(),
            client,
        };
        match self.kind {
            Some(BatchKind::Write) => write(self.requests, &group, &node, &mut executed).await,
            Some(BatchKind::Transaction | BatchKind::Waiting) => {
                transact(self.requests, &group, &node, &mut executed).await
            }
            Some(BatchKind::Subscription) => subscribe(self.requests, &group, &node, &mut executed).await,
            _ => read(self.requests, &group, &node, &mut executed).await,
        }
        executed
    }
}

impl Executed {
    fn say(&mut self, node: &Node, said: &ReplyContext, reply: &Reply) {
        node.count(self.client, said.command, reply);
        node.metrics.time(said.command, reply, self.began, (node.monotonic)());
        if !said.silent || matches!(reply, Reply::Several(_)) {
            encode(reply, said.protocol, &mut self.output);
        }
        self.end = said.end;
        self.protocol = said.protocol;
        self.last = said.last;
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

enum PendingReply {
    Ready(Reply),
    Results { count: usize, reply: OnAnswers },
}

async fn write<G: Group>(requests: VecDeque<Planned>, group: &G, node: &Arc<Node>, executed: &mut Executed) {
    let mut actions = Vec::new();
    let mut waiting = Vec::with_capacity(requests.len());
    for planned in requests {
        let (said, plan) = planned.split();
        waiting.push((
            said,
            match plan {
                Plan::Write { actions: more, reply } => {
                    let count = more.len();
                    actions.extend(more);
                    PendingReply::Results { count, reply }
                }
                Plan::Local(reply) => PendingReply::Ready(reply),
                _ => unreachable!("a batch of writes holds nothing else"),
            },
        ));
    }
    let attempts = Attempts::among(&actions);
    let results = propose(group, actions).await;
    attempts.look(&results, group, node);
    let mut results = results.into_iter();
    for (said, waiting) in waiting {
        let reply = match waiting {
            PendingReply::Ready(reply) => reply,
            PendingReply::Results { count, reply } => reply(results.by_ref().take(count).collect()),
        };
        executed.say(node, &said, &reply);
    }
}

/// Proposes the actions of a batch together. The group refuses a whole proposal because of one action that needs disk space, or a
/// higher feature level. The other actions are then proposed again alone: a release must always be possible.
async fn propose<G: Group>(group: &G, actions: Vec<Action>) -> Vec<Result<Answer, Failure>> {
    let is_mixed = |failure| {
        let refused = actions.iter().filter(|action| is_cause(action, failure)).count();
        0 < refused && refused < actions.len()
    };
    if !is_mixed(Failure::DiskLow) && !is_mixed(Failure::LevelTooLow) {
        return group.propose(actions).await;
    }

    let mut results = group.propose(actions.clone()).await;
    for failure in [Failure::LevelTooLow, Failure::DiskLow] {
        let refused = (0..actions.len()).filter(|place| results[*place] == Err(failure));
        let places: Vec<usize> = refused.filter(|place| !is_cause(&actions[*place], failure)).collect();

        // If a later action has run, a repetition would come after it, against the order of the pipeline.
        let is_in_order =
            results.iter().all(|result| result.as_ref().is_err_and(|error| *error != Failure::Unknown));
        if places.is_empty() || !is_in_order {
            continue;
        }

        let again = places.iter().map(|place| actions[*place].clone()).collect();
        for (place, result) in places.into_iter().zip(group.propose(again).await) {
            results[place] = result;
        }
    }
    results
}

/// Whether an action can make the group refuse its whole proposal with this failure.
fn is_cause(action: &Action, failure: Failure) -> bool {
    match failure {
        Failure::DiskLow => !action.frees_space(),
        Failure::LevelTooLow => matches!(action, Action::MoveElement { .. }),
        _ => false,
    }
}

async fn read<G: Group>(mut requests: VecDeque<Planned>, group: &G, node: &Node, executed: &mut Executed) {
    let looks = requests.iter().any(|planned| kind(&planned.plan) == Some(BatchKind::Read));
    let reading = if looks { group.read().await } else { Err(Failure::NoQuorum) };
    let mut turn = 0;
    while let Some(planned) = requests.pop_front() {
        let (said, plan) = planned.split();
        let reply = match plan {
            Plan::Local(reply) => reply,
            Plan::Read(on_view) => {
                turn += 1;
                if turn % LOOKS_PER_TURN == 0 {
                    tokio::task::yield_now().await;
                }
                match &reading {
                    Ok(reading) => reading.look(|view| on_view(Ok(view))),
                    Err(failure) => on_view(Err(*failure)),
                }
            }
            Plan::Walk(walk) => match &reading {
                Ok(reading) => execute_walk(walk, reading).await,
                Err(failure) => Error::from(*failure).into(),
            },
            _ => unreachable!("a batch of reads holds nothing else"),
        };
        executed.say(node, &said, &reply);
        if executed.output.len() >= UNREAD_BYTES_SOFT {
            break;
        }
    }
    executed.rest = requests;
}

/// Executes the requests one after the other: each depends on the result of the one before.
async fn transact<G: Group>(
    mut requests: VecDeque<Planned>,
    group: &G,
    node: &Arc<Node>,
    executed: &mut Executed,
) {
    while let Some(planned) = requests.pop_front() {
        let (said, plan) = planned.split();
        let reply = match plan {
            Plan::Local(reply) => reply,
            Plan::BlockingPop(pop) => pop.execute(group, node).await,
            Plan::Edit(edit) => edit.execute(group, node).await,
            Plan::Script(evaluation) => evaluation.execute(group, node).await,
            Plan::Loading(loading) => loading.execute(group).await,
            Plan::Counting(counting) => counting.execute(group, node).await,
            Plan::Transaction(transaction) => transaction.execute(group, node).await,
            Plan::Login(verification) => {
                executed.verdict = Some(verification.finish().await);
                (executed.end, executed.protocol) = (said.end, said.protocol);
                return;
            }
            _ => unreachable!("a batch of transactions holds nothing else"),
        };
        executed.say(node, &said, &reply);
        if executed.output.len() >= UNREAD_BYTES_SOFT {
            break;
        }
    }
    executed.rest = requests;
}

/// Changes subscriptions after a quorum round, so that on a node that lags a new subscription does not get messages
/// published long ago. Without a quorum nothing is published, so it can begin.
///
/// No other task runs between the changes and their acknowledgements: earlier messages are written before them, and
/// later ones after them.
async fn subscribe<G: Group>(requests: VecDeque<Planned>, group: &G, node: &Node, executed: &mut Executed) {
    let begins = |planned: &Planned| matches!(planned.plan, Plan::Subscription { begins: true, .. });
    let round = if requests.iter().any(begins) { group.read().await.err() } else { None };
    let mut registry = node.hub.lock();
    for planned in requests {
        let (said, plan) = planned.split();
        let reply = match plan {
            Plan::Local(reply) => reply,
            // The state of this node differs from the others', so its messages would be wrong.
            Plan::Subscription { begins: true, .. } if round == Some(Failure::OutOfService) => {
                executed.say(node, &said, &Error::OutOfService.into());
                executed.last = true;
                return;
            }
            Plan::Subscription { client, ask, .. } => {
                client.mailbox.empty_into(&mut executed.output, said.protocol);
                ask(&mut registry)
            }
            _ => unreachable!("a batch of subscriptions holds nothing else"),
        };
        executed.say(node, &said, &reply);
    }
}

/// Executes a walk. Each step reads a state that is at least as new as the quorum round.
async fn execute_walk(mut walk: Walk, reading: &impl StateReader) -> Reply {
    loop {
        let ahead = reading.look(|view| walk.ahead(view));
        walk = match walk.go(ahead) {
            Ok(walk) => walk,
            Err(reply) => return reply,
        };
        tokio::task::yield_now().await;
    }
}
