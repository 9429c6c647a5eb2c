//! Transactions (`MULTI` to `EXEC`, `WATCH`) with optimistic concurrency control. A transaction is executed
//! at `EXEC`.
//!
//! * A transaction that only writes is proposed as one command.
//! * One that only reads uses one quorum round and no log entry.
//! * One that does both runs on copies of its keys first ([`Overlay`]). Its writes are then proposed with
//!   guards: the log applies them only if no key that it read has changed. After a conflict it runs again, up
//!   to [`TRANSACTION_ATTEMPTS_MAX`] times; then the client gets `TRYAGAIN` and nothing was done.
//!
//! A guard has the serial at which its key was read. A watched key is a guard with an earlier read. If it has
//! changed, `EXEC` returns null.
//!
//! Nothing here waits while the state is locked, and the replies to writes come only from the log's answers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use domain::limits::{TRANSACTION_ACTIONS_MAX, TRANSACTION_GUARDS_MAX};
use domain::{Action, Answer, Guard, Key, Refusal, Serial};
use lua::Engine;
use parking_lot::Mutex;

use crate::command::{COMMANDS, Spec};
use crate::conflict_locks::ConflictGuard;
use crate::evaluation::ScriptResult;
use crate::group::{Group, StateReader};
use crate::limits::{QUEUE_BYTES_MAX, QUEUE_REQUESTS_MAX, TRANSACTION_ATTEMPTS_MAX};
use crate::metrics::Count;
use crate::node::Node;
use crate::overlay::{Effects, Interruption, Overlay};
use crate::plan::Plan;
use crate::refused_writes::RefusedWrite;
use crate::request::Arguments;
use crate::{Error, Reply};

/// Memory of an argument besides its bytes.
const ARGUMENT_BYTES: usize = 32;

/// Requests queued since `MULTI`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    /// Index in the table of commands, and the arguments.
    pub(crate) requests: Vec<(usize, Vec<Bytes>)>,
    bytes: usize,
    /// A request could not be queued, so `EXEC` does nothing.
    pub(crate) broken: bool,
}

impl Queue {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Queues a request, and returns the reply `QUEUED`. Beyond a limit the whole transaction is refused.
    pub(crate) fn push(&mut self, place: usize, arguments: Arguments) -> Result<Plan, Error> {
        let arguments: Vec<Bytes> = arguments.into_iter().collect();
        self.bytes += arguments.iter().map(|argument| ARGUMENT_BYTES + argument.len()).sum::<usize>();
        if self.requests.len() >= QUEUE_REQUESTS_MAX || self.bytes > QUEUE_BYTES_MAX {
            // The queued requests will never run, so their memory is freed.
            *self = Self { broken: true, ..Self::default() };
            return Err(Error::TransactionTooLong);
        }

        self.requests.push((place, arguments));
        Ok(Plan::Local(Reply::Simple("QUEUED".into())))
    }
}

/// Keys watched since the last `EXEC`. Shared with the plans of the `WATCH` commands, which run after the
/// later requests of the pipeline were planned.
pub(crate) type Watched = Arc<Mutex<Watch>>;

#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// Serial at which each key was first read.
    keys: BTreeMap<Key, Serial>,
    /// A `WATCH` failed, so `EXEC` must do nothing.
    pub(crate) failed: bool,
}

impl Watch {
    /// Watches keys from the serial `as_of` on. A key that is already watched keeps its earlier serial.
    pub(crate) fn add(&mut self, keys: &[Key], as_of: Serial) -> Result<(), Error> {
        // One key beyond the limit is enough to fail. More would only take memory.
        for key in keys {
            if self.keys.len() <= TRANSACTION_GUARDS_MAX {
                self.keys.entry(key.clone()).or_insert(as_of);
            }
        }

        if self.keys.len() > TRANSACTION_GUARDS_MAX {
            self.failed = true;
            return Err(Error::TooManyKeys(TRANSACTION_GUARDS_MAX));
        }
        Ok(())
    }

