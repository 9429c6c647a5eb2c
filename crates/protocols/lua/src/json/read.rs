//! JSON parser of `cjson.decode`. Invalid input fails with the message of lua-cjson, which names the
//! character.

use mlua::{Lua, Value as LuaValue};

use super::Settings;
use crate::arguments::ScriptError;
use crate::library::{Budget, CallError};

/// Parses a whole JSON text into a Lua value. Only white space can follow the value.
pub(super) fn document(
    lua: &Lua,
    json: &[u8],
    settings: Settings,
    budget: Budget,
) -> Result<LuaValue, CallError> {
    let mut reader = Reader { lua, json, offset: 0, settings, budget };
    let token = reader.next_token();
    let value = reader.value(token, 0)?;
    match reader.next_token() {
        Token { kind: Kind::End, .. } => Ok(value),
        token => Err(unexpected_token("the end", &token)),
    }
}

struct Reader<'a> {
    lua: &'a Lua,
    json: &'a [u8],
    /// Offset of the first byte that has not been read.
    offset: usize,
    settings: Settings,
    budget: Budget<'a>,
}

/// Token and the offset of its first byte.
struct Token {
    kind: Kind,
    offset: usize,
}

enum Kind {
    ObjectBegin,
    ObjectEnd,
    ArrayBegin,
    ArrayEnd,
    Colon,
    Comma,
    Text(Vec<u8>),
    Number(f64),
    Bool(bool),
    Null,
    End,
    /// Invalid input, with the error.
    Invalid(&'static str),
}

impl Reader<'_> {
    /// Parses the value that begins with `token`, inside `depth` arrays and objects. `null` becomes
    /// `cjson.null`, because a table cannot hold nil.
    fn value(&mut self, token: Token, depth: usize) -> Result<LuaValue, CallError> {
        // Only time is checked, with 0 bytes: the values are created in the Lua state, which limits their
        // memory.
        self.budget.spend(0)?;
        match token.kind {
            Kind::Text(text) => Ok(LuaValue::String(self.lua.create_string(text)?)),
            Kind::Number(number) => Ok(LuaValue::Number(number)),
            Kind::Bool(flag) => Ok(LuaValue::Boolean(flag)),
            Kind::Null => Ok(LuaValue::NULL),
            Kind::ObjectBegin => self.object(self.descend(depth)?),
            Kind::ArrayBegin => self.array(self.descend(depth)?),
            _ => Err(unexpected_token("value", &token)),
        }
    }

    /// Returns the depth inside one more array or object, or an error if that exceeds the limit.
    fn descend(&self, depth: usize) -> Result<usize, CallError> {
        if depth >= self.settings.decode_depth {
            let (depth, offset) = (depth + 1, self.offset);
            let words = format!("Found too many nested data structures ({depth}) at character {offset}");
            return Err(ScriptError(words).into());
        }
        Ok(depth + 1)
    }

    /// Parses the rest of an object, after its `{`.
    fn object(&mut self, depth: usize) -> Result<LuaValue, CallError> {
        let table = self.lua.create_table()?;
        let mut token = self.next_token();
        if matches!(token.kind, Kind::ObjectEnd) {
            return Ok(LuaValue::Table(table));
        }

        loop {
            let Kind::Text(key) = token.kind else {
                return Err(unexpected_token("object key string", &token));
            };
            let colon = self.next_token();
            if !matches!(colon.kind, Kind::Colon) {
                return Err(unexpected_token("colon", &colon));
            }

            let token_of_value = self.next_token();
            let value = self.value(token_of_value, depth)?;
            table.raw_set(self.lua.create_string(key)?, value)?;

            let separator = self.next_token();
            match separator.kind {
                Kind::ObjectEnd => return Ok(LuaValue::Table(table)),
                Kind::Comma => token = self.next_token(),
                _ => return Err(unexpected_token("comma or object end", &separator)),
            }
        }
    }

    /// Parses the rest of an array, after its `[`.
    fn array(&mut self, depth: usize) -> Result<LuaValue, CallError> {
        let table = self.lua.create_table()?;
        let mut token = self.next_token();
        if matches!(token.kind, Kind::ArrayEnd) {
            return Ok(LuaValue::Table(table));
        }

        let mut index = 0;
        loop {
            index += 1;
            table.raw_set(index, self.value(token, depth)?)?;

            let separator = self.next_token();
            match separator.kind {
                Kind::ArrayEnd => return Ok(LuaValue::Table(table)),
                Kind::Comma => token = self.next_token(),
                _ => return Err(unexpected_token("comma or array end", &separator)),
            }
        }
    }
}

