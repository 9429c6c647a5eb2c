//! The exchange port: serves Binance's API to one unmodified bot, and turns its orders into commands of the
//! cluster.
//!
//! A port lives for one grant of the bot's lease. Every command carries the fencing token: the cluster
//! fences, not the port. The port stores nothing, and has no key of the exchange. `docs/exchange-port.md` is
//! its manual.
//!
//! Invariants:
//! - An error in answer to an order means that the order is not placed. If that is not certain, the answer is
//!   `NEW`, or there is none.
//! - A cancel succeeds, or reports its order as gone, only on the exchange's evidence.
//! - The bot sees an order only under its *known id*, and the cluster gets only the id of the log.
//! - A request that is not in the table of routes is never forwarded.
//!
//! | modules, in reading order | subject |
//! |---|---|
//! | `start`, `desk`, `preset` | the port's thread; its part of the desk; the bot's environment |
//! | `dialect`, `spot`, `usdm` | all that differs between markets; Binance Spot; Binance USD-M futures |
//! | `server`, `socket`, `routes` | REST, the WebSocket API, and the routes of both |
//! | `streams`, `filter`, `events` | market streams and the listen key; the events that a subscription wants; their queues |
//! | `params`, `key`, `terms`, `placement`, `name` | parameters and signatures; the terms of a new order or list; the bot's ids |
//! | `place`, `check`, `disowned` | new orders; test orders; those that the bot does not know of |
//! | `guarded_exits` | the safety stop beside a resting Spot exit |
//! | `cancel`, `query` | cancels; the search for orders and trades |
//! | `claims`, `traffic` | the orders of a bot with state files; what its requests show to its watchdog |
//! | `former_ids` | adopted and restored orders, which the bot knows under other ids than the log |
//! | `cluster`, `view`, `order`, `group` | the strategy's orders and lists as the log has them |
//! | `relay`, `public`, `rules` | signed reads through the leader; market data from the exchange; the desk's rules in it |
//! | `json`, `refusal`, `limits` | building blocks of answers; errors; every limit with its reason |

mod cancel;
mod check;
mod claims;
mod cluster;
mod desk;
mod dialect;
mod disowned;
mod events;
mod filter;
mod former_ids;
mod group;
mod guarded_exits;
mod json;
mod key;
mod limits;
mod name;
mod order;
mod params;
mod place;
mod placement;
mod preset;
mod public;
mod query;
mod refusal;
mod relay;
mod resizes;
mod routes;
#[cfg(test)]
mod routes_page;
mod rules;
mod server;
mod socket;
mod spot;
mod start;
mod streams;
mod terms;
mod traffic;
mod usdm;
mod view;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

pub use preset::{Access, Preset};
pub use start::{Grant, Settings, StartError};
pub use traffic::Traffic;

/// The state of a running port.
struct Port {
    settings: Settings,
    dialect: &'static dialect::Dialect,
    /// The fencing token of the grant.
    token: u64,
    client: tenure_client::Client,
    /// The key with which the bot signs its requests to this port.
    key: key::Key,
    /// The strategy's orders, as the log has them.
    view: view::View,
    placements: place::Placements,
    recognized: former_ids::RecognizedOrders,
    disowned: disowned::Disowned,
    unconfirmed_cancels: cancel::UnconfirmedCancels,
    exchange: public::Exchange,
    traffic: Traffic,
    /// The bot's state files, if it has any.
    files: Option<state_file::Saver>,
    /// The ids of the orders that earlier bots have left unclaimed.
    unclaimed: parking_lot::Mutex<BTreeSet<u64>>,
    /// The ids of the orders whose answers were lost, and that a query has shown since.
    answered_by_query: parking_lot::Mutex<BTreeSet<u64>>,
    /// The port's part of the desk, as it was read last.
    desk: parking_lot::Mutex<Arc<desk::Desk>>,
}

/// Returns the milliseconds since 1970 by this machine's clock, which is also the bot's.
fn now_ms() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}
