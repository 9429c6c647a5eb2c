//! The codes of the observations about positions and limits. Programs match on them, so a code is never renamed.
//! `docs/problems.md` must explain each.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RiskCode {
    ExitRefused,
    PriceIgnored,
    StopCanceled,
    TradesUnassigned,
    CoinsMissing,
    PositionStranded,
    DayAhead,
    FeesLeftOut,
}

impl RiskCode {
    /// All codes of problems. The other one is a note, which no health check reports.
    pub const PROBLEMS: [Self; 7] = [
        Self::ExitRefused,
        Self::PriceIgnored,
        Self::StopCanceled,
        Self::TradesUnassigned,
        Self::CoinsMissing,
        Self::PositionStranded,
        Self::DayAhead,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::ExitRefused => "exit_refused",
            Self::PriceIgnored => "price_ignored",
            Self::StopCanceled => "stop_canceled",
            Self::TradesUnassigned => "trades_unassigned",
            Self::CoinsMissing => "coins_missing",
            Self::PositionStranded => "position_stranded",
            Self::DayAhead => "day_ahead",
            Self::FeesLeftOut => "fees_left_out",
        }
    }
}
