//! The text forms of switches: scopes, trading modes and states of circuit breakers.
//!
//! JSON, the command line and the problems of a diagnosis use the same words. Text that is no scope or mode
//! gets an error that lists the valid forms.

use std::fmt;
use std::str::FromStr;

use crate::v1;

/// The scope of a switch: `all`, or a kind and a name such as `venue:sim`.
#[derive(Clone, Debug, PartialEq)]
pub struct Scope(pub v1::Subject);

const SCOPES: &str =
    "must be all, venue:NAME, account:NAME, strategy:NAME, trader:NAME or symbol:NAME (at every venue)";

impl FromStr for Scope {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, name) = text.split_once(':').unwrap_or((text, ""));
        let scope = v1::Scope::from_str_name(&format!("SCOPE_{}", kind.to_ascii_uppercase()));
        let scope = scope.filter(|scope| *scope != v1::Scope::Unspecified);

        // `all` must stand alone, and every other kind needs a colon after it.
        let has_no_colon = text == kind;
        match scope {
            Some(scope) if (scope == v1::Scope::All) == has_no_colon => {
                Ok(Self(v1::Subject { scope: scope.into(), name: name.to_owned() }))
            }
            _ => Err(format!("{text:?} is not a scope; it {SCOPES}")),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.0.scope().as_str_name().trim_start_matches("SCOPE_").to_ascii_lowercase();
        if self.0.name.is_empty() { f.write_str(&kind) } else { write!(f, "{kind}:{}", self.0.name) }
    }
}

/// The trading mode: `normal`, `reduce-only`, `cancel-only` or `halted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mode(pub v1::TradingMode);

impl FromStr for Mode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        use v1::TradingMode::{CancelOnly, Halted, Normal, ReduceOnly};
        let mode = [Normal, ReduceOnly, CancelOnly, Halted]
            .map(Self)
            .into_iter()
            .find(|mode| mode.to_string().eq_ignore_ascii_case(text));
        mode.ok_or_else(|| {
            format!("{text:?} is not a mode; it must be normal, reduce-only, cancel-only or halted")
        })
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            // The service omits the mode of a scope that was never set.
            v1::TradingMode::Unspecified | v1::TradingMode::Normal => "normal",
            v1::TradingMode::ReduceOnly => "reduce-only",
            v1::TradingMode::CancelOnly => "cancel-only",
            v1::TradingMode::Halted => "halted",
        })
    }
}

/// Returns the name of a state, such as `half_open`.
pub fn breaker_word(state: v1::BreakerState) -> String {
    state.as_str_name().trim_start_matches("BREAKER_STATE_").to_ascii_lowercase()
}

/// Returns the scope of a switch as text.
pub fn scope_of(switch: &v1::Switch) -> String {
    Scope(switch.subject.clone().unwrap_or_default()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_round_trips_as_text() {
        for text in ["all", "venue:sim", "account:a.b", "strategy:mm", "trader:ann", "symbol:BTC:USDT"] {
            assert_eq!(text.parse::<Scope>().map(|scope| scope.to_string()).as_deref(), Ok(text));
        }
        for wrong in ["", "all:", "all:x", "venue", "unspecified", "unspecified:x", "desk:x", ":x"] {
            let error = wrong.parse::<Scope>().unwrap_err();
            assert!(error.contains("venue:NAME"), "{wrong}: {error}");
        }
    }

    #[test]
    fn mode_round_trips_as_text() {
        for text in ["normal", "reduce-only", "cancel-only", "halted"] {
            assert_eq!(text.parse::<Mode>().map(|mode| mode.to_string()).as_deref(), Ok(text));
        }
        assert!("halt".parse::<Mode>().is_err() && "".parse::<Mode>().is_err());
    }

    #[test]
    fn only_names_keep_their_case() {
        assert_eq!("HALTED".parse(), Ok(Mode(v1::TradingMode::Halted)));
        assert_eq!("Venue:Sim".parse::<Scope>().unwrap().to_string(), "venue:Sim");
    }
}
