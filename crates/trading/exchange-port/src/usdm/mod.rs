//! The dialect of Binance USD-M futures.
//!
//! Binance has stops in routes of their own, as *algo orders*. At its trigger a stop places an ordinary order
//! under another id. The log has both as one order, so here they share its id: the stop is always in the
//! routes of algo orders, and from its trigger on also in the ordinary ones.
//!
//! | modules, in reading order | subject |
//! |---|---|
//! | `routes`, `refused` | the table of routes; those that are refused, with reasons |
//! | `terms`, `place`, `amend`, `batch` | the parameters of an order or a stop; their placement; amendments; several in one request |
//! | `cancel`, `query` | cancels; queries of orders and stops |
//! | `changes`, `json` | the events of orders and stops; Binance's formats |
//! | `account`, `settings`, `margin` | positions and income of the strategy's symbols; leverage, margin type and position mode; added margin |
//! | `rules`, `streams` | the rules of a symbol; the URLs of streams |
//! | `ccxt`, `closed_trade` | ccxt's repeated parameters, and refusals that it understands; Freqtrade's stop whose position is gone |

mod account;
mod amend;
mod batch;
mod cancel;
mod ccxt;
mod changes;
mod closed_trade;
mod json;
mod margin;
mod place;
mod query;
mod refused;
mod routes;
mod rules;
mod settings;
mod streams;
mod terms;

pub(crate) use routes::Handling;

use venue::Adapter;

use crate::dialect::Dialect;
use crate::limits::USDM_PUBLIC_WEIGHT_MAX;
use crate::refusal::Refusal;

pub(crate) static DIALECT: Dialect = Dialect {
    name: "Binance USD-M futures",
    routes: routes::ROUTES,
    refused: refused::REFUSED,
    socket_path: "/ws-fapi/v1",
    // The WebSocket API of futures carries no events.
    session_methods: &["session.logon", "session.status", "session.logout"],
    stream_target: streams::target,
    // Older versions of ccxt have the second name.
    ccxt_streams: &["linear", "future"],
    ccxt_refusal: ccxt::translate,

    // The exchange has one position in a symbol, so its owner must see every order that changes it.
    shows_external_orders: true,
    order_events: changes::events,
    broken_rule: rules::broken_rule,
    duplicate_order: || Refusal::new(-4116, "ClientOrderId is duplicated."),

    account_path: routes::ACCOUNT,
    account_event: account::event,
    own_part: account::own_part_of_event,

    ping_path: "/fapi/v1/ping",
    adapter: Adapter::BinanceUsdm,
    public_weight_max: USDM_PUBLIC_WEIGHT_MAX,
    tighten: rules::tighten,
    idle_status: "PENDING_TRADING",
};
