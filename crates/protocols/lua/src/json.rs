//! Library `cjson`: reads and writes JSON like Redis's copy of lua-cjson. A table whose keys are all positive
//! integers becomes an array, with `null` for missing items; one that is mostly holes is an error. An empty
//! table becomes an object. Numbers have 14 digits.

mod read;
mod write;

use std::sync::Arc;

use mlua::{Lua, MultiValue, Table, Value as LuaValue};
use parking_lot::Mutex;

use crate::arguments::{Arguments, ScriptError};
use crate::library::{Budget, CallError, reply};
use crate::limits::JSON_DEPTH_MAX;
use crate::number::TEXT_DIGITS;
use crate::watch::LimitGuard;

/// Settings that a script can change. Unlike in Redis, a change ends with the run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Settings {
    /// Whether a sparse table becomes an object. Otherwise it is an error.
    convert_sparse: bool,
    /// A table is sparse if its length exceeds both `sparse_safe` and `sparse_ratio` times the number of its
    /// items. 0 turns the check off.
    sparse_ratio: usize,
    /// Length up to which no table is sparse.
    sparse_safe: usize,
    /// Maximum nesting of tables in `encode`.
    encode_depth: usize,
    /// Maximum nesting of arrays and objects in `decode`.
    decode_depth: usize,
    /// Significant digits of an encoded number.
    digits: usize,
    /// Has no effect. It exists so that scripts can set it and read it back.
    keep_buffer: bool,
    /// Whether `encode` accepts NaN and infinity, which JSON does not have.
    encode_invalid: bool,
    /// Whether `decode` accepts `nan`, `inf` and hexadecimal numbers.
    decode_invalid: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            convert_sparse: false,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_depth: JSON_DEPTH_MAX,
            decode_depth: JSON_DEPTH_MAX,
            digits: TEXT_DIGITS,
            keep_buffer: true,
            encode_invalid: false,
            decode_invalid: true,
        }
    }
}

/// Creates a table of the functions by name. Each returns its results as [`reply`] describes.
pub(crate) fn library(
    lua: &Lua,
    watch: &Arc<LimitGuard>,
    settings: &Arc<Mutex<Settings>>,
) -> mlua::Result<Table> {
    let library = lua.create_table()?;

    let guard = watch.clone();
    let shared_settings = settings.clone();
    let encode = move |lua: &Lua, values: MultiValue| {
        let settings = *shared_settings.lock();
        let json = encode(values, settings, &guard);
        reply(lua, json.and_then(|json| Ok(vec![LuaValue::String(lua.create_string(json)?)])))
    };
    library.raw_set("encode", lua.create_function(encode)?)?;

    let guard = watch.clone();
    let shared_settings = settings.clone();
    let decode = move |lua: &Lua, values: MultiValue| {
        let settings = *shared_settings.lock();
        reply(lua, decode(lua, values, settings, &guard).map(|value| vec![value]))
    };
    library.raw_set("decode", lua.create_function(decode)?)?;

    for (name, set) in SETTERS {
        let settings = settings.clone();
        let function = move |lua: &Lua, values: MultiValue| {
            let mut arguments = Arguments::new(name, values);
            reply(lua, set(&mut settings.lock(), &mut arguments).map_err(CallError::from))
        };
        library.raw_set(name, lua.create_function(function)?)?;
    }
    Ok(library)
}

/// Implements `cjson.encode(value)`.
fn encode(values: MultiValue, settings: Settings, watch: &LimitGuard) -> Result<Vec<u8>, CallError> {
    let mut arguments = Arguments::new("encode", values);
    if arguments.count() != 1 {
        return Err(arguments.wrong(1, "expected 1 argument").into());
    }
    write::document(&arguments.value().unwrap_or(LuaValue::Nil), settings, Budget::new(watch))
}

