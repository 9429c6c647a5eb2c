//! [`Engine`] runs scripts, one at a time, on the caller's thread. It passes their commands to [`Commands`]
//! and stops a run that exceeds its [`Limits`]. After that, or after an internal error, it discards the Lua
//! state and builds a new one for the next run. It does not undo commands that have run.
//!
//! The *prelude* is `prelude.lua`, which builds the environment of scripts. Its `redis.call`, `redis.pcall`,
//! `redis.log` and `redis.acl_check_cmd` all reach Rust through one function, `host.world`.

use std::cell::RefCell;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use mlua::{Lua, MultiValue, Value as LuaValue};

use crate::arguments::bytes_of;
use crate::commands::Level;
use crate::convert::{ConversionError, Results, into_lua, one_line};
use crate::error::{Error, Limit};
use crate::machine::{LuaState, cause};
use crate::number::{ARGUMENT_DIGITS, format};
use crate::watch::{Clock, LimitGuard};
use crate::{Commands, Limits, Script, Value};

/// Input of one run: `KEYS`, `ARGV` and the random seed.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    pub keys: Vec<Bytes>,
    pub arguments: Vec<Bytes>,
    /// Seed of `math.random`. The same seed gives the same numbers.
    pub seed: u32,
}

/// Script engine with a cache of compiled scripts. It keeps its Lua state between runs, because building one
/// costs a hundred times as much as running a lock script. A run that exceeds a limit discards the state, and
/// the next run builds a new one.
///
/// It can move between threads; one thread uses it at a time.
pub struct Engine {
    clock: Clock,
    limits: Limits,
    /// `None` before the first use, and after the state was discarded.
    machine: Option<LuaState>,
}

impl Engine {
    pub fn new(clock: Clock, limits: Limits) -> Self {
        Self { clock, limits, machine: None }
    }

    /// Compiles the script without running it, to find syntax errors.
    pub fn check(&mut self, script: &Script) -> Result<(), Error> {
        self.machine()?.compile(script)?;
        Ok(())
    }

    /// Runs a script and returns its result. A script can return an error as its result: that is a
    /// [`Value::Error`], not an [`Error`]. Fails with a syntax error, an error that the script has not
    /// caught, an exceeded limit, or an internal error.
    pub fn run(
        &mut self,
        script: &Script,
        inputs: &Inputs,
        commands: &mut dyn Commands,
    ) -> Result<Value, Error> {
        let limits = self.limits;
        let machine = self.machine()?;
        let chunk = machine.compile(script)?;

        machine.watch.start(&limits);
        let outcome = run(machine, &chunk, inputs, &limits, commands);

        // The guard, `machine.watch`, keeps the first limit that the run exceeded. It overrides any outcome,
        // because the script may have caught the limit's error.
        if let Err(ConversionError::Limit(limit)) = outcome {
            machine.watch.end(limit);
        }
        let exceeded = machine.watch.exceeded();
        let outcome = outcome.map_err(|failure| message(&failure));
        if let Some(limit) = exceeded {
            self.machine = None;
            return Err(Error::LimitExceeded { limit, sha: script.sha().to_owned() });
        }

        match outcome {
            Ok(Outcome::Result(value)) => Ok(value),
            Ok(Outcome::Raised(raised)) => Err(Error::Raised(raised.error_line(script.sha()))),
            Err(description) => {
                // The Lua state may be inconsistent.
                self.machine = None;
                Err(Error::Internal(description))
            }
        }
    }

    /// Returns the Lua state, and builds one first if there is none.
    fn machine(&mut self) -> Result<&mut LuaState, Error> {
        let machine = match self.machine.take() {
            Some(machine) => machine,
            None => LuaState::new(LimitGuard::new(self.clock.clone()))
                .map_err(|error| Error::Internal(error.to_string()))?,
        };
        Ok(self.machine.insert(machine))
    }
}

fn message(failure: &ConversionError) -> String {
    match failure {
        ConversionError::Limit(limit) => limit.to_string(),
        ConversionError::Lua(error) => error.to_string(),
    }
}

/// End of a script: it returned a value, or raised an error that it did not catch.
enum Outcome {
    Result(Value),
    Raised(UncaughtError),
}

