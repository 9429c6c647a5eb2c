//! Runs Lua scripts (`EVAL`, `EVALSHA` and their read-only forms) that are no single action.
//!
//! A script runs on copies of its keys ([`Overlay`]). Its writes are then proposed as one command, with
//! guards on every key that it read. A script that writes nothing needs no log entry. After a conflict it
//! runs again; the earlier run had no effect. After [`TRANSACTION_ATTEMPTS_MAX`] conflicts the client gets
//! `TRYAGAIN` and nothing was done. A script that raises an error keeps its earlier writes, as in Redis.

use std::sync::Arc;

use bytes::Bytes;
use domain::{Key, Scripts, Sha1};
use lua::{Commands, Engine, Inputs, Script, Value};

use crate::command::{self, Kind, is_kept_from_scripts};
use crate::conflict_locks::ConflictGuard;
use crate::group::{Group, StateReader};
use crate::limits::TRANSACTION_ATTEMPTS_MAX;
use crate::metrics::Count;
use crate::node::Node;
use crate::overlay::{Effects, Interruption, Overlay};
use crate::plan::Plan;
use crate::refused_writes::RefusedWrite;
use crate::script;
use crate::session::Session;
use crate::transaction::{QueuedRequest, commit};
use crate::{Error, Reply};

/// A script with its inputs and the session of its caller.
#[derive(Clone)]
pub(crate) struct Evaluation {
    pub(crate) program: Program,
    pub(crate) inputs: Inputs,
    pub(crate) session: Session,
    pub(crate) read_only: bool,
}

#[derive(Clone)]
pub(crate) enum Program {
    Known(Arc<Script>),
    /// Not in this node's cache: it is looked up among the loaded scripts after the quorum round.
    Named(Sha1),
}

/// Result of one run of a script.
pub(crate) struct ScriptResult {
    pub(crate) reply: Reply,
    /// The script may have caught these errors. They are recorded only for the run that is committed.
    pub(crate) refused_writes: Vec<RefusedWrite>,
}

impl Evaluation {
    pub(crate) async fn execute<G: Group>(self, group: &G, node: &Arc<Node>) -> Reply {
        self.try_execute(group, node).await.unwrap_or_else(Reply::Error)
    }

    /// Runs the script and commits its writes, again after each conflict.
    async fn try_execute<G: Group>(self, group: &G, node: &Arc<Node>) -> Result<Reply, Error> {
        let mut conflict_guard = ConflictGuard::new(&node.turns);
        for _ in 0..TRANSACTION_ATTEMPTS_MAX {
            let reading = Arc::new(group.read().await?);
            let (ScriptResult { reply, refused_writes }, effects) = self.run(node, &reading).await?;

            let guards = effects.guards.clone();
            // `None` means that a guard did not hold, and nothing was done.
            if commit(group, &*reading, effects, "eval").await?.is_some() {
                for refused in refused_writes {
                    refused.record(node, self.session.client.address);
                }
                return Ok(reply);
            }

            // A key that the script read has changed. Queue behind this node's other writers of those keys,
            // instead of conflicting with them again.
            node.metrics.script_conflicts.add(1);
            conflict_guard.wait(&guards, &node.sleep).await;
        }
        Err(Error::TransactionConflict)
    }

