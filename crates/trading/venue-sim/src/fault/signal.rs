//! Predefined error answers for faults, with Binance's status, code and message.
//!
//! A fault script names them, such as `"signal": "banned"`, and they are sent when the fault applies. A
//! script with an unknown name is rejected. Adapters are tested against these messages, so they must stay
//! exactly as Binance writes them.

use serde::{Deserialize, Serialize};

use crate::refusal::{OUTSIDE_ENGINE_WINDOW, THROTTLED};

/// An error answer of the exchange, by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Signal {
    Unknown,
    Disconnected,
    Unauthorized,
    TooManyRequests,
    Banned,
    UnexpectedResponse,
    BackendTimeout,
    ServerBusy,
    TooManyOrders,
    ShuttingDown,
    BadTimestamp,
    BadSignature,
    RejectedKey,
    InsufficientBalance,
    DuplicateOrder,
    MarketClosed,
    UnknownOrder,
    NoSuchOrder,
    Firewall,
    RequestTimeout,
    InternalError,
    BadGateway,
    ServiceUnavailable,
    GatewayTimeout,
    /// Futures: a 503 whose outcome is unknown.
    UnknownError,
    /// Futures: a 503 for a request that has failed; so are the next two.
    Unavailable,
    InternalFailure,
    Throttled,
    OutsideEngineWindow,
}

/// The HTTP status, with code and message if the exchange itself answers and not a proxy in front of it. `%s`
/// in a message stands for the time after which the caller may retry, in milliseconds since 1970.
pub(crate) struct Meaning {
    pub(crate) status: u16,
    pub(crate) error: Option<(i64, &'static str)>,
}

impl Signal {
    /// Returns the HTTP status, code and message that the signal stands for.
    pub(crate) fn meaning(self) -> Meaning {
        let of_exchange = |status, code, msg| Meaning { status, error: Some((code, msg)) };
        let of_proxy = |status| Meaning { status, error: None };
        match self {
            Signal::Unknown => {
                of_exchange(500, -1000, "An unknown error occurred while processing the request.")
            }
            Signal::Disconnected => {
                of_exchange(500, -1001, "Internal error; unable to process your request. Please try again.")
            }
            Signal::Unauthorized => {
                of_exchange(401, -1002, "You are not authorized to execute this request.")
            }
            Signal::TooManyRequests => of_exchange(
                429,
                -1003,
                "Too much request weight used; current limit is 6000 request weight per 1 MINUTE. Please use WebSocket Streams for live updates to avoid polling the API.",
            ),
            Signal::Banned => of_exchange(
                418,
                -1003,
                "Way too much request weight used; IP banned until %s. Please use WebSocket Streams for live updates to avoid bans.",
            ),
            Signal::UnexpectedResponse => of_exchange(
                500,
                -1006,
                "An unexpected response was received from the message bus. Execution status unknown.",
            ),
            Signal::BackendTimeout => of_exchange(
                504,
                -1007,
                "Timeout waiting for response from backend server. Send status unknown; execution status unknown.",
            ),
            Signal::ServerBusy => of_exchange(
                503,
                -1008,
                "Server is currently overloaded with other requests. Please try again in a few minutes.",
            ),
            Signal::TooManyOrders => of_exchange(
                429,
                -1015,
                "Too many orders placed without trading; current limit is 100 non-trading orders per 10 SECOND. Unable to place new orders until trades occur or window resets.",
            ),
            Signal::ShuttingDown => of_exchange(503, -1016, "This service is no longer available."),
            Signal::BadTimestamp => {
                of_exchange(400, -1021, "Timestamp for this request is outside of the recvWindow.")
            }
            Signal::BadSignature => of_exchange(400, -1022, "Signature for this request is not valid."),
            Signal::RejectedKey => of_exchange(401, -2015, "Invalid API-key, IP, or permissions for action."),
            Signal::InsufficientBalance => {
                of_exchange(400, -2010, "Account has insufficient balance for requested action.")
            }
            Signal::DuplicateOrder => of_exchange(400, -2010, "Duplicate order sent."),
            Signal::MarketClosed => of_exchange(400, -2010, "Market is closed."),
            Signal::UnknownOrder => of_exchange(400, -2011, "Unknown order sent."),
            Signal::NoSuchOrder => of_exchange(400, -2013, "Order does not exist."),
            Signal::Firewall => of_proxy(403),
            Signal::RequestTimeout => of_proxy(408),
            Signal::InternalError => of_proxy(500),
            Signal::BadGateway => of_proxy(502),
            Signal::ServiceUnavailable => of_proxy(503),
            Signal::GatewayTimeout => of_proxy(504),
            Signal::UnknownError => {
                of_exchange(503, -1000, "Unknown error, please check your request or try again later.")
            }
            Signal::Unavailable => of_exchange(503, -1000, "Service Unavailable."),
            Signal::InternalFailure => {
                of_exchange(503, -1001, "Internal error; unable to process your request. Please try again.")
            }
            Signal::Throttled => of_exchange(503, -1008, THROTTLED),
            Signal::OutsideEngineWindow => of_exchange(400, -5028, OUTSIDE_ENGINE_WINDOW),
        }
    }
}
