//! [`Engine`] runs scripts, one at a time, on the caller's thread. It passes their commands to [`Commands`] and stops a
//! run that exceeds its [`Limits`]. After that, or after an internal error, it discards the Lua state and builds a new one
//! for the next run. It does not undo commands that have run.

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

/// Script engine with a cache of compiled scripts. It keeps its Lua state between runs, because building one costs a
/// hundred times as much as running a lock script. A run that exceeds a limit discards the state, and the next run builds
/// a new one.
///
/// It can move between threads; one thread uses it at a time.
pub struct Engine {
    clock: Clock,
    limits: Limits,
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

    /// Runs a script and returns its result. A script can return an error as its result: that is a [`Value::Error`], not
    /// an [`Error`].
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
        let ran = run(machine, &chunk, inputs, &limits, commands);
        if let Err(ConversionError::Limit(limit)) = ran {
            machine.watch.end(limit);
        }
        let over = machine.watch.exceeded();
        let ran = ran.map_err(|unfit| message(&unfit));
        if let Some(limit) = over {
            self.machine = None;
            return Err(Error::LimitExceeded { limit, sha: script.sha().to_owned() });
        }
        match ran {
            Ok(Outcome::Result(value)) => Ok(value),
            Ok(Outcome::Raised(raised)) => Err(Error::Raised(raised.line(script.sha()))),
            Err(words) => {
                // The Lua state may be inconsistent.
                self.machine = None;
                Err(Error::Internal(words))
            }
        }
    }

    fn machine(&mut self) -> Result<&mut LuaState, Error> {
        let machine = match self.machine.take() {
            Some(machine) => machine,
            None => LuaState::new(LimitGuard::new(self.clock.clone()))
                .map_err(|error| Error::Internal(error.to_string()))?,
        };
        Ok(self.machine.insert(machine))
    }
}

fn message(unfit: &ConversionError) -> String {
    match unfit {
        ConversionError::Limit(limit) => limit.to_string(),
        ConversionError::Lua(error) => error.to_string(),
    }
}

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
    run_within(machine, chunk, inputs, limits, commands).map_err(|unfit| match unfit {
        ConversionError::Lua(error) if matches!(cause(&error), mlua::Error::MemoryError(_)) => {
            ConversionError::Limit(Limit::Memory)
        }
        other => other,
    })
}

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
    let world =
        Host { machine, commands: RefCell::new(commands), spent: RefCell::new(RequestBudget::new(limits)) };
    let (ok, value) = machine.lua.scope(|scope| {
        let asked = scope.create_function(|lua, values| world.dispatch(lua, values))?;
        machine.host.raw_set("world", asked)?;
        machine.run.call::<(bool, LuaValue)>(chunk)
    })?;
    if machine.watch.check().is_some() {
        return Ok(Outcome::Result(Value::Nil));
    }
    if !ok {
        return Ok(Outcome::Raised(UncaughtError::read(&value)?));
    }
    let resp3 = machine.resp3.load(Relaxed);
    let mut results = Results { watch: &machine.watch, resp3, bytes_left: limits.result_bytes };
    Ok(Outcome::Result(results.take(value)?))
}

/// Operations of `host.world`, its first argument. `prelude.lua` has the same numbers.
const CALL: i64 = 0;
const LOG: i64 = 1;
const MAY: i64 = 2;

/// Host functions with effects outside the Lua state. They exist only while a script runs.
struct Host<'a> {
    machine: &'a LuaState,
    commands: RefCell<&'a mut dyn Commands>,
    spent: RefCell<RequestBudget>,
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
            Some(LuaValue::Integer(MAY)) => self.acl_check(lua, values),
            _ => Err(mlua::Error::runtime("unknown operation of host.world")),
        }
    }

    fn call(&self, lua: &Lua, values: MultiValue) -> mlua::Result<(LuaValue, LuaValue)> {
        let request = match request(&values) {
            Ok(request) => request,
            Err(words) => return error_table(lua, words.as_bytes()),
        };
        if self.spent.borrow_mut().spend(&request).is_none() {
            self.machine.watch.end(Limit::Requests);
            return Err(mlua::Error::runtime(Limit::Requests));
        }
        let resp3 = self.machine.resp3.load(Relaxed);
        match self.commands.borrow_mut().call(request, resp3) {
            Value::Error(line) => error_table(lua, &line),
            reply => Ok((into_lua(lua, reply, resp3)?, LuaValue::Nil)),
        }
    }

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

    fn acl_check(&self, lua: &Lua, values: MultiValue) -> mlua::Result<(LuaValue, LuaValue)> {
        let words = match request(&values) {
            Err(words) => words,
            Ok(request) => match self.commands.borrow_mut().is_allowed(&request) {
                Some(may) => return Ok((LuaValue::Boolean(may), LuaValue::Nil)),
                None => "ERR Invalid command passed to redis.acl_check_cmd()",
            },
        };
        Ok((LuaValue::Nil, LuaValue::String(lua.create_string(words)?)))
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
    place: Option<(String, i64)>,
}

impl UncaughtError {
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

    fn line(&self, sha: &str) -> String {
        let text = &self.text;
        match &self.place {
            Some((source, line)) => format!("{text} script: {sha}, on {source}:{line}."),
            None => format!("{text} script: {sha}."),
        }
    }
}