    /// Runs the script once on a worker thread, on fresh copies of its keys. Nothing is proposed yet.
    async fn run<L: StateReader + 'static>(
        &self,
        node: &Arc<Node>,
        reading: &Arc<L>,
    ) -> Result<(ScriptResult, Effects), Error> {
        let evaluation = self.clone();
        let worker_node = node.clone();
        let reading = reading.clone();
        let attempt = move |engine: &mut Engine, in_time: &dyn Fn() -> bool| {
            let mut overlay = Overlay::new(&*reading, in_time, evaluation.keys().iter());
            let result = evaluation.run_on(&mut overlay, &worker_node, engine)?;
            Ok((result, overlay.effects()))
        };
        node.lanes.run(&node.metrics, attempt).await
    }

    /// Returns the keys that the caller declared.
    pub(crate) fn keys(&self) -> Vec<Key> {
        self.inputs.keys.iter().map(|name| Key::new(self.session.database, &name[..])).collect()
    }

    /// Runs the script on the copies in `overlay`. An error that the script raises is a reply. An
    /// [`Interruption`] means that the whole run must be dropped.
    pub(crate) fn run_on<L: StateReader>(
        &self,
        overlay: &mut Overlay<'_, L>,
        node: &Node,
        engine: &mut Engine,
    ) -> Result<ScriptResult, Interruption> {
        let script = match self.program.find(overlay.scripts(), node) {
            Ok(script) => script,
            Err(error) => return Ok(ScriptResult { reply: error.into(), refused_writes: Vec::new() }),
        };

        let session = self.session.clone();
        let read_only = self.read_only || script.flags().no_writes;
        let mut commands = ScriptCommands {
            overlay,
            node,
            session,
            read_only,
            last_error: None,
            refused_writes: Vec::new(),
            stop: None,
        };
        let result = engine.run(&script, &self.inputs, &mut commands);

        // An interruption reaches the script as an error that it can catch, so it is checked before the
        // result.
        if let Some(stop) = commands.stop {
            return Err(stop);
        }

        let ScriptCommands { last_error, refused_writes, .. } = commands;
        let reply = match result {
            Ok(value) => to_reply(value),
            // Its earlier writes are kept, as in Redis.
            Err(error @ lua::Error::Raised(_)) => Error::Custom(error.to_string()).into(),
            Err(error) => return Err(error.into()),
        };

        // An error that the script returns is counted with the reply, and must not count twice.
        if let Some(last_error) = last_error
            && !returns_error(&reply, &last_error)
        {
            node.metrics.count_error(&last_error);
        }
        Ok(ScriptResult { reply, refused_writes })
    }
}

impl Program {
    /// Returns the script. One that is only named is taken from the loaded `scripts`, and cached on this
    /// node.
    fn find(&self, scripts: &Scripts, node: &Node) -> Result<Arc<Script>, Error> {
        let sha = match self {
            Self::Known(script) => return Ok(script.clone()),
            Self::Named(sha) => sha,
        };

        let loaded = scripts.get(sha).ok_or(Error::NoScript)?;
        let source = Script::new(Bytes::copy_from_slice(loaded.source()));
        let script = script::Script::read(source.map_err(|error| Error::Custom(error.to_string()))?);
        // The script is cached only if `scripts` and the cache know the same last `SCRIPT FLUSH`.
        node.scripts().put_as_of(scripts.flushed(), script.clone());
        Ok(script.source)
    }
}

/// Command interface of a running script.
struct ScriptCommands<'w, 'r, L> {
    overlay: &'w mut Overlay<'r, L>,
    node: &'w Node,
    session: Session,
    read_only: bool,
    /// Last error of a command. If the script returns it, it is counted with the reply.
    last_error: Option<String>,
    refused_writes: Vec<RefusedWrite>,
    /// Reason why the script must stop; later commands do nothing.
    stop: Option<Interruption>,
}

impl<L: StateReader> Commands for ScriptCommands<'_, '_, L> {
    fn call(&mut self, request: Vec<Bytes>, resp3: bool) -> Value {
        let ended = || Value::Error(Bytes::from_static(b"ERR the script is ended"));
        if self.stop.is_some() {
            return ended();
        }

        let planned = match self.plan_command(request) {
            Ok(planned) => planned,
            Err(message) => {
                self.note_error(message.to_owned());
                return Value::Error(message.into());
            }
        };

        let command = planned.spec().name;
        let reply = match self.run(planned) {
            Ok(reply) => reply,
            Err(stop) => {
                self.stop = Some(stop);
                return ended();
            }
        };

        self.refused_writes.extend(RefusedWrite::of_reply(command, &reply));
        if let Reply::Error(error) = &reply {
            self.note_error(error.to_string());
        }
        to_lua_value(reply, resp3)
    }