    /// Returns the most memory that the keys can take.
    pub(crate) fn bytes(&self) -> usize {
        self.keys.len() * domain::limits::KEY_BYTES_MAX
    }

    fn guards(self) -> Vec<Guard> {
        self.keys.into_iter().map(|(key, as_of)| Guard::Key { key, as_of }).collect()
    }
}

/// A planned transaction.
pub(crate) struct Transaction {
    pub(crate) watched: Watched,
    pub(crate) parts: Vec<QueuedRequest>,
    pub(crate) client: SocketAddr,
}

/// A planned request of a transaction or a script.
pub(crate) struct QueuedRequest {
    /// Index of the command in the table.
    pub(crate) command: usize,
    pub(crate) database: u8,
    /// The keys among its arguments.
    pub(crate) keys: Vec<Key>,
    pub(crate) plan: Plan,
}

impl QueuedRequest {
    pub(crate) fn spec(&self) -> &'static Spec {
        &COMMANDS.0[self.command]
    }

    /// Whether the reply needs a read of the state.
    fn reads(&self) -> bool {
        matches!(
            self.plan,
            Plan::Read(_) | Plan::Walk(_) | Plan::BlockingPop(_) | Plan::Edit(_) | Plan::Script(_)
        )
    }

    /// Whether the request can write.
    fn writes(&self) -> bool {
        matches!(self.plan, Plan::Write { .. } | Plan::BlockingPop(_) | Plan::Edit(_) | Plan::Script(_))
    }
}

impl Transaction {
    pub(crate) async fn execute<G: Group>(self, group: &G, node: &Arc<Node>) -> Reply {
        let client = self.client;
        match self.try_execute(group, node).await {
            Ok(Some((parts, result))) => reply(parts, result, node, client),
            Ok(None) => Reply::NullArray,
            Err(error) => error.into(),
        }
    }

    /// Returns the requests with their results, or `None` if a watched key has changed.
    async fn try_execute<G: Group>(
        self,
        group: &G,
        node: &Arc<Node>,
    ) -> Result<Option<(Vec<QueuedRequest>, TransactionResult)>, Error> {
        let Self { watched, parts, client: _ } = self;
        let watched = std::mem::take(&mut *watched.lock());
        if watched.failed {
            return Err(Error::WatchFailed);
        }
        let watched = watched.guards();

        let writes = parts.iter().any(QueuedRequest::writes);
        let reads = parts.iter().any(QueuedRequest::reads);
        if !writes && !reads && watched.is_empty() {
            let result = TransactionResult::nothing(&parts);
            return Ok(Some((parts, result)));
        }

        // Without reads, the log's answers give every reply, so no copies are needed.
        if writes && !reads {
            let result = write(&parts, group, watched).await?;
            return Ok(result.map(|result| (parts, result)));
        }

        // The requests are shared with the worker thread of each attempt.
        let parts = Arc::new(parts);
        let result = run_on_copies(&parts, group, node, &watched).await?;
        let parts = Arc::into_inner(parts).expect("the worker has dropped its reference");
        Ok(result.map(|result| (parts, result)))
    }
}

/// Proposes a transaction that only writes. Returns `None` if a watched key has changed.
async fn write<G: Group>(
    parts: &[QueuedRequest],
    group: &G,
    watched: Vec<Guard>,
) -> Result<Option<TransactionResult>, Error> {
    let mut actions = Vec::new();
    // Each action gets one answer, so a request needs only the number of its actions to find its own.
    let mut results = Vec::with_capacity(parts.len());
    for part in parts {
        let own_actions: &[Action] = match &part.plan {
            Plan::Write { actions, .. } => actions.as_slice(),
            _ => &[],
        };
        actions.extend_from_slice(own_actions);
        results.push(RequestResult { answers: own_actions.len(), ..RequestResult::default() });
    }

    let answers = propose(group, Effects { guards: watched, actions }, "exec").await?;
    Ok(answers.map(|answers| TransactionResult { parts: results, answers }))
}

