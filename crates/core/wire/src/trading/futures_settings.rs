//! Conversions of the settings of a futures account.

use domain::Symbol;
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};

use crate::log;
use crate::log::futures_settings as row;
use crate::stored::{stored, stored_enum, stored_map};

stored_enum! {
    PositionMode as PositionMode { OneWay, Hedge }
    MarginType as MarginType { Cross, Isolated }
}

stored! {
    FuturesSettings as log::FuturesSettings {
        position_mode, margin, symbols, countdown_ms, liquidation_distance_min_bps
    }
    MarginSettings as log::MarginSettings { leverage, margin_type }
}

stored_map! { Symbol => MarginSettings as row::OfSymbol { symbol => margin } }
