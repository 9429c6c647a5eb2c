//! [`Arguments`] reads the arguments of a library function in Rust by the rules of Lua's C API: a string that
//! contains a number is accepted as a number, and the reverse. A wrong argument fails with Lua's message,
//! such as `bad argument #1 to 'random' (number expected, got nil)`.

use mlua::{LuaString, MultiValue, Value as LuaValue};

use crate::number::{TEXT_DIGITS, format, to_integer};

/// Error message for the script. `prelude.lua`, which wraps the functions in Rust, raises it with the line of
/// the script's call.
pub(crate) struct ScriptError(pub(crate) String);

impl ScriptError {
    pub(crate) fn new(words: impl Into<String>) -> Self {
        Self(words.into())
    }
}

/// Arguments of one call. Each read takes the next one.
pub(crate) struct Arguments {
    /// Name of the called function, for error messages.
    function: &'static str,
    values: MultiValue,
    taken: usize,
}

impl Arguments {
    pub(crate) fn new(function: &'static str, values: MultiValue) -> Self {
        Self { function, values, taken: 0 }
    }

    /// Returns the number of arguments not read yet.
    pub(crate) fn count(&self) -> usize {
        self.values.len()
    }

    /// Returns the number of arguments read so far.
    pub(crate) fn taken(&self) -> usize {
        self.taken
    }

    /// Reads the next argument, of any type. A missing one counts as read too, so that an error names its
    /// position.
    pub(crate) fn value(&mut self) -> Option<LuaValue> {
        self.taken += 1;
        self.values.pop_front()
    }

    /// Reads a number, or a string that contains one.
    pub(crate) fn number(&mut self) -> Result<f64, ScriptError> {
        let value = self.value();
        let number = value.as_ref().and_then(number_of);
        number.ok_or_else(|| self.expected("number", value.as_ref()))
    }

    /// Reads an integer and truncates it to 32 bits, like C.
    pub(crate) fn integer(&mut self) -> Result<i32, ScriptError> {
        Ok(self.number()? as i64 as i32)
    }

    /// Reads an integer of 64 bits.
    pub(crate) fn long(&mut self) -> Result<i64, ScriptError> {
        Ok(to_integer(self.number()?))
    }

    /// Reads an integer of 64 bits, or returns `default` if it is nil or missing.
    pub(crate) fn long_or(&mut self, default: i64) -> Result<i64, ScriptError> {
        match self.values.front() {
            None | Some(LuaValue::Nil) => {
                self.value();
                Ok(default)
            }
            Some(_) => self.long(),
        }
    }

    /// Reads a string, or a number in the form that `tostring` gives it.
    pub(crate) fn text(&mut self) -> Result<Vec<u8>, ScriptError> {
        let value = self.value();
        match &value {
            Some(LuaValue::String(text)) => Ok(text.as_bytes().to_vec()),
            Some(LuaValue::Integer(integer)) => Ok(format(*integer as f64, TEXT_DIGITS).into()),
            Some(LuaValue::Number(number)) => Ok(format(*number, TEXT_DIGITS).into()),
            _ => Err(self.expected("string", value.as_ref())),
        }
    }

    /// Returns the error for a wrong argument at position `place`, counted from 1.
    pub(crate) fn wrong(&self, place: usize, why: &str) -> ScriptError {
        ScriptError(format!("bad argument #{place} to '{}' ({why})", self.function))
    }

    /// Returns the error for the argument that was read last: it is `value`, and not of the type `kind`.
    fn expected(&self, kind: &str, value: Option<&LuaValue>) -> ScriptError {
        let got = value.map_or("no value", type_name);
        self.wrong(self.taken, &format!("{kind} expected, got {got}"))
    }
}

/// Returns the number that a value is, or that a string contains.
pub(crate) fn number_of(value: &LuaValue) -> Option<f64> {
    match value {
        LuaValue::Integer(integer) => Some(*integer as f64),
        LuaValue::Number(number) => Some(*number),
        LuaValue::String(text) => parse(&text.as_bytes()),
        _ => None,
    }
}

/// Returns the name of a value's type as a script sees it.
pub(crate) fn type_name(value: &LuaValue) -> &'static str {
    match value {
        LuaValue::Integer(_) => "number",
        LuaValue::LightUserData(_) | LuaValue::Error(_) => "userdata",
        other => other.type_name(),
    }
}

/// Parses a number like Lua. Spaces around it are allowed.
fn parse(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?.trim_matches([' ', '\t', '\n', '\r', '\x0b', '\x0c']);
    let (sign, digits) = match text.as_bytes() {
        [b'-', ..] => (-1.0, &text[1..]),
        [b'+', ..] => (1.0, &text[1..]),
        _ => (1.0, text),
    };

    if let Some(hexadecimal) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        // Rust would also accept a sign here.
        if hexadecimal.starts_with('+') {
            return None;
        }
        return u64::from_str_radix(hexadecimal, 16).ok().map(|number| sign * number as f64);
    }

    // Rust parses the same decimals as C. The sign has been removed, so a second one is an error.
    if digits.starts_with(['-', '+']) {
        return None;
    }
    let number: f64 = digits.parse().ok()?;
    Some(sign * number)
}

/// Copies the bytes of a Lua string.
pub(crate) fn bytes_of(text: &LuaString) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(&text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sign_comes_before_hexadecimal_prefix() {
        assert_eq!([parse(b"+0xa"), parse(b"-0xa")], [Some(10.0), Some(-10.0)]);
        assert_eq!([parse(b"0x+a"), parse(b"0x-a")], [None, None]);
    }
}