    /// Returns whether the user may run a command, or `None` if the command is unknown.
    fn is_allowed(&mut self, request: &[Bytes]) -> Option<bool> {
        let (name, arguments) = request.split_first()?;
        let spec = &command::COMMANDS.0[command::COMMANDS.find(name)?];
        Some(self.session.permit(self.node, spec, arguments).is_ok())
    }
}

impl<L: StateReader> ScriptCommands<'_, '_, L> {
    /// Remembers the error of a command. The script went on after the previous one, so that is counted now.
    fn note_error(&mut self, message: String) {
        if let Some(previous) = self.last_error.replace(message) {
            self.node.metrics.count_error(&previous);
        }
    }

    /// Plans a command. An error is a refusal that the script can catch.
    fn plan_command(&mut self, mut request: Vec<Bytes>) -> Result<QueuedRequest, &'static str> {
        const NOT_ALLOWED: &str = "ERR This Redis command is not allowed from script";

        let arguments = request.split_off(1);
        let Some(place) = command::COMMANDS.find(&request[0]) else {
            self.refused_writes.extend(RefusedWrite::of_unknown(&request[0]));
            // A command that is missing here gets Redis's own error if Redis forbids it in scripts.
            let is_kept = is_kept_from_scripts(&request[0]);
            return Err(if is_kept { NOT_ALLOWED } else { "ERR Unknown Redis command called from script" });
        };

        let spec = &command::COMMANDS.0[place];
        if !spec.arity.fits(arguments.len() + 1) {
            return Err("ERR Wrong number of args calling Redis command from script");
        }
        if !spec.is_for_scripts {
            return Err(NOT_ALLOWED);
        }
        if self.read_only && spec.kind == Kind::Write {
            return Err("ERR Write commands are not allowed from read-only scripts.");
        }
        if spec.name == "lease.acquire" {
            return Err(
                "ERR a script cannot acquire a lease: its token is unknown until the write is committed",
            );
        }

        Ok(self.session.part(self.node, place, arguments))
    }

    /// Executes a command on the copies.
    fn run(&mut self, request: QueuedRequest) -> Result<Reply, Interruption> {
        // This answers every command that reads.
        if let Some(reply) = self.overlay.look_at(&request)? {
            return Ok(reply);
        }

        Ok(match request.plan {
            Plan::Local(reply) => reply,
            Plan::Write { actions, reply } => {
                let answers = self.overlay.write(&actions)?;
                reply(answers.into_iter().map(Ok).collect())
            }
            Plan::Subscription { ask, .. } => ask(&mut self.node.hub.lock()),
            Plan::Counting(counting) => counting.here(&self.node.hub.lock()),
            Plan::Read(_)
            | Plan::Walk(_)
            | Plan::BlockingPop(_)
            | Plan::Edit(_)
            | Plan::Script(_)
            | Plan::Loading(_)
            | Plan::Login(_)
            | Plan::Transaction(_) => {
                unreachable!("commands that read have a reply, and scripts cannot call the others")
            }
        })
    }
}

/// Whether the reply is the error `message`. An error that was raised has the script's position after it.
fn returns_error(reply: &Reply, message: &str) -> bool {
    matches!(reply, Reply::Error(error) if error.to_string().starts_with(message))
}

