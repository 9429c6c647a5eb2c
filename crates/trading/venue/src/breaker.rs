//! The circuit breaker, as an adapter sees it.
//!
//! An adapter keeps no pause of its own. It asks the breaker right before the first byte of each request, and
//! reports each result before it sends the next one. So the state that an operator sees and resets is the
//! state that holds.

use crate::exchange::{NotSentReason, Signal};

/// Decides which requests may leave for an exchange.
pub trait Breaker: Send + Sync + 'static {
    /// Rejects a request that must not be sent now. Has no side effects.
    fn admit(&self, purpose: Purpose) -> Result<(), NotSentReason>;

    /// Takes the result of a request. `cause` describes a refusal or a failure for people.
    fn observe(&self, purpose: Purpose, signal: Signal, cause: &str);
}

/// Purpose of a request. It decides which phases of the breaker hold the request back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Order,
    /// An order that protects or closes a position, and is worth a try although other requests have failed.
    Exit,
    Cancel,
    /// Any other request that changes nothing: a query, a check of the API key, a subscription to events.
    Query,
    /// A read of the wallet, a service with rate limits of its own. Only a ban that it meets concerns other
    /// requests.
    Wallet,
    /// The query for the exchange's time. It shows whether the exchange answers, and is the first request
    /// after a ban.
    Probe,
}
