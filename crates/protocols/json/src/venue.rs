//! The trading rules of an exchange's symbols, and the results of `venue check`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::lower_case;
use crate::desk::Instrument;

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SymbolSelection {
    /// Default: all symbols that are trading.
    pub symbols: Vec<String>,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct VenueSelection {
    /// Default: all venues in the node's config file.
    pub venue: Option<String>,
}

/// A symbol as its exchange lists it.
#[derive(Serialize, ToSchema)]
pub struct ListedSymbol {
    symbol: String,
    /// Whether the exchange takes new orders for it now.
    trading: bool,
    /// Its rules, in the format of the configuration.
    rules: Instrument,
}

/// The result of one check.
#[derive(Serialize, ToSchema)]
pub struct VenueCheck {
    /// The name of the node.
    node: String,
    /// `way`, `clock`, `key`, `events` or `settings`.
    check: String,
    /// The venue of a route (`way`) or a clock; the account of the others.
    subject: String,
    /// `ok`; `warning`; `critical` if the node cannot trade, or the check could not be made.
    status: String,
    message: String,
    /// The remedy. Empty if none is needed.
    next: String,
}

impl From<v1::ListedSymbol> for ListedSymbol {
    fn from(v1::ListedSymbol { instrument, trading }: v1::ListedSymbol) -> Self {
        let (symbol, rules) = Instrument::from_wire(instrument.unwrap_or_default());
        Self { symbol, trading, rules }
    }
}

impl From<v1::VenueFinding> for VenueCheck {
    fn from(finding: v1::VenueFinding) -> Self {
        let status = lower_case(finding.level().as_str_name(), "FINDING_LEVEL_");
        let v1::VenueFinding { node, check, subject, level: _, message, next } = finding;
        Self { node, check, subject, status, message, next }
    }
}
