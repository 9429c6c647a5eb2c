//! Library `cmsgpack`: reads and writes MessagePack like Redis's copy of lua-cmsgpack 0.4.0. A number without
//! a fraction becomes an integer. A table with the keys 1 to n becomes an array, as does an empty one. Any
//! other becomes a map.

mod read;
mod write;

use std::sync::Arc;

use mlua::{Lua, MultiValue, Table, Value as LuaValue};

use crate::arguments::{Arguments, ScriptError};
use crate::library::{self, Budget, CallError, Function};
use crate::watch::LimitGuard;

const FUNCTIONS: [(&str, Function); 4] =
    [("pack", pack), ("unpack", unpack), ("unpack_one", unpack_one), ("unpack_limit", unpack_limit)];

/// Creates a table of the functions by name. Each returns its results as [`library::reply`] describes.
pub(crate) fn library(lua: &Lua, watch: &Arc<LimitGuard>) -> mlua::Result<Table> {
    library::library(lua, watch, &FUNCTIONS)
}

/// Implements `cmsgpack.pack(…)`, which returns one string with all its arguments, one after the other.
fn pack(lua: &Lua, values: MultiValue, budget: Budget) -> Result<Vec<LuaValue>, CallError> {
    if values.is_empty() {
        // Redis reports this as an error in argument #0.
        return Err(Arguments::new("pack", values).wrong(0, "MessagePack pack needs input.").into());
    }
    let packed = write::values(&values, budget)?;
    Ok(vec![LuaValue::String(lua.create_string(packed)?)])
}

/// Implements `cmsgpack.unpack(data)`, which returns all values.
fn unpack(lua: &Lua, values: MultiValue, budget: Budget) -> Result<Vec<LuaValue>, CallError> {
    let data = Arguments::new("unpack", values).text()?;
    read::values(lua, &data, usize::MAX, budget).map(|(values, _)| values)
}

/// Implements `cmsgpack.unpack_one(data [, offset])`, which returns the offset of the next value, or -1 at
/// the end, and the value.
fn unpack_one(lua: &Lua, values: MultiValue, budget: Budget) -> Result<Vec<LuaValue>, CallError> {
    let mut arguments = Arguments::new("unpack_one", values);
    let (data, offset) = (arguments.text()?, arguments.long_or(0)?);
    unpack_from(lua, &data, 1, offset, budget)
}

/// Implements `cmsgpack.unpack_limit(data, limit [, offset])`, which returns the offset of the next value, or
/// -1 at the end, and at most `limit` values.
fn unpack_limit(lua: &Lua, values: MultiValue, budget: Budget) -> Result<Vec<LuaValue>, CallError> {
    let mut arguments = Arguments::new("unpack_limit", values);
    let (data, limit, offset) = (arguments.text()?, arguments.long()?, arguments.long_or(0)?);
    if limit == 0 && offset == 0 {
        // Redis treats this as `unpack`.
        return read::values(lua, &data, usize::MAX, budget).map(|(values, _)| values);
    }
    unpack_from(lua, &data, limit, offset, budget)
}

/// Unpacks at most `limit` values from the byte `offset` on, counted from 0. Returns first the offset of the
/// next value, or -1 at the end of the data, and then the values.
fn unpack_from(
    lua: &Lua,
    data: &[u8],
    limit: i64,
    offset: i64,
    budget: Budget,
) -> Result<Vec<LuaValue>, CallError> {
    // Redis prints the offset as 32 bits, and the length of the data as the limit.
    let printed = offset as i32;
    let length = data.len();
    let (Ok(limit), Ok(offset)) = (usize::try_from(limit), usize::try_from(offset)) else {
        let message = format!("Invalid request to unpack with offset of {printed} and limit of {length}.");
        return Err(ScriptError(message).into());
    };
    let Some(rest) = data.get(offset..) else {
        let message = format!("Start offset {printed} greater than input length {length}.");
        return Err(ScriptError(message).into());
    };

    let (mut values, bytes_read) = read::values(lua, rest, limit, budget)?;
    let next = if bytes_read == rest.len() { -1.0 } else { (offset + bytes_read) as f64 };
    values.insert(0, LuaValue::Number(next));
    Ok(values)
}
