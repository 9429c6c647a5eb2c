//! Translates Lua 5.1 source for the Luau compiler, token by token. Everything that both languages read alike
//! stays untouched, and every line keeps its number.
//!
//! - `a .. b` becomes `a ..__redis__join.. b`, so that the prelude formats numbers with 14 digits. Precedence
//!   does not change, and a chain is still evaluated from the right.
//! - An escape that only Luau knows, such as `\x41`, becomes the letter after the backslash, as in Lua 5.1:
//!   `x41`.
//! - Operators that only Luau has, such as `+=`, are rejected with the error of Lua 5.1. Luau's keywords are
//!   not checked: a script that uses them is not valid Lua, and no client sends one.

use std::fmt::Write;

/// Replacement of `..`. `__redis__join` is a global of the prelude, whose metamethod does the concatenation.
const JOIN: &[u8] = b"..__redis__join..";

/// Operators that only Luau has, each with the character that Lua 5.1 reports in its error.
const LUAU_OPERATORS: [(&[u8], &str); 13] = [
    (b"..=", "="),
    (b"//", "/"),
    (b"+=", "+"),
    (b"-=", "-"),
    (b"*=", "*"),
    (b"/=", "/"),
    (b"%=", "%"),
    (b"^=", "^"),
    (b"->", ">"),
    (b"::", ":"),
    (b"`", "`"),
    (b"@", "@"),
    (b"?", "?"),
];

/// Syntax error of Lua 5.1 that Luau would accept.
#[derive(Debug, PartialEq)]
pub(crate) struct SyntaxError {
    line: usize,
    problem: String,
}

impl SyntaxError {
    /// Formats the error like the compiler, for a chunk with this name:
    /// `user_script:2: unexpected symbol near '/'`.
    pub(crate) fn message(&self, name: &str) -> String {
        // Lua's rule for chunk names: after `@` or `=` comes a name, and anything else is the source itself.
        let mut message = match name.as_bytes().first() {
            Some(b'@' | b'=') => name[1..].to_owned(),
            _ => format!("[string \"{}\"]", name.lines().next().unwrap_or_default()),
        };
        let _ = write!(message, ":{}: {}", self.line, self.problem);
        message
    }
}

/// Returns the source as Luau must read it, or the first syntax that only Luau would accept.
pub(crate) fn translate(source: &[u8]) -> Result<Vec<u8>, SyntaxError> {
    let mut translator = Translator { source, offset: 0, translated: Vec::with_capacity(source.len() + 64) };
    while translator.offset < source.len() {
        translator.token()?;
    }
    Ok(translator.translated)
}

struct Translator<'a> {
    source: &'a [u8],
    /// Offset of the first byte of `source` that has not been translated.
    offset: usize,
    translated: Vec<u8>,
}

