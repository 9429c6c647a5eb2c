//! Library `struct`: packs values into the bytes of a C structure and unpacks them, like Redis's copy of
//! Roberto Ierusalimschy's library on a 64-bit machine.
//!
//! | option | value | bytes |
//! |---|---|---|
//! | `b` `B`, `h` `H`, `l` `L`, `T` | integer; capitals are unsigned | 1, 2, 8, 8 |
//! | `i[n]` `I[n]` | integer | `n`, or 4 |
//! | `f`, `d` | number | 4, 8 |
//! | `c[n]` | string | `n`, or 1 |
//! | `c0` | string | all; `unpack` takes the value before as the length |
//! | `s` | string | all, and a zero byte |
//! | `x` | none | 1 |
//! | `>` `<` `![n]`, space | none | big endian, little endian, alignment of `n` or 8, ignored |
//!
//! `budget.spend(n)` fails once the run has exceeded a limit. `n` is the size of the output that is built
//! outside the Lua state.

use std::sync::Arc;

use memchr::memchr;
use mlua::{Lua, MultiValue, Table, Value as LuaValue};

use crate::arguments::{Arguments, ScriptError, number_of};
use crate::library::{self, Budget, CallError, Function};
use crate::limits::STACK_VALUES_MAX;
use crate::number::to_unsigned;
use crate::watch::LimitGuard;

/// The largest `n` of `i[n]`.
const INTEGER_BYTES_MAX: usize = 32;

/// The alignment of `!` without a number.
const ALIGNMENT_DEFAULT: i32 = 8;

const FUNCTIONS: [(&str, Function); 3] = [("pack", pack), ("unpack", unpack), ("size", size)];

/// Creates a table of the functions by name. Each returns its results as [`library::reply`] describes.
pub(crate) fn library(lua: &Lua, watch: &Arc<LimitGuard>) -> mlua::Result<Table> {
    library::library(lua, watch, &FUNCTIONS)
}

/// Implements `struct.pack(format, …)`, which returns the values as one string of bytes.
fn pack(lua: &Lua, mut values: MultiValue, mut budget: Budget) -> Result<Vec<LuaValue>, CallError> {
    if !values.is_empty() {
        // Redis's error says "got nil" for a missing value, but "got no value" for a missing format.
        values.push_back(LuaValue::Nil);
    }

    let mut arguments = Arguments::new("pack", values);
    let format = arguments.text()?;
    let mut format = Format::new(&format);

    let mut packed = Vec::new();
    while let Some(Field { option, size, padding }) = format.next_field(packed.len())? {
        budget.spend(packed.len())?;
        packed.resize(packed.len() + padding, 0);
        match option {
            b'b' | b'B' | b'h' | b'H' | b'l' | b'L' | b'T' | b'i' | b'I' => {
                // The number has 8 bytes. A smaller field takes the low ones, and a larger one is filled with
                // zeros.
                let mut bytes = [0; INTEGER_BYTES_MAX];
                bytes[..8].copy_from_slice(&to_unsigned(arguments.number()?).to_le_bytes());
                format.put(&mut packed, &bytes[..size]);
            }
            b'f' => format.put(&mut packed, &(arguments.number()? as f32).to_le_bytes()),
            b'd' => format.put(&mut packed, &arguments.number()?.to_le_bytes()),
            b'x' => packed.push(0),
            b'c' | b's' => {
                let text = arguments.text()?;

                // `s` and `c0` have no size of their own: they take the whole string.
                let size = if size == 0 { text.len() } else { size };

                // Redis reports the argument after the short one.
                let text = text
                    .get(..size)
                    .ok_or_else(|| arguments.wrong(arguments.taken() + 1, "string too short"))?;

                budget.spend(packed.len() + size)?;
                packed.extend_from_slice(text);
                if option == b's' {
                    packed.push(0);
                }
            }
            _ => format.apply_control(&arguments, option)?,
        }
    }
    Ok(vec![LuaValue::String(lua.create_string(packed)?)])
}

