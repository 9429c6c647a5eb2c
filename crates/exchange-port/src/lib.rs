//! The exchange port: serves the API of Binance Spot to one unmodified bot, and turns its orders into commands of the cluster.
//!
//! A port lives for one grant of the bot's lease. Every command carries the fencing token: the cluster fences, not the port. The port
//! stores nothing, and has no key of the exchange. `docs/exchange-port.md` is its manual.
//!
//! Invariants:
//! - An error in answer to an order means that the order is not placed. If that is not certain, the answer is `NEW`, or there is none.
//! - A cancel succeeds, or reports its order as gone, only on the exchange's evidence.
//! - A request that is not in the table of routes is never forwarded.
//!
//! | modules, in reading order | subject |
//! |---|---|
//! | `start`, `preset` | the checks of the desk, the port's thread, and the bot's environment |
//! | `server`, `socket`, `routes` | REST, the WebSocket API, and the table of both |
//! | `streams`, `filter` | market streams and the listen key; the events that a subscription wants |
//! | `params`, `key`, `terms`, `placement`, `oco`, `name` | parameters and signatures; the terms of a new order or list; the bot's ids |
//! | `place`, `quote`, `check`, `disowned` | new orders; those by quote quantity; test orders; those that the bot does not know of |
//! | `cancel`, `query` | cancels and replacements; queries of orders, lists and trades |
//! | `cluster`, `view`, `order`, `group` | the strategy's orders and lists as the log has them |
//! | `changes`, `events` | the user data stream |
//! | `relay`, `wallet`, `public`, `rules` | balances and the wallet through the leader; market data from the exchange; the desk's rules in it |
//! | `json`, `refusal`, `limits` | Binance's formats and errors; every limit with its reason |

mod cancel;
mod changes;
mod check;
mod cluster;
mod disowned;
mod events;
mod filter;
mod group;
mod json;
mod key;
mod limits;
mod name;
mod oco;
mod order;
mod params;
mod place;
mod placement;
mod preset;
mod public;
mod query;
mod quote;
mod refusal;
mod relay;
mod routes;
mod rules;
mod server;
mod socket;
mod start;
mod streams;
mod terms;
mod view;
mod wallet;

use std::time::{SystemTime, UNIX_EPOCH};

pub use preset::{Access, Preset};
pub use start::{Settings, StartError};

/// The state of a running port.
struct Port {
    settings: Settings,
    /// The fencing token of the grant.
    token: u64,
    client: tenure_client::Client,
    /// The key with which the bot signs its requests to this port.
    key: key::Key,
    /// The strategy's orders, as the log has them.
    view: view::View,
    placements: place::Placements,
    disowned: disowned::Disowned,
    exchange: public::Exchange,
    /// The rules of the desk's symbols, as they were read last.
    rules: parking_lot::Mutex<rules::Rules>,
}

/// Returns the milliseconds since 1970 by this machine's clock, which is also the bot's.
fn now_ms() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}
