//! [`LuaState`]: one Luau state with the environment of scripts, built from `prelude.lua` and the libraries
//! in Rust. Everything that a script can reach is read-only, so that a run cannot affect the next one.
//! [`crate::Engine`] owns it, resets it before each run, and discards it after a run that exceeded a limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use memchr::memmem;
use mlua::chunk::ChunkMode;
use mlua::{
    Function, IntoLua, Lua, LuaOptions, LuaString, MultiValue, StdLib, Table, Value as LuaValue, VmState,
};
use parking_lot::Mutex;

use crate::arguments::{ScriptError, bytes_of};
use crate::error::Limit;
use crate::json::{self, Settings};
use crate::limits::{
    COMPILED_MAX, GARBAGE_BYTES_MAX, MEMORY_BYTES_MARGIN, SEARCH_PRODUCT_MAX, SOURCE_BYTES_MAX,
};
use crate::number::{TEXT_DIGITS, format};
use crate::random::Random;
use crate::script::sha_of;
use crate::watch::LimitGuard;
use crate::{Error, Script, bits, dialect, msgpack, structs, wording};

/// Chunk name of a script. Errors show it before the line number.
const NAME: &str = "@user_script";

const LIBRARIES: [StdLib; 5] =
    [StdLib::TABLE, StdLib::STRING, StdLib::MATH, StdLib::COROUTINE, StdLib::DEBUG];

pub(crate) struct LuaState {
    pub(crate) lua: Lua,
    pub(crate) watch: Arc<LimitGuard>,
    /// Whether the script has chosen RESP3 with `redis.setresp`.
    pub(crate) resp3: Arc<AtomicBool>,
    /// Global environment of scripts, read-only. The prelude returns it together with `run`.
    env: Table,
    /// Function of the prelude that runs a compiled script. Returns true and its result, or false and its
    /// error.
    pub(crate) run: Function,
    /// Functions in Rust for the prelude. The engine adds `world` for the time of a run.
    pub(crate) host: Table,
    random: Arc<Mutex<Random>>,
    json: Arc<Mutex<Settings>>,
    /// Cache of compiled scripts, by their SHA-1.
    compiled: BTreeMap<String, Function>,
    /// Memory of the state after it was built, without any script.
    base_bytes: usize,
}

impl LuaState {
    /// Builds a Lua state with the environment of scripts. `watch` stops every run in it that exceeds a
    /// limit.
    pub(crate) fn new(watch: LimitGuard) -> mlua::Result<Self> {
        let libraries = LIBRARIES.into_iter().fold(StdLib::NONE, |all, library| all | library);
        let lua = Lua::new_with(libraries, LuaOptions::new())?;

        // These are shared with the functions in Rust, and reset for each run.
        let watch = Arc::new(watch);
        let resp3 = Arc::new(AtomicBool::new(false));
        let random = Arc::new(Mutex::new(Random::new(0)));
        let json = Arc::new(Mutex::new(Settings::default()));
        let host = host(&lua, &watch, &resp3, &random, &json)?;

        let prelude = lua.load(include_str!("prelude.lua")).set_name("=prelude");
        let (env, run) = prelude.call::<(Table, Function)>(&host)?;
        env.set_readonly(true);

        // Luau calls the interrupt at every loop iteration and function call, so it can stop an endless
        // script.
        let watching = watch.clone();
        lua.set_interrupt(move |_| match watching.check() {
            None => Ok(VmState::Continue),
            Some(limit) => Err(mlua::Error::runtime(limit)),
        });

        // The garbage of the prelude must not count as a part of the empty state.
        lua.gc_collect()?;
        let base_bytes = lua.used_memory();
        let compiled = BTreeMap::new();
        Ok(Self { lua, watch, resp3, env, run, host, random, json, compiled, base_bytes })
    }

    /// Returns the script as a Lua function, from the cache if it is there. A full cache is cleared first.
    pub(crate) fn compile(&mut self, script: &Script) -> Result<Function, Error> {
        if let Some(chunk) = self.compiled.get(script.sha()) {
            return Ok(chunk.clone());
        }

        let chunk = compile(&self.lua, script.body(), NAME, &self.env).map_err(|error| match error {
            mlua::Error::SyntaxError { message, .. } => {
                Error::Compile(wording::translate_compiler_error(&message))
            }
            other => Error::Internal(other.to_string()),
        })?;

        if self.compiled.len() >= COMPILED_MAX {
            self.compiled.clear();
        }
        self.compiled.insert(script.sha().to_owned(), chunk.clone());
        Ok(chunk)
    }