/// Runs a compiled script. Reports every out-of-memory error as [`Limit::Memory`], wherever Lua raised it.
fn run(
    machine: &mut LuaState,
    chunk: &mlua::Function,
    inputs: &Inputs,
    limits: &Limits,
    commands: &mut dyn Commands,
) -> Result<Outcome, ConversionError> {
    run_within(machine, chunk, inputs, limits, commands).map_err(|failure| match failure {
        ConversionError::Lua(error) if matches!(cause(&error), mlua::Error::MemoryError(_)) => {
            ConversionError::Limit(Limit::Memory)
        }
        other => other,
    })
}

/// Prepares the Lua state, runs the script, and converts its result or its uncaught error.
fn run_within(
    machine: &mut LuaState,
    chunk: &mlua::Function,
    inputs: &Inputs,
    limits: &Limits,
    commands: &mut dyn Commands,
) -> Result<Outcome, ConversionError> {
    machine.prepare(limits.memory_bytes, inputs.seed)?;
    machine.set_global("KEYS", &inputs.keys)?;
    machine.set_global("ARGV", &inputs.arguments)?;

    // `host.world` borrows `commands`, so it is a scoped function: it becomes invalid when the script ends.
    let host =
        Host { machine, commands: RefCell::new(commands), budget: RefCell::new(RequestBudget::new(limits)) };
    let (has_returned, value) = machine.lua.scope(|scope| {
        let dispatch = scope.create_function(|lua, values| host.dispatch(lua, values))?;
        machine.host.raw_set("world", dispatch)?;
        machine.run.call::<(bool, LuaValue)>(chunk)
    })?;

    // The nil is a placeholder: `Engine::run` finds the limit in the guard, and reports that instead.
    if machine.watch.check().is_some() {
        return Ok(Outcome::Result(Value::Nil));
    }
    if !has_returned {
        return Ok(Outcome::Raised(UncaughtError::read(&value)?));
    }

    let resp3 = machine.resp3.load(Relaxed);
    let mut results = Results { watch: &machine.watch, resp3, bytes_left: limits.result_bytes };
    Ok(Outcome::Result(results.take(value)?))
}

/// Operations of `host.world`, its first argument. `prelude.lua` has the same numbers.
const CALL: i64 = 0;
const LOG: i64 = 1;
const ACL_CHECK: i64 = 2;

/// Host functions with effects outside the Lua state. They exist only while a script runs.
struct Host<'a> {
    machine: &'a LuaState,
    commands: RefCell<&'a mut dyn Commands>,
    budget: RefCell<RequestBudget>,
}

/// Remaining budget of commands and of their bytes for one run.
struct RequestBudget {
    requests_left: usize,
    bytes_left: usize,
}

impl RequestBudget {
    fn new(limits: &Limits) -> Self {
        Self { requests_left: limits.requests, bytes_left: limits.request_bytes }
    }

    /// Counts one command. Returns `None` if it exceeds the number of commands or their total size.
    fn spend(&mut self, request: &[Bytes]) -> Option<()> {
        self.requests_left = self.requests_left.checked_sub(1)?;
        let bytes: usize = request.iter().map(Bytes::len).sum();
        self.bytes_left = self.bytes_left.checked_sub(bytes)?;
        Some(())
    }
}