impl Translator<'_> {
    /// Translates the next token. Strings and comments are taken whole, so that a `..` in them stays as it
    /// is.
    fn token(&mut self) -> Result<(), SyntaxError> {
        let rest = &self.source[self.offset..];
        match rest[0] {
            quote @ (b'"' | b'\'') => self.string(quote),
            b'-' if rest.starts_with(b"--") => self.comment(),
            b'[' => match long_bracket(rest) {
                Some(length) => self.copy(length),
                None => self.copy(1),
            },
            b'0'..=b'9' => return self.number(),
            b'.' if rest.get(1).is_some_and(u8::is_ascii_digit) => return self.number(),
            b'.' if rest.starts_with(b"...") => self.copy(3),
            // `..=` is an operator that only Luau has. The last arm rejects it.
            b'.' if rest.starts_with(b"..") && rest.get(2) != Some(&b'=') => {
                self.offset += 2;
                self.translated.extend_from_slice(JOIN);
            }
            byte if byte.is_ascii_alphabetic() || byte == b'_' => {
                // A name is copied whole, so that a digit in it does not begin a number.
                self.copy(name_length(rest));
            }
            _ => {
                if let Some((_, near)) =
                    LUAU_OPERATORS.iter().find(|(operator, _)| rest.starts_with(operator))
                {
                    return Err(self.syntax_error(format!("unexpected symbol near '{near}'")));
                }
                self.copy(1);
            }
        }
        Ok(())
    }

    /// Copies the next `length` bytes unchanged, or all that are left.
    fn copy(&mut self, length: usize) {
        let end = (self.offset + length).min(self.source.len());
        self.translated.extend_from_slice(&self.source[self.offset..end]);
        self.offset = end;
    }

    /// Copies a string up to its closing quote. A string without one ends at the newline; the compiler
    /// reports it.
    fn string(&mut self, quote: u8) {
        self.copy(1);
        while let Some(byte) = self.source.get(self.offset).copied() {
            match (byte, self.source.get(self.offset + 1).copied()) {
                (b'\\', Some(escaped)) => {
                    // Lua 5.1 ignores a backslash before a letter that is not one of its escapes.
                    let is_luau_only = escaped.is_ascii_alphabetic() && !b"abfnrtv".contains(&escaped);
                    if is_luau_only {
                        self.offset += 1;
                        self.copy(1);
                    } else {
                        self.copy(2);
                    }
                }
                (b'\n', _) => return,
                _ => {
                    self.copy(1);
                    if byte == quote {
                        return;
                    }
                }
            }
        }
    }

    /// Copies a comment: `--` with a long bracket such as `[[…]]`, or else with the rest of the line.
    fn comment(&mut self) {
        let rest = &self.source[self.offset..];
        let length = match long_bracket(&rest[2..]) {
            Some(length) => 2 + length,
            None => rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len()),
        };
        self.copy(length);
    }

    /// Copies a number. Like Lua, it first takes every character that could belong to a number and then
    /// checks the result.
    fn number(&mut self) -> Result<(), SyntaxError> {
        let rest = &self.source[self.offset..];
        let mut length = rest.iter().take_while(|byte| byte.is_ascii_digit() || **byte == b'.').count();
        if matches!(rest.get(length), Some(b'e' | b'E')) {
            length += 1 + usize::from(matches!(rest.get(length + 1), Some(b'+' | b'-')));
        }
        length += name_length(&rest[length..]);

        // Only Luau has `1_000` and binary numbers. Lua 5.1 reads `3..2` as one malformed number.
        let number = &rest[..length];
        let is_luau_only = number.contains(&b'_') || number.starts_with(b"0b") || number.starts_with(b"0B");
        if is_luau_only || number.windows(2).any(|pair| pair == b"..") {
            let number = String::from_utf8_lossy(number).into_owned();
            return Err(self.syntax_error(format!("malformed number near '{number}'")));
        }
        self.copy(length);
        Ok(())
    }

    /// Returns an error at the current line.
    fn syntax_error(&self, problem: String) -> SyntaxError {
        let line = 1 + self.source[..self.offset].iter().filter(|byte| **byte == b'\n').count();
        SyntaxError { line, problem }
    }
}

/// Returns the number of letters, digits and underscores at the start of `rest`.
fn name_length(rest: &[u8]) -> usize {
    rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_').count()
}

/// Returns the length of the long bracket `[[…]]` or `[=[…]=]` that begins here, if one does. Without a
/// closing bracket it extends to the end of the source.
fn long_bracket(rest: &[u8]) -> Option<usize> {
    let inner = rest.strip_prefix(b"[")?;
    let level = inner.iter().take_while(|byte| **byte == b'=').count();
    if inner.get(level) != Some(&b'[') {
        return None;
    }

    // The closing bracket has as many `=` as the opening one.
    let mut close = vec![b'='; level + 2];
    close[0] = b']';
    close[level + 1] = b']';
    Some(memchr::memmem::find(rest, &close).map_or(rest.len(), |offset| offset + close.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(source: &str) -> String {
        String::from_utf8(translate(source.as_bytes()).unwrap()).unwrap()
    }

    /// Returns the message with which the source is rejected.
    fn syntax_error(source: &str) -> String {
        translate(source.as_bytes()).unwrap_err().message("@user_script")
    }

    #[test]
    fn common_syntax_is_unchanged() {
        for source in [
            "local a = {...} -- a .. b\nreturn a[1] --[[ .. ]] , [[ .. ]], [==[ ]] .. ]==] , '..' , \"\\\"..\"",
            "return 1.5e-3 + .5 + 0x1F, a.b:c'x', '\\n\\065\\\\'",
            "a[b[1]] = 'never ends",
            "x = a[ [[k]] ]",
        ] {
            assert_eq!(translated(source), source);
        }
    }

    #[test]
    fn concatenation_calls_the_prelude() {
        assert_eq!(translated("return a..b .. 'x'"), "return a..__redis__join..b ..__redis__join.. 'x'");
    }

    #[test]
    fn luau_escape_becomes_its_letter() {
        assert_eq!(translated("'\\x41\\z\\u{1}\\n'"), "'x41zu{1}\\n'");
    }

    #[test]
    fn luau_operators_are_rejected() {
        assert_eq!(syntax_error("\nreturn 7 // 2"), "user_script:2: unexpected symbol near '/'");
        assert_eq!(syntax_error("x += 1"), "user_script:1: unexpected symbol near '+'");
        assert_eq!(syntax_error("return `a`"), "user_script:1: unexpected symbol near '`'");
        assert_eq!(syntax_error("return 1_000"), "user_script:1: malformed number near '1_000'");
        assert_eq!(syntax_error("return 3..2"), "user_script:1: malformed number near '3..2'");
    }
}
