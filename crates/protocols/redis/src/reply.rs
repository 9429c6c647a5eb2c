//! Reply to a request, independent of the protocol version. `codec::encode` turns it into bytes.
//!
//! An error is a reply too.

use std::borrow::Cow;
use std::sync::Arc;

use crate::Error;

/// A RESP3 value. Types that RESP2 lacks are encoded in their closest form, as Redis does.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// Status line, such as `+OK`.
    Simple(Cow<'static, str>),
    Error(Error),
    Integer(i64),
    Bulk(Arc<[u8]>),
    /// Bulk string with text of our own.
    Text(Cow<'static, str>),
    /// Text for people (`INFO`, `CLIENT LIST`); in RESP2 a bulk string.
    Verbatim(String),
    Null,
    /// Null array: `EXEC` did nothing, or a pop timed out. In RESP2 it differs from [`Reply::Null`].
    NullArray,
    Bool(bool),
    Double(f64),
    Array(Vec<Reply>),
    Map(Vec<(Reply, Reply)>),
    Set(Vec<Reply>),
    /// Array of pairs; in RESP2 one flat array.
    Pairs(Vec<(Reply, Reply)>),
    Push(Vec<Reply>),
    /// Several replies to one request, one for each name that it subscribes to or unsubscribes from. They are
    /// sent even if the client disabled replies, as in Redis.
    Several(Vec<Reply>),
}

impl Reply {
    pub const OK: Self = Self::Simple(Cow::Borrowed("OK"));

    pub fn text(text: impl Into<Cow<'static, str>>) -> Self {
        Self::Text(text.into())
    }

    pub fn bulk(bytes: &[u8]) -> Self {
        Self::Bulk(bytes.into())
    }

    /// Returns the value as a bulk string, or null.
    pub fn value(value: Option<Arc<[u8]>>) -> Self {
        value.map_or(Self::Null, Self::Bulk)
    }

    /// Returns 1 or 0, Redis's form of a boolean.
    pub fn flag(flag: bool) -> Self {
        Self::Integer(flag.into())
    }

    /// Returns a count or a number of milliseconds; none comes near the end of the range.
    pub fn count(count: u64) -> Self {
        Self::Integer(i64::try_from(count).unwrap_or(i64::MAX))
    }

    /// Returns the approximate size in memory and on the wire.
    pub(crate) fn bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 32;
        let total_bytes = |replies: &[Self]| replies.iter().map(Self::bytes).sum::<usize>();
        OVERHEAD_BYTES
            + match self {
                Self::Bulk(bytes) => bytes.len(),
                Self::Text(text) | Self::Simple(text) => text.len(),
                Self::Verbatim(text) => text.len(),
                Self::Array(replies) | Self::Set(replies) | Self::Push(replies) | Self::Several(replies) => {
                    total_bytes(replies)
                }
                Self::Map(pairs) | Self::Pairs(pairs) => {
                    pairs.iter().map(|(key, value)| key.bytes() + value.bytes()).sum()
                }
                Self::Error(_)
                | Self::Integer(_)
                | Self::Null
                | Self::NullArray
                | Self::Bool(_)
                | Self::Double(_) => 0,
            }
    }

    pub fn texts(texts: impl IntoIterator<Item = &'static str>) -> Self {
        Self::Array(texts.into_iter().map(Self::text).collect())
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

impl From<Result<Self, Error>> for Reply {
    fn from(result: Result<Self, Error>) -> Self {
        result.unwrap_or_else(Self::Error)
    }
}