    /// Resets the settings of earlier runs, collects their garbage if there is much, and sets the memory
    /// limit.
    pub(crate) fn prepare(&mut self, memory_bytes: usize, seed: u32) -> mlua::Result<()> {
        // A limit of 0 means no limit.
        self.lua.set_memory_limit(0)?;
        if self.lua.used_memory() > self.base_bytes + GARBAGE_BYTES_MAX {
            self.lua.gc_collect()?;
            if self.lua.used_memory() > self.base_bytes + GARBAGE_BYTES_MAX {
                // The collection has not freed enough, so the cached scripts go too.
                self.compiled.clear();
                self.lua.gc_collect()?;
            }
        }

        self.resp3.store(false, Relaxed);
        *self.random.lock() = Random::new(seed);
        *self.json.lock() = Settings::default();

        // The limit comes on top of the memory in use, so that the garbage of earlier runs does not count.
        self.lua.set_memory_limit(self.lua.used_memory() + memory_bytes)?;
        Ok(())
    }

    /// Sets the global `KEYS` or `ARGV`.
    pub(crate) fn set_global(&self, name: &str, values: &[bytes::Bytes]) -> mlua::Result<()> {
        let list = self.lua.create_table_with_capacity(values.len(), 0)?;
        for value in values {
            list.raw_push(self.lua.create_string(value)?)?;
        }

        // The globals must become read-only again even if the write fails.
        self.env.set_readonly(false);
        let written = self.env.raw_set(name, list);
        self.env.set_readonly(true);
        written
    }
}

/// Compiles Lua 5.1 source into a function whose globals are `env`. `name` appears in its error messages. A
/// source that is too long is reported as a syntax error.
fn compile(lua: &Lua, source: &[u8], name: &str, env: &Table) -> mlua::Result<Function> {
    let syntax_error = |message: String| mlua::Error::SyntaxError { message, incomplete_input: false };
    if source.len() > SOURCE_BYTES_MAX {
        return Err(syntax_error(format!("the source exceeds the limit of {SOURCE_BYTES_MAX} bytes")));
    }

    let source = dialect::translate(source).map_err(|error| syntax_error(error.message(name)))?;

    // Only text is accepted: Luau does not verify bytecode.
    let chunk = lua.load(&source[..]).set_name(name).set_mode(ChunkMode::Text);
    chunk.set_environment(env.clone()).into_function()
}

/// Returns to the prelude `true` and the result, or `false` and the error message.
pub(crate) fn ok_or_message(lua: &Lua, result: Result<LuaValue, ScriptError>) -> mlua::Result<MultiValue> {
    let (is_ok, value) = match result {
        Ok(value) => (true, value),
        Err(ScriptError(message)) => (false, message.into_lua(lua)?),
    };
    Ok([LuaValue::Boolean(is_ok), value].into_iter().collect())
}

/// Creates the table `host`, through which `prelude.lua` calls the functions in Rust. Scripts cannot reach
/// it.
fn host(
    lua: &Lua,
    watch: &Arc<LimitGuard>,
    resp3: &Arc<AtomicBool>,
    random: &Arc<Mutex<Random>>,
    json: &Arc<Mutex<Settings>>,
) -> mlua::Result<Table> {
    let host = lua.create_table()?;
    host.raw_set("null", LuaValue::NULL)?;
    host.raw_set("search_product_max", SEARCH_PRODUCT_MAX)?;
    host.raw_set("text_of_number", lua.create_function(|_, number| Ok(format(number, TEXT_DIGITS)))?)?;

    // Handling of errors.
    let guard = watch.clone();
    host.raw_set("is_over", lua.create_function(move |lua, raised| Ok(is_over(lua, &guard, &raised)))?)?;
    host.raw_set("reword", lua.create_function(reword)?)?;

    // `loadstring` and `string.find`.
    host.raw_set("compile", lua.create_function(compile_for_script)?)?;
    host.raw_set("find", lua.create_function(find)?)?;
    host.raw_set("is_plain", lua.create_function(is_plain)?)?;

    // `redis.sha1hex` and `redis.setresp`.
    let sha1hex = |_: &Lua, text: LuaString| Ok(sha_of(&text.as_bytes()));
    host.raw_set("sha1hex", lua.create_function(sha1hex)?)?;
    let uses_resp3 = resp3.clone();
    let set_resp3 = lua.create_function(move |_, resp3| {
        uses_resp3.store(resp3, Relaxed);
        Ok(())
    })?;
    host.raw_set("set_resp3", set_resp3)?;

    // `math.random` and `math.randomseed` share one generator.
    let generator = random.clone();
    let draw = lua.create_function(move |lua, values| ok_or_message(lua, generator.lock().call(values)))?;
    host.raw_set("random", draw)?;
    let generator = random.clone();
    let seed =
        move |lua: &Lua, values| ok_or_message(lua, generator.lock().seed(values).map(|()| LuaValue::Nil));
    host.raw_set("seed", lua.create_function(seed)?)?;

    // The libraries that Redis adds to Lua.
    host.raw_set("bit", bits::library(lua)?)?;
    host.raw_set("json", json::library(lua, watch, json)?)?;
    host.raw_set("structs", structs::library(lua, watch)?)?;
    host.raw_set("msgpack", msgpack::library(lua, watch)?)?;
    Ok(host)
}

