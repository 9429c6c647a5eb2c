//! Library `cjson`: reads and writes JSON like Redis's copy of lua-cjson. A table whose keys are all positive integers
//! becomes an array, with `null` for missing items; one that is mostly holes is an error. An empty table becomes an
//! object. Numbers have 14 digits.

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
    /// A table is sparse if its length exceeds both `sparse_safe` and `sparse_ratio` times the number of its items. 0 turns
    /// the check off.
    sparse_ratio: usize,
    /// Length up to which no table is sparse.
    sparse_safe: usize,
    encode_depth: usize,
    decode_depth: usize,
    digits: usize,
    keep_buffer: bool,
    encode_invalid: bool,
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
    let (watching, settled) = (watch.clone(), settings.clone());
    let encode = move |lua: &Lua, values: MultiValue| {
        let settings = *settled.lock();
        let json = encode(values, settings, &watching);
        reply(lua, json.and_then(|json| Ok(vec![LuaValue::String(lua.create_string(json)?)])))
    };
    library.raw_set("encode", lua.create_function(encode)?)?;
    let (watching, settled) = (watch.clone(), settings.clone());
    let decode = move |lua: &Lua, values: MultiValue| {
        let settings = *settled.lock();
        reply(lua, decode(lua, values, settings, &watching).map(|value| vec![value]))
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

fn encode(values: MultiValue, settings: Settings, watch: &LimitGuard) -> Result<Vec<u8>, CallError> {
    let mut arguments = Arguments::new("encode", values);
    if arguments.count() != 1 {
        return Err(arguments.wrong(1, "expected 1 argument").into());
    }
    write::document(&arguments.value().unwrap_or(LuaValue::Nil), settings, Budget::new(watch))
}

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
        flag(&mut settings.convert_sparse, arguments)?;
        size(&mut settings.sparse_ratio, arguments, 2, 0, i32::MAX as usize)?;
        size(&mut settings.sparse_safe, arguments, 3, 0, i32::MAX as usize)?;
        let Settings { convert_sparse, sparse_ratio, sparse_safe, .. } = *settings;
        Ok(vec![LuaValue::Boolean(convert_sparse), count(sparse_ratio), count(sparse_safe)])
    }),
    ("encode_max_depth", |settings, arguments| depth(&mut settings.encode_depth, arguments)),
    ("decode_max_depth", |settings, arguments| depth(&mut settings.decode_depth, arguments)),
    ("encode_number_precision", |settings, arguments| {
        size(&mut settings.digits, arguments, 1, 1, TEXT_DIGITS)?;
        Ok(vec![count(settings.digits)])
    }),
    ("encode_keep_buffer", |settings, arguments| {
        flag(&mut settings.keep_buffer, arguments)?;
        Ok(vec![LuaValue::Boolean(settings.keep_buffer)])
    }),
    ("encode_invalid_numbers", |settings, arguments| {
        flag(&mut settings.encode_invalid, arguments)?;
        Ok(vec![LuaValue::Boolean(settings.encode_invalid)])
    }),
    ("decode_invalid_numbers", |settings, arguments| {
        flag(&mut settings.decode_invalid, arguments)?;
        Ok(vec![LuaValue::Boolean(settings.decode_invalid)])
    }),
];

/// Sets a maximum nesting. A value above [`JSON_DEPTH_MAX`] is lowered to it, because reading and writing recurse.
fn depth(depth: &mut usize, arguments: &mut Arguments) -> Result<Vec<LuaValue>, ScriptError> {
    let mut asked = *depth;
    size(&mut asked, arguments, 1, 1, i32::MAX as usize)?;
    *depth = asked.min(JSON_DEPTH_MAX);
    Ok(vec![count(*depth)])
}

fn flag(flag: &mut bool, arguments: &mut Arguments) -> Result<(), ScriptError> {
    match arguments.value() {
        None | Some(LuaValue::Nil) => Ok(()),
        Some(LuaValue::Boolean(asked)) => {
            *flag = asked;
            Ok(())
        }
        Some(_) => Err(arguments.wrong(1, "invalid option")),
    }
}

fn size(
    size: &mut usize,
    arguments: &mut Arguments,
    place: usize,
    min: usize,
    max: usize,
) -> Result<(), ScriptError> {
    if arguments.count() == 0 {
        return Ok(());
    }
    let asked = usize::try_from(arguments.integer()?).ok().filter(|asked| (min..=max).contains(asked));
    let why = format!("expected integer between {min} and {max}");
    *size = asked.ok_or_else(|| arguments.wrong(place, &why))?;
    Ok(())
}

fn count(count: usize) -> LuaValue {
    LuaValue::Number(count as f64)
}