impl Host<'_> {
    /// Executes one operation for the prelude. Returns its value, or nil and the error.
    fn dispatch(&self, lua: &Lua, mut values: MultiValue) -> mlua::Result<(LuaValue, LuaValue)> {
        if let Some(limit) = self.machine.watch.check() {
            return Err(mlua::Error::runtime(limit));
        }
        match values.pop_front() {
            Some(LuaValue::Integer(CALL)) => self.call(lua, values),
            Some(LuaValue::Integer(LOG)) => self.log(values),
            Some(LuaValue::Integer(ACL_CHECK)) => self.acl_check(lua, values),
            _ => Err(mlua::Error::runtime("unknown operation of host.world")),
        }
    }

    /// Executes the command of `redis.call` or `redis.pcall`. Returns its reply, or nil and an error table,
    /// which the prelude raises for `redis.call` and returns for `redis.pcall`.
    fn call(&self, lua: &Lua, values: MultiValue) -> mlua::Result<(LuaValue, LuaValue)> {
        let request = match request(&values) {
            Ok(request) => request,
            Err(error_line) => return error_table(lua, error_line.as_bytes()),
        };

        // Unlike the error of a command, an exceeded limit stops the run.
        if self.budget.borrow_mut().spend(&request).is_none() {
            self.machine.watch.end(Limit::Requests);
            return Err(mlua::Error::runtime(Limit::Requests));
        }

        let resp3 = self.machine.resp3.load(Relaxed);
        match self.commands.borrow_mut().call(request, resp3) {
            Value::Error(line) => error_table(lua, &line),
            reply => Ok((into_lua(lua, reply, resp3)?, LuaValue::Nil)),
        }
    }

    /// Passes a line of `redis.log` on. The prelude has checked the level (`redis.LOG_DEBUG` is 0,
    /// `redis.LOG_WARNING` 3), and has joined the arguments into one string.
    fn log(&self, values: MultiValue) -> mlua::Result<(LuaValue, LuaValue)> {
        let mut values = values.into_iter();
        if let (Some(level), Some(LuaValue::String(line))) = (values.next(), values.next()) {
            let level = match level {
                LuaValue::Integer(0) => Level::Debug,
                LuaValue::Integer(1) => Level::Verbose,
                LuaValue::Integer(2) => Level::Notice,
                _ => Level::Warning,
            };
            self.commands.borrow_mut().log(level, &line.as_bytes());
        }
        Ok((LuaValue::Nil, LuaValue::Nil))
    }

    /// Implements `redis.acl_check_cmd`. Returns whether the client is allowed to send the command, or nil
    /// and the error message if the command is malformed or unknown.
    fn acl_check(&self, lua: &Lua, values: MultiValue) -> mlua::Result<(LuaValue, LuaValue)> {
        let error_line = match request(&values) {
            Err(error_line) => error_line,
            Ok(request) => match self.commands.borrow_mut().is_allowed(&request) {
                Some(is_allowed) => return Ok((LuaValue::Boolean(is_allowed), LuaValue::Nil)),
                None => "ERR Invalid command passed to redis.acl_check_cmd()",
            },
        };
        Ok((LuaValue::Nil, LuaValue::String(lua.create_string(error_line)?)))
    }
}

/// Converts the arguments of a command to bytes. A number keeps all its 17 digits; `tostring` keeps 14.
fn request(values: &MultiValue) -> Result<Vec<Bytes>, &'static str> {
    if values.is_empty() {
        return Err("ERR Please specify at least one argument for this redis lib call");
    }
    let argument = |value: &LuaValue| match value {
        LuaValue::String(text) => Some(bytes_of(text)),
        LuaValue::Integer(integer) => Some(format(*integer as f64, ARGUMENT_DIGITS).into()),
        LuaValue::Number(number) => Some(format(*number, ARGUMENT_DIGITS).into()),
        _ => None,
    };
    let request: Option<Vec<Bytes>> = values.iter().map(argument).collect();
    request.ok_or("ERR Lua redis lib command arguments must be strings or integers")
}

/// Returns the results of `host.world` for a failed command: nil, and the table `{err = line}`.
fn error_table(lua: &Lua, line: &[u8]) -> mlua::Result<(LuaValue, LuaValue)> {
    let refusal = lua.create_table()?;
    refusal.raw_set("err", lua.create_string(line)?)?;
    // An internal field of Redis that scripts can see.
    refusal.raw_set("ignore_error_stats_update", true)?;
    Ok((LuaValue::Nil, LuaValue::Table(refusal)))
}

/// Uncaught error of a script, as the prelude returns it.
struct UncaughtError {
    text: String,
    /// Name of the source, such as `@user_script`, and the line in it at which the error was raised.
    place: Option<(String, i64)>,
}

impl UncaughtError {
    /// Reads the table `{err, source, line}` that the error handler of the prelude returns.
    fn read(value: &LuaValue) -> mlua::Result<Self> {
        let LuaValue::Table(table) = value else {
            // The error handler itself failed.
            let text = value.to_string().unwrap_or_default();
            return Ok(Self { text: format!("ERR {text}"), place: None });
        };

        let text = match table.raw_get("err")? {
            LuaValue::String(text) => String::from_utf8_lossy(&one_line(&text.as_bytes())).into_owned(),
            LuaValue::Integer(integer) => integer.to_string(),
            // Redis crashes here.
            _ => "ERR unknown error".to_owned(),
        };

        let source: Option<mlua::LuaString> = table.raw_get("source").unwrap_or_default();
        let line: Option<i64> = table.raw_get("line").unwrap_or_default();
        let source = source.map(|source| source.to_string_lossy());
        Ok(Self { text, place: source.zip(line) })
    }

    /// Returns the error line for the client, in Redis's format.
    fn error_line(&self, sha: &str) -> String {
        let text = &self.text;
        match &self.place {
            Some((source, line)) => format!("{text} script: {sha}, on {source}:{line}."),
            None => format!("{text} script: {sha}."),
        }
    }
}
