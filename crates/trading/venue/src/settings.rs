//! The settings of a futures account at its exchange, and their differences from the desk file.
//!
//! A difference must never be corrected by itself: leverage and margin type move the liquidation price of an
//! open position. Only an operator's command sends a [`SettingChange`].

use std::collections::BTreeMap;
use std::fmt;

use domain::Symbol;
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};

/// The settings that the exchange reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub position_mode: PositionMode,
    /// Whether several assets back one position, which Tenure does not support. An account in Binance's
    /// Credits Trading Mode has no other mode.
    pub is_multi_asset: bool,
    /// Every symbol that the exchange lists.
    pub symbols: BTreeMap<Symbol, MarginSettings>,
}

/// A setting that the exchange has (`found`) with another value than the desk file (`wanted`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingDifference {
    PositionMode { found: PositionMode, wanted: PositionMode },
    MultiAssetMargin,
    MarginType { symbol: Symbol, found: MarginType, wanted: MarginType },
    Leverage { symbol: Symbol, found: u32, wanted: u32 },
}

/// A new value for one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingChange {
    PositionMode(PositionMode),
    SingleAssetMargin,
    MarginType(Symbol, MarginType),
    Leverage(Symbol, u32),
}

impl Settings {
    /// Returns the differences of the account, then those of these symbols, in an order in which they can be
    /// corrected. A symbol that the exchange does not list has none.
    pub fn differences<'a>(
        &self,
        wanted: &FuturesSettings,
        symbols: impl IntoIterator<Item = &'a Symbol>,
    ) -> Vec<SettingDifference> {
        let mut differences = Vec::new();
        if self.position_mode != wanted.position_mode {
            differences.push(SettingDifference::PositionMode {
                found: self.position_mode,
                wanted: wanted.position_mode,
            });
        }
        if self.is_multi_asset {
            differences.push(SettingDifference::MultiAssetMargin);
        }

        for symbol in symbols {
            let Some(found) = self.symbols.get(symbol) else { continue };
            let wanted = wanted.margin_of(symbol);

            if found.margin_type != wanted.margin_type {
                differences.push(SettingDifference::MarginType {
                    symbol: symbol.clone(),
                    found: found.margin_type,
                    wanted: wanted.margin_type,
                });
            }
            if found.leverage != wanted.leverage {
                differences.push(SettingDifference::Leverage {
                    symbol: symbol.clone(),
                    found: found.leverage,
                    wanted: wanted.leverage,
                });
            }
        }
        differences
    }
}

impl SettingDifference {
    /// Returns its symbol; `None` if it concerns the whole account.
    pub fn symbol(&self) -> Option<&Symbol> {
        match self {
            Self::PositionMode { .. } | Self::MultiAssetMargin => None,
            Self::MarginType { symbol, .. } | Self::Leverage { symbol, .. } => Some(symbol),
        }
    }

    /// Returns the change at the exchange that ends the difference.
    pub fn change(&self) -> SettingChange {
        match self {
            Self::PositionMode { wanted, .. } => SettingChange::PositionMode(*wanted),
            Self::MultiAssetMargin => SettingChange::SingleAssetMargin,
            Self::MarginType { symbol, wanted, .. } => SettingChange::MarginType(symbol.clone(), *wanted),
            Self::Leverage { symbol, wanted, .. } => SettingChange::Leverage(symbol.clone(), *wanted),
        }
    }
}

impl fmt::Display for SettingDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PositionMode { found, wanted } => {
                write!(f, "the position mode is {found} at the exchange, and {wanted} in the desk file")
            }
            Self::MultiAssetMargin => f.write_str(
                "the margin mode is multi-asset at the exchange, and must be single-asset (Credits Trading Mode is not supported)",
            ),
            Self::MarginType { symbol, found, wanted } => {
                write!(
                    f,
                    "the margin type of {symbol} is {found} at the exchange, and {wanted} in the desk file"
                )
            }
            Self::Leverage { symbol, found, wanted } => {
                write!(
                    f,
                    "the leverage of {symbol} is {found} at the exchange, and {wanted} in the desk file"
                )
            }
        }
    }
}
