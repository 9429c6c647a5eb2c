//! Values of the script evaluator: those of Lua, and two that stand for facts unknown in a simulated state.
//!
//! If a result depends on an unknown fact, the script is unsupported, and the Lua engine runs it.

use bytes::Bytes;

use super::lexer;
use crate::{Error, Reply};

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    Nil,
    Bool(bool),
    Number(f64),
    Text(Bytes),
    List(Vec<Value>),
    /// `{ok = …}`, Redis's form of a status reply.
    Status(Bytes),
    /// `{err = …}`, Redis's form of an error reply.
    Error(Bytes),
    /// The key's value, in the state in which it differs from the one that the script compares with.
    Unknown,
    /// The remaining time of the key when the script started, plus a number.
    Remaining(Remaining),
}

/// Unknown remaining time of a key, plus `plus`. Only the log expires keys, so a key that exists has at least
/// 1 ms left, which can be returned as 0 s.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Remaining {
    pub(super) seconds: bool,
    pub(super) plus: f64,
}

impl Remaining {
    /// Returns `Some(false)` if `self < number` is false for every remaining time, and `None` if it depends
    /// on the time. It is never certainly true, because the time has no upper bound here.
    fn below(self, number: f64, or_equal: bool) -> Option<bool> {
        // An existing key has at least 1 ms left, which rounds to 0 s.
        let least = if self.seconds { 0.0 } else { 1.0 } + self.plus;
        let never = if or_equal { least > number } else { least >= number };
        never.then_some(false)
    }

    /// Returns whether this is less, and whether it is less or equal; `None` if that depends on the remaining
    /// time.
    pub(super) fn compare(self, number: f64) -> (Option<bool>, Option<bool>) {
        (self.below(number, false), self.below(number, true))
    }
}

impl Value {
    pub(super) fn text(text: &'static str) -> Self {
        Self::Text(Bytes::from_static(text.as_bytes()))
    }

    /// Returns the value as a condition in Lua: true for all but nil and false.
    pub(super) fn truth(&self) -> bool {
        !matches!(self, Self::Nil | Self::Bool(false))
    }

    /// Whether this is a table. Lua compares tables by identity, which is not known here.
    pub(super) fn is_table(&self) -> bool {
        matches!(self, Self::List(_) | Self::Status(_) | Self::Error(_))
    }

    /// Returns the number, or the one that Lua would read from the text.
    pub(super) fn number(&self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Text(text) => lexer::number(text),
            _ => None,
        }
    }

    /// Returns the text that a command gets as its argument.
    pub(super) fn bytes(&self) -> Option<Bytes> {
        self.to_text(lua::number_text)
    }

    /// Returns the text of `tostring` and `..`, which has fewer digits.
    pub(super) fn printed(&self) -> Option<Bytes> {
        self.to_text(lua::printed_number)
    }

    /// Returns a text as it is, and a number formatted by `number_text`.
    fn to_text(&self, number_text: fn(f64) -> String) -> Option<Bytes> {
        match self {
            Self::Text(text) => Some(text.clone()),
            Self::Number(number) => Some(number_text(*number).into_bytes().into()),
            _ => None,
        }
    }

    /// Returns the script's reply by Redis's conversion rules, or `None` if it is unknown.
    pub(super) fn reply(&self) -> Option<Reply> {
        Some(match self {
            Self::Nil | Self::Bool(false) => Reply::Null,
            Self::Bool(true) => Reply::Integer(1),
            Self::Number(number) => Reply::Integer(lua::to_integer(*number)),
            Self::Text(text) => Reply::bulk(text),
            Self::List(items) => {
                // Redis ends an array at its first nil.
                let items = items.iter().take_while(|item| **item != Self::Nil);
                Reply::Array(items.map(Self::reply).collect::<Option<_>>()?)
            }
            Self::Status(text) => Reply::Simple(String::from_utf8_lossy(text).into_owned().into()),
            Self::Error(text) => Reply::Error(Error::Custom(String::from_utf8_lossy(text).into_owned())),
            Self::Unknown | Self::Remaining(_) => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_convert_as_in_redis() {
        let list = Value::List(vec![Value::Number(1.0), Value::Bool(false), Value::Nil, Value::Number(4.0)]);
        assert_eq!(list.reply(), Some(Reply::Array(vec![Reply::Integer(1), Reply::Null])));
        assert_eq!(Value::Number(3.99).reply(), Some(Reply::Integer(3)));
        assert_eq!(Value::Number(1e300).reply(), Some(Reply::Integer(i64::MIN)));
        assert_eq!(Value::Number(1e15).bytes().unwrap(), "1000000000000000");
        assert_eq!(Value::Number(1e15).printed().unwrap(), "1e+15");
        assert_eq!(Value::Number(1000.5).bytes().unwrap(), "1000.5");
        assert_eq!(Value::Unknown.reply(), None);
    }

    #[test]
    fn unknown_time_compares_only_if_certain() {
        let left = Remaining { seconds: false, plus: 0.0 };
        assert_eq!(left.compare(0.0), (Some(false), Some(false)));
        assert_eq!(left.compare(1.0), (Some(false), None));
        assert_eq!(left.compare(5000.0), (None, None));
        assert_eq!(Remaining { seconds: true, plus: 0.0 }.compare(0.0), (Some(false), None));
    }
}
