//! `/api/v1/venues`: symbol rules and checks, for which the node that answers asks the exchanges in its own file.
//!
//! `router.rs` calls it for these paths. Both change nothing, but use request weight that trading needs. So they take POST: a web
//! page cannot send them with a link.

use axum::extract::State;
use serde::{Deserialize, Serialize};
use tonic::{Request, Status};
use utoipa::ToSchema;
use wire::{Reason, reason_of, v1};

use crate::config::Instrument;
use crate::input::{Name, OptionalBody};
use crate::refusal::Refusal;
use crate::reply::{List, lower_case};
use crate::services::Venues;

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct SymbolSelection {
    /// Default: all symbols that are trading.
    symbols: Vec<String>,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct VenueSelection {
    /// Default: all venues in the node's file.
    venue: Option<String>,
}

/// A symbol as its exchange lists it.
#[derive(Serialize, ToSchema)]
pub(crate) struct ListedSymbol {
    symbol: String,
    /// Whether the exchange takes new orders for it now.
    trading: bool,
    /// Its rules, in the format of the configuration.
    rules: Instrument,
}

/// The result of one check.
#[derive(Serialize, ToSchema)]
pub(crate) struct VenueCheck {
    /// The name of the node.
    node: String,
    /// `way`, `clock`, `key` or `events`.
    check: String,
    /// The venue of a way or a clock; the account of a key or an event stream.
    subject: String,
    /// `ok`; `warning`; `critical` if the node cannot trade, or the check could not be made.
    status: String,
    message: String,
    /// The remedy. Empty if none is needed.
    next: String,
}

pub(crate) async fn symbols(
    State(venues): State<Venues>,
    Name(venue): Name,
    OptionalBody(SymbolSelection { symbols }): OptionalBody<SymbolSelection>,
) -> Result<List<ListedSymbol>, Refusal> {
    let request = v1::SymbolsRequest { venue, symbols };
    let listed = venues.symbols(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(List::new(listed.header, listed.symbols))
}

/// Checks venues. The status is 200 even if checks fail; the body has the result of each.
pub(crate) async fn check(
    State(venues): State<Venues>,
    OptionalBody(VenueSelection { venue }): OptionalBody<VenueSelection>,
) -> Result<List<VenueCheck>, Refusal> {
    let request = v1::CheckVenueRequest { venue };
    let checked = venues.check(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(List::new(checked.header, checked.findings))
}

/// Converts a refusal. The general advice is about the desk and its orders, but these names come from the node's file.
fn refusal(refused: Status) -> Refusal {
    let next = match reason_of(&refused) {
        Some(Reason::UnknownName) => "correct the name, or the node's file",
        Some(Reason::Refused) => "POST /api/v1/venues/check",
        Some(Reason::BreakerOpen) => "wait until the pause has passed; GET /api/v1/breakers",
        _ => return refused.into(),
    };
    Refusal::from(refused).with_next(next)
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
