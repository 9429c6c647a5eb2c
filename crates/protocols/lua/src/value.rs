//! [`Value`]: reply of a command to a script, and result of a script.

use bytes::Bytes;

/// Reply in the types of RESP2 and RESP3. The Redis endpoint encodes it for the version that the client
/// speaks.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Nil,
    Bool(bool),
    Integer(i64),
    Double(f64),
    /// Integer of any length, as decimal digits.
    BigNumber(Bytes),
    Bulk(Bytes),
    /// Text with its format in three letters, such as `txt`.
    Verbatim {
        format: Bytes,
        text: Bytes,
    },
    /// Simple string such as `OK`.
    Status(Bytes),
    /// Error line that begins with its code, such as `WRONGTYPE Operation against …`, without the protocol's
    /// `-`.
    Error(Bytes),
    Array(Vec<Value>),
    Map(Vec<(Value, Value)>),
    Set(Vec<Value>),
}

impl Value {
    pub fn bulk(bytes: impl Into<Bytes>) -> Self {
        Self::Bulk(bytes.into())
    }

    pub fn status(line: impl Into<Bytes>) -> Self {
        Self::Status(line.into())
    }

    pub fn error(line: impl Into<Bytes>) -> Self {
        Self::Error(line.into())
    }
}