/// Executes a transaction that reads. Returns `None` if a watched key has changed.
async fn run_on_copies<G: Group>(
    parts: &Arc<Vec<QueuedRequest>>,
    group: &G,
    node: &Arc<Node>,
    watched: &[Guard],
) -> Result<Option<TransactionResult>, Error> {
    let mut conflict_guard = ConflictGuard::new(&node.turns);
    for _ in 0..TRANSACTION_ATTEMPTS_MAX {
        let reading = Arc::new(group.read().await?);
        if !guards_hold(group, &*reading, watched).await? {
            return Ok(None);
        }

        let worker_parts = parts.clone();
        let worker_node = node.clone();
        let worker_reading = reading.clone();
        let attempt = move |engine: &mut Engine, in_time: &dyn Fn() -> bool| {
            run_attempt(&worker_parts, &*worker_reading, &worker_node, engine, in_time)
        };
        let (results, mut effects) = node.lanes.run(&node.metrics, attempt).await?;

        // A watched key can still change before the commit. The next attempt then finds that, and returns.
        effects.guards.extend(watched.iter().cloned());
        let guards = effects.guards.clone();
        if let Some(answers) = commit(group, &*reading, effects, "exec").await? {
            return Ok(Some(TransactionResult { parts: results, answers }));
        }

        // Queue behind this node's other writers of these keys, instead of conflicting with them again.
        node.metrics.transaction_conflicts.add(1);
        conflict_guard.wait(&guards, &node.sleep).await;
    }
    Err(Error::TransactionConflict)
}

/// Runs the transaction on copies of its keys. Each request sees the writes of those before it.
fn run_attempt<L: StateReader>(
    parts: &[QueuedRequest],
    reading: &L,
    node: &Node,
    engine: &mut Engine,
    in_time: &dyn Fn() -> bool,
) -> Result<(Vec<RequestResult>, Effects), Interruption> {
    // All keys that are known in advance are copied together, so that they show one state.
    let keys = parts.iter().flat_map(|part| match &part.plan {
        Plan::Script(evaluation) => evaluation.keys(),
        _ => part.keys.clone(),
    });
    let keys: Vec<Key> = keys.collect();
    let mut overlay = Overlay::new(reading, in_time, keys.iter());

    let mut results = Vec::with_capacity(parts.len());
    for part in parts {
        overlay.check_time()?;
        let actions_before = overlay.actions().len();
        let (reply, refused_writes) = match &part.plan {
            // The reply to a plain write is made later, from the log's answers.
            Plan::Write { actions, .. } => {
                overlay.write(actions)?;
                (None, Vec::new())
            }
            Plan::Script(evaluation) => {
                let ScriptResult { reply, refused_writes } = evaluation.run_on(&mut overlay, node, engine)?;
                overlay.count(&reply)?;
                (Some(reply), refused_writes)
            }
            // A request that reads gets its reply now. For any other this is `None`.
            _ => (overlay.look_at(part)?, Vec::new()),
        };
        let answers = overlay.actions().len() - actions_before;
        results.push(RequestResult { reply, refused_writes, answers });
    }
    Ok((results, overlay.effects()))
}

/// Returns one reply for each request, in their order.
fn reply(parts: Vec<QueuedRequest>, result: TransactionResult, node: &Node, client: SocketAddr) -> Reply {
    let mut answers = result.answers.into_iter();
    let mut replies = Vec::with_capacity(parts.len());
    for (part, part_result) in parts.into_iter().zip(result.parts) {
        // Every request takes its answers, also one that has its reply already, so that the next gets the
        // right ones.
        let own_answers: Vec<Answer> = answers.by_ref().take(part_result.answers).collect();
        let reply = match (part.plan, part_result.reply) {
            (_, Some(reply)) | (Plan::Local(reply), None) => reply,
            (Plan::Write { reply, .. }, None) => reply(own_answers.into_iter().map(Ok).collect()),
            (Plan::Subscription { ask, .. }, None) => ask(&mut node.hub.lock()),
            (Plan::Counting(counting), None) => counting.here(&node.hub.lock()),
            (
                Plan::Read(_)
                | Plan::Walk(_)
                | Plan::BlockingPop(_)
                | Plan::Edit(_)
                | Plan::Script(_)
                | Plan::Loading(_)
                | Plan::Login(_)
                | Plan::Transaction(_),
                None,
            ) => {
                unreachable!("requests that read have a reply, and a transaction is never queued")
            }
        };

        node.count(client, Some(part.command), &reply);
        for refused in part_result.refused_writes {
            refused.record(node, client);
        }
        replies.push(reply);
    }
    Reply::Array(replies)
}

