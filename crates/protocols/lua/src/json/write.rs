//! JSON writer of `cjson.encode`.

use mlua::{Table, Value as LuaValue};

use super::Settings;
use crate::arguments::{ScriptError, type_name};
use crate::library::{Budget, CallError};
use crate::number::format;

/// Encodes a Lua value as JSON.
pub(super) fn document(value: &LuaValue, settings: Settings, budget: Budget) -> Result<Vec<u8>, CallError> {
    let mut writer = Writer { json: Vec::new(), settings, budget };
    writer.value(value, 0)?;
    Ok(writer.json)
}

struct Writer<'a> {
    json: Vec<u8>,
    settings: Settings,
    /// Stops the call when the run is out of time, or `json` exceeds the memory limit.
    budget: Budget<'a>,
}

/// JSON type of a table, which depends on its keys.
enum Shape {
    Array { length: usize },
    Object,
}

impl Writer<'_> {
    /// Appends a value that lies inside `depth` tables.
    fn value(&mut self, value: &LuaValue, depth: usize) -> Result<(), CallError> {
        self.budget.spend(self.json.len())?;
        match value {
            LuaValue::Nil => self.json.extend_from_slice(b"null"),
            // This is `cjson.null`.
            LuaValue::LightUserData(pointer) if pointer.0.is_null() => self.json.extend_from_slice(b"null"),
            LuaValue::Boolean(true) => self.json.extend_from_slice(b"true"),
            LuaValue::Boolean(false) => self.json.extend_from_slice(b"false"),
            LuaValue::Integer(integer) => self.number(*integer as f64)?,
            LuaValue::Number(number) => self.number(*number)?,
            LuaValue::String(text) => self.text(&text.as_bytes()),
            LuaValue::Table(table) => self.table(table, depth + 1)?,
            other => return Err(cannot_serialise(type_name(other), "type not supported")),
        }
        Ok(())
    }

    /// Appends a number. NaN and infinity are errors unless the script has allowed them.
    fn number(&mut self, number: f64) -> Result<(), CallError> {
        if !number.is_finite() && !self.settings.encode_invalid {
            return Err(cannot_serialise("number", "must not be NaN or Inf"));
        }
        self.json.extend_from_slice(format(number, self.settings.digits).as_bytes());
        Ok(())
    }

    /// Appends a string in quotes, with the escapes of lua-cjson, which also escapes `/`.
    fn text(&mut self, text: &[u8]) {
        self.json.push(b'"');
        for byte in text {
            match byte {
                b'"' => self.json.extend_from_slice(b"\\\""),
                b'\\' => self.json.extend_from_slice(b"\\\\"),
                b'/' => self.json.extend_from_slice(b"\\/"),
                b'\n' => self.json.extend_from_slice(b"\\n"),
                b'\r' => self.json.extend_from_slice(b"\\r"),
                b'\t' => self.json.extend_from_slice(b"\\t"),
                0x08 => self.json.extend_from_slice(b"\\b"),
                0x0c => self.json.extend_from_slice(b"\\f"),
                0..0x20 | 0x7f => self.json.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
                // Other bytes are copied, even if they are not valid UTF-8.
                _ => self.json.push(*byte),
            }
        }
        self.json.push(b'"');
    }

    /// Appends a table as an array or an object. The limit on `depth` also stops a table that contains
    /// itself.
    fn table(&mut self, table: &Table, depth: usize) -> Result<(), CallError> {
        if depth > self.settings.encode_depth {
            return Err(ScriptError(format!("Cannot serialise, excessive nesting ({depth})")).into());
        }
        match self.shape(table)? {
            Shape::Array { length } => self.array(table, length, depth),
            Shape::Object => self.object(table, depth),
        }
    }

    /// Decides whether a table is an array: it is if it has keys, and all are positive integers. The greatest
    /// one is its length. An array that is mostly holes is an error, or an object if the script has chosen
    /// that.
    fn shape(&mut self, table: &Table) -> Result<Shape, CallError> {
        let mut length = 0;
        let mut items = 0;
        for pair in table.pairs::<LuaValue, LuaValue>() {
            self.budget.spend(self.json.len())?;
            match pair?.0 {
                LuaValue::Integer(index) if index > 0 => {
                    length = length.max(usize::try_from(index).unwrap_or(usize::MAX));
                    items += 1;
                }
                _ => return Ok(Shape::Object),
            }
        }

        // Each hole is written as `null`, so `{[1000000] = 1}` would take megabytes.
        let Settings { convert_sparse, sparse_ratio, sparse_safe, .. } = self.settings;
        let is_too_sparse = sparse_ratio > 0 && length > items * sparse_ratio && length > sparse_safe;
        if is_too_sparse {
            if !convert_sparse {
                return Err(cannot_serialise("table", "excessively sparse array"));
            }
            return Ok(Shape::Object);
        }

        Ok(if length == 0 { Shape::Object } else { Shape::Array { length } })
    }

    /// Appends the items 1 to `length`, with `null` for a missing one.
    fn array(&mut self, table: &Table, length: usize, depth: usize) -> Result<(), CallError> {
        self.json.push(b'[');
        for index in 1..=length {
            if index > 1 {
                self.json.push(b',');
            }
            self.value(&table.raw_get(index)?, depth)?;
        }
        self.json.push(b']');
        Ok(())
    }

    /// Appends all pairs of a table. A number as a key is put in quotes, because the keys of JSON are
    /// strings.
    fn object(&mut self, table: &Table, depth: usize) -> Result<(), CallError> {
        self.json.push(b'{');
        let mut is_first = true;
        for pair in table.pairs::<LuaValue, LuaValue>() {
            let (key, value) = pair?;
            if !is_first {
                self.json.push(b',');
            }
            is_first = false;

            match &key {
                LuaValue::String(text) => self.text(&text.as_bytes()),
                LuaValue::Integer(_) | LuaValue::Number(_) => {
                    self.json.push(b'"');
                    self.value(&key, depth)?;
                    self.json.push(b'"');
                }
                other => {
                    return Err(cannot_serialise(type_name(other), "table key must be a number or string"));
                }
            }

            self.json.push(b':');
            self.value(&value, depth)?;
        }
        self.json.push(b'}');
        Ok(())
    }
}

fn cannot_serialise(kind: &str, why: &str) -> CallError {
    ScriptError(format!("Cannot serialise {kind}: {why}")).into()
}
