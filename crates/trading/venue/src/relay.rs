//! Reads and events in the exchange's own format, for bots behind the exchange port. Nothing here is parsed
//! or recorded.
//!
//! The exchange port has no API key, so the leader signs reads for it. Each adapter has a list of the allowed
//! paths and parameters. A read that is not listed must never be signed.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::broadcast;

use crate::queries::Read;

/// The signed reads and the balance events of one account.
pub trait Relay {
    /// Returns the request weight of a read. Fails if its path or one of its parameters is not listed.
    fn relay_cost(&self, read: &RawRead) -> Result<u32, UnlistedRead>;

    /// Returns whether a read shows the present balances or positions, which a bot needs to trade at all.
    fn shows_holdings(&self, read: &RawRead) -> bool;

    /// Signs a listed read and sends it once. Returns the answer, whatever its status.
    fn relay<'a>(&'a self, read: &'a RawRead) -> Read<'a, RawAnswer>;

    /// Returns the balance events that arrive while [`Exchange::events`](crate::Exchange::events) is read.
    fn balance_events(&self) -> broadcast::Receiver<BalanceEvent>;
}

/// A GET request, without timestamp and signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawRead {
    pub path: String,
    pub parameters: BTreeMap<String, String>,
}

/// An HTTP answer of the exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RawAnswer {
    pub status: u16,
    pub body: Bytes,
    /// Whether the body is compressed.
    pub is_gzip: bool,
    pub retry_after: Option<Duration>,
    /// The request weight that the address has used in this minute.
    pub used_weight: Option<u32>,
}

/// News about the balances of an account, for its bots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BalanceEvent {
    /// An event as the exchange has sent it.
    Json(String),
    /// Events may be missing, so the balances must be read.
    Gap,
}

/// A read that is never signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnlistedRead {
    #[error("the read {0:?} is not relayed")]
    Path(String),
    #[error("the parameter {0:?} is not relayed")]
    Parameter(String),
}