/// Result of one request: its reply if it reads, and the number of the log's answers that belong to it.
#[derive(Default)]
struct RequestResult {
    reply: Option<Reply>,
    answers: usize,
    /// The refused writes inside it, if it is a script.
    refused_writes: Vec<RefusedWrite>,
}

/// Results of all requests, in their order.
struct TransactionResult {
    parts: Vec<RequestResult>,
    answers: Vec<Answer>,
}

impl TransactionResult {
    /// Returns the result of a transaction that neither reads nor writes.
    fn nothing(parts: &[QueuedRequest]) -> Self {
        Self { parts: parts.iter().map(|_| RequestResult::default()).collect(), answers: Vec::new() }
    }
}

/// Proposes the effects of a run on copies. Returns `None` if a guard does not hold; then nothing was done.
/// Without writes, the guards are only compared with the state, and there are no answers. `command` is the
/// name for errors.
pub(crate) async fn commit<G: Group>(
    group: &G,
    reading: &G::Reading,
    effects: Effects,
    command: &'static str,
) -> Result<Option<Vec<Answer>>, Error> {
    if !effects.actions.is_empty() {
        return propose(group, effects, command).await;
    }

    // Keys copied at one serial are consistent. Keys copied at several serials must all be unchanged now.
    let has_one_serial = effects.guards.windows(2).all(|pair| pair[0].as_of() == pair[1].as_of());
    let is_consistent = has_one_serial || guards_hold(group, reading, &effects.guards).await?;
    Ok(is_consistent.then(Vec::new))
}

/// Whether the guards hold. For absent keys this is unknown until the state records removals, which the first
/// guard in the log starts.
async fn guards_hold<G: Group>(group: &G, reading: &G::Reading, guards: &[Guard]) -> Result<bool, Error> {
    let (hold, is_traced) = reading
        .look(|view| (guards.iter().all(|guard| view.state.holds(guard)), view.state.keys().is_traced()));

    // This empty transaction starts the recording, so that a later attempt can succeed.
    if !hold && !is_traced {
        propose(group, Effects { guards: guards.to_vec(), actions: Vec::new() }, "watch").await?;
    }
    Ok(hold)
}

/// Returns the answers to the actions, or `None` if a guard did not hold and nothing was done.
async fn propose<G: Group>(
    group: &G,
    effects: Effects,
    command: &'static str,
) -> Result<Option<Vec<Answer>>, Error> {
    let Effects { guards, actions } = effects;
    if guards.len() > TRANSACTION_GUARDS_MAX || actions.len() > TRANSACTION_ACTIONS_MAX {
        return Err(Error::ScriptTooLong);
    }

    match group.propose(vec![Action::Transaction { guards, actions }]).await.pop() {
        Some(Ok(Answer::All(answers))) => Ok(Some(answers)),
        Some(Ok(Answer::Conflict)) => Ok(None),
        // Every other size was checked before.
        Some(Ok(Answer::Refused(Refusal::TooLarge))) => Err(Error::AnswersTooLong),
        Some(Ok(Answer::Refused(refusal))) => Err(Error::refused(command, refusal)),
        Some(Ok(answer)) => Err(Error::unexpected(command, &answer)),
        Some(Err(failure)) => Err(failure.into()),
        None => Err(Error::OutcomeUnknown),
    }
}

