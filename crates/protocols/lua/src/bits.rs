//! Library `bit`: bitwise operations on signed 32-bit integers, with the same results as LuaBitOp, which
//! Redis includes.

use mlua::{Lua, MultiValue, Table, Value as LuaValue};

use crate::arguments::{Arguments, ScriptError};
use crate::machine::ok_or_message;

/// Operation that combines any number of operands, two at a time.
type Fold = fn(i32, i32) -> i32;
type Shift = fn(i32, u32) -> i32;

const FOLDS: [(&str, Fold); 3] = [("band", |a, b| a & b), ("bor", |a, b| a | b), ("bxor", |a, b| a ^ b)];

/// Shifts and rotations. [`shifted`] passes only the low five bits of the distance.
const SHIFTS: [(&str, Shift); 5] = [
    ("lshift", |number, by| number << by),
    ("rshift", |number, by| (number.cast_unsigned() >> by).cast_signed()),
    ("arshift", |number, by| number >> by),
    ("rol", i32::rotate_left),
    ("ror", i32::rotate_right),
];

/// Operation with one operand.
type Single = fn(i32) -> i32;

const SINGLES: [(&str, Single); 3] =
    [("tobit", |number| number), ("bnot", |number| !number), ("bswap", i32::swap_bytes)];

/// Creates a table of the functions by name. Each returns its result as [`ok_or_message`] describes.
pub(crate) fn library(lua: &Lua) -> mlua::Result<Table> {
    let library = lua.create_table()?;
    for (name, fold) in FOLDS {
        library.raw_set(
            name,
            lua.create_function(move |lua, values| ok_or_message(lua, folded(name, fold, values)))?,
        )?;
    }

    for (name, shift) in SHIFTS {
        library.raw_set(
            name,
            lua.create_function(move |lua, values| ok_or_message(lua, shifted(name, shift, values)))?,
        )?;
    }

    for (name, single) in SINGLES {
        let function = move |lua: &Lua, values| {
            ok_or_message(
                lua,
                read_i32(&mut Arguments::new(name, values)).map(|number| integer(single(number))),
            )
        };
        library.raw_set(name, lua.create_function(function)?)?;
    }

    library
        .raw_set("tohex", lua.create_function(|lua, values| ok_or_message(lua, hexadecimal(lua, values)))?)?;
    Ok(library)
}

/// Implements `bit.band`, `bit.bor` and `bit.bxor`: combines all arguments, at least one, with `fold`.
fn folded(name: &'static str, fold: Fold, values: MultiValue) -> Result<LuaValue, ScriptError> {
    let mut arguments = Arguments::new(name, values);
    let mut number = read_i32(&mut arguments)?;
    while arguments.count() > 0 {
        number = fold(number, read_i32(&mut arguments)?);
    }
    Ok(integer(number))
}

/// Implements the shifts and rotations, such as `bit.lshift(x, distance)`. The distance counts modulo 32.
fn shifted(name: &'static str, shift: Shift, values: MultiValue) -> Result<LuaValue, ScriptError> {
    let mut arguments = Arguments::new(name, values);
    let number = read_i32(&mut arguments)?;
    let by = read_i32(&mut arguments)?.cast_unsigned() & 31;
    Ok(integer(shift(number, by)))
}

/// Implements `bit.tohex(x [, digits])`: returns the last `digits` of the 8 hexadecimal digits of `x`. A
/// negative `digits` gives capital letters.
fn hexadecimal(lua: &Lua, values: MultiValue) -> Result<LuaValue, ScriptError> {
    let mut arguments = Arguments::new("tohex", values);
    let number = read_i32(&mut arguments)?.cast_unsigned();
    let count = if arguments.count() > 0 { read_i32(&mut arguments)? } else { 8 };

    let digits = if count < 0 { format!("{number:08X}") } else { format!("{number:08x}") };
    let wanted = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    let skipped = digits.len().saturating_sub(wanted);

    let text = lua.create_string(&digits[skipped..]);
    text.map(LuaValue::String).map_err(|error| ScriptError::new(error.to_string()))
}

/// Reads a number, rounds it to the nearest integer, halves to even, and keeps its low 32 bits. Adding the
/// constant moves these bits to the end of the mantissa.
fn read_i32(arguments: &mut Arguments) -> Result<i32, ScriptError> {
    // 2^52 + 2^51: at this magnitude the last bit of a double is worth 1.
    const SHIFTED_POINT: f64 = 6_755_399_441_055_744.0;
    Ok((arguments.number()? + SHIFTED_POINT).to_bits() as i32)
}

fn integer(number: i32) -> LuaValue {
    LuaValue::Integer(number.into())
}
