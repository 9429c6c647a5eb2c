//! The codes of the observations about positions and limits. Programs match on them, so a code is never
//! renamed.
//!
//! The runbooks of the crate `diagnosis` explain each code.

/// The kind of an observation about positions and limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RiskCode {
    ExitRefused,
    EntriesRefused,
    PriceIgnored,
    StopCanceled,
    TradesUnassigned,
    CoinsMissing,
    PositionStranded,
    DayAhead,
    StopFailed,
    StopLost,
    StopTooLarge,
    LiquidationNear,
    SettingsDiffer,
    FeesLeftOut,
}

impl RiskCode {
    /// All codes of problems. The other one is a note, which no health check reports.
    pub const PROBLEMS: [Self; 13] = [
        Self::ExitRefused,
        Self::EntriesRefused,
        Self::PriceIgnored,
        Self::StopCanceled,
        Self::TradesUnassigned,
        Self::CoinsMissing,
        Self::PositionStranded,
        Self::DayAhead,
        Self::StopFailed,
        Self::StopLost,
        Self::StopTooLarge,
        Self::LiquidationNear,
        Self::SettingsDiffer,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::ExitRefused => "exit_refused",
            Self::EntriesRefused => "entries_refused",
            Self::PriceIgnored => "price_ignored",
            Self::StopCanceled => "stop_canceled",
            Self::TradesUnassigned => "trades_unassigned",
            Self::CoinsMissing => "coins_missing",
            Self::PositionStranded => "position_stranded",
            Self::DayAhead => "day_ahead",
            Self::StopFailed => "stop_failed",
            Self::StopLost => "stop_lost",
            Self::StopTooLarge => "stop_too_large",
            Self::LiquidationNear => "liquidation_near",
            Self::SettingsDiffer => "settings_differ",
            Self::FeesLeftOut => "fees_left_out",
        }
    }
}
