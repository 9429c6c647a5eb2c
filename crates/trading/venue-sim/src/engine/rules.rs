//! The settings of futures: behaviour that Binance leaves open, and failures that last.
//!
//! A client must work with either value of an open point, so its tests run both ways. `POST /settings`
//! changes them under the key `futures`. They are not stored in the journal.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use crate::amount::text;
use crate::wire_enum::words;

words! {
    /// The forms of the URL at which a user data stream connects and answers pings, but delivers nothing.
    SilentStreams {
        None = "none",
        /// `/private/ws/KEY`, and every other subscription to a listen key as to a stream.
        Path = "path",
        /// `/private/ws?listenKey=KEY`.
        Query = "query",
        Both = "both",
    }
}

/// The settings of futures.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FuturesRules {
    /// Whether `/fapi/v1/order` accepts stops, as Binance did before algo orders. Default: no.
    pub stops_at_order_route: bool,
    /// Whether the engine checks `recvWindow` again for an algo order, as it does for other orders. Default:
    /// yes.
    pub window_checked_for_stops: bool,
    /// Whether 429 and 418 have the header `Retry-After`. Default: yes.
    pub retry_after: bool,
    /// Whether `userTrades` shows a paid fee as a negative amount. Default: no.
    pub negative_fees: bool,
    /// Whether `userTrades` lists the fills of forced orders. Default: yes.
    pub forced_trades_listed: bool,
    /// Whether `income` reads the parameter `page`, which Binance no longer documents. Default: no.
    pub income_pages: bool,
    /// Whether `/fapi/v3/balance` gives all accounts the same `accountAlias`. Default: no.
    pub shared_v3_alias: bool,
    /// The user data streams that lose all events, also on open connections. Default: none.
    pub silent_streams: SilentStreams,
    /// Whether `TRADE_LITE` precedes the event of each fill. Default: no.
    pub trade_lite: bool,
    /// Whether a stop with `closePosition` stays `GTC`: it then needs no position, outlives it, and can exist
    /// twice. Default: no.
    pub lenient_closing_stops: bool,
    /// Whether a countdown also cancels algo orders. Default: no.
    pub countdown_cancels_stops: bool,
    /// Whether every algo order is rejected at its trigger. Default: no.
    pub reject_triggers: bool,
    /// Whether the events of a triggered order precede those of its trigger. Default: no.
    pub fill_before_trigger_event: bool,
    /// Whether orders are refused with -1008, except reducing ones. Default: no.
    pub throttled: bool,
    /// Whether a position is liquidated when its margin is used up. Default: yes.
    pub liquidates: bool,
    /// The rate that long positions pay to short ones every eight hours. Default: 0.
    #[serde(with = "text")]
    pub funding_rate: Decimal,
}

impl Default for FuturesRules {
    fn default() -> FuturesRules {
        FuturesRules {
            stops_at_order_route: false,
            window_checked_for_stops: true,
            retry_after: true,
            negative_fees: false,
            forced_trades_listed: true,
            income_pages: false,
            shared_v3_alias: false,
            silent_streams: SilentStreams::None,
            trade_lite: false,
            lenient_closing_stops: false,
            countdown_cancels_stops: false,
            reject_triggers: false,
            fill_before_trigger_event: false,
            throttled: false,
            liquidates: true,
            funding_rate: Decimal::ZERO,
        }
    }
}