// Lexer.
impl Reader<'_> {
    /// Skips white space and reads one token. Invalid input is a token too, so that the parser can add what
    /// it expected to the error.
    fn next_token(&mut self) -> Token {
        while matches!(self.json.get(self.offset), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.offset += 1;
        }
        let offset = self.offset;
        let Some(byte) = self.json.get(offset) else { return Token { kind: Kind::End, offset } };

        let punctuation = match byte {
            b'{' => Some(Kind::ObjectBegin),
            b'}' => Some(Kind::ObjectEnd),
            b'[' => Some(Kind::ArrayBegin),
            b']' => Some(Kind::ArrayEnd),
            b':' => Some(Kind::Colon),
            b',' => Some(Kind::Comma),
            _ => None,
        };
        if let Some(kind) = punctuation {
            self.offset += 1;
            return Token { kind, offset };
        }

        if *byte == b'"' {
            return self.string();
        }
        Token { kind: self.word(), offset }
    }

    /// Reads a number, `true`, `false` or `null`.
    fn word(&mut self) -> Kind {
        let rest = &self.json[self.offset..];
        for (name, kind) in [("true", Kind::Bool(true)), ("false", Kind::Bool(false)), ("null", Kind::Null)] {
            if rest.starts_with(name.as_bytes()) {
                self.offset += name.len();
                return kind;
            }
        }

        // The first characters decide whether this can be a number, and so which error is reported.
        let first_after_sign =
            rest.iter().copied().find(|byte| !matches!(byte, b'-' | b'+')).unwrap_or_default();
        let is_number = rest[0].is_ascii_digit() || matches!(rest[0], b'-' | b'+');
        let is_inf_or_nan = matches!(first_after_sign.to_ascii_lowercase(), b'i' | b'n');
        if !(is_number || is_inf_or_nan && self.settings.decode_invalid) {
            return Kind::Invalid("invalid token");
        }

        match parse_number(rest, self.settings.decode_invalid) {
            Some((number, length)) => {
                self.offset += length;
                Kind::Number(number)
            }
            None if is_number => Kind::Invalid("invalid number"),
            None => Kind::Invalid("invalid token"),
        }
    }

    /// Reads a string from its opening quote on, and resolves its escapes. An invalid token has the offset of
    /// the fault, not that of the string.
    fn string(&mut self) -> Token {
        let begin = self.offset;
        let mut text = Vec::new();
        self.offset += 1;
        loop {
            let offset = self.offset;
            match self.json.get(offset) {
                None => return Token { kind: Kind::Invalid("unexpected end of string"), offset },
                Some(b'"') => {
                    self.offset += 1;
                    return Token { kind: Kind::Text(text), offset: begin };
                }
                Some(b'\\') => match self.escape(&mut text) {
                    Ok(()) => {}
                    Err(why) => return Token { kind: Kind::Invalid(why), offset },
                },
                Some(byte) => {
                    text.push(*byte);
                    self.offset += 1;
                }
            }
        }
    }

    /// Reads the escape that begins with the backslash at the current offset, and appends its character to
    /// `text`.
    fn escape(&mut self, text: &mut Vec<u8>) -> Result<(), &'static str> {
        let byte = match self.json.get(self.offset + 1) {
            Some(b'u') => return self.unicode_escape(text),
            Some(byte @ (b'"' | b'\\' | b'/')) => *byte,
            Some(b'b') => 0x08,
            Some(b'f') => 0x0c,
            Some(b'n') => b'\n',
            Some(b'r') => b'\r',
            Some(b't') => b'\t',
            _ => return Err("invalid escape code"),
        };
        text.push(byte);
        self.offset += 2;
        Ok(())
    }

    /// Reads `\uXXXX`, or two of them that form a UTF-16 surrogate pair, and appends the character as UTF-8.
    /// Half a pair is an error.
    fn unicode_escape(&mut self, text: &mut Vec<u8>) -> Result<(), &'static str> {
        const WRONG: &str = "invalid unicode escape code";
        const ESCAPE_BYTES: usize = 6;

        let first = self.code_unit_at(self.offset).ok_or(WRONG)?;
        self.offset += ESCAPE_BYTES;

        // A high surrogate must be followed by a low one. Each has ten bits of the code point, counted from
        // 0x10000.
        let point = if (0xd800..0xdc00).contains(&first) {
            let second =
                self.code_unit_at(self.offset).filter(|unit| (0xdc00..0xe000).contains(unit)).ok_or(WRONG)?;
            self.offset += ESCAPE_BYTES;
            0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00)
        } else {
            first
        };

        let character = char::from_u32(point).ok_or(WRONG)?;
        text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        Ok(())
    }

    /// Reads `\uXXXX` at an offset and returns the UTF-16 code unit.
    fn code_unit_at(&self, offset: usize) -> Option<u32> {
        let escape = self.json.get(offset..offset + 6)?;
        let digits = escape.strip_prefix(b"\\u").filter(|digits| digits.iter().all(u8::is_ascii_hexdigit))?;
        u32::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    }
}