/// Converts the reply of a command into the value that the script gets. `resp3` is the script's protocol
/// version.
fn to_lua_value(reply: Reply, resp3: bool) -> Value {
    let value = |reply| to_lua_value(reply, resp3);
    let values = |replies: Vec<Reply>| replies.into_iter().map(value).collect();
    match reply {
        Reply::Simple(line) => Value::Status(line.into_owned().into()),
        Reply::Error(error) => Value::Error(error.to_string().into()),
        Reply::Integer(integer) => Value::Integer(integer),
        Reply::Bulk(bytes) => Value::Bulk(Bytes::copy_from_slice(&bytes)),
        Reply::Text(text) => Value::Bulk(text.into_owned().into()),
        Reply::Verbatim(text) => Value::Verbatim { format: Bytes::from_static(b"txt"), text: text.into() },
        Reply::Null | Reply::NullArray => Value::Nil,
        Reply::Bool(truth) => Value::Bool(truth),
        Reply::Double(number) => Value::Double(number),
        Reply::Array(replies) | Reply::Push(replies) | Reply::Several(replies) => {
            Value::Array(values(replies))
        }
        Reply::Set(replies) => Value::Set(values(replies)),
        Reply::Map(pairs) => {
            Value::Map(pairs.into_iter().map(|(key, item)| (value(key), value(item))).collect())
        }
        Reply::Pairs(pairs) if resp3 => Value::Array(
            pairs.into_iter().map(|(first, second)| values(vec![first, second])).map(Value::Array).collect(),
        ),
        Reply::Pairs(pairs) => Value::Array(
            pairs.into_iter().flat_map(|(first, second)| [value(first), value(second)]).collect(),
        ),
    }
}

