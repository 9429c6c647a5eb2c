//! Codec of RESP, the Redis protocol, in its versions RESP2 and RESP3: bytes to requests, replies to bytes.
//!
//! Read in this order: [`decode`] (requests), [`inline`] (requests typed by people), [`encode`] (replies).

pub(crate) mod decode;
pub(crate) mod encode;
pub(crate) mod inline;

/// Protocol version of a connection. It changes the replies, not the requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Protocol {
    #[default]
    Resp2,
    Resp3,
}

impl Protocol {
    pub(crate) fn number(self) -> i64 {
        match self {
            Self::Resp2 => 2,
            Self::Resp3 => 3,
        }
    }
}
