//! A *dialect*: all that differs between the APIs of two markets. The account's market selects one when the
//! port starts.
//!
//! Each dialect has a folder with its routes, its parameters and its JSON. Keys, the view of the log,
//! placements, cancels and failover are common to all.

use std::sync::Arc;

use hyper::Uri;
use serde_json::Value;
use tenure_client::v1::{self, Denial, Instrument};
use venue::Adapter;

use crate::desk::Desk;
use crate::group::Group;
use crate::order::Order;
use crate::refusal::Refusal;
use crate::routes::{Refused, Route};
use crate::streams::Target;
use crate::{spot, usdm};

pub(crate) struct Dialect {
    /// The name of the API, for messages.
    pub(crate) name: &'static str,
    pub(crate) routes: &'static [Route],
    /// The routes of the exchange that the port refuses on purpose.
    pub(crate) refused: &'static [Refused],
    /// The path of the WebSocket API.
    pub(crate) socket_path: &'static str,
    /// The beginnings of the methods that a connection to the WebSocket API answers by itself.
    pub(crate) session_methods: &'static [&'static str],
    /// Parses the URL of a handshake, given the listen key. Returns `None` if it is not one of streams.
    pub(crate) stream_target: fn(&Uri, &str) -> Result<Option<Target>, Refusal>,
    /// The entries of ccxt's `urls.api.ws` for these streams.
    pub(crate) ccxt_streams: &'static [&'static str],
    /// Returns a refusal in the form that ccxt understands at the port's URL.
    pub(crate) ccxt_refusal: fn(Refusal) -> Refusal,

    /// Whether the bot also sees the external orders that count for its strategy, such as liquidations.
    pub(crate) shows_external_orders: bool,
    pub(crate) order_events: OrderEvents,
    /// Returns the exchange's error for an order whose field breaks a rule, if it has one.
    pub(crate) broken_rule: fn(&str, &Denial) -> Option<Refusal>,
    /// Returns the error for a client order id that is in use.
    pub(crate) duplicate_order: fn() -> Refusal,

    /// The signed read of all balances.
    pub(crate) account_path: &'static str,
    /// Turns the answer to that read into an event, which takes the place of missing ones.
    pub(crate) account_event: fn(&Value) -> Option<Value>,
    /// Returns the part of a balance event that the strategy may see.
    pub(crate) own_part: fn(String, &Desk) -> Option<String>,

    /// The request that costs the least request weight.
    pub(crate) ping_path: &'static str,
    /// The market's adapter, which knows the hosts of its market data.
    pub(crate) adapter: Adapter,
    /// The request weight of the address at which market data pauses.
    pub(crate) public_weight_max: u32,
    /// Tightens a symbol of `exchangeInfo`, so that an order which meets its rules also passes the desk.
    pub(crate) tighten: fn(&mut Value, &Instrument),
    /// The status of a symbol in `exchangeInfo` that takes no orders.
    pub(crate) idle_status: &'static str,
}

/// Returns the events that lead to the newest versions of a group. It gets the version that the bot has seen
/// of each order, if any, and the bot's id of its cancel.
pub(crate) type OrderEvents = fn(&Group, &[Option<Arc<Order>>], Option<&str>) -> Vec<Value>;

impl Dialect {
    /// Returns the dialect of the account's market. Only a futures account has futures settings.
    pub(crate) fn of_account(account: &v1::Account) -> &'static Self {
        match account.futures {
            None => &spot::DIALECT,
            Some(_) => &usdm::DIALECT,
        }
    }
}
