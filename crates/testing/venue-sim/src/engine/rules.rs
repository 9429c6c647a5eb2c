//! The settings of futures: behaviour that Binance leaves open, and failures that last.
//!
//! A client must work with either value of an open point, so its tests run both ways. `POST /settings`
//! changes them under the key `futures`. They are not stored in the journal.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use crate::amount::text;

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
            countdown_cancels_stops: false,
            reject_triggers: false,
            fill_before_trigger_event: false,
            throttled: false,
            liquidates: true,
            funding_rate: Decimal::ZERO,
        }
    }
}