#[cfg(test)]
mod tests {
    use domain::Audit;
    use domain::{Action, FeatureLevel};

    use crate::error::Failure;
    use crate::limits::TRANSACTION_ATTEMPTS_MAX;
    use crate::options::Options;
    use crate::testing::{Bench, set};

    /// Returns the replies to `EXEC` and `GET n` when another client sets `k` between read and proposal,
    /// `times` times. With `watch`, `k` is watched first.
    fn exec_while(times: usize, watch: bool) -> (String, String) {
        let mut bench = Bench::new(Options::default());
        bench.say("SET k 1");
        if watch {
            bench.say("WATCH k");
        }
        for request in ["MULTI", "GET k", "INCR n", "GET n"] {
            bench.say(request);
        }
        bench.model.interfere(times, set(b"k", b"2"));
        let exec_reply = bench.say("EXEC");
        (exec_reply, bench.say("GET n"))
    }

    #[test]
    fn transaction_runs_again_after_conflict() {
        // `GET k` shows which attempt was committed, and `n` that `INCR` took effect only once.
        let exec_reply = |k| format!(r"*3\r\n$1\r\n{k}\r\n:1\r\n$1\r\n1\r\n");
        let n = r"$1\r\n1\r\n".to_owned();
        assert_eq!(exec_while(0, false), (exec_reply(1), n.clone()));
        assert_eq!(exec_while(1, false), (exec_reply(2), n.clone()));
        assert_eq!(exec_while(TRANSACTION_ATTEMPTS_MAX - 1, false), (exec_reply(2), n));
    }

    #[test]
    fn transaction_fails_after_too_many_conflicts() {
        let (reply, n) = exec_while(TRANSACTION_ATTEMPTS_MAX, false);
        assert!(reply.starts_with("-TRYAGAIN"), "{reply}");
        assert_eq!(n, r"$-1\r\n");
    }

    /// Returns the reply to `EXEC` of `requests` when another client does `action` between read and proposal.
    fn exec_after(action: Action, requests: &[&str]) -> String {
        let mut bench = Bench::new(Options::default());
        bench.say("MULTI");
        for request in requests {
            assert_eq!(bench.say(request), r"+QUEUED\r\n", "{request}");
        }
        bench.model.interfere(1, action);
        bench.say("EXEC")
    }

    #[test]
    fn writes_depend_on_the_keys_read() {
        let result = exec_after(set(b"b", b"x"), &["MSETNX a 1 b 2", "GET a"]);
        assert_eq!(result, r"*2\r\n:0\r\n$-1\r\n");
        let result = exec_after(set(b"a", b"7"), &["INCR a", "GET a"]);
        assert_eq!(result, r"*2\r\n:8\r\n$1\r\n8\r\n");
        let result = exec_after(set(b"other", b"7"), &["SET a 1", "DBSIZE"]);
        assert_eq!(result, r"*2\r\n+OK\r\n:2\r\n");
    }

    /// The state records removals only from the first guard in the log on. Until then it cannot show that an
    /// absent key is unchanged, so the first `EXEC` returns null.
    #[test]
    fn watch_on_absent_key_fails_once() {
        let mut bench = Bench::new(Options::default());
        let replies = [(); 2].map(|()| {
            for request in ["WATCH k", "MULTI", "GET k", "SET k 1"] {
                bench.say(request);
            }
            bench.say("EXEC")
        });
        assert_eq!(replies, [r"*-1\r\n", r"*2\r\n$-1\r\n+OK\r\n"]);
    }

    #[test]
    fn failed_watch_fails_only_exec() {
        let mut bench = Bench::new(Options::default());
        bench.model.fail(Some(Failure::NoQuorum));
        assert!(bench.say("WATCH a").starts_with('-'));

        bench.model.fail(None);
        assert_eq!(bench.say("WATCH b"), r"+OK\r\n");
        bench.say("MULTI");
        assert!(bench.say("EXEC").starts_with('-'));
    }