/// Converts the result of a script into its reply.
fn to_reply(value: Value) -> Reply {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let replies = |values: Vec<Value>| values.into_iter().map(to_reply).collect();
    match value {
        Value::Nil => Reply::Null,
        Value::Bool(truth) => Reply::Bool(truth),
        Value::Integer(integer) => Reply::Integer(integer),
        Value::Double(number) => Reply::Double(number),
        Value::BigNumber(digits) => Reply::bulk(&digits),
        Value::Bulk(bytes) => Reply::bulk(&bytes),
        Value::Verbatim { text: bytes, .. } => Reply::Verbatim(text(&bytes)),
        Value::Status(line) => Reply::Simple(text(&line).into()),
        Value::Error(line) => Error::Custom(text(&line)).into(),
        Value::Array(values) => Reply::Array(replies(values)),
        Value::Set(values) => Reply::Set(replies(values)),
        Value::Map(pairs) => {
            Reply::Map(pairs.into_iter().map(|(key, item)| (to_reply(key), to_reply(item))).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::limits::TRANSACTION_ATTEMPTS_MAX;
    use crate::metrics::Count;
    use crate::options::Options;
    use crate::testing::{Bench, set};

    #[test]
    fn endless_script_is_ended() {
        let started = std::time::Instant::now();
        let mut bench = Bench::with_clock(Options::default(), std::sync::Arc::new(move || started.elapsed()));
        bench.say("SET k kept");
        for script in [
            "redis.call('set',KEYS[1],'never') while true do end",
            "redis.call('set',KEYS[1],'never') while true do pcall(function() while true do end end) end",
            "redis.call('set',KEYS[1],'never') while true do redis.pcall('keys','*') end",
            "redis.call('set',KEYS[1],'never') local t = {} while true do t[#t+1] = string.rep('x', 100000) .. #t end",
            "redis.call('set',KEYS[1],'never') local function f() return f() + 1 end return f()",
        ] {
            let reply = bench.eval(script, &["k"], &[]);
            assert!(reply.starts_with("-ERR "), "{script}: {reply}");

            // A stack overflow is an error that the script raises, and such a script keeps its earlier
            // writes.
            let kept = bench.say("GET k") == r"$4\r\nkept\r\n";
            assert!(kept || reply.contains("stack overflow"), "{script}: {reply}");
            bench.say("SET k kept");
        }
        assert_eq!(bench.eval("return redis.call('get',KEYS[1]) .. '!'", &["k"], &[]), r"$5\r\nkept!\r\n");
    }

    #[test]
    fn script_runs_again_after_conflict() {
        let script = "local n = redis.call('get',KEYS[1]) redis.call('set',KEYS[2],n) return n";
        let mut bench = Bench::new(Options::default());
        bench.say("SET k 1");

        // Another client sets `k` between the script's read and its proposal.
        bench.model.interfere(2, set(b"k", b"2"));
        assert_eq!(bench.eval(script, &["k", "copy"], &[]), r"$1\r\n2\r\n");
        assert_eq!(bench.say("GET copy"), r"$1\r\n2\r\n");
        // The other client writes before each of the first two proposals, so the third attempt succeeds.
        assert_eq!(bench.node.metrics.script_conflicts.get(), 2);

        // If that happens at every attempt, the script gives up without effect.
        bench.model.interfere(TRANSACTION_ATTEMPTS_MAX, set(b"k", b"3"));
        assert!(bench.eval(script, &["k", "copy"], &[]).starts_with("-TRYAGAIN"));
        assert_eq!(bench.say("GET copy"), r"$1\r\n2\r\n");
    }

    #[test]
    fn reading_script_needs_no_log_entry() {
        let mut bench = Bench::new(Options::default());
        bench.say("SET k 1");
        let before = bench.model.proposals().len();
        let script = "for i = 1, 3 do redis.call('get', KEYS[1]) end return redis.call('get', ARGV[1])";
        assert_eq!(bench.eval(script, &["k"], &["k"]), r"$1\r\n1\r\n");
        assert_eq!(bench.model.proposals().len(), before);
    }

    /// A short script can be evaluated without the engine; one that defines a function never is.
    #[test]
    fn number_texts_match_the_engine() {
        let mut bench = Bench::new(Options::default());
        let numbers = [
            "1797619695123",
            "0.1",
            "-3",
            "1e15",
            "123456789012345",
            "3.5e-7",
            "0x10",
            "-0x10",
            "inf",
            "7 ",
            "x1",
            "",
        ];
        for number in numbers {
            for text in [
                "tostring(tonumber(ARGV[1]))",
                "(tonumber(ARGV[1]) or 0) / 3 .. '!'",
                "tostring(tonumber(ARGV[1], 16))",
            ] {
                let short = bench.eval(&format!("return {text}"), &[], &[number]);
                let long =
                    bench.eval(&format!("local f = function() return {text} end return f()"), &[], &[number]);
                assert_eq!(short, long, "{text} of {number:?}");
            }
            let set = "redis.call('set', KEYS[1], (tonumber(ARGV[1]) or 0) * 1.1)";
            bench.eval(set, &["short"], &[number]);
            bench.eval(&format!("local f = function() {set} end f()"), &["long"], &[number]);
            assert_eq!(bench.say("GET short"), bench.say("GET long"), "{number:?} as an argument");
        }
    }

    #[test]
    fn scripts_get_different_random_numbers() {
        let mut bench = Bench::new(Options::default());
        let drawn = [(); 3].map(|()| bench.eval("return tostring(math.random())", &[], &[]));
        assert!(drawn[0] != drawn[1] && drawn[1] != drawn[2], "{drawn:?}");
    }

    #[test]
    fn script_reports_failure_of_the_group() {
        let mut bench = Bench::new(Options::default());
        let script = "return redis.call('incr', KEYS[1])";
        bench.model.fail(Some(crate::Failure::NoQuorum));
        assert!(bench.eval(script, &["n"], &[]).starts_with("-LOADING"));
        bench.model.fail(Some(crate::Failure::Unknown));
        assert!(bench.eval(script, &["n"], &[]).starts_with("-TIMEOUT"));
    }

    #[test]
    fn script_writes_are_limited() {
        let mut bench = Bench::new(Options::default());
        let many = "for i = 1, 2000 do redis.call('set', 'k' .. i, i) end return 1";
        assert!(bench.eval(many, &[], &[]).starts_with("-ERR transaction or script too large"));
        assert_eq!(bench.say("DBSIZE"), r":0\r\n");
    }
}
