//! Converts replies to Lua values and results of scripts to replies, as Redis does.
//!
//! | reply | in Lua | after `redis.setresp(3)` |
//! |---|---|---|
//! | nil | `false` | `nil` |
//! | status, error | `{ok=…}`, `{err=…}` | the same |
//! | map, set | a flat array | `{map={…}}`, `{set={member=true, …}}` |
//! | double, bool | a string, 1 or 0 | `{double=…}`, a boolean |
//!
//! In a result, a number is truncated to an integer, `true` becomes 1 and `false` nil (booleans after
//! `redis.setresp(3)`), and an array ends before its first `nil`. The tables above are accepted in either
//! protocol. Functions and all other types become nil. A result that is too large or nested too deeply stops
//! the run.

use bytes::Bytes;
use mlua::{Lua, Table, Value as LuaValue};

use crate::Value;
use crate::error::Limit;
use crate::limits::RESULT_DEPTH_MAX;
use crate::number::{ARGUMENT_DIGITS, format, to_integer};
use crate::watch::LimitGuard;

/// Converts the reply of a command for the script. `resp3` is whether the script has called
/// `redis.setresp(3)`.
pub(crate) fn into_lua(lua: &Lua, value: Value, resp3: bool) -> mlua::Result<LuaValue> {
    let text = |bytes: Bytes| lua.create_string(&bytes).map(LuaValue::String);
    let list = |values: Vec<Value>| {
        let table = lua.create_table_with_capacity(values.len(), 0)?;
        for value in values {
            table.raw_push(into_lua(lua, value, resp3)?)?;
        }
        Ok(LuaValue::Table(table))
    };

    match value {
        Value::Nil if resp3 => Ok(LuaValue::Nil),
        Value::Nil => Ok(LuaValue::Boolean(false)),
        Value::Bool(flag) if resp3 => Ok(LuaValue::Boolean(flag)),
        Value::Bool(flag) => Ok(LuaValue::Integer(flag.into())),
        // As in Redis, integers above 2^53 lose digits.
        Value::Integer(integer) => Ok(LuaValue::Number(integer as f64)),
        Value::Double(number) if resp3 => tagged(lua, "double", LuaValue::Number(number)),
        Value::Double(number) => text(format(number, ARGUMENT_DIGITS).into()),
        Value::BigNumber(digits) if resp3 => tagged(lua, "big_number", text(digits)?),
        Value::BigNumber(digits) => text(digits),
        Value::Bulk(bytes) => text(bytes),
        Value::Verbatim { format, text: words } if resp3 => {
            let inner = lua.create_table()?;
            inner.raw_set("format", text(format)?)?;
            inner.raw_set("string", text(words)?)?;
            tagged(lua, "verbatim_string", LuaValue::Table(inner))
        }
        Value::Verbatim { text: words, .. } => text(words),
        Value::Status(line) => tagged(lua, "ok", text(line)?),
        Value::Error(line) => tagged(lua, "err", text(line)?),
        Value::Array(values) => list(values),
        Value::Map(pairs) if resp3 => {
            let inner = lua.create_table()?;
            for (key, value) in pairs {
                inner.raw_set(into_lua(lua, key, resp3)?, into_lua(lua, value, resp3)?)?;
            }
            tagged(lua, "map", LuaValue::Table(inner))
        }
        Value::Map(pairs) => list(pairs.into_iter().flat_map(|(key, value)| [key, value]).collect()),
        Value::Set(members) if resp3 => {
            let inner = lua.create_table()?;
            for member in members {
                inner.raw_set(into_lua(lua, member, resp3)?, true)?;
            }
            tagged(lua, "set", LuaValue::Table(inner))
        }
        Value::Set(members) => list(members),
    }
}

/// Returns the table `{tag = value}`, by which Redis marks a type of reply that Lua does not have.
fn tagged(lua: &Lua, tag: &str, value: LuaValue) -> mlua::Result<LuaValue> {
    let table = lua.create_table_with_capacity(0, 1)?;
    table.raw_set(tag, value)?;
    Ok(LuaValue::Table(table))
}

/// Reason why a run has no result that can be converted.
pub(crate) enum ConversionError {
    Limit(Limit),
    Lua(mlua::Error),
}

impl From<mlua::Error> for ConversionError {
    fn from(error: mlua::Error) -> Self {
        Self::Lua(error)
    }
}

/// Converts the result of a script. Ignores metamethods, so that no code of the script runs during the
/// conversion.
pub(crate) struct Results<'a> {
    pub(crate) watch: &'a LimitGuard,
    /// Whether the script chose RESP3. If so, booleans stay booleans.
    pub(crate) resp3: bool,
    /// Memory that the converted result can still take.
    pub(crate) bytes_left: usize,
}

