//! The keys of a futures account in the desk file. They stand directly in the account's table, and are one
//! message in gRPC.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::strict::RecordsByName;

#[derive(Default, PartialEq, Eq)]
pub(super) struct FuturesKeys {
    pub(super) position_mode: Option<PositionMode>,
    pub(super) leverage: Option<u32>,
    pub(super) margin_type: Option<MarginType>,
    pub(super) countdown_ms: Option<u64>,
    pub(super) liquidation_distance_min_bps: Option<u32>,
    pub(super) symbols: RecordsByName<SymbolMargin>,
}

/// The exception for one symbol. A missing key is as in its account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SymbolMargin {
    #[serde(skip_serializing_if = "Option::is_none")]
    leverage: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    margin_type: Option<MarginType>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "kebab-case")]
pub(super) enum PositionMode {
    OneWay,
    Hedge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "lowercase")]
pub(super) enum MarginType {
    Cross,
    Isolated,
}

text::any_case!(PositionMode, MarginType and Serialize);

impl FuturesKeys {
    /// Returns the message if any key is set. The service refuses the other keys without `position_mode`, and
    /// names them.
    pub(super) fn into_wire(self) -> Option<v1::FuturesSettings> {
        if self == Self::default() {
            return None;
        }

        let position_mode = match self.position_mode {
            None => v1::PositionMode::Unspecified,
            Some(PositionMode::OneWay) => v1::PositionMode::OneWay,
            Some(PositionMode::Hedge) => v1::PositionMode::Hedge,
        };
        let exception = |symbol, SymbolMargin { leverage, margin_type }| v1::SymbolMargin {
            symbol,
            leverage,
            margin_type: margin_type_to_wire(margin_type).into(),
        };

        Some(v1::FuturesSettings {
            position_mode: position_mode.into(),
            leverage: self.leverage,
            margin_type: margin_type_to_wire(self.margin_type).into(),
            symbols: self.symbols.into_wire(exception),
            countdown_ms: self.countdown_ms,
            liquidation_distance_min_bps: self.liquidation_distance_min_bps,
        })
    }
}

impl From<v1::FuturesSettings> for FuturesKeys {
    fn from(stored: v1::FuturesSettings) -> Self {
        let position_mode = match stored.position_mode() {
            v1::PositionMode::Unspecified => None,
            v1::PositionMode::OneWay => Some(PositionMode::OneWay),
            v1::PositionMode::Hedge => Some(PositionMode::Hedge),
        };
        let exception = |stored: v1::SymbolMargin| {
            let margin_type = margin_type_from_wire(stored.margin_type());
            (stored.symbol, SymbolMargin { leverage: stored.leverage, margin_type })
        };

        Self {
            position_mode,
            leverage: stored.leverage,
            margin_type: margin_type_from_wire(stored.margin_type()),
            countdown_ms: stored.countdown_ms,
            liquidation_distance_min_bps: stored.liquidation_distance_min_bps,
            symbols: RecordsByName::from_wire(stored.symbols, exception),
        }
    }
}

fn margin_type_to_wire(margin_type: Option<MarginType>) -> v1::MarginType {
    match margin_type {
        None => v1::MarginType::Unspecified,
        Some(MarginType::Cross) => v1::MarginType::Cross,
        Some(MarginType::Isolated) => v1::MarginType::Isolated,
    }
}

fn margin_type_from_wire(margin_type: v1::MarginType) -> Option<MarginType> {
    match margin_type {
        v1::MarginType::Unspecified => None,
        v1::MarginType::Cross => Some(MarginType::Cross),
        v1::MarginType::Isolated => Some(MarginType::Isolated),
    }
}