/// Whether a limit has stopped the run whose script caught this error. Also detects the memory limit, which
/// Luau reports only as an error.
fn is_over(lua: &Lua, watch: &LimitGuard, raised: &LuaValue) -> bool {
    let is_memory_error = match raised {
        LuaValue::String(text) => text.as_bytes() == b"not enough memory".as_slice(),
        LuaValue::Error(error) => matches!(cause(error), mlua::Error::MemoryError(_)),
        _ => false,
    };

    // With almost no memory left, Lua cannot even report the memory error, so any error counts as one. mlua
    // returns the limit only when it is replaced: it is lifted (0) and set again.
    let limit = lua.set_memory_limit(0).unwrap_or_default();
    let is_nearly_full = limit > 0 && lua.used_memory() + MEMORY_BYTES_MARGIN > limit;
    let _ = lua.set_memory_limit(limit);

    if is_memory_error || is_nearly_full {
        watch.end(Limit::Memory);
    }
    watch.exceeded().is_some()
}

/// Returns the original error of a Rust function, without the wrappers of mlua.
pub(crate) fn cause(error: &mlua::Error) -> &mlua::Error {
    match error {
        mlua::Error::CallbackError { cause: inner, .. } => cause(inner),
        other => other,
    }
}

/// Returns an error as a script must see it: a message of Luau in the words of Lua 5.1, and the error of a
/// function in Rust as its text. Any other value stays as it is.
fn reword(_: &Lua, raised: LuaValue) -> mlua::Result<Reworded> {
    Ok(match raised {
        LuaValue::String(text) => match text.to_str() {
            Ok(words) => Reworded::Text(wording::translate_runtime_error(&words)),
            // Raised by the script: messages of Luau are ASCII.
            Err(_) => Reworded::Same(LuaValue::String(text.clone())),
        },
        LuaValue::Error(error) => Reworded::Text(cause(&error).to_string()),
        other => Reworded::Same(other),
    })
}

/// Result of [`reword`]: the original value, or a new message.
enum Reworded {
    Same(LuaValue),
    Text(String),
}

impl IntoLua for Reworded {
    fn into_lua(self, lua: &Lua) -> mlua::Result<LuaValue> {
        match self {
            Self::Same(value) => Ok(value),
            Self::Text(text) => text.into_lua(lua),
        }
    }
}

/// Implements `loadstring`. Returns a function, or nil and the syntax error.
fn compile_for_script(
    lua: &Lua,
    (source, name, env): (LuaString, LuaString, Table),
) -> mlua::Result<(Option<Function>, Option<String>)> {
    // Luau takes names as C strings, which cannot contain a zero byte.
    let name = name.to_string_lossy().replace('\0', " ");
    match compile(lua, &source.as_bytes(), &name, &env) {
        Ok(chunk) => Ok((Some(chunk), None)),
        Err(mlua::Error::SyntaxError { message, .. }) => {
            Ok((None, Some(wording::translate_compiler_error(&message))))
        }
        Err(other) => Err(other),
    }
}

/// Whether a pattern contains no special characters and matches only itself.
fn is_plain(_: &Lua, pattern: LuaString) -> mlua::Result<bool> {
    Ok(!pattern.as_bytes().iter().any(|byte| b"^$*+?.([%-".contains(byte)))
}

/// Implements `string.find` for plain text, from position `init` on. Returns the positions of the first and
/// last byte of the match. The search is linear in both lengths.
fn find(
    _: &Lua,
    (text, needle, init): (LuaString, LuaString, f64),
) -> mlua::Result<(Option<usize>, Option<usize>)> {
    let text = bytes_of(&text);
    let needle = bytes_of(&needle);

    // Lua counts from 1, and negative positions from the end.
    let skipped = if init < 0.0 { (text.len() as f64 + init).max(0.0) } else { (init - 1.0).max(0.0) };
    let Some(rest) = text.get(skipped as usize..) else { return Ok((None, None)) };

    let Some(offset_in_rest) = memmem::find(rest, &needle) else { return Ok((None, None)) };
    let offset = skipped as usize + offset_in_rest;
    Ok((Some(offset + 1), Some(offset + needle.len())))
}