impl Results<'_> {
    /// Converts the value that a script has returned to the reply for the client.
    pub(crate) fn take(&mut self, value: LuaValue) -> Result<Value, ConversionError> {
        self.convert(value, 0)
    }

    /// Converts a value that lies inside `depth` tables.
    fn convert(&mut self, value: LuaValue, depth: usize) -> Result<Value, ConversionError> {
        if depth > RESULT_DEPTH_MAX {
            return Err(ConversionError::Limit(Limit::ResultDepth));
        }
        self.charge(size_of::<Value>())?;

        Ok(match value {
            LuaValue::Boolean(flag) if self.resp3 => Value::Bool(flag),
            LuaValue::Boolean(true) => Value::Integer(1),
            LuaValue::Integer(integer) => Value::Integer(integer),
            LuaValue::Number(number) => Value::Integer(to_integer(number)),
            LuaValue::String(text) => Value::Bulk(self.text(&text)?),
            LuaValue::Table(table) => self.table(&table, depth)?,
            _ => Value::Nil,
        })
    }

    /// Converts a table. A field such as `err`, `ok` or `map` marks the type of the reply, and the first one
    /// that is found decides. A table without such a field is an array.
    fn table(&mut self, table: &Table, depth: usize) -> Result<Value, ConversionError> {
        // Each table costs a dozen lookups, and a result can contain the same table many times. So the limits
        // of time and steps still apply.
        if let Some(limit) = self.watch.check() {
            return Err(ConversionError::Limit(limit));
        }

        if let LuaValue::String(text) = table.raw_get("err")? {
            // Redis leaves out line breaks at the end of an error, but not at the end of a status.
            let text = self.text(&text)?;
            let end = text.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n')).map_or(0, |last| last + 1);
            return Ok(Value::Error(one_line(&text[..end])));
        }
        if let Some(line) = self.line(table, "ok")? {
            return Ok(Value::Status(line));
        }

        // The types of RESP3.
        match table.raw_get("double")? {
            LuaValue::Number(number) => return Ok(Value::Double(number)),
            LuaValue::Integer(integer) => return Ok(Value::Double(integer as f64)),
            _ => {}
        }
        if let LuaValue::Table(pairs) = table.raw_get("map")? {
            return self.map(&pairs, depth);
        }
        if let LuaValue::Table(members) = table.raw_get("set")? {
            return self.set(&members, depth);
        }
        if let Some(digits) = self.line(table, "big_number")? {
            return Ok(Value::BigNumber(digits));
        }
        if let LuaValue::Table(verbatim) = table.raw_get("verbatim_string")?
            && let LuaValue::String(format) = verbatim.raw_get("format")?
            && let LuaValue::String(text) = verbatim.raw_get("string")?
        {
            return Ok(Value::Verbatim { format: self.text(&format)?, text: self.text(&text)? });
        }

        self.array(table, depth)
    }

    /// Converts the items from index 1 up to the first nil.
    fn array(&mut self, table: &Table, depth: usize) -> Result<Value, ConversionError> {
        let mut values = Vec::new();
        loop {
            match table.raw_get(values.len() + 1)? {
                LuaValue::Nil => return Ok(Value::Array(values)),
                value => values.push(self.convert(value, depth + 1)?),
            }
        }
    }

    /// Converts the inner table of `{map = {…}}`.
    fn map(&mut self, table: &Table, depth: usize) -> Result<Value, ConversionError> {
        let mut pairs = Vec::new();
        for pair in table.pairs::<LuaValue, LuaValue>() {
            let (key, value) = pair?;
            pairs.push((self.convert(key, depth + 1)?, self.convert(value, depth + 1)?));
        }
        Ok(Value::Map(pairs))
    }

    /// Converts the inner table of `{set = {…}}`. Its keys are the members, and its values are ignored.
    fn set(&mut self, table: &Table, depth: usize) -> Result<Value, ConversionError> {
        let mut members = Vec::new();
        for pair in table.pairs::<LuaValue, LuaValue>() {
            members.push(self.convert(pair?.0, depth + 1)?);
        }
        Ok(Value::Set(members))
    }

    /// Returns a string field as one line of the protocol, or `None` if the field is missing or no string.
    fn line(&mut self, table: &Table, field: &str) -> Result<Option<Bytes>, ConversionError> {
        let LuaValue::String(text) = table.raw_get(field)? else { return Ok(None) };
        Ok(Some(one_line(&self.text(&text)?)))
    }

    /// Copies a string, and counts it against the size limit of the result.
    fn text(&mut self, text: &mlua::LuaString) -> Result<Bytes, ConversionError> {
        let text = text.as_bytes();
        self.charge(text.len())?;
        Ok(Bytes::copy_from_slice(&text))
    }

    /// Counts `bytes` against the size limit of the result.
    fn charge(&mut self, bytes: usize) -> Result<(), ConversionError> {
        self.bytes_left =
            self.bytes_left.checked_sub(bytes).ok_or(ConversionError::Limit(Limit::ResultSize))?;
        Ok(())
    }
}

/// Replaces line breaks by spaces: a line break would end the protocol's line early.
pub(crate) fn one_line(text: &[u8]) -> Bytes {
    text.iter().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }).collect()
}
