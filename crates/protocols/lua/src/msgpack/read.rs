//! MessagePack parser of `cmsgpack.unpack`.

use mlua::{Lua, Value as LuaValue};

use crate::arguments::ScriptError;
use crate::library::{Budget, CallError};
use crate::limits::{STACK_VALUES_MAX, UNPACKED_DEPTH_MAX};

/// Returns at most `limit` values and the number of bytes that they take.
pub(super) fn values(
    lua: &Lua,
    data: &[u8],
    limit: usize,
    budget: Budget,
) -> Result<(Vec<LuaValue>, usize), CallError> {
    let mut reader = Reader { lua, rest: data, budget };
    let mut values = Vec::new();
    while !reader.rest.is_empty() && values.len() < limit {
        // The stack also holds the argument and this value.
        if values.len() + 2 > STACK_VALUES_MAX {
            return Err(stack_overflow());
        }
        values.push(reader.value(0)?);
    }
    Ok((values, data.len() - reader.rest.len()))
}

/// Returns the error of Redis for too many results. Deeply nested tables get it too, since they use the same
/// stack.
fn stack_overflow() -> CallError {
    let message = "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)";
    ScriptError::new(message).into()
}

struct Reader<'a> {
    lua: &'a Lua,
    rest: &'a [u8],
    /// Checks the limits of the run. It is told 0 bytes, because Lua counts the memory of the results.
    budget: Budget<'a>,
}

impl Reader<'_> {
    /// Reads one value that lies inside `depth` tables. Its first byte, the marker, gives the type, and for a
    /// small value also the value or its length. Larger ones follow it, big-endian.
    fn value(&mut self, depth: usize) -> Result<LuaValue, CallError> {
        self.budget.spend(0)?;
        let marker = self.take(1)?[0];
        Ok(match marker {
            // A small integer, map, array or string: the value or the length is in the low bits.
            0x00..=0x7f => LuaValue::Integer(marker.into()),
            0x80..=0x8f => self.map((marker & 0x0f).into(), depth)?,
            0x90..=0x9f => self.array((marker & 0x0f).into(), depth)?,
            0xa0..=0xbf => self.text((marker & 0x1f).into())?,
            0xc0 => LuaValue::Nil,
            0xc2 => LuaValue::Boolean(false),
            0xc3 => LuaValue::Boolean(true),
            // Floats of 32 and 64 bits.
            0xca => LuaValue::Number(f32::from_bits(self.unsigned(4)? as u32).into()),
            0xcb => LuaValue::Number(f64::from_bits(self.unsigned(8)?)),
            // Unsigned, then signed integers of 1, 2, 4 or 8 bytes. As in Redis, unsigned ones from 2^63
            // become negative.
            0xcc..=0xcf => LuaValue::Number(self.unsigned(1 << (marker - 0xcc))?.cast_signed() as f64),
            0xd0..=0xd3 => LuaValue::Number(self.signed(1 << (marker - 0xd0))? as f64),
            // A string whose length has 1, 2 or 4 bytes; an array or a map whose length has 2 or 4.
            0xd9..=0xdb => {
                let length = self.length(1 << (marker - 0xd9))?;
                self.text(length)?
            }
            0xdc | 0xdd => {
                let length = self.length(2 << (marker - 0xdc))?;
                self.array(length, depth)?
            }
            0xde | 0xdf => {
                let length = self.length(2 << (marker - 0xde))?;
                self.map(length, depth)?
            }

            // The integers from -32 to -1.
            0xe0..=0xff => LuaValue::Integer(marker.cast_signed().into()),
            // 0xc1 is unused. The others are the binary and extension types, which Redis does not read.
            0xc1 | 0xc4..=0xc9 | 0xd4..=0xd8 => {
                return Err(ScriptError::new("Bad data format in input.").into());
            }
        })
    }

    /// Reads the next `length` bytes. Fails if the data ends before.
    fn take(&mut self, length: usize) -> Result<&[u8], ScriptError> {
        let (taken, rest) =
            self.rest.split_at_checked(length).ok_or_else(|| ScriptError::new("Missing bytes in input."))?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads a big-endian unsigned integer of `size` bytes.
    fn unsigned(&mut self, size: usize) -> Result<u64, ScriptError> {
        Ok(self.take(size)?.iter().fold(0, |integer, byte| integer << 8 | u64::from(*byte)))
    }

    /// Reads a big-endian signed integer of `size` bytes.
    fn signed(&mut self, size: usize) -> Result<i64, ScriptError> {
        // Shifting up and back down copies the sign into the unused bits.
        let unused_bits = 64 - 8 * size;
        Ok((self.unsigned(size)? << unused_bits).cast_signed() >> unused_bits)
    }

    fn length(&mut self, size: usize) -> Result<usize, ScriptError> {
        Ok(self.unsigned(size)? as usize)
    }

    fn text(&mut self, length: usize) -> Result<LuaValue, CallError> {
        let lua = self.lua;
        Ok(LuaValue::String(lua.create_string(self.take(length)?)?))
    }

    /// Reads `length` items into a table. It grows item by item: allocating by `length` would let five bytes
    /// take all memory.
    fn array(&mut self, length: usize, depth: usize) -> Result<LuaValue, CallError> {
        let depth = descend(depth)?;
        let table = self.lua.create_table()?;
        for index in 1..=length {
            table.raw_set(index, self.value(depth)?)?;
        }
        Ok(LuaValue::Table(table))
    }

    /// Reads `length` pairs of key and value into a table. Lua has no keys nil and NaN, so they are errors.
    fn map(&mut self, length: usize, depth: usize) -> Result<LuaValue, CallError> {
        let depth = descend(depth)?;
        let table = self.lua.create_table()?;
        for _ in 0..length {
            let (key, value) = (self.value(depth)?, self.value(depth)?);
            match &key {
                LuaValue::Nil => return Err(invalid_key("table index is nil")),
                LuaValue::Number(number) if number.is_nan() => return Err(invalid_key("table index is NaN")),
                _ => table.raw_set(key, value)?,
            }
        }
        Ok(LuaValue::Table(table))
    }
}

/// Returns an error of Lua itself, which has no line number.
fn invalid_key(message: &'static str) -> CallError {
    mlua::Error::external(message).into()
}

/// Returns the depth inside one more table, or an error if that exceeds [`UNPACKED_DEPTH_MAX`].
fn descend(depth: usize) -> Result<usize, CallError> {
    if depth < UNPACKED_DEPTH_MAX { Ok(depth + 1) } else { Err(stack_overflow()) }
}