/// Implements `struct.unpack(format, data [, position])`. Returns the values, and then the position of the
/// first byte that was not read. Positions count from 1.
fn unpack(lua: &Lua, values: MultiValue, mut budget: Budget) -> Result<Vec<LuaValue>, CallError> {
    let mut arguments = Arguments::new("unpack", values);
    let format = arguments.text()?;
    let data = arguments.text()?;
    // As an unsigned number, a negative position is beyond any data.
    let position = arguments.long_or(1)?.cast_unsigned() as usize;

    let too_short = || arguments.wrong(2, "data string too short");
    let bytes_at = |offset: usize, size| {
        offset.checked_add(size).and_then(|end| data.get(offset..end)).ok_or_else(too_short)
    };
    let mut offset =
        position.checked_sub(1).ok_or_else(|| arguments.wrong(3, "offset must be 1 or greater"))?;

    let mut format = Format::new(&format);
    let mut values = Vec::new();
    while let Some(Field { option, mut size, padding }) = format.next_field(offset)? {
        budget.spend(0)?;
        offset = offset.wrapping_add(padding);
        let bytes = bytes_at(offset, size)?;

        // The stack also holds the two arguments, this value and the next position.
        if values.len() + 4 > STACK_VALUES_MAX {
            return Err(ScriptError::new("stack overflow (too many results)").into());
        }

        match option {
            b'b' | b'B' | b'h' | b'H' | b'l' | b'L' | b'T' | b'i' | b'I' => {
                // The options in lower case are the signed ones.
                values.push(LuaValue::Number(format.integer(bytes, option.is_ascii_lowercase())));
            }
            b'f' => values.push(LuaValue::Number(f32::from_le_bytes(format.little_endian(bytes)).into())),
            b'd' => values.push(LuaValue::Number(f64::from_le_bytes(format.little_endian(bytes)))),
            b'x' => {}
            b'c' => {
                // `c0` takes its length from the value before it, which is then not returned.
                if size == 0 {
                    let length = values.pop().as_ref().and_then(number_of);
                    let length =
                        length.ok_or_else(|| ScriptError::new("format 'c0' needs a previous size"))?;
                    size = to_unsigned(length) as usize;
                }
                values.push(LuaValue::String(lua.create_string(bytes_at(offset, size)?)?));
            }
            b's' => {
                let length = memchr(0, &data[offset..]);
                let length = length.ok_or_else(|| ScriptError::new("unfinished string in data"))?;
                values.push(LuaValue::String(lua.create_string(&data[offset..offset + length])?));
                // The zero byte is skipped too.
                size = length + 1;
            }
            _ => format.apply_control(&arguments, option)?,
        }
        offset = offset.wrapping_add(size);
    }

    values.push(lua_number(offset.wrapping_add(1)));
    Ok(values)
}

/// Implements `struct.size(format)`: the number of bytes that `pack` would return, with padding. A format
/// with a string of variable length is an error.
fn size(_: &Lua, values: MultiValue, mut budget: Budget) -> Result<Vec<LuaValue>, CallError> {
    let mut arguments = Arguments::new("size", values);
    let format = arguments.text()?;
    let mut format = Format::new(&format);

    let mut total = 0_usize;
    while let Some(Field { option, size, padding }) = format.next_field(total)? {
        budget.spend(0)?;
        match option {
            b's' => return Err(arguments.wrong(1, "option 's' has no fixed size").into()),
            b'c' if size == 0 => return Err(arguments.wrong(1, "option 'c0' has no fixed size").into()),
            // `struct.size` ignores unknown letters and digits; `pack` and `unpack` reject them.
            _ if option.is_ascii_alphanumeric() => {}
            _ => format.apply_control(&arguments, option)?,
        }
        total = total.wrapping_add(padding).wrapping_add(size);
    }
    Ok(vec![lua_number(total)])
}

/// Converts a position or a size for the script. It is read as a signed integer, so one from 2^63 is
/// negative.
fn lua_number(position: usize) -> LuaValue {
    LuaValue::Number((position as u64).cast_signed() as f64)
}

/// Parser of a format string.
struct Format<'a> {
    rest: &'a [u8],
    is_big_endian: bool,
    /// Greatest alignment of a field, set by `!`. At 1, no field is padded.
    alignment: usize,
}

/// An option, the size of its value, and the bytes before it that align it.
struct Field {
    option: u8,
    size: usize,
    padding: usize,
}

impl<'a> Format<'a> {
    fn new(format: &'a [u8]) -> Self {
        // A zero byte ends the format, as it ends every string in C.
        let rest = memchr(0, format).map_or(format, |end| &format[..end]);
        Self { rest, is_big_endian: false, alignment: 1 }
    }