    /// Three values of 60,000 bytes exceed the limit of 128 KiB.
    #[test]
    fn exec_limits_answers_to_writes() {
        let mut bench = bench_with_long_value();
        bench.say("MULTI");
        for _ in 0..3 {
            bench.say("GETEX k PERSIST");
        }
        assert!(bench.say("EXEC").starts_with("-ERR the results of the writes in the transaction or script"));
    }

    /// 200 values of 60,000 bytes exceed the limit of 8 MiB.
    #[test]
    fn exec_limits_replies_to_reads() {
        let mut bench = bench_with_long_value();
        bench.say("MULTI");
        for _ in 0..200 {
            bench.say("GET k");
        }
        let reply = bench.say("EXEC");
        assert!(
            reply.starts_with("-ERR the replies of the transaction or script exceed"),
            "{}",
            &reply[..100]
        );
    }

    /// Returns a node whose key `k` has a value of 60,000 bytes.
    fn bench_with_long_value() -> Bench {
        let mut bench = Bench::new(Options::default());
        let long = "x".repeat(60_000);
        bench.say(&format!("SET k {long}"));
        bench
    }

    /// The limit counts the popped elements, not the length of the lists.
    #[test]
    fn exec_pops_from_long_lists() {
        let mut bench = Bench::new(Options::default());
        let elements = "x ".repeat(1000);
        for key in ["a", "b", "c", "d", "e"] {
            bench.say(&format!("RPUSH {key} {elements}"));
        }
        bench.say("MULTI");
        for key in ["a", "b", "c", "d", "e"] {
            bench.say(&format!("LPOP {key}"));
        }
        assert_eq!(bench.say("EXEC"), format!(r"*5\r\n{}", r"$1\r\nx\r\n".repeat(5)));
        bench.say("MULTI");
        for key in ["a", "b", "c", "d", "e"] {
            bench.say(&format!("LPOP {key} 999"));
        }
        assert!(bench.say("EXEC").starts_with("-ERR the results of the writes"));
    }

    #[test]
    fn exec_fails_after_watched_key_changed() {
        assert_eq!(exec_while(1, true), (r"*-1\r\n".into(), r"$-1\r\n".into()));
    }

    #[test]
    fn commands_accept_over_thousand_keys() {
        let mut bench = Bench::new(Options::default());
        let names: Vec<String> = (0..1100).map(|n| format!("many:{n}")).collect();
        let expire_all = |bench: &mut Bench| {
            bench.say("MULTI");
            names.iter().for_each(|name| drop(bench.say(&format!("EXPIRE {name} 60"))));
            bench.say("EXEC")
        };
        names.iter().for_each(|name| drop(bench.say(&format!("SET {name} v"))));
        let all = names.join(" ");
        assert!(bench.say(&format!("MGET {all}")).starts_with(r"*1100\r\n$1\r\nv"));
        assert_eq!(bench.say(&format!("EXISTS {all}")), r":1100\r\n");

        // A transaction with this many writes needs a higher feature level.
        let audit = Audit {
            wall_ms: 0,
            actor: "a".into(),
            action: "b".into(),
            subject: "c".into(),
            reason: "d".into(),
        };
        bench.model.apply(Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: Box::new(audit) });
        assert_eq!(expire_all(&mut bench), format!(r"*1100\r\n{}", r":1\r\n".repeat(1100)));

        assert_eq!(bench.say(&format!("DEL {all}")), r":1100\r\n");
        assert_eq!(bench.say("DBSIZE"), r":0\r\n");
    }

    #[test]
    fn multi_queue_is_limited() {
        let mut bench = Bench::new(Options::default());
        bench.say("MULTI");
        for _ in 0..super::QUEUE_REQUESTS_MAX {
            assert_eq!(bench.say("INCR n"), r"+QUEUED\r\n");
        }
        assert!(bench.say("INCR n").starts_with("-ERR transaction too long"));
        assert!(bench.say("EXEC").starts_with("-EXECABORT"));
        assert_eq!(bench.say("GET n"), r"$-1\r\n");
    }
}
