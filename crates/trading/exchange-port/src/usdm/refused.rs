//! The routes that libraries for futures call and that the port refuses, each with its reason.
//!
//! The manual's list of refused methods is made from these messages, by `tests/port/test_methods.py`.

use crate::routes::Refused;

pub(super) const REFUSED: &[Refused] = &[
    Refused {
        names: &["/fapi/v1/countdownCancelAll"],
        reason: "the countdown cancels orders without the cluster; set countdown_ms in the desk file",
    },
    Refused {
        names: &["/fapi/v1/feeBurn", "/fapi/v1/stock/contract"],
        reason: "it concerns a setting of the whole account; an operator changes that at Binance",
    },
    Refused {
        names: &["/fapi/v1/convert/"],
        reason: "the cluster limits and logs only orders; convert assets at Binance",
    },
    Refused {
        names: &["/fapi/v1/orderAmendment"],
        reason: "the log keeps only the last amendment of an order; query the order",
    },
    Refused {
        names: &[
            "/fapi/v1/income/asyn",
            "/fapi/v1/income/asyn/id",
            "/fapi/v1/order/asyn",
            "/fapi/v1/order/asyn/id",
            "/fapi/v1/trade/asyn",
            "/fapi/v1/trade/asyn/id",
        ],
        reason: "a download has the rows of all strategies, under other ids; use `tenure order export`",
    },
    Refused {
        names: &["/fapi/v1/historicalTrades"],
        reason: "Binance demands a key for it, and the port reads market data without one; use aggTrades",
    },
    Refused { names: &["/fapi/v1/pmAccountInfo"], reason: "the cluster does not support portfolio margin" },
    Refused {
        names: &["/fapi/v1/apiReferral/"],
        reason: "referrals concern the owner of the account, not a strategy; use a key of Binance",
    },
    Refused {
        names: &["/fapi/v1/account", "/fapi/v1/balance", "/fapi/v1/positionRisk"],
        reason: "Binance has retired this version; use v2 or v3",
    },
    Refused { names: &["/fapi/v1/batchOrder"], reason: "the route of batches is batchOrders" },
    Refused {
        names: &["klines", "myTrades", "order.test", "trades.historical"],
        reason: "only the WebSocket API of Spot has this method; use REST",
    },
    Refused {
        names: &["/sapi/"],
        reason: "a bot has no access to other wallets, transfers and loans; use a key of Binance",
    },
    Refused {
        names: &["/api/", "/dapi/", "/eapi/", "/papi/", "/ws-api/"],
        reason: "the exchange port serves only Binance USD-M futures",
    },
];