/// Parses a number like C's `strtod`, which lua-cjson uses, and returns it with its length. This accepts more
/// than JSON allows, such as `01`; with `allows_non_json` also `inf`, `nan` and hexadecimal numbers.
fn parse_number(rest: &[u8], allows_non_json: bool) -> Option<(f64, usize)> {
    let sign_length = usize::from(matches!(rest.first(), Some(b'-' | b'+')));
    let is_negative = rest.first() == Some(&b'-');
    let signed = |number: f64| if is_negative { -number } else { number };
    let body = &rest[sign_length..];
    let starts_with =
        |name: &str| body.get(..name.len()).is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes()));

    if allows_non_json {
        for (name, number) in [("infinity", f64::INFINITY), ("inf", f64::INFINITY), ("nan", f64::NAN)] {
            if starts_with(name) {
                return Some((signed(number), sign_length + name.len()));
            }
        }
        if starts_with("0x") {
            let digits = body[2..].iter().take_while(|byte| byte.is_ascii_hexdigit());
            let number = digits.clone().fold(0.0, |number, byte| number * 16.0 + f64::from(hex_digit(*byte)));
            return Some((signed(number), sign_length + 2 + digits.count()));
        }
    }

    let length = decimal_length(body)?;
    let text = std::str::from_utf8(&body[..length]).ok()?;
    Some((signed(text.parse().ok()?), sign_length + length))
}

fn hex_digit(byte: u8) -> u32 {
    char::from(byte).to_digit(16).unwrap_or_default()
}

/// Returns the length of the decimal number at the start of `body`: digits, an optional fraction and an
/// optional exponent. Returns `None` if `body` does not begin with a digit.
fn decimal_length(body: &[u8]) -> Option<usize> {
    let digits_from = |from: usize| body[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let mut end = digits_from(0);
    if end == 0 {
        return None;
    }

    if body.get(end) == Some(&b'.') {
        end += 1 + digits_from(end + 1);
    }

    // An `e` without digits is not a part of the number.
    if matches!(body.get(end), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(body.get(end + 1), Some(b'-' | b'+')));
        let digits = body.get(end + 1 + sign..).map_or(0, |_| digits_from(end + 1 + sign));
        if digits > 0 {
            end += 1 + sign + digits;
        }
    }
    Some(end)
}

/// Returns lua-cjson's error for a token in the place of `what`. It counts characters from 1.
fn unexpected_token(what: &str, token: &Token) -> CallError {
    let found = match &token.kind {
        Kind::ObjectBegin => "T_OBJ_BEGIN",
        Kind::ObjectEnd => "T_OBJ_END",
        Kind::ArrayBegin => "T_ARR_BEGIN",
        Kind::ArrayEnd => "T_ARR_END",
        Kind::Colon => "T_COLON",
        Kind::Comma => "T_COMMA",
        Kind::Text(_) => "T_STRING",
        Kind::Number(_) => "T_NUMBER",
        Kind::Bool(_) => "T_BOOLEAN",
        Kind::Null => "T_NULL",
        Kind::End => "T_END",
        Kind::Invalid(why) => why,
    };
    ScriptError(format!("Expected {what} but found {found} at character {}", token.offset + 1)).into()
}