    /// Reads the next option, for a value at the byte offset `position`. An option without a value, such as
    /// `>`, has size 0, and the caller must pass it to [`Self::apply_control`].
    fn next_field(&mut self, position: usize) -> Result<Option<Field>, ScriptError> {
        let Some((&option, rest)) = self.rest.split_first() else { return Ok(None) };
        self.rest = rest;

        let size = match option {
            b'b' | b'B' | b'x' => 1,
            b'h' | b'H' => 2,
            b'f' => 4,
            b'l' | b'L' | b'T' | b'd' => 8,
            b'c' => self.number(1)? as usize,
            b'i' | b'I' => {
                let size = self.number(4)? as usize;
                if size > INTEGER_BYTES_MAX {
                    let message = format!("integral size {size} is larger than limit of {INTEGER_BYTES_MAX}");
                    return Err(ScriptError(message));
                }
                size
            }
            _ => 0,
        };

        // A field is aligned to its own size, but at most to the alignment of the format. A string is not
        // aligned.
        let aligned = size.min(self.alignment);
        let padding = match (option, aligned) {
            (b'c', _) | (_, 0) => 0,
            // As Redis computes it for every size, though it aligns only powers of 2.
            _ => (aligned - (position & (aligned - 1))) & (aligned - 1),
        };
        Ok(Some(Field { option, size, padding }))
    }

    /// Applies an option without a value: byte order or alignment. An unknown option is an error.
    fn apply_control(&mut self, arguments: &Arguments, option: u8) -> Result<(), ScriptError> {
        match option {
            b' ' => {}
            b'>' => self.is_big_endian = true,
            b'<' => self.is_big_endian = false,
            b'!' => {
                let alignment = self.number(ALIGNMENT_DEFAULT)?;
                if alignment.count_ones() != 1 {
                    return Err(ScriptError(format!("alignment {alignment} is not a power of 2")));
                }
                self.alignment = alignment as usize;
            }
            _ => {
                let option = char::from(option);
                return Err(arguments.wrong(1, &format!("invalid format option '{option}'")));
            }
        }
        Ok(())
    }

    /// Reads the number after an option, which is never negative. Returns `default` if there are no digits.
    fn number(&mut self, default: i32) -> Result<i32, ScriptError> {
        let digit_count = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.rest.split_at(digit_count);
        self.rest = rest;
        if digits.is_empty() {
            return Ok(default);
        }

        let number = digits
            .iter()
            .try_fold(0_i32, |number, digit| number.checked_mul(10)?.checked_add(i32::from(digit - b'0')));
        number.ok_or_else(|| ScriptError::new("integral size overflow"))
    }

    /// Appends little-endian bytes in the byte order of the format.
    fn put(&self, packed: &mut Vec<u8>, bytes: &[u8]) {
        if self.is_big_endian {
            packed.extend(bytes.iter().rev());
        } else {
            packed.extend_from_slice(bytes);
        }
    }

    /// Converts the bytes of a field from the byte order of the format to little-endian.
    fn little_endian<const SIZE: usize>(&self, bytes: &[u8]) -> [u8; SIZE] {
        let mut bytes: [u8; SIZE] = bytes.try_into().expect("the field has the size of its option");
        if self.is_big_endian {
            bytes.reverse();
        }
        bytes
    }

    /// Reads an integer of any size and keeps its low 64 bits.
    fn integer(&self, bytes: &[u8], is_signed: bool) -> f64 {
        let append_byte = |integer: u64, byte: &u8| integer << 8 | u64::from(*byte);
        let integer = if self.is_big_endian {
            bytes.iter().fold(0, append_byte)
        } else {
            bytes.iter().rev().fold(0, append_byte)
        };
        if !is_signed {
            return integer as f64;
        }

        // Sign extension: the mask has the sign bit of the field and all bits above it. The shift counts
        // modulo 64, as on the CPUs that Redis runs on, which matters for a field of nine bytes or more.
        let sign_bits = u64::MAX.wrapping_shl((bytes.len() as u32 * 8).wrapping_sub(1));
        let integer = if integer & sign_bits == 0 { integer } else { integer | sign_bits };
        integer.cast_signed() as f64
    }
}