/// Implements `cjson.decode(text)`.
fn decode(
    lua: &Lua,
    values: MultiValue,
    settings: Settings,
    watch: &LimitGuard,
) -> Result<LuaValue, CallError> {
    let mut arguments = Arguments::new("decode", values);
    if arguments.count() != 1 {
        return Err(arguments.wrong(1, "expected 1 argument").into());
    }
    read::document(lua, &arguments.text()?, settings, Budget::new(watch))
}

type Setter = fn(&mut Settings, &mut Arguments) -> Result<Vec<LuaValue>, ScriptError>;

/// Functions that change a setting if they get an argument, and return the current value.
const SETTERS: [(&str, Setter); 7] = [
    ("encode_sparse_array", |settings, arguments| {
        set_flag(&mut settings.convert_sparse, arguments)?;
        set_integer(&mut settings.sparse_ratio, arguments, 2, 0, i32::MAX as usize)?;
        set_integer(&mut settings.sparse_safe, arguments, 3, 0, i32::MAX as usize)?;
        let Settings { convert_sparse, sparse_ratio, sparse_safe, .. } = *settings;
        Ok(vec![LuaValue::Boolean(convert_sparse), lua_number(sparse_ratio), lua_number(sparse_safe)])
    }),
    ("encode_max_depth", |settings, arguments| set_depth(&mut settings.encode_depth, arguments)),
    ("decode_max_depth", |settings, arguments| set_depth(&mut settings.decode_depth, arguments)),
    ("encode_number_precision", |settings, arguments| {
        set_integer(&mut settings.digits, arguments, 1, 1, TEXT_DIGITS)?;
        Ok(vec![lua_number(settings.digits)])
    }),
    ("encode_keep_buffer", |settings, arguments| {
        set_flag(&mut settings.keep_buffer, arguments)?;
        Ok(vec![LuaValue::Boolean(settings.keep_buffer)])
    }),
    ("encode_invalid_numbers", |settings, arguments| {
        set_flag(&mut settings.encode_invalid, arguments)?;
        Ok(vec![LuaValue::Boolean(settings.encode_invalid)])
    }),
    ("decode_invalid_numbers", |settings, arguments| {
        set_flag(&mut settings.decode_invalid, arguments)?;
        Ok(vec![LuaValue::Boolean(settings.decode_invalid)])
    }),
];

/// Sets a maximum nesting. A value above [`JSON_DEPTH_MAX`] is lowered to it, because reading and writing
/// recurse.
fn set_depth(depth: &mut usize, arguments: &mut Arguments) -> Result<Vec<LuaValue>, ScriptError> {
    let mut requested = *depth;
    set_integer(&mut requested, arguments, 1, 1, i32::MAX as usize)?;
    *depth = requested.min(JSON_DEPTH_MAX);
    Ok(vec![lua_number(*depth)])
}

/// Sets a flag to the next argument, which must be a boolean. Leaves it as it is if the argument is nil or
/// missing.
fn set_flag(flag: &mut bool, arguments: &mut Arguments) -> Result<(), ScriptError> {
    match arguments.value() {
        None | Some(LuaValue::Nil) => Ok(()),
        Some(LuaValue::Boolean(requested)) => {
            *flag = requested;
            Ok(())
        }
        Some(_) => Err(arguments.wrong(1, "invalid option")),
    }
}

/// Sets `size` to the next argument, which must be an integer from `min` to `max`. Leaves it as it is if
/// there is no further argument. `position` is that of the argument, for the error message.
fn set_integer(
    size: &mut usize,
    arguments: &mut Arguments,
    position: usize,
    min: usize,
    max: usize,
) -> Result<(), ScriptError> {
    if arguments.count() == 0 {
        return Ok(());
    }

    let requested =
        usize::try_from(arguments.integer()?).ok().filter(|requested| (min..=max).contains(requested));
    let why = format!("expected integer between {min} and {max}");
    *size = requested.ok_or_else(|| arguments.wrong(position, &why))?;
    Ok(())
}

fn lua_number(count: usize) -> LuaValue {
    LuaValue::Number(count as f64)
}
