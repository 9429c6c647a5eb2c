//! The dialect of Binance Spot.
//!
//! | modules, in reading order | subject |
//! |---|---|
//! | `routes` | the table of routes |
//! | `terms`, `oco`, `place`, `quote` | the parameters of an order and of a list; their placement; orders by quote quantity |
//! | `cancel`, `query` | cancels and replacements; queries of orders and lists |
//! | `changes`, `json` | the events of orders; Binance's formats |
//! | `wallet`, `rules` | the routes below `/sapi`; the rules of a symbol |
//! | `own_coins`, `stand_in_coins` | the strategy's part of the balances; the coins that the cluster's stops lock |

mod cancel;
mod changes;
mod json;
mod oco;
mod own_coins;
mod place;
mod query;
mod quote;
mod routes;
mod rules;
mod stand_in_coins;
mod terms;
mod wallet;

pub(crate) use routes::Handling;

use venue::Adapter;

use crate::dialect::Dialect;
use crate::limits::SPOT_PUBLIC_WEIGHT_MAX;
use crate::refusal::Refusal;
use crate::routes::Refused;
use crate::streams::Target;

pub(crate) static DIALECT: Dialect = Dialect {
    name: "Binance Spot",
    routes: routes::ROUTES,
    refused: &[Refused {
        names: &["/fapi/", "/dapi/", "/papi/", "/ws-fapi/", "/fstream/"],
        reason: "the exchange port serves only Binance Spot",
    }],
    socket_path: "/ws-api/v3",
    session_methods: &["session.", "userDataStream."],
    stream_target: |uri, listen_key| Ok(Target::parse(uri.path(), uri.query(), listen_key)),
    ccxt_refusal: |refusal| refusal,
    ccxt_streams: &["spot"],

    shows_external_orders: false,
    order_events: changes::events,
    broken_rule: rules::broken_rule,
    duplicate_order: Refusal::duplicate_order,

    account_path: routes::ACCOUNT,
    account_event: json::balances,
    // All strategies of an account share its balances.
    own_part: |event, _| Some(event),

    ping_path: "/api/v3/ping",
    adapter: Adapter::BinanceSpot,
    public_weight_max: SPOT_PUBLIC_WEIGHT_MAX,
    tighten: rules::tighten,
    idle_status: "BREAK",
};
