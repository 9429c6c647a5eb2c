//! Conversions of the settings of a futures account.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.

use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::log::futures_settings::OfSymbol;
use crate::order::{enum_conversions, parse_stored};
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

enum_conversions! {
    PositionMode as PositionMode { OneWay, Hedge }
    MarginType as MarginType { Cross, Isolated }
}

impl From<&FuturesSettings> for log::FuturesSettings {
    fn from(settings: &FuturesSettings) -> Self {
        let FuturesSettings { position_mode, margin, symbols, countdown_ms, liquidation_distance_min_bps } =
            settings;
        let symbols = symbols.iter().map(|(symbol, margin)| OfSymbol {
            symbol: symbol.to_lean_string(),
            margin: Some(margin.into()),
        });
        Self {
            position_mode: log::PositionMode::from(*position_mode).into(),
            margin: Some(margin.into()),
            symbols: symbols.collect(),
            countdown_ms: *countdown_ms,
            liquidation_distance_min_bps: *liquidation_distance_min_bps,
        }
    }
}

impl TryFrom<log::FuturesSettings> for FuturesSettings {
    type Error = DecodeError;

    fn try_from(settings: log::FuturesSettings) -> Result<Self, DecodeError> {
        let log::FuturesSettings {
            position_mode,
            margin,
            symbols,
            countdown_ms,
            liquidation_distance_min_bps,
        } = settings;
        let symbols = symbols.into_iter().map(|OfSymbol { symbol, margin }| {
            Ok((parse_stored("FuturesSettings.symbol", &symbol)?, margin_of(margin)?))
        });

        Ok(Self {
            position_mode: enum_of::<log::PositionMode>("FuturesSettings.position_mode", position_mode)?
                .try_into()?,
            margin: margin_of(margin)?,
            symbols: ascending_map("FuturesSettings.symbols", symbols)?,
            countdown_ms,
            liquidation_distance_min_bps,
        })
    }
}

impl From<&MarginSettings> for log::MarginSettings {
    fn from(&MarginSettings { leverage, margin_type }: &MarginSettings) -> Self {
        Self { leverage, margin_type: log::MarginType::from(margin_type).into() }
    }
}

fn margin_of(margin: Option<log::MarginSettings>) -> Result<MarginSettings, DecodeError> {
    let log::MarginSettings { leverage, margin_type } = required_field("FuturesSettings.margin", margin)?;
    let margin_type = enum_of::<log::MarginType>("MarginSettings.margin_type", margin_type)?.try_into()?;
    Ok(MarginSettings { leverage, margin_type })
}
